// What the server knows or can do about a message: why it is junk, until when it is snoozed, unsubscribing, invitations.
import { ask } from '../../ui/form.js';
import { dateTime } from '../../ui/format.js';
import { Icon } from '../../ui/icons.js';
import { facts, Failure, Notice, showError, toast } from '../../ui/parts.js';
import { html, useState } from '../../ui/view.js';
import { move, notJunk } from '../actions.js';
import { addedFields, nameOf } from '../content.js';
import { call, request, set } from '../jmap.js';
import { account, byRole, may, own, useObjects } from '../state.js';
import { isJunk } from './body.js';
import { useLoaded } from './loading.js';
import { withLinks } from './text.js';

const ANSWERS = { accepted: 'Accept', tentative: 'Tentative', declined: 'Decline' };
const STATES = { accepted: 'accepted', tentative: 'may come', declined: 'declined' };
const KINDS = { request: 'Invitation', cancel: 'Cancelled', reply: 'Answer to an invitation' };
const LISTED_ATTENDEES = 12;

export function JunkReasons({ email }) {
  const { data, error } = useLoaded(() => account === own && call('Email/explainJunk', { id: email.id }), [email.id]);
  return html`
    <div class="banner warning">
      <div>
        <b>${data ? 'Why this message is in Junk' : 'This message is in Junk.'}</b>
        ${data && data.reasons.map((reason) => html`<p>${reason}</p>`)}${error && html`<p>The reason cannot be loaded: ${error.message}.</p>`}
      </div>
      ${byRole('inbox') && may(email, 'mayRemoveItems') && html`<button onClick=${() => notJunk([email])}>Not junk</button>`}
    </div>`;
}

/** In Junk they are among the reasons. @param {{ content: any }} props */
export function Warnings({ content }) {
  const warnings = addedFields(content, 'X-Angarium-Warning');
  return warnings.length > 0 && html`<${Notice} level="warning">${warnings.join(' ')}<//>`;
}

/** Only for mail from outside that is no newsletter. @param {{ email: any, content: any }} props */
export function FirstMessage({ email, content }) {
  const [signals] = addedFields(content, 'X-Angarium-Signals');
  const from = account === own && signals && !signals.includes('; newsletter') && content.from?.[0]?.email;
  const earlier = { operator: 'AND', conditions: [{ before: email.receivedAt }, { operator: 'OR', conditions: [{ from }, { to: from }] }] };
  const { data } = useLoaded(() => from && call('Email/query', { filter: earlier, limit: 1 }), [email.id]);
  return data?.ids?.length === 0 && html`<span class="secondary">First message from this address</span>`;
}

function SnoozedUntil({ email }) {
  const until = useObjects('Snooze').data?.find(({ emailId }) => emailId === email.id)?.until;
  return until && html`
    <div class="banner">
      <p>Snoozed until ${dateTime(until)}.</p>
      <button class="bare" onClick=${() => move([email], byRole('inbox'))}>Move to Inbox now</button>
    </div>`;
}

export const Snoozed = ({ email }) => account === own && email.mailboxIds[byRole('snoozed')?.id] && html`<${SnoozedUntil} email=${email} />`;

/** Not offered for junk, where it would only confirm the address. */
export function Unsubscribe({ email, content }) {
  const [state, setState] = useState('');
  if (!content['header:List-Unsubscribe:asURLs']?.length || isJunk(email) || account !== own) return null;
  const sender = nameOf(content.from?.[0]);
  const unsubscribe = async () => {
    const { method, url } = await call('Email/unsubscribe', { id: email.id });
    setState(method ? 'done' : '');
    if (method) return toast({ text: `${sender} was asked to unsubscribe you.` });
    const page = URL.parse(url ?? '');
    if (page?.protocol !== 'https:') throw new Error('this message names no way to unsubscribe that can be used safely');
    const text = `${sender} does not offer unsubscribing in one click. Its page is at ${page.hostname}.`;
    ask({ title: 'Unsubscribe on the sender’s page', text, action: 'Open page', submit: () => open(page, '_blank', 'noopener,noreferrer') });
  };
  const onClick = () => state || (setState('busy'), unsubscribe().catch((error) => (setState(''), showError(error))));
  return state === 'done'
    ? html`<span class="secondary">Unsubscribed</span>`
    : html`<button class="bare" aria-disabled=${state === 'busy'} onClick=${onClick}>Unsubscribe</button>`;
}

