// Plain text with links, and with quotes set off and folded.
import type { ComponentChildren } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import { classes } from '../../shared/classes';
import { LINK, withLinks } from '../../shared/links';
import type { TextPart } from '../content';
import { type Line, linesOf } from '../lines';
import { QuoteButton } from './html';

/** A text with more lines or links is shown as it is. */
const MAX_PIECES = 3000;
const MAX_QUOTE_DEPTH = 6;

/** Outlook's line above the original, in any language: a few words between dashes, or a row of underscores. */
const SEPARATOR = /^(-{5,8} ?[^-]{2,40} ?-{5,8}|_{30,})\s*$/;
const FIELD = /^[\p{L} .]{1,20}[:：]/u;

/** A patch, or a table that is drawn with characters. */
const FIXED_WIDTH = /^(diff --git |@@ -\d|\+[-=+]{8,}\+$)/m;

/** All lines are quoted at least `depth` times. */
function blocks(lines: Line[], depth = 0): ComponentChildren {
  const isDeeper = (line: Line): boolean => line.depth > depth && depth < MAX_QUOTE_DEPTH;
  const starts = [...lines.keys()].filter((index) => !index || isDeeper(lines[index]) !== isDeeper(lines[index - 1]));

  return starts.map((start, index) => {
    const run = lines.slice(start, starts[index + 1]);
    return isDeeper(run[0]) ? (
      <blockquote>{blocks(run, depth + 1)}</blockquote>
    ) : (
      <div dir="auto">{withLinks(`${run.map(({ text }) => text).join('\n')}\n`)}</div>
    );
  });
}

/** Where an original begins that has no quote marks, but a separator and header fields. */
function separatorAt(lines: Line[]): number {
  const hasFields = (index: number): boolean => [1, 2].every((below) => FIELD.test(lines[index + below]?.text ?? ''));
  return lines.findIndex(
    ({ text }, index) => /^-{5} ?Original Message ?-{5}$/i.test(text) || (SEPARATOR.test(text) && hasFields(index)),
  );
}

/** Where the quoted message at the end of a reply begins, with its "… wrote:". A signature may follow it. */
function quoteStart(lines: Line[]): number {
  const lastQuoted = lines.findLastIndex(({ depth }) => depth);
  if (lastQuoted < 0) return separatorAt(lines);

  const below = lines.slice(lastQuoted + 1).find(({ text }) => text.trim());
  if (below && below.text !== '-- ') return -1;

  const ownBefore = (end: number): number =>
    lines.findLastIndex(({ depth, text }, index) => index < end && !depth && text.trim());
  const above = ownBefore(lastQuoted);
  return (lines[above]?.text.endsWith(':') ? ownBefore(above) : above) + 1;
}

export function PlainText({
  part,
  foldsQuote,
  isFixedWidth,
}: {
  part: TextPart;
  foldsQuote: boolean;
  isFixedWidth?: boolean;
}) {
  const [isFolded, setFolded] = useState(true);
  const looksFixed = useMemo(() => FIXED_WIDTH.test(part.value), [part.value]);

  const [text, quote] = useMemo(() => {
    const lines = linesOf(part);
    if (lines.length + (part.value.match(LINK)?.length ?? 0) > MAX_PIECES) return [part.value];

    const start = foldsQuote ? quoteStart(lines) : -1;
    return start > 0 ? [blocks(lines.slice(0, start)), blocks(lines.slice(start))] : [blocks(lines)];
  }, [part.value]);

  const isFixed = looksFixed || isFixedWidth;
  return (
    <>
      <div class={classes('plain-text', isFixed && 'fixed')} tabindex={isFixed ? 0 : undefined}>
        {text}
        {!isFolded && quote}
      </div>
      {quote && <QuoteButton isFolded={isFolded} set={setFolded} />}
    </>
  );
}
