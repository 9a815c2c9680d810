// The fields of a draft, and the Email that they make.
import { isTag } from 'domhandler';
import { preferences } from '../../app/preferences';
import type { Address, Identity } from '../../jmap/types';
import { randomId } from '../../shared/lists';
import { addressKey, distinct, isValid, parseAddresses, withAsciiDomain } from '../address';
import { isMask } from '../masks';
import { escape, fromText, isSignature, lettersOf, parse, serialize, toText } from './markup';

export interface Attachment {
  key: string;
  name: string;
  type: string;
  size: number;
  blobId?: string;
  /** With it, it is an image in the text. */
  cid?: string;
}

export const RECIPIENTS = ['to', 'cc', 'bcc'] as const;
export type Recipient = (typeof RECIPIENTS)[number];

/** The browser keeps them as JSON, also from one version to the next. */
export interface Fields extends Record<Recipient, Address[]> {
  identity: Identity;
  /** The text of the From line while that is a field to type in. `identity` has the last valid address in it. */
  typedFrom?: string;
  messageId: string;
  /** What is in the fields for addresses, but not yet a chip. */
  typed: Record<Recipient, string>;
  subject: string;
  html: string;
  /** The original as cleaned HTML. It is never parsed into the page. */
  quote: string;
  /** Whether the original is in the editor. */
  isQuoteShown?: boolean;
  isPlain: boolean;
  isTemplate: boolean;
  wantsReceipt?: boolean;
  /** The name of the AI assistant that began this draft; empty if that name is not known. */
  assistant?: string;
  attachments: Attachment[];
  /** The names of the links to the files that were too large to attach. */
  linkNames?: string[];
  inReplyTo: string[] | null;
  references: string[] | null;
  /** The conversation under which it is shown. */
  threadId: string | null;
  /** What gets a keyword when this is sent. */
  original: { accountId: string; id: string; keyword: string; hadKeyword: boolean } | null;
  /** The message that this draft was begun as an answer to; null for a new message. For a reopened draft it is not known. */
  answered?: { accountId: string; id: string } | null;
  /** The mask of the message that is answered or forwarded. */
  originalMask: string | null;
  /** Those whom "Reply to all" adds. */
  others: { to: Address[]; cc: Address[] };
}

/** In a stored draft, what follows is the quoted original. */
export const QUOTE = '<div class="angarium-quote">';
export const EMPTY_LINE = '<div><br></div>';

const MENTION =
  /\b(attach(ed|ing|ments?)|enclosed|anbei|im anhang|ci-joint|pièces? jointes?|adjunt[oa]s?)\b|添付|مرفق/i;

export const newMessageId = (identity: Identity, name = randomId()): string =>
  `${name}@${withAsciiDomain(identity.email).split('@').pop()}`;

function signatureOf({ htmlSignature, textSignature }: Identity, isPlain: boolean): string {
  const content =
    htmlSignature && !(isPlain && textSignature)
      ? serialize(parse(htmlSignature))
      : textSignature && fromText(textSignature.replace(/^-- \r?\n/, ''));
  return content ? `<div class="signature"><div>--\xa0</div>${content}</div>` : '';
}

/** Replaces the signature of one identity with that of another, unless the user has written in it. A mask never keeps one. */
function withSignature({ html, identity, isPlain }: Fields, next: Identity): string {
  const nodes = parse(html);
  const old = nodes.find(isSignature);
  const signature = signatureOf(next, isPlain);

  // A signature that was removed has left its empty line.
  const gap = nodes.length > 1 && html.endsWith(EMPTY_LINE) ? '' : EMPTY_LINE;
  if (!old) return html + (signature && gap + signature);
  if (!isMask(next) && lettersOf([old]) !== lettersOf(parse(signatureOf(identity, isPlain)))) return html;
  return nodes.map((node) => (node === old ? signature : serialize(node))).join('');
}

/** The changes that give a draft another sender. */
export function withSender(fields: Fields, identity: Identity): Partial<Fields> {
  const isSameSignature = signatureOf(identity, fields.isPlain) === signatureOf(fields.identity, fields.isPlain);
  return isSameSignature && !isMask(identity) ? { identity } : { identity, html: withSignature(fields, identity) };
}

