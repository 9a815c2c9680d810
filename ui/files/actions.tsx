// What a user does with files and folders.
import { Action } from '../shared/action';
import { ask } from '../shared/dialog';
import { withoutControls } from '../shared/format';
import { t } from '../shared/language';
import { Copyable, saveAs } from '../shared/parts';
import { PausedLink } from '../shared/paused-link';
import { focusOn } from '../shared/redraw';
import { toast } from '../shared/toast';
import {
  addressOf,
  type Entry,
  keyOf,
  list,
  makeFolder,
  move,
  parentOf,
  type Path,
  publicLink,
  publish,
  read,
  remove,
  resumeLink,
  unpublish,
} from './dav';
import { endingOf, storableName, titleOf } from './names';
import { type Picked, Picker } from './picker';
import { filesChanged } from './state';

/** An archive is made in the browser's memory. */
const MAX_ARCHIVE_BYTES = 2_000_000_000;

const nameField = (value?: string) => ({ name: 'name', label: t('Name'), value, attributes: { dir: 'auto' } });
const about = (entries: Entry[]) => ({ count: entries.length, name: withoutControls(entries[0].name) });

/** The row whose menu had the focus may be gone. */
function done(text: string, undo?: () => Promise<void>): void {
  toast({ text, undo });
  setTimeout(() => document.activeElement === document.body && focusOn('.files h1'), 300);
}

export function askForFolder(parent: Path): void {
  async function submit({ name = '' }: { name?: string }): Promise<void> {
    await makeFolder([...parent, name]);
    filesChanged();
  }
  ask({ title: t('New folder'), fields: [nameField()], action: t('Create'), submit });
}

interface Move {
  from: Path;
  to: Path;
}

async function moveBack(moves: Move[]): Promise<void> {
  toast(null);
  for (const { from, to } of moves) await move(to, from).finally(filesChanged);
  toast({ text: t('Undone.') });
}

function linkWarning(entries: Entry[]): string | undefined {
  if (entries.some((entry) => entry.secret)) return t('The public link will stop working.');
  return entries.some((entry) => entry.isFolder)
    ? t('Public links to files in a folder stop working when it is moved or renamed.')
    : undefined;
}

export function askToRename(entry: Entry): void {
  async function submit({ name = '' }: { name?: string }): Promise<void> {
    if (name === entry.name) return;

    const to = entry.path.with(-1, name);
    await move(entry.path, to);
    filesChanged();
    done(t('Renamed to “{name}”.', { name: withoutControls(name) }), () => moveBack([{ from: entry.path, to }]));
  }

  ask({
    title: t('Rename “{name}”', about([entry])),
    text: linkWarning([entry]),
    fields: [nameField(entry.name)],
    action: t('Rename'),
    submit,
  });

  // Typing replaces the name, and keeps its ending.
  const end = entry.isFolder || !endingOf(entry.name) ? entry.name.length : entry.name.lastIndexOf('.');
  queueMicrotask(() => document.querySelector<HTMLInputElement>('#field-name')?.setSelectionRange(0, end));
}

export async function moveTo(entries: Entry[], folder: Path): Promise<void> {
  const wanted = entries.filter(({ path }) => keyOf(parentOf(path)) !== keyOf(folder));
  if (!wanted.length) return;

  // So that the move does not stop halfway for this.
  const taken = new Set((await list(folder)).map(({ name }) => name));
  const clash = wanted.find(({ name }) => taken.has(name));
  if (clash)
    throw new Error(t('“{name}” exists already in “{folder}”.', { ...about([clash]), folder: titleOf(folder) }));

  const moves = wanted.map(({ path, name }) => ({ from: path, to: [...folder, name] }));
  try {
    for (const { from, to } of moves) await move(from, to);
  } finally {
    filesChanged();
  }
  done(
    t('{count, plural, =1 {“{name}” moved to “{folder}”.} other {# items moved to “{folder}”.}}', {
      ...about(wanted),
      folder: titleOf(folder),
    }),
    () => moveBack(moves),
  );
}

