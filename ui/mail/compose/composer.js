// The form in which a message is written, as a window or under its conversation.
import { ask } from '../../ui/form.js';
import { Icon } from '../../ui/icons.js';
import { Failure, Notice } from '../../ui/parts.js';
import { html, redraw, useEffect, useMemo, useRef, useState } from '../../ui/view.js';
import { downloadUrl, isOnline, isTemporary, session } from '../jmap.js';
import { chooseTime, openMenu, Tool } from '../menu.js';
import { HtmlFrame } from '../reader/html.js';
import { own } from '../state.js';
import { AddressField, isValid, written } from './addresses.js';
import { AttachmentList } from './attachments.js';
import { drafts, restoreDrafts, shownDraft } from './draft.js';
import { Editor, Formats, useEditing } from './editor.js';
import { fromText, parse, serialize, toText } from './markup.js';
import { asPlainText, attachmentsInUse, mentionsAttachment, RECIPIENTS, recipients, withSignature } from './message.js';
import { chooseTemplate, draftFor, draftOf, identities, loadIdentities, replyToAll, saveAsTemplate, unschedule } from './open.js';

export { shownDraft };

/** @typedef {import('./draft.js').Draft} Draft */

const LABELS = { to: 'To', cc: 'Cc', bcc: 'Bcc' };

/** Counts how often the user has asked for the composer, which then takes the focus. */
let requests = 0;
let focused = 0;

export async function open(options) {
  (await draftFor(options)).show();
  requests++;
}

export async function editScheduled(email) {
  await unschedule(email);
  await open({ mode: 'edit', email });
  // It is saved again, because its date is in the future.
  shownDraft()?.change();
}

/** A failure to read the identities is shown when they are needed. */
export const start = () => Promise.all([restoreDrafts(), loadIdentities().catch(() => {})]);

/** Throws if the server lacks something. */
export async function finish() {
  await Promise.all([...drafts].map((draft) => draft.hide()));
  const unsaved = [...drafts].find(({ state }) => !state.isDiscarded);
  if (!unsaved) return;
  if (!unsaved.state.submission && !unsaved.isSending) unsaved.show();
  throw new Error('a message is not on the server yet. Wait until it is saved, or discard it');
}

export const isEdited = (email) => draftOf(email)?.state.isOpen;
export const isOwnAddress = (address) => identities?.some(({ email }) => email === address?.email);

addEventListener('beforeunload', (event) => {
  if ([...drafts].some(({ isSending, isKept, state }) => isSending || state.submission || (state.isDirty && !isKept))) event.preventDefault();
});
addEventListener('visibilitychange', () => document.hidden && drafts.forEach((draft) => draft.update()));

/** @param {Draft} draft */
function statusOf({ error, isKept, isUntouched, state }) {
  if (error && state.isDirty) return isKept ? 'Only in this browser' : 'Not saved';
  return isUntouched || state.isDirty ? '' : 'Saved';
}

/** Whether it can be sent; if not, the form says why. @param {Draft} draft */
function isSendable(draft) {
  const { fields } = draft;
  const wrong = RECIPIENTS.flatMap((name) => recipients(fields, name).filter((address) => !isValid(address)).map(({ email }) => ({ name, email })))[0];
  const problem = wrong ? `“${wrong.email}” is not an email address. Correct or remove it`
    : !RECIPIENTS.some((name) => recipients(fields, name).length) ? 'Add a recipient' : null;
  if (problem) document.getElementById(`compose-${wrong?.name ?? 'to'}`)?.focus();
  const offline = !isOnline && 'The message was not sent: there is no connection to the server. The draft is kept; send it when the connection is back';
  if (problem || offline) queueMicrotask(() => ((draft.refusal = new Error(problem || offline || '')), redraw()));
  return !problem && !offline;
}

const maxDelay = () => session.accounts[own.id].accountCapabilities['urn:ietf:params:jmap:submission'].maxDelayedSend;

/** @param {Draft} draft @param {Date} [time] */
function send(draft, time) {
  if (!isSendable(draft)) return;
  const { fields } = draft;
  const doubt = mentionsAttachment(fields) && !attachmentsInUse(fields).length ? { title: 'Send without an attachment?', text: 'Your text mentions one, but no file is attached.' }
    : !fields.subject.trim() && { title: 'Send without a subject?' };
  const submit = () => {
    // The logo of a signature is still part of the HTML.
    if (draft.fields.html.includes(' src="data:')) draft.change({ html: draft.uploads.withoutData(draft.fields.html) });
    draft.send(time);
  };
  // The dialog for an own time is still closing.
  if (doubt) setTimeout(() => ask({ ...doubt, action: 'Send anyway', submit }));
  else submit();
}

