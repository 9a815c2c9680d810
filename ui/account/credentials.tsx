// What opens an account besides its password. Administrators see it on the person's page, the owner in the settings.
import { Action, change } from '../shared/action';
import { path } from '../shared/api';
import { isForUsers } from '../shared/audience';
import { showSecret } from '../shared/dialog';
import type { Field, Texts } from '../shared/form';
import { day, shortTime, userName } from '../shared/format';
import { t } from '../shared/language';
import { useList } from '../shared/live';
import { Item, items, Section } from '../shared/parts';

export const CURRENT_PASSWORD: Field = {
  name: 'password',
  label: t('Current password'),
  type: 'password',
  attributes: { autocomplete: 'current-password' },
};

export const NEW_PASSWORD: Field = {
  name: 'password',
  label: t('New password'),
  type: 'password',
  attributes: { autocomplete: 'new-password' },
};

const days = (count: number): string => t('{count, plural, one {# day} other {# days}}', { count });

export const EXPIRY: Field = {
  name: 'expires',
  label: t('Valid for'),
  isOptional: true,
  options: [
    ['', t('No limit')],
    ['1d', t('A day')],
    ['30d', days(30)],
    ['90d', days(90)],
    ['365d', t('A year')],
  ],
};

/** By protocol. Its name is the one that the program asks for. */
const USES: Record<string, string> = {
  imap: t('Reading mail (IMAP)'),
  smtp: t('Sending mail (SMTP)'),
  pop3: t('Downloading mail (POP3)'),
  dav: t('Calendars and contacts'),
  activesync: t('Phone (Exchange)'),
};

/** What a token may do with the account, by its scope. */
const RIGHTS: Record<string, string> = {
  'mail:read': t('can read mail'),
  'mail:write': t('can change mail'),
  'mail:send': t('can send mail'),
};

const usesOf = (protocols: string[]): string => protocols.map((it) => USES[it] ?? it.toUpperCase()).join(', ');

function rightsOf(scopes: string[]): string {
  const rights = isForUsers ? scopes.map((scope) => RIGHTS[scope] ?? t('can manage the account')) : scopes;
  return [...new Set(rights)].join(', ');
}

const APP_PASSWORD: Field[] = [
  { name: 'name', label: t('Name'), hint: t('The device or program, such as “phone”.') },
  {
    name: 'protocol',
    label: t('Only for'),
    type: 'several',
    hint: t('If you choose none, the password works for everything.'),
    options: Object.entries(USES),
  },
  EXPIRY,
];

const validity = (expires?: string | null): string =>
  expires ? t('until {day}', { day: day(expires) }) : t('does not expire');

/** The scope is that for adding one. */
export function AppPasswords({ address, scope = 'passwords:write' }: { address: string; scope?: string }) {
  const at = path`/accounts/${address}/app-passwords`;
  const list = useList<'account_app_password_list'>(at);

  async function add(values: Texts): Promise<void> {
    const answer = await change<'account_app_password_add'>('POST', at, values);
    showSecret(t('New app password'), t('Enter it in the mail program in place of the password.'), answer.app_password);
  }

  return (
    <Section
      title={t('App passwords')}
      action={
        <Action
          scope={scope}
          kind="bare"
          label={t('Add app password')}
          title={t('Add app password')}
          fields={APP_PASSWORD}
          run={add}
        />
      }
    >
      {items(
        list,
        t('Give each device its own password. If you lose a device, remove only that password.'),
        ({ name, protocols, expires }) => (
          <Item
            key={name}
            title={name}
            detail={`${protocols ? usesOf(protocols) : t('For everything')} · ${validity(expires)}`}
          >
            <Action
              scope="passwords:write"
              kind="bare danger"
              label={t('Remove')}
              title={t('Remove “{name}”?', { name })}
              text={t('Programs that use it can no longer log in.')}
              run={(values) => change('DELETE', at + path`/${name}`, values)}
            />
          </Item>
        ),
      )}
    </Section>
  );
}

export function MailAccess({ address }: { address: string }) {
  const list = useList<'account_mail_access'>(path`/accounts/${address}/mail-access`);
  return (
    <Section title={t('Programs with access to the mail')}>
      {items(list, t('None.'), ({ name, made_by: maker, scopes, expires, last_used: used }) => (
        <Item
          title={t('{name}, made by {maker}', { name, maker: userName(maker) })}
          detail={`${rightsOf(scopes)} · ${validity(expires)} · ${used ? t('last used {time}', { time: shortTime(used) }) : t('never used')}`}
        />
      ))}
    </Section>
  );
}
