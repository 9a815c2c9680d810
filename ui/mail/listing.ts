// The conversations of a folder, a label, a view or a search. Only those around the visible ones are known: a window that moves as the user scrolls.
// After a change the window is read again. `/changes` and `/queryChanges` would need this code too, for
// `cannotCalculateChanges`, and after a day offline they cost more than a window.
import { hasConversations } from '../app/preferences';
import { copyInstead, keepCopy, readCopies } from '../app/storage';
import { type Category, categoryOf, inCategory } from '../jmap/categories';
import { call, type Call, limit, type Options, ref, request } from '../jmap/client';
import type { Email, Filter, GetResult, QueryResult, Snippet } from '../jmap/types';
import { asError } from '../shared/api';
import { chunks } from '../shared/lists';
import { redraw } from '../shared/redraw';
import { serial } from '../shared/serial';
import { categoryAt, hasCategories } from './categories';
import { type KnownLabel, labelAt } from './label-store';
import { byRole, hasRole } from './mailboxes';
import { join, labelFilter } from './operators';
import { place, type Place } from './place';
import { parseQuery } from './query';
import {
  absorbCopy,
  account,
  type Account,
  CHANGING,
  copyOf,
  copyPrefix,
  emailsOf,
  type Folder,
  loadThreads,
  own,
  requestSingles,
  requestThreads,
  SUMMARY,
  threadOf,
  trim,
} from './state';
import { type Order, ORDERS, type View, viewAt } from './views';

export interface Row {
  /** The email that the server found. */
  id: string;
  threadId: string;
  /** Back from snooze. */
  isWoken?: boolean;
}

type Listed = Pick<Place, 'folder' | 'query' | 'show' | 'sort'> & { category?: string };

export const NEWEST_FIRST = [ORDERS[0].comparator];

const FIRST_ROWS = 30;
/** Rows that are read before and after the visible ones. */
const MARGIN = 50;
/** How few of these may be left before the window moves. */
const RESERVE = 12;
const MAX_WOKEN = 20;
const MAX_LISTINGS = 20;
const SHOWN: Record<string, Filter> = { unread: { notKeyword: '$seen' }, flagged: { hasKeyword: '$flagged' } };

/** All emails that a filter finds, or a range of them; usually only their changing properties. */
export async function fetchEmails(
  { id: accountId }: Account,
  filter: Filter,
  { from = 0, to = Infinity, collapseThreads = false, sort = NEWEST_FIRST, properties = CHANGING } = {},
): Promise<Email[]> {
  const found = new Map<string, Email>();
  let position = from;
  while (position < to) {
    const [{ ids }, { list }] = await request([
      [
        'Email/query',
        {
          accountId,
          filter,
          sort,
          collapseThreads,
          position,
          limit: Math.min(to - position, limit('maxObjectsInGet')),
        },
      ],
      ['Email/get', { accountId, '#ids': ref(0, 'Email/query', '/ids'), properties }],
    ]);
    for (const email of list) found.set(email.id, email);
    position = ids.length ? position + ids.length : to;
  }
  return [...found.values()];
}

/** Only the user's own inbox has categories, and only while they are turned on. */
function categoryIn({ folder, category }: Listed): Category | undefined {
  const isInbox = folder === 'inbox' || folder === byRole('inbox')?.id;
  return isInbox && account === own && hasCategories() ? categoryAt(category).id : undefined;
}

export class Listing {
  readonly account = account;
  readonly isThreaded = hasConversations();
  /** None for a view or a search. */
  readonly mailboxId?: string;
  readonly view?: View;
  /** That of the label whose conversations it lists. */
  readonly keyword?: string;
  /** The tab of the inbox that it lists. */
  readonly category?: Category;
  readonly order: Order;

  /** The folders that a view or a search leaves out. */
  excluded: string[] = [];
  /** What was not understood of a search. */
  hints: string[] = [];

  position = 0;
  /** A view or a search does not count what it has not yet looked at. */
  hasMore = false;
  isLoaded = false;
  readAt = 0;
  error: Error | null = null;
  /** How far down the list is scrolled, in rows. */
  offset = 0;
  snippets = new Map<string, Snippet>();
  /** Ids of threads. */
  picked = new Set<string>();
  isAllPicked = false;
  /** The thread that the keys act on, and where it was last seen. */
  cursor = { threadId: '', index: -1 };

  /** The window, with the rows that have just left the folder: an undo shows them again. */
  #found: Row[] = [];
  #asked = 0;
  /** How many rows follow the window. */
  #following = 0;
  #visible = { from: 0, to: 0 };
  #listed: Listed;
  /** That of a view or a search finds nothing until its query is parsed. */
  #filter: Filter;
  #hasWoken: boolean;
  #isStale = false;
  #requests = new AbortController();

