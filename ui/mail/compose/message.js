// The fields of a draft: what they are at first for a reply, a forward or a stored draft, and the Email that they make.
import { dateTime } from '../../ui/format.js';
import { inFull, otherParts, textParts } from '../content.js';
import { preference } from '../preferences.js';
import { unflowed } from '../reader/text.js';
import { distinct, parseAddresses } from './addresses.js';
import { escape, fromText, parse, serialize, toText } from './markup.js';
import { quotable } from './quoting.js';

/**
 * @typedef {import('./addresses.js').Address} Address
 * @typedef {{ key: string, name: string, type: string, size: number, blobId?: string, cid?: string }} Attachment  With a `cid` it is an image in the text.
 * @typedef {ReturnType<typeof blank>} Fields
 */

/** In a stored draft, what follows is the quoted original. */
const QUOTE = '<div class="angarium-quote">';
const EMPTY_LINE = '<div><br></div>';
export const RECIPIENTS = /** @type {const} */ (['to', 'cc', 'bcc']);

/** `crypto.randomUUID` exists only with HTTPS. */
export const randomId = () => Array.from(crypto.getRandomValues(new Uint32Array(4)), (n) => n.toString(36)).join('');
export const newMessageId = (identity) => `${randomId()}@${identity.email.split('@').pop()}`;

export function signatureOf({ htmlSignature, textSignature }, isPlain = false) {
  const content = htmlSignature && !(isPlain && textSignature) ? serialize(parse(htmlSignature)) : textSignature && fromText(textSignature.replace(/^-- \r?\n/, ''));
  return content ? `<div class="signature"><div>--\xa0</div>${content}</div>` : '';
}

/** Replaces the signature of one identity with that of another, unless the user has written in it. @param {Fields} fields */
export function withSignature({ html, identity, isPlain }, next) {
  const root = parse(html);
  const old = root.querySelector(':scope > .signature');
  if (old && toText(serialize(old)) !== toText(signatureOf(identity, isPlain))) return html;
  const nodes = parse((old || !signatureOf(next) ? '' : EMPTY_LINE) + signatureOf(next, isPlain)).childNodes;
  if (old) old.replaceWith(...nodes);
  else root.append(...nodes);
  return serialize(root);
}

export function blank(identity) {
  const [isPlain, none] = [Boolean(preference('plainText')), /** @type {Address[]} */ ([])];
  const signature = signatureOf(identity, isPlain);
  return {
    identity, messageId: newMessageId(identity), to: none, cc: none, bcc: none, subject: '', isPlain, isTemplate: false,
    /** What is in the fields for addresses, but not yet a chip. */
    typed: { to: '', cc: '', bcc: '' },
    html: EMPTY_LINE + (signature && EMPTY_LINE + signature),
    /** The original as cleaned HTML. It is never parsed into the page. */
    quote: '',
    attachments: /** @type {Attachment[]} */ ([]),
    inReplyTo: /** @type {string[] | null} */ (null),
    references: /** @type {string[] | null} */ (null),
    /** The conversation under which it is shown. */
    threadId: /** @type {string | null} */ (null),
    /** What gets a keyword when this is sent. */
    original: /** @type {{ accountId: string, id: string, keyword: string, hadKeyword: boolean } | null} */ (null),
    /** Those whom "Reply to all" adds. */
    others: { to: none, cc: none },
  };
}

/** RFC 6068. Other header fields are ignored, above all "attach". @param {string} address @returns {Fields} */
export function fromMailto(address, identity) {
  const [, path, query] = address.match(/^(?:mailto:)?([^?]*)\??(.*)/is) ?? [];
  // A plus sign is not a space here.
  const parameters = [...new URLSearchParams(`to=${path.replaceAll('&', '%26')}&${query}`.replaceAll('+', '%2B'))];
  const value = (name) => parameters.filter(([key]) => key.toLowerCase() === name).map(([, text]) => text).join(',');
  const fields = blank(identity);
  for (const name of RECIPIENTS) fields[name] = distinct(parseAddresses(value(name)));
  return { ...fields, subject: value('subject').replace(/\s/g, ' '), html: fields.html.replace(EMPTY_LINE, () => fromText(value('body'))) };
}

