// HTML on its way into and out of the editor. Inside, no attribute makes a request: images only note their address.
import DOMPurify, { type Config } from 'dompurify';
import { directionOf } from '../direction';

/** The element around the original. */
export const QUOTE_CLASS = 'angarium-quote';

const IMAGE = /^(cid:|https?:|data:image\/(png|jpeg|gif|webp);base64,)/i;
const LINK = /^(https?:|mailto:|tel:|#)/i;
const BLOCKS = 'div, p, ul, ol, li, blockquote, table, h1, h2, h3';

/** What stands for `url(` in a style. */
const NO_URL = 'x-url(';

/** An address that was written with escapes or as a string, in a style as the browser has read it. */
const HIDDEN_URL = /(?<!x-)url\(|image-set\(/i;

const CELL_STYLE = 'border:1px solid #ccc;padding:4px 8px';
const QUOTE_STYLE = 'margin:0 0 0 .8ex;border-left:1px solid #ccc;padding-left:1ex';

const CONFIG: Config & { RETURN_DOM_FRAGMENT: true } = {
  RETURN_DOM_FRAGMENT: true,
  USE_PROFILES: { html: true },
  FORBID_TAGS: [
    'style',
    'form',
    'input',
    'button',
    'select',
    'textarea',
    'audio',
    'video',
    'source',
    'track',
    'dialog',
    'template',
    'area',
    'map',
  ],
  FORBID_ATTR: ['srcset', 'poster', 'tabindex', 'popover', 'draggable'],
  ALLOW_DATA_ATTR: false,
  ADD_ATTR: ['data-source'],
  FORCE_BODY: true,
};

/** Nothing in it loads. */
const inert = document.implementation.createHTMLDocument();

function disarm(element: Element): void {
  // An image that was copied within the editor has both.
  const source = element.getAttribute('data-source') ?? element.getAttribute('src');
  element.removeAttribute('src');
  if (element.localName === 'img' && !IMAGE.test(source ?? '')) return element.remove();
  if (source) element.setAttribute('data-source', source);

  const background = element.getAttribute('background');
  element.removeAttribute('background');
  if (background && IMAGE.test(background)) element.setAttribute('data-background', background);

  const style = element.getAttribute('style');
  if (style) element.setAttribute('style', style.replace(/\b(?<!-)url\(/gi, NO_URL));
  if (style && element instanceof HTMLElement && HIDDEN_URL.test(element.style.cssText))
    element.removeAttribute('style');

  if (!LINK.test(element.getAttribute('href') ?? '')) element.removeAttribute('href');
  if (element.id.startsWith('squire-')) element.removeAttribute('id');
  if (element.classList.contains(QUOTE_CLASS)) element.classList.remove(QUOTE_CLASS);
}

export function toFragment(html: string): DocumentFragment {
  // A document with frames has no body, and so no result.
  const fragment = (DOMPurify.sanitize(html, CONFIG) as DocumentFragment | null) ?? inert.createDocumentFragment();
  fragment.querySelectorAll('*').forEach(disarm);
  return document.importNode(fragment, true);
}

/** Spreadsheets draw their lines with style sheets, which are not kept. */
export function drawLines(fragment: DocumentFragment): void {
  for (const table of fragment.querySelectorAll<HTMLTableElement>('table:not(table *, :has(table))')) {
    const cells = [...table.querySelectorAll('td, th')];
    if (table.rows.length < 2 || cells.some((cell) => /border/.test(cell.getAttribute('style') ?? ''))) continue;

    table.style.borderCollapse = 'collapse';
    for (const cell of cells) cell.setAttribute('style', `${CELL_STYLE};${cell.getAttribute('style') ?? ''}`);
  }
}

export const newTable = (): string =>
  `<table style="border-collapse:collapse">${`<tr>${`<td style="${CELL_STYLE};min-width:60px"><br></td>`.repeat(3)}</tr>`.repeat(3)}</table>`;

function rearm(element: Element): void {
  // An image has it while it is selected.
  element.removeAttribute('tabindex');

  for (const [noted, name] of [
    ['data-source', 'src'],
    ['data-background', 'background'],
  ]) {
    const value = element.getAttribute(noted);
    element.removeAttribute(noted);
    if (value) element.setAttribute(name, value);
  }

  const style = element.getAttribute('style');
  if (style?.includes(NO_URL)) element.setAttribute('style', style.replaceAll(NO_URL, 'url('));
}

/** Other programs need these in the elements. */
function addStyles(element: Element): void {
  // Outlook ignores the width in the style of an image.
  const width = element.localName === 'img' && element.getAttribute('style')?.match(/(?:^|;)\s*width:\s*(\d+)[.\d]*px/);
  if (width) element.setAttribute('width', width[1]);

  if (element.localName === 'img' && !element.getAttribute('style')?.includes('max-width')) {
    element.setAttribute('style', `max-width:100%;${element.getAttribute('style') ?? ''}`);
  }
  if (element.localName === 'blockquote' && !element.hasAttribute('style')) {
    element.setAttribute('type', 'cite');
    element.setAttribute('style', QUOTE_STYLE);
  }
}

/** A block gets the direction of its text where that differs from the one around it. */
function setDirection(block: Element): void {
  const outer = block.parentElement?.closest('[dir]')?.getAttribute('dir') ?? 'ltr';
  const own = directionOf(block.textContent) ?? outer;

  if (own === outer) block.removeAttribute('dir');
  else block.setAttribute('dir', own);
}

/** The HTML that is sent for these nodes. An original keeps the look that its author gave it. */
export function toHtml(nodes: Node[], isOriginal: boolean): string {
  const holder = inert.createElement('div');
  holder.append(...nodes.map((node) => inert.importNode(node, true)));
  holder.querySelectorAll('.squire-image-resize-container').forEach((handles) => handles.remove());

  for (const element of holder.querySelectorAll('*')) {
    rearm(element);
    if (!isOriginal) addStyles(element);
    if (
      element.matches(BLOCKS) &&
      (!isOriginal || (element.parentElement === holder && element.localName === 'div' && !element.hasAttribute('dir')))
    )
      setDirection(element);
  }
  return holder.innerHTML.replaceAll('\u200b', '');
}
