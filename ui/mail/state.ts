// The accounts, with what is known of their threads and emails.
import { hasConversations } from '../app/preferences';
import {
  call,
  type Call,
  isRefusal,
  limit,
  MAIL,
  type Options,
  ownAccountId,
  ref,
  request,
  session,
} from '../jmap/client';
import { announce } from '../jmap/push';
import type { Email, Flags, GetResult, Mailbox, Right, SharedLabel, Thread, UnreadCount } from '../jmap/types';
import { chunks } from '../shared/lists';
import { addressKey } from './address';
import { countEmail, countThread } from './counts';
import { place } from './place';

export interface Folder extends Mailbox {
  /** Its name in the user's language. */
  label: string;
  depth: number;
  /** With the names of the folders above it, as on the server and as shown. */
  path: string;
  shownPath: string;
  /** Those with an unread message in this folder. */
  unreadConversations: number;
}

export interface Account {
  id: string;
  name: string;
  /** In the order of their tree. */
  mailboxes: Map<string, Folder>;
  emails: Map<string, Email>;
  threads: Map<string, string[]>;
  sharedLabels: SharedLabel[];
  unreadByKeyword: Map<string, UnreadCount>;
}

/** `mailboxIds` as a whole, and single keywords as "keywords/NAME". */
export type EmailPatch = { mailboxIds?: Flags } & Partial<Record<`keywords/${string}`, boolean | null>>;

export interface Change {
  key: string;
  accountId: string;
  ids: string[];
  patch: EmailPatch;
  /** With it the emails are snoozed. */
  until?: string;
  doneAt?: number;
}

export const CHANGING = ['threadId', 'mailboxIds', 'keywords'];
export const SUMMARY = [
  ...CHANGING,
  'blobId',
  'from',
  'to',
  'subject',
  'receivedAt',
  'size',
  'preview',
  'hasAttachment',
];

const MAX_EMAILS = 10_000;

/** With conversations turned off, each email is a thread of its own, whose id is this and the email's. No id of JMAP has it. */
const SINGLE = '~';

export const isSingle = (threadId: string): boolean => threadId.startsWith(SINGLE);

/** The id of the thread in which an email is listed and opened. */
export const threadOf = ({ id, threadId }: Pick<Email, 'id' | 'threadId'>, isThreaded = hasConversations()): string =>
  isThreaded ? threadId : SINGLE + id;

export let accounts: Account[] = [];
export let own: Account;

/** The one that is shown. */
export let account: Account;

/** Changes that the server has not confirmed, or only just. They are applied to all that is read. */
export const changes: Change[] = [];

export const chooseAccount = (): Account => (account = accounts.find(({ id }) => id === place().accountId) ?? own);

export function adoptAccounts(): void {
  const withMail = Object.entries(session.accounts).filter(([, { accountCapabilities }]) => accountCapabilities[MAIL]);
  accounts = withMail.map(
    ([id, { name }]) =>
      accounts.find((known) => known.id === id) ?? {
        id,
        name,
        mailboxes: new Map(),
        emails: new Map(),
        threads: new Map(),
        sharedLabels: [],
        unreadByKeyword: new Map(),
      },
  );
  own = accounts.find(({ id }) => id === ownAccountId()) ?? accounts[0];
  chooseAccount();
}

export const isOwnAddress = (address?: { email: string }): boolean =>
  addressKey(address?.email ?? '') === addressKey(own.name);

/** Reads the folders and lists again. */
export const sync = (): void => announce(['Mailbox', 'Email']);

/** Removes the entries that were set first. */
export function trim(map: Map<string, unknown>, size: number): void {
  if (map.size > size) [...map.keys()].slice(0, -size).forEach((key) => map.delete(key));
}

/** The keyword that a path of a patch names. */
export const keywordOf = (path: string): string =>
  path.slice('keywords/'.length).replaceAll('~1', '/').replaceAll('~0', '~');

function countIn(of: Account, emails: Email[], sign: 1 | -1): void {
  for (const email of emails) countEmail(of, email, sign);
  for (const id of new Set(emails.map(({ threadId }) => threadId))) countThread(of, emailsOf(of, id), sign);
}

/** Makes a change to the known emails, and if it `isCounted` to the figures of their folders and labels. */
export function apply({ accountId, ids, patch }: Omit<Change, 'key'>, isCounted = false): void {
  const of = accounts.find(({ id }) => id === accountId);
  if (!of) return;

  const { mailboxIds, ...keywords } = patch;
  const emails = ids.flatMap((id) => of.emails.get(id) ?? []);
  if (isCounted) countIn(of, emails, -1);

  for (const email of emails) {
    email.mailboxIds = mailboxIds ?? email.mailboxIds;
    for (const [path, isOn] of Object.entries(keywords)) {
      if (isOn) email.keywords[keywordOf(path)] = true;
      else delete email.keywords[keywordOf(path)];
    }
  }

  if (isCounted) countIn(of, emails, 1);
}

