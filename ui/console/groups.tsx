// Groups: members, with an address, a shared mailbox, a calendar or the right to send as it.
import { Action, change } from '../shared/action';
import { type Answer, path, type Row } from '../shared/api';
import type { Field, Texts, Values } from '../shared/form';
import { count, quoted } from '../shared/format';
import { t } from '../shared/language';
import { useData, useList } from '../shared/live';
import { Empty, facts, Item, loaded, Panel, Section } from '../shared/parts';
import { parameter, select } from '../shared/route';
import type { Columns } from '../shared/table';
import { addressField, amount, deleteSelected, ListPage, type Selected } from './list';

type Group = Answer<'group_show'>;

/** Members that the panel shows. */
const MAX_SHOWN = 500;

const MAIL = {
  members: t('Goes to each member'),
  mailbox: t('Goes to its mailbox'),
  both: t('Goes to its mailbox and to each member'),
  refused: t('Is refused'),
};
const PARTS = [
  ['mailbox', t('A shared mailbox')],
  ['own_seen', t('Own read marks for each reader')],
  ['calendar', t('A shared calendar')],
  ['send_as', t('The right to send as it')],
] as const;
const MEMBERS: Field = {
  name: 'members',
  label: t('Members'),
  type: 'words',
  hint: t('Accounts, groups or addresses elsewhere, separated by commas.'),
};

const COLUMNS: Columns<Row<'group_list'>> = [
  { name: t('Address'), cell: (row) => row.address },
  { name: t('Name'), cell: (row) => row.name },
  { name: t('Mail'), cell: (row) => MAIL[row.mail] },
  { name: t('Members'), width: 110, isNumber: true, cell: (row) => count(row.size) },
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
    { name: 'name', label: t('Name'), isOptional: true, value: group?.name },
    ...parts,
    { name: 'mail', label: t('Mail for its address'), options: Object.entries(MAIL), value: group?.mail ?? 'members' },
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
    label={t('Add group')}
    title={t('Add a group')}
    run={add}
    fields={[addressField('sales@example.org'), { ...MEMBERS, isOptional: true }, ...fieldsOf()]}
  />
);

function Members({ at, group }: { at: string; group: Group }) {
  const addMembers = (
    <Action
      scope="accounts:write"
      kind="bare"
      label={t('Add members')}
      title={t('Add members to {address}', { address: group.address })}
      fields={[MEMBERS]}
      run={(values) => change('POST', `${at}/add-members`, values)}
    />
  );
  return (
    <Section title={t('Members ({count, number})', { count: group.size })} action={addMembers}>
      <ul class="items">
        {group.members.slice(0, MAX_SHOWN).map((member) => (
          <Item key={member} title={member}>
            <Action
              scope="accounts:write"
              kind="bare"
              label={t('Remove')}
              run={() => change('POST', `${at}/remove-members`, { members: [member] })}
            />
          </Item>
        ))}
      </ul>
      {group.members.length > MAX_SHOWN && (
        <p class="secondary">
          {t('These are the first {count, number}; the command below lists all.', { count: MAX_SHOWN })}
        </p>
      )}
    </Section>
  );
}

function Details({ id }: Selected) {
  const at = path`/groups/${id}`;

  const show = (group: Group) => (
    <>
      {facts({
        [t('Name')]: group.name,
        [t('Mail')]: MAIL[group.mail],
        [t('Includes')]: partsOf(group).join(', '),
        [t('Managed by')]: group.directory,
      })}
      <div class="buttons">
        <Action
          scope="accounts:write"
          label={t('Change')}
          action={t('Save')}
          title={t('Change {name}', { name: id })}
          fields={fieldsOf(group)}
          run={(values) => change('PATCH', at, switched(values))}
        />
        <Action
          scope="accounts:write"
          kind="danger"
          label={t('Delete')}
          title={t('Delete {name}?', { name: id })}
          text={t('For a time it can be brought back: see Accounts, Deleted.')}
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
    <Empty title={t('No groups yet')}>
      <p>{t('The members of a group get its mail, or share its mailbox and its calendar.')}</p>
      <Add />
    </Empty>
  );

  return (
    <ListPage
      title={t('Groups')}
      summary={
        list.data &&
        t(
          '{more, select, 1 {More than {count, number} groups.} other {{count, plural, =0 {No groups.} one {# group.} other {# groups.}}}}',
          amount(list),
        )
      }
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
