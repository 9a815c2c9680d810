// Mailing lists, with their members and the posts that wait for a moderator.
import { useState } from 'preact/hooks';
import { Action, change } from '../shared/action';
import { type Answer, path, type Row, withQuery } from '../shared/api';
import type { Field, Texts } from '../shared/form';
import { count, quoted, shortTime } from '../shared/format';
import { useData, useList } from '../shared/live';
import { badge, Empty, facts, items, loaded, Panel, Search, Section } from '../shared/parts';
import { parameter, select } from '../shared/route';
import { can } from '../shared/session';
import type { Columns } from '../shared/table';
import { addressField, amount, deleteSelected, ListPage, type Selected, tenantColumn } from './list';

type MailingList = Answer<'mailing_list_show'>;

const POLICIES = { members: 'Members', everybody: 'Everybody', moderated: 'Everybody, after approval' };
const MEMBERS: Field = {
  name: 'members',
  label: 'Addresses',
  type: 'words',
  hint: 'Here or on other servers, separated by commas.',
};

const COLUMNS: Columns<Row<'mailing_list_list'>> = [
  { name: 'List', cell: (row) => row.address },
  { name: 'Name', cell: (row) => row.name },
  { name: 'Who may post', width: 220, cell: (row) => POLICIES[row.policy] },
];

const fieldsOf = (list?: MailingList): Field[] => [
  { name: 'name', label: 'Name', isOptional: true, value: list?.name },
  { name: 'policy', label: 'Who may post', options: Object.entries(POLICIES), value: list?.policy },
  {
    name: 'moderators',
    label: 'Moderators',
    type: 'words',
    isOptional: true,
    value: list?.moderators.join(', '),
    hint: 'They may always post, and approve held posts.',
  },
];

async function add(values: Texts): Promise<void> {
  await change('POST', '/lists', values);
  select(values.address);
}

const Add = ({ kind }: { kind?: string }) => (
  <Action
    scope="accounts:write"
    kind={kind}
    label="Add list"
    title="Add a mailing list"
    fields={[addressField('team@example.org'), ...fieldsOf()]}
    run={add}
  />
);

function HeldPosts({ at }: { at: string }) {
  const posts = useList<'mailing_list_held'>(`${at}/held`, { every: 10_000 });

  const entry = ({ message, arrived, subject, sender }: Row<'mailing_list_held'>) => (
    <li key={message}>
      <details class="entry">
        <summary>
          <time>{shortTime(arrived)}</time>
          <span>{subject || '(no subject)'}</span>
        </summary>
        {facts({ Sender: sender })}
        <div class="buttons">
          <Action scope="accounts:write" label="Approve" run={() => change('POST', `${at}/held/${message}/approve`)} />
          <Action
            scope="accounts:write"
            kind="danger"
            label="Reject"
            title="Reject this post?"
            text="It is deleted, and its sender is told."
            run={(values) => change('POST', `${at}/held/${message}/reject`, values)}
          />
        </div>
      </details>
    </li>
  );
  return <Section title="Held posts">{items(posts, 'None.', entry)}</Section>;
}

function Members({ at }: { at: string }) {
  const [search, setSearch] = useState('');
  const members = useList<'mailing_list_member_list'>(withQuery(`${at}/members`, { search }));
  const addMembers = (values: object): Promise<unknown> => change('POST', `${at}/members`, values);

  const entry = ({ member, suspended, since, last_bounce: lastBounce }: Row<'mailing_list_member_list'>) => (
    <li key={member}>
      <details class="entry">
        <summary>
          <span>{member}</span>
          {suspended && badge('Suspended', 'warning')}
        </summary>
        {facts({ Since: shortTime(since), 'Last bounce': lastBounce })}
        <div class="buttons">
          {suspended && <Action scope="accounts:write" label="Resume" run={() => addMembers({ members: [member] })} />}
          <Action
            scope="accounts:write"
            kind="danger"
            label="Remove"
            run={() => change('DELETE', at + path`/members/${member}`)}
          />
        </div>
      </details>
    </li>
  );
  return (
    <Section
      title="Members"
      action={
        <Action
          scope="accounts:write"
          kind="bare"
          label="Add members"
          title="Add members"
          fields={[MEMBERS]}
          run={addMembers}
        />
      }
    >
      <input
        type="search"
        aria-label="Find a member"
        placeholder="Find a member"
        value={search}
        onInput={(event) => setSearch(event.currentTarget.value)}
      />
      {items(members, 'None.', entry)}
    </Section>
  );
}

function Details({ id }: Selected) {
  const at = path`/lists/${id}`;

  const show = (list: MailingList) => (
    <>
      {facts({
        Name: list.name,
        'Who may post': POLICIES[list.policy],
        Moderators: list.moderators.join(', ') || 'None',
        Members: count(list.members),
        Suspended: count(list.suspended),
      })}
      <div class="buttons">
        <Action
          scope="accounts:write"
          label="Edit"
          title="Edit the list"
          action="Save"
          fields={fieldsOf(list)}
          run={(values) => change('PATCH', at, { name: '', moderators: [], ...values })}
        />
        <Action
          scope="accounts:write"
          kind="danger"
          label="Delete"
          title={`Delete ${id}?`}
          text="Its members are deleted with it. This cannot be undone."
          run={(values) => deleteSelected(at, values)}
        />
      </div>
      {can('trails:read') && <HeldPosts at={at} />}
      <Members at={at} />
    </>
  );
  return <Panel title={id}>{loaded(useData<'mailing_list_show'>(at), show)}</Panel>;
}

export default function Lists() {
  const search = parameter('q');
  const id = parameter('id');
  const list = useList<'mailing_list_list'>(withQuery('/lists', { search }));
  const empty = (
    <Empty title="No mailing lists yet">
      <p>A list passes mail on to its members, who can unsubscribe with one click.</p>
      <Add />
    </Empty>
  );

  return (
    <ListPage
      title="Lists"
      summary={list.data && `${amount(list, 'mailing list')}${search && ' found'}.`}
      tools={
        <>
          <Search label="Find a list" />
          <Add kind="primary" />
        </>
      }
      line={id ? `mailing-list show ${quoted(id)}` : 'mailing-list list'}
      list={list}
      columns={[...COLUMNS, tenantColumn(list)]}
      idOf={(row) => row.address}
      details={Details}
      empty={empty}
    />
  );
}
