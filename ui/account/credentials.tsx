// What opens an account besides its password. Administrators see it on the person's page, the owner in the settings.
import { Action, change } from '../shared/action';
import { path, type Row } from '../shared/api';
import { isForUsers } from '../shared/audience';
import { ask, showSecret } from '../shared/dialog';
import type { Field } from '../shared/form';
import { day, shortTime, userName } from '../shared/format';
import { t } from '../shared/language';
import { useList } from '../shared/live';
import { Item, items, Section } from '../shared/parts';
import { type Choice, isUnrestricted, restrictionFields, withRestriction } from './restriction-form';
import { restrictionWords } from './restriction-words';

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

/** Those that take a restricted password. */
const RESTRICTED_PROTOCOLS = ['imap', 'smtp', 'pop3', 'dav', 'jmap'];

export const MASKS_SCOPE = 'masks:write';
export const MAIL_SCOPES = ['mail:read', 'mail:write', 'mail:send'];

/** What a token may do with the account, by its scope. */
const RIGHTS: Record<string, string> = {
  'mail:read': t('can read mail'),
  'mail:write': t('can change mail'),
  'mail:send': t('can send mail'),
};

const usesOf = (protocols: string[]): string => protocols.map((it) => USES[it] ?? it.toUpperCase()).join(', ');

/** What a token may do, by its restriction if it has one. */
export function rightsOf({
  scopes,
  restriction,
  account,
}: Pick<Row<'token_list'>, 'scopes' | 'restriction' | 'account'>): string {
  if (restriction) return restrictionWords(restriction, account);

  const rights = isForUsers ? scopes.map((scope) => RIGHTS[scope] ?? t('can manage the account')) : scopes;
  return [...new Set(rights)].join(', ');
}

const NAME: Field = { name: 'name', label: t('Name'), hint: t('The device or program, such as “phone”.') };

const PROTOCOLS: Field = {
  name: 'protocol',
  label: t('Only for'),
  type: 'several',
  hint: t('If you choose none, the password works for everything.'),
  options: Object.entries(USES),
  when: isUnrestricted,
};

/** Until when a password or token is valid, and when it was last used. */
export function timesOf({ expires, last_used: used }: { expires?: string | null; last_used?: string | null }): string {
  const validity = expires ? t('until {day}', { day: day(expires) }) : t('does not expire');
  return `${validity} · ${used ? t('last used {time}', { time: shortTime(used) }) : t('never used')}`;
}

function detailOf(password: Row<'account_app_password_list'>, address: string): string {
  const { restriction, protocols } = password;
  const limits = restriction ? [restrictionWords(restriction, address)] : [];

  // The server lists all protocols for a restricted password, unless its maker has chosen some.
  const isNarrowed = !restriction || RESTRICTED_PROTOCOLS.some((protocol) => !protocols?.includes(protocol));
  if (protocols?.length && isNarrowed) limits.push(usesOf(protocols));

  return `${limits.join(' · ') || t('For everything')} · ${timesOf(password)}`;
}

/** The scope is that for adding one. */
export function AppPasswords({ address, scope = 'passwords:write' }: { address: string; scope?: string }) {
  const at = path`/accounts/${address}/app-passwords`;
  const list = useList<'account_app_password_list'>(at);

  async function add(choice: Choice): Promise<void> {
    const answer = await change<'account_app_password_add'>('POST', at, withRestriction(choice));
    showSecret(t('New app password'), t('Enter it in the mail program in place of the password.'), answer.app_password);
  }

  async function openForm(): Promise<void> {
    const fields = [NAME, ...(await restrictionFields(address)), PROTOCOLS, EXPIRY];
    ask({ title: t('Add app password'), action: t('Add app password'), fields, submit: add });
  }

  return (
    <Section
      title={t('App passwords')}
      action={<Action scope={scope} kind="bare" label={`${t('Add app password')}…`} run={openForm} />}
    >
      {items(list, t('Give each device its own password. If you lose a device, remove only that password.'), (row) => (
        <Item key={row.name} title={row.name} detail={detailOf(row, address)}>
          <Action
            scope="passwords:write"
            kind="bare danger"
            label={t('Remove')}
            title={t('Remove “{name}”?', { name: row.name })}
            text={t('Programs that use it can no longer log in.')}
            run={(values) => change('DELETE', at + path`/${row.name}`, values)}
          />
        </Item>
      ))}
    </Section>
  );
}

export function MailAccess({ address }: { address: string }) {
  const list = useList<'account_mail_access'>(path`/accounts/${address}/mail-access`);

  return (
    <Section title={t('Programs with access to the mail')}>
      {items(list, t('None.'), (row) => (
        <Item
          title={t('{name}, made by {maker}', { name: row.name, maker: userName(row.made_by) })}
          detail={`${rightsOf({ ...row, account: address })} · ${timesOf(row)}`}
        />
      ))}
    </Section>
  );
}