export function askToMove(entries: Entry[], folder = parentOf(entries[0].path)): void {
  const picked: Picked = { folder };
  ask({
    title: t('{count, plural, =1 {Move “{name}”} other {Move # items}}', about(entries)),
    text: linkWarning(entries),
    body: <Picker picked={picked} hidden={entries} />,
    action: t('Move here'),
    submit: () => moveTo(entries, picked.folder),
  });
}

export function askToDelete(entries: Entry[]): void {
  const waiting = [...entries];
  async function submit(): Promise<void> {
    try {
      for (; waiting.length; waiting.shift()) await remove(waiting[0].path);
    } finally {
      filesChanged();
    }
    done(t('{count, plural, =1 {“{name}” deleted.} other {# items deleted.}}', about(entries)));
  }

  ask({
    title: t('{count, plural, =1 {Delete “{name}”?} other {Delete # items?}}', about(entries)),
    text: entries.some((entry) => entry.isFolder)
      ? t('A folder is deleted with everything in it. This cannot be undone.')
      : t('This cannot be undone.'),
    action: t('Delete'),
    isDangerous: true,
    submit,
  });
}

/** With everything in the folders, each with its name in the archive. */
async function contentOf(entries: Entry[], prefix = ''): Promise<{ entry: Entry; name: string }[]> {
  const all = [];
  for (const entry of entries) {
    const name = prefix + storableName(entry.name);
    all.push([{ entry, name }], entry.isFolder ? await contentOf(await list(entry.path), `${name}/`) : []);
  }
  return all.flat();
}

/** One file as it is, and anything else as a ZIP archive. */
export async function download(entries: Entry[]): Promise<void> {
  const [first] = entries;
  if (entries.length === 1 && !first.isFolder) return saveAs(addressOf(first.path), withoutControls(first.name));

  toast({ text: t('Preparing the download…') });
  const content = await contentOf(entries);
  if (content.reduce((sum, { entry }) => sum + entry.size, 0) > MAX_ARCHIVE_BYTES)
    throw new Error(t('This is too much for one download. Choose fewer files at a time.'));

  async function* members() {
    for (const { entry, name } of content)
      yield entry.isFolder ? { name } : { name, lastModified: new Date(entry.modified), input: await read(entry.path) };
  }
  const { downloadZip } = await import('client-zip');
  saveAs(
    await downloadZip(members()).blob(),
    `${titleOf(entries.length === 1 ? first.path : parentOf(first.path))}.zip`,
  );
  toast(null);
}

function showLink(entry: Entry, link: string): void {
  async function end(): Promise<void> {
    await unpublish(entry.path);
    filesChanged();
    toast({ text: t('The link no longer works.') });
  }

  async function resume(): Promise<void> {
    await resumeLink(entry);
    filesChanged();
    showLink({ ...entry, isLinkPaused: false }, link);
  }

  ask({
    title: t('Public link to “{name}”', about([entry])),
    text: entry.isLinkPaused
      ? undefined
      : t('Anyone who has this link can download the file, until it is moved, renamed or replaced.'),
    body: (
      <div class="file-link">
        <Copyable text={link} what={t('link')} />
        {entry.isLinkPaused && <PausedLink resume={resume} />}
        <Action kind="bare danger" label={t('Remove link')} run={() => end().then(() => ask(null))} />
      </div>
    ),
  });
}

export function askForLink(entry: Entry): void {
  if (entry.secret) return showLink(entry, publicLink(entry));

  async function submit(): Promise<void> {
    showLink(entry, await publish(entry.path));
    filesChanged();
  }
  ask({
    title: t('Public link to “{name}”', about([entry])),
    text: t('Anyone who has this link can download the file, until it is moved, renamed or replaced.'),
    action: t('Create link'),
    submit,
  });
}
