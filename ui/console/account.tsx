// The side panel of an account: its limits, role, app passwords and sender addresses.
import { AppPasswords, MailAccess, NEW_PASSWORD } from '../account/credentials';
import { DeviceList } from '../account/devices';
import { Action, change, REASON } from '../shared/action';
import { type Answer, path, withQuery } from '../shared/api';
import type { Field, Texts } from '../shared/form';
import { count, dateTime, day, size } from '../shared/format';
import { useData, useList, useWholeList } from '../shared/live';
import { facts, Item, items, loaded, meter, Notice, Panel, Section } from '../shared/parts';
import { select } from '../shared/route';
import { can } from '../shared/session';
import { Chores, Shares } from './chores';
import { addressField, deleteSelected, type Selected } from './list';
import { roleOptions, ROLES } from './roles';

type Account = Answer<'account_show'>;

export const ADDRESS = addressField('alice@example.org');
export const NAME: Field = { name: 'name', label: 'Full name', isOptional: true };

const LIMITS: Field[] = [
  { name: 'size', label: 'Storage', isOptional: true, hint: 'Such as 5GiB, or “none” for no limit.' },
  { name: 'messages', label: 'Messages', isOptional: true, hint: 'A number, or “none” for no limit.' },
];
const RENAME: Field[] = [
  { ...ADDRESS, name: 'new_address', label: 'New address' },
  { name: 'keep_alias', label: 'Keep the old address as an alias', type: 'checkbox', value: true },
];
const SUSPEND: Field[] = [{ name: 'refuse_mail', label: 'Also refuse new mail', type: 'checkbox' }, REASON];
const IDENTITY: Field = {
  name: 'identity',
  label: 'Sender address',
  hint: 'Or @example.org for all addresses of the domain.',
};
const BOOKINGS = { none: 'No', room: 'As a room', resource: 'As a resource, such as a car' };

function Actions({ address, name, suspended, messages }: Account) {
  const at = path`/accounts/${address}`;

  async function rename(values: Texts): Promise<void> {
    await change('POST', `${at}/rename`, values);
    select(values.new_address);
  }

  return (
    <div class="buttons">
      <Action
        scope="passwords:write"
        label="Set password"
        title={`Set the password of ${address}`}
        fields={[NEW_PASSWORD, REASON]}
        text="Its web sessions end, and its mail programs need the new password."
        run={(values) => change('PUT', `${at}/password`, { ...values, check_strength: true })}
      />
      <Action
        scope="accounts:write"
        label="Set limits"
        title={`Limits of ${address}`}
        text="Empty fields stay as they are."
        fields={LIMITS}
        run={(values) => change('PATCH', at, values)}
      />
      <Action
        scope="accounts:write"
        label="Set name"
        title={`Full name of ${address}`}
        fields={[{ ...NAME, value: name }]}
        run={(values) => change('PUT', `${at}/name`, values)}
      />
      <Action
        scope="accounts:write"
        label="Rename"
        title={`Rename ${address}`}
        text="It keeps its mail, and logs in with the new address."
        fields={RENAME}
        run={rename}
      />
      {suspended ? (
        <Action scope="passwords:write" label="Resume" run={() => change('POST', `${at}/resume`)} />
      ) : (
        <Action
          scope="passwords:write"
          label="Suspend"
          title={`Suspend ${address}?`}
          text="Nobody can log in to it until it is resumed. Its mail is kept."
          fields={SUSPEND}
          run={(values) => change('POST', `${at}/suspend`, values)}
        />
      )}
      <Action
        scope="accounts:write"
        kind="danger"
        label="Delete"
        title={`Delete ${address}?`}
        text={`The account and all its messages (${count(messages)}) are deleted. Its address is free at once. Usually it can be brought back for 30 days.`}
        run={(values) => deleteSelected(at, values)}
      />
    </div>
  );
}

function Role({ address }: { address: string }) {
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
    <Section title="Log-in to the console">
      {loaded(roles, () => facts({ Role: ROLES[role], Domains: domains.join(', ') }))}
      <div class="buttons">
        {roles.data && (
          <Action
            scope="roles:write"
            label="Change role"
            title={`Role of ${address}`}
            fields={fields}
            run={(values) => change('PUT', path`/accounts/${address}/role`, values)}
            text="An owner manages only this account. The help desk sets passwords, suspends accounts and sees trails. An operator manages the whole server."
          />
        )}
        <Action
          label="Reset second factor"
          title={`Reset the second factor of ${address}?`}
          text="The password alone will log in. Make sure that it is the owner who asks."
          run={(values) => change('DELETE', path`/accounts/${address}/totp`, values)}
        />
      </div>
    </Section>
  );
}

function Booking({ address }: { address: string }) {
  const resources = useWholeList<'resource_list'>('/resources');
  const kind = resources.data?.find((row) => row.address === address)?.kind ?? 'none';

  const edit = resources.data && (
    <Action
      scope="accounts:write"
      kind="bare"
      label="Change booking"
      title={`Booking of ${address}`}
      run={(values) => change('PUT', path`/accounts/${address}/resource`, values)}
      text="A room or a resource accepts invitations from its tenant when it is free, and declines them otherwise."
      fields={[{ name: 'kind', label: 'Can be booked', options: Object.entries(BOOKINGS), value: kind }]}
    />
  );
  return (
    <Section title="Booking" action={edit}>
      {loaded(resources, () => facts({ 'Can be booked': BOOKINGS[kind] }))}
    </Section>
  );
}

function Identities({ address }: { address: string }) {
  const at = path`/accounts/${address}/identities`;
  const list = useList<'account_identity_list'>(at);

  const add = (
    <Action
      scope="accounts:write"
      kind="bare"
      label="Add sender"
      title={`Let ${address} send as`}
      fields={[IDENTITY]}
      run={(values) => change('POST', at, values)}
    />
  );
  return (
    <Section title="Other sender addresses" action={add}>
      {items(list, 'None.', (identity) => (
        <Item key={identity} title={identity}>
          <Action
            scope="accounts:write"
            kind="bare"
            label="Remove"
            run={() => change('DELETE', at + path`/${identity}`)}
          />
        </Item>
      ))}
    </Section>
  );
}

function Overview({ account }: { account: Account }) {
  const { address } = account;
  return (
    <>
      {account.suspended && (
        <Notice level="warning">
          Suspended since {dateTime(account.suspended)}. New mail is {account.incoming_mail}.
        </Notice>
      )}
      {facts({
        Name: account.name,
        Groups: account.groups.join(', '),
        'Kept by': account.directory,
        Storage: meter(account.size, account.limit_size, size),
        Messages: meter(account.messages, account.limit_messages),
        Tenant: account.tenant,
        Created: day(account.created),
        Mail: can('trails:read') && <a href={withQuery('/messages', { q: address })}>Recent deliveries</a>,
      })}
      <Actions {...account} />
      {can('passwords:write') && (
        <>
          <Role address={address} />
          <Chores address={address} />
          <Shares address={address} />
        </>
      )}
      <AppPasswords address={address} scope="accounts:write" />
      <Identities address={address} />
      <MailAccess address={address} />
      <Section title="Devices">
        <DeviceList address={address} />
      </Section>
      <Booking address={address} />
    </>
  );
}

export function AccountDetails({ id }: Selected) {
  const account = useData<'account_show'>(path`/accounts/${id}`, { on: ['mailbox', 'message.delivered'] });
  return (
    <Panel title={id}>
      {loaded(account, (data) => (
        <Overview account={data} />
      ))}
    </Panel>
  );
}
