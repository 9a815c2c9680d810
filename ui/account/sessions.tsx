// The browsers that are logged in. Users see their own, and administrators also those of others.
import { Action, change } from '../shared/action';
import { path, type Row, withQuery } from '../shared/api';
import { day, shortTime, userName } from '../shared/format';
import { t } from '../shared/language';
import { useList } from '../shared/live';
import { Item, items, Section } from '../shared/parts';
import { user } from '../shared/session';

/** Names by their tokens in User-Agent. The order matters, because browsers and systems also name their ancestors. */
const BROWSERS = {
  'Firefox/': 'Firefox',
  'FxiOS/': 'Firefox',
  Edg: 'Edge',
  'Chrome/': 'Chrome',
  'CriOS/': 'Chrome',
  'Safari/': 'Safari',
};
const SYSTEMS = {
  iPhone: 'iPhone',
  iPad: 'iPad',
  Android: 'Android',
  CrOS: 'ChromeOS',
  Windows: 'Windows',
  Macintosh: 'Mac',
  Linux: 'Linux',
};

const nameIn = (client: string, names: Record<string, string>): string | undefined =>
  Object.entries(names).find(([token]) => client.includes(token))?.[1];

/** "Firefox on Windows", from a User-Agent. */
export function browserOf(client: string): string {
  const browser = nameIn(client, BROWSERS);
  if (!browser) return client || t('Unknown program');

  const system = nameIn(client, SYSTEMS);
  return system ? t('{browser} on {system}', { browser, system }) : browser;
}

export const isPhoneBrowser = (client: string): boolean => /iPhone|Android/.test(client);

/** The path of the sessions of an account, or of all that the user may see. */
export const sessionsOf = (account?: string | null): string => withQuery('/sessions', { account });

const lifetimeOf = ({ remembered, ends }: Row<'session_list'>): string =>
  remembered && ends ? t('stays logged in until {day} if unused', { day: day(ends) }) : t('does not stay logged in');

/** With `roles`, the names of these, administrators see the sessions of others too: of all, or of one account. */
export function Sessions({ roles, account }: { roles?: Record<string, string>; account?: string }) {
  const list = useList<'session_list'>(sessionsOf(roles ? account : user.address));

  function line(session: Row<'session_list'>) {
    const browser = browserOf(session.client);
    const detail = [
      roles?.[session.role],
      roles && browser,
      session.peer,
      t('last used {time}', { time: shortTime(session.last_used ?? session.created) }),
      lifetimeOf(session),
    ];
    const end = (): Promise<unknown> => change('DELETE', path`/sessions/${session.id}`);

    return (
      <Item
        key={session.id}
        title={roles ? userName(session.name) : browser}
        detail={detail.filter(Boolean).join(' · ')}
      >
        {session.current ? (
          <span class="muted this-device">{t('This device')}</span>
        ) : (
          <Action scope="tokens:write" label={t('End session')} run={end} />
        )}
      </Item>
    );
  }

  return <Section title={roles ? t('Web sessions') : t('Logged-in devices')}>{items(list, t('None.'), line)}</Section>;
}
