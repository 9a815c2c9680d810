// The panel of one event: what is known of it, the answer to an invitation, and the ways to change it.
import { Action } from '../shared/action';
import { type Answer, get, request } from '../shared/api';
import { ZONE } from '../shared/days';
import type { Field, Texts } from '../shared/form';
import { t } from '../shared/language';
import { withLinks } from '../shared/links';
import { refresh, useData } from '../shared/live';
import { facts, Item, loaded, Notice, Panel, Section } from '../shared/parts';
import { select } from '../shared/route';
import { toast } from '../shared/toast';
import { AnswerForm, type NotedAnswer, proposalName } from './answer-form';
import { Attachments, Description, JoinButton } from './content';
import { duplicateEvent, editEvent } from './editor';
import { ANSWERED, detailsAddress, eventAddress, type EventDetails, hoursName, reminderName, spanName } from './events';
import { canWrite, type Collection, colourOf, LIVE, nameOf, remove, titleOf } from './items';
import { ruleName } from './rules';
import { clockIn, isKnownZone, secondZone } from './zones';

const ANSWERS = { accepted: t('Accept'), tentative: t('Maybe'), declined: t('Decline') };

/** Only the organizer can end a series. */
const canSplit = ({ answer, repeat_following }: EventDetails): boolean => !answer && Boolean(repeat_following);

function scopeField(event: EventDetails): Field {
  const following = canSplit(event) ? [['following', t('This and following events')]] : [];
  const options = [['', t('Only this event')], ...following, ['all', t('The whole series')]];
  return { name: 'scope', label: t('Apply to'), options, isOptional: true };
}

/** The hours of the event in a zone, if its clock differs from that of the browser. */
function hoursIn(zone: string | null | undefined, { start, end, all_day }: EventDetails): string | undefined {
  if (all_day || !zone || !isKnownZone(zone) || clockIn(start, zone) === clockIn(start, ZONE)) return;
  return `${zone.replaceAll('_', ' ')} (${hoursName({ start: clockIn(start, zone), end: clockIn(end, zone) })})`;
}

function Answers({ event }: { event: EventDetails }) {
  const { id, instance } = event;

  async function send(body: object): Promise<void> {
    const { reply_sent } = await request<Answer<'event_answer'>>('POST', `${eventAddress(id)}/answer`, body).finally(
      refresh,
    );
    toast({
      text: reply_sent
        ? t('Answer sent.')
        : t('Your answer is in your calendar, but no mail was sent to the organizer.'),
    });
  }

  const sendNoted = ({ answer, comment, start, end }: NotedAnswer): Promise<void> =>
    send({ answer, comment, instance, proposed_start: start, proposed_end: end });

  return (
    <div class="buttons">
      {Object.entries(ANSWERS).map(
        ([answer, label]) =>
          answer !== event.answer && (
            <Action
              key={answer}
              kind={answer === 'accepted' ? 'primary' : undefined}
              label={label}
              title={instance ? titleOf(event) : undefined}
              fields={[scopeField(event)]}
              run={({ scope }) => send({ answer, instance: scope ? undefined : instance })}
            />
          ),
      )}
      <AnswerForm
        title={titleOf(event)}
        answer={event.answer}
        time={{ start: event.start, end: event.end }}
        send={sendNoted}
      />
    </div>
  );
}

/** Whom a deletion tells. Undo cannot take that mail back, so the page asks first. */
function deletionText({ answer, attendees, cancelled }: EventDetails): string | undefined {
  if (cancelled || !attendees.length) return;
  return answer
    ? t('Unless the event is over, the organizer is told that you decline.')
    : t('Unless the event is over, the attendees get a cancellation.');
}

