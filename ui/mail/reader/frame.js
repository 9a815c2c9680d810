// The only script in the frame of HTML mail; the server puts it into the document (src/assets/frame.rs). The page sends
// it the mail and a port, on which it reports its height, keys and links. It does not rely on the HTML being clean:
// the frame's policy stops scripts and requests, and this removes what opens connections in spite of a policy.

/** @typedef {{ html: string, images?: Map<string, Blob>, allowsRemote?: boolean, foldsQuote?: boolean }} FramePart */

const REMOVED = 'area, base, embed, form, frame, iframe, link, math, meta, object, script, svg, template';
/** How mail programs mark what a reply quotes. Outlook marks only its beginning. */
const QUOTES = '.gmail_quote, .yahoo_quoted, .protonmail_quote, .moz-cite-prefix, blockquote[type="cite"]';
const OUTLOOK_QUOTE = '#appendonsend, #divRplyFwdMsg';
/** Outlook for Windows has only a line above the header of the original, whose first word is bold and ends with a colon. */
const OUTLOOK_LINE = 'div[style*="border:none"][style*="border-top:solid"]';
/** Wider mail is not made smaller than this, but scrolls. */
const MIN_ZOOM = 0.45;
/** Within the margins of A4 and Letter. */
const PAPER_WIDTH = '18cm';

const FRAME_STYLE = `
  body { margin: 0; background: #fff; color: #13201e; font: 16px/1.5 "Atkinson Hyperlegible Next", "Atkinson Hyperlegible", system-ui, sans-serif; -webkit-text-size-adjust: none; }
  section { contain: paint; }
  @media screen { html { overflow: hidden; } section { overflow: auto hidden; } }
  @media print { body { font-size: 11pt; } }`;
const MAIL_STYLE = `
  html, body { display: flow-root; margin: 0; overflow-wrap: break-word; }
  table { line-height: normal; }
  pre { white-space: pre-wrap; }
  :where(img:not(table img)) { max-width: 100%; object-fit: contain; }
  :where(blockquote[type="cite"]) { margin: 8px 0; padding-left: 12px; border-left: 2px solid #b9c4c1; }
  :where(img[alt]:not([src], [alt=""])) { background: rgb(128 128 128 / 10%); }
  [data-folded], br:has(+ [data-folded]) { display: none !important; }`;
/** For mail that states no direction: each paragraph has that of its first letter. */
const DIRECTION_STYLE = ':where(body, div, p, li, td, th, h1, h2, h3, h4, blockquote, pre) { unicode-bidi: plaintext; }';

/** @param {string} name @param {(Node | string)[]} children */
function element(name, ...children) {
  const made = document.createElement(name);
  made.append(...children);
  return made;
}

/** Returns a function that gives the images of the message their addresses, and removes remote ones unless they are allowed. @param {Element} root */
function imageResolver(root, allowsRemote) {
  const uses = ['src', 'background', 'style'].flatMap((name) =>
    [...root.querySelectorAll(`[${name}]`)].map((node) => ({ node, name, value: node.getAttribute(name) ?? '' })));
  return (images = new Map()) => {
    const local = new Map([...images].flatMap(([cid, blob]) => {
      const url = URL.createObjectURL(blob);
      return [[cid, url], [encodeURIComponent(cid), url], [encodeURI(cid), url]];
    }));
    const resolve = (url) => (/^cid:/i.test(url) ? local.get(url.slice(4)) : (allowsRemote || /^data:/i.test(url)) && url);
    for (const { node, name, value } of uses) {
      const resolved = name === 'style' ? value.replace(/url\("(.*?)"\)/g, (_, url) => (resolve(url) ? `url("${resolve(url)}")` : 'none')) : resolve(value);
      if (!resolved) node.removeAttribute(name);
      else if (resolved !== node.getAttribute(name)) node.setAttribute(name, resolved);
    }
  };
}

/** The host that the text of a link shows, if the link leads to another. @param {HTMLAnchorElement} link */
function falseHost(link) {
  const text = link.innerText.replace(/\p{Cf}/gu, '').trim().slice(0, 500);
  const [, inUrl, alone] = text.match(/(?:https?:\/\/|www\.)([\p{L}\d.-]+[\p{L}\d])|^((?:[\p{L}\d-]+\.)+\p{L}{2,})(?:\/|$)/iu) ?? [];
  const isFileName = alone && /\.(pdf|docx?|xlsx?|pptx?|png|jpe?g|html?|txt|csv|ics|js)$/i.test(alone);
  const shown = (inUrl || alone) && !isFileName && URL.parse(`http://${inUrl ?? alone}`)?.hostname.replace(/^www\./, '');
  return shown && link.hostname && !`.${link.hostname}`.endsWith(`.${shown}`) ? shown : null;
}

/** Makes a link scroll to its place in the message. @param {HTMLAnchorElement} link @param {Element} root @param {MessagePort} port */
function prepareJump(link, root, port) {
  const name = link.getAttribute('href')?.slice(1);
  link.removeAttribute('target');
  link.onclick = link.onauxclick = (event) => {
    event.preventDefault();
    const isNamed = (/** @type {Element} */ node) => [node.id, node.getAttribute('name')].some((value) => value && [value, encodeURI(value)].includes(name ?? ''));
    const place = [...root.querySelectorAll('[id], a[name]')].find(isNamed);
    if (place || name === 'top') port.postMessage({ top: place?.getBoundingClientRect().top ?? 0 });
  };
}

