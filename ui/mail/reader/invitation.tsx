// The event in a message: an invitation to answer, or a ticket to add to the calendar.
import { useState } from 'preact/hooks';
import { ruleName } from '../../calendar/rules';
import { call, request, set } from '../../jmap/client';
import type { BodyPart, Invitation as Event, Patch } from '../../jmap/types';
import { dateFormat } from '../../shared/format';
import { Icon } from '../../shared/icons';
import { t } from '../../shared/language';
import { lazy, useLoaded } from '../../shared/lazy';
import { withLinks } from '../../shared/links';
import { facts, Failure, Notice } from '../../shared/parts';
import { isLoggedIn } from '../../shared/session';
import { attempt, toast } from '../../shared/toast';
import { nameOf } from '../address';
import { account, own } from '../state';
import { firstNames } from './delivery';
import { isJunk } from './images';
import type { Opened } from './origin';

const DayAgenda = lazy(() => import('../../calendar/agenda'));

const ANSWERS = { accepted: t('Accept'), tentative: t('Maybe'), declined: t('Decline') };
const STATES: Record<string, string> = { accepted: t('Accepted'), tentative: t('Maybe'), declined: t('Declined') };
const KINDS: Record<string, string> = {
  request: t('Invitation'),
  cancel: t('Cancelled'),
  reply: t('Answer to an invitation'),
};
const LISTED_ATTENDEES = 12;

const isCalendar = ({ type, name }: BodyPart): boolean =>
  /^(text\/calendar|application\/ics)$/.test(type) || /\.ics$/i.test(name ?? '');

/** "Tue, 5 Jan 2027, 09:00 – 10:00" in the zone of the browser. The end of whole days is the day after the last. */
function period({ start, end, isAllDay, isRecurring, repeat }: Event): string | null {
  const first = Date.parse(start);
  const last = Date.parse(end) - (isAllDay ? 1 : 0);
  if (isNaN(first)) return null;

  const clock: Intl.DateTimeFormatOptions = isAllDay ? { timeZone: 'UTC' } : { hour: '2-digit', minute: '2-digit' };
  const time = dateFormat({ weekday: 'short', day: 'numeric', month: 'short', year: 'numeric', ...clock }).formatRange(
    first,
    last > first ? last : first,
  );
  return isRecurring && !repeat ? t('{time}, repeats', { time }) : time;
}

const attendeesOf = ({ attendees }: Event): string =>
  firstNames(
    attendees.map((one) => nameOf(one) + (STATES[one.status] ? ` (${STATES[one.status]})` : '')),
    LISTED_ATTENDEES,
  );

/** Copies the events of files, such as the tickets of a journey, into the default calendar. Nobody is told. */
async function addToCalendar(files: BodyPart[]): Promise<void> {
  const [{ list }, { parsed }] = await request([
    ['Calendar/get', {}],
    ['CalendarEvent/parse', { blobIds: files.map(({ blobId }) => blobId) }],
  ]);
  const calendar = list.find(({ isDefault }) => isDefault) ?? list[0];
  const events = Object.values(parsed ?? {}).flat();
  if (!calendar) throw new Error(t('You have no calendar.'));
  if (!events.length) throw new Error(t('The file has no event that can be read.'));

  // Properties that are null belong to the server, and a stored event has no method.
  const copy = (event: Patch): Patch =>
    Object.fromEntries(
      Object.entries({ ...event, method: null, calendarIds: { [calendar.id]: true } }).filter(
        ([, value]) => value !== null,
      ),
    );
  const { created, notCreated } = await call('CalendarEvent/set', {
    create: Object.fromEntries(events.map((event, index) => [`e${index}`, copy(event)])),
  });

  const ids = Object.values(created ?? {}).map(({ id }) => id);
  const refused = Object.values(notCreated ?? {}).find(({ type }) => type !== 'alreadyExists');
  if (refused)
    throw new Error(
      t('{count, number} of {total, number} events were added: {reason}', {
        count: ids.length,
        total: events.length,
        reason: refused.description ?? refused.type,
      }),
    );
  if (!ids.length) return toast({ text: t('This is in your calendar already.') });

  const undo = (): Promise<void> =>
    set('CalendarEvent', { destroy: ids }).then(() => toast({ text: t('Removed from your calendar.') }));
  toast({
    text: t('{count, plural, one {Added} other {# events added}} to {calendar}.', {
      count: ids.length,
      calendar: calendar.name,
    }),
    undo,
  });
}

