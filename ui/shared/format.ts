// Formats of numbers, times and sentences, the same on every page. Times are in the zone of the browser.
import { locale, t } from './language';

type Time = string | number | Date;

const UNITS = ['byte', 'kilobyte', 'megabyte', 'gigabyte', 'terabyte'];

const numbers = new Intl.NumberFormat(locale, { maximumFractionDigits: 0 });
const dateFormats = new Map<string, Intl.DateTimeFormat>();

/** Null follows the region. */
let hourCycle: 'h12' | 'h23' | null = null;

export function setHourCycle(next: typeof hourCycle): void {
  if (next !== hourCycle) dateFormats.clear();
  hourCycle = next;
}

/** Making a format takes far longer than using it, so each is kept. */
export function dateFormat(options: Intl.DateTimeFormatOptions): Intl.DateTimeFormat {
  const key = JSON.stringify(options);
  const format =
    dateFormats.get(key) ?? new Intl.DateTimeFormat(locale, { hourCycle: hourCycle ?? undefined, ...options });
  dateFormats.set(key, format);
  return format;
}

/** 1284 is "1,284". */
export const count = (number: number): string => numbers.format(number);

/** "1 account", "2 accounts". Only for the reference of the API, which is in English. */
export const plural = (number: number, one: string, many = `${one}s`): string =>
  `${count(number)} ${number === 1 ? one : many}`;

/** "1.5 kB", in powers of 1,000 and rounded as the server does it. */
export function size(bytes: number): string {
  let power = 0;
  while (bytes / 1000 ** power >= 999.95 && power < UNITS.length - 1) power++;

  return (bytes / 1000 ** power).toLocaleString(locale, {
    style: 'unit',
    unit: UNITS[power],
    unitDisplay: power ? 'short' : 'long',
    maximumFractionDigits: 1,
  });
}

const formatOf =
  (options: Intl.DateTimeFormatOptions) =>
  (at: Time): string =>
    dateFormat(options).format(new Date(at));

/** "08:41:07" */
export const clock = formatOf({ timeStyle: 'medium' });

/** "08:41" */
export const hour = formatOf({ timeStyle: 'short' });

/** "17 Dec 2026" */
export const day = formatOf({ day: 'numeric', month: 'short', year: 'numeric' });

/** "17 Dec" */
export const dayOfYear = formatOf({ day: 'numeric', month: 'short' });

/** "Thu" */
export const shortWeekday = formatOf({ weekday: 'short' });

/** "17 Dec 2026, 08:41", or nothing. */
export const dateTime = (at?: Time | null): string =>
  at ? dateFormat({ dateStyle: 'medium', timeStyle: 'short' }).format(new Date(at)) : '';

export const isToday = (at: Time): boolean => new Date(at).toDateString() === new Date().toDateString();
export const isThisYear = (at: Time): boolean => new Date(at).getFullYear() === new Date().getFullYear();

/** The time if it is today, with the day if it is this year, else the date. */
export function shortTime(at?: Time | null): string {
  if (!at) return '';
  if (isToday(at)) return hour(at);
  return isThisYear(at) ? `${dayOfYear(at)}, ${hour(at)}` : day(at);
}

/** "Tue 5 Jan, 08:00" */
export function timeText(at: Time): string {
  const date = dateFormat({
    weekday: 'short',
    day: 'numeric',
    month: 'short',
    year: isThisYear(at) ? undefined : 'numeric',
  });
  return `${date.format(new Date(at))}, ${hour(at)}`;
}

/** Names in a row. Those with a comma, such as "Lee, Ann", must not read as two. */
export const nameList = (names: string[]): string => names.join(names.some((name) => name.includes(',')) ? '; ' : ', ');

/** With a capital letter, unless it begins with an address or a host name. */
export const capital = (text: string): string =>
  text.replace(/^[a-z](?=[a-z]*([ ,:]|$))/, (letter) => letter.toUpperCase());

/** A text of the server with local times, and without its hints for the shell, which look like " (`domain add`)". */
export const phrase = (text: string): string =>
  capital(text)
    .replace(/ \(`[^`]*`\)/g, '')
    .replace(/(?<!such as )\b\d{4}-\d\d-\d\dT[\d:.]{8,}Z/g, (time) => (Date.parse(time) ? dateTime(time) : time));

/** The same with a full stop. */
export const sentence = (text: string): string => phrase(text).replace(/[^.?!。？؟]$/, '$&.');

/** As one argument of a POSIX shell, so that a copied command does only what it shows. */
export const quoted = (word: string): string =>
  /^[\w@.,:/+=-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;

/** Without the characters that reverse or hide the text after them, as in "fdp.exe". */
export const withoutControls = (text: string): string => text.replace(/[\p{Cc}\u202a-\u202e\u2066-\u2069]/gu, '');

/** The server calls a user of its machine "uid 0" if it could not look up the name. */
export function userName(name: string): string {
  if (name === 'uid 0') return 'root';

  const id = /^uid (\d+)$/.exec(name)?.[1];
  return id ? t('system user {id}', { id }) : name;
}
