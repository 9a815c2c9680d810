// Finds the mail that is new, and shows a notification for it.
import { inCategory } from '../jmap/categories';
import { UNKNOWN_MAIL } from '../jmap/subscription';
import type { Email } from '../jmap/types';
import { jmap } from './jmap';
import { NOTES, tabs } from './slot';
import { readWording } from './wording';

declare const self: ServiceWorkerGlobalScope;

/** The entry of the notes that says which mail is not new. */
const ANNOUNCED = '/mail/announced';

const MAX_NOTIFICATIONS = 3;

async function newestInInbox(): Promise<Email[] | undefined> {
  const [mailboxes] = await jmap<{ ids: string[] }>((accountId) => [
    ['Mailbox/query', { accountId, filter: { role: 'inbox' } }],
  ]);
  if (!mailboxes) return undefined;

  const [, emails] = await jmap<{ list?: Email[] }>((accountId) => [
    [
      'Email/query',
      {
        accountId,
        // Newsletters and notifications are quiet.
        filter: inCategory('people', { inMailbox: mailboxes.ids[0] }),
        sort: [{ property: 'receivedAt', isAscending: false }],
        limit: 20,
      },
    ],
    [
      'Email/get',
      {
        accountId,
        '#ids': { resultOf: '0', name: 'Email/query', path: '/ids' },
        properties: ['threadId', 'from', 'subject', 'receivedAt', 'keywords'],
      },
    ],
  ]);
  return emails?.list;
}

/** The unread mail that has come into the inbox since the last call; null if the inbox cannot be read. */
async function takeNewMail(): Promise<Email[] | null> {
  const emails = await newestInInbox();
  if (!emails) return null;

  const notes = await caches.open(NOTES);
  const known: { ids: string[]; at: string } = (await (await notes.match(ANNOUNCED))?.json()) ?? { ids: [], at: '' };
  const times = emails.map(({ receivedAt }) => receivedAt).filter((at) => Date.parse(at) < Date.now() + 3_600_000);
  await notes.put(
    ANNOUNCED,
    Response.json({ ids: emails.map(({ id }) => id), at: [known.at, ...times].sort().at(-1) }),
  );

  return emails.filter(
    ({ id, receivedAt, keywords }) => receivedAt >= known.at && !known.ids.includes(id) && !keywords.$seen,
  );
}

type Announced = 'shown' | 'nothing' | 'unreadable';

/**
 * Shows new mail, unless the user looks at the app.
 * Tabs and the push service report the same mail, so they take turns.
 */
export const announce = async ({ isSilent }: { isSilent: boolean }): Promise<Announced> =>
  await navigator.locks.request(NOTES, async () => {
    const fresh = await takeNewMail();
    if (!fresh) return 'unreadable';
    if (isSilent || (await tabs()).some(({ focused }) => focused)) return 'nothing';

    for (const { id, threadId, from, subject } of fresh.slice(0, MAX_NOTIFICATIONS)) {
      const options = {
        body: subject ?? '',
        tag: id,
        data: `/mail/inbox/${threadId}`,
        icon: new URL('icon.svg', location.href).href,
      };
      await self.registration.showNotification(from?.[0]?.name || from?.[0]?.email || '✉', options);
    }
    return fresh.length > 0 ? 'shown' : 'nothing';
  });

/** For mail that the worker cannot read: the session is idle, its cookie went with a restart of the browser, or the server is away. */
export async function announceUnknown(): Promise<void> {
  const { newMail = '✉', openToRead } = await readWording();
  const options = {
    body: openToRead,
    tag: UNKNOWN_MAIL,
    renotify: true,
    data: '/mail',
    icon: new URL('icon.svg', location.href).href,
  };
  await self.registration.showNotification(newMail, options);
}
