// Days ("2027-03-01") and times ("2027-03-01T09:30") on the clock of the browser, as texts: they sort, and fit the fields of forms.
import { dateFormat } from './format';
import { region } from './language';
import { weekOf } from './regions';

export const ZONE = Intl.DateTimeFormat().resolvedOptions().timeZone;
export const DAY_MINUTES = 24 * 60;

/** Computing in UTC makes every day as long as the next. An offset is ignored. */
const parse = (time: string): Date => new Date(`${time.slice(0, 10)}T${time.slice(11, 16) || '00:00'}Z`);

export const addMinutes = (time: string, minutes: number): string =>
  new Date(parse(time).getTime() + minutes * 60_000).toISOString().slice(0, 16);

export const minutesBetween = (from: string, to: string): number =>
  (parse(to).getTime() - parse(from).getTime()) / 60_000;

export const addDays = (day: string, days: number): string => addMinutes(day, days * DAY_MINUTES).slice(0, 10);

/** The first day of the month that is so many months later. */
export function addMonths(day: string, months: number): string {
  const date = parse(day);
  date.setUTCMonth(date.getUTCMonth() + months, 1);
  return date.toISOString().slice(0, 10);
}

/** 0 is Sunday, as for `firstDay`. */
export const startOfWeek = (day: string, firstDay: number): string =>
  addDays(day, -((parse(day).getUTCDay() - firstDay + 7) % 7));

const WEEK = weekOf(region);

/** With which day the week begins in the user's region. */
export const usualFirstDay = (): number => WEEK.firstDay;

/** Whether most people in the user's region have this day off. */
export const isWeekend = (date: Date): boolean => WEEK.weekend.includes(date.getDay());

export const daysFrom = (first: string, length: number): string[] =>
  Array.from({ length }, (_, index) => addDays(first, index));

export const localTime = (date: Date): string =>
  new Date(date.getTime() - date.getTimezoneOffset() * 60_000).toISOString().slice(0, 16);
export const now = (): string => localTime(new Date());
export const today = (): string => now().slice(0, 10);

/** Midnight in the zone of the browser. */
export const startOf = (day: string): Date => new Date(`${day}T00:00`);

export const isDay = (text: string): boolean => /^[1-8]\d{3}-\d\d-\d\d$/.test(text) && !isNaN(parse(text).getTime());

/** As JMAP writes it, without fractions of a second. */
export const utcDate = (date: Date): string => date.toISOString().replace(/\.\d+/, '');

const formatOf =
  (options: Intl.DateTimeFormatOptions) =>
  (time: string): string =>
    dateFormat({ timeZone: 'UTC', ...options }).format(parse(time));

export const hourOf = formatOf({ timeStyle: 'short' });
export const dayNumber = formatOf({ day: 'numeric' });
export const monthName = formatOf({ month: 'long', year: 'numeric' });
export const weekday = formatOf({ weekday: 'long' });
export const weekdayLetter = formatOf({ weekday: 'narrow' });
export const dayName = formatOf({ dateStyle: 'long' });
export const longDayName = formatOf({ dateStyle: 'full' });

export const rangeName = (from: string, to: string, options: Intl.DateTimeFormatOptions): string =>
  dateFormat({ timeZone: 'UTC', ...options }).formatRange(parse(from), parse(to > from ? to : from));
