// Plain text with links, and with quotes set off and folded.
import { html, useMemo, useState } from '../../ui/view.js';
import { openMailto, QuoteButton } from './html.js';

/** A text with more lines or links is shown as it is: each of them costs time in every redraw. */
const MAX_PIECES = 3000;
const MAX_QUOTE_DEPTH = 6;
const LINK = /((?:https?:\/\/|\bwww\.)[^\s<>"\p{Cf}]{2,2000}|(?<![\w.+-])[\w.+-]{1,64}@(?:[\w-]{1,63}\.){1,8}[a-z]{2,24})/giu;
/** Outlook's line above the original, in any language: a few words between dashes, or a row of underscores. */
const SEPARATOR = /^(-{5,8} ?[^-]{2,40} ?-{5,8}|_{30,})\s*$/;
const FIELD = /^[\p{L} .]{1,20}[:：]/u;

/** @typedef {{ depth: number, text: string }} Line */

/** The lines of a part without their quote marks, and joined if they are flowed. RFC 3676 §4 @returns {Line[]} */
function linesOf(part) {
  const type = part['header:Content-Type'] ?? '';
  const [isFlowed, deletesSpace] = [/format="?flowed/i.test(type), /delsp="?yes/i.test(type)];
  const lines = [];
  let continues = false;
  for (const line of part.value.trimEnd().split(/\r?\n/)) {
    const [marks] = line.match(isFlowed ? /^>* ?/ : /^(> ?)*/);
    const [depth, rest] = [marks.split('>').length - 1, line.slice(marks.length)];
    const isSoft = isFlowed && rest.endsWith(' ') && rest !== '-- ';
    const text = isSoft && deletesSpace ? rest.slice(0, -1) : rest;
    const last = lines[lines.length - 1];
    if (continues && last.depth === depth && rest !== '-- ') last.text += text;
    else lines.push({ depth, text });
    continues = isSoft;
  }
  return lines;
}

/** The text of a part, with a line for each flowed paragraph. */
export const unflowed = (part) => linesOf(part).map(({ depth, text }) => (depth ? `${'>'.repeat(depth)} ${text}` : text)).join('\n');

/** Punctuation after an address is not part of it, unless it closes a parenthesis in it. @param {string} found */
function link(found) {
  const text = found.replace(found.includes('(') ? /[.,;:!?']{1,9}$/ : /[.,;:!?')\]]{1,9}$/, '');
  const href = /^https?:\/\//i.test(text) ? text : /^www\./i.test(text) ? `https://${text}` : `mailto:${text}`;
  const onClick = (event) => href.startsWith('mailto:') && (event.preventDefault(), openMailto(href));
  return html`<a href=${href} target="_blank" rel="noopener noreferrer" onClick=${onClick}>${text}</a>${found.slice(text.length)}`;
}

/** Text in which addresses are links. @param {string} text */
export const withLinks = (text) => text.split(LINK).map((piece, i) => (i % 2 ? link(piece) : piece));

/** @param {Line[]} lines  All are quoted at least `depth` times. @returns {unknown[]} */
function blocks(lines, depth = 0) {
  const isDeeper = (line) => line.depth > depth && depth < MAX_QUOTE_DEPTH;
  const starts = [...lines.keys()].filter((i) => !i || isDeeper(lines[i]) !== isDeeper(lines[i - 1]));
  return starts.map((start, i) => lines.slice(start, starts[i + 1])).map((run) => (isDeeper(run[0])
    ? html`<blockquote>${blocks(run, depth + 1)}</blockquote>`
    : html`<div dir="auto">${withLinks(`${run.map(({ text }) => text).join('\n')}\n`)}</div>`));
}

/** Where an original begins that has no quote marks, but a separator and header fields. @param {Line[]} lines */
function separatorAt(lines) {
  const hasFields = (i) => [1, 2].every((below) => FIELD.test(lines[i + below]?.text ?? ''));
  return lines.findIndex(({ text }, i) => /^-{5} ?Original Message ?-{5}$/i.test(text) || (SEPARATOR.test(text) && hasFields(i)));
}

/** Where the quoted message at the end of a reply begins, with its "… wrote:". A signature may follow it. @param {Line[]} lines */
function quoteStart(lines) {
  const lastQuoted = lines.findLastIndex(({ depth }) => depth);
  const below = lines.slice(lastQuoted + 1).find(({ text }) => text.trim());
  if (lastQuoted < 0) return separatorAt(lines);
  if (below && below.text !== '-- ') return -1;
  const own = (end) => lines.findLastIndex(({ depth, text }, i) => i < end && !depth && text.trim());
  const above = own(lastQuoted);
  return (lines[above]?.text.endsWith(':') ? own(above) : above) + 1;
}

/** @param {{ part: any, foldsQuote: boolean }} props */
export function PlainText({ part, foldsQuote }) {
  const [isFolded, setFolded] = useState(true);
  const [text, quote] = useMemo(() => {
    const lines = linesOf(part);
    if (lines.length + (part.value.match(LINK)?.length ?? 0) > MAX_PIECES) return [part.value];
    const start = foldsQuote ? quoteStart(lines) : -1;
    return start > 0 ? [blocks(lines.slice(0, start)), blocks(lines.slice(start))] : [blocks(lines)];
  }, [part.value]);
  return html`
    <div class="plain-text">${text}${!isFolded && quote}</div>
    ${quote && html`<${QuoteButton} isFolded=${isFolded} set=${setFolded} />`}`;
}
