// The panel of one event: what is known of it, the answer to an invitation, and the ways to change it.
import { Action } from '../shared/action';
import { get } from '../shared/api';
import { dayName, ZONE } from '../shared/days';
import type { Field, Texts } from '../shared/form';
import { t } from '../shared/language';
import { withLinks } from '../shared/links';
import { useData } from '../shared/live';
import { facts, Item, loaded, Notice, Panel, Section } from '../shared/parts';
import { select } from '../shared/route';
import { editEvent } from './editor';
import {
  ANSWERED,
  detailsAddress,
  eventAddress,
  type EventDetails,
  hoursName,
  reminderName,
  ruleName,
  spanName,
} from './events';
import { canWrite, type Collection, colourOf, LIVE, nameOf, save, titleOf } from './items';
import { clockIn, isKnownZone } from './zones';

const ANSWERS = { accepted: t('Accept'), tentative: t('Maybe'), declined: t('Decline') };

const SCOPE: Field = {
  name: 'scope',
  label: t('Which'),
  options: [
    ['', t('Only this event')],
    ['all', t('The whole series')],
  ],
  isOptional: true,
};

function repetition({ repeat, until }: EventDetails): string | undefined {
  if (!repeat) return;
  return until ? t('{rule} until {day}', { rule: ruleName(repeat), day: dayName(until) }) : ruleName(repeat);
}

/** Only if its clock differs from that of the browser. */
function inItsZone({ zone, start, end }: EventDetails): string | undefined {
  if (!zone || !isKnownZone(zone) || clockIn(start, zone) === clockIn(start, ZONE)) return;
  return `${zone.replaceAll('_', ' ')} (${hoursName({ start: clockIn(start, zone), end: clockIn(end, zone) })})`;
}

function Answers({ event }: { event: EventDetails }) {
  const { id, instance } = event;
  const send =
    (answer: string) =>
    ({ scope }: Texts): Promise<void> =>
      save('POST', `${eventAddress(id)}/answer`, { answer, instance: scope ? undefined : instance }, t('Answer sent.'));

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
              fields={[SCOPE]}
              run={send(answer)}
            />
          ),
      )}
    </div>
  );
}

function deletionText({ answer, attendees }: EventDetails): string {
  if (answer) return t('The organizer is told that you decline. This cannot be undone.');
  return attendees.length ? t('The attendees get a cancellation. This cannot be undone.') : t('This cannot be undone.');
}

function Changes({ event }: { event: EventDetails }) {
  const { id, etag, instance, answer, repeat } = event;

  async function remove({ scope }: Texts): Promise<void> {
    await save('DELETE', eventAddress(id), { etag, instance: scope ? undefined : instance }, t('Event deleted.'));
    select(null);
  }

  return (
    <div class="buttons">
      <button onClick={() => editEvent(event)}>
        {answer ? t('Set reminder') : instance ? t('Edit this event') : t('Edit')}…
      </button>
      {instance && repeat && (
        <Action
          label={`${t('Edit series')}…`}
          run={async () => editEvent(await get<'event_show'>(detailsAddress(id)))}
        />
      )}
      <Action
        kind="danger"
        label={t('Delete')}
        title={t('Delete “{name}”?', { name: titleOf(event) })}
        text={deletionText(event)}
        fields={instance ? [SCOPE] : []}
        run={remove}
      />
    </div>
  );
}

function Details({ event, calendar }: { event: EventDetails; calendar?: Collection }) {
  const { answer, attendees, reminder, location, description } = event;

  return (
    <>
      {event.cancelled && <Notice level="warning">{t('This event was cancelled.')}</Notice>}
      {facts({
        [t('When')]: spanName(event),
        [t('Time zone')]: inItsZone(event),
        [t('Repeats')]: repetition(event),
        [t('Location')]: location && <bdi>{withLinks(location)}</bdi>,
        [t('Reminder')]: reminder != null && reminderName(reminder),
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
      {description && (
        <p class="lines" dir="auto">
          {withLinks(description)}
        </p>
      )}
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
