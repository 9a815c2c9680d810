// Reminds of events while the app is open: in a bar above the page, and with a notification unless the server pushes one.
import { getsPushes, isNotifying } from '../app/notifications';
import { loadPreferences, type Preferences, preferences, setPreferences } from '../app/preferences';
import { isOnline, isTemporary, limit, session } from '../jmap/client';
import { onChange } from '../jmap/push';
import { withQuery } from '../shared/api';
import { ZONE } from '../shared/days';
import { language, region, t } from '../shared/language';
import { follow } from '../shared/live';
import { ownRegistration } from '../shared/registration';
import { serial } from '../shared/serial';
import { local, storageName } from '../shared/slot';
import { FIRST_DEFAULT_REMINDER } from './events';
import { type Alert, dayOf, inDays, type Instance, queryEvents } from './instances';
import {
  dismissedNotifications,
  notificationOptions,
  type ReminderId,
  settles,
  snoozeExpires,
  tagOf,
} from './open-reminder';
import { closeSettled, dismiss, type OpenReminder, openReminder, openReminders, startName } from './reminder-bar';

const READ_MS = 5 * 60_000;
const CHECK_MS = 10_000;
/** A reminder that is further ahead of its event comes late. */
const DAYS_AHEAD = 8;
/** A reminder that was missed is still shown until so long after the start. */
const GRACE_MS = 5 * 60_000;
const DAY_MS = 86_400_000;
const KEY = 'reminded';
const NOTES = storageName('notes');

interface Reminder {
  key: string;
  event: Instance;
  at: number;
  expires: number;
}

/** Those of the coming days that have a reminder. */
let events: Instance[] = [];

const idOf = ({ event, at }: Reminder): ReminderId => ({ uid: event.uid, start: Date.parse(event.utcStart), at });

/** In milliseconds. RFC 8984 §1.4.7 */
function signedDuration(text: string): number {
  const units: Record<string, number> = { W: 604_800, D: 86_400, H: 3600, M: 60, S: 1 };
  const seconds = [...text.matchAll(/([\d.]+)([WDHMS])/g)].reduce(
    (sum, [, count, unit]) => sum + Number(count) * units[unit],
    0,
  );
  return seconds * (text.startsWith('-') ? -1000 : 1000);
}

function timeOf({ trigger: { when, offset = '', relativeTo } }: Alert, event: Instance): number {
  return when
    ? Date.parse(when)
    : Date.parse(relativeTo === 'end' ? event.utcEnd : event.utcStart) + signedDuration(offset);
}

function isCalledOff(event: Instance): boolean {
  const own = Object.values(event.participants ?? {}).find(
    ({ calendarAddress }) => calendarAddress?.toLowerCase() === `mailto:${session.username}`.toLowerCase(),
  );
  return event.status === 'cancelled' || own?.participationStatus === 'declined';
}

function remindersOf(event: Instance): Reminder[] {
  if (isCalledOff(event)) return [];

  return Object.values(event.alerts ?? {}).flatMap((alert) => {
    const at = timeOf(alert, event);
    if (alert.action === 'email' || Date.parse(alert.acknowledged ?? '') >= at) return [];
    return { key: `${event.id} ${at}`, event, at, expires: Math.max(at, Date.parse(event.utcStart)) + GRACE_MS };
  });
}

function snoozedOf(event: Instance): Reminder[] {
  const snooze = preferences.snoozedReminders?.[tagOf({ uid: event.uid, start: Date.parse(event.utcStart) })];
  return snooze
    ? [{ key: `${event.id} ${snooze.until}`, event, at: snooze.until, expires: snoozeExpires(snooze) }]
    : [];
}

const mayNotify = (): boolean => 'Notification' in window && Notification.permission === 'granted' && !getsPushes();

/** When each reminder that a tab has shown expires, by its key. */
const shownReminders = () => JSON.parse(local.getItem(KEY) ?? '{}') as Record<string, number>;

/** Those that no tab has shown, which from now on count as shown. */
function claim(due: Reminder[]): Reminder[] {
  const shown = shownReminders();
  const fresh = due.filter(({ key }) => !shown[key]);

  const kept = Object.entries(shown).filter(([, expires]) => expires > Date.now());
  if (fresh.length)
    local.setItem(
      KEY,
      JSON.stringify(Object.fromEntries([...kept, ...fresh.map(({ key, expires }) => [key, expires])])),
    );
  return fresh;
}

