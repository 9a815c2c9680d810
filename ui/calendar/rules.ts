// Rules of repetition (RFC 5545 §3.3.10), and what they say in words.
import { addDays, dayName, rangeName, weekday } from '../shared/days';
import { locale, t } from '../shared/language';

export const DAY_CODES = ['MO', 'TU', 'WE', 'TH', 'FR', 'SA', 'SU'];
export const WORKDAYS = 'MO,TU,WE,TH,FR';
const A_MONDAY = '2024-01-01';

const SPOKEN_PARTS = ['FREQ', 'INTERVAL', 'COUNT', 'UNTIL', 'WKST', 'BYDAY', 'BYMONTHDAY', 'BYMONTH', 'BYSETPOS'];

/** By the names of its parts. */
export type Rule = Partial<Record<string, string>>;

export function parseRule(text: string): Rule {
  const parts = text
    .toUpperCase()
    .replaceAll(' ', '')
    .split(';')
    .map((part) => part.split('='));
  const rule = Object.fromEntries(parts.filter(([, value]) => value)) as Rule;

  // Outlook writes "the first Tuesday" so.
  if (rule.FREQ !== 'WEEKLY' && DAY_CODES.includes(rule.BYDAY ?? '') && Number(rule.BYSETPOS)) {
    rule.BYDAY = `${Number(rule.BYSETPOS)}${rule.BYDAY}`;
    delete rule.BYSETPOS;
  }
  if (rule.BYDAY && !/\d/.test(rule.BYDAY)) rule.BYDAY = inOrder(rule.BYDAY.split(','));
  if (rule.INTERVAL === '1') delete rule.INTERVAL;
  return rule;
}

export const inOrder = (codes: string[]): string => DAY_CODES.filter((code) => codes.includes(code)).join();

export const weekdayName = (code: string): string => weekday(addDays(A_MONDAY, DAY_CODES.indexOf(code)));

const listOf = (values: string, name: (value: string) => string): string =>
  new Intl.ListFormat(locale).format([...new Set(values.split(','))].map(name));

function intervalName({ FREQ, INTERVAL }: Rule): string {
  const count = Number(INTERVAL ?? 1);
  switch (FREQ) {
    case 'YEARLY':
      return t('{count, plural, one {Every year} other {Every # years}}', { count });
    case 'MONTHLY':
      return t('{count, plural, one {Every month} other {Every # months}}', { count });
    case 'WEEKLY':
      return t('{count, plural, one {Every week} other {Every # weeks}}', { count });
    case 'DAILY':
      return t('{count, plural, one {Every day} other {Every # days}}', { count });
    default:
      return t('Several times a day');
  }
}

function nthName(nth: number, day: string): string {
  if (nth === -1) return t('on the last {day}', { day });
  if (nth < 0) return t('on {day} number {nth, number} from the end', { day, nth: -nth });
  return t(
    'on {nth, select, 1 {the first {day}} 2 {the second {day}} 3 {the third {day}} 4 {the fourth {day}} other {{day} number {nth, number}}}',
    { nth, day },
  );
}

/** Which days of a week or a month. Null if there are no words for them. */
export function daysName({ BYDAY, BYMONTHDAY, BYSETPOS }: Rule): string | null {
  if (BYSETPOS) {
    // The 29th or 30th, or the last day of a shorter month.
    if (!BYDAY && BYSETPOS === '-1' && BYMONTHDAY?.startsWith('28,29'))
      return daysName({ BYMONTHDAY: BYMONTHDAY.slice(-2) });
    const kinds = { [WORKDAYS]: t('working day'), [DAY_CODES.join()]: t('day') };
    const kind = !BYMONTHDAY && kinds[BYDAY ?? ''];
    return kind ? listOf(BYSETPOS, (nth) => nthName(Number(nth), kind)) : null;
  }

  if (BYMONTHDAY && BYDAY) return null;
  if (BYMONTHDAY) {
    return listOf(BYMONTHDAY, (day) =>
      Number(day) < 0 ? nthName(Number(day), t('day')) : t('on day {day, number}', { day: Number(day) }),
    );
  }

  if (!BYDAY) return '';
  if (!/\d/.test(BYDAY)) return t('on {days}', { days: listOf(BYDAY, weekdayName) });
  return listOf(BYDAY, (day) =>
    parseInt(day) ? nthName(parseInt(day), weekdayName(day.slice(-2))) : t('on {days}', { days: weekdayName(day) }),
  );
}

function monthName(number: string): string {
  const day = `2024-${number.padStart(2, '0')}-01`;
  return /^(0?[1-9]|1[0-2])$/.test(number) ? rangeName(day, day, { month: 'long' }) : number;
}

function patternName(rule: Rule): string {
  const interval = intervalName(rule);
  const days = daysName(rule);
  if (days === null || Object.keys(rule).some((part) => !SPOKEN_PARTS.includes(part)))
    return t('{rule}, at certain times', { rule: interval });

  if (rule.BYMONTH)
    return t('{rule} {days} in {months}', { rule: interval, days, months: listOf(rule.BYMONTH, monthName) }).replace(
      / +/g,
      ' ',
    );
  if (rule.BYDAY === WORKDAYS && !rule.INTERVAL && !rule.BYSETPOS) return t('Monday to Friday');
  return `${interval} ${days}`.trim();
}

/** `until` is its last day. */
export function ruleName(text: string, until?: string | null): string {
  const rule = parseRule(text);
  const name = patternName(rule);
  if (until) return t('{rule} until {day}', { rule: name, day: dayName(until) });
  return rule.COUNT
    ? t('{rule}, {count, plural, one {once} other {# times}}', { rule: name, count: Number(rule.COUNT) })
    : name;
}
