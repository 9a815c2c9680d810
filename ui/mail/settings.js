// The settings: identities with their signatures, rules, the vacation reply, sharing, and preferences of this browser.
import { addDays } from '../ui/days.js';
import { ask, Form } from '../ui/form.js';
import { size } from '../ui/format.js';
import { Failure, Item, items, Section, toast } from '../ui/parts.js';
import { parameter, setParameters } from '../ui/route.js';
import { askButton, ruleQuestion, Rules, startOf, Vacation } from '../ui/rules.js';
import { html, useEffect, useState } from '../ui/view.js';
import { isValid, parseAddresses, written } from './compose/addresses.js';
import { IMAGE_TYPE } from './compose/attachments.js';
import { Editor, Formats, useEditing } from './compose/editor.js';
import { escape, fromText, toText } from './compose/markup.js';
import { call, set } from './jmap.js';
import { attempt } from './menu.js';
import { preference, setPreference } from './preferences.js';
import { folders, own, useObjects } from './state.js';

const RIGHTS = ['mayReadItems', 'maySetSeen', 'maySetKeywords', 'mayAddItems', 'mayRemoveItems'];
/** The logo is stored with the identity, and sent with every message. */
const MAX_LOGO_OCTETS = 32 << 10;
const ACCESS = { read: 'Can read', write: 'Can read, add, move and delete' };

/** Changes objects, reads them again, and confirms it. @param {{ reload: () => unknown }} resource @param {string} type @param {object} args @param {string} text */
async function change(resource, type, args, text) {
  await set(type, args);
  await resource.reload();
  toast({ text });
}

/** An image for a signature, as HTML that contains it. @param {File} file @returns {Promise<string>} */
async function logoOf(file) {
  if (!IMAGE_TYPE.test(file.type)) throw new Error(`“${file.name}” was not added: a signature can have images in PNG, JPEG, GIF or WebP`);
  if (file.size > MAX_LOGO_OCTETS) throw new Error(`“${file.name}” (${size(file.size)}) was not added: an image in a signature can have ${size(MAX_LOGO_OCTETS)}`);

  const octets = new Uint8Array(await file.arrayBuffer());
  return `<img src="data:${file.type};base64,${btoa(String.fromCharCode(...octets))}" alt="${escape(file.name)}">`;
}

function IdentityForm({ identity, save, onClose }) {
  const editing = useEditing();
  const [signature, setSignature] = useState(identity.htmlSignature || fromText(identity.textSignature ?? ''));
  const [refusal, setRefusal] = useState(null);
  const receive = (/** @type {Event} */ event, /** @type {DataTransfer} */ { files }) => {
    if (!files.length) return;
    event.preventDefault();
    setRefusal(null);
    Promise.all([...files].map(logoOf)).then((images) => editing.insert(images.join('')), setRefusal);
  };
  const listField = (name, label, hint) => ({ name, label, hint, isOptional: true, isHalf: true, value: identity[name]?.map(written).join(', ') });
  const fields = [
    { name: 'name', label: 'Name', isOptional: true, isHalf: true, value: identity.name, attributes: { autocapitalize: 'words' } },
    { name: 'email', label: 'Address', isHalf: true, value: identity.email, attributes: { readonly: Boolean(identity.id) } },
    listField('replyTo', 'Reply to', 'If answers should go elsewhere.'),
    listField('bcc', 'Always Bcc', 'Gets a copy of each message.'),
  ];
  const addresses = (field, text) => {
    const list = parseAddresses(text ?? '');
    const wrong = list.find((address) => !isValid(address));
    if (wrong) throw Object.assign(new Error(`“${wrong.email}” is not an email address`), { field });
    return list.length ? list : null;
  };
  const submit = async ({ name = '', email, replyTo, bcc }) => {
    const textSignature = toText(signature).trimEnd();
    const htmlSignature = textSignature || signature.includes('<img') ? signature : '';
    await save({ name, ...(!identity.id && { email }), replyTo: addresses('replyTo', replyTo), bcc: addresses('bcc', bcc), textSignature, htmlSignature });
    onClose();
  };
  useEffect(() => document.getElementById('field-name')?.focus(), []);
  return html`
    <${Form} fields=${fields} action="Save" submit=${submit}>
      <div class="signature-field" onPaste=${(event) => receive(event, event.clipboardData)} onDrop=${(event) => receive(event, event.dataTransfer)}>
        <div class="heading"><span>Signature</span><${Formats} editing=${editing} /></div>
        <${Editor} editing=${editing} label="Signature" content=${signature} onChange=${setSignature} />
        <${Failure} error=${refusal} />
      </div>
      <button type="button" onClick=${onClose}>Cancel</button>
    <//>`;
}

