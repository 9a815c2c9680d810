// Queue: recipients that wait, why they wait, and what can be done about it.
import { previewOf } from '../account/mail.js';
import { path, withQuery } from '../ui/api.js';
import { capital, count, dateTime, quoted, sentence, shortTime, size } from '../ui/format.js';
import { useData, useList } from '../ui/live.js';
import { badge, Choice, Empty, facts, loaded, Notice, Search, Section } from '../ui/parts.js';
import { parameter, select } from '../ui/route.js';
import { html } from '../ui/view.js';
import { amount, ListPage, Panel, tenantColumn } from './list.js';
import { Action, change } from './page.js';
import { can } from './session.js';

const UPDATES = { on: ['queue'] };
const VIEWS = { '': 'All', held: 'Held', quarantined: 'Quarantine' };

/** @param {{ selection: object, isHeld: boolean, mayBounce?: boolean }} props  Messages or filters, as the operations of the queue take them. */
export function QueueActions({ selection, isHeld, mayBounce = true }) {
  const run = (verb) => (values) => change('POST', `/queue/${verb}`, { ...selection, ...values }).then(() => verb !== 'hold' && select(null));
  return html`
    <${Action} scope="queue:write" kind="primary" label=${isHeld ? 'Release' : 'Retry now'} run=${run(isHeld ? 'release' : 'retry')} />
    ${!isHeld && html`<${Action} scope="queue:write" label="Hold" run=${run('hold')} />`}
    ${mayBounce && html`
      <${Action} scope="queue:write" kind="danger" label="Bounce" title="Return this message to its sender?" run=${run('bounce')}
        text="None of the recipients that still wait will get it, and the sender is told so. This cannot be undone." />`}
    <${Action} scope="queue:write" kind="danger" label="Delete" title="Delete this message?" run=${run('delete')}
      text="None of the recipients that still wait will get it, and nobody is told. This cannot be undone." />`;
}

const Recipient = ({ address, others, state, why, advice, attempts, route, next_attempt, expires, setting }) => html`
  <${Section} title="To ${address}${others > 0 && ` and ${count(others)} more`}">
    <${Notice} level=${state === 'due' ? '' : 'warning'}>${sentence(why)}<//>
    ${facts({ Route: route, Attempts: attempts, 'Next attempt': dateTime(next_attempt), 'Given up': dateTime(expires), Setting: setting })}
    <details class="entry"><summary>Advice, with commands for the shell</summary><p>${advice}</p></details>
  <//>`;

function Details({ id, row }) {
  const [message] = id.split('-');
  const details = useData(path`/queue/${message}`, UPDATES);
  const isHeld = (pending) => (row ?? pending[0])?.state === 'held';
  return html`
    <${Panel} title="Queued message">
      ${details.error?.status === 404 ? html`<${Notice}>It is no longer in the queue.<//>` : loaded(details, (it) => html`
        <div class="buttons"><${QueueActions} selection=${{ message: [message] }} isHeld=${isHeld(it.pending)} /></div>
        ${facts({ From: it.from.replace(/^<|>$/g, '') || 'A mail system', Arrived: dateTime(it.arrived), Size: size(it.size), Client: it.peer })}
        ${it.pending.map((recipient) => html`<${Recipient} ...${recipient} />`)}`)}
      <a href=${path`/messages/${message}`}>Show its trail</a>
    <//>`;
}

const Preview = ({ id }) => loaded(useData(path`/quarantine/${id}`), previewOf);

/** The text needs the right to read mail. */
const QuarantineDetails = ({ id, row }) => html`
  <${Panel} title="Message in quarantine">
    ${!row ? html`<${Notice}>It is no longer in quarantine.<//>` : html`
      <div class="buttons"><${QueueActions} selection=${{ message: [id] }} isHeld=${true} mayBounce=${false} /></div>
      ${can('mail:read', 'tenant') ? html`<${Preview} id=${id} />` : facts({ From: row.from, Subject: row.subject, 'Held because': sentence(row.why) })}
      ${facts({ To: row.to.join(', '), Arrived: dateTime(row.arrived) })}`}
    <a href=${path`/messages/${id}`}>Show its trail</a>
  <//>`;

