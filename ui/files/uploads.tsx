// The uploads of this tab. They go on while the user looks at other pages, and never replace a file without a question.
import { asError } from '../shared/api';
import { ask } from '../shared/dialog';
import { sentence, size, withoutControls } from '../shared/format';
import { Icon } from '../shared/icons';
import { t } from '../shared/language';
import { redraw } from '../shared/redraw';
import { showError, toast } from '../shared/toast';
import { ensureFolder, type Entry, list, type Path, put } from './dav';
import { freeName } from './names';
import { FileIcon, FileName } from './parts';
import { filesChanged } from './state';

/** A browser has six connections to a server, and the page needs some of them. */
const AT_ONCE = 2;
const MAX_SHOWN = 50;
const REREAD_MS = 500;

interface Upload {
  path: Path;
  file: File;
  /** The ETag of the file that it replaces. */
  replaced?: string;
  state: 'waiting' | 'running' | 'failed';
  share: number;
  error?: Error;
  stop: AbortController;
}

let uploads: Upload[] = [];

/** Since the list was last empty. */
let finished = 0;
let reread = 0;

const having = (state: Upload['state']): Upload[] => uploads.filter((upload) => upload.state === state);
const warn = (event: Event): void => event.preventDefault();

function drop(upload: Upload): void {
  upload.stop.abort();
  uploads = uploads.filter((other) => other !== upload);
  proceed();
}

function fail(upload: Upload, error: Error): void {
  Object.assign(upload, { state: 'failed', error });
  proceed();

  // Only the page of files has the list that says so.
  if (location.pathname.startsWith('/files')) return;
  showError(
    new Error(
      t('“{name}” was not uploaded. {reason}', {
        name: withoutControls(upload.file.name),
        reason: sentence(error.message),
      }),
    ),
  );
}

async function run(upload: Upload): Promise<void> {
  const { path, file, replaced, stop } = upload;
  function onProgress(share: number): void {
    upload.share = share;
    redraw();
  }

  try {
    await put(path, file, { replaced, onProgress, signal: stop.signal });
  } catch (error) {
    if (stop.signal.aborted) return;
    return fail(upload, asError(error));
  }

  finished++;
  reread ||= setTimeout(
    () => {
      reread = 0;
      filesChanged();
    },
    uploads.length > 1 ? REREAD_MS : 0,
  );
  drop(upload);
}

/** Starts what waits, and says when all is done. */
function proceed(): void {
  for (const upload of having('waiting').slice(0, AT_ONCE - having('running').length)) {
    upload.state = 'running';
    void run(upload);
  }

  if (having('running').length) addEventListener('beforeunload', warn);
  else removeEventListener('beforeunload', warn);

  if (!uploads.length && finished) {
    toast({ text: t('{count, plural, one {# file uploaded.} other {# files uploaded.}}', { count: finished }) });
    finished = 0;
  }
  redraw();
}

function add(path: Path, file: File, replaced?: string): void {
  uploads.push({ path, file, replaced, state: 'waiting', share: 0, stop: new AbortController() });
}

function retry(upload: Upload): void {
  Object.assign(upload, { state: 'waiting', share: 0, error: undefined });
  proceed();
}

function cancelAll(): void {
  for (const { stop } of uploads) stop.abort();
  uploads = [];
  proceed();
}

/** A file whose name is taken. */
interface Clash {
  file: File;
  existing: Entry;
  /** The names in its folder. */
  taken: Set<string>;
}

function askAbout(clashes: Clash[]): void {
  function submit({ choice }: { choice: string }): void {
    for (const { file, existing, taken } of clashes) {
      if (choice === 'replace' && !existing.isFolder) {
        add(existing.path, file, existing.etag);
      } else {
        const name = freeName(existing.name, taken);
        taken.add(name);
        add(existing.path.with(-1, name), file);
      }
    }
    proceed();
  }

  const values = { count: clashes.length, name: withoutControls(clashes[0].existing.name) };
  const options = [
    ['both', t('Keep both')],
    ['replace', t('Replace')],
  ];
  ask({
    title: t('{count, plural, =1 {“{name}” exists already} other {# files exist already}}', values),
    text: t('A file that is replaced cannot be restored, and its public link ends.'),
    fields: [{ name: 'choice', label: t('What to do'), options }],
    action: t('Upload'),
    submit,
  });
}