/** @param {{ draft: Draft }} props */
function Envelope({ draft }) {
  const { fields } = draft;
  const [added, setAdded] = useState(/** @type {string[]} */ ([]));
  useEffect(() => document.getElementById(`compose-${added.at(-1)}`)?.focus(), [added]);
  // A field stays when its last address is removed.
  const shown = useMemo(() => new Set(['to']), []);
  RECIPIENTS.filter((name) => added.includes(name) || recipients(fields, name).length).forEach((name) => shown.add(name));
  const senders = [fields.identity, ...(identities ?? [])].filter((identity, i, all) => all.findLastIndex(({ id }) => id === identity.id) === i);
  const choose = ({ target }) => {
    const identity = senders.find(({ id }) => id === target.value);
    draft.change({ identity, html: withSignature(fields, identity) });
  };
  return html`
    ${senders.length > 1 && html`
      <div class="line"><label for="compose-from">From</label>
        <select id="compose-from" value=${fields.identity.id} onChange=${choose}>${senders.map((identity) => html`<option value=${identity.id}>${written(identity)}</option>`)}</select>
      </div>`}
    ${RECIPIENTS.map((name) => shown.has(name) && html`
      <${AddressField} label=${LABELS[name]} list=${fields[name]} text=${fields.typed[name]}
        onChange=${(list, text) => draft.change({ [name]: list, typed: { ...draft.fields.typed, [name]: text } })}>
        ${name === 'to' && fields.others.to.length + fields.others.cc.length > 0 && html`
          <button type="button" class="bare" onClick=${() => draft.change(replyToAll(draft))}>Reply to all</button>`}
        ${name === 'to' && RECIPIENTS.map((other) => !shown.has(other) && html`
          <button type="button" class="bare" tabindex="-1" title="Ctrl+Shift+${LABELS[other][0]}" onClick=${() => setAdded([...added, other])}>${LABELS[other]}</button>`)}
      <//>`)}
    <div class="line"><label for="compose-subject">Subject</label>
      <input id="compose-subject" autocomplete="off" dir="auto" value=${fields.subject} onInput=${({ target }) => draft.change({ subject: target.value })} />
    </div>`;
}

/** The original, in the sandboxed frame. @param {{ draft: Draft, editing: import('./editor.js').Editing }} props */
function Original({ draft, editing }) {
  const { quote, isPlain, inReplyTo, attachments } = draft.fields;
  const [isShown, setShown] = useState(!inReplyTo);
  const load = (part) => fetch(downloadUrl(part)).then(async (response) => [[part.cid, await response.blob()]], () => []);
  const images = useMemo(() => isShown && Promise.all(attachments.filter(({ cid, blobId }) => cid && blobId).map(load)).then((all) => new Map(/** @type {any} */ (all.flat()))), [isShown]);
  const content = useMemo(() => (isPlain ? fromText(toText(quote)) : quote), [isPlain]);
  // The focus goes where Ctrl+Z brings the original back.
  const replace = (/** @type {string} */ added) => {
    draft.change({ quote: '', html: draft.fields.html + added.replaceAll(' class="signature"', '') });
    editing.root.focus();
  };
  const edit = () => replace(isPlain ? fromText(`\n${toText(quote)}`) : fromText('') + serialize(parse(quote)));
  return html`
    <div class="original">
      <button type="button" class="bare" aria-expanded=${isShown} onClick=${() => setShown(!isShown)}>${isShown ? 'Hide' : 'Show'} the original</button>
      <button type="button" class="bare" title="To answer between its lines" onClick=${edit}>Edit as text</button>
      <button type="button" class="bare" aria-label="Remove the original" onClick=${() => replace('')}>Remove</button>
      ${isShown && html`<${HtmlFrame} key=${isPlain} title="The original message" html=${content} images=${images} />`}
    </div>`;
}

/** @param {{ draft: Draft, isInline?: boolean }} props */
export function Compose({ draft, isInline }) {
  const { fields, uploads } = draft;
  const [editing, form, picker] = [useEditing(), useRef(), useRef()];
  const [isMinimized, setMinimized] = useState(false);
  const [isDropTarget, setDropTarget] = useState(false);
  useEffect(() => {
    const before = /** @type {HTMLElement} */ (document.activeElement);
    return () => (form.current.contains(document.activeElement) || document.activeElement === document.body) && queueMicrotask(() => document.activeElement === document.body && before.focus());
  }, []);
  useEffect(() => {
    if (focused === requests) return;
    focused = requests;
    setMinimized(false);
    queueMicrotask(() => {
      const first = !fields.to.length ? '#compose-to' : fields.subject ? '.writing' : '#compose-subject';
      form.current.querySelector(first).focus();
      form.current.scrollIntoView({ block: 'nearest' });
    });
  }, [requests]);

  /** Images go into the text if they are pasted or dropped there. */
  const receive = (event, { files }) => {
    setDropTarget(false);
    if (!files.length) return;
    event.preventDefault();
    const images = [...files].map((file) => uploads.attach(file, editing.root.contains(event.target))).join('');
    if (images) editing.insert(images);
  };
  const more = ({ currentTarget: anchor }) => {
    const range = editing.range.cloneRange();
    openMenu(anchor, 'More options', [
      { label: 'Insert a template…', run: () => chooseTemplate(anchor, draft, (content) => editing.insert(fields.isPlain ? fromText(toText(content)) : content, range)) },
      !fields.isTemplate && { label: 'Save as template', run: () => saveAsTemplate(draft) },
      { label: fields.isPlain ? 'Switch to formatted text' : 'Switch to plain text', run: () => draft.change(fields.isPlain ? { isPlain: false } : asPlainText(draft.fields)) },
    ]);
  };
  const submit = () => (fields.isTemplate ? draft.close() : send(draft));
  const onKeyDown = (event) => {
    const press = (text) => [...form.current.querySelectorAll('button')].find((button) => button.title.includes(text))?.click();
    const key = `${event.ctrlKey || event.metaKey ? 'Ctrl+' : ''}${event.shiftKey ? 'Shift+' : ''}${event.key?.toUpperCase()}`;
    const run = { ESCAPE: () => draft.close(), 'Ctrl+ENTER': submit, 'Ctrl+S': () => draft.update(), ENTER: event.target.id === 'compose-subject' && (() => editing.root.focus()) }[key]
      ?? (/^Ctrl\+Shift\+[ABCDL]$/.test(key) && (() => press(key)));
    if (!run || event.isComposing) return;
    event.preventDefault();
    run();
  };
  const title = isInline ? 'Draft' : fields.subject || (fields.isTemplate ? 'Template' : 'New message');
  return html`
    <form ref=${form} class="composer ${isInline ? 'inline' : 'window'} ${isMinimized && 'minimized'} ${isDropTarget && 'drop-target'}" aria-label="Compose" data-own-keys
      onSubmit=${(event) => event.preventDefault()} onKeyDown=${onKeyDown} onPaste=${(event) => receive(event, event.clipboardData)} onDrop=${(event) => receive(event, event.dataTransfer)}
      onDragOver=${(event) => void (event.dataTransfer.types.includes('Files') && (event.preventDefault(), setDropTarget(true)))} onDragLeave=${() => setDropTarget(false)}>
      <div class="title">
        <h2 class="truncate">${title}</h2>
        <span class=${draft.error ? 'warning' : 'muted'} role=${draft.error ? 'status' : null}>${statusOf(draft)}</span>
        ${!isInline && html`<${Tool} icon="down" label=${isMinimized ? 'Restore' : 'Minimize'} onClick=${() => setMinimized(!isMinimized)} />`}
        <${Tool} icon="close" label="Save and close" shortcut="Esc" onClick=${() => draft.close()} />
      </div>
      <div class="sheet">
        <${Envelope} draft=${draft} />
        <${Editor} editing=${editing} label="Message" content=${fields.html} isPlain=${fields.isPlain} onChange=${(content) => draft.change({ html: content })}
          imageUrl=${(source) => uploads.imageUrl(source)} onPaste=${(content) => uploads.withoutData(content)}
          original=${fields.quote} onOriginal=${(quote) => draft.change({ quote })} />
        ${fields.quote && html`<${Original} draft=${draft} editing=${editing} />`}
      </div>
      <div class="actions">
        <${AttachmentList} uploads=${uploads} />
        <${Failure} error=${draft.refusal} />
        ${!draft.refusal && draft.error && !isTemporary(draft.error) && html`<${Notice} level="warning">The server cannot save the draft: ${draft.error.message}.<//>`}
        <button type="button" class="primary" title="Ctrl+Enter" onClick=${submit}>${fields.isTemplate ? 'Save template' : html`<${Icon} name="sent" />Send`}</button>
        ${!fields.isTemplate && html`<${Tool} icon="clock" label="Send later" shortcut="Ctrl+Shift+L"
          onClick=${({ currentTarget }) => isSendable(draft) && chooseTime(currentTarget, 'Send later', (time) => send(draft, time), maxDelay())} />`}
        <${Tool} icon="file" label="Attach files" shortcut="Ctrl+Shift+A" onClick=${() => picker.current.click()} />
        <input ref=${picker} type="file" multiple hidden onChange=${({ target }) => void ([...target.files].forEach((file) => uploads.attach(file, false)), (target.value = ''))} />
        ${!fields.isPlain && html`<${Formats} editing=${editing} />`}
        <span class="gap" />
        <${Tool} icon="more" label="More options" aria-haspopup="dialog" onClick=${more} />
        <${Tool} icon="trash" label=${fields.isTemplate ? 'Delete template' : 'Discard draft'} shortcut="Ctrl+Shift+D" onClick=${() => draft.discard()} />
      </div>
    </form>`;
}
