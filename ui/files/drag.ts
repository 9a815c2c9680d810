// Dropping on a folder: files from the computer are uploaded, and those from the list are moved.
import { redraw } from '../shared/redraw';
import { attempt } from '../shared/toast';
import { askToMove, moveTo } from './actions';
import { type Entry, isWithin, keyOf, type Path } from './dav';
import { sourcesOf, upload } from './uploads';

/** What is being dragged from the list. */
let dragged: Entry[] = [];

/** The place under the pointer. */
let target = '';

function aim(place: string): void {
  if (place === target) return;
  target = place;
  redraw();
}

export const dragSource = (entries: () => Entry[]) => ({
  draggable: true,
  onDragStart({ dataTransfer }: DragEvent): void {
    dragged = entries();
    dataTransfer?.setData('text/plain', dragged.map(({ name }) => name).join('\n'));
  },
  onDragEnd(): void {
    dragged = [];
    aim('');
  },
});

function accepts(folder: Path, { dataTransfer }: DragEvent): boolean {
  if (!dragged.length) return Boolean(dataTransfer?.types.includes('Files'));
  return dragged.every(({ path }) => !isWithin(folder, path) && keyOf(path.slice(0, -1)) !== keyOf(folder));
}

function receive(folder: Path, transfer: DataTransfer): void {
  const entries = dragged;
  dragged = [];

  if (!entries.length) attempt(() => upload(folder, sourcesOf(transfer)));
  else if (entries.some((entry) => entry.secret)) askToMove(entries, folder);
  else attempt(() => moveTo(entries, folder));
}

/** The attributes of an element that stands for a folder. The innermost one gets the drop. */
export const dropTarget = (folder: Path) => ({
  'data-target': target === keyOf(folder) || undefined,
  onDragOver(event: DragEvent): void {
    if (event.defaultPrevented || !accepts(folder, event)) return;
    event.preventDefault();
    aim(keyOf(folder));
  },
  onDragLeave({ currentTarget, relatedTarget }: DragEvent): void {
    if (target === keyOf(folder) && !(currentTarget as Element).contains(relatedTarget as Node | null)) aim('');
  },
  onDrop(event: DragEvent): void {
    if (event.defaultPrevented || !event.dataTransfer || !accepts(folder, event)) return;
    event.preventDefault();
    aim('');
    receive(folder, event.dataTransfer);
  },
});
