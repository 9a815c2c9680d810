// Groups: members, with an address, a shared mailbox, a calendar or the right to send as it.
import { path } from '../ui/api.js';
import { count, quoted } from '../ui/format.js';
import { useData, useList } from '../ui/live.js';
import { Empty, facts, Item, loaded, Section } from '../ui/parts.js';
import { parameter, select } from '../ui/route.js';
import { html } from '../ui/view.js';
import { amount, ListPage, Panel } from './list.js';
import { Action, change } from './page.js';

/** Members that the panel shows. */
const MAX_SHOWN = 500;
const MAIL = { members: 'Goes to each member', mailbox: 'Goes to its mailbox', both: 'Goes to its mailbox and to each member', refused: 'Is refused' };
const PARTS = { mailbox: 'A shared mailbox', own_seen: 'Own read marks for each reader', calendar: 'A shared calendar', send_as: 'The right to send as it' };
const MEMBERS = { name: 'members', label: 'Members', type: 'words', hint: 'Accounts, groups or addresses elsewhere, separated by commas.' };

const settings = (group = {}) => [
  { name: 'name', label: 'Name', isOptional: true, value: group.name },
  ...Object.entries(PARTS).map(([name, label]) => ({
    name, label, type: 'checkbox', value: group[name] ?? false,
    also: (isOn) => (name === 'mailbox' ? { mail: isOn ? 'mailbox' : 'members' } : {}),
  })),
  { name: 'mail', label: 'Mail for its address', options: Object.entries(MAIL), value: group.mail ?? 'members' },
];
const partsOf = (group) => Object.entries(PARTS).filter(([name]) => group[name]).map(([, label]) => label);
const switched = (values) => ({ ...values, ...Object.fromEntries(Object.keys(PARTS).map((name) => [name, values[name] ? 'on' : 'off'])) });

const Add = ({ kind }) => html`
  <${Action} scope="accounts:write" kind=${kind} label="Add group" title="Add a group" run=${(values) => change('POST', '/groups', values).then(() => select(values.address))}
    fields=${[{ name: 'address', label: 'Address', attributes: { placeholder: 'sales@example.org', inputmode: 'email' } }, { ...MEMBERS, isOptional: true }, ...settings()]} />`;

function Details({ id }) {
  const at = path`/groups/${id}`;
  const add = html`
    <${Action} scope="accounts:write" kind="bare" label="Add members" title="Add members to ${id}" fields=${[MEMBERS]} run=${(values) => change('POST', `${at}/add-members`, values)} />`;
  return html`
    <${Panel} title=${id}>${loaded(useData(at), (group) => html`
      ${facts({ Name: group.name, Mail: MAIL[group.mail], Has: partsOf(group).join(', '), 'Kept by': group.directory })}
      <div class="buttons">
        <${Action} scope="accounts:write" label="Change" action="Save" title="Change ${id}" fields=${settings(group)} run=${(values) => change('PATCH', at, switched(values))} />
        <${Action} scope="accounts:write" kind="danger" label="Delete" title="Delete ${id}?" text="For a time it can be brought back: see Accounts, Deleted."
          run=${(values) => change('DELETE', at, values).then(() => select(null))} />
      </div>
      <${Section} title="Members (${count(group.size)})" action=${add}>
        <ul class="items">${group.members.slice(0, MAX_SHOWN).map((member) => html`
          <${Item} key=${member} title=${member}>
            <${Action} scope="accounts:write" kind="bare" label="Remove" run=${() => change('POST', `${at}/remove-members`, { members: [member] })} />
          <//>`)}
        </ul>
        ${group.members.length > MAX_SHOWN && html`<p class="secondary">These are the first ${MAX_SHOWN}; the command below lists all.</p>`}
      <//>`)}
    <//>`;
}

const COLUMNS = [
  { name: 'Address', cell: (row) => row.address },
  { name: 'Name', cell: (row) => row.name },
  { name: 'Mail', cell: (row) => MAIL[row.mail] },
  { name: 'Members', width: 110, isNumber: true, cell: (row) => count(row.size) },
];

export default function Groups() {
  const [id, list] = [parameter('id'), useList('/groups')];
  const empty = html`<${Empty} title="No groups yet"><p>The members of a group get its mail, or share its mailbox and its calendar.</p><${Add} /><//>`;
  return html`
    <${ListPage} title="Groups" summary=${list.data && `${amount(list, 'group')}.`} tools=${html`<${Add} kind="primary" />`}
      line=${id ? `group show ${quoted(id)}` : 'group list'} list=${list} columns=${COLUMNS} idOf=${(row) => row.address} details=${Details} empty=${empty} />`;
}
