// What the lines of folders and of labels in the sidebar have in common: a figure, folding, and taking dragged mail.
import { useState } from 'preact/hooks';
import { Tool } from '../app/menu';
import type { Email } from '../jmap/types';
import { classes } from '../shared/classes';
import { count } from '../shared/format';
import { t } from '../shared/language';
import { redraw } from '../shared/redraw';
import { local } from '../shared/slot';
import { attempt } from '../shared/toast';
import { withEmails } from './commands';
import { DRAGGED } from './list-input';
import type { Listing } from './listing';

/** The ids of the lines whose children are hidden. */
const folded = new Set<string>(JSON.parse(local.getItem('folded') ?? '[]'));

export const isFolded = (id: string): boolean => folded.has(id);

export function FoldButton({ id, label }: { id: string; label: string }) {
  function fold(): void {
    if (!folded.delete(id)) folded.add(id);
    local.setItem('folded', JSON.stringify([...folded]));
    redraw();
  }

  return (
    <Tool
      class="tool fold"
      icon={folded.has(id) ? 'open' : 'down'}
      label={label}
      aria-expanded={!folded.has(id)}
      onClick={fold}
    />
  );
}

export const UnreadFigure = ({ unread, isQuiet }: { unread: number; isQuiet?: boolean }) =>
  unread > 0 && (
    <span class={classes('figures', !isQuiet && 'unread')}>
      {count(unread)}
      <span class="visually-hidden"> {t('unread')}</span>
    </span>
  );

/** The attributes of a line that calls `take` with the emails that are dropped on it, if it `accepts` them. */
export function useDropTarget(listing: Listing | null, accepts: boolean, take: (emails: Email[]) => unknown) {
  const [isTarget, setTarget] = useState(false);

  function onDragOver(event: DragEvent): void {
    if (!accepts || !event.dataTransfer?.types.includes(DRAGGED)) return;
    event.preventDefault();
    setTarget(true);
  }

  function onDrop(event: DragEvent): void {
    event.preventDefault();
    setTarget(false);
    attempt(() => listing && withEmails(listing, JSON.parse(event.dataTransfer?.getData(DRAGGED) ?? '[]'), take));
  }

  return { class: classes(isTarget && 'target'), onDragOver, onDragLeave: () => setTarget(false), onDrop };
}
