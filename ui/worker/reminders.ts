// Shows the reminders that the server pushes, which needs no session and no network. Snoozing one needs both.
import {
  canSnooze,
  inMinutes,
  noteDismissed,
  notificationOptions,
  type ReminderData,
  SNOOZE_MINUTES,
  snoozePatch,
  type Snoozes,
} from '../calendar/open-reminder';
import { jmap, readSession } from './jmap';
import { NOTES } from './slot';
import { readWording } from './wording';

declare const self: ServiceWorkerGlobalScope;

const TITLES = '/calendar/titles';

export interface Reminder {
  uid: string;
  /** Null once the session is idle. */
  title: string | null;
  utcStart: string;
  /** Of an all-day event. */
  day: string | null;
  at: string;
}

const show = (title: string, options: NotificationOptions): Promise<void> =>
  self.registration.showNotification(title, { ...options, icon: new URL('icon.svg', location.href).href });

/** It always shows something: Safari ends a subscription at the third push that does not. */
export async function remind({ uid, title, utcStart, day, at }: Reminder): Promise<void> {
  const { locale, hourCycle, noTitle, snooze, dismiss } = await readWording();
  const titles = new Map<string, string>(await (await caches.match(TITLES, { cacheName: NOTES }))?.json());

  const start = new Date(day ? `${day}T00:00` : utcStart);
  const localDay = new Date(start.getTime() - start.getTimezoneOffset() * 60_000).toISOString().slice(0, 10);
  const body = start.toLocaleString(locale, { dateStyle: 'medium', timeStyle: day ? undefined : 'short', hourCycle });
  const data = { uid, start: Date.parse(utcStart), at: Date.parse(at), address: `/calendar?day=${localDay}&show=day` };

  // Only the server can bring a reminder back, so the button is offered only if the server can be told.
  const offersSnooze = canSnooze(data) && (await readSession()) !== null;
  const options = notificationOptions(data, body, { snooze: offersSnooze ? snooze : undefined, dismiss });
  await show(title || titles.get(uid) || noTitle, options);
}

/** Returns whether the server has stored the snooze. */
async function storeSnooze(reminder: ReminderData): Promise<boolean> {
  const [read] = await jmap<{ list?: { snoozedReminders?: Snoozes }[] }>((accountId) => [
    ['Preferences/get', { accountId, properties: ['snoozedReminders'] }],
  ]);
  if (!read?.list) return false;

  const singleton = snoozePatch(read.list[0].snoozedReminders, reminder, inMinutes(SNOOZE_MINUTES));
  const [result] = await jmap<{ updated?: object | null }>((accountId) => [
    ['Preferences/set', { accountId, update: { singleton } }],
  ]);
  return 'singleton' in (result?.updated ?? {});
}

/** A reminder that cannot be snoozed is shown again, and says so. */
export async function snoozeReminder({ title, body, data }: Notification): Promise<void> {
  if (canSnooze(data) && (await storeSnooze(data))) return noteDismissed(NOTES, data);

  const { notSnoozed, dismiss } = await readWording();
  await show(title, notificationOptions(data, `${body}\n${notSnoozed}`, { dismiss }));
}

/** The data of other notifications is the address of their page. */
export const isReminder = ({ data }: Notification): boolean => typeof data !== 'string';

export const dismissReminder = ({ data }: Notification): Promise<void> => noteDismissed(NOTES, data);