function Changes({ event }: { event: EventDetails }) {
  const { id, etag, instance, answer, repeat } = event;

  async function deleteEvent({ scope }: Texts): Promise<void> {
    const body = { etag, instance: scope === 'all' ? undefined : instance, following: scope === 'following' };
    await remove(event, eventAddress(id), body, t('Event deleted.'));
    select(null);
  }

  return (
    <>
      <button onClick={() => editEvent(event)}>
        {answer ? t('Reminder and visibility') : instance ? t('Edit this event') : t('Edit')}…
      </button>
      {canSplit(event) && <button onClick={() => editEvent(event, true)}>{t('Edit this and following')}…</button>}
      {instance && repeat && (
        <Action
          label={`${t('Edit series')}…`}
          run={async () => editEvent(await get<'event_show'>(detailsAddress(id)))}
        />
      )}
      <Action
        kind="danger"
        label={t('Delete')}
        title={instance || deletionText(event) ? t('Delete “{name}”?', { name: titleOf(event) }) : undefined}
        text={deletionText(event)}
        fields={instance ? [scopeField(event)] : []}
        run={deleteEvent}
      />
    </>
  );
}

function Attendee({ name, address, answer, comment, proposal }: EventDetails['attendees'][number]) {
  const lines = [name && address, proposal && proposalName(proposal), comment].filter(Boolean);
  const detail = lines.length > 0 && lines.map((line) => <bdi class="attendee-line">{line}</bdi>);

  return (
    <Item title={<bdi>{name ?? address}</bdi>} detail={detail}>
      <span class="secondary attendee-answer">{ANSWERED[answer]}</span>
    </Item>
  );
}

function Details({ event, calendars }: { event: EventDetails; calendars: Collection[] }) {
  const calendar = calendars.find(({ id }) => id === event.collection);
  const { answer, attendees, reminders, location, repeat, url, conference } = event;

  return (
    <>
      {event.cancelled && <Notice level="warning">{t('This event was cancelled.')}</Notice>}
      {conference && !event.cancelled && <JoinButton url={conference} />}
      {facts({
        [t('When')]: spanName(event),
        [t('Time zone')]: hoursIn(event.zone, event),
        [t('Second time zone')]: secondZone() !== event.zone && hoursIn(secondZone(), event),
        [t('Repeats')]: repeat && ruleName(repeat, event.until),
        [t('Location')]: location && <bdi>{withLinks(location)}</bdi>,
        [t('Link')]: url && url !== conference && withLinks(url),
        [t('Reminder')]: reminders.length > 0 && reminders.map((minutes) => <div>{reminderName(minutes)}</div>),
        [t('Show as')]: event.show_as === 'free' && t('Free'),
        [t('Visibility')]: event.visibility === 'private' && t('Private'),
        [t('Calendar')]: calendar && (
          <>
            <i class="calendar-dot" style={{ '--colour': colourOf(calendar) }} />
            <bdi>{nameOf(calendar)}</bdi>
          </>
        ),
        [t('Organizer')]: event.organizer,
        [t('Your answer')]: answer && (
          <>
            {ANSWERED[answer]}
            {event.proposal && <div>{proposalName(event.proposal)}</div>}
          </>
        ),
      })}
      {canWrite(calendar) && answer && !event.cancelled && <Answers event={event} />}
      <div class="buttons">
        {canWrite(calendar) && <Changes event={event} />}
        <button onClick={() => duplicateEvent(event, calendars)}>{t('Duplicate')}…</button>
      </div>
      <Description event={event} />
      <Attachments event={event} />
      {attendees.length > 0 && (
        <Section title={t('Attendees')}>
          <ul class="items">
            {attendees.map((attendee) => (
              <Attendee {...attendee} />
            ))}
          </ul>
        </Section>
      )}
    </>
  );
}

/** `id` is from `keyOf`. The title is shown until the event has been read. */
export function EventPanel({ id: key, title, calendars }: { id: string; title?: string; calendars: Collection[] }) {
  const [instance, id = ''] = key.split(/_(.*)/s);
  const resource = useData<'event_show'>(detailsAddress(id, instance), LIVE);

  return (
    <Panel title={resource.data ? titleOf(resource.data) : (title ?? t('Event'))}>
      {loaded(resource, (event) => (
        <Details event={event} calendars={calendars} />
      ))}
    </Panel>
  );
}
