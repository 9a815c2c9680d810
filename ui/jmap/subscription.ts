// Keeps the push subscription (RFC 8620 §7.2) of this browser alive. It expires, it ends with the session that has made it, and
// the browser may replace its address. The app and the service worker both use this, so it imports nothing of a page.
import type { Results, Session, SetResult } from './types';

/** A subscription is extended after this time. That is well within the shortest time that a device stays logged in, a day. */
export const RENEW_MS = 6 * 3_600_000;

/** So long the server's verification of a new subscription may be on its way. */
const VERIFICATION_MS = 60_000;

const NOTE = '/mail/subscription';
const TYPES = ['NewMail', 'Reminder'];

/** The tag of the notification for mail that the worker could not read. */
export const UNKNOWN_MAIL = 'new mail';

/** What this browser has last told the server. The note exists only while notifications are on. */
export interface SubscriptionNote {
  deviceClientId: string;
  accountId: string;
  endpoint: string;
  /** When the subscription was made or extended, in milliseconds. */
  renewedAt: number;
}

export interface Subscriber {
  deviceClientId: string;
  session: Session;
  pushManager: PushManager;
  /** The name of the cache with the notes of the account. */
  notes: string;
  /** Makes one method call, in the background. */
  call: (name: 'PushSubscription/get' | 'PushSubscription/set', args: object) => Promise<unknown>;
}

export const accountOf = (session: Session): string => session.primaryAccounts['urn:ietf:params:jmap:mail'];

export const readSubscriptionNote = async (notes: string): Promise<SubscriptionNote | undefined> =>
  (await caches.match(NOTE, { cacheName: notes }))?.json();

export async function removeSubscriptionNote(notes: string): Promise<void> {
  if (await caches.has(notes)) await (await caches.open(notes)).delete(NOTE);
}

/** Changes subscriptions on the server, and notes that the one for `endpoint` is fresh. */
async function save({ deviceClientId, session, notes, call }: Subscriber, endpoint: string, changes: object) {
  const result = (await call('PushSubscription/set', changes)) as SetResult;
  const [refused] = Object.values({ ...result.notCreated, ...result.notUpdated });
  if (refused) throw new Error(refused.description ?? refused.type);

  const note: SubscriptionNote = { deviceClientId, accountId: accountOf(session), endpoint, renewedAt: Date.now() };
  await (await caches.open(notes)).put(NOTE, Response.json(note));
}

async function extendOrReplace(subscriber: Subscriber): Promise<boolean> {
  const { deviceClientId, session, pushManager, notes, call } = subscriber;
  const note = await readSubscriptionNote(notes);
  const current = await pushManager.getSubscription();

  // The server lists only the subscriptions of this session, and without their addresses.
  const query = { ids: null, properties: ['deviceClientId', 'verificationCode'] };
  const { list } = (await call('PushSubscription/get', query)) as Results['PushSubscription/get'];
  const known = list.filter((subscription) => subscription.deviceClientId === deviceClientId);

  if (note && known.length && current?.endpoint === note.endpoint) {
    const [{ id, verificationCode }] = known;
    if (verificationCode) {
      // Without a time, the server chooses the latest that it allows for the session.
      await save(subscriber, note.endpoint, { update: { [id]: { expires: null, types: TYPES } } });
      return true;
    }
    if (Date.now() - note.renewedAt < VERIFICATION_MS) return false;
  }

  await current?.unsubscribe();
  const { applicationServerKey } = session.capabilities['urn:ietf:params:jmap:webpush-vapid'];
  const made = await pushManager.subscribe({ userVisibleOnly: true, applicationServerKey });
  await save(subscriber, made.endpoint, {
    create: { subscription: { deviceClientId, url: made.endpoint, keys: made.toJSON().keys, types: TYPES } },
    destroy: known.map(({ id }) => id),
  });
  return false;
}

/**
 * Extends the subscription, or makes a new one, and says whether a message of the server has reached this browser through it.
 * Tabs and the worker take turns, or each would replace the subscription of the other.
 */
export const renewSubscription = async (subscriber: Subscriber): Promise<boolean> =>
  await navigator.locks.request(`${subscriber.notes} subscription`, () => extendOrReplace(subscriber));
