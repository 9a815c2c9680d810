// The unread mail of the other accounts of this browser. Asking for it does not keep their sessions alive.
import { session } from '../jmap/client';
import { redraw } from '../shared/redraw';
import { serial } from '../shared/serial';
import { asAccountIn } from '../shared/slot';
import { type KnownAccount, otherAccounts } from './known-accounts';

const READ_MS = 60_000;

/** The unread conversations in an inbox, or that the session of its account has ended. */
type Unread = number | 'logged out';

interface Mailbox {
  role: string | null;
  unreadThreads: number;
}

/** By the id of the account. One that the server has not answered for yet is missing. */
const known = new Map<string, Unread>();

export const unreadOf = ({ id }: KnownAccount): Unread | undefined => known.get(id);

export function unreadElsewhere(): number {
  const counts = otherAccounts().map(unreadOf);
  return counts.filter((unread) => typeof unread === 'number').reduce((sum, unread) => sum + unread, 0);
}

/** While the server cannot be reached, the last count stands. */
async function read({ id, slot }: KnownAccount): Promise<void> {
  const response = await fetch(asAccountIn(new URL(session.apiUrl, location.href).pathname, slot, id), {
    method: 'POST',
    headers: { 'Content-Type': 'application/json', 'X-Background': '1' },
    body: JSON.stringify({
      using: ['urn:ietf:params:jmap:core', 'urn:ietf:params:jmap:mail'],
      methodCalls: [['Mailbox/get', { accountId: id, properties: ['role', 'unreadThreads'] }, '0']],
    }),
  });
  if (response.status === 401) known.set(id, 'logged out');
  if (!response.ok) return;

  const { methodResponses } = (await response.json()) as { methodResponses: [string, { list?: Mailbox[] }][] };
  const inbox = methodResponses[0][1].list?.find(({ role }) => role === 'inbox');
  if (inbox) known.set(id, inbox.unreadThreads);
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
