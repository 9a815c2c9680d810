// A reminder that has gone off: its notification, and how it is dismissed and snoozed. The app and the service worker both use
// this, so it imports nothing of a page.

const MINUTE = 60_000;
const DAY = 24 * 60 * MINUTE;

/** The server looks a day back for events. This leaves room for the longest snooze. */
const SNOOZABLE_MS = 22 * 60 * MINUTE;

/** For the button of a notification, which has room for one choice. */
export const SNOOZE_MINUTES = 10;

/** The entry of the notes with the reminders that were dismissed as notifications. */
const DISMISSED = '/calendar/dismissed';

/** Times are in milliseconds. */
export interface ReminderId {
  uid: string;
  /** The start of the instance. */
  start: number;
  /** When the reminder became due. */
  at: number;
}

/** An entry of the preference `snoozedReminders`. The server reads it, and pushes the reminder again. */
export interface Snooze extends ReminderId {
  until: number;
}

export type Snoozes = Record<string, Snooze>;

export interface ReminderData extends ReminderId {
  /** The page of the calendar that has the event. */
  address: string;
}

/** The same for all reminders of an instance, so that a later notification replaces an earlier one. It needs no escape in a patch. */
export const tagOf = ({ uid, start }: Pick<ReminderId, 'uid' | 'start'>): string =>
  `${encodeURIComponent(uid).replaceAll('~', '%7E')} ${start}`;

/** Whether dismissing or snoozing the reminder `handled` also settles `other`. */
export const settles = (handled: ReminderId, other: ReminderId): boolean =>
  tagOf(handled) === tagOf(other) && handled.at >= other.at;

export const canSnooze = ({ start }: ReminderId): boolean => Date.now() < start + SNOOZABLE_MS;

/** So long a snoozed reminder waits for an app that is closed when it comes back. */
export const snoozeExpires = ({ until }: Snooze): number => until + DAY;

/** The server counts in seconds. */
export const inMinutes = (minutes: number): number => Math.ceil(Date.now() / 1000) * 1000 + minutes * MINUTE;

/** The patch of the preferences that adds a snooze and removes expired ones. It leaves those that another device has added. */
export function snoozePatch(known: Snoozes | null | undefined, { uid, start, at }: ReminderId, until: number) {
  const snooze: Snooze = { uid, start, at, until };
  if (!known) return { snoozedReminders: { [tagOf(snooze)]: snooze } };

  const patch: Record<string, Snooze | null> = {};
  for (const [tag, old] of Object.entries(known)) {
    if (snoozeExpires(old) < Date.now()) patch[`snoozedReminders/${tag}`] = null;
  }
  patch[`snoozedReminders/${tagOf(snooze)}`] = snooze;
  return patch;
}

/** `actions` has the titles of the buttons by their names. */
export function notificationOptions(data: ReminderData, body: string, actions: { snooze?: string; dismiss?: string }) {
  return {
    body,
    data,
    tag: tagOf(data),
    renotify: true,
    requireInteraction: true,
    actions: Object.entries(actions).flatMap(([action, title]) => (title ? { action, title } : [])),
  };
}

/** `notes` is the name of the cache with the notes of the account. Browsers have caches only with HTTPS and on loopback. */
export async function dismissedNotifications(notes: string): Promise<ReminderId[]> {
  const kept = await globalThis.caches?.match(DISMISSED, { cacheName: notes });
  return (await kept?.json()) ?? [];
}

/** Lets the app know, which may be closed now and still has the reminder. */
export async function noteDismissed(notes: string, { uid, start, at }: ReminderId): Promise<void> {
  await navigator.locks.request(`${notes} dismissed`, async () => {
    const recent = (await dismissedNotifications(notes)).filter((other) => other.at > at - 31 * DAY);
    await (await caches.open(notes)).put(DISMISSED, Response.json([...recent, { uid, start, at }]));
  });
}
