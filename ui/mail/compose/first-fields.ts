// What the fields of a draft are at first: for a link, a reply, a forward or a stored draft.
import { isTag } from 'domhandler';
import type { Address, BodyPart, Content, Email, Identity } from '../../jmap/types';
import { dateTime } from '../../shared/format';
import { t } from '../../shared/language';
import { randomId } from '../../shared/lists';
import { distinct, inFull, parseAddresses } from '../address';
import { isOutgoing } from '../answer-from';
import { listAddress, otherParts, textParts } from '../content';
import { unflowed } from '../lines';
import { isMask } from '../masks';
import type { Account } from '../state';
import type { AnswerMode } from '../write';
import { type Attachment, blank, EMPTY_LINE, type Fields, QUOTE, RECIPIENTS, withQuoteShown } from './fields';
import { withoutHiddenText } from './hidden-text';
import { fromText, isSignature, parse, QUOTE_START, serialize } from './markup';
import type { Outline } from './marks';
import { quotable } from './quoting';
import { identityFor, replyRecipients } from './reply-to';

export type Whole = Email & Content;

/** Of a long conversation, References has the first message and so many of the last. */
const MAX_REFERENCES = 20;

/** RFC 6068. Other header fields are ignored, above all "attach". */
export function fromMailto(address: string, identity: Identity): Fields {
  const [, path = '', query] = address.match(/^(?:mailto:)?([^?]*)\??(.*)/is) ?? [];

  // A plus sign is not a space here.
  const parameters = [...new URLSearchParams(`to=${path.replaceAll('&', '%26')}&${query}`.replaceAll('+', '%2B'))];
  const value = (name: string): string =>
    parameters
      .filter(([key]) => key.toLowerCase() === name)
      .map(([, text]) => text)
      .join(',');

  const fields = blank(identity);
  for (const name of RECIPIENTS) fields[name] = distinct(parseAddresses(value(name)));
  return {
    ...fields,
    subject: value('subject').replace(/\s/g, ' '),
    html: fields.html.replace(EMPTY_LINE, () => fromText(value('body'))),
  };
}

/** The whole text of a message as cleaned HTML. */
const bodyOf = (email: Content): string =>
  textParts(email)
    .map((part) => (part.type === 'text/html' ? quotable(part.value) : fromText(unflowed(part))))
    .join('');

const quotedBody = (email: Content): string => bodyOf(email).replaceAll(' class="signature"', '');

function attachmentsOf(email: Content): Attachment[] {
  const { embedded, files } = otherParts(email);
  const attachment = ({ name, type, size, blobId }: BodyPart, cid?: string): Attachment => ({
    key: randomId(),
    name: name ?? 'attachment',
    type,
    size,
    blobId,
    cid,
  });
  return [...embedded.map((part) => attachment(part, part.cid ?? undefined)), ...files.map((part) => attachment(part))];
}

/** RFC 5322 §3.6.4 */
function referencesFor({ references, inReplyTo, messageId }: Content): string[] | null {
  const all = [...(references ?? (inReplyTo?.length === 1 ? inReplyTo : [])), ...(messageId ?? [])];
  return all.length ? all.filter((_, index) => !index || index >= all.length - MAX_REFERENCES) : null;
}

function forwarding(fields: Fields, email: Whole, asAttachment: boolean): Fields {
  const original = email.subject ?? '';
  const subject = /^fwd?:/i.test(original) ? original : `Fwd: ${original}`;

  if (asAttachment) {
    const name = `${
      original
        .replace(/[\\/:*?"<>|]/g, '')
        .trim()
        .slice(0, 80) || 'message'
    }.eml`;
    return {
      ...fields,
      subject,
      attachments: [{ key: randomId(), name, type: 'message/rfc822', size: email.size, blobId: email.blobId }],
    };
  }

  const header = {
    [t('From')]: inFull(email.from),
    [t('Date')]: dateTime(email.sentAt ?? email.receivedAt),
    [t('Subject')]: original,
    [t('To')]: inFull(email.to),
    [t('Cc')]: inFull(email.cc),
  };
  const lines = Object.entries(header)
    .filter(([, value]) => value)
    .map(([name, value]) => `${name}: ${value}\n`);
  const quoted = {
    ...fields,
    subject,
    quote: fromText(`----- ${t('Forwarded message')} -----\n${lines.join('')}`) + quotedBody(email),
    attachments: attachmentsOf(email),
  };
  return { ...quoted, ...withQuoteShown(quoted) };
}

