// What pointer, finger and keys do in the list of conversations.
import { useKeys } from '../app/keys';
import { t } from '../shared/language';
import { focusOn, redraw } from '../shared/redraw';
import { isPhone } from '../shared/route';
import { attempt } from '../shared/toast';
import { type Command, commandsFor, openCommands, targetOf } from './commands';
import { fetchEmails, type Listing } from './listing';
import { open, place } from './place';
import type { Scroll } from './scroll';
import { threadOf } from './state';
import { write } from './write';

/** The type of dragged conversations. The value is a `Target` as JSON. */
export const DRAGGED = 'application/x-conversations';

const SWIPE_PX = 110;

/** Back leads to the list, however many conversations were read. In Drafts, the draft opens for writing. */
function read(listing: Listing, threadId: string, isDeliberate: boolean): void {
  const emails = listing.conversation(threadId);
  const opensDraft = isDeliberate && listing.mailbox?.role === 'drafts';
  const draft = opensDraft ? emails.findLast((email) => email.keywords.$draft && listing.holds(email)) : undefined;

  // The conversation has what the draft answers, and any other drafts.
  if (!draft || emails.length > 1) open({ threadId }, Boolean(place().threadId));
  if (draft) write({ mode: 'edit', email: draft, accountId: listing.account.id });
}

async function pickRange(listing: Listing, one: number, other: number): Promise<void> {
  const from = Math.min(one, other);
  const to = Math.max(one, other) + 1;
  const isKnown = from >= listing.position && to <= listing.position + listing.rows.length;

  const range = { from, to, collapseThreads: listing.isThreaded, sort: [listing.order.comparator] };
  const threadIds = isKnown
    ? listing.rows.slice(from - listing.position, to - listing.position).map(({ threadId }) => threadId)
    : (await fetchEmails(listing.account, listing.filter, range)).map((email) => threadOf(email));
  if (threadIds.length) listing.pick(threadIds, true);
}

/** A row that is pushed to the right is archived, to the left deleted. */
function swipe(listing: Listing, threadId: string, start: PointerEvent): void {
  if (start.pointerType !== 'touch') return;

  const row = start.currentTarget as HTMLElement;
  const commands = commandsFor(listing, [threadId]);
  const commandAt = (distance: number): Command | undefined =>
    Math.abs(distance) > SWIPE_PX ? commands.find(({ key }) => key === (distance > 0 ? 'e' : '#')) : undefined;

  row.onpointermove = ({ clientX }) => {
    const distance = clientX - start.clientX;
    row.style.translate = Math.abs(distance) > 12 ? `${distance}px` : '';
    row.dataset.swipe = commandAt(distance)?.label ?? '';
    row.dataset.side = distance > 0 ? 'right' : 'left';
  };

  row.onpointerup = row.onpointercancel = ({ type, clientX }) => {
    row.onpointermove = row.onpointerup = row.onpointercancel = null;
    row.style.translate = row.dataset.swipe = '';
    if (type === 'pointerup') attempt(() => commandAt(clientX - start.clientX)?.run(row));
  };
}

export function rowHandlers(listing: Listing, threadId: string, index: number): object {
  const target = () => (listing.isPicked(threadId) ? targetOf(listing) : [threadId]);

  function onClick(event: MouseEvent): void {
    const from = listing.cursor.index;
    listing.cursor = { threadId, index };
    const isPicking =
      event.ctrlKey ||
      event.metaKey ||
      (event.target as Element).closest('.pick') ||
      (isPhone() && listing.picked.size);

    if (event.shiftKey && from >= 0) {
      attempt(() => pickRange(listing, from, index));
    } else if (isPicking) {
      listing.pick([threadId], !listing.isPicked(threadId));
    } else {
      listing.pick([], false);
      read(listing, threadId, true);
    }
  }

  function onContextMenu(event: PointerEvent): void {
    event.preventDefault();
    if (event.pointerType === 'touch') listing.pick([threadId], true);
    else openCommands({ x: event.clientX, y: event.clientY }, commandsFor(listing, target()));
  }

  function onDragStart({ dataTransfer }: DragEvent): void {
    if (!dataTransfer) return;
    dataTransfer.setData(DRAGGED, JSON.stringify(target()));
    dataTransfer.effectAllowed = 'move';
  }

  return {
    onClick,
    onContextMenu,
    onDragStart,
    onPointerDown: (event: PointerEvent) => swipe(listing, threadId, event),
  };
}

/** Returns the handler for the keys that need the focus in the list. While conversations are selected, moving does not open them. */
export function useListKeys(listing: Listing, scroll: Scroll): (event: KeyboardEvent) => void {
  async function moveTo(wanted: number, extendsSelection: boolean): Promise<void> {
    const from = listing.cursor.index;
    const index = Math.max(Math.min(wanted, listing.total - 1), 0);
    scroll.reveal(index);
    if (!listing.rows[index - listing.position]) await listing.show(index, index + 1);

    const threadId = listing.rows[index - listing.position]?.threadId;
    if (!threadId) return;

    listing.cursor = { threadId, index };
    if (extendsSelection) await pickRange(listing, Math.max(from, 0), index);
    else if (!listing.hasPicked) read(listing, threadId, false);
    redraw();
  }

  /** After its row has left, the cursor is on the one that took its place. */
  const step =
    (by: number) =>
    (event: KeyboardEvent): void => {
      const { index, threadId } = listing.cursor;
      const hasLeft = !listing.members(threadId).length;
      const wanted = index < 0 ? Math.ceil(listing.offset) : index + (by > 0 && hasLeft ? 0 : by);
      attempt(() => moveTo(wanted, event.shiftKey));
    };

  function enter(): void {
    if (!listing.cursor.threadId) return;
    listing.pick([], false);
    read(listing, listing.cursor.threadId, true);
    focusOn('.pane');
  }

  function toggle(): void {
    const { threadId } = listing.cursor;
    if (threadId) listing.pick([threadId], !listing.isPicked(threadId));
  }

  useKeys(t('List'), {
    j: [t('Next conversation'), step(1)],
    k: [t('Previous conversation'), step(-1)],
    J: ['', step(1)],
    K: ['', step(-1)],
    Enter: [t('Open'), enter],
    o: ['', enter],
    x: [t('Select. Hold Shift and use the arrows to select several'), toggle],
    '*': [t('Select all'), () => listing.pick([], !listing.isAllPicked)],
  });

  return (event) => {
    const by = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    const end = { Home: 0, End: Infinity }[event.key];

    if (by) step(by)(event);
    else if (end !== undefined) attempt(() => moveTo(end, event.shiftKey));
    else if (event.key === 'a' && (event.ctrlKey || event.metaKey)) listing.pick([], true);
    else return;
    event.preventDefault();
  };
}