function Identities() {
  const resource = useObjects('Identity');
  const [open, setOpen] = useState(/** @type {any} */ (null));
  const save = (values) => change(resource, 'Identity', open.id ? { update: { [open.id]: values } } : { create: { identity: values } }, 'Identity saved.');
  const remove = ({ id, email }) => ({
    title: `Delete the identity ${email}?`, text: 'Its signature is deleted too.', isDangerous: true, submit: () => change(resource, 'Identity', { destroy: [id] }, 'Identity deleted.'),
  });
  const add = !open && resource.data && html`<button class="bare" onClick=${() => setOpen({ email: resource.data[0].email })}>Add identity</button>`;
  return html`
    <${Section} title="Identities and signatures" action=${add}>
      ${open ? html`<${IdentityForm} identity=${open} save=${save} onClose=${() => setOpen(null)} />` : items(resource, 'None.', (identity) => html`
        <${Item} key=${identity.id} title=${written(identity)} detail=${identity.textSignature || toText(identity.htmlSignature) || 'No signature'}>
          ${identity.mayDelete && askButton('Delete', remove(identity))}<button class="bare" onClick=${() => setOpen(identity)}>Edit</button>
        <//>`)}
    <//>`;
}

const folderNames = () => folders(own).filter(({ role }) => !role || role === 'archive' || role === 'trash').map(({ path }) => path);

/** It takes the place of a rule for the same messages. */
async function addRule(rule) {
  const isSame = ({ field, value }) => field === rule.field && value.toLowerCase() === rule.value.toLowerCase();
  const { id, ...replaced } = (await call('MailRule/get', { ids: null })).list.find(isSame) ?? {};
  const { created } = await set('MailRule', { destroy: id ? [id] : [], create: { rule } });
  const undo = () => attempt(async () => (await set('MailRule', { destroy: [created.rule.id], create: id ? { replaced } : {} }), toast({ text: 'Rule removed.' })));
  toast({ text: `Rule ${id ? 'changed' : 'added'}. It applies to new mail.`, undo });
}

export const askRule = (values) => ask(ruleQuestion(addRule, folderNames(), values));

function OwnRules() {
  const list = useObjects('MailRule');
  return html`
    <${Rules} list=${list} folders=${folderNames()} add=${(rule) => addRule(rule).then(list.reload)}
      remove=${({ id }) => change(list, 'MailRule', { destroy: [id] }, 'Rule removed.')} />`;
}

function OwnVacation() {
  const resource = useObjects('VacationResponse');
  const [reply] = resource.data ?? [];
  const midnight = (day) => (day ? startOf(day).toISOString().replace('.000', '') : null);
  const update = (singleton, text) => change(resource, 'VacationResponse', { update: { singleton } }, text);
  const save = ({ first_day: first, last_day: last, subject = null, text }) => {
    if (last < first) throw Object.assign(new Error('the last day is before the first'), { field: 'last_day' });
    return update({ isEnabled: true, fromDate: midnight(first), toDate: midnight(last && addDays(last, 1)), subject, textBody: text, htmlBody: null }, 'Vacation reply saved.');
  };
  const data = reply && { enabled: reply.isEnabled, first_day: reply.fromDate, last_day: reply.toDate, subject: reply.subject, text: reply.textBody };
  return html`
    <${Vacation} data=${data} error=${resource.error} save=${save} afterwards="Its text is kept for the next time."
      turnOff=${() => update({ isEnabled: false }, 'Vacation reply turned off.')} />`;
}