/** Says when the calendar does not have what the message says. */
function Standing({
  event: { calendar, method, reason },
  sender,
  enter,
}: {
  event: Event;
  sender: string;
  enter: () => Promise<void>;
}) {
  if (calendar === 'entered') return null;
  if (calendar === 'absent')
    return (
      <p class="muted">
        {method === 'request'
          ? t('It will be in your calendar when you answer.')
          : t('This event is not in your calendar.')}
      </p>
    );
  if (calendar === 'notApplicable')
    return (
      <Notice>
        <span title={reason ?? ''}>{t('Your calendar differs from this message, which may be out of date.')}</span>
      </Notice>
    );

  return (
    <>
      <Notice level="warning">
        {calendar === 'otherSender'
          ? t(
              'This was not entered in your calendar, because it comes from {sender}. Enter it only if this sender may change the event.',
              { sender },
            )
          : t('This was not entered in your calendar. Enter it only if you trust the message.')}
      </Notice>
      <button onClick={() => attempt(enter)}>{t('Enter in calendar')}</button>
    </>
  );
}

export function Invitation({ email, content }: Opened) {
  const first = useLoaded(
    () => account === own && content.attachments.some(isCalendar) && call('Email/getInvitation', { id: email.id }),
    [email.id],
  );
  const [answered, setAnswered] = useState<Event | null>(null);

  const event = answered ?? first.data?.invitation;
  if (!event)
    return (
      <Failure
        error={first.error && new Error(t('The invitation cannot be shown: {reason}', { reason: first.error.message }))}
      />
    );

  async function answer(status: string): Promise<void> {
    const { invitation, isSent } = await call('Email/answerInvitation', { id: email.id, status });
    setAnswered(invitation);
    toast({
      text: isSent
        ? t('Your answer was sent to {name}.', { name: nameOf(event?.organizer) })
        : t('Your answer is in your calendar, but no mail was sent to the organizer.'),
    });
  }

  async function enter(): Promise<void> {
    setAnswered((await call('Email/enterInvitation', { id: email.id })).invitation);
    toast({ text: t('Entered in your calendar.') });
  }

  const canAnswer = event.method === 'request' && !isJunk(email) && event.calendar !== 'otherSender';
  return (
    <div class="invitation" role="group" aria-label={t('Event')}>
      <h2>
        <Icon name="calendar" />
        <span>
          {KINDS[event.method] ?? t('Event')}: <bdi>{event.title || t('No title')}</bdi>
        </span>
      </h2>
      {facts({
        [t('When')]: period(event),
        [t('Repeats')]: event.repeat && ruleName(event.repeat),
        [t('Location')]: event.location && withLinks(event.location),
        [t('Organizer')]: event.organizer && nameOf(event.organizer),
        [t('Attendees')]: attendeesOf(event),
      })}
      {event.method in KINDS && !isJunk(email) && (
        <Standing event={event} sender={email.from?.[0]?.email ?? ''} enter={enter} />
      )}
      {canAnswer && isLoggedIn() && period(event) && (
        <DayAgenda start={event.start} end={event.end} title={event.title ?? ''} />
      )}
      {canAnswer && (
        <div class="choice" role="group" aria-label={t('Your answer')}>
          {Object.entries(ANSWERS).map(([status, label]) => (
            <button
              aria-pressed={event.status === status}
              onClick={() => event.status === status || attempt(() => answer(status))}
            >
              {label}
            </button>
          ))}
        </div>
      )}
      {['publish', 'other'].includes(event.method) && !isJunk(email) && (
        <button onClick={() => attempt(() => addToCalendar(content.attachments.filter(isCalendar)))}>
          {t('Add to calendar')}
        </button>
      )}
    </div>
  );
}
