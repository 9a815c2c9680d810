// What became of a message that the user has sent.
import { dateTime, shortTime } from '../../ui/format.js';
import { Icon } from '../../ui/icons.js';
import { Failure } from '../../ui/parts.js';
import { html, useEffect, useState } from '../../ui/view.js';
import { ref, request } from '../jmap.js';
import { onChange } from '../state.js';

/** @typedef {{ delivered: 'yes' | 'unknown' | 'queued' | 'no', smtpReply: string }} Status  RFC 8621 §7 */
/** @typedef {{ text: string, level: string, time: string | null, addresses: string[] }} Outcome */

/** A failed attempt does not change the state of submissions, so mail that waits is asked for again. */
const REFRESH_MS = 60_000;
const NAMED_RECIPIENTS = 5;

/** @param {Status} status @returns {{ text: string, level: string }} */
function describe({ delivered, smtpReply }) {
  const reason = smtpReply.replace(/^\d{3}[ -](\d\.\d+\.\d+ )?|; reported to the sender .*/g, '');
  if (delivered === 'yes') return { text: 'delivered', level: 'secondary' };
  if (delivered === 'unknown') return { text: 'accepted by their server', level: 'secondary' };
  if (delivered === 'no') return { text: `not delivered (${reason})`, level: 'error' };
  return smtpReply.startsWith('2') ? { text: 'waiting for delivery', level: 'secondary' } : { text: `delayed, and will be tried again (${reason})`, level: 'warning' };
}

/** Recipients with the same outcome share a line, which has the time of the last. @param {any} submission @returns {Outcome[]} */
function outcomesOf({ deliveryStatus, deliveryTimes }) {
  const described = Object.entries(deliveryStatus).map(([address, status]) => ({ address, time: deliveryTimes[address], ...describe(status) }));
  return [...Map.groupBy(described, ({ text }) => text).values()].map((group) => ({
    ...group[0], addresses: group.map(({ address }) => address), time: group.map(({ time }) => time).filter(Boolean).sort().at(-1) ?? null,
  }));
}

/** @param {string} emailId @returns {Promise<any>} Its last submission, if the server still knows what became of it. */
async function submissionOf(emailId) {
  const [, { list }] = await request([
    ['EmailSubmission/query', { filter: { emailIds: [emailId] }, sort: [{ property: 'sentAt', isAscending: false }], limit: 1 }],
    ['EmailSubmission/get', { '#ids': ref(0, 'EmailSubmission/query', '/ids'), properties: ['undoStatus', 'deliveryStatus', 'deliveryTimes'] }],
  ], { isBackground: true });
  return list.find(({ undoStatus, deliveryStatus }) => undoStatus === 'final' && deliveryStatus);
}

/** @param {Outcome} outcome */
function Line({ text, level, time, addresses }) {
  const more = addresses.length - NAMED_RECIPIENTS;
  return html`
    <li class=${level}>
      <${Icon} name=${level === 'secondary' ? 'sent' : 'alert'} />
      <span>
        ${addresses.slice(0, NAMED_RECIPIENTS).join(', ')}${more > 0 && ` and ${more} more`}: ${text}
        ${time && html`, <time datetime=${time} title=${dateTime(time)}>${shortTime(time)}</time>`}
      </span>
    </li>`;
}

/** @param {{ email: any }} props  Of the user's own account. */
export function Delivery({ email }) {
  const [{ submission, error }, setResult] = useState({ submission: /** @type {any} */ (null), error: /** @type {Error | null} */ (null) });
  const load = () => submissionOf(email.id).then(
    (submission) => setResult({ submission, error: null }),
    // Without a connection the page says so already.
    (cause) => cause.status && setResult({ submission: null, error: new Error(`what became of this message cannot be shown: ${cause.message}`) }),
  );
  useEffect(() => {
    load();
    return onChange('EmailSubmission', load);
  }, [email.id]);

  const isWaiting = Object.values(submission?.deliveryStatus ?? {}).some(({ delivered }) => delivered === 'queued');
  useEffect(() => {
    const timer = isWaiting ? setInterval(load, REFRESH_MS) : undefined;
    return () => clearInterval(timer);
  }, [isWaiting]);

  if (!submission) return html`<${Failure} error=${error} />`;
  return html`<ul class="delivery" aria-label="Delivery">${outcomesOf(submission).map((outcome) => Line(outcome))}</ul>`;
}