function Sharing() {
  const resource = useObjects('Mailbox');
  const [addresses, setAddresses] = useState({});
  const shares = resource.data && folders(own).flatMap(({ id, path }) =>
    Object.entries(resource.data.find((mailbox) => mailbox.id === id)?.shareWith ?? {}).map(([who, rights]) => ({ id, path, who, rights, address: addresses[who] ?? 'another account' })));
  const ids = [...new Set(shares?.map(({ who }) => who))];
  const readAddresses = async () => setAddresses(Object.fromEntries((await call('Principal/get', { ids })).list.map(({ id, email }) => [id, email])));
  useEffect(() => ids.length && attempt(readAddresses), [ids.join()]);
  const share = (id, who, rights, text) => change(resource, 'Mailbox', { update: { [id]: { [`shareWith/${who.replaceAll('~', '~0').replaceAll('/', '~1')}`]: rights } } }, text);
  const question = {
    title: 'Share a folder', action: 'Share', text: 'The other person sees it in the webmail and in mail programs, without the folders inside it.',
    fields: [
      { name: 'id', label: 'Folder', options: folders(own).map(({ id, path }) => /** @type {[string, string]} */ ([id, path])), value: parameter('mailbox') || undefined },
      { name: 'address', label: 'Address', hint: 'Somebody in your organization.' },
      { name: 'access', label: 'Access', options: Object.entries(ACCESS) },
    ],
    submit: ({ id, address, access }) => share(id, address, Object.fromEntries(RIGHTS.map((right, i) => [right, !i || access === 'write'])), `Folder shared with ${address}.`),
  };
  useEffect(() => parameter('mailbox') && (ask(question), setParameters({ mailbox: null })), [parameter('mailbox')]);
  return html`
    <${Section} title="Shared folders" action=${askButton('Share a folder', question)}>
      ${items({ data: shares, error: resource.error }, 'None. Only you can read your mail.', ({ id, path, who, rights, address }) => html`
        <${Item} title=${html`<b>${path}</b> with ${address}`} detail=${ACCESS[rights.mayRemoveItems || rights.mayAddItems ? 'write' : 'read']}>
          <button class="bare" onClick=${() => attempt(() => share(id, who, null, `${path} is no longer shared with ${address}.`))}>Stop sharing</button>
        <//>`)}
    <//>`;
}

function Preferences() {
  const senders = preference('imageSenders') ?? [];
  return html`
    <${Section} title="In this browser, until you log out">
      <div class="form"><label class="check">
        <input type="checkbox" checked=${Boolean(preference('plainText'))} onChange=${({ target }) => setPreference('plainText', target.checked)} />Write messages in plain text
      </label></div>
      ${senders.length > 0 && html`<ul class="items">${senders.map((sender) => html`
        <${Item} key=${sender} title=${sender} detail="Images are always loaded">
          <button class="bare" onClick=${() => setPreference('imageSenders', senders.filter((other) => other !== sender))}>Ask again</button>
        <//>`)}</ul>`}
    <//>`;
}

export const Sections = () => html`
  <div class="sections">
    <header>
      <div class="heading"><h1>Settings</h1><a class="button" href="/mail">Back to mail</a></div>
      <p class="secondary">Your password, second factor, devices and forwarding are on <a href="/account">your account page</a>.</p>
    </header>
    <${Identities} /><${OwnRules} /><${OwnVacation} /><${Sharing} /><${Preferences} />
  </div>`;