/** The identity for the first of the addresses that has one, also with a "+tag". @param {any[]} identities @param {Address[]} addresses */
function identityFor(identities, addresses) {
  const find = (address) => identities.find(({ email }) => email.toLowerCase() === address);
  return addresses.map(({ email }) => find(email.toLowerCase()) ?? find(email.toLowerCase().replace(/\+[^@]*/, ''))).find(Boolean);
}

const hasHtml = (email) => textParts(email).some(({ type }) => type === 'text/html');
/** The whole text of a message as cleaned HTML. */
const bodyOf = (email) => textParts(email).map((part) => (part.type === 'text/html' ? quotable(part.value) : fromText(unflowed(part)))).join('');

/** @returns {Attachment[]} */
function attachmentsOf(email) {
  const { embedded, files } = otherParts(email);
  const attachment = ({ name, type, size, blobId }, cid) => ({ key: randomId(), name: name ?? 'attachment', type, size, blobId, cid });
  return [...embedded.map((part) => attachment(part, part.cid)), ...files.map((part) => attachment(part))];
}

/** @param {'reply' | 'replyAll' | 'forward' | 'attach'} mode @param {any[]} identities @returns {Fields} */
export function answering(mode, email, accountId, identities) {
  const [from, to, cc] = [email.from ?? [], email.to ?? [], email.cc ?? []];
  // The topmost Delivered-To is ours and names the account, so an address that was forwarded from, or an alias, comes before it.
  const mailboxes = email['header:Delivered-To:asText:all'];
  const delivered = [...mailboxes.slice(1), ...email['header:X-Original-To:asText:all'], ...mailboxes].flatMap(parseAddresses);
  const sender = identityFor(identities, from);
  const fields = blank(sender ?? identityFor(identities, [...to, ...cc, ...delivered]) ?? identities[0]);
  const [isReply, subject, date] = [mode.startsWith('reply'), email.subject ?? '', dateTime(email.sentAt ?? email.receivedAt)];
  const keyword = isReply ? '$answered' : '$forwarded';
  // RFC 5322 §3.6.4. Of a long conversation, the first and the last messages are enough.
  const earlier = email.references ?? (email.inReplyTo?.length === 1 ? email.inReplyTo : []);
  const references = [...earlier, ...(email.messageId ?? [])].filter((_, i, all) => !i || i >= all.length - 20);
  Object.assign(fields, { threadId: email.threadId, references: references.length ? references : null, original: { accountId, id: email.id, keyword, hadKeyword: Boolean(email.keywords?.[keyword]) } });
  const body = bodyOf(email).replaceAll(' class="signature"', '');
  if (!isReply) {
    fields.subject = /^fwd?:/i.test(subject) ? subject : `Fwd: ${subject}`;
    const name = `${subject.replace(/[\\/:*?"<>|]/g, '').trim().slice(0, 80) || 'message'}.eml`;
    if (mode === 'attach') return { ...fields, attachments: [{ key: randomId(), name, type: 'message/rfc822', size: email.size, blobId: email.blobId }] };
    const header = Object.entries({ From: inFull(from), Date: date, Subject: subject, To: inFull(to), Cc: inFull(cc) }).filter(([, value]) => value);
    return { ...fields, quote: fromText(`----- Forwarded message -----\n${header.map((line) => `${line.join(': ')}\n`).join('')}`) + body, attachments: attachmentsOf(email) };
  }
  // A reply to one's own message goes to its recipients.
  const first = distinct(email.replyTo?.length && !sender ? email.replyTo : sender && to.length ? to : from);
  const isOther = (address) => !identityFor(identities, [address]);
  const others = { to: distinct(to, first).filter(isOther), cc: distinct(cc, [...first, ...to]).filter(isOther) };
  const [start] = serialize(parse('<blockquote>')).split('</');
  return {
    ...fields, ...(mode === 'replyAll' ? { to: [...first, ...others.to], cc: others.cc } : { to: first, others }),
    subject: `Re: ${subject.replace(/^((re|aw|sv):\s*)+/i, '')}`, inReplyTo: email.messageId,
    quote: `${fromText(`On ${date}, ${inFull(from)} wrote:`)}${start}${body}</blockquote>`, attachments: attachmentsOf(email).filter(({ cid }) => cid && !fields.isPlain),
  };
}

