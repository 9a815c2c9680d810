// In the editor: when the attendees are busy on the day of the event, and the next time at which all are free.
import { useLayoutEffect, useState } from 'preact/hooks';
import type { Row } from '../shared/api';
import { classes } from '../shared/classes';
import { addDays, addMinutes, DAY_MINUTES, daysFrom, hourOf, isWeekend, minutesBetween, startOf } from '../shared/days';
import { isRightToLeft, t } from '../shared/language';
import { useWholeList } from '../shared/live';
import { Failure } from '../shared/parts';
import { user } from '../shared/session';
import { clockSpan, freeBusyAddress, hoursName, isAllDay, type Span } from './events';

/** The server answers for no more at once. */
const MOST_PEOPLE = 50;
const TYPING_MS = 300;
const SEARCHED_DAYS = 14;
const WORK = { from: 8 * 60, to: 18 * 60 };
const STEP_MINUTES = 30;

type Person = Omit<Row<'event_busy'>, 'busy'> & { busy: Span[]; own?: Span };

/** The event as those have it who are invited already. */
export interface Saved extends Span {
  attendees: string[];
}

const withTime = (day: string): string => addMinutes(day, 0);
const overlaps = (a: Span, b: Span): boolean => a.start < b.end && b.start < a.end;

/** An event is not in its own way. The server joins busy times, so what else is within its time is not known. */
function withoutSaved(person: Row<'event_busy'>, saved?: Saved): Person {
  const busy = person.busy.map(clockSpan);
  if (!saved || ![user.address, ...saved.attendees].includes(person.attendee)) return { ...person, busy };

  const own = { start: withTime(saved.start), end: withTime(saved.end) };
  const rest = (span: Span): Span[] =>
    overlaps(span, own)
      ? [
          { start: span.start, end: own.start },
          { start: own.end, end: span.end },
        ]
      : [span];
  return { ...person, own, busy: busy.flatMap(rest).filter(({ start, end }) => start < end) };
}

/** In the working hours of the region's working days. */
function nextFreeStart(people: Person[], { start, end }: Span): string | undefined {
  const length = minutesBetween(start, end);
  const busy = people.flatMap((person) => person.busy);

  for (const day of daysFrom(start.slice(0, 10), SEARCHED_DAYS).filter((day) => !isWeekend(startOf(day)))) {
    for (let minute = WORK.from; minute + length <= WORK.to; minute += STEP_MINUTES) {
      const slot = { start: addMinutes(day, minute), end: addMinutes(day, minute + length) };
      if (slot.start > start && !busy.some((other) => overlaps(other, slot))) return slot.start;
    }
  }
}

function verdict({ known, busy, own }: Person, wanted: Span): { text: string; isBusy?: boolean } {
  if (!known) return { text: t('Availability unknown') };

  const clash = busy.find((span) => overlaps(span, wanted));
  if (clash) return { text: t('Busy {hours}', { hours: hoursName(clash) }), isBusy: true };
  return { text: own && overlaps(own, wanted) ? t('In this event') : t('Free') };
}

/** The addresses, once they have not changed for a moment. */
function useSettled(addresses: string[]): string[] {
  const [settled, setSettled] = useState(addresses);
  useLayoutEffect(() => {
    const timer = setTimeout(() => setSettled(addresses), TYPING_MS);
    return () => clearTimeout(timer);
  }, [String(addresses)]);
  return settled;
}

interface Props {
  attendees: string[];
  /** On the clock of the zone. */
  span: Span;
  zone: string;
  saved?: Saved;
  moveTo: (start: string) => void;
}

export function Availability({ attendees, span, zone, saved, moveTo }: Props) {
  const wanted = { start: withTime(span.start), end: withTime(span.end) };
  const day = span.start.slice(0, 10);
  const addresses = useSettled([...new Set([user.address ?? '', ...attendees])].slice(0, MOST_PEOPLE));
  const list = useWholeList<'event_busy'>(
    freeBusyAddress(addresses, { start: day, end: addDays(day, SEARCHED_DAYS) }, zone),
  );
  const people = addresses.map((_, index) => list.data && withoutSaved(list.data[index], saved));

  // The working hours, and more if the event needs them.
  const from = Math.min(WORK.from, Math.floor(minutesBetween(day, wanted.start) / 240) * 240);
  const to = Math.min(DAY_MINUTES, Math.max(20 * 60, Math.ceil(minutesBetween(day, wanted.end) / 240) * 240));
  const share = (time: string): number => Math.min(1, Math.max(0, (minutesBetween(day, time) - from) / (to - from)));
  const bar = (part: Span, kind: string) =>
    share(part.end) > share(part.start) && (
      <i class={kind} style={{ '--from': share(part.start), '--to': share(part.end) }} />
    );

  function onClick({ currentTarget, clientX }: MouseEvent): void {
    const { left, right, width } = (currentTarget as Element).getBoundingClientRect();
    const minute = from + ((isRightToLeft ? right - clientX : clientX - left) / width) * (to - from);
    if (!isAllDay(span)) moveTo(addMinutes(day, Math.floor(minute / STEP_MINUTES) * STEP_MINUTES));
  }

  const next =
    list.data &&
    nextFreeStart(
      people.flatMap((person) => person ?? []),
      wanted,
    );

  const row = (address: string, index: number) => {
    const person = people[index];
    const { text, isBusy } = person ? verdict(person, wanted) : { text: '', isBusy: false };
    return (
      <li key={address}>
        <bdi class="truncate">{index ? address : t('You')}</bdi>{' '}
        <span class={classes('track', person?.known === false && 'unknown')} onClick={onClick}>
          {person?.busy.map((part) => bar(part, 'taken'))}
          {bar(wanted, 'wanted')}
        </span>
        <span class={isBusy ? 'warning' : 'secondary'}>{text}</span>
      </li>
    );
  };

  return (
    <div class="availability" style={{ '--hours': (to - from) / 60 }} aria-busy={!list.data && !list.error}>
      <Failure error={list.error} />
      <ul aria-label={t('Who is free')} aria-live="polite">
        <li aria-hidden="true">
          <span />
          <span class="scale">
            {[0, 1, 2, 3].map((part) => (
              <time>{hourOf(addMinutes(day, from + (part * (to - from)) / 4))}</time>
            ))}
          </span>
        </li>
        {addresses.map(row)}
      </ul>
      {!isAllDay(span) && (
        <button type="button" class="bare" aria-disabled={!next} onClick={() => next && moveTo(next)}>
          {list.data && !next
            ? t('No time suits everybody in the next two weeks')
            : t('Next time that suits everybody')}
        </button>
      )}
    </div>
  );
}
