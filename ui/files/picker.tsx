// Walks through the folders in a dialog, to choose one of them or some files.
import { useRef, useState } from 'preact/hooks';
import { asError } from '../shared/api';
import { size } from '../shared/format';
import { t } from '../shared/language';
import { Failure, loaded } from '../shared/parts';
import { redraw } from '../shared/redraw';
import { type Entry, home, isOwn, keyOf, makeFolder, type Path } from './dav';
import { inOrder, titleOf } from './names';
import { FileIcon, FileName, Trail } from './parts';
import { filesChanged, useFolder } from './state';

/** The picker changes it, and the dialog reads it when it is submitted. */
export interface Picked {
  folder: Path;
  /** By key. Without it only a folder is chosen. */
  files?: Map<string, Entry>;
}

function NewFolder({ parent, open }: { parent: Path; open: (folder: Path) => void }) {
  const [isAsking, setAsking] = useState(false);
  const [error, setError] = useState<Error | null>(null);
  const input = useRef<HTMLInputElement>(null);

  async function onSubmit(event: Event): Promise<void> {
    event.preventDefault();
    const folder = [...parent, input.current?.value.trim() ?? ''];
    try {
      await makeFolder(folder);
    } catch (problem) {
      return setError(asError(problem));
    }
    filesChanged();
    open(folder);
  }

  function start(): void {
    setAsking(true);
    requestAnimationFrame(() => input.current?.focus());
  }

  if (!isAsking)
    return (
      <button type="button" class="bare" onClick={start}>
        {t('New folder')}
      </button>
    );
  return (
    <>
      <form onSubmit={onSubmit}>
        <input
          ref={input}
          required
          dir="auto"
          aria-label={t('Name of the new folder')}
          placeholder={t('Name of the new folder')}
        />
        <button>{t('Create')}</button>
      </form>
      <Failure error={error} />
    </>
  );
}

/** Folders that are `hidden` cannot be entered. */
export function Picker({ picked, hidden = [] }: { picked: Picked; hidden?: Entry[] }) {
  const { folder, files } = picked;
  const listing = useFolder(folder);
  const owners = useFolder([]).data ?? [];
  const heading = useRef<HTMLHeadingElement>(null);

  function open(next: Path): void {
    picked.folder = next;
    heading.current?.focus();
    redraw();
  }

  function toggle(entry: Entry): void {
    if (!files?.delete(keyOf(entry.path))) files?.set(keyOf(entry.path), entry);
    redraw();
  }

  function line(entry: Entry) {
    const name = (
      <>
        <FileIcon {...entry} />
        <FileName name={entry.name} />
      </>
    );
    if (entry.isFolder)
      return (
        <button type="button" onClick={() => open(entry.path)}>
          {name}
        </button>
      );
    return (
      <label>
        {name}
        <span class="muted figures">{size(entry.size)}</span>
        <input type="checkbox" checked={files?.has(keyOf(entry.path))} onChange={() => toggle(entry)} />
      </label>
    );
  }

  function lines(entries: Entry[]) {
    const shown = entries.filter(
      (entry) => (files || entry.isFolder) && !hidden.some(({ path }) => keyOf(path) === keyOf(entry.path)),
    );
    if (!shown.length) return <p class="muted">{files ? t('This folder is empty') : t('No folders in this folder')}</p>;
    return (
      <ul>
        {inOrder(shown).map((entry) => (
          <li key={entry.name}>{line(entry)}</li>
        ))}
      </ul>
    );
  }

  const shared = owners.filter(({ path }) => !isOwn(path)).map(({ path }) => path);
  return (
    <div class="file-picker">
      {shared.length > 0 && (
        <select
          aria-label={t('Whose files')}
          value={folder[0]}
          onChange={({ currentTarget }) => open([currentTarget.value])}
        >
          {[home(), ...shared].map((path) => (
            <option value={path[0]}>{titleOf(path)}</option>
          ))}
        </select>
      )}
      <div class="file-place">
        <Trail folder={folder} open={open} />
        <h2 ref={heading} tabindex={-1} class="truncate">
          <bdi>{titleOf(folder)}</bdi>
        </h2>
      </div>
      <div class="choices">{loaded(listing, lines)}</div>
      {!files && <NewFolder key={keyOf(folder)} parent={folder} open={open} />}
    </div>
  );
}