/** The fields of a stored message, with a new Message-ID: if it is also open elsewhere, neither version replaces the other. @returns {Fields} */
export function fromStored(email, identities) {
  const [first, ...more] = textParts(email);
  const [, own, quote] = (first?.type === 'text/html' && !more.length && first.value.match(new RegExp(`^([^]*?)${QUOTE}${EMPTY_LINE}([^]*)</div>`))) || [];
  const nodes = parse(own ?? bodyOf(email));
  // A signature is found only at the top level.
  while (nodes.childNodes.length === 1 && nodes.querySelector(':scope > div:not(.signature) > div')) nodes.replaceChildren(...nodes.children[0].childNodes);
  return {
    ...blank(identityFor(identities, email.from ?? []) ?? identities[0]), to: email.to ?? [], cc: email.cc ?? [], bcc: email.bcc ?? [], subject: email.subject ?? '',
    isPlain: !hasHtml(email), html: serialize(nodes), quote: quote ? quotable(quote) : '', attachments: attachmentsOf(email),
  };
}

const isShown = (cid, html) => [escape(cid), encodeURIComponent(cid)].some((form) => html.includes(`cid:${form}`));

/** Without the images that were deleted from the text. @param {Fields} fields */
export const attachmentsInUse = ({ attachments, html, quote }) => attachments.filter(({ cid }) => !cid || isShown(cid, html) || isShown(cid, quote));

/** The images of the text become attachments. @param {Fields} fields */
export const asPlainText = (fields) => ({
  isPlain: true, html: fromText(toText(fields.html)),
  attachments: attachmentsInUse(fields).map((attachment) => Object.assign(attachment, attachment.cid && isShown(attachment.cid, fields.html) && { cid: undefined })),
});

/** The recipients of a field, with what is still being typed. @param {Fields} fields @param {typeof RECIPIENTS[number]} name */
export const recipients = (fields, name) => distinct([...fields[name], ...parseAddresses(fields.typed[name])]);

/** Whether the user's own words mention an attachment. @param {Fields} fields */
export function mentionsAttachment({ html }) {
  const root = parse(html);
  root.querySelectorAll('blockquote, .signature').forEach((node) => node.remove());
  return /\b(attach(ed|ing|ments?)|enclosed|anbei|im anhang|ci-joint|pièces? jointes?|adjunt[oa]s?)\b/i.test(toText(serialize(root)));
}

/** For Email/set (RFC 8621 §4.6). @param {Fields} fields @param {Attachment[]} attachments */
export function toEmail(fields, attachments) {
  const { identity, isPlain, quote } = fields;
  const html = fields.html + (quote && `${QUOTE}${EMPTY_LINE}${quote}</div>`);
  const addresses = (list) => (list.length ? distinct(list) : null);
  return {
    from: [{ name: identity.name || null, email: identity.email }], replyTo: addresses(identity.replyTo ?? []),
    to: addresses(recipients(fields, 'to')), cc: addresses(recipients(fields, 'cc')), bcc: addresses([...recipients(fields, 'bcc'), ...(identity.bcc ?? [])]),
    subject: fields.subject, messageId: [fields.messageId], inReplyTo: fields.inReplyTo, references: fields.references,
    textBody: [{ partId: 'text', type: 'text/plain' }], ...(!isPlain && { htmlBody: [{ partId: 'html', type: 'text/html' }] }),
    bodyValues: { text: { value: `${toText(html)}\n` }, ...(!isPlain && { html: { value: html } }) },
    attachments: attachments.map(({ blobId, name, type, cid }) => ({ blobId, name, type, ...(cid && !isPlain ? { cid, disposition: 'inline' } : { disposition: 'attachment' }) })),
  };
}
