// How a person logs in: invitation, password, second factor and role.
import type { ComponentChildren } from 'preact';
import { NEW_PASSWORD } from '../../account/credentials';
import { Action, change, REASON } from '../../shared/action';
import type { Row } from '../../shared/api';
import { showSecret } from '../../shared/dialog';
import type { Field } from '../../shared/form';
import { capital, dateTime, day } from '../../shared/format';
import { useWholeList } from '../../shared/live';
import { badge, facts, Failure, Section } from '../../shared/parts';
import { roleOptions, ROLES } from '../roles';
import { type Account, pathOf } from './account';

type Listed = Row<'account_list'>;

const isPast = (time: string): boolean => Date.parse(time) <= Date.now();

export function stateOf({
  suspended,
  invited,
  invitation_expires: expires,
  invitation_void: isVoid,
}: Listed): ComponentChildren {
  if (suspended) return badge('Suspended', 'warning');
  if (!invited) return 'Active';
  if (isVoid) return badge('Link void', 'warning');
  return expires && isPast(expires) ? badge('Link expired', 'warning') : 'Invited';
}

export const secondFactorOf = (account: Listed): string => (account.second_factor ? 'On' : 'Off');

function invitationOf({ invitation_expires: expires, invitation_void: isVoid }: Account): string | null {
  if (!expires) return null;
  if (isVoid) return 'Does not work: whoever made it has lost the right to. Invite them again.';
  return isPast(expires) ? `Expired unused on ${dateTime(expires)}` : `Not used yet; works until ${dateTime(expires)}`;
}

export async function invite(address: string): Promise<void> {
  const { link, expires } = await change<'account_invite'>('POST', `${pathOf(address)}/invitation`);
  showSecret(`Invitation for ${address}`, `With this link they choose a password, once, until ${day(expires)}.`, link);
}

export function Login(account: Account) {
  const { address } = account;
  const at = pathOf(address);

  // Administrators are few, so all of them are read.
  const roles = useWholeList<'role_list'>('/roles');
  const { role = 'owner', domains = [] } = roles.data?.find((row) => row.address === address) ?? {};

  const fields: Field[] = [
    { name: 'role', label: 'Role', options: roleOptions(), value: role },
    {
      name: 'domain',
      label: 'Domains',
      type: 'words',
      value: domains.join(' ') || address.split('@').pop(),
      when: (values) => values.role === 'domain-admin',
    },
    REASON,
  ];

  return (
    <Section title="Login">
      <Failure error={roles.error} />
      {facts({
        'Last login': dateTime(account.last_login) || 'None recorded',
        Password: capital(account.password.replace(/, works with .*/, '')),
        Invitation: invitationOf(account),
        'Second factor': secondFactorOf(account),
        Passkeys: account.passkeys || 'None',
        Role: roles.data && ROLES[role],
        Domains: domains.join(', '),
      })}
      <div class="buttons">
        <Action
          scope="passwords:write"
          label="Set password"
          title={`Set the password of ${address}`}
          fields={[NEW_PASSWORD, REASON]}
          text="Its web sessions end, and its mail programs need the new password."
          run={(values) => change('PUT', `${at}/password`, { ...values, check_strength: true })}
        />
        <Action scope="passwords:write" label="Make an invitation" run={() => invite(address)} />
        {roles.data && (
          <Action
            scope="roles:write"
            label="Change role"
            title={`Role of ${address}`}
            fields={fields}
            run={(values) =>
              change('PUT', `${at}/role`, values, { done: `${address} now has the role “${ROLES[values.role]}”` })
            }
            text="An owner manages only this account. The help desk sets passwords, suspends accounts and sees trails. An operator manages the whole server."
          />
        )}
        {(account.second_factor || account.passkeys > 0) && (
          <Action
            scope="passwords:write"
            label="Reset second factor"
            title={`Reset the second factor of ${address}?`}
            text="Its passkeys are removed too, and the password alone will log in, or set up a new second factor where one is required. Make sure that it is the owner who asks."
            run={(values) => change('DELETE', `${at}/totp`, values)}
          />
        )}
      </div>
    </Section>
  );
}
