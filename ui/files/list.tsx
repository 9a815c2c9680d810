// The table of a folder, or of the results of a search.
import { useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import { useKeys } from '../app/keys';
import { MenuButton, type MenuItem, openMenu, Tool } from '../app/menu';
import { Preview, type ShownFile } from '../mail/reader/preview';
import { shortTime, size, withoutControls } from '../shared/format';
import { Icon } from '../shared/icons';
import { t } from '../shared/language';
import { badge } from '../shared/parts';
import type { Maybe } from '../shared/lists';
import { go, parameter, setParameters } from '../shared/route';
import { askForLink, askToDelete, askToMove, askToRename, download } from './actions';
import { addressOf, type Entry, isOwn, keyOf, parentOf } from './dav';
import { dragSource, dropTarget } from './drag';
import { placeOf } from './find';
import { byName, pageOf } from './names';
import { FileIcon, FileName } from './parts';

const ROWS_AT_ONCE = 300;

const ORDERS = {
  name: (a: Entry, b: Entry): number => byName(a.name, b.name),
  modified: (a: Entry, b: Entry): number => a.modified - b.modified,
  size: (a: Entry, b: Entry): number => a.size - b.size,
};

interface Order {
  by: keyof typeof ORDERS;
  isAscending: boolean;
}

/** It stays from folder to folder. */
let lastOrder: Order = { by: 'name', isAscending: true };

const sorted = (entries: Entry[], { by, isAscending }: Order): Entry[] =>
  entries.toSorted(
    (a, b) => Number(b.isFolder) - Number(a.isFolder) || ORDERS[by](a, b) * (isAscending ? 1 : -1) || ORDERS.name(a, b),
  );

const menuOf = (entry: Entry, mayWrite: boolean, isSearch: boolean): Maybe<MenuItem>[] => [
  { label: t('Download'), icon: 'download', run: () => download([entry]) },
  isSearch && { label: t('Show in folder'), icon: 'folder', run: () => go(pageOf(parentOf(entry.path))) },
  !entry.isFolder && isOwn(entry.path) && { label: t('Public link'), icon: 'link', run: () => askForLink(entry) },
  mayWrite && { label: t('Rename'), icon: 'drafts', run: () => askToRename(entry) },
  mayWrite && { label: t('Move'), icon: 'move', run: () => askToMove([entry]) },
  mayWrite && { label: t('Delete'), icon: 'trash', run: () => askToDelete([entry]) },
];

interface RowProps {
  entry: Entry;
  mayWrite: boolean;
  isSearch: boolean;
  /** All that is selected, if this row is. */
  selection: Entry[] | null;
  toggle: (event: MouseEvent) => void;
  preview: () => void;
}

function Row({ entry, mayWrite, isSearch, selection, toggle, preview }: RowProps) {
  const name = withoutControls(entry.name);
  const label = t('Actions for “{name}”', { name });
  const items = () => menuOf(entry, mayWrite, isSearch);
  const time = shortTime(entry.modified);

  function onContextMenu(event: MouseEvent): void {
    event.preventDefault();
    openMenu({ x: event.clientX, y: event.clientY }, label, items());
  }

  const content = (
    <>
      <FileIcon {...entry} />
      <span>
        <FileName name={name} />
        <small class="muted truncate">
          <bdi>{isSearch ? placeOf(entry) : time}</bdi>
          {!entry.isFolder && (
            <>
              {' '}
              · <bdi>{size(entry.size)}</bdi>
            </>
          )}
        </small>
      </span>
      {entry.secret && <Icon name="link" label={t('Has a public link')} />}
      {entry.isLinkPaused && badge(t('Link paused'), 'warning')}
    </>
  );

  return (
    <tr
      class={selection ? 'selected' : undefined}
      onContextMenu={onContextMenu}
      {...(mayWrite && dragSource(() => selection ?? [entry]))}
      {...(mayWrite && entry.isFolder && dropTarget(entry.path))}
    >
      {!isSearch && (
        <td class="tick">
          <label>
            <input
              type="checkbox"
              aria-label={t('Select “{name}”', { name })}
              checked={Boolean(selection)}
              onClick={toggle}
            />
          </label>
        </td>
      )}
      <td>
        {entry.isFolder ? (
          <a class="file-open" href={pageOf(entry.path)} draggable={false}>
            {content}
          </a>
        ) : (
          <button class="file-open" onClick={preview}>
            {content}
          </button>
        )}
      </td>
      {isSearch && (
        <td class="wide">
          <a class="file-message truncate" href={pageOf(parentOf(entry.path))}>
            <bdi>{placeOf(entry)}</bdi>
          </a>
        </td>
      )}
      <td class="wide secondary figures">{time}</td>
      <td class="wide secondary number">{!entry.isFolder && size(entry.size)}</td>
      <td>
        <MenuButton label={label} items={items} />
      </td>
    </tr>
  );
}

function Selection({ entries, mayWrite, clear }: { entries: Entry[]; mayWrite: boolean; clear: () => void }) {
  useKeys(t('Files'), {
    v: mayWrite && [t('Move'), () => askToMove(entries)],
    '#': mayWrite && [t('Delete'), () => askToDelete(entries)],
    Delete: mayWrite && ['', () => askToDelete(entries)],
    Escape: [t('Select none'), clear],
  });

  return (
    <div class="file-selection" role="group" aria-label={t('Selection')}>
      <b>{t('{count, number} selected', { count: entries.length })}</b>
      <Tool icon="download" label={t('Download')} hasText onClick={() => download(entries)} />
      {mayWrite && <Tool icon="move" label={t('Move')} shortcut="v" hasText onClick={() => askToMove(entries)} />}
      {mayWrite && <Tool icon="trash" label={t('Delete')} shortcut="#" hasText onClick={() => askToDelete(entries)} />}
      <Tool icon="close" label={t('Select none')} onClick={clear} />
    </div>
  );
}

/** The results of a search are in many folders, so they are changed one at a time, and only the user's own. */
export function FileList({
  entries,
  mayWrite = false,
  isSearch = false,
}: {
  entries: Entry[];
  mayWrite?: boolean;
  isSearch?: boolean;
}) {
  const [order, setOrder] = useState(lastOrder);
  const [rows, setRows] = useState(ROWS_AT_ONCE);
  const [names, setNames] = useState(new Set<string>());
  const [previewed, setPreviewed] = useState<{ files: ShownFile[]; first: number } | null>(null);
  const anchor = useRef(0);

  const all = useMemo(() => sorted(entries, order), [entries, order]);
  const selection = all.filter(({ name }) => names.has(name));

  /** With Shift, all rows since the last click. */
  function toggle(index: number, { shiftKey }: MouseEvent): void {
    const first = shiftKey ? anchor.current : index;
    const next = new Set(names);
    for (const { name } of all.slice(Math.min(first, index), Math.max(first, index) + 1)) {
      if (names.has(all[index].name)) next.delete(name);
      else next.add(name);
    }
    anchor.current = index;
    setNames(next);
  }

  /** The preview keeps its own list, which a change in the folder does not shift. */
  function preview(entry: Entry): void {
    const files = all.filter(({ isFolder }) => !isFolder);
    setPreviewed({
      files: files.map((file) => ({ ...file, name: withoutControls(file.name), address: addressOf(file.path) })),
      first: files.indexOf(entry),
    });
  }

  const linked = all.find(({ name, isFolder }) => !isFolder && name === parameter('file'));
  useLayoutEffect(() => {
    if (!linked) return;
    preview(linked);
    setParameters({ file: null });
  }, [linked]);

  function heading(by: Order['by'], name: string, kind?: string) {
    const isCurrent = order.by === by;
    const onClick = (): void =>
      setOrder((lastOrder = { by, isAscending: isCurrent ? !order.isAscending : by === 'name' }));
    return (
      <th class={kind} aria-sort={isCurrent ? (order.isAscending ? 'ascending' : 'descending') : undefined}>
        <button onClick={onClick}>
          {name}
          {isCurrent && <Icon name="down" size={12} />}
        </button>
      </th>
    );
  }

  const isAll = selection.length === all.length;
  return (
    <>
      {selection.length > 0 && <Selection entries={selection} mayWrite={mayWrite} clear={() => setNames(new Set())} />}
      <div class="file-list">
        <table aria-label={t('Files')}>
          <thead>
            <tr>
              {!isSearch && (
                <th class="tick">
                  <label>
                    <input
                      type="checkbox"
                      checked={isAll}
                      indeterminate={!isAll && selection.length > 0}
                      onChange={() => setNames(new Set(isAll ? [] : all.map(({ name }) => name)))}
                    />
                    <span class="visually-hidden">{t('Select all')}</span>
                  </label>
                </th>
              )}
              {heading('name', t('Name'))}
              {isSearch && <th class="wide">{t('Folder')}</th>}
              {heading('modified', t('Changed'), 'wide date')}
              {heading('size', t('Size'), 'wide number size')}
              <th class="actions">
                <span class="visually-hidden">{t('Actions')}</span>
              </th>
            </tr>
          </thead>
          <tbody>
            {all.slice(0, rows).map((entry, index) => (
              <Row
                key={keyOf(entry.path)}
                entry={entry}
                mayWrite={mayWrite || isOwn(entry.path)}
                isSearch={isSearch}
                selection={names.has(entry.name) ? selection : null}
                toggle={(event) => toggle(index, event)}
                preview={() => preview(entry)}
              />
            ))}
          </tbody>
        </table>
        {all.length > rows && (
          <button class="more" onClick={() => setRows(rows + ROWS_AT_ONCE)}>
            {t('Show more')}
          </button>
        )}
      </div>
      {previewed && <Preview key={previewed} {...previewed} onClose={() => setPreviewed(null)} />}
    </>
  );
}
