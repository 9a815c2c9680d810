// HTML mail never enters this page. It is sent to a frame with an opaque origin, whose only script is frame.js.
import { ask } from '../../ui/form.js';
import { facts } from '../../ui/parts.js';
import { html, useEffect, useRef, useState } from '../../ui/view.js';

const SANDBOX = 'allow-scripts allow-popups allow-popups-to-escape-sandbox';
const MAX_HEIGHT = 500_000;

/** @typedef {{ html: string, images?: Map<string, Blob>, allowsRemote?: boolean, foldsQuote?: boolean }} FramePart  `images` are by Content-ID. */

/** @param {FramePart[]} parts */
const addressFor = (parts) => new URL(parts.some((part) => part.allowsRemote) ? 'frame-with-images' : 'frame', import.meta.url).href;

/** Browsers start a process for such frames, and end it with the last one. An empty frame keeps it, and puts the document into the cache. */
export function prepareFrames() {
  if (document.querySelector('.idle-frame')) return;
  const frame = Object.assign(document.createElement('iframe'), { className: 'idle-frame', hidden: true, sandbox: SANDBOX, src: addressFor([]) });
  document.head.append(frame);
}

/** Hands the content to a frame that has loaded. Only its script gets the other end of the port. @param {HTMLIFrameElement} frame */
function connect(frame, content) {
  const { port1, port2 } = new MessageChannel();
  frame.contentWindow?.postMessage(content, '*', [port2]);
  return port1;
}

/** Opens the composer. It shows quoted mail with this module, so it is told by an event and not imported. @param {string} link */
export const openMailto = (link) => dispatchEvent(new CustomEvent('mailto', { detail: link }));

/** A link that the frame does not open itself: one for a new message, or one whose text shows another host. @param {string} link @param {string} shown */
function follow(link, shown) {
  const url = URL.parse(link);
  if (url?.protocol === 'mailto:') return openMailto(link);
  if (!url || !/^https?:$/.test(url.protocol)) return;
  ask({
    title: 'This link leads to another site',
    text: 'Newsletters do this to count clicks, and forged messages to steal passwords.',
    body: facts({ 'The text shows': shown, 'The link opens': html`<b>${url.hostname}</b>` }),
    action: 'Open link',
    submit: () => open(url, '_blank', 'noopener,noreferrer'),
  });
}

/** Brings a place in the frame to the top. The frame itself does not scroll. @param {HTMLElement} frame @param {number} top */
function scrollWithin(frame, top) {
  frame.style.scrollMarginTop = `${-top}px`;
  frame.scrollIntoView({ block: 'start' });
  frame.style.scrollMarginTop = '';
}

/** @param {{ isFolded: boolean, set: (isFolded: boolean) => void }} props */
export const QuoteButton = ({ isFolded, set }) => html`
  <button class="bare quote-button" aria-expanded=${!isFolded} onClick=${() => set(!isFolded)}>${isFolded ? 'Show' : 'Hide'} quoted text</button>`;

/**
 * Cleaned HTML, as high as its content. Give it another key when the content changes.
 * @param {Omit<FramePart, 'images'> & { title: string, images?: FramePart['images'] | Promise<FramePart['images']> }} props
 */
export function HtmlFrame({ title, images, ...part }) {
  const port = useRef();
  const [{ height, hasQuote }, setLayout] = useState({ height: 0, hasQuote: false });
  const [isFolded, setFolded] = useState(true);
  useEffect(() => port.current?.postMessage({ isFolded }), [isFolded]);
  useEffect(() => () => port.current?.close(), []);
  const onLoad = ({ target: frame }) => {
    port.current?.close();
    port.current = connect(frame, { title, parts: [part] });
    // The text does not wait for them.
    Promise.resolve(images).then((images) => images?.size && port.current.postMessage({ images }));
    setFolded(true);
    port.current.onmessage = ({ data }) => {
      if ('height' in data) return setLayout({ height: Math.min(data.height, MAX_HEIGHT), hasQuote: data.hasQuote });
      if (data.link) return follow(data.link, data.shown);
      if ('top' in data) return scrollWithin(frame, data.top);
      if (document.activeElement === frame) frame.dispatchEvent(new KeyboardEvent('keydown', { ...data.press, bubbles: true, cancelable: true }));
    };
  };
  return html`
    <iframe class="html-mail" title=${title} sandbox=${SANDBOX} style=${{ height: `${height}px` }} onLoad=${onLoad} src=${addressFor([part])} />
    ${hasQuote && html`<${QuoteButton} isFolded=${isFolded} set=${setFolded} />`}`;
}

/** Prints the parts as one document, so that pages break between lines. @param {{ title: string, parts: FramePart[] }} props */
export const PrintFrame = ({ title, parts }) => html`
  <iframe class="printout" title="Printout" aria-hidden="true" tabindex="-1" sandbox="allow-scripts allow-modals"
    onLoad=${({ target }) => connect(target, { title, parts, isForPrint: true })} src=${addressFor(parts)} />`;
