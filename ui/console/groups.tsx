// Groups: members, with an address, a shared mailbox, a calendar or the right to send as it.
import { Action, change } from '../shared/action';
import { type Answer, path, type Row } from '../shared/api';
import type { Field, Texts, Values } from '../shared/form';
import { count, quoted } from '../shared/format';
import { useData, useList } from '../shared/live';
import { Empty, facts, Item, loaded, Panel, Section } from '../shared/parts';
import { parameter, select } from '../shared/route';
import type { Columns } from '../shared/table';
import { addressField, amount, deleteSelected, ListPage, type Selected } from './list';

type Group = Answer<'group_show'>;

/** Members that the panel shows. */
const MAX_SHOWN = 500;

const MAIL = {
  members: 'Goes to each member',
  mailbox: 'Goes to its mailbox',
  both: 'Goes to its mailbox and to each member',
  refused: 'Is refused',
};
const PARTS = [
  ['mailbox', 'A shared mailbox'],
  ['own_seen', 'Own read marks for each reader'],
  ['calendar', 'A shared calendar'],
  ['send_as', 'The right to send as it'],
] as const;
const MEMBERS: Field = {
  name: 'members',
  label: 'Members',
  type: 'words',
  hint: 'Accounts, groups or addresses elsewhere, separated by commas.',
};

const COLUMNS: Columns<Row<'group_list'>> = [
  { name: 'Address', cell: (row) => row.address },
  { name: 'Name', cell: (row) => row.name },
  { name: 'Mail', cell: (row) => MAIL[row.mail] },
  { name: 'Members', width: 110, isNumber: true, cell: (row) => count(row.size) },
];

function fieldsOf(group?: Group): Field[] {
  const parts = PARTS.map(([name, label]): Field => ({
    name,
    label,
    type: 'checkbox',
    value: group?.[name] ?? false,
    also: name === 'mailbox' ? (isOn) => ({ mail: isOn ? 'mailbox' : 'members' }) : undefined,
  }));

  return [
    { name: 'name', label: 'Name', isOptional: true, value: group?.name },
    ...parts,
    { name: 'mail', label: 'Mail for its address', options: Object.entries(MAIL), value: group?.mail ?? 'members' },
  ];
}

const partsOf = (group: Group): string[] => PARTS.filter(([name]) => group[name]).map(([, label]) => label);

/** A change takes "on" and "off", where a new group takes true and false. */
const switched = (values: Values): Values => ({
  ...values,
  ...Object.fromEntries(PARTS.map(([name]) => [name, values[name] ? 'on' : 'off'])),
});

async function add(values: Texts): Promise<void> {
  await change('POST', '/groups', values);
  select(values.address);
}

const Add = ({ kind }: { kind?: string }) => (
  <Action
    scope="accounts:write"
    kind={kind}
    label="Add group"
    title="Add a group"
    run={add}
    fields={[addressField('sales@example.org'), { ...MEMBERS, isOptional: true }, ...fieldsOf()]}
  />
);

function Members({ at, group }: { at: string; group: Group }) {
  const addMembers = (
    <Action
      scope="accounts:write"
      kind="bare"
      label="Add members"
      title={`Add members to ${group.address}`}
      fields={[MEMBERS]}
      run={(values) => change('POST', `${at}/add-members`, values)}
    />
  );
  return (
    <Section title={`Members (${count(group.size)})`} action={addMembers}>
      <ul class="items">
        {group.members.slice(0, MAX_SHOWN).map((member) => (
          <Item key={member} title={member}>
            <Action
              scope="accounts:write"
              kind="bare"
              label="Remove"
              run={() => change('POST', `${at}/remove-members`, { members: [member] })}
            />
          </Item>
        ))}
      </ul>
      {group.members.length > MAX_SHOWN && (
        <p class="secondary">These are the first {MAX_SHOWN}; the command below lists all.</p>
      )}
    </Section>
  );
}

function Details({ id }: Selected) {
  const at = path`/groups/${id}`;

  const show = (group: Group) => (
    <>
      {facts({ Name: group.name, Mail: MAIL[group.mail], Has: partsOf(group).join(', '), 'Kept by': group.directory })}
      <div class="buttons">
        <Action
          scope="accounts:write"
          label="Change"
          action="Save"
          title={`Change ${id}`}
          fields={fieldsOf(group)}
          run={(values) => change('PATCH', at, switched(values))}
        />
        <Action
          scope="accounts:write"
          kind="danger"
          label="Delete"
          title={`Delete ${id}?`}
          text="For a time it can be brought back: see Accounts, Deleted."
          run={(values) => deleteSelected(at, values)}
        />
      </div>
      <Members at={at} group={group} />
    </>
  );
  return <Panel title={id}>{loaded(useData<'group_show'>(at), show)}</Panel>;
}

export default function Groups() {
  const id = parameter('id');
  const list = useList<'group_list'>('/groups');
  const empty = (
    <Empty title="No groups yet">
      <p>The members of a group get its mail, or share its mailbox and its calendar.</p>
      <Add />
    </Empty>
  );

  return (
    <ListPage
      title="Groups"
      summary={list.data && `${amount(list, 'group')}.`}
      tools={<Add kind="primary" />}
      line={id ? `group show ${quoted(id)}` : 'group list'}
      list={list}
      columns={COLUMNS}
      idOf={(row) => row.address}
      details={Details}
      empty={empty}
    />
  );
}
