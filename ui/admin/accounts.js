// Accounts, with their limits, roles, app passwords and sender addresses.
import { path, withQuery } from '../ui/api.js';
import { count, dateTime, day, quoted, size } from '../ui/format.js';
import { useData, useList } from '../ui/live.js';
import { badge, Choice, Empty, facts, Item, items, loaded, meter, Notice, Search, Section } from '../ui/parts.js';
import { parameter, select } from '../ui/route.js';
import { html } from '../ui/view.js';
import { Chores, ExportAccounts, ImportAccounts, invite, Shares } from './chores.js';
import { AppPasswords, MailAccess, NEW_PASSWORD } from './credentials.js';
import { DeviceList } from './devices.js';
import { amount, ListPage, Panel, tenantColumn } from './list.js';
import { Action, change, REASON } from './page.js';
import { can, roleOptions, ROLES } from './session.js';

const ADDRESS = { name: 'address', label: 'Address', attributes: { placeholder: 'alice@example.org', inputmode: 'email' } };
const LIMITS = [
  { name: 'size', label: 'Storage', isOptional: true, hint: 'Such as 5GiB, or “none” for no limit.' },
  { name: 'messages', label: 'Messages', isOptional: true, hint: 'A number, or “none” for no limit.' },
];

const NAME = { name: 'name', label: 'Full name', isOptional: true };
const NEW_ACCOUNT = [
  ADDRESS,
  { ...NEW_PASSWORD, label: 'Password', when: (values) => !values.is_invited },
  NAME,
  { name: 'is_invited', label: 'Let them choose the password, with a link', type: 'checkbox' },
];

async function add({ is_invited: isInvited, ...values }) {
  await change('POST', '/accounts', { ...values, no_password: Boolean(isInvited) });
  if (isInvited) await invite(values.address);
  select(values.address);
}

const Add = ({ kind }) => html`<${Action} scope="accounts:write" kind=${kind} label="Add account" title="Add an account" fields=${NEW_ACCOUNT} run=${add} />`;

function Actions({ address, name, suspended, messages }) {
  const at = path`/accounts/${address}`;
  const rename = [{ ...ADDRESS, name: 'new_address', label: 'New address' }, { name: 'keep_alias', label: 'Keep the old address as an alias', type: 'checkbox', value: true }];
  return html`
    <div class="buttons">
      <${Action} scope="passwords:write" label="Set password" title="Set the password of ${address}" fields=${[NEW_PASSWORD, REASON]}
        text="Its web sessions end, and its mail programs need the new password." run=${(values) => change('PUT', `${at}/password`, values)} />
      <${Action} scope="accounts:write" label="Set limits" title="Limits of ${address}" text="Empty fields stay as they are." fields=${LIMITS}
        run=${(values) => change('PATCH', at, values)} />
      <${Action} scope="accounts:write" label="Set name" title="Full name of ${address}" fields=${[{ ...NAME, value: name }]} run=${(values) => change('PUT', `${at}/name`, values)} />
      <${Action} scope="accounts:write" label="Rename" title="Rename ${address}" text="It keeps its mail, and logs in with the new address." fields=${rename}
        run=${(values) => change('POST', `${at}/rename`, values).then(() => select(values.new_address))} />
      ${suspended ? html`<${Action} scope="passwords:write" label="Resume" run=${() => change('POST', `${at}/resume`)} />` : html`
        <${Action} scope="passwords:write" label="Suspend" title="Suspend ${address}?" text="Nobody can log in to it until it is resumed. Its mail is kept."
          fields=${[{ name: 'refuse_mail', label: 'Also refuse new mail', type: 'checkbox' }, REASON]} run=${(values) => change('POST', `${at}/suspend`, values)} />`}
      <${Action} scope="accounts:write" kind="danger" label="Delete" title="Delete ${address}?"
        text="The account and all its messages (${count(messages)}) are deleted. Its address is free at once. Usually it can be brought back for 30 days."
        run=${(values) => change('DELETE', at, values).then(() => select(null))} />
    </div>`;
}

