// The address of the page holds the account, the folder or search, and the conversation.
import { preferences } from '../app/preferences';
import { withQuery } from '../shared/api';
import { redraw } from '../shared/redraw';
import { isPhone, parameter } from '../shared/route';

export interface Place {
  /** A role, the id of a mailbox or of a view, or "search". */
  folder: string;
  threadId: string;
  query: string;
  /** The tab of the inbox; none for the first. */
  category: string;
  show: string;
  /** The id of an order. */
  sort: string;
  accountId: string;
}

const INBOX: Place = { folder: 'inbox', threadId: '', query: '', category: '', show: '', sort: '', accountId: '' };

/** On another page of the app it is the inbox. */
export function place(): Place {
  const [, page, folder, threadId = ''] = location.pathname.split('/');
  if (page !== 'mail') return INBOX;
  return {
    folder: folder || 'inbox',
    threadId,
    query: parameter('q'),
    category: parameter('category'),
    show: parameter('show'),
    sort: parameter('sort'),
    accountId: parameter('account'),
  };
}

export function addressOf(changes: Partial<Place>): string {
  const { folder, threadId, query, category, show, sort, accountId } = { ...place(), ...changes };
  return withQuery(`/mail/${folder}${threadId && `/${threadId}`}`, {
    q: query,
    category,
    show,
    sort,
    account: accountId,
  });
}

/** If it `replaces` the present place, Back skips that. */
export function open(changes: Partial<Place>, replaces = false): void {
  if (replaces) history.replaceState(history.state, '', addressOf(changes));
  else history.pushState({ before: addressOf({}) }, '', addressOf(changes));
  redraw();
}

/** Whether the list and the conversation take turns, instead of standing side by side. */
export const isSinglePane = (): boolean => isPhone() || preferences.readingPane === 'none';

const WIDE_ALONE = matchMedia('(min-width: 900px)');
const WIDE_WITH_PANE = matchMedia('(min-width: 1800px)');
for (const width of [WIDE_ALONE, WIDE_WITH_PANE]) width.addEventListener('change', redraw);

/** Whether the list has room for sender, subject and preview on one line. */
export const isListWide = (): boolean => (preferences.readingPane === 'none' ? WIDE_ALONE : WIDE_WITH_PANE).matches;

/** Where the list is a page of its own, it is not entered into the history twice. */
export function closeConversation(): void {
  if (isSinglePane() && history.state?.before === addressOf({ threadId: '' })) history.back();
  else open({ threadId: '' }, true);
}

/** The place of a folder, without a conversation, search, category, filter or order. */
export const folderPlace = (folder: string, accountId = place().accountId): Place => ({ ...INBOX, folder, accountId });
