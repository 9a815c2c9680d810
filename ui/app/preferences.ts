// The user's choices. They are on the server, so they follow the user; the browser has a copy for the first screen.
import type { Category } from '../jmap/categories';
import { call, isTemporary, pointer, set } from '../jmap/client';
import type { Snoozes } from '../calendar/open-reminder';
import type { Patch } from '../jmap/types';
import { setHourCycle } from '../shared/format';
import { type Locale, rememberLocale } from '../shared/language';
import { redraw } from '../shared/redraw';
import { local } from '../shared/slot';

export interface Label {
  name: string;
  colour: string;
}

export interface Preferences extends Locale {
  hourCycle?: 'h12' | 'h23' | null;
  /** 0 is Sunday. */
  firstDay?: number | null;
  theme?: 'light' | 'dark' | null;
  density?: 'compact' | null;
  readingPane?: 'none' | null;
  /** False lists each message by itself. */
  conversations?: false | null;
  plainText?: boolean | null;
  remoteImages?: 'always' | null;
  /** Minutes before the start, or false for no reminder. The server reads this and the next three. */
  defaultReminder?: number | false | null;
  reminderMail?: 'always' | 'fallback' | null;
  /** The zone of the browser, for reminder mail and the reminders of all-day events. */
  timeZone?: string | null;
  /** The language and region in which the app was last shown, such as "de-AT", for reminder mail. */
  shownLocale?: string | null;
  /** The server reads them, too. */
  snoozedReminders?: Snoozes | null;
  /** A time zone whose hours the calendar shows beside those of the browser. */
  secondZone?: string | null;
  /** Proven senders whose images are always loaded. */
  imageSenders?: string[] | null;
  /** By their keyword in IMAP and JMAP. */
  labels?: Record<string, Label> | null;
  /** Whether the inbox has tabs. The server reads this and the next. */
  categories?: true | null;
  /** The user's corrections, by the sender's address in lower case. */
  senderCategories?: Record<string, Category> | null;
  /** Saved searches by their name. */
  searches?: Record<string, string> | null;
}

declare module '../jmap/types' {
  interface Results {
    'Preferences/get': GetResult<Preferences>;
  }
}

const KEY = 'preferences';

/** Version 1.0 kept these in the browser, each under "preference NAME". */
const ONCE_LOCAL = ['plainText', 'imageSenders'] as const;

const darkSystem = matchMedia('(prefers-color-scheme: dark)');

export let preferences = JSON.parse(local.getItem(KEY) ?? '{}') as Preferences;

export const isDark = (): boolean => (preferences.theme ? preferences.theme === 'dark' : darkSystem.matches);

export const hasConversations = (): boolean => preferences.conversations !== false;

export function applyPreferences(): void {
  document.documentElement.style.colorScheme = preferences.theme ?? '';
  setHourCycle(preferences.hourCycle ?? null);
  redraw();
}

darkSystem.addEventListener('change', redraw);

/** Returns whether another language or region was chosen, which takes a reload. */
export async function loadPreferences(): Promise<boolean> {
  [preferences] = (await call('Preferences/get', { ids: null }, { isBackground: true })).list;
  local.setItem(KEY, JSON.stringify(preferences));
  applyPreferences();
  return rememberLocale(preferences);
}

async function patch(singleton: Patch): Promise<void> {
  await set('Preferences', { update: { singleton } });
  if (await loadPreferences()) location.reload();
}

/** Shows the change at once, and takes it back if the server does not store it. */
export async function setPreferences(changes: Preferences): Promise<void> {
  const before = preferences;
  preferences = { ...before, ...changes };
  applyPreferences();

  try {
    await patch({ ...changes });
  } catch (error) {
    preferences = before;
    applyPreferences();
    throw error;
  }
}

type Table = 'labels' | 'searches' | 'senderCategories';
type Entry<Name extends Table> = NonNullable<Preferences[Name]>[string] | null;

/** Sets or removes labels, searches or corrections, and leaves those that another device has added meanwhile. */
export function setEntries<Name extends Table>(name: Name, entries: Record<string, Entry<Name>>): Promise<void> {
  if (!preferences[name]) return patch({ [name]: entries });
  return patch(Object.fromEntries(Object.entries(entries).map(([key, value]) => [`${name}/${pointer(key)}`, value])));
}

export const setEntry = <Name extends Table>(name: Name, key: string, value: Entry<Name>): Promise<void> =>
  setEntries(name, { [key]: value });

/** Moves the choices of an earlier version to the server. Offline they wait for the next start. */
export async function adoptLocalPreferences(): Promise<void> {
  for (const name of ONCE_LOCAL) {
    const value = local.getItem(`preference ${name}`);
    if (value === null) continue;

    try {
      if (preferences[name] == null) await patch({ [name]: JSON.parse(value) });
      local.removeItem(`preference ${name}`);
    } catch (error) {
      if (!isTemporary(error)) throw error;
    }
  }
}