function Role({ address }) {
  const roles = useList('/roles');
  // Administrators are few, so all of them are read.
  roles.visible.to = Infinity;
  const { role = 'owner', domains = [] } = roles.data?.find((row) => row.address === address) ?? {};
  const fields = [
    { name: 'role', label: 'Role', options: roleOptions(), value: role },
    { name: 'domain', label: 'Domains', type: 'words', value: domains.join(' ') || address.split('@').pop(), when: (it) => it.role === 'domain-admin' },
    REASON,
  ];
  return html`
    <${Section} title="Log-in to the console">
      ${loaded(roles, () => facts({ Role: ROLES[role], Domains: domains.join(', ') }))}
      <div class="buttons">
        ${roles.data && html`
          <${Action} scope="roles:write" label="Change role" title="Role of ${address}" fields=${fields} run=${(values) => change('PUT', path`/accounts/${address}/role`, values)}
            text="An owner manages only this account. The help desk sets passwords, suspends accounts and sees trails. An operator manages the whole server." />`}
        <${Action} label="Reset second factor" title="Reset the second factor of ${address}?" text="The password alone will log in. Make sure that it is the owner who asks."
          run=${(values) => change('DELETE', path`/accounts/${address}/totp`, values)} />
      </div>
    <//>`;
}

function Booking({ address }) {
  const resources = useList('/resources');
  resources.visible.to = Infinity;
  const kinds = { none: 'No', room: 'As a room', resource: 'As a resource, such as a car' };
  const { kind = 'none' } = resources.data?.find((row) => row.address === address) ?? {};
  const action = resources.data && html`
    <${Action} scope="accounts:write" kind="bare" label="Change booking" title="Booking of ${address}" run=${(values) => change('PUT', path`/accounts/${address}/resource`, values)}
      text="A room or a resource accepts invitations from its tenant when it is free, and declines them otherwise."
      fields=${[{ name: 'kind', label: 'Can be booked', options: Object.entries(kinds), value: kind }]} />`;
  return html`<${Section} title="Booking" action=${action}>${loaded(resources, () => facts({ 'Can be booked': kinds[kind] }))}<//>`;
}

function Identities({ address }) {
  const at = path`/accounts/${address}/identities`;
  const add = html`
    <${Action} scope="accounts:write" kind="bare" label="Add sender" title="Let ${address} send as" run=${(values) => change('POST', at, values)}
      fields=${[{ name: 'identity', label: 'Sender address', hint: 'Or @example.org for all addresses of the domain.' }]} />`;
  return html`
    <${Section} title="Other sender addresses" action=${add}>
      ${items(useList(at), 'None.', (identity) => html`
        <${Item} key=${identity} title=${identity}>
          <${Action} scope="accounts:write" kind="bare" label="Remove" run=${() => change('DELETE', at + path`/${identity}`)} />
        <//>`)}
    <//>`;
}

const Details = ({ id }) => html`
  <${Panel} title=${id}>${loaded(useData(path`/accounts/${id}`, { on: ['mailbox', 'message.delivered'] }), (it) => html`
    ${it.suspended && html`<${Notice} level="warning">Suspended since ${dateTime(it.suspended)}. New mail is ${it.incoming_mail}.<//>`}
    ${facts({
      Name: it.name,
      Groups: it.groups.join(', '),
      'Kept by': it.directory,
      Storage: meter(it.size, it.limit_size, size),
      Messages: meter(it.messages, it.limit_messages),
      Tenant: it.tenant,
      Created: day(it.created),
      Mail: can('trails:read') && html`<a href=${withQuery('/messages', { q: it.address })}>Recent deliveries</a>`,
    })}
    <${Actions} ...${it} />
    ${can('passwords:write') && html`<${Role} address=${it.address} /><${Chores} address=${it.address} /><${Shares} address=${it.address} />`}
    <${AppPasswords} address=${it.address} scope="accounts:write" /><${Identities} address=${it.address} /><${MailAccess} address=${it.address} />
    <${Section} title="Devices"><${DeviceList} address=${it.address} /><//><${Booking} address=${it.address} />`)}
  <//>`;

