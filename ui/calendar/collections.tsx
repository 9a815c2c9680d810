// The panel of the calendars, task lists or address books: adding, sharing, publishing, import and export.
import { Action, change } from '../shared/action';
import { API, path } from '../shared/api';
import type { Fields } from '../shared/form';
import { t } from '../shared/language';
import { Copyable, Item, loaded, Panel } from '../shared/parts';
import { PausedLink } from '../shared/paused-link';
import { select } from '../shared/route';
import { ofUser } from '../shared/session';
import { COLOURS, nextColour, withDistinctColours } from './colours';
import { importFile, importServer } from './import';
import { canWrite, type Collection, colourOf, type Kind, nameOf, useCollections } from './items';
import { FeedState, Subscribe, UpdateNow } from './subscriptions';

export { importServer };

/** The parameter `id` while the panel is open. */
export const COLLECTIONS = 'collections';

const WORDS = {
  calendar: {
    title: t('Calendars'),
    add: t('Add calendar'),
    create: t('New calendar'),
    items: (count: number): string => t('{count, plural, one {# event} other {# events}}', { count }),
  },
  tasks: {
    title: t('Task lists'),
    add: t('Add task list'),
    create: t('New task list'),
    items: (count: number): string => t('{count, plural, one {# task} other {# tasks}}', { count }),
  },
  contacts: {
    title: t('Address books'),
    add: t('Add address book'),
    create: t('New address book'),
    items: (count: number): string => t('{count, plural, one {# contact} other {# contacts}}', { count }),
  },
};

const ACCESS: Record<string, string> = {
  read: t('Can read'),
  write: t('Can read and change'),
  busy: t('Sees only when you are busy'),
};

const SHARING: Fields = [
  { name: 'user', label: t('Address'), hint: t('Somebody in your organisation.') },
  {
    name: 'access',
    label: t('Access'),
    options: [
      ['read', ACCESS.read],
      ['write', ACCESS.write],
    ],
  },
];

function settings(kind: Kind, { name, colour }: Partial<Collection>): Fields {
  const options = Object.entries({ ...COLOURS, ...(colour && !COLOURS[colour] && { [colour]: colour }) });

  return [
    { name: 'name', label: t('Name'), value: name },
    kind === 'calendar' && { name: 'colour', label: t('Colour'), options, value: colour },
  ];
}

function Publishing({ at, name, link }: { at: string; name: string; link?: string | null }) {
  if (link) return <Action label={t('Remove link')} run={() => change('DELETE', `${at}/link`)} />;

  return (
    <Action
      label={t('Publish')}
      title={t('Publish “{name}”?', { name })}
      run={() => change('PUT', `${at}/link`)}
      text={t(
        'Everybody who has the link can read this calendar, without a password. Private events show only their time.',
      )}
    />
  );
}

function CollectionSection({ kind, collection }: { kind: Kind; collection: Collection }) {
  const { shares, link, items } = collection;
  const name = nameOf(collection);
  const at = ofUser(path`/collections/${collection.id}`);
  const isOwn = collection.access === 'owner';
  const share = (user: string, access: string): Promise<unknown> =>
    change('PUT', at + path`/shares/${user}`, { access });

  return (
    <section class="section collection" aria-label={name} style={{ '--colour': colourOf(collection) }}>
      <div class="heading">
        <h3>
          {kind === 'calendar' && <i class="calendar-dot" />}
          <bdi>{name}</bdi>
        </h3>
        <span class="muted">{WORDS[kind].items(items)}</span>
      </div>
      {!isOwn && (
        <p class="muted">
          {canWrite(collection)
            ? t('Shared with you. You can change it.')
            : t('Shared with you. You cannot change it.')}
        </p>
      )}
      {collection.default && kind === 'calendar' && (
        <p class="muted">{t('This is your default calendar. New events and invitations go here.')}</p>
      )}
      {collection.feed && <FeedState calendar={collection} />}
      {shares.length > 0 && (
        <ul class="items">
          {shares.map(({ user, access }) => (
            <Item key={user} title={user} detail={ACCESS[access]}>
              <Action kind="bare" label={t('Stop sharing')} run={() => share(user, 'none')} />
            </Item>
          ))}
        </ul>
      )}
      {link && <Copyable text={link} what={t('link')} />}
      {collection.link_paused && <PausedLink resume={() => change('PUT', `${at}/link`)} />}
      <div class="buttons">
        {isOwn && (
          <Action
            label={t('Edit')}
            title={t('Edit “{name}”', { name })}
            action={t('Save')}
            fields={settings(kind, collection)}
            run={(values) => change('PATCH', at, values)}
          />
        )}
        {isOwn && (
          <Action
            label={t('Share')}
            title={t('Share “{name}”', { name })}
            fields={SHARING}
            run={({ user, access }) => share(user, access)}
          />
        )}
        {isOwn && !collection.default && !collection.feed && (
          <Action label={t('Make default')} run={() => change('PATCH', at, { default: true })} />
        )}
        {isOwn && kind === 'calendar' && <Publishing at={at} name={name} link={link} />}
        {collection.feed && <UpdateNow id={collection.id} />}
        {canWrite(collection) && <button onClick={() => importFile(collection)}>{t('Import')}…</button>}
        <a class="button" href={`${API}${at}/content`} download>
          {t('Export')}
        </a>
        {!isOwn && (
          <Action
            label={t('Remove')}
            title={t('Remove “{name}”?', { name })}
            text={t('It stays with its owner.')}
            run={() => change('DELETE', at)}
          />
        )}
        {isOwn && !collection.default && (
          <Action
            kind="danger"
            label={t('Delete')}
            title={t('Delete “{name}”?', { name })}
            run={() => change('DELETE', at)}
            text={t(
              'This deletes it with {count, plural, one {# entry} other {# entries}} on all your devices, and cannot be undone.',
              { count: items },
            )}
          />
        )}
      </div>
    </section>
  );
}

export const CollectionsButton = ({ kind }: { kind: Kind }) => (
  <button onClick={() => select(COLLECTIONS)}>{WORDS[kind].title}</button>
);

export function CollectionsPanel({ kind }: { kind: Kind }) {
  const list = useCollections(kind);
  const { title, add, create } = WORDS[kind];
  const fields = settings(kind, { colour: nextColour(withDistinctColours(list.data ?? [])) });

  return (
    <Panel title={title}>
      <div class="buttons">
        <Action
          label={add}
          title={create}
          fields={fields}
          run={(values) => change('POST', ofUser('/collections'), { kind, ...values })}
        />
        {kind === 'calendar' && <Subscribe settings={fields} />}
        <button onClick={importServer}>{t('Import from a server')}…</button>
      </div>
      {loaded(list, (rows) =>
        withDistinctColours(rows).map((collection) => (
          <CollectionSection key={collection.id} kind={kind} collection={collection} />
        )),
      )}
    </Panel>
  );
}
