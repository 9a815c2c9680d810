// The part of the form of an event that says how it repeats.
import { addDays, DAY_MINUTES, isDay, minutesBetween, startOfWeek } from '../shared/days';
import type { Field, Values } from '../shared/form';
import { t } from '../shared/language';
import { DAY_CODES, daysName, inOrder, parseRule, type Rule, ruleName, weekdayName, WORKDAYS } from './rules';

const USUAL_RULES = [
  'FREQ=DAILY',
  `FREQ=WEEKLY;BYDAY=${WORKDAYS}`,
  'FREQ=WEEKLY',
  'FREQ=WEEKLY;INTERVAL=2',
  'FREQ=MONTHLY',
  'FREQ=YEARLY',
];
const CUSTOM = 'custom';

export type Repetition = {
  /** A whole rule without its end, or `CUSTOM` for the next four. */
  repeat?: string;
  interval?: string;
  frequency?: string;
  weekdays?: string[];
  /** A key of `daysOfMonth`. */
  day_of_month?: string;
  until?: string;
  count?: string;
};

const codeOf = (day: string): string => DAY_CODES[minutesBetween(startOfWeek(day, 1), day) / DAY_MINUTES];

const firstDayOf = ({ all_day, first_day, start }: Values): string =>
  ((all_day ? first_day : start) as string | undefined)?.slice(0, 10) ?? '';

const textOf = (rule: Rule): string =>
  Object.entries(rule)
    .flatMap(([name, value]) => (value ? `${name}=${value}` : []))
    .join(';');

/** The ways in which a day can return each month. */
function daysOfMonth(day: string): Record<string, Rule> {
  const number = Number(day.slice(8));
  const endsWithin = (days: number): boolean => addDays(day, days).slice(0, 7) !== day.slice(0, 7);
  return {
    date: { BYMONTHDAY: String(number) },
    ...(number <= 28 && { nth: { BYDAY: `${Math.ceil(number / 7)}${codeOf(day)}` } }),
    ...(endsWithin(7) && { last: { BYDAY: `-1${codeOf(day)}` } }),
    ...(endsWithin(1) && { end: { BYMONTHDAY: '-1' } }),
  };
}

function customRule({ frequency, interval, weekdays = [], day_of_month = 'date' }: Repetition, day: string): Rule {
  const rule = { FREQ: frequency, INTERVAL: Number(interval) > 1 ? String(Number(interval)) : undefined };
  if (frequency === 'DAILY') return rule;
  if (frequency === 'WEEKLY') return { ...rule, BYDAY: inOrder(weekdays) };

  const days = daysOfMonth(day);
  return {
    ...rule,
    BYMONTH: frequency === 'YEARLY' ? String(Number(day.slice(5, 7))) : undefined,
    ...(days[day_of_month] ?? days.date),
  };
}

/** The rule for a series that begins on this day. */
export function ruleOf(repetition: Repetition, day: string): string {
  const { repeat, until, count } = repetition;
  if (!repeat) return '';
  return textOf({
    ...(repeat === CUSTOM ? customRule(repetition, day) : parseRule(repeat)),
    COUNT: until ? undefined : count,
  });
}

/** A series always includes its first day, so that must be one of the chosen weekdays. */
export function daysToFirst(rule: string, day: string): number {
  const { FREQ, BYDAY } = parseRule(rule);
  return FREQ === 'WEEKLY' && BYDAY ? DAY_CODES.findIndex((_, days) => BYDAY.includes(codeOf(addDays(day, days)))) : 0;
}

/** A series on one weekday follows its start to another. */
export const movedWeekday = ({ weekdays }: Repetition, day: string): Repetition =>
  weekdays?.length === 1 ? { weekdays: [codeOf(day)] } : {};

/** A rule that the fields cannot express becomes a choice of its own, and stays as it is. */
export function repetitionOf(text: string, day: string): Repetition {
  const { COUNT: count, WKST, ...rule } = parseRule(text);
  const { FREQ: frequency = 'WEEKLY', INTERVAL: interval = '1', BYDAY, BYMONTHDAY } = rule;
  const ways = Object.entries(daysOfMonth(day));
  const custom = {
    frequency,
    interval,
    count,
    weekdays: frequency === 'WEEKLY' && BYDAY ? BYDAY.split(',') : [codeOf(day)],
    day_of_month: ways.find(([, way]) => way.BYDAY === BYDAY && way.BYMONTHDAY === BYMONTHDAY)?.[0] ?? 'date',
  };
  if (!text || USUAL_RULES.includes(textOf(rule))) return { ...custom, repeat: textOf(rule) };

  const rebuilt = customRule(custom, day);
  const needsWeekStart =
    interval !== '1' && custom.weekdays.length > 1 && WKST && WKST !== 'MO' && BYDAY?.includes('SU');
  const fits =
    /DAILY|WEEKLY|MONTHLY|YEARLY/.test(frequency) &&
    Object.entries(rule).every(([name, value]) => rebuilt[name] === value);
  return { ...custom, repeat: fits && !needsWeekStart ? CUSTOM : textOf({ ...rule, WKST }) };
}

const dayOfMonthControl: Field['control'] = (value, set, values) => {
  const day = firstDayOf(values);
  return (
    <select id="field-day_of_month" onInput={({ currentTarget }) => set(currentTarget.value)}>
      {Object.entries(isDay(day) ? daysOfMonth(day) : {}).map(([key, rule]) => (
        <option key={key} value={key} selected={key === value}>
          {daysName(rule)}
        </option>
      ))}
    </select>
  );
};

export function repeatFields(first: Repetition): Field[] {
  const rules = [...new Set([...USUAL_RULES, first.repeat ?? ''])].filter((rule) => rule.includes('='));
  const isCustom = ({ repeat }: Values): boolean => repeat === CUSTOM;

  return [
    {
      name: 'repeat',
      label: t('Repeat'),
      options: [['', t('Never')], ...rules.map((rule) => [rule, ruleName(rule)]), [CUSTOM, t('Custom')]],
      isOptional: true,
      isHalf: true,
    },
    {
      name: 'interval',
      label: t('Interval'),
      type: 'number',
      attributes: { min: 1, max: 999 },
      isHalf: true,
      when: isCustom,
    },
    {
      name: 'frequency',
      label: t('Unit'),
      options: [
        ['DAILY', t('Days')],
        ['WEEKLY', t('Weeks')],
        ['MONTHLY', t('Months')],
        ['YEARLY', t('Years')],
      ],
      isHalf: true,
      when: isCustom,
    },
    {
      name: 'weekdays',
      label: t('Days of the week'),
      type: 'several',
      options: DAY_CODES.map((code) => [code, weekdayName(code)]),
      when: (values) => isCustom(values) && values.frequency === 'WEEKLY',
    },
    {
      name: 'day_of_month',
      label: t('Day of the month'),
      control: dayOfMonthControl,
      when: (values) => isCustom(values) && (values.frequency === 'MONTHLY' || values.frequency === 'YEARLY'),
    },
    {
      name: 'until',
      label: t('Until'),
      type: 'date',
      isOptional: true,
      isHalf: true,
      when: ({ repeat }) => repeat,
      also: () => ({ count: '' }),
    },
    {
      name: 'count',
      label: t('Number of events'),
      type: 'number',
      attributes: { min: 1, max: 9999 },
      isOptional: true,
      isHalf: true,
      when: ({ repeat }) => repeat,
      also: () => ({ until: '' }),
    },
  ];
}
