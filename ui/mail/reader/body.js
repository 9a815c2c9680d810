// The text of a message, and the decision about its remote images.
import { plural } from '../../ui/format.js';
import { Notice, showError, toast } from '../../ui/parts.js';
import { html, redraw, useMemo } from '../../ui/view.js';
import { authentication, imageHosts, nameOf, otherParts, placedImages, textParts } from '../content.js';
import { preference, setPreference } from '../preferences.js';
import { account, byRole } from '../state.js';
import { keepCopy, readCopy } from '../storage.js';
import { HtmlFrame } from './html.js';
import { addressOfPart, download } from './loading.js';
import { PlainText } from './text.js';

/** Each part may need a frame, and each image a request. */
const MAX_PARTS = 20;
const MAX_EMBEDDED_IMAGES = 60;
const MAX_COPY_OCTETS = 1 << 20;
const NAMED_HOSTS = 3;
/** The subject of a forward, whose original is its point, as mail programs write it in their languages. */
const FORWARD = /^\s*(fwd?|wg|tr|rv|enc|i|vs|vb|pd|doorst|転送|转发|轉寄|전달)\s*[:：]/i;

/** The blob ids of the messages whose images were asked for since the page was loaded. */
const allowedOnce = new Set();

/** @param {{ blobId: string }} email */
export function allowImages({ blobId }) {
  allowedOnce.add(blobId);
  redraw();
}

export const isJunk = (email) => Boolean(email?.mailboxIds[byRole('junk')?.id]);

/** The address under which "always" is noted. Anybody can write any address into From, so it must be proven. */
const provenSender = (email, content) => email && !isJunk(email) && authentication(content)?.author && content.from[0].email.toLowerCase();

/** @returns {string[]} */
const trustedSenders = () => preference('imageSenders') ?? [];

/** @param {any} email  Null for an attached message. */
export const isTrusted = (email, content) => trustedSenders().includes(provenSender(email, content));
export const allowsRemote = (email, content) => allowedOnce.has(content.blobId) || isTrusted(email, content);

/** @param {boolean} isOn */
export async function trustSender(email, content, isOn) {
  const sender = provenSender(email, content);
  await setPreference('imageSenders', [...trustedSenders().filter((other) => other !== sender), ...(isOn ? [sender] : [])]);
  const text = `Images from ${sender} are ${isOn ? 'always loaded' : 'loaded only on request'}.`;
  toast({ text, undo: () => trustSender(email, content, !isOn).catch(showError) });
}

/** By Content-ID; small ones are kept for reading offline. The text is also shown if some are missing. @returns {Promise<Map<string, Blob>>} */
export async function embeddedImages(content) {
  const [parts, key] = [otherParts(content).embedded.slice(0, MAX_EMBEDDED_IMAGES), `images ${account.id} ${content.blobId}`];
  const copy = parts.length ? await readCopy(key) : new Map();
  if (copy) return copy;
  const results = await Promise.allSettled(parts.map(download));
  const images = new Map(results.flatMap((result, i) => (result.status === 'fulfilled' ? [[parts[i].cid, result.value]] : [])));
  if (images.size === parts.length && parts.reduce((sum, { size }) => sum + size, 0) <= MAX_COPY_OCTETS) keepCopy(key, images);
  return images;
}

function BlockedImages({ email, content, hosts }) {
  const more = hosts.slice(NAMED_HOSTS);
  return html`
    <div class="banner">
      <p>
        Remote images are blocked. Loading them tells ${hosts.slice(0, NAMED_HOSTS).join(', ')}
        ${more.length > 0 && html` and <span title=${more.join(', ')}>${plural(more.length, 'more server')}</span>`} that you opened this message.
      </p>
      <button class="bare" onClick=${() => allowImages(content)}>Load images</button>
      ${provenSender(email, content) && html`
        <button class="bare" onClick=${() => trustSender(email, content, true).catch(showError)}>Always from this sender</button>`}
    </div>`;
}

/** In the order of the message. @param {{ htmlBody: any[] }} content @param {any[]} parts */
const inOrder = ({ htmlBody }, parts) => htmlBody.flatMap(({ partId }) => parts.find((part) => part.partId === partId) ?? []);

/** One that cannot be shown is still among the files. @param {{ part: any }} props */
const PlacedImage = ({ part }) => html`
  <img class="placed-image" alt=${part.name ?? 'Image'} loading="lazy" src=${addressOfPart(part)} onError=${({ target }) => (target.hidden = true)} />`;

/** @param {{ email: any, content: any }} props  `email` is null for an attached message. */
export function Body({ email, content }) {
  const { blobId, subject, inReplyTo, from } = content;
  const { parts, hosts } = useMemo(() => ({ parts: textParts(content), hosts: imageHosts(content) }), [blobId]);
  const shown = useMemo(() => inOrder(content, [...parts.slice(0, MAX_PARTS), ...placedImages(content).slice(0, MAX_PARTS)]), [blobId]);
  const images = useMemo(() => embeddedImages(content), [blobId]);
  const isAllowed = hosts.length > 0 && allowsRemote(email, content);
  const foldsQuote = Boolean(inReplyTo) && !FORWARD.test(subject ?? '');
  const show = (part) => {
    if (part.type.startsWith('image/')) return html`<${PlacedImage} key=${part.partId} part=${part} />`;
    if (part.type !== 'text/html') return html`<${PlainText} key=${part.partId} part=${part} foldsQuote=${foldsQuote} />`;
    return html`
      <${HtmlFrame} key="${part.partId} ${isAllowed}" title="Message from ${nameOf(from?.[0])}" html=${part.value}
        images=${images} allowsRemote=${isAllowed} foldsQuote=${foldsQuote} />`;
  };
  return html`
    ${hosts.length > 0 && !isAllowed && html`<${BlockedImages} email=${email} content=${content} hosts=${hosts} />`}
    ${shown.map(show)}
    ${(parts.length > MAX_PARTS || parts.some((part) => part.isTruncated)) && html`
      <${Notice} level="warning">This message is too long to be shown in full. Download it to read the rest.<//>`}`;
}
