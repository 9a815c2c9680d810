// What is loaded of an opened message, and what follows from it.

/** Arguments of Email/get and Email/parse. */
export const CONTENT = {
  properties: [
    'blobId', 'messageId', 'inReplyTo', 'references', 'from', 'sender', 'replyTo', 'to', 'cc', 'bcc', 'subject', 'sentAt', 'headers',
    'header:Delivered-To:asText:all', 'header:X-Original-To:asText:all', 'header:List-Unsubscribe:asURLs', 'htmlBody', 'attachments', 'bodyValues',
  ],
  bodyProperties: ['partId', 'blobId', 'size', 'name', 'type', 'charset', 'cid', 'header:Content-Type'],
  fetchHTMLBodyValues: true,
  maxBodyValueBytes: 2_000_000,
  cleanHtml: true,
};

/** @typedef {{ name: string | null, email: string }} Address */

/** Without the characters that reverse or hide the text after them, as in "fdp.exe". @param {string} text */
export const withoutControls = (text) => text.replace(/[\p{Cc}\u202a-\u202e\u2066-\u2069]/gu, '');

/** @param {Address} [address] */
export const nameOf = (address) => withoutControls(address?.name || address?.email || 'Unknown sender');

/** @param {Address[] | null} addresses */
export const inFull = (addresses) =>
  withoutControls(addresses?.map(({ name, email }) => (name ? `${name} <${email}>` : email)).join(', ') ?? '');

/** The header fields that every view of a message shows, by their labels. */
export const addressFields = (content) => ({
  From: inFull(content.from), 'Sent by': inFull(content.sender), 'Reply to': inFull(content.replyTo),
  To: inFull(content.to), Cc: inFull(content.cc), Bcc: inFull(content.bcc),
});

/** The parts that are shown as text or HTML, each with its value. */
export const textParts = (content) =>
  content.htmlBody.filter(({ partId }) => content.bodyValues[partId]).map((part) => ({ ...part, ...content.bodyValues[part.partId] }));

/** The servers of the remote images. @returns {string[]} */
export const imageHosts = (content) => [...new Set(textParts(content).flatMap((part) => part.imageHosts ?? []))];

/** The parts besides the text: the images that the HTML shows, and the files. */
export function otherParts(content) {
  const markup = textParts(content).filter(({ type }) => type === 'text/html').map(({ value }) => value).join('');
  const used = new Set([...markup.matchAll(/(?:"|&quot;)cid:(.*?)(?:"|&quot;)/gi)].map(([, cid]) => decoded(cid.replaceAll('&amp;', '&'))));
  const parts = [...content.htmlBody.filter(({ partId }) => !content.bodyValues[partId]), ...content.attachments];
  const unique = [...new Map(parts.map((part) => [part.blobId, part])).values()];
  const isEmbedded = (part) => used.has(part.cid) && /^image\/|^application\/octet-stream$/.test(part.type);
  return { embedded: unique.filter(isEmbedded), files: unique.filter((part) => !isEmbedded(part)) };
}

/** Photos that the sender has put between pieces of text, as Apple's Mail does. @returns {any[]} */
export function placedImages(content) {
  const { embedded } = otherParts(content);
  const isPlaced = ({ type, blobId }) => /^image\/(png|jpeg|gif|webp|avif)$/.test(type) && !embedded.some((part) => part.blobId === blobId);
  return content.htmlBody.filter(isPlaced);
}

/** @param {string} text */
function decoded(text) {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

/**
 * What this server found out about the sender, or null if it did not check. Its Authentication-Results is above its
 * Received; what is below may be the sender's own. RFC 8601 §5
 */
export function authentication({ headers, from }) {
  const first = headers.find(({ name }) => /^(received|authentication-results)$/i.test(name));
  if (first?.name !== 'Authentication-Results') return null;
  const passed = (method, property) =>
    [...first.value.matchAll(new RegExp(`;\\s+${method}=pass\\s+${property}=([^\\s;]+)`, 'g'))].map(([, domain]) => domain);
  const author = passed('dmarc', 'header.from')[0];
  return {
    /** The domain in From, if the message is known to come from there. */
    author: from?.length === 1 && author === URL.parse(`http://${from[0].email.split('@').at(-1)}`)?.hostname ? author : undefined,
    hasFailed: /;\s+dmarc=fail/.test(first.value),
    signers: [...new Set(passed('dkim', 'header.d'))],
    sender: passed('spf', 'smtp.mailfrom')[0],
  };
}

/**
 * The values of a field that this server has put above its Received. What is below may be the sender's own.
 * @param {{ headers: { name: string, value: string }[] }} content @param {string} name @returns {string[]}
 */
export function addedFields({ headers }, name) {
  const added = headers.slice(0, Math.max(0, headers.findIndex((field) => /^received$/i.test(field.name))));
  return added.filter((field) => field.name === name).map(({ value }) => value.trim());
}