/** Takes in what the server has answered, and reads the summaries that are missing. The answer may not have seen changes that were confirmed after it was asked for. */
async function absorb(
  of: Account,
  threads: Thread[],
  emails: Email[],
  askedAt: number,
  options?: Options,
): Promise<void> {
  const fresh = emails.filter((email) => email.receivedAt || of.emails.has(email.id));
  const complete = new Set(fresh.map(({ id }) => id));
  const missing = threads.flatMap(({ emailIds }) => emailIds).filter((id) => !complete.has(id));
  for (const ids of chunks(missing, limit('maxObjectsInGet'))) {
    fresh.push(...(await call('Email/get', { accountId: of.id, ids, properties: SUMMARY }, options)).list);
  }

  // Deleting first makes them the newest entries.
  for (const email of fresh) {
    const known = Object.assign(of.emails.get(email.id) ?? {}, email);
    of.emails.delete(email.id);
    of.emails.set(email.id, known);
  }
  for (const { id, emailIds } of threads) {
    of.threads.delete(id);
    of.threads.set(id, emailIds);
  }
  for (const map of [of.emails, of.threads]) trim(map, Math.max(MAX_EMAILS, fresh.length));

  for (const change of changes) {
    if ((change.doneAt ?? Infinity) > askedAt) apply(change);
  }
}

/** The emails of a thread, oldest first. */
export const emailsOf = (of: Account, threadId: string): Email[] =>
  of.threads.get(threadId)?.flatMap((id) => of.emails.get(id) ?? []) ?? [];

/** Whether the server has said that it has no such thread. */
export const isGone = (of: Account, threadId: string): boolean => of.threads.get(threadId)?.length === 0;

/** Where the copies of opened threads are kept. A single email must not be taken for all of its thread. */
export const copyPrefix = (of: Account, isThreaded: boolean): string => `${isThreaded ? 'thread' : 'single'} ${of.id} `;

/** Threads with their emails, to be kept as a copy. */
export const copyOf = (of: Account, ids: string[]): Email[][] =>
  ids.map((id) => emailsOf(of, id)).filter((emails) => emails.length);

/** What is known is newer than a copy. */
export function absorbCopy(of: Account, copy: Email[][], isThreaded: boolean): Promise<void> {
  const unknown = copy.filter(([first]) => !emailsOf(of, threadOf(first, isThreaded)).length);
  const threads = unknown.map((emails) => ({
    id: threadOf(emails[0], isThreaded),
    emailIds: emails.map(({ id }) => id),
  }));
  return absorb(of, threads, unknown.flat(), 0);
}

/** Makes calls that end with Thread/get, and takes in the threads with their emails. If these are too many for one call, `absorb` reads them. */
export async function requestThreads(
  of: Account,
  calls: Call[],
  properties: string[],
  options?: Options,
): Promise<unknown[]> {
  const askedAt = performance.now();
  const last = calls.length - 1;
  const all: Call[] = [...calls, ['Email/get', { '#ids': ref(last, 'Thread/get', '/list/*/emailIds'), properties }]];

  const results = await request(
    all.map(([name, args]): Call => [name, { ...args, accountId: of.id }]),
    options,
  ).catch((error: unknown) => {
    if (!isRefusal(error, 'requestTooLarge') || !error.results[last]) throw error;
    return error.results;
  });

  const [threads, emails] = results.slice(last) as [GetResult<Thread>, GetResult<Email>?];
  threads.notFound?.forEach((id) => of.threads.set(id, []));
  await absorb(of, threads.list, emails?.list ?? [], askedAt, options);
  return results;
}

/** Makes calls that end with Email/get, and takes in each email as a thread of its own. */
export async function requestSingles(of: Account, calls: Call[], options?: Options): Promise<unknown[]> {
  const askedAt = performance.now();
  const results = await request(
    calls.map(([name, args]): Call => [name, { ...args, accountId: of.id }]),
    options,
  );

  const { list, notFound } = results.at(-1) as GetResult<Email>;
  const threads = list.map(({ id }) => ({ id: SINGLE + id, emailIds: [id] }));
  notFound?.forEach((id) => of.threads.set(SINGLE + id, []));
  await absorb(of, threads, list, askedAt, options);
  return results;
}

export async function loadThreads(of: Account, threadIds: string[], options?: Options): Promise<void> {
  for (const chunk of chunks(threadIds, 200)) {
    const properties = chunk.every((id) => of.threads.has(id)) ? CHANGING : SUMMARY;
    const ids = chunk.filter((id) => !isSingle(id));
    const emailIds = chunk.filter(isSingle).map((id) => id.slice(SINGLE.length));

    if (ids.length) await requestThreads(of, [['Thread/get', { ids }]], properties, options);
    if (emailIds.length) await requestSingles(of, [['Email/get', { ids: emailIds, properties }]], options);
  }
}

/** Whether the user has a right in all mailboxes of an email. */
export const may = ({ mailboxIds }: Email, right: Right): boolean =>
  Object.keys(mailboxIds).every((id) => account.mailboxes.get(id)?.myRights[right]);
