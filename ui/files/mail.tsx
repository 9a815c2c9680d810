// Between mail and files: saving attachments, attaching files, and a link in place of a large attachment.
import { typeOf } from '../mail/reader/preview';
import { statusOf } from '../shared/api';
import { ask } from '../shared/dialog';
import { withoutControls } from '../shared/format';
import { t } from '../shared/language';
import { toast } from '../shared/toast';
import { ensureFolder, type Entry, home, list, type Path, publish, put, read, remove, type Transfer } from './dav';
import { freeName, storableName, titleOf } from './names';
import { type Picked, Picker } from './picker';
import { filesChanged } from './state';

/** The same in every language, so that an account has only one such folder. */
const SENT_FILES = 'Sent files';
const TRIES = 3;

/** Where the last attachment was saved. */
let lastFolder: Path | undefined;

/** Stores it under its name, or else under one with a number. */
async function store(folder: Path, name: string, content: Blob, transfer?: Transfer): Promise<Path> {
  for (let tries = 1; ; tries++) {
    const taken = new Set((await list(folder)).map((entry) => entry.name));
    const path = [...folder, freeName(storableName(name), taken)];
    try {
      await put(path, content, transfer);
      filesChanged();
      return path;
    } catch (error) {
      // Another upload has taken the name meanwhile.
      if (statusOf(error) !== 412 || tries === TRIES) throw error;
    }
  }
}

export function saveToFiles(files: { name: string; load: () => Promise<Blob> }[]): void {
  const picked: Picked = { folder: lastFolder ?? home() };
  const saved: Path[] = [];

  async function undo(): Promise<void> {
    toast(null);
    for (const path of saved) await remove(path);
    filesChanged();
    toast({ text: t('Removed from Files.') });
  }

  async function submit(): Promise<void> {
    // After a failure, the next try goes on with the file that failed.
    for (const { name, load } of files.slice(saved.length)) saved.push(await store(picked.folder, name, await load()));

    lastFolder = picked.folder;
    const values = { count: saved.length, name: titleOf(saved[0]), folder: titleOf(picked.folder) };
    toast({
      text: t('{count, plural, =1 {“{name}” saved in “{folder}”.} other {# files saved in “{folder}”.}}', values),
      undo,
    });
  }

  const text =
    files.length === 1 ? (
      <bdi>{withoutControls(files[0].name)}</bdi>
    ) : (
      t('{count, plural, one {# file} other {# files}}', { count: files.length })
    );
  ask({ title: t('Save to Files'), text, body: <Picker picked={picked} />, action: t('Save here'), submit });
}

export function chooseFiles(use: (files: File[]) => void): void {
  const files = new Map<string, Entry>();
  const load = async (entry: Entry): Promise<File> =>
    new File([await (await read(entry.path)).blob()], entry.name, { type: typeOf(entry) });

  async function submit(): Promise<void> {
    if (!files.size) throw new Error(t('Choose at least one file.'));
    use(await Promise.all([...files.values()].map(load)));
  }

  ask({
    title: t('Attach from Files'),
    body: <Picker picked={{ folder: home(), files }} />,
    action: t('Attach'),
    submit,
  });
}

/** The files that `linkTo` has stored. */
export async function sentFiles(): Promise<Entry[]> {
  try {
    return await list([...home(), SENT_FILES]);
  } catch (error) {
    if (statusOf(error) === 404) return [];
    throw error;
  }
}

export async function removeSentFile({ path }: Entry): Promise<void> {
  await remove(path);
  filesChanged();
}

/** Stores a file that is too large for a message, and returns its public link. */
export async function linkTo(file: File, onProgress: (share: number) => void, signal: AbortSignal): Promise<string> {
  const folder = [...home(), SENT_FILES];
  await ensureFolder(folder);

  const link = await publish(await store(folder, file.name, file, { onProgress, signal }));
  filesChanged();
  return link;
}
