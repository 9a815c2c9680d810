// Finds the original in a reply that is HTML.

/** How mail programs mark what a reply quotes. Outlook marks only its beginning. */
const QUOTES = '.gmail_quote, .yahoo_quoted, .protonmail_quote, .moz-cite-prefix, blockquote[type="cite"]';
const OUTLOOK_QUOTE = '#appendonsend, #divRplyFwdMsg';
/** Outlook for Windows has only a line above the header of the original, whose first word is bold and ends with a colon. */
const OUTLOOK_LINE = 'div[style*="border:none"][style*="border-top:solid"]';

/** The header of the original in a reply of Outlook for Windows, with the elements that hold nothing else. */
function outlookHeader(body: HTMLElement): Element | undefined {
  const isHeader = (line: Element): boolean =>
    [...line.querySelectorAll('b')].filter(({ textContent }) => /[:：]\s*$/.test(textContent)).length > 2;

  let header = [...body.querySelectorAll(OUTLOOK_LINE)].find(isHeader);
  while (
    header?.parentElement &&
    header.parentElement !== body &&
    header.parentElement.textContent.trim() === header.textContent.trim()
  )
    header = header.parentElement;
  return header;
}

/** The quoted message at the end of a reply. Nothing is folded if the author has written below or between quotes. */
export function trailingQuote(body: HTMLElement): Element[] {
  const marked = body.querySelector(`${QUOTES}, ${OUTLOOK_QUOTE}`);
  const header = outlookHeader(body);
  const isMarkedFirst =
    marked && (!header || marked.compareDocumentPosition(header) & Node.DOCUMENT_POSITION_FOLLOWING);
  const first = isMarkedFirst ? marked : header;
  if (!first) return [];

  const after = [first];
  for (let next = first.nextElementSibling; next; next = next.nextElementSibling) after.push(next);
  const quote = first === header || first.matches(OUTLOOK_QUOTE) ? after : after.filter((node) => node.matches(QUOTES));

  const above = new Range();
  above.selectNodeContents(body);
  const below = above.cloneRange();
  above.setEndBefore(first);
  below.setStartAfter(quote[quote.length - 1]);

  const isInterleaved = first !== header && after.filter((node) => node.matches('blockquote')).length > 1;
  return above.toString().trim() && !isInterleaved && /^\s*($|--\s)/.test(below.toString()) ? quote : [];
}
