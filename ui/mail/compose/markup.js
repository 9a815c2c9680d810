// Between HTML, the nodes of the editor and plain text. HTML is never given to the browser's parser: `parse` reads it
// itself and creates only the few elements and attributes named here, so whatever it misreads is at worst wrong text.
import { directionOf } from '../direction.js';
import { rowsOf, unwrapLayout } from './tables.js';

/** The element that is created for a tag. Of other tags only the content is kept. */
const ELEMENTS = new Map(Object.entries({
  a: 'a', b: 'b strong', i: 'i em', u: 'u', s: 's strike del', br: 'br', img: 'img', ul: 'ul', ol: 'ol', li: 'li', blockquote: 'blockquote',
  p: 'p h1 h2 h3 h4 h5 h6', div: 'div pre dt dd section article header footer address center figure hr caption',
  table: 'table', tr: 'tr', td: 'td', th: 'th',
}).flatMap(([element, tags]) => tags.split(' ').map((tag) => [tag, element])));
const BLOCK = /^(div|p|ul|ol|li|blockquote|table)$/;
const VOID = /^(br|img|hr|wbr|meta|link|input|col|base|source|area|embed)$/;
const MAX_DEPTH = 100;
/** A comment, an element whose content is not text, a tag, or text. What is not closed reaches to the end, so that one pass is enough. */
const TOKEN = /<!--[^]*?(?:-->|$)|<(script|style|title|template|svg)\b[^]*?(?:<\/\1[^>]*>?|$)|<(\/?)([a-z!?][^\s/>]*)((?:=\s*"[^"]*"|=\s*'[^']*'|[^>])*)>?|([^<]+|<)/gi;
const LINK = /^(https?:|mailto:|tel:)/i;
const IMAGE = /^(cid:|https?:|data:image\/(png|jpeg|gif|webp);base64,)/i;
const CELL_STYLE = 'border:1px solid #ccc;padding:4px 8px';
const STYLES = {
  blockquote: 'margin:0 0 0 .8ex;border-left:1px solid #ccc;padding-left:1ex', img: 'max-width:100%', table: 'border-collapse:collapse', td: CELL_STYLE, th: CELL_STYLE,
};
/** For a start tag, the open element that it ends. */
const ENDS = new Map([['td', /^t[dh]$/], ['th', /^t[dh]$/], ['tr', /^tr$/]]);
const MAX_SPAN = 50;

const LATIN_1 = 'nbsp iexcl cent pound curren yen brvbar sect uml copy ordf laquo not shy reg macr deg plusmn sup2 sup3 acute micro para middot cedil sup1 ordm raquo frac14 frac12 frac34 iquest Agrave Aacute Acirc Atilde Auml Aring AElig Ccedil Egrave Eacute Ecirc Euml Igrave Iacute Icirc Iuml ETH Ntilde Ograve Oacute Ocirc Otilde Ouml times Oslash Ugrave Uacute Ucirc Uuml Yacute THORN szlig agrave aacute acirc atilde auml aring aelig ccedil egrave eacute ecirc euml igrave iacute icirc iuml eth ntilde ograve oacute ocirc otilde ouml divide oslash ugrave uacute ucirc uuml yacute thorn yuml';
const ENTITIES = new Map([
  ...Object.entries({
    amp: '&', lt: '<', gt: '>', quot: '"', apos: "'", ndash: '–', mdash: '—', lsquo: '‘', rsquo: '’', sbquo: '‚', ldquo: '“', rdquo: '”', bdquo: '„',
    bull: '•', hellip: '…', euro: '€', trade: '™', rarr: '→', larr: '←', OElig: 'Œ', oelig: 'œ', zwnj: '', zwj: '\u200d', ensp: ' ', emsp: ' ', thinsp: ' ',
  }),
  ...LATIN_1.split(' ').map((name, i) => /** @type {const} */ ([name, String.fromCharCode(160 + i)])),
]);

/** @param {string} text */
const decode = (text) => text.replace(/&(?:#(x[\da-f]+|\d+)|(\w+));/gi, (entity, number, name) =>
  (name ? ENTITIES.get(name) ?? entity : String.fromCodePoint(Math.min(Number(`0${number}`), 0x10ffff))));

/** @param {string} text */
export const escape = (text) => text.replace(/[&<>"]/g, (c) => ({ '&': '&amp;', '<': '&lt;', '>': '&gt;' })[c] ?? '&quot;');

/** @param {string} name @param {...(Node | string)} children */
export function element(name, ...children) {
  const node = document.createElement(name);
  node.append(...children);
  return node;
}

/** The elements for a start tag, outermost first. An image only notes its address; the editor decides what is loaded. */
function elementsFor(tag, source) {
  const found = [...source.matchAll(/([\w-]+)(?:\s*=\s*(?:"([^"]*)"|'([^']*)'|(\S*)))?/g)];
  const attributes = Object.fromEntries(found.map(([, name, ...values]) => [name.toLowerCase(), decode(values.join('')).trim()]));
  const { href = '', src = '', alt = '', style = '', width } = attributes;
  // Outlook and Word write each line as a paragraph without margins.
  const isLine = tag === 'p' && (attributes.class === 'MsoNormal' || /(^|;)\s*margin:\s*0[a-z]*\s*(;|$)/.test(style));
  const name = isLine ? 'div' : ELEMENTS.get(tag);
  // Word processors mark text with styles, and Google Docs wraps everything in a <b> that is not bold.
  const isBold = /^h\d$/.test(tag) || (tag === 'span' && /font-weight:\s*(bold|[6-9]00)/.test(style));
  const marks = [isBold && 'b', tag === 'span' && /font-style:\s*italic/.test(style) && 'i'].flatMap((mark) => (mark ? element(mark) : []));
  if (!name || (name === 'a' && !LINK.test(href)) || (name === 'img' && !IMAGE.test(src)) || (name === 'b' && /font-weight:\s*(normal|400)/.test(style))) return marks;
  const node = element(name);
  if (name === 'a') node.setAttribute('href', href);
  if (name === 'img') Object.entries({ 'data-source': src, alt, ...(Number(width) && { width }) }).forEach(([key, value]) => node.setAttribute(key, value));
  for (const span of ['colspan', 'rowspan']) {
    if (/^t[dh]$/.test(name) && Number(attributes[span]) > 1) node.setAttribute(span, String(Math.min(Math.floor(Number(attributes[span])), MAX_SPAN)));
  }
  if (name === 'div' && attributes.class === 'signature') node.className = 'signature';
  return [node, ...marks];
}

/** Keeps runs of spaces, which HTML would collapse. @param {string} line */
const spaced = (line) => line.replaceAll('\t', '    ').replace(/^ | (?= )/g, '\xa0');

/** @param {string} html @returns {HTMLElement} A `div` with the content. */
export function parse(html) {
  /** @type {{ tag: string, node: HTMLElement, isPre?: boolean }[]} */
  const open = [{ tag: '', node: element('div') }];
  for (const [, , slash, name, attributes, text] of html.matchAll(TOKEN)) {
    const tag = name?.toLowerCase();
    // The next item or paragraph ends the last.
    if (slash || (tag === open[0].tag && /^(li|p)$/.test(tag))) open.splice(0, open.findIndex((entry) => entry.tag === tag) + 1);
    const ended = !slash && ENDS.get(tag);
    const nearest = ended ? open.findIndex((entry) => entry.tag === 'table' || ended.test(entry.tag)) : -1;
    if (nearest >= 0 && open[nearest].tag !== 'table') open.splice(0, nearest + 1);
    const { node, isPre } = open[0];
    if (text && isPre) {
      decode(text).split(/\r?\n/).forEach((line, i) => node.append(i ? element('br') : '', spaced(line)));
    } else if (text) {
      node.append(decode(text).replace(/[ \t\r\n]+/g, ' '));
    } else if (tag && !slash && /^[a-z]/.test(tag) && open.length < MAX_DEPTH) {
      // What is hidden goes into an element that is not part of the result.
      const holder = /style="([^"]*;)?\s*display:\s*none/i.test(attributes) ? element('div') : node;
      const innermost = elementsFor(tag, attributes).reduce((parent, child) => parent.appendChild(child), holder);
      if (!VOID.test(tag)) open.unshift({ tag, node: innermost, isPre: isPre || tag === 'pre' || /white-space:\s*pre\s*[;"]/.test(attributes) });
    }
  }
  const root = open[open.length - 1].node;
  unwrapLayout(root);
  return root;
}

/** The content as HTML, without what the browser has added while editing. @param {Node} parent @returns {string} */
export const serialize = (parent) => serializeIn(parent, 'ltr');

/** Blocks get the direction of their text where it differs from that around them. @param {Node} parent @param {string} outer @returns {string} */
const serializeIn = (parent, outer) => [...parent.childNodes].map((/** @type {any} */ node) => {
  if (node instanceof Text) return escape(node.data);
  const name = ELEMENTS.get(node.localName);
  if (!name) return serializeIn(node, outer);
  const direction = (BLOCK.test(name) && directionOf(node.textContent)) || outer;
  const attributes = {
    href: node.getAttribute('href'), src: node.dataset.source, alt: node.getAttribute('alt'), width: node.getAttribute('width'),
    colspan: node.getAttribute('colspan'), rowspan: node.getAttribute('rowspan'), dir: direction === outer ? null : direction,
    class: node.matches('.signature') ? 'signature' : null, type: name === 'blockquote' ? 'cite' : null, style: STYLES[name],
  };
  const start = `<${name}${Object.entries(attributes).map(([key, value]) => (value == null ? '' : ` ${key}="${escape(value)}"`)).join('')}>`;
  return VOID.test(name) ? start : `${start}${serializeIn(node, direction)}</${name}>`;
}).join('');

/** A line for each row, in which empty cells keep their place. @param {Element} table @returns {string[]} */
function linesOfTable(table) {
  const textOf = (cell) => linesOf(cell).filter(Boolean).join(' ') + ' | '.repeat(cell.colSpan - 1);
  const caption = [...table.children].filter((child) => child.localName !== 'tr').flatMap(linesOf);
  return [...caption, ...rowsOf(table).map((cells) => cells.map(textOf).join(' | ').trimEnd())];
}

/** @param {Element} block @returns {string[]} */
function linesOf(block) {
  if (block.localName === 'table') return linesOfTable(block);
  const lines = [];
  let line = '';
  const end = (isForced = false) => {
    const text = line.replace(/ +/g, ' ').replace(/^ | $/g, '').replaceAll('\xa0', ' ');
    if (isForced || text) lines.push(text === '-- ' ? text : text.trimEnd());
    line = '';
  };
  const visit = (/** @type {any} */ node) => {
    if (node instanceof Text) return (line += node.data);
    if (node.localName === 'br') return end(true);
    if (node.localName === 'img') return (line += node.alt && `[${node.alt}]`);
    if (!BLOCK.test(node.localName)) {
      node.childNodes.forEach(visit);
      const [address, text] = [node.getAttribute('href'), node.textContent.trim()];
      if (address && text && !address.replace(/\/$/, '').endsWith(text.replace(/\/$/, ''))) line += ` <${address}>`;
      return;
    }
    end();
    const isParagraph = node.localName === 'p' && block.localName !== 'li';
    if (isParagraph && lines.at(-1)) lines.push('');
    const marker = node.localName !== 'li' ? '' : block.localName === 'ol' ? `${++items}. ` : '- ';
    const indent = marker ? ' '.repeat(marker.length) : /^[ou]l$/.test(block.localName) ? '  ' : '';
    const quote = (text) => (/^(>|$)/.test(text) ? `>${text}` : `> ${text}`);
    linesOf(node).forEach((text, i) => lines.push(node.localName === 'blockquote' ? quote(text) : ((!i && marker) || indent) + text));
    if (isParagraph && lines.at(-1)) lines.push('');
  };
  let items = 0;
  block.childNodes.forEach(visit);
  end();
  return lines.slice(0, block.lastElementChild?.localName === 'p' && lines.at(-1) === '' ? -1 : undefined);
}

/** Plain text as people write it: "> " before quoted lines, "- " before items, addresses after links. @param {string} html */
export const toText = (html) => linesOf(parse(html)).join('\n');

/** HTML for plain text, with its quotations and its signature as elements. @param {string} text */
export function fromText(text) {
  const root = element('div');
  const open = [root];
  for (const line of text.split(/\r?\n/)) {
    const [marks] = line.match(/^(> ?){0,20}/) ?? [''];
    const depth = marks.split('>').length;
    open.length = Math.min(open.length, depth);
    if (line === '-- ' && open[0] === root) open[0] = root.appendChild(Object.assign(element('div'), { className: 'signature' }));
    while (open.length < depth) open.push(open[open.length - 1].appendChild(element('blockquote')));
    open[depth - 1].append(element('div', line === '-- ' ? '--\xa0' : spaced(line.slice(marks.length)) || element('br')));
  }
  return serialize(root);
}