function Quarantine() {
  const list = useList('/quarantine', UPDATES);
  const columns = [
    { name: 'From', cell: (row) => row.from },
    { name: 'Subject', isEssential: true, cell: (row) => row.subject },
    { name: 'To', cell: (row) => row.to.join(', ') },
    { name: 'Arrived', width: 140, isNumber: true, cell: (row) => shortTime(row.arrived) },
  ];
  const tools = html`
    <${Choice} options=${VIEWS} />
    ${list.data?.length > 0 && html`
      <${Action} scope="queue:write" label="Release all" title="Release all mail in quarantine?" text="It may be forged or harmful."
        run=${(values) => change('POST', '/queue/release', { why: 'quarantined', ...values })} />`}`;
  const empty = html`<${Empty} title="No mail is in quarantine"><p>Mail that fails a check waits here, if your policy says so.</p><//>`;
  return html`
    <${ListPage} title="Queue" summary=${list.data && `${amount(list, 'message is', 'messages are')} in quarantine.`} tools=${tools}
      line="quarantine list" list=${list} columns=${columns} idOf=${(row) => row.id} details=${QuarantineDetails} empty=${empty} />`;
}

/** Senders and subjects are for those who may see trails. */
export default function Queue() {
  return html`<${parameter('show') === 'quarantined' && can('trails:read', 'tenant') ? Quarantine : Recipients} />`;
}

function Recipients() {
  // While it is typed, an address or domain ends with characters that the server refuses.
  const search = parameter('q').replace(/[@.-]+$/, '');
  const why = parameter('show') === 'quarantined' ? 'quarantined' : undefined;
  const held = parameter('show') === 'held' || Boolean(why);
  const filter = { held, why, recipient: search ? search.replace(/^[^@]*$/, '@$&') : undefined };
  const list = useList(withQuery('/queue', filter), UPDATES);
  const columns = [
    { name: 'Recipient', cell: (row) => row.address },
    { name: 'State', width: 100, isEssential: true, cell: (row) => badge(capital(row.state), ['held', 'paused'].includes(row.state) && 'warning') },
    { name: 'Why', cell: (row) => row.last_error ?? row.why },
    { name: 'Next attempt', width: 140, isNumber: true, cell: (row) => (row.state === 'held' ? null : shortTime(row.when)) },
    { name: 'Arrived', width: 140, isNumber: true, cell: (row) => shortTime(row.arrived) },
    { name: 'Attempts', width: 90, isNumber: true, cell: (row) => row.attempts },
    tenantColumn(list),
  ];
  const verb = held ? 'release' : 'retry';
  const tools = html`
    <${Search} label="Recipient or domain" /><${Choice} options=${VIEWS} />
    ${(held || search) && list.data?.length > 0 && html`
      <${Action} scope="queue:write" label="${capital(verb)} all" title="${capital(verb)} all of these?"
        text="Delivery is attempted now for every recipient that matches the filter." run=${(values) => change('POST', `/queue/${verb}`, { ...filter, ...values })} />`}`;
  const empty = html`
    <${Empty} title=${why ? 'No mail is in quarantine' : held ? 'No mail is held' : 'The queue is empty'}>
      <p>Mail that cannot be delivered at once waits here, with the reason.</p><a class="button" href="/messages">Find a message</a>
    <//>`;
  return html`
    <${ListPage} title="Queue" summary=${list.data && `${amount(list, 'recipient is', 'recipients are')} ${held ? 'held' : 'waiting for delivery'}.`}
      tools=${tools} line="queue list${held && ' --held'}${why && ` --why ${why}`}${filter.recipient && ` --recipient ${quoted(filter.recipient)}`}"
      list=${list} columns=${columns} idOf=${(row) => `${row.message}-${row.recipient}`} details=${Details} empty=${empty} />`;
}
