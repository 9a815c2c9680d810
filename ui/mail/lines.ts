// The lines of plain text, and how deeply each is quoted.
import type { TextPart } from './content';

export interface Line {
  depth: number;
  text: string;
}

/** The lines of a part without their quote marks, and joined if they are flowed. RFC 3676 §4 */
export function linesOf(part: TextPart): Line[] {
  const type = part['header:Content-Type'] ?? '';
  const isFlowed = /format="?flowed/i.test(type);
  const deletesSpace = /delsp="?yes/i.test(type);

  const lines: Line[] = [];
  let continues = false;
  for (const line of part.value.trimEnd().split(/\r?\n/)) {
    const marks = line.match(isFlowed ? /^>* ?/ : /^(> ?)*/)?.[0] ?? '';
    const depth = marks.split('>').length - 1;
    const rest = line.slice(marks.length);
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
export const unflowed = (part: TextPart): string =>
  linesOf(part)
    .map(({ depth, text }) => (depth ? `${'>'.repeat(depth)} ${text}` : text))
    .join('\n');