/** A dropped folder is read only when its turn has come. */
export type Source = File | FileSystemEntry;

async function childrenOf(folder: FileSystemDirectoryEntry): Promise<FileSystemEntry[]> {
  const reader = folder.createReader();
  const children: FileSystemEntry[] = [];
  for (;;) {
    const next = await new Promise<FileSystemEntry[]>((resolve, reject) => reader.readEntries(resolve, reject));
    if (!next.length) return children;
    children.push(...next);
  }
}

/** Starts the files whose names are free, and collects the others. */
async function addAll(folder: Path, sources: Source[], clashes: Clash[]): Promise<void> {
  const entries = new Map((await list(folder)).map((entry) => [entry.name, entry]));
  const taken = new Set([...entries.keys(), ...sources.map(({ name }) => name)]);

  for (const source of sources) {
    const path = [...folder, source.name];
    if (!(source instanceof File) && source.isDirectory) {
      await ensureFolder(path);
      filesChanged();
      await addAll(path, await childrenOf(source as FileSystemDirectoryEntry), clashes);
      continue;
    }

    const file =
      source instanceof File
        ? source
        : await new Promise<File>((resolve, reject) => (source as FileSystemFileEntry).file(resolve, reject));
    const existing = entries.get(source.name);
    if (existing) clashes.push({ file, existing, taken });
    else add(path, file);
  }
  proceed();
}

export async function upload(folder: Path, sources: Source[]): Promise<void> {
  const clashes: Clash[] = [];
  await addAll(folder, sources, clashes).finally(proceed);
  if (clashes.length) askAbout(clashes);
}

/** Must be called during the event, after which the browser forgets the items. */
export const sourcesOf = ({ items }: DataTransfer): Source[] =>
  [...items].flatMap((item): Source | [] => {
    const entry = item.webkitGetAsEntry();
    return entry?.isDirectory ? entry : (item.getAsFile() ?? []);
  });

function Line({ upload }: { upload: Upload }) {
  const name = withoutControls(upload.path.at(-1) ?? '');
  return (
    <li>
      <FileIcon name={name} />
      <div>
        <FileName name={name} />
        {upload.error ? (
          <p class="error">{sentence(upload.error.message)}</p>
        ) : (
          <progress value={upload.share} aria-label={name} />
        )}
      </div>
      {upload.error ? (
        <button class="bare" onClick={() => retry(upload)}>
          {t('Try again')}
        </button>
      ) : (
        <span class="muted figures">{size(upload.file.size)}</span>
      )}
      <button class="bare icon" aria-label={t('Cancel the upload of “{name}”', { name })} onClick={() => drop(upload)}>
        <Icon name="close" />
      </button>
    </li>
  );
}

export function Uploads() {
  if (!uploads.length) return null;

  const failed = having('failed');
  const count = uploads.length - failed.length;
  const shown = [...having('running'), ...failed, ...having('waiting')].slice(0, MAX_SHOWN);
  return (
    <section class="file-uploads" aria-label={t('Uploads')}>
      <div class="heading">
        <h2>
          {count
            ? t('{count, plural, one {Uploading # file} other {Uploading # files}}', { count })
            : t('Not uploaded')}
        </h2>
        <button class="bare" onClick={cancelAll}>
          {count ? t('Cancel all') : t('Dismiss')}
        </button>
      </div>
      <ul>
        {shown.map((item) => (
          <Line key={item} upload={item} />
        ))}
      </ul>
    </section>
  );
}
