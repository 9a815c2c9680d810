// Between HTML and plain text. HTML is read into plain objects, so the page's own parser never sees it.
import render from 'dom-serializer';
import { type AnyNode, type ChildNode, type Element, isTag, isText, type ParentNode } from 'domhandler';
import { DomUtils, parseDocument } from 'htmlparser2';
import { directionOf } from '../direction';

const BLOCK =
  /^(div|p|ul|ol|li|blockquote|table|tr|pre|h[1-6]|dt|dd|section|article|header|footer|address|center|figure|hr|caption)$/;
const NO_TEXT = /^(script|style|title|template|svg|head)$/;
const MAX_DEPTH = 100;
const MAX_QUOTE_DEPTH = 20;
const MAX_SPAN = 50;

export const QUOTE_START =
  '<blockquote type="cite" style="margin:0 0 0 .8ex;border-left:1px solid #ccc;padding-left:1ex">';

export const escape = (text: string): string =>
  text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;').replaceAll('"', '&quot;');

export const parse = (html: string): ChildNode[] => parseDocument(html).children;

export const serialize = (nodes: AnyNode | AnyNode[]): string => render(nodes, { encodeEntities: 'utf8' });

export const isSignature = (node: AnyNode): boolean => isTag(node) && node.attribs.class === 'signature';

/** Keeps runs of spaces, which HTML would collapse. */
const spaced = (line: string): string => line.replaceAll('\t', '    ').replace(/^ | (?= )/g, '\xa0');

/** An address as people write it. */
const bare = (address: string): string => address.replace(/^(https?:\/\/(www\.)?|www\.|mailto:|tel:)|\/$/gi, '');

const isHidden = ({ name, attribs }: Element): boolean =>
  NO_TEXT.test(name) || /(^|;)\s*display:\s*none/i.test(attribs.style ?? '');

/** Outlook and Word write each line as a paragraph without margins. */
const isParagraph = ({ name, attribs }: Element): boolean =>
  /^h\d$/.test(name) ||
  (name === 'p' && attribs.class !== 'MsoNormal' && !/(^|;)\s*margin:\s*0[a-z]*\s*(;|$)/.test(attribs.style ?? ''));

/** The cells of each row, if the table has several rows and columns of text, and no table inside. Others only arrange a page. */
function dataOf(table: Element): Element[][] | null {
  if (DomUtils.existsOne(({ name }) => name === 'table', table.children)) return null;

  const rows = DomUtils.findAll(({ name }) => name === 'tr', table.children).map(({ children }) =>
    children.filter(isTag),
  );
  const hasColumns = rows.some((cells) => cells.filter((cell) => DomUtils.textContent(cell).trim()).length > 1);
  return rows.length > 1 && hasColumns ? rows : null;
}

/** Collects the lines of one block. */
class Lines {
  readonly all: string[] = [];
  #line = '';
  #items = 0;

  constructor(
    readonly name: string,
    readonly isPre: boolean,
  ) {}

  end(isForced = false): void {
    const text = this.#line.replace(/ +/g, ' ').replace(/^ | $/g, '').replaceAll('\xa0', ' ');
    if (isForced || text) this.all.push(text === '-- ' ? text : text.trimEnd());
    this.#line = '';
  }

  visit(node: AnyNode, depth: number): void {
    if (isText(node)) return this.#addText(node.data);
    if (!isTag(node) || isHidden(node) || depth > MAX_DEPTH) return;

    if (node.name === 'br') this.end(true);
    else if (node.name === 'img') this.#line += node.attribs.alt ? `[${node.attribs.alt}]` : '';
    else if (BLOCK.test(node.name)) this.#addBlock(node, depth);
    else this.#addInline(node, depth);
  }

  #addText(text: string): void {
    if (!this.isPre) return void (this.#line += text.replace(/[ \t\r\n]+/g, ' '));

    text.split(/\r?\n/).forEach((line, index) => {
      if (index) this.end(true);
      this.#line += spaced(line);
    });
  }