const Deleted = ({ row }) => row && html`
  <${Panel} title=${row.address}>
    ${facts({ Deleted: dateTime(row.deleted), 'Kept until': day(row.until), Messages: count(row.messages), Storage: size(row.size) })}
    <div class="buttons">
      <${Action} scope="accounts:write" label="Bring back" title="Bring back ${row.address}?" fields=${[{ ...ADDRESS, name: 'new_address', label: 'Under another address', isOptional: true }]}
        run=${(values) => change('POST', path`/deleted-accounts/${row.address}/undelete`, { ...values, id: row.id }).then(() => select(null))} />
      <${Action} scope="accounts:write" kind="danger" label="Delete for good" title="Delete ${row.address} for good?" text="This cannot be undone."
        run=${(values) => change('DELETE', path`/deleted-accounts/${row.address}`, { ...values, id: row.id }).then(() => select(null))} />
    </div>
  <//>`;

const DELETED_COLUMNS = [
  { name: 'Address', cell: (row) => row.address },
  { name: 'Kept until', width: 160, cell: (row) => day(row.until) },
  { name: 'Messages', width: 110, isNumber: true, cell: (row) => count(row.messages) },
];
const VIEWS = { '': 'All', roles: 'Administrators', deleted: 'Deleted' };

function DeletedAccounts() {
  const list = useList('/deleted-accounts');
  const empty = html`<${Empty} title="No deleted accounts"><p>A deleted account waits here before it is deleted for good.</p><//>`;
  return html`
    <${ListPage} title="Accounts" summary=${list.data && `${amount(list, 'deleted account')}.`} tools=${html`<${Choice} options=${VIEWS} />`}
      line="account deleted" list=${list} columns=${DELETED_COLUMNS} idOf=${(row) => row.id} details=${Deleted} empty=${empty} />`;
}

const ACCOUNT_COLUMNS = [
  { name: 'Name', cell: (row) => row.name },
  { name: 'State', width: 116, isEssential: true, cell: (row) => (row.suspended ? badge('Suspended', 'warning') : 'Active') },
  { name: 'Storage', width: 240, isNumber: true, cell: (row) => meter(row.size, row.limit_size, size) },
  { name: 'Messages', width: 110, isNumber: true, cell: (row) => count(row.messages) },
];
const ROLE_COLUMNS = [
  { name: 'Role', width: 180, cell: (row) => ROLES[row.role] },
  { name: 'Second factor', width: 130, cell: (row) => (row.totp ? 'On' : badge('Off', 'warning')) },
  { name: 'Domains', cell: (row) => row.domains.join(', ') || 'All' },
];

function LiveAccounts() {
  const [search, id, isRoles] = [parameter('q'), parameter('id'), parameter('show') === 'roles'];
  const list = useList(isRoles ? '/roles' : withQuery('/accounts', { search }), { on: ['message.delivered'] });
  const columns = [{ name: 'Address', cell: (row) => row.address }, ...(isRoles ? ROLE_COLUMNS : ACCOUNT_COLUMNS), tenantColumn(list)];
  const tools = html`
    ${!isRoles && html`<${Search} label="Find an account" />`}
    <${Choice} options=${VIEWS} /><${ImportAccounts} /><${ExportAccounts} /><${Add} kind="primary" />`;
  const empty = isRoles
    ? html`<${Empty} title="No administrators yet"><p>Open an account and change its role. It can then log in here with its password.</p><//>`
    : html`<${Empty} title="No accounts yet"><p>An account has an address, a password and mailboxes.</p><${Add} /><//>`;
  return html`
    <${ListPage} title="Accounts" summary=${list.data && `${amount(list, isRoles ? 'administrator' : 'account')}${search && !isRoles ? ' found' : ''}.`}
      tools=${tools} line=${id ? `account show ${quoted(id)}` : isRoles ? 'role list' : 'account list'}
      list=${list} columns=${columns} idOf=${(row) => row.address} details=${Details} empty=${empty} />`;
}

export default function Accounts() {
  return html`<${parameter('show') === 'deleted' ? DeletedAccounts : LiveAccounts} />`;
}
