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
import { Attachments, Description, JoinButton } from './content';
import { editEvent } from './editor';
import { ANSWERED, detailsAddress, eventAddress, type EventDetails, hoursName, reminderName, spanName } from './events';
import { canWrite, type Collection, colourOf, LIVE, nameOf, remove, titleOf } from './items';
import { ruleName } from './rules';
import { clockIn, isKnownZone } from './zones';

const ANSWERS = { accepted: t('Accept'), tentative: t('Maybe'), declined: t('Decline') };

/** Only the organizer can end a series. */
const canSplit = ({ answer, repeat_following }: EventDetails): boolean => !answer && Boolean(repeat_following);

function scopeField(event: EventDetails): Field {
  const following = canSplit(event) ? [['following', t('This and following events')]] : [];
  const options = [['', t('Only this event')], ...following, ['all', t('The whole series')]];
  return { name: 'scope', label: t('Which'), options, isOptional: true };
}

/** Only if its clock differs from that of the browser. */
function inItsZone({ zone, start, end }: EventDetails): string | undefined {
  if (!zone || !isKnownZone(zone) || clockIn(start, zone) === clockIn(start, ZONE)) return;
  return `${zone.replaceAll('_', ' ')} (${hoursName({ start: clockIn(start, zone), end: clockIn(end, zone) })})`;
}

function Answers({ event }: { event: EventDetails }) {
  const { id, instance } = event;

  async function send(answer: string, { scope }: Texts): Promise<void> {
    const body = { answer, instance: scope ? undefined : instance };
    const { reply_sent } = await request<Answer<'event_answer'>>('POST', `${eventAddress(id)}/answer`, body).finally(
      refresh,
    );
    toast({
      text: reply_sent
        ? t('Answer sent.')
        : t('Your answer is in your calendar, but no mail was sent to the organizer.'),
    });
  }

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
              run={(values) => send(answer, values)}
            />
          ),
      )}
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
    <div class="buttons">
      <button onClick={() => editEvent(event)}>
        {answer ? t('Set reminder') : instance ? t('Edit this event') : t('Edit')}…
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
    </div>
  );
}

function Details({ event, calendar }: { event: EventDetails; calendar?: Collection }) {
  const { answer, attendees, reminders, location, repeat, url, conference } = event;

  return (
    <>
      {event.cancelled && <Notice level="warning">{t('This event was cancelled.')}</Notice>}
      {conference && !event.cancelled && <JoinButton url={conference} />}
      {facts({
        [t('When')]: spanName(event),
        [t('Time zone')]: inItsZone(event),
        [t('Repeats')]: repeat && ruleName(repeat, event.until),
        [t('Location')]: location && <bdi>{withLinks(location)}</bdi>,
        [t('Link')]: url && url !== conference && withLinks(url),
        [t('Reminder')]: reminders.length > 0 && reminders.map((minutes) => <div>{reminderName(minutes)}</div>),
        [t('Calendar')]: calendar && (
          <>
            <i class="calendar-dot" style={{ '--colour': colourOf(calendar) }} />
            <bdi>{nameOf(calendar)}</bdi>
          </>
        ),
        [t('Organizer')]: event.organizer,
        [t('Your answer')]: answer && ANSWERED[answer],
      })}
      {canWrite(calendar) && answer && !event.cancelled && <Answers event={event} />}
      {canWrite(calendar) && <Changes event={event} />}
      <Description event={event} />
      <Attachments event={event} />
      {attendees.length > 0 && (
        <Section title={t('Attendees')}>
          <ul class="items">
            {attendees.map(({ name, address, answer }) => (
              <Item title={<bdi>{name ?? address}</bdi>} detail={name && address}>
                <span class="secondary">{ANSWERED[answer]}</span>
              </Item>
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
        <Details event={event} calendar={calendars.find(({ id }) => id === event.collection)} />
      ))}
    </Panel>
  );
}
