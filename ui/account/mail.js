// Parts of the account page: allowed and blocked senders, and deleted mail.
import { Action, change } from '../admin/page.js';
import { path } from '../ui/api.js';
import { shortTime } from '../ui/format.js';
import { useList } from '../ui/live.js';
import { Item, items, Section } from '../ui/parts.js';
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
