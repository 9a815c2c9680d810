// The page of contacts: all of them, those of one address book or group, duplicates, or the directory of the organization.
import { useMemo } from 'preact/hooks';
import { useKeys } from '../app/keys';
import { MenuButton } from '../app/menu';
import { Place, Places } from '../app/places';
import { COLLECTIONS, CollectionsButton, CollectionsPanel } from '../calendar/collections';
import { useObjects } from '../jmap/push';
import { Action } from '../shared/action';
import { useCurrent } from '../shared/current';
import { Icon } from '../shared/icons';
import { t } from '../shared/language';
import { Empty, Failure, loaded, Search } from '../shared/parts';
import { focusOn } from '../shared/redraw';
import { go, parameter, select } from '../shared/route';
import { attempt } from '../shared/toast';
import { Duplicates } from './duplicates';
import { editContact } from './editor';
import {
  askForGroup,
  askForMembers,
  askToDelete,
  askToRename,
  join,
  memberIds,
  readGroups,
  writeToAll,
} from './groups';
import { type Card, nameOf } from './jscontact';
import { ContactList } from './list';
import { ContactPanel } from './panel';
import { Selection, SelectionTools } from './selection';
import {
  type AddressBook,
  allOf,
  findColleagues,
  MAX_COLLEAGUES,
  mayChange,
  NO_GROUPS,
  queryAll,
  readCard,
  useVersion,
} from './store';

/** What the address of the page asks for. */
interface View {
  isDirectory: boolean;
  isDuplicates: boolean;
  book: string;
  group: string;
}

async function readIds({ isDirectory, book, group }: View, text: string): Promise<string[]> {
  if (isDirectory) return findColleagues(text);

  const all = queryAll('ContactCard', allOf(NO_GROUPS, { text: text || null, inAddressBook: book || null }));
  if (!group) return all;

  const [ids, members] = await Promise.all([all, readCard(group).then(memberIds)]);
  const wanted = new Set(members);
  return ids.filter((id) => wanted.has(id));
}

function Side({ view, books, groups }: { view: View; books: AddressBook[]; groups: Card[] }) {
  return (
    <Places label={t('Address books and groups')}>
      <Place
        icon="person"
        name={t('All contacts')}
        href="/contacts"
        isCurrent={!view.isDirectory && !view.isDuplicates && !view.book && !view.group}
      />
      {books.length > 1 &&
        books.map(({ id, name }) => (
          <Place key={id} icon="card" name={name} href={`/contacts?book=${id}`} isCurrent={id === view.book} />
        ))}
      <Place icon="tenant" name={t('Directory')} href="/contacts?show=directory" isCurrent={view.isDirectory} />
      <Place icon="copy" name={t('Duplicates')} href="/contacts?show=duplicates" isCurrent={view.isDuplicates} />

      <h2>{t('Groups')}</h2>
      {groups.map((group) => (
        <Place
          key={group.id}
          icon="people"
          name={nameOf(group)}
          href={`/contacts?group=${group.id}`}
          isCurrent={group.id === view.group}
        />
      ))}
      <button onClick={askForGroup}>
        <Icon name="write" />
        {t('New group')}
      </button>

      <div class="foot">
        <CollectionsButton kind="contacts" />
      </div>
    </Places>
  );
}

function GroupTools({ group, mayEdit }: { group: Card; mayEdit: boolean }) {
  const more = () => [
    { label: t('Rename'), run: () => askToRename(group) },
    { label: t('Delete group'), run: () => askToDelete(group) },
  ];
  return (
    <div class="group-tools">
      <Action label={t('Write to all')} run={() => writeToAll(group)} />
      {mayEdit && <button onClick={() => askForMembers(group)}>{t('Add members')}</button>}
      {mayEdit && <MenuButton label={t('More')} items={more} />}
    </div>
  );
}

function NoContacts({ view, text }: { view: View; text: string }) {
  if (text) return <Empty title={t('Nothing matches')} />;
  if (view.group) return <Empty title={t('This group has no members')} />;
  return (
    <Empty title={t('No contacts')}>
      <p>{t('Add one, or import a file under Address books.')}</p>
    </Empty>
  );
}

function titleOf(view: View, books: AddressBook[], group?: Card): string {
  if (view.isDirectory) return t('Directory');
  if (view.isDuplicates) return t('Duplicates');
  if (group) return nameOf(group);
  return books.find((book) => book.id === view.book)?.name ?? t('Contacts');
}

function summaryOf(view: View, count: number, isSearch: boolean): string {
  if (view.isDirectory && count === MAX_COLLEAGUES)
    return t('The first {count, number}. Search to find others.', { count });
  if (isSearch) return t('{count, plural, one {# contact found} other {# contacts found}}', { count });
  return t('{count, plural, one {# contact} other {# contacts}}', { count });
}

export default function Contacts() {
  const view: View = {
    isDirectory: parameter('show') === 'directory',
    isDuplicates: parameter('show') === 'duplicates',
    book: parameter('book'),
    group: parameter('group'),
  };
  const text = parameter('q');
  const id = parameter('id');
  const selection = useMemo(() => new Selection(), [JSON.stringify(view)]);

  const version = useVersion();
  const bookList = useObjects('AddressBook');
  const books = bookList.data ?? [];
  const groupList = useCurrent('', version, readGroups);
  const groups = groupList.data ?? [];
  const found = useCurrent(JSON.stringify(view), `${version} ${text}`, async () => ({
    text,
    ids: await readIds(view, text),
  }));

  const group = groups.find((candidate) => candidate.id === view.group);
  const title = titleOf(view, books, group);
  const count = found.data?.ids.length ?? 0;
  const summary = summaryOf(view, count, Boolean(found.data?.text));

  async function onAdded(added: string): Promise<void> {
    if (view.isDirectory) return go(`/contacts?id=${added}`);
    select(added);
    if (group && mayChange(group, books)) await join(group, [await readCard(added)]);
  }
  const add = (): void => attempt(() => editContact(null, { book: view.book, onAdded }));

  useKeys(t('Contacts'), {
    n: [t('New contact'), add],
    '/': [t('Search contacts'), () => focusOn('.contacts [type="search"]')],
    Escape: id && [t('Close details'), () => select(null)],
  });

  function showList({ ids, text: search }: { ids: string[]; text: string }) {
    if (!ids.length) return <NoContacts view={view} text={search} />;
    if (view.isDuplicates) return <Duplicates ids={ids} />;
    return <ContactList ids={ids} search={search} isDirectory={view.isDirectory} selection={selection} />;
  }

  return (
    <main class="view contacts">
      <header>
        <div class="page-title">
          <h1 class="truncate">
            <bdi>{title}</bdi>
          </h1>
          <p class="muted" role="status">
            {found.data && !view.isDuplicates && summary}
          </p>
        </div>
        <Search label={t('Search contacts')} />
        <button class="primary" onClick={add}>
          {t('Add contact')}
        </button>
      </header>

      <div class="split">
        <Side view={view} books={books} groups={groups} />
        <div class="contact-list">
          {group && <GroupTools group={group} mayEdit={mayChange(group, books)} />}
          <Failure error={!found.error ? (bookList.error ?? groupList.error) : null} />
          {loaded(found, showList)}
          {selection.ids.size > 0 && (
            <SelectionTools selection={selection} listed={found.data?.ids ?? []} books={books} groups={groups} />
          )}
        </div>
        {id === COLLECTIONS ? (
          <CollectionsPanel kind="contacts" />
        ) : (
          id && <ContactPanel id={id} isColleague={view.isDirectory} books={books} groups={groups} />
        )}
      </div>
    </main>
  );
}