  constructor(
    readonly key: string,
    listed: Listed,
  ) {
    const { folder, show, sort } = listed;
    this.mailboxId = (byRole(folder) ?? account.mailboxes.get(folder))?.id;
    this.view = viewAt(folder);
    this.keyword = labelAt(folder)?.keyword;
    this.category = categoryIn(listed);
    this.order = ORDERS.find(({ id }) => id === sort) ?? ORDERS[0];

    this.#listed = listed;
    this.#filter = { inMailbox: this.mailboxId ?? 'none' };
    if (this.category) this.#filter = inCategory(this.category, this.#filter);
    this.#hasWoken = folder === 'inbox' && !show && !this.order.id;
  }

  get filter(): Filter {
    const { show } = this.#listed;
    return Object.hasOwn(SHOWN, show) ? { operator: 'AND', conditions: [this.#filter, SHOWN[show]] } : this.#filter;
  }

  get isSearch(): boolean {
    return !this.mailboxId && !this.view && !this.keyword;
  }

  /** None for a search. */
  get label(): string | undefined {
    return (this.mailbox ?? this.view)?.label ?? this.listedLabel?.name;
  }

  get listedLabel(): KnownLabel | undefined {
    return labelAt(this.#listed.folder, this.account);
  }

  get mailbox(): Folder | undefined {
    return this.account.mailboxes.get(this.mailboxId ?? '');
  }

  get hasPicked(): boolean {
    return this.isAllPicked || this.picked.size > 0;
  }

  holds = ({ mailboxIds }: Email): boolean =>
    this.mailboxId ? mailboxIds[this.mailboxId] : Object.keys(mailboxIds).some((id) => !this.excluded.includes(id));

  /** The emails of a thread that are in this folder, or that a label of the thread brings into this list. */
  members = (threadId: string): Email[] => {
    const { keyword, category } = this;
    const emails = emailsOf(this.account, threadId);
    if (keyword && !emails.some(({ keywords }) => keywords[keyword])) return [];

    const held = emails.filter(this.holds);
    return category && !held.some((email) => categoryOf(email) === category) ? [] : held;
  };

  /** The emails of a thread that are shown: deleted ones and junk only where the user looks for them. */
  conversation(threadId: string): Email[] {
    const isApart = (id = ''): boolean => hasRole(this.account.mailboxes.get(id), 'trash', 'junk');
    const all = emailsOf(this.account, threadId).filter((email) => Object.keys(email.mailboxIds).length);
    const shown = all.filter(
      (email) => this.holds(email) || (!isApart(this.mailboxId) && !Object.keys(email.mailboxIds).every(isApart)),
    );
    return shown.length ? shown : all;
  }

  /** The email that a row shows: the one that gives it its place in the list. */
  emailOf({ id, threadId }: Row): Email {
    const members = this.members(threadId);
    const latest = members.findLast((member) => categoryOf(member) === this.category) ?? members[members.length - 1];
    if (this.mailboxId && !this.order.id) return latest;
    return members.find((member) => member.id === id) ?? latest;
  }

  get rows(): Row[] {
    return this.#found.filter(({ threadId }) => this.members(threadId).length);
  }

  get total(): number {
    return this.position + this.rows.length + this.#following;
  }

  /** -1 if the thread is not in the window. */
  indexOf(threadId: string): number {
    const index = this.rows.findIndex((row) => row.threadId === threadId);
    return index < 0 ? -1 : this.position + index;
  }

  get #isCovered(): boolean {
    const { from, to } = this.#visible;
    const isAtEnd = !this.#following && !this.hasMore;
    return (
      this.isLoaded &&
      this.position <= Math.max(from - RESERVE, 0) &&
      (isAtEnd || this.position + this.rows.length >= to + RESERVE)
    );
  }

  /** Says which rows are on screen. Resolves when they are known. */
  async show(from: number, to: number): Promise<void> {
    this.#visible = { from, to };
    if (!this.#isCovered) await this.#load();
  }

  async whenRead(): Promise<void> {
    if (!this.isLoaded) await this.#load();
  }

  refresh(): Promise<void> {
    this.#isStale = true;
    return this.#load();
  }

  /** Ends a search that the user no longer waits for. */
  leave(): void {
    this.#requests.abort();
    this.#requests = new AbortController();
    this.pick([], false);
  }

  #load = serial(async () => {
    const isInPlace = this.#isCovered;
    if (isInPlace && !this.#isStale) return;
    const needsParsing = !this.mailboxId && (this.#isStale || !this.isLoaded);
    this.#isStale = false;

    const { position, count } = isInPlace ? { position: this.position, count: this.#asked } : this.#nextWindow();
    const options = { isBackground: isInPlace, signal: this.#requests.signal };
    try {
      if (needsParsing) await this.#parse(options);
      await this.#read(position, count, options).catch((error: unknown) =>
        this.isLoaded ? Promise.reject(error) : this.#readCopy(error),
      );
      this.error = null;
    } catch (error) {
      if (!options.signal.aborted) this.error = asError(error);
    }
    redraw();
  });

  /** The meaning of a query changes with the time, and with the user's folders, labels and addresses. */
  async #parse(options: Options): Promise<void> {
    const { filter, excluded, hints } = await parseQuery(this.view?.query ?? this.#listed.query, this.account, options);
    this.#filter = this.keyword ? join('AND', [filter, labelFilter(this.keyword)]) : filter;
    this.excluded = excluded;
    this.hints = hints;
  }

  /** After a jump the user waits, so less is read. */
  #nextWindow(): { position: number; count: number } {
    const { from, to } = this.#visible;
    const isJump = to < this.position || from > this.position + this.#found.length;
    const margin = isJump ? RESERVE + 2 : MARGIN;

    const position = Math.max(from - margin, 0);
    return { position, count: this.isLoaded ? to + margin - position : FIRST_ROWS };
  }

  /** The beginning of the list as it was last seen, and the older conversations that were opened. */
  async #readCopy(error: unknown): Promise<void> {
    const { found, threads, isComplete } = await copyInstead<{ found: Row[]; threads: Email[][]; isComplete: boolean }>(
      this.key,
      error,
    );
    const isNarrowed = this.#listed.show || this.keyword || this.view?.query;
    const prefix = copyPrefix(this.account, this.isThreaded);
    const opened = isComplete || isNarrowed || this.order.id ? [] : (await readCopies<Email[][]>(prefix)).flat();
    await absorbCopy(this.account, threads, this.isThreaded);
    await absorbCopy(this.account, opened, this.isThreaded);

    const timeOf = ({ threadId }: Row): string => this.members(threadId).at(-1)?.receivedAt ?? '';
    const end = threads.at(-1)?.at(-1)?.receivedAt ?? '';
    const older = opened
      .map(([first]) => this.#rowOf(first))
      .filter((row) => timeOf(row) < end && !found.some(({ threadId }) => threadId === row.threadId));

    this.#found = [...found, ...older.sort((a, b) => timeOf(b).localeCompare(timeOf(a)))];
    this.#asked = FIRST_ROWS;
    this.isLoaded = true;
  }

  #rowOf(email: Email): Row {
    return { id: email.id, threadId: threadOf(email, this.isThreaded) };
  }

  async #find(query: object, properties: string[], options: Options): Promise<{ rows: Row[]; total?: number }> {
    const { isThreaded } = this;
    const calls: Call[] = [
      ['Email/query', { sort: [this.order.comparator], collapseThreads: isThreaded, ...query }],
      ['Email/get', { '#ids': ref(0, 'Email/query', '/ids'), properties: isThreaded ? ['threadId'] : properties }],
    ];
    const getThreads: Call = ['Thread/get', { '#ids': ref(1, 'Email/get', '/list/*/threadId') }];
    const results = isThreaded
      ? await requestThreads(this.account, [...calls, getThreads], properties, options)
      : await requestSingles(this.account, calls, options);

    const [{ ids, total }, { list }] = results as [QueryResult, GetResult<Email>];
    const byId = new Map(list.map((email) => [email.id, this.#rowOf(email)]));
    return { rows: ids.flatMap((id) => byId.get(id) ?? []), total };
  }

  async #read(position: number, count: number, options: Options): Promise<void> {
    // Where the windows overlap, most emails are known, and only what can change is asked for.
    const overlaps = this.isLoaded && position < this.position + this.#found.length && position + count > this.position;
    const properties = overlaps ? CHANGING : SUMMARY;
    const [{ rows, total }, woken] = await Promise.all([
      this.#find(
        { filter: this.filter, position, limit: count, calculateTotal: Boolean(this.mailboxId ?? this.keyword) },
        properties,
        options,
      ),
      this.#hasWoken && !position
        ? this.#find(
            { filter: join('AND', [this.filter, { hasKeyword: '$new' }]), limit: MAX_WOKEN },
            properties,
            options,
          )
        : { rows: [] },
    ]);

    const isKept = (row: Row): boolean =>
      row.isWoken || row.threadId === place().threadId || !this.members(row.threadId).length;
    const kept = position === this.position && count >= this.#asked ? this.#found.filter(isKept) : [];
    const fresh = [...woken.rows.map((row) => ({ ...row, isWoken: true })), ...rows];
    this.#replace(merge(this.#found, kept, fresh), Math.min(position, total ?? position));

    this.#asked = count;
    this.#following = Math.max((total ?? 0) - position - rows.length, 0);
    this.hasMore = total == null && rows.length === count;
    this.isLoaded = true;
    this.readAt = Date.now();
    redraw();

    if (!position && !this.isSearch) {
      const found = this.rows.slice(0, 2 * FIRST_ROWS);
      keepCopy(this.key, {
        found,
        threads: copyOf(
          this.account,
          found.map(({ threadId }) => threadId),
        ),
        isComplete: found.length === this.total && !this.hasMore,
      });
    }

    // Another program may have moved what the server no longer lists.
    const unlisted = kept
      .map(({ threadId }) => threadId)
      .filter((id) => this.members(id).length && !rows.some((row) => row.threadId === id));
    await loadThreads(this.account, unlisted, options);
    if (this.isSearch) await this.#readSnippets(options);
  }

  async #readSnippets(options: Options): Promise<void> {
    const emailIds = this.rows.map(({ id }) => id).filter((id) => !this.snippets.has(id));
    if (!emailIds.length) return;

    const { list } = await call(
      'SearchSnippet/get',
      { accountId: this.account.id, filter: this.filter, emailIds },
      options,
    );
    for (const snippet of list) this.snippets.set(snippet.emailId, snippet);
  }