function recipientsFor(mode: AnswerMode, email: Whole, of: Account, identities: Identity[]): Partial<Fields> {
  const to = email.to ?? [];
  const list = listAddress(email);
  if (mode === 'replyList' && list) return { to: parseAddresses(list) };

  const first = replyRecipients(email, of, identities);
  const isOther = (address: Address): boolean => !identityFor(identities, [address]);
  const others = {
    to: distinct(to, first).filter(isOther),
    cc: distinct(email.cc ?? [], [...first, ...to]).filter(isOther),
  };
  return mode === 'replyAll' ? { to: [...first, ...others.to], cc: others.cc } : { to: first, others };
}

export function answering(
  mode: AnswerMode,
  whole: Whole,
  of: Account,
  sender: Identity,
  identities: Identity[],
): Fields {
  // What a mail program has sent from a mask has the user's name and address in Sent, and a quote must not repeat them.
  const isOwnMasked = isMask(sender) && isOutgoing(whole, of);
  const email = isOwnMasked ? { ...whole, from: [{ name: null, email: sender.email }] } : whole;

  const isReply = mode.startsWith('reply');
  const keyword = isReply ? '$answered' : '$forwarded';
  const fields: Fields = {
    ...blank(sender),
    threadId: email.threadId,
    references: referencesFor(email),
    original: { accountId: of.id, id: email.id, keyword, hadKeyword: Boolean(email.keywords[keyword]) },
    answered: { accountId: of.id, id: email.id },
    originalMask: isMask(sender) ? sender.email : null,
  };
  if (!isReply) return forwarding(fields, email, mode === 'attach');

  const attribution = t('On {date}, {sender} wrote:', {
    date: dateTime(email.sentAt ?? email.receivedAt),
    sender: inFull(email.from),
  });
  return {
    ...fields,
    ...recipientsFor(mode, email, of, [...identities, sender]),
    subject: `Re: ${(email.subject ?? '').replace(/^((re|aw|sv):\s*)+/i, '')}`,
    inReplyTo: email.messageId,
    quote: `${fromText(attribution)}${QUOTE_START}${quotedBody(email)}</blockquote>`,
    attachments: attachmentsOf(email).filter(({ cid }) => cid && !fields.isPlain),
  };
}

/** Without the elements that only enclose all the rest, because a signature is found only at the top level. */
function unwrapped(html: string): string {
  let nodes = parse(html);
  for (
    let [only] = nodes;
    nodes.length === 1 &&
    isTag(only) &&
    only.name === 'div' &&
    !only.attribs.dir &&
    !only.attribs.style &&
    !isSignature(only);
    [only] = nodes
  ) {
    if (!only.children.some((child) => isTag(child) && child.name === 'div')) break;
    nodes = only.children;
  }
  return serialize(nodes);
}

/** Those of an outline are the files that it names, and any that a mail client has added to it. */
function storedAttachments(email: Content, outline: Outline | null): Attachment[] {
  const parts = attachmentsOf(email);
  if (!outline) return parts;
  return [...outline.attachments, ...parts.filter(({ name }) => name !== outline.noteName)];
}

/** The fields of a stored message, with a new Message-ID. `outline` is given only for the user's own drafts and templates. */
export function fromStored(email: Content, sender: Identity, outline: Outline | null): Fields {
  const parts = textParts(email);
  const isOurs = parts.length === 1 && parts[0].type === 'text/html';
  const [, written, quote] =
    (isOurs && parts[0].value.match(new RegExp(`^([^]*?)${QUOTE}${EMPTY_LINE}([^]*)</div>`))) || [];

  return {
    ...blank(sender),
    to: email.to ?? [],
    cc: email.cc ?? [],
    bcc: email.bcc ?? [],
    subject: email.subject ?? '',
    isPlain: !parts.some(({ type }) => type === 'text/html'),
    wantsReceipt: Boolean(email['header:Disposition-Notification-To:asAddresses']?.length),
    html: unwrapped(withoutHiddenText(written === undefined ? bodyOf(email) : quotable(written))),
    quote: quote ? withoutHiddenText(quotable(quote)) : '',
    // The user may have written between its lines.
    isQuoteShown: true,
    attachments: storedAttachments(email, outline),
  };
}
