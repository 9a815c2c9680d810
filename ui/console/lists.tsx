// Mailing lists, with their members and the posts that wait for a moderator.
import { useState } from 'preact/hooks';
import { Action, change } from '../shared/action';
import { type Answer, path, type Row, withQuery } from '../shared/api';
import { english } from '../shared/english';
import type { Field, Texts } from '../shared/form';
import { count, quoted, shortTime } from '../shared/format';
import { t } from '../shared/language';
import { useData, useList } from '../shared/live';
import { badge, Empty, facts, items, loaded, Panel, Search, Section } from '../shared/parts';
import { parameter, select } from '../shared/route';
import { can } from '../shared/session';
import type { Columns } from '../shared/table';
import { addressField, amount, deleteSelected, ListPage, type Selected, tenantColumn } from './list';

type MailingList = Answer<'mailing_list_show'>;

const POLICIES = { members: t('Members'), everybody: t('Everybody'), moderated: t('Everybody, after approval') };
const MEMBERS: Field = {
  name: 'members',
  label: t('Addresses'),
  type: 'words',
  hint: t('Here or on other servers, separated by commas.'),
};

const COLUMNS: Columns<Row<'mailing_list_list'>> = [
  { name: t('List'), cell: (row) => row.address },
  { name: t('Name'), cell: (row) => row.name },
  { name: t('Who may post'), width: 220, cell: (row) => POLICIES[row.policy] },
];

const fieldsOf = (list?: MailingList): Field[] => [
  { name: 'name', label: t('Name'), isOptional: true, value: list?.name },
  { name: 'policy', label: t('Who may post'), options: Object.entries(POLICIES), value: list?.policy },
  {
    name: 'moderators',
    label: t('Moderators'),
    type: 'words',
    isOptional: true,
    value: list?.moderators.join(', '),
    hint: t('They may always post, and approve held posts.'),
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
    label={t('Add list')}
    title={t('Add a mailing list')}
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
          <span>{subject || t('(no subject)')}</span>
        </summary>
        {facts({ [t('Sender')]: sender })}
        <div class="buttons">
          <Action
            scope="accounts:write"
            label={t('Approve')}
            run={() => change('POST', `${at}/held/${message}/approve`)}
          />
          <Action
            scope="accounts:write"
            kind="danger"
            label={t('Reject|a post')}
            title={t('Reject this post?')}
            text={t('It is deleted, and its sender is told.')}
            run={(values) => change('POST', `${at}/held/${message}/reject`, values)}
          />
        </div>
      </details>
    </li>
  );
  return <Section title={t('Held posts')}>{items(posts, t('None.'), entry)}</Section>;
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
          {suspended && badge(t('Suspended'), 'warning')}
        </summary>
        {facts({ [t('Since')]: shortTime(since), [t('Last bounce')]: english(lastBounce) })}
        <div class="buttons">
          {suspended && (
            <Action
              scope="accounts:write"
              label={t('Resume|after a suspension')}
              run={() => addMembers({ members: [member] })}
            />
          )}
          <Action
            scope="accounts:write"
            kind="danger"
            label={t('Remove')}
            run={() => change('DELETE', at + path`/members/${member}`)}
          />
        </div>
      </details>
    </li>
  );
  return (
    <Section
      title={t('Members')}
      action={
        <Action
          scope="accounts:write"
          kind="bare"
          label={t('Add members')}
          title={t('Add members')}
          fields={[MEMBERS]}
          run={addMembers}
        />
      }
    >
      <input
        type="search"
        aria-label={t('Find a member')}
        placeholder={t('Find a member')}
        value={search}
        onInput={(event) => setSearch(event.currentTarget.value)}
      />
      {items(members, t('None.'), entry)}
    </Section>
  );
}

function Details({ id }: Selected) {
  const at = path`/lists/${id}`;

  const show = (list: MailingList) => (
    <>
      {facts({
        [t('Name')]: list.name,
        [t('Who may post')]: POLICIES[list.policy],
        [t('Moderators')]: list.moderators.join(', ') || t('None'),
        [t('Members')]: count(list.members),
        [t('Suspended')]: count(list.suspended),
      })}
      <div class="buttons">
        <Action
          scope="accounts:write"
          label={t('Edit')}
          title={t('Edit the list')}
          action={t('Save')}
          fields={fieldsOf(list)}
          run={(values) => change('PATCH', at, { name: '', moderators: [], ...values })}
        />
        <Action
          scope="accounts:write"
          kind="danger"
          label={t('Delete')}
          title={t('Delete {name}?', { name: id })}
          text={t('Its members are deleted with it. This cannot be undone.')}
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
    <Empty title={t('No mailing lists yet')}>
      <p>{t('A list passes mail on to its members, who can unsubscribe with one click.')}</p>
      <Add />
    </Empty>
  );

  return (
    <ListPage
      title={t('Lists')}
      summary={
        list.data &&
        (search
          ? t(
              '{more, select, 1 {More than {count, number} mailing lists found.} other {{count, plural, =0 {No mailing lists found.} one {# mailing list found.} other {# mailing lists found.}}}}',
              amount(list),
            )
          : t(
              '{more, select, 1 {More than {count, number} mailing lists.} other {{count, plural, =0 {No mailing lists.} one {# mailing list.} other {# mailing lists.}}}}',
              amount(list),
            ))
      }
      tools={
        <>
          <Search label={t('Find a list')} />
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
