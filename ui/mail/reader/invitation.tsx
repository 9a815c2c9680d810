// The event in a message: an invitation to answer, or a ticket to add to the calendar.
import { useState } from 'preact/hooks';
import type { NotedAnswer } from '../../calendar/answer-form';
import { ruleName } from '../../calendar/rules';
import { call, request, set } from '../../jmap/client';
import { refusalWords } from '../../jmap/refusal-words';
import type { BodyPart, Invitation as Event, InvitationTime, Patch } from '../../jmap/types';
import { dateFormat } from '../../shared/format';
import { Icon } from '../../shared/icons';
import { t } from '../../shared/language';
import { lazy, useLoaded } from '../../shared/lazy';
import { withLinks } from '../../shared/links';
import { facts, Failure } from '../../shared/parts';
import { isLoggedIn } from '../../shared/session';
import { attempt, toast } from '../../shared/toast';
import { nameOf } from '../address';
import { account, own } from '../state';
import { isContainer } from './attachments';
import { firstNames } from './delivery';
import { isJunk } from './images';
import { Proposal } from './invitation-proposal';
import { Standing } from './invitation-standing';
import type { Opened } from './origin';

const DayAgenda = lazy(() => import('../../calendar/agenda'));
const AnswerForm = lazy(async () => ({ default: (await import('../../calendar/answer-form')).AnswerForm }));

const ANSWERS = { accepted: t('Accept'), tentative: t('Maybe'), declined: t('Decline') };
const STATES: Record<string, string> = { accepted: t('Accepted'), tentative: t('Maybe'), declined: t('Declined') };
const KINDS: Record<string, string> = {
  request: t('Invitation'),
  cancel: t('Cancelled'),
  reply: t('Answer to an invitation'),
  counter: t('Proposal of another time'),
  declinecounter: t('Proposal declined'),
};
const LISTED_ATTENDEES = 12;

const isCalendar = ({ type, name }: BodyPart): boolean =>
  /^(text\/calendar|application\/ics)$/.test(type) || /\.ics$/i.test(name ?? '');

/** "Tue, 5 Jan 2027, 09:00 – 10:00" in the zone of the browser. The end of whole days is the day after the last. */
function period({ start, end, isAllDay }: InvitationTime): string | null {
  const first = Date.parse(start);
  const last = Date.parse(end) - (isAllDay ? 1 : 0);
  if (isNaN(first)) return null;

  const clock: Intl.DateTimeFormatOptions = isAllDay ? { timeZone: 'UTC' } : { hour: '2-digit', minute: '2-digit' };
  return dateFormat({ weekday: 'short', day: 'numeric', month: 'short', year: 'numeric', ...clock }).formatRange(
    first,
    last > first ? last : first,
  );
}

/** The facts about time. A proposal stands beside the time that the calendar has. */
function timesOf(event: Event): Record<string, string | null> {
  const { kind, isRecurring, repeat, stored, ownProposal } = event;
  const time = period(event);
  if (kind === 'counter') return { [t('Proposed time')]: time, [t('In your calendar')]: stored && period(stored) };
  if (kind === 'declinecounter')
    return { [t('Your proposal')]: ownProposal && period(ownProposal), [t('When')]: stored ? period(stored) : null };

  const differs = stored && event.obstacle && period(stored) !== time;
  const proposed = ownProposal?.isDeclined ? t('Proposal declined') : t('Your proposal');
  return {
    [t('When')]: time && isRecurring && !repeat ? t('{time}, repeats', { time }) : time,
    [t('In your calendar')]: differs ? period(stored) : null,
    [proposed]: ownProposal && period(ownProposal),
  };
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
        reason: refusalWords(refused),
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

export function Invitation({ email, content }: Opened) {
  const first = useLoaded(
    () =>
      account === own &&
      content.attachments.some((part) => isCalendar(part) || isContainer(part)) &&
      call('Email/getInvitation', { id: email.id }),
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

  // The card shows a warning above the answers, so an answer confirms the message.
  const overrule = event.obstacle === 'otherSender' || event.obstacle === 'newOrganizer';

  async function answer({ answer: status, comment, start, end }: NotedAnswer): Promise<void> {
    const { invitation, isSent } = await call('Email/answerInvitation', {
      id: email.id,
      status,
      comment,
      proposedStart: start,
      proposedEnd: end,
      overrule,
    });
    setAnswered(invitation);
    toast({
      text: isSent
        ? t('Your answer was sent to {name}.', { name: nameOf(event?.organizer) })
        : t('Your answer is in your calendar, but no mail was sent to the organizer.'),
    });
  }

  async function enter(): Promise<void> {
    setAnswered((await call('Email/enterInvitation', { id: email.id })).invitation);
    toast({ text: t('Your calendar was updated.') });
  }

  const isUsable = event.kind in KINDS && !isJunk(email);
  const canAnswer = isUsable && event.canAnswer;
  const needsDecision = canAnswer || (isUsable && event.proposal === 'open');
  return (
    <div class="invitation" role="group" aria-label={t('Event')}>
      <h2>
        <Icon name="calendar" />
        <span>
          {KINDS[event.kind] ?? t('Event')}: <bdi>{event.title || t('No title')}</bdi>
        </span>
      </h2>
      {facts({
        ...timesOf(event),
        [t('Repeats')]: event.repeat && ruleName(event.repeat),
        [t('Location')]: event.location && withLinks(event.location),
        [t('Organizer')]: event.organizer && nameOf(event.organizer),
        [t('Attendees')]: attendeesOf(event),
        [t('Note')]: event.comment && <bdi class="note">{event.comment}</bdi>,
      })}
      {isUsable && <Standing event={event} email={email} content={content} enter={enter} />}
      {needsDecision && isLoggedIn() && period(event) && (
        <DayAgenda start={event.start} end={event.end} title={event.title ?? ''} storedStart={event.stored?.start} />
      )}
      {isUsable && <Proposal id={email.id} event={event} show={setAnswered} />}
      {canAnswer && (
        <div class="choice" role="group" aria-label={t('Your answer')}>
          {Object.entries(ANSWERS).map(([status, label]) => (
            <button
              aria-pressed={event.status === status}
              onClick={() => event.status === status || attempt(() => answer({ answer: status }))}
            >
              {label}
            </button>
          ))}
        </div>
      )}
      {canAnswer && (
        <AnswerForm
          title={event.title || t('No title')}
          answer={event.status}
          time={event.canPropose ? event : undefined}
          text={
            event.isRecurring ? t('To propose another time, open one event of the series in the calendar.') : undefined
          }
          send={answer}
        />
      )}
      {!(event.kind in KINDS) && !isJunk(email) && (
        <button onClick={() => attempt(() => addToCalendar(content.attachments.filter(isCalendar)))}>
          {t('Add to calendar')}
        </button>
      )}
    </div>
  );
}