/** @param {Element} root @param {MessagePort} port */
function prepareLinks(root, port) {
  for (const link of root.querySelectorAll('a')) {
    if (link.getAttribute('href')?.startsWith('#')) {
      prepareJump(link, root, port);
      continue;
    }
    if (!/^(https?:\/\/|mailto:|tel:)/i.test(link.getAttribute('href') ?? '')) link.removeAttribute('href');
    Object.assign(link, { target: '_blank', rel: 'noopener noreferrer', title: link.href });
    link.onclick = link.onauxclick = (event) => {
      const shown = falseHost(link);
      if (event.button > 1 || (!shown && link.protocol !== 'mailto:')) return;
      event.preventDefault();
      port.postMessage({ link: link.href, shown });
    };
  }
}

/** The header of the original in a reply of Outlook for Windows, with the elements that hold nothing else. @param {HTMLElement} body */
function outlookHeader(body) {
  const isHeader = (/** @type {Element} */ line) => [...line.querySelectorAll('b')].filter(({ textContent }) => /[:：]\s*$/.test(textContent ?? '')).length > 2;
  let header = [...body.querySelectorAll(OUTLOOK_LINE)].find(isHeader);
  while (header?.parentElement && header.parentElement !== body && header.parentElement.textContent?.trim() === header.textContent?.trim()) header = header.parentElement;
  return header;
}

/** The quoted message at the end of a reply. Nothing is folded if the author has written below or between quotes. @param {HTMLElement} body */
function trailingQuote(body) {
  const marked = body.querySelector(`${QUOTES}, ${OUTLOOK_QUOTE}`);
  const header = outlookHeader(body);
  const isMarkedFirst = marked && (!header || marked.compareDocumentPosition(header) & Node.DOCUMENT_POSITION_FOLLOWING);
  const first = isMarkedFirst ? marked : header;
  if (!first) return [];
  const after = [first];
  for (let next = first.nextElementSibling; next; next = next.nextElementSibling) after.push(next);
  const quote = first === header || first.matches(OUTLOOK_QUOTE) ? after : after.filter((node) => node.matches(QUOTES));
  const [above, below] = [new Range(), new Range()];
  [above, below].forEach((range) => range.selectNodeContents(body));
  above.setEndBefore(first);
  below.setStartAfter(quote[quote.length - 1]);
  const isInterleaved = first !== header && after.filter((node) => node.matches('blockquote')).length > 1;
  return above.toString().trim() && !isInterleaved && /^\s*($|--\s)/.test(below.toString()) ? quote : [];
}

/** Each part has a shadow tree, so that its styles reach neither the frame nor the other messages of a printout. @param {FramePart} part @param {MessagePort} port */
function add(part, port) {
  const { documentElement: root, body } = new DOMParser().parseFromString(part.html, 'text/html');
  root.querySelectorAll(REMOVED).forEach((node) => node.remove());
  root.querySelectorAll('style').forEach((style) => (style.textContent = style.textContent.replaceAll(':root', 'html')));
  const setImages = imageResolver(root, part.allowsRemote);
  setImages(part.images);
  prepareLinks(root, port);
  const host = element('div');
  const shadow = host.attachShadow({ mode: 'open' });
  const statesDirection = / dir=|direction\s*:/i.test(part.html);
  shadow.append(element('style', MAIL_STYLE, statesDirection ? '' : DIRECTION_STYLE), root);
  const section = document.body.appendChild(element('section', host));
  return { section, host, shadow, setImages, quote: part.foldsQuote ? trailingQuote(body) : [] };
}

/** Makes a part smaller if it is too wide. @param {{ section: HTMLElement, host: HTMLElement }} added */
function fitWidth({ section, host }) {
  host.style.zoom = '1';
  host.style.zoom = String(Math.max(MIN_ZOOM, Math.floor((section.clientWidth / section.scrollWidth) * 200) / 200));
}

/** @param {FramePart} part @param {MessagePort} port */
function show(part, port) {
  const { section, host, shadow, setImages, quote } = add(part, port);
  const report = () => port.postMessage({ height: section.offsetHeight, hasQuote: quote.length > 0 });
  const fit = () => (fitWidth({ section, host }), report());
  const fold = (isFolded) => {
    quote.forEach((node) => node.toggleAttribute('data-folded', isFolded));
    fit();
  };
  fold(true);
  port.onmessage = ({ data }) => (data.images ? setImages(data.images) : fold(data.isFolded));
  shadow.addEventListener('load', fit, true);
  addEventListener('resize', fit);
  new ResizeObserver(report).observe(section);
  addEventListener('keydown', (event) => {
    const { key, shiftKey, ctrlKey, metaKey, altKey } = event;
    const isPrint = key === 'p' && (ctrlKey || metaKey);
    const isShortcut = /^(\S|Escape)$/.test(key) && !ctrlKey && !metaKey && !altKey;
    if (!event.isTrusted || !(isPrint || isShortcut)) return;
    event.preventDefault();
    port.postMessage({ press: { key, shiftKey, ctrlKey, metaKey } });
  });
}

/** @param {FramePart[]} parts @param {MessagePort} port */
async function printAll(parts, port) {
  const added = parts.map((part) => add(part, port));
  const images = added.flatMap(({ shadow }) => [...shadow.querySelectorAll('img')]);
  const loads = images.filter((image) => !image.complete).map((image) => new Promise((done) => (image.onload = image.onerror = done)));
  // A server that does not answer must not prevent printing.
  await Promise.race([Promise.all(loads), new Promise((done) => setTimeout(done, 5000))]);
  document.body.style.width = PAPER_WIDTH;
  added.forEach(fitWidth);
  document.body.style.width = '';
  print();
}

onmessage = ({ source, data, ports: [port] }) => {
  if (source !== parent) return;
  onmessage = null;
  document.title = data.title;
  document.head.append(element('style', FRAME_STYLE));
  if (data.isForPrint) printAll(data.parts, port);
  else show(data.parts[0], port);
};