/** "Tue, 5 Jan 2027, 09:00 – 10:00" in the zone of the browser. The end of whole days is the day after the last. */
function period({ start, end, isAllDay }) {
  /** @type {Intl.DateTimeFormatOptions} */
  const clock = isAllDay ? { timeZone: 'UTC' } : { hour: '2-digit', minute: '2-digit' };
  const [first, last] = [Date.parse(start), Date.parse(end) - (isAllDay ? 1 : 0)];
  const format = new Intl.DateTimeFormat('en-GB', { weekday: 'short', day: 'numeric', month: 'short', year: 'numeric', ...clock });
  return isNaN(first) ? null : format.formatRange(first, last > first ? last : first);
}

function attendeesOf({ attendees }) {
  const names = attendees.slice(0, LISTED_ATTENDEES).map((one) => nameOf(one) + (STATES[one.status] ? ` (${STATES[one.status]})` : ''));
  return names.join(', ') + (attendees.length > names.length ? ` and ${attendees.length - names.length} more` : '');
}

/** Copies the events of files, such as the tickets of a journey, into the default calendar. Nobody is told. @param {{ blobId: string }[]} files */
async function addToCalendar(files) {
  const blobIds = files.map(({ blobId }) => blobId);
  const [{ list }, { parsed }] = await request([['Calendar/get', {}], ['CalendarEvent/parse', { blobIds }]]);
  const calendar = list.find(({ isDefault }) => isDefault) ?? list[0];
  const events = Object.values(parsed ?? {}).flat();
  if (!calendar) throw new Error('you have no calendar');
  if (!events.length) throw new Error('the file has no event that can be read');

  // Properties that are null belong to the server, and a stored event has no method.
  const copy = (event) => Object.fromEntries(Object.entries({ ...event, method: null, calendarIds: { [calendar.id]: true } }).filter(([, value]) => value !== null));
  const { created, notCreated } = await call('CalendarEvent/set', { create: Object.fromEntries(events.map((event, i) => [`e${i}`, copy(event)])) });
  const ids = Object.values(created ?? {}).map(({ id }) => id);
  const refused = Object.values(notCreated ?? {}).find(({ type }) => type !== 'alreadyExists');
  if (refused) throw new Error(`${ids.length} of ${events.length} events were added: ${refused.description ?? refused.type}`);
  if (!ids.length) return toast({ text: 'This is in your calendar already.' });

  const undo = () => set('CalendarEvent', { destroy: ids }).then(() => toast({ text: 'Removed from your calendar.' }), showError);
  toast({ text: `${ids.length > 1 ? `${ids.length} events added` : 'Added'} to ${calendar.name}.`, undo });
}

export function Invitation({ email, content }) {
  const isCalendar = ({ type, name }) => /^(text\/calendar|application\/ics)$/.test(type) || /\.ics$/i.test(name ?? '');
  const first = useLoaded(() => account === own && content.attachments.some(isCalendar) && call('Email/getInvitation', { id: email.id }), [email.id]);
  const [answered, setAnswered] = useState(null);
  const invitation = (answered ?? first.data)?.invitation;
  if (!invitation) return html`<${Failure} error=${first.error && new Error(`the invitation cannot be shown: ${first.error.message}`)} />`;
  const answer = (status) => call('Email/answerInvitation', { id: email.id, status }).then((result) => {
    setAnswered(result);
    toast({ text: `Your answer was sent to ${nameOf(invitation.organizer)}.` });
  }, showError);
  const when = period(invitation);
  return html`
    <div class="invitation" role="group" aria-label="Event">
      <h2><${Icon} name="calendar" />${KINDS[invitation.method] ?? 'Event'}: ${invitation.title || '(no title)'}</h2>
      ${facts({
        When: when && when + (invitation.isRecurring ? ', repeats' : ''), Where: invitation.location && withLinks(invitation.location),
        Organizer: invitation.organizer && nameOf(invitation.organizer), Who: attendeesOf(invitation),
      })}
      ${invitation.method === 'request' && !isJunk(email) && html`
        <div class="choice" role="group" aria-label="Your answer">${Object.entries(ANSWERS).map(([status, label]) => html`
          <button aria-pressed=${invitation.status === status} onClick=${() => invitation.status === status || answer(status)}>${label}</button>`)}
        </div>`}
      ${['publish', 'other'].includes(invitation.method) && !isJunk(email) && html`
        <div class="choice"><button onClick=${() => addToCalendar(content.attachments.filter(isCalendar)).catch(showError)}>Add to calendar</button></div>`}
    </div>`;
}
