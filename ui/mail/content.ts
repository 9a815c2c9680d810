// What is loaded of an opened message, and what follows from it.
import type { BodyPart, BodyValue, Content } from '../jmap/types';
import { t } from '../shared/language';
import { inFull } from './address';

export type TextPart = BodyPart & BodyValue;

/** Arguments of Email/get and Email/parse. */
export const CONTENT = {
  properties: [
    'blobId',
    'messageId',
    'inReplyTo',
    'references',
    'from',
    'sender',
    'replyTo',
    'to',
    'cc',
    'bcc',
    'subject',
    'sentAt',
    'headers',
    'authorProof',
    'isSenderChecked',
    'answerFrom',
    'smimeSignature',
    'header:Delivered-To:asText:all',
    'header:X-Original-To:asText:all',
    'header:List-Unsubscribe:asURLs',
    'header:List-Post:asURLs',
    'header:Disposition-Notification-To:asAddresses',
    'header:Angarium-Assistant:asText',
    'htmlBody',
    'attachments',
    'bodyValues',
  ],
  bodyProperties: ['partId', 'blobId', 'size', 'name', 'type', 'charset', 'cid', 'disposition', 'header:Content-Type'],
  fetchHTMLBodyValues: true,
  maxBodyValueBytes: 2_000_000,
  cleanHtml: true,
};

export const PHOTO = /^image\/(png|jpeg|gif|webp|avif)$/;

/** The header fields that every view of a message shows, by their labels. */
export const addressFields = (content: Content) => ({
  [t('From')]: content.from,
  [t('Sent by')]: content.sender,
  [t('Reply to')]: content.replyTo,
  [t('To')]: content.to,
  [t('Cc')]: content.cc,
  [t('Bcc')]: content.bcc,
});

export const addressLines = (content: Content): Record<string, string> =>
  Object.fromEntries(Object.entries(addressFields(content)).map(([label, list]) => [label, inFull(list)]));

/** The parts that are shown as text or HTML, each with its value. */
export const textParts = (content: Content): TextPart[] =>
  content.htmlBody
    .filter(({ partId }) => content.bodyValues[partId])
    .map((part) => ({ ...part, ...content.bodyValues[part.partId] }));

/** The servers of the remote images. */
export const imageHosts = (content: Content): string[] => [
  ...new Set(textParts(content).flatMap((part) => part.imageHosts ?? [])),
];

export function decoded(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

/** The parts besides the text: the images that the HTML shows, and the files. */
export function otherParts(content: Content): { embedded: BodyPart[]; files: BodyPart[] } {
  const markup = textParts(content)
    .filter(({ type }) => type === 'text/html')
    .map(({ value }) => value)
    .join('');
  const used = new Set(
    [...markup.matchAll(/(?:"|&quot;)cid:(.*?)(?:"|&quot;)/gi)].map(([, cid]) => decoded(cid.replaceAll('&amp;', '&'))),
  );

  const parts = [...content.htmlBody.filter(({ partId }) => !content.bodyValues[partId]), ...content.attachments];
  const unique = [...new Map(parts.map((part) => [part.blobId, part])).values()];
  const isEmbedded = (part: BodyPart): boolean =>
    Boolean(part.cid && used.has(part.cid)) && /^image\/|^application\/octet-stream$/.test(part.type);
  return { embedded: unique.filter(isEmbedded), files: unique.filter((part) => !isEmbedded(part)) };
}

/** Photos that the sender has put between pieces of text, as Apple's Mail does. */
export function placedImages(content: Content): BodyPart[] {
  const { embedded } = otherParts(content);
  return content.htmlBody.filter(
    ({ type, blobId }) => PHOTO.test(type) && !embedded.some((part) => part.blobId === blobId),
  );
}

/** The address to which a mailing list takes posts. RFC 2369 */
export function listAddress(content: Content): string | undefined {
  const url = content['header:List-Post:asURLs']?.find((one) => /^mailto:/i.test(one));
  return url && decoded(url.slice('mailto:'.length).split('?')[0]);
}

export interface Checks {
  /** The domain in From, if the message is known to come from there. */
  author?: string;
  signers: string[];
  sender?: string;
}

/** The Authentication-Results of the last server that has received the message. What is below its Received may be the sender's own. RFC 8601 §5 */
function latestResults({ headers }: Content): string | undefined {
  const first = headers.find(({ name }) => /^(received|authentication-results)$/i.test(name));
  return first?.name === 'Authentication-Results' ? first.value : undefined;
}

/** Also for imported mail, by the word of its former server: a forger gains nothing by claiming a failure. */
export const mayBeForged = (content: Content): boolean => /;\s+dmarc=fail/.test(latestResults(content) ?? '');

/** What this server found out about the sender, or null if it did not check. An imported message can have any header. */
export function authentication(content: Content): Checks | null {
  const { from, authorProof, isSenderChecked } = content;
  const results = latestResults(content);
  if (!results || !(isSenderChecked ?? authorProof)) return null;

  const passed = (method: string, property: string): string[] =>
    [...results.matchAll(new RegExp(`;\\s+${method}=pass\\s+${property}=([^\\s;]+)`, 'g'))].map(([, domain]) => domain);
  const author = authorProof?.domain;
  const claimed = from?.length === 1 && URL.parse(`http://${from[0].email.split('@').at(-1)}`)?.hostname;

  return {
    author: author === claimed ? author : undefined,
    signers: [...new Set(passed('dkim', 'header.d'))],
    sender: passed('spf', 'smtp.mailfrom')[0],
  };
}

/** The values of a field that this server has put above its Received. What is below may be the sender's own. */
export function addedFields({ headers }: Content, name: string): string[] {
  const added = headers.slice(
    0,
    Math.max(
      0,
      headers.findIndex((field) => /^received$/i.test(field.name)),
    ),
  );
  return added.filter((field) => field.name === name).map(({ value }) => value.trim());
}