  #addInline(element: Element, depth: number): void {
    if (/^t[dh]$/.test(element.name)) this.#line += ' ';
    for (const child of element.children) this.visit(child, depth + 1);

    const address =
      element.name === 'a' && /^(https?|mailto|tel):/i.test(element.attribs.href ?? '') && element.attribs.href;
    const text = address && DomUtils.textContent(element).trim();
    if (address && text && bare(address) !== bare(text)) this.#line += ` <${address}>`;
  }

  #addBlock(block: Element, depth: number): void {
    this.end();
    const isApart = isParagraph(block) && this.name !== 'li';
    if (isApart && this.all.at(-1)) this.all.push('');

    const marker = block.name !== 'li' ? '' : this.name === 'ol' ? `${++this.#items}. ` : '- ';
    const indent = ' '.repeat(marker.length || (/^[ou]l$/.test(this.name) ? 2 : 0));
    for (const [index, text] of linesOf(block, depth + 1, this.isPre).entries()) {
      if (block.name === 'blockquote') this.all.push(/^(>|$)/.test(text) ? `>${text}` : `> ${text}`);
      else this.all.push(((!index && marker) || indent) + text);
    }

    if (isApart && this.all.at(-1)) this.all.push('');
  }
}

function linesOf(block: ParentNode, depth: number, isInPre: boolean): string[] {
  const element = isTag(block) ? block : null;

  // A line for each row, in which empty cells keep their place.
  const rows = element?.name === 'table' && dataOf(element);
  const textOf = (cell: Element): string =>
    linesOf(cell, depth + 1, false)
      .filter(Boolean)
      .join(' ') + ' | '.repeat(Math.max(Math.min(Number(cell.attribs.colspan) || 1, MAX_SPAN) - 1, 0));
  if (rows) return rows.map((cells) => cells.map(textOf).join(' | ').trimEnd());

  const isPre = isInPre || element?.name === 'pre' || /white-space:\s*pre\s*(;|$)/.test(element?.attribs.style ?? '');
  const lines = new Lines(element?.name ?? '', isPre);
  for (const child of block.children) lines.visit(child, depth);
  lines.end();

  const last = block.children.findLast(isTag);
  return last && isParagraph(last) && lines.all.at(-1) === '' ? lines.all.slice(0, -1) : lines.all;
}

/** Plain text as people write it: "> " before quoted lines, "- " before items, addresses after links. */
export const toText = (html: string): string => linesOf(parseDocument(html), 0, false).join('\n');

function lineOf(text: string): string {
  const content = text === '-- ' ? '--\xa0' : escape(spaced(text)) || '<br>';
  return `<div${directionOf(text) === 'rtl' ? ' dir="rtl"' : ''}>${content}</div>`;
}

/** HTML for plain text, with its quotations and its signature as elements. */
export function fromText(text: string): string {
  let html = '';
  let depth = 0;
  let isInSignature = false;

  for (const line of text.split(/\r?\n/)) {
    const marks = line.match(new RegExp(`^(> ?){0,${MAX_QUOTE_DEPTH}}`))?.[0] ?? '';
    const wanted = marks.split('>').length - 1;
    html += wanted > depth ? QUOTE_START.repeat(wanted - depth) : '</blockquote>'.repeat(depth - wanted);
    depth = wanted;

    if (line === '-- ' && !isInSignature) html += '<div class="signature">';
    isInSignature ||= line === '-- ';
    html += lineOf(line.slice(marks.length));
  }
  return html + '</blockquote>'.repeat(depth) + (isInSignature ? '</div>' : '');
}

/** The visible text without markup and white space, both of which the editor rewrites. */
export function lettersOf(nodes: ChildNode[]): string {
  let letters = '';
  for (const node of nodes) {
    if (isText(node)) letters += node.data.replace(/\s/g, '');
    if (isTag(node) && !NO_TEXT.test(node.name)) letters += lettersOf(node.children);
  }
  return letters;
}
