// Names, kinds and addresses of files as the pages show them.
import { withQuery } from '../shared/api';
import { withoutControls } from '../shared/format';
import { locale, t } from '../shared/language';
import { parameter } from '../shared/route';
import { type Entry, home, isOwn, type Path } from './dav';

export const byName = new Intl.Collator(locale, { numeric: true }).compare;

export const endingOf = (name: string): string => /.\.([a-z\d]{1,8})$/i.exec(name)?.[1].toLowerCase() ?? '';

export function titleOf(path: Path): string {
  if (path.length === 1 && isOwn(path)) return t('My files');
  return withoutControls(path.at(-1) ?? '');
}

/** Folders first. */
export const inOrder = (entries: Entry[]): Entry[] =>
  entries.toSorted((a, b) => Number(b.isFolder) - Number(a.isFolder) || byName(a.name, b.name));

/** The name of an attachment can be anything. That of a file is one segment of at most 255 bytes, with room for a number. */
export function storableName(wanted: string): string {
  const name = withoutControls(wanted.toWellFormed()).replace(/[/\\]/g, '_').trim();
  if (/^\.*$/.test(name)) return t('Attachment');

  const bytes = new TextEncoder().encode(name);
  if (bytes.length <= 240) return name;

  const start = new TextDecoder().decode(bytes.slice(0, 230), { stream: true });
  return endingOf(name) ? `${start}.${endingOf(name)}` : start;
}

/** "Plan.pdf", or else "Plan (2).pdf" and so on. */
export function freeName(wanted: string, taken: Set<string>): string {
  const ending = endingOf(wanted);
  const stem = ending ? wanted.slice(0, -ending.length - 1) : wanted;

  let name = wanted;
  for (let number = 2; taken.has(name); number++) name = `${stem} (${number})${wanted.slice(stem.length)}`;
  return name;
}

/** The page of a folder, perhaps with the preview of a file in it. */
export const pageOf = (folder: Path, file?: string): string =>
  withQuery('/files', { owner: !isOwn(folder) && folder[0], path: folder.slice(1).join('/'), file });

/** The folder that the address of the page names. */
export const shownFolder = (): Path => [
  parameter('owner') || home()[0],
  ...parameter('path').split('/').filter(Boolean),
];

/** For a search that ignores case and accents. */
const folded = (text: string): string => text.normalize('NFKD').replace(/\p{M}/gu, '').toLowerCase();

export const hasWords = (name: string, text: string): boolean =>
  folded(text)
    .split(/\s+/)
    .every((word) => folded(name).includes(word));