  /** Rows that come or go above the visible ones do not move these, unless the list is at its top. */
  #replace(found: Row[], position: number): void {
    const top = Math.floor(this.offset);
    const before = this.offset > 0 && top >= this.position ? this.rows.slice(top - this.position) : [];
    this.#found = found;
    this.position = position;

    const passed = before.slice(0, RESERVE).findIndex(({ threadId }) => this.indexOf(threadId) >= 0);
    if (passed >= 0) this.offset = Math.max(this.offset + this.indexOf(before[passed].threadId) - top - passed, 0);
  }

  /** With no ids it is about all of the folder. */
  pick(threadIds: string[], isOn: boolean): void {
    if (!threadIds.length) this.picked.clear();
    else if (this.isAllPicked) this.picked = new Set(this.rows.map(({ threadId }) => threadId));

    this.isAllPicked = isOn && !threadIds.length;
    for (const id of threadIds) this.picked[isOn ? 'add' : 'delete'](id);
    redraw();
  }

  isPicked = (threadId: string): boolean => this.isAllPicked || this.picked.has(threadId);

  /** The emails of these threads that are in this folder, also if they have left the window. */
  async fetchMembers(threadIds: string[]): Promise<Email[]> {
    const emails: Email[] = [];
    for (const ids of chunks(threadIds, 500)) {
      await loadThreads(
        this.account,
        ids.filter((id) => !emailsOf(this.account, id).length),
      );
      emails.push(...ids.flatMap(this.members));
    }
    return emails;
  }
}

