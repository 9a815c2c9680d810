// What takes several steps on an account: invitations, leavers, break-ins, shared mail, and the import of many.
import { WITHIN } from '../account/mail.js';
import { get, path, request } from '../ui/api.js';
import { ask, showSecret } from '../ui/form.js';
import { capital, day, plural, sentence } from '../ui/format.js';
import { refresh, useList } from '../ui/live.js';
import { Copyable, Item, items, Section } from '../ui/parts.js';
import { html } from '../ui/view.js';
import { Action, change, REASON } from './page.js';

/** Lines of a plan that a dialog shows. */
const MAX_LINES = 50;

/** @param {string} address @param {{ name?: string }} [values] */
export async function invite(address, values) {
  const { link, expires } = await change('POST', path`/accounts/${address}/invitation`, values);
  showSecret(`Invitation for ${address}`, `With this link they choose a password, once, until ${day(expires)}.`, link);
}

const openings = (found) => html`
  <ul class="items">${found.map(({ kind, what, by_hand: command }) => html`
    <${Item} title="${capital(kind)}: ${what}" detail=${command && html`Stays. If it is not the owner’s: <code>${command}</code>`} />`)}
  </ul>`;

/** Shows what is found before it is ended. @param {string} address */
async function secure(address) {
  const at = path`/accounts/${address}`;
  const submit = async (values) => {
    const { link, notes } = await change('POST', `${at}/secure`, values);
    ask({ title: `${address} is secured`, text: notes.map(sentence).join(' '), body: link && html`<${Copyable} text=${link} what="link" />` });
  };
  ask({
    title: `Secure ${address}?`, action: 'Secure', isDangerous: true, fields: [REASON], submit, body: openings((await get(`${at}/exposure?limit=1000`)).items),
    text: 'Its password, sessions, tokens, app passwords, forwarding and script end, and its queued mail is held. You get a link for a new password.',
  });
}

const LEAVE = [
  { name: 'forward', label: 'Forward new mail to', isOptional: true },
  { name: 'reply', label: 'Answer new mail with', type: 'lines', isOptional: true },
  { name: 'hand_to', label: 'Hand the mailbox to', isOptional: true, hint: 'An account or a group, which finds it under Other Users.' },
  REASON,
];

/** @param {{ address: string }} props */
export function Chores({ address }) {
  const at = path`/accounts/${address}`;
  return html`
    <${Section} title="When something happens">
      <div class="buttons">
        <${Action} scope="passwords:write" label="Make an invitation" run=${() => invite(address)} />
        <${Action} scope="passwords:write" label="Bring back mail" title="Bring back deleted mail of ${address}" fields=${[WITHIN, REASON]}
          text="The messages return to the folders from which they were deleted." run=${(values) => change('POST', `${at}/undelete-messages`, values)} />
        <${Action} scope="accounts:write" label="Has left" action="Lock the account" title="${address} has left" fields=${LEAVE}
          text="The account is locked and leaves its groups. Its mail is kept." run=${(values) => change('POST', `${at}/leave`, values)} />
        <${Action} scope="passwords:write" label="Was broken into…" run=${() => secure(address)} />
      </div>
    <//>`;
}

const SHARE = [
  { name: 'with', label: 'With', hint: 'The address of an account or a group, or “anyone” in the organisation.' },
  { name: 'rights', label: 'Who may', options: [['read', 'Read'], ['write', 'Read, change and delete']], value: 'read' },
  { name: 'folder', label: 'Only the folder', isOptional: true },
];

/** @param {{ address: string }} props */
export function Shares({ address }) {
  const at = path`/accounts/${address}/shares`;
  const add = html`
    <${Action} scope="accounts:write" kind="bare" label="Share" title="Share the mail of ${address}" fields=${SHARE} run=${(values) => change('POST', at, values)} />`;
  return html`
    <${Section} title="Shared folders" action=${add}>
      ${items(useList(at), 'None.', (row) => html`
        <${Item} key="${row.folder} ${row.with}" title=${row.folder} detail="${row.with}: ${row.rights}">
          <${Action} scope="accounts:write" kind="bare" label="Remove" run=${() => change('POST', at, { with: row.with, folder: row.folder, rights: 'none' })} />
        <//>`)}
    <//>`;
}

/** Spreadsheets save UTF-8, UTF-16, or the usual character set of Windows. @param {File} file */
async function textOf(file) {
  const bytes = new Uint8Array(await file.arrayBuffer());
  const label = { 0xff: 'utf-16le', 0xfe: 'utf-16be' }[bytes[0]] ?? 'utf-8';
  try {
    return new TextDecoder(label, { fatal: true }).decode(bytes);
  } catch {
    return new TextDecoder('windows-1252').decode(bytes);
  }
}

/** The report of an import or a synchronisation, also if it has problems. @param {string} address @param {object} body */
const report = (address, body) => request('POST', address, body).catch((problem) => problem.answer ?? Promise.reject(problem));

/** @param {string} title @param {any} answer @param {object} [more] */
function showReport(title, { added, changed, suspended, unchanged, problems, notes, changes }, more) {
  const lines = [...problems.map((line) => `Left out: ${line}`), ...notes, ...changes];
  const text = `Added ${added}, changed ${changed}, suspended ${suspended}, unchanged ${unchanged}; ${plural(problems.length, 'problem')}.`;
  ask({ title, text, body: html`<ul class="items">${lines.slice(0, MAX_LINES).map((line) => html`<${Item} title=${sentence(line)} />`)}</ul>`, ...more });
}

/** Shows the plan, and runs it if that is wanted. @param {string} address @param {object} body */
export async function planAndRun(address, body) {
  const submit = async () => {
    showReport('Done', await report(address, body));
    refresh();
  };
  showReport('This would be done', await report(address, { ...body, dry_run: true }), { action: 'Do it', submit });
}

export const ImportAccounts = () => html`
  <${Action} scope="accounts:write" level="tenant" label="Import" action="Show the plan" title="Import accounts"
    text="Columns: address, and any of name, password, hash, quota, aliases and groups. Passwords that are set stay as they are."
    fields=${[{ name: 'file', label: 'CSV file', type: 'file' }]} run=${async ({ file }) => planAndRun('/account-imports', { file: await textOf(file) })} />`;

async function exportAccounts() {
  // The byte order mark tells Excel that it is UTF-8.
  const href = URL.createObjectURL(new Blob(['\ufeff', (await get('/account-csv')).csv], { type: 'text/csv' }));
  Object.assign(document.createElement('a'), { href, download: 'accounts.csv' }).click();
  URL.revokeObjectURL(href);
}

export const ExportAccounts = () => html`<${Action} level="tenant" label="Export" run=${exportAccounts} />`;
