// What the views of the calendar draw: events, tasks that are due, and the times at which colleagues are busy.
import type { Row } from '../shared/api';
import { addDays } from '../shared/days';
import { t } from '../shared/language';
import { ANSWERED, clockSpan, type EventRow, keyOf, type Span } from './events';
import { canWrite, type Collection, colourOf, titleOf } from './items';

/** The parameter `id` while the tasks are beside the calendar. */
export const TASKS = 'tasks';

const COLLEAGUE_COLOURS = ['#d9822b', '#3b78d8', '#d0508f', '#5a9e3a', '#8e5bd0'];

export interface Entry extends Span {
  key: string;
  kind: 'event' | 'task' | 'busy';
  title: string;
  colour: string;
  location?: string | null;
  /** "cancelled", or an answer other than "accepted". */
  state?: string;
  isMovable?: boolean;
}

export const colleagueColour = (index: number): string => COLLEAGUE_COLOURS[index % COLLEAGUE_COLOURS.length];

/** The parameter `id` that a click on it sets. */
export const targetOf = ({ kind, key }: Entry): string => (kind === 'task' ? TASKS : key);

/** What its look says, for those who do not see it. */
export function stateName({ kind, state = '' }: Entry): string | undefined {
  if (kind === 'task') return t('Task');
  if (kind === 'busy') return t('Busy');
  return state === 'cancelled' ? t('Cancelled') : ANSWERED[state];
}

export function eventEntry(event: EventRow, calendar?: Collection): Entry {
  const { answer, cancelled, location } = event;
  const state = cancelled ? 'cancelled' : answer && answer !== 'accepted' ? answer : undefined;

  // Only its organizer can move an invitation.
  const isMovable = canWrite(calendar) && !answer;
  return {
    ...clockSpan(event),
    key: keyOf(event),
    kind: 'event',
    title: titleOf(event),
    colour: colourOf(calendar),
    location,
    state,
    isMovable,
  };
}

export function taskEntries(tasks: Row<'task_list'>[], { start, end }: Span): Entry[] {
  return tasks.flatMap((task) => {
    const day = task.due?.slice(0, 10);
    if (!day || day < start || day >= end) return [];
    return {
      key: `task-${task.id}`,
      kind: 'task',
      title: titleOf(task),
      colour: 'var(--border)',
      start: day,
      end: addDays(day, 1),
    };
  });
}

export function busyEntries(colleagues: Row<'event_busy'>[]): Entry[] {
  return colleagues.flatMap(({ attendee, busy }, index) =>
    busy.map((span): Entry => ({
      ...clockSpan(span),
      key: `busy-${attendee}-${span.start}`,
      kind: 'busy',
      title: attendee,
      colour: colleagueColour(index),
    })),
  );
}
