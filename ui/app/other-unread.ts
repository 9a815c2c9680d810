// The unread mail of the other accounts of this browser. Asking for it does not keep their sessions alive.
import { unreadQuery } from '../jmap/categories';
import { session } from '../jmap/client';
import { redraw } from '../shared/redraw';
import { serial } from '../shared/serial';
import { asAccountIn } from '../shared/slot';
import { type KnownAccount, otherAccounts } from './known-accounts';
import type { Preferences } from './preferences';

const READ_MS = 60_000;

/** The figure beside an inbox, or that the session of its account has ended. */
type Unread = number | 'logged out';

interface Mailbox {
  id: string;
  role: string | null;
}

/** By the id of the account. One that the server has not answered for yet is missing. */
const known = new Map<string, Unread>();

export const unreadOf = ({ id }: KnownAccount): Unread | undefined => known.get(id);

export function unreadElsewhere(): number {
  const counts = otherAccounts().map(unreadOf);
  return counts.filter((unread) => typeof unread === 'number').reduce((sum, unread) => sum + unread, 0);
}

/** The results of calls in another account; none if the server refuses them. */
async function ask({ id, slot }: KnownAccount, calls: [string, object][]): Promise<unknown[]> {
  const response = await fetch(asAccountIn(new URL(session.apiUrl, location.href).pathname, slot, id), {
    method: 'POST',
    headers: { 'Content-Type': 'application/json', 'X-Background': '1' },
    body: JSON.stringify({
      using: Object.keys(session.capabilities),
      methodCalls: calls.map(([name, args], index) => [name, { ...args, accountId: id }, String(index)]),
    }),
  });
  if (response.status === 401) known.set(id, 'logged out');
  if (!response.ok) return [];

  const { methodResponses } = (await response.json()) as { methodResponses: [string, unknown][] };
  return methodResponses.map(([, result]) => result);
}

/** While the server cannot be reached, the last count stands. In an inbox with categories, only the mail of people counts. */
async function read(other: KnownAccount): Promise<void> {
  const [mailboxes, choices] = (await ask(other, [
    ['Mailbox/get', { properties: ['role'] }],
    ['Preferences/get', { properties: ['categories', 'conversations'] }],
  ])) as [{ list?: Mailbox[] }?, { list?: Preferences[] }?];
  const inbox = mailboxes?.list?.find(({ role }) => role === 'inbox');
  if (!inbox) return;

  // `unreadThreads` of the inbox would also count a conversation whose unread message is in another folder.
  const { categories, conversations } = choices?.list?.[0] ?? {};
  const query = {
    ...unreadQuery(inbox.id, 'people', conversations !== false),
    ...(!categories && { filter: { inMailbox: inbox.id, notKeyword: '$seen' } }),
  };
  const [unread] = (await ask(other, [['Email/query', query]])) as [{ total?: number }?];
  if (unread?.total !== undefined) known.set(other.id, unread.total);
}

const readAll = serial(async () => {
  const others = otherAccounts();
  if (document.hidden || !others.length) return;

  await Promise.allSettled(others.map(read));
  redraw();
});

export function watchOtherAccounts(): void {
  void readAll();
  setInterval(readAll, READ_MS);
  for (const type of ['visibilitychange', 'focus', 'online']) addEventListener(type, readAll);
}