async function show(due: Reminder[]): Promise<void> {
  const latest = new Map(due.toSorted((a, b) => a.at - b.at).map((reminder) => [reminder.event, idOf(reminder)]));
  const shown = [...latest].map(([event, source]) => ({
    id: event.id,
    title: event.title || t('No title'),
    utcStart: event.utcStart,
    showWithoutTime: event.showWithoutTime,
    address: withQuery('/calendar', { day: dayOf(event), show: 'day' }),
    source,
  }));
  shown.forEach(openReminder);

  // Without pushes, nothing could bring a notification back once the app is closed, so it offers no snooze.
  const registration = mayNotify() ? await ownRegistration() : undefined;
  for (const reminder of shown) {
    const data = { ...reminder.source, address: reminder.address };
    const options = notificationOptions(data, startName(reminder), { dismiss: t('Dismiss') });
    await registration?.showNotification(reminder.title, options);
  }
}

async function check(): Promise<void> {
  const handled = [...(await dismissedNotifications(NOTES)), ...Object.values(preferences.snoozedReminders ?? {})];
  closeSettled(handled);

  const now = Date.now();
  const due = events
    .flatMap((event) => [...remindersOf(event), ...snoozedOf(event)])
    .filter(({ at, expires }) => at <= now && now < expires)
    .filter((reminder) => !handled.some((one) => settles(one, idOf(reminder))));
  if (!due.length) return;

  // Browsers have locks only with HTTPS and on loopback.
  const fresh = navigator.locks ? await navigator.locks.request(KEY, () => claim(due)) : claim(due);
  if (fresh.length) await show(fresh);
}

/** What the server needs for reminders, and does not have yet. */
function untoldPreferences(): Preferences {
  const shownLocale = `${language}-${region}`;
  return {
    ...(preferences.timeZone !== ZONE && { timeZone: ZONE }),
    ...(preferences.shownLocale !== shownLocale && { shownLocale }),
    ...(preferences.defaultReminder == null && { defaultReminder: FIRST_DEFAULT_REMINDER }),
  };
}

const hasUntoldPreferences = (): boolean => Object.keys(untoldPreferences()).length > 0;

let hasToldServer = false;

/** Stores the untold preferences once for each page, so that devices in two zones do not take turns. */
async function tellServer(): Promise<void> {
  if (hasToldServer || !isOnline) return;
  hasToldServer = true;

  try {
    // The browser's copy may lack a default reminder that was chosen on another device.
    if (hasUntoldPreferences()) await loadPreferences();
    if (hasUntoldPreferences()) await setPreferences(untoldPreferences());
  } catch (error) {
    if (isTemporary(error)) hasToldServer = false;
    else console.warn('the time zone and the language could not be stored', error);
  }
}

/** For the worker: once the session is idle, the server pushes reminders without their titles. */
async function keepTitles(): Promise<void> {
  const titles = events.map(({ uid, title }) => [uid, title]);
  await (await caches.open(NOTES)).put('/calendar/titles', Response.json(titles));
}

/**
 * Closes the reminders of events that have been deleted, moved, cancelled or declined. `open` has those that were open before the
 * server was asked for `found`, all events from a day ago on. Nothing is known about earlier ones, so their reminders stay.
 */
async function closeOutdated(open: OpenReminder[], found: Instance[]): Promise<void> {
  for (const reminder of open) {
    if (Date.parse(reminder.utcStart) <= Date.now() - DAY_MS) continue;

    // The start of a whole day changes with the time zone of the browser.
    const event = found.find(({ id }) => id === reminder.id);
    const hasSameStart = event?.showWithoutTime || event?.utcStart === reminder.utcStart;
    if (event && hasSameStart && !isCalledOff(event)) continue;

    // The reminder comes again if the change is undone.
    const others = Object.entries(shownReminders()).filter(([key]) => !key.startsWith(`${reminder.id} `));
    local.setItem(KEY, JSON.stringify(Object.fromEntries(others)));
    await dismiss(reminder);
  }
}

async function read(): Promise<void> {
  const query = {
    // A reminder can be snoozed beyond the end of its event.
    filter: { after: inDays(-1), before: inDays(DAYS_AHEAD) },
    expandRecurrences: true,
    sort: [{ property: 'start' }],
    limit: limit('maxObjectsInGet'),
  };
  try {
    const open = openReminders();
    const found = await queryEvents(query, { isBackground: true });
    events = found.filter((event) => remindersOf(event).length > 0);

    if (found.length < query.limit) await closeOutdated(open, found);
    if (isNotifying()) await keepTitles();
  } catch (error) {
    // Offline, those that are known still come.
    if (!isTemporary(error)) console.warn('the reminders could not be read', error);
  }
  await check();
}

export function watchReminders(): void {
  const readAgain = serial(read);
  void readAgain();
  void tellServer();

  // The mail page has only JMAP's push, and no event stream.
  follow(readAgain, { on: ['collection.'] });
  onChange('CalendarEvent', readAgain);

  setInterval(readAgain, READ_MS);
  setInterval(check, CHECK_MS);
  setInterval(tellServer, CHECK_MS);
  for (const type of ['visibilitychange', 'focus']) addEventListener(type, check);
}
