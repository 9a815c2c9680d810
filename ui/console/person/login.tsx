// How a person logs in: invitation, password, second factor and role.
import type { ComponentChildren } from 'preact';
import { NEW_PASSWORD } from '../../account/credentials';
import { Action, change, REASON } from '../../shared/action';
import { request, type Row } from '../../shared/api';
import { showSecret } from '../../shared/dialog';
import type { Field } from '../../shared/form';
import { dateTime, day } from '../../shared/format';
import { t } from '../../shared/language';
import { useWholeList } from '../../shared/live';
import type { LoginMethods } from '../../shared/login';
import { badge, facts, Failure, Section } from '../../shared/parts';
import { roleOptions, ROLES } from '../roles';
import { serverPhrase } from '../server-text';
import { type Account, pathOf } from './account';

type Listed = Row<'account_list'>;

const isPast = (time: string): boolean => Date.parse(time) <= Date.now();

export function stateOf({
  suspended,
  invited,
  invitation_expires: expires,
  invitation_void: isVoid,
}: Listed): ComponentChildren {
  if (suspended) return badge(t('Suspended'), 'warning');
  if (!invited) return t('Active');
  if (isVoid) return badge(t('Link invalid'), 'warning');
  return expires && isPast(expires) ? badge(t('Link expired'), 'warning') : t('Invited');
}

export const secondFactorOf = (account: Listed): string => (account.second_factor ? t('On') : t('Off'));

function invitationOf({ invitation_expires: expires, invitation_void: isVoid }: Account): string | null {
  if (!expires) return null;
  if (isVoid) return t('Does not work: whoever made it has lost the right to. Invite them again.');
  return isPast(expires)
    ? t('Expired unused on {time}', { time: dateTime(expires) })
    : t('Not used yet; works until {time}', { time: dateTime(expires) });
}

/** By the first words of the server's answer. */
const PASSWORDS = [
  ['set', t('Set|a password')],
  ['imported', t('Imported; replaced at the next login')],
  ['in its directory', t('Checked by the directory')],
  ['none yet', t('None yet; the person is invited')],
  ['none', t('None; only app passwords')],
];

const passwordOf = ({ password }: Account): ComponentChildren =>
  PASSWORDS.find(([words]) => password.startsWith(words))?.[1] ?? serverPhrase(password);

const NoRecoveryNote = () => (
  <p class="secondary">
    {t(
      'This person will not be asked for a recovery address, because password resets are off. To allow them, an operator turns on “{setting}” under Settings.',
      { setting: t('Users reset forgotten passwords') },
    )}
  </p>
);

export async function invite(address: string): Promise<void> {
  // This is asked first: a failure after the invitation would lose its link.
  const methods = await request<LoginMethods>('GET', '/session/methods');

  const { link, expires } = await change<'account_invite'>('POST', `${pathOf(address)}/invitation`);
  showSecret(
    t('Invitation for {address}', { address }),
    t('With this link they choose a password, once, until {day}.', { day: day(expires) }),
    link,
    !methods.password_reset && <NoRecoveryNote />,
  );
}

export function Login(account: Account) {
  const { address } = account;
  const at = pathOf(address);

  // Administrators are few, so all of them are read.
  const roles = useWholeList<'role_list'>('/roles');
  const { role = 'owner', domains = [] } = roles.data?.find((row) => row.address === address) ?? {};

  const fields: Field[] = [
    { name: 'role', label: t('Role'), options: roleOptions(), value: role },
    {
      name: 'domain',
      label: t('Domains'),
      type: 'words',
      value: domains.join(' ') || address.split('@').pop(),
      when: (values) => values.role === 'domain-admin',
    },
    REASON,
  ];

  return (
    <Section title={t('Login|noun')}>
      <Failure error={roles.error} />
      {facts({
        [t('Last login')]: dateTime(account.last_login) || t('None recorded'),
        [t('Password')]: passwordOf(account),
        [t('Invitation')]: invitationOf(account),
        [t('Second factor')]: secondFactorOf(account),
        [t('Passkeys')]: account.passkeys || t('None'),
        [t('Role')]: roles.data && ROLES[role],
        [t('Domains')]: domains.join(', '),
      })}
      <div class="buttons">
        <Action
          scope="passwords:write"
          label={t('Set password')}
          title={t('Set the password of {address}', { address })}
          fields={[NEW_PASSWORD, REASON]}
          text={t('Its web sessions end, and its mail programs need the new password.')}
          run={(values) => change('PUT', `${at}/password`, { ...values, check_strength: true })}
        />
        <Action scope="passwords:write" label={t('Make an invitation')} run={() => invite(address)} />
        {roles.data && (
          <Action
            scope="roles:write"
            label={t('Change role')}
            title={t('Role of {address}', { address })}
            fields={fields}
            run={(values) =>
              change('PUT', `${at}/role`, values, {
                done: t('{address} now has the role “{role}”.', { address, role: ROLES[values.role] }),
              })
            }
            text={t(
              'An owner manages only this account. The help desk sets passwords, suspends accounts and sees trails. An operator manages the whole server.',
            )}
          />
        )}
        {(account.second_factor || account.passkeys > 0) && (
          <Action
            scope="passwords:write"
            label={t('Reset second factor')}
            title={t('Reset the second factor of {address}?', { address })}
            text={t(
              'Its passkeys are removed too, and the password alone will log in, or set up a new second factor where one is required. Make sure that it is the owner who asks.',
            )}
            run={(values) => change('DELETE', `${at}/totp`, values)}
          />
        )}
      </div>
    </Section>
  );
}
