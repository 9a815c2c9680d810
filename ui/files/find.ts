// Finds files by name. WebDAV has no search, so the folders are read, the upper ones first and only so many.
import type { Found } from '../app/finder';
import { statusOf } from '../shared/api';
import { withoutControls } from '../shared/format';
import { type Entry, list, parentOf, type Path } from './dav';
import { hasWords, inOrder, pageOf, titleOf } from './names';
import { version } from './state';

const MAX_FOLDERS = 200;
const MAX_ENTRIES = 20_000;
const AT_ONCE = 4;
const KEPT_MS = 60_000;
const MAX_FOUND = 6;

interface Walk {
  entries: Entry[];
  isComplete: boolean;
}

/** A folder may be deleted or withdrawn during the walk. */
const listIfThere = (folder: Path): Promise<Entry[]> =>
  list(folder).catch((error: Error) => (statusOf(error) === 404 ? [] : Promise.reject(error)));

async function walk(): Promise<Walk> {
  let entries: Entry[] = [];
  const waiting = (await list([])).map(({ path }) => path);

  for (let read = 0; waiting.length && read < MAX_FOLDERS && entries.length < MAX_ENTRIES;) {
    const folders = waiting.splice(0, AT_ONCE);
    const found = (await Promise.all(folders.map(listIfThere))).flat();
    read += folders.length;

    entries = entries.concat(found);
    for (const { path } of found.filter((entry) => entry.isFolder)) waiting.push(path);
  }
  return { entries, isComplete: !waiting.length };
}

let last: { walk: Promise<Walk>; at: number; version: number } | null = null;

export async function search(text: string): Promise<Walk> {
  if (last?.version !== version || Date.now() - last.at > KEPT_MS) {
    last = { walk: walk(), at: Date.now(), version };
    last.walk.catch(() => (last = null));
  }

  const { entries, isComplete } = await last.walk;
  return { entries: entries.filter(({ name }) => hasWords(name, text)), isComplete };
}

/** "My files / Projects" */
export const placeOf = ({ path }: Entry): string =>
  parentOf(path)
    .map((_, index) => titleOf(path.slice(0, index + 1)))
    .join(' / ');

export async function findFiles(text: string): Promise<Found[]> {
  const { entries } = await search(text);
  return inOrder(entries)
    .slice(0, MAX_FOUND)
    .map((entry) => ({
      title: withoutControls(entry.name),
      detail: placeOf(entry),
      icon: entry.isFolder ? 'folder' : 'page',
      href: entry.isFolder ? pageOf(entry.path) : pageOf(parentOf(entry.path), entry.name),
    }));
}
