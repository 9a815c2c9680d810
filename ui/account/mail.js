// Parts of the account page: allowed and blocked senders, deleted mail, and mail in quarantine.
import { Action, change } from '../admin/page.js';
import { path } from '../ui/api.js';
import { ask } from '../ui/form.js';
import { sentence, shortTime } from '../ui/format.js';
import { useList } from '../ui/live.js';
import { facts, Failure, Item, items, Section } from '../ui/parts.js';
import { html } from '../ui/view.js';

const RULES = { deny: 'Blocked', allow: 'Never junk' };
/** Deleted messages that are shown one by one. */
const MAX_SHOWN = 10;

/** @type {import('../ui/form.js').Field} */
export const WITHIN = {
  name: 'within', label: 'Deleted within', value: '1d', options: [['1h', 'The last hour'], ['1d', 'The last day'], ['7d', 'The last week'], ['365d', 'All that is kept']],
};

/** @param {{ at: string, scope?: string }} props */
export function Senders({ at, scope }) {
  const fields = [
    { name: 'sender', label: 'Sender', hint: 'An address, or a domain with its subdomains.' },
    { name: 'rule', label: 'Their mail is', options: Object.entries(RULES), value: 'deny' },
  ];
  const add = html`
    <${Action} scope=${scope} kind="bare" label="Add sender" title="Block or allow a sender" fields=${fields}
      run=${({ sender, rule }) => change('POST', at + path`/${sender}/${rule}`)} />`;
  return html`
    <${Section} title="Blocked and allowed senders" action=${add}>
      ${items(useList(at), 'None.', ({ sender, rule }) => html`
        <${Item} key=${sender} title=${sender} detail=${RULES[rule]}>
          <${Action} scope=${scope} kind="bare" label="Remove" run=${() => change('DELETE', at + path`/${sender}`)} />
        <//>`)}
    <//>`;
}

/** @param {{ at: string }} props */
export function DeletedMail({ at }) {
  const list = useList(`${at}/deleted-messages`);
  const undelete = (values) => change('POST', `${at}/undelete-messages`, values);
  const all = Boolean(list.data?.length) && html`
    <${Action} kind="bare" label="Bring back many" action="Bring back" title="Bring back deleted mail" run=${undelete}
      text="The messages return to the folders from which they were deleted." fields=${[WITHIN]} />`;
  return html`
    <${Section} title="Deleted mail" action=${all}>
      ${items({ ...list, data: list.data?.slice(0, MAX_SHOWN) }, 'None that can be brought back.', ({ id, subject, from, folder, deleted }) => html`
        <${Item} key=${id} title=${subject || 'No subject'} detail=${[from, folder, shortTime(deleted)].filter(Boolean).join(' · ')}>
          <${Action} kind="bare" label="Bring back" run=${() => undelete({ messages: [id] })} />
        <//>`)}
    <//>`;
}

/** What the server has made harmless of a message in quarantine. @param {any} preview */
export const previewOf = ({ from, subject, why, attachments, text }) => html`
  ${facts({ From: from, Subject: subject, Attachments: attachments.join(', '), 'Held because': sentence(why) })}
  <p class="secondary" dir="auto">${text || 'It has no text.'}</p>`;

/** Shown only while there is such mail. @param {{ at: string }} props */
export function Quarantine({ at }) {
  const list = useList(`${at}/quarantine`);
  if (!list.data?.length) return html`<${Failure} error=${list.error} />`;
  return html`
    <${Section} title="Quarantine">
      <p class="secondary">This mail was held back, because it may be forged or harmful. Release only what you expect.</p>
      ${items(list, '', (row) => html`
        <${Item} key=${row.id} title=${row.subject || 'No subject'} detail="${row.from} · ${shortTime(row.arrived)}">
          <button class="bare" onClick=${() => ask({
            title: 'Message in quarantine', body: previewOf(row), action: 'Release', submit: () => change('POST', `${at}/quarantine/${row.id}/release`),
          })}>Preview</button>
        <//>`)}
    <//>`;
}