/** The new rows, and each of `kept` after the row that it followed before. So the open conversation stays in a list of unread ones. */
function merge(before: Row[], kept: Row[], fresh: Row[]): Row[] {
  const woken = new Set([...kept, ...fresh].filter(({ isWoken }) => isWoken).map(({ threadId }) => threadId));
  const rows = fresh.filter((row) => row.isWoken || !woken.has(row.threadId));

  let after = -1;
  for (const old of before) {
    const index = rows.findIndex(({ threadId }) => threadId === old.threadId);
    if (index >= 0) after = index;
    else if (kept.includes(old)) rows.splice(++after, 0, old);
  }
  return rows;
}

/** Those that were shown last, so that going back needs no waiting. */
const listings = new Map<string, Listing>();

export const currentListing = (): Listing | null => listingAt(place());

/** There is none for a folder that does not exist. */
export function listingAt(listed: Listed): Listing | null {
  const { folder, query, show, sort } = listed;
  const isFolder = Boolean(byRole(folder)) || account.mailboxes.has(folder);
  if (folder !== 'search' && !isFolder && !viewAt(folder) && !labelAt(folder)) return null;

  const kind = `${hasConversations() ? 'list' : 'singles'}${sort && `/${sort}`}`;
  const category = categoryIn(listed);
  const key = [kind, account.id, category ? `${folder}/${category}` : folder, show, query].join(' ');
  const listing = listings.get(key) ?? new Listing(key, listed);
  listings.delete(key);
  listings.set(key, listing);
  trim(listings, MAX_LISTINGS);
  return listing;
}