/** The address in the text of the From line, if that is exactly one. */
export function typedAddress(text: string): string | undefined {
  const list = parseAddresses(text);
  return list.length === 1 && isValid(list[0]) ? list[0].email : undefined;
}

/** Whether the user forwards masked mail from another address than its mask. */
export const leavesMask = ({ originalMask, identity }: Fields): boolean =>
  originalMask !== null && addressKey(originalMask) !== addressKey(identity.email);

export function blank(identity: Identity): Fields {
  const isPlain = Boolean(preferences.plainText);
  const signature = signatureOf(identity, isPlain);
  return {
    identity,
    messageId: newMessageId(identity),
    to: [],
    cc: [],
    bcc: [],
    typed: { to: '', cc: '', bcc: '' },
    subject: '',
    html: EMPTY_LINE + (signature && EMPTY_LINE + signature),
    quote: '',
    isPlain,
    isTemplate: false,
    attachments: [],
    inReplyTo: null,
    references: null,
    threadId: null,
    original: null,
    originalMask: null,
    others: { to: [], cc: [] },
  };
}

const isShown = (cid: string, html: string): boolean =>
  [escape(cid), encodeURIComponent(cid)].some((form) => html.includes(`cid:${form}`));

/** Without the images that were deleted from the text. */
export const attachmentsInUse = ({ attachments, html, quote }: Fields): Attachment[] =>
  attachments.filter(({ cid }) => !cid || isShown(cid, html) || isShown(cid, quote));

const plain = (html: string): string => html && fromText(toText(html));

/** The changes that put the original into the editor. */
export const withQuoteShown = ({ quote, isPlain }: Fields): Partial<Fields> => ({
  isQuoteShown: true,
  quote: isPlain ? plain(quote).replace(' class="signature"', '') : quote,
});

/** The images of the text become attachments. */
export function asPlainText(fields: Fields): Partial<Fields> {
  const attachments = attachmentsInUse(fields);
  for (const attachment of attachments) {
    if (attachment.cid && isShown(attachment.cid, fields.html)) attachment.cid = undefined;
  }
  return {
    isPlain: true,
    html: plain(fields.html),
    attachments,
    ...(fields.isQuoteShown && withQuoteShown({ ...fields, isPlain: true })),
  };
}

/** The recipients of a field, with what is still being typed. */
export const recipients = (fields: Fields, name: Recipient): Address[] =>
  distinct([...fields[name], ...parseAddresses(fields.typed[name])]);

/** Whether the user's own words mention an attachment. */
export function mentionsAttachment({ html }: Fields): boolean {
  const own = parse(html).filter((node) => !isSignature(node) && !(isTag(node) && node.name === 'blockquote'));
  return MENTION.test(toText(serialize(own)));
}

/** For Email/set. RFC 8621 §4.6 */
export function toEmail(fields: Fields, attachments: Attachment[]) {
  const { identity, isPlain, quote } = fields;
  const html = fields.html + (quote && `${QUOTE}${EMPTY_LINE}${quote}</div>`);
  const from = [{ name: identity.name || null, email: identity.email }];
  const addresses = (list: Address[]): Address[] | null => (list.length ? distinct(list) : null);

  return {
    from,
    replyTo: addresses(identity.replyTo ?? []),
    to: addresses(recipients(fields, 'to')),
    cc: addresses(recipients(fields, 'cc')),
    bcc: addresses([...recipients(fields, 'bcc'), ...(identity.bcc ?? [])]),
    subject: fields.subject,
    messageId: [fields.messageId],
    inReplyTo: fields.inReplyTo,
    // References to masked mail would make the server send a reopened draft from the mask.
    references: leavesMask(fields) ? null : fields.references,
    ...(fields.wantsReceipt && { 'header:Disposition-Notification-To:asAddresses': from }),
    textBody: [{ partId: 'text', type: 'text/plain' }],
    ...(!isPlain && { htmlBody: [{ partId: 'html', type: 'text/html' }] }),
    bodyValues: { text: { value: `${toText(html)}\n` }, ...(!isPlain && { html: { value: html } }) },
    attachments: attachments.map(({ blobId, name, type, cid }) => ({
      blobId,
      name,
      type,
      ...(cid && !isPlain ? { cid, disposition: 'inline' } : { disposition: 'attachment' }),
    })),
  };
}
