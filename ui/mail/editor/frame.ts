// The only script in the frame of the editor; the server puts it into the document (src/assets/frame.rs). Squire keeps
// the HTML of other programs, whose styles the page's own policy forbids. The frame's policy lets nothing else run or load.
import Squire from 'squire-rte';
import { drawLines, newTable, QUOTE_CLASS, toFragment, toHtml } from './clean';
import type { EditorWindow, Format, FrameEditor, Host, Toggle, Written } from './protocol';

const STYLE = `
  html { height: 100%; color: light-dark(#13201e, #e4ebe9); }
  body { min-height: 100%; display: flex; margin: 0; font: 16px/25px "Atkinson Hyperlegible Next", "Atkinson Hyperlegible", system-ui, sans-serif; }
  body > div { position: relative; flex: 1; min-width: 0; padding: 12px 16px; outline: 0; overflow-wrap: break-word; }
  div, p, li, td, th, h1, h2, h3 { unicode-bidi: plaintext; }
  table { color: inherit; }
  a { color: light-dark(#0a6a64, #67c9bf); }
  img { max-width: 100%; }
  img:not([src], .${QUOTE_CLASS} *) { display: inline-block; min-width: 24px; min-height: 24px; outline: 1px dashed #7c8b88; }
  blockquote { margin: 0; padding-inline-start: 12px; border-inline-start: 2px solid #7c8b88; }
  .signature { color: light-dark(#4b5b58, #a5b3b0); }
  .${QUOTE_CLASS} { margin-top: 25px; overflow-x: auto; contain: paint; }
  .dark .${QUOTE_CLASS}:has([style*="color" i], [bgcolor], [color]) { padding: 12px; border-radius: 6px; background: #fff; color: #13201e; color-scheme: light; }`;

const TAGS: Record<Toggle, string> = {
  bold: 'B',
  italic: 'I',
  underline: 'U',
  bullets: 'UL',
  numbers: 'OL',
  quote: 'BLOCKQUOTE',
};

/** Squire's keys for formats that the page has no button for. */
const UNUSED_KEYS = ['Shift-5', 'Shift-6', 'd', '[', ']'].flatMap((key) => [`Ctrl-${key}`, `Meta-${key}`]);

/** What Squire does with a selected image. */
const IMAGE_KEYS = ['ArrowUp', 'ArrowDown', 'Delete', 'Backspace'];

/**
 * A space that ends an address makes it a link, and is then the start of a text node. There Chromium leaves it a no-break
 * space when the next word begins, so the line could not wrap after the link.
 */
function mendSpaceAfterLink({ inputType, data }: InputEvent): void {
  const { anchorNode: text, anchorOffset } = getSelection() ?? {};
  if (inputType !== 'insertText' || !data || !(text instanceof Text)) return;

  const beginsWord = anchorOffset === 1 + data.length && /^\xa0\S/.test(text.data);
  if (beginsWord && text.previousSibling instanceof HTMLAnchorElement) text.replaceData(0, 1, ' ');
}

class Editor implements FrameEditor {
  readonly #root = document.body.appendChild(document.createElement('div'));
  readonly #squire = new Squire(this.#root, { sanitizeToDOMFragment: toFragment });
  readonly #images = new Map<string, Promise<string | undefined>>();

  /** The original as it was given, and as the editor writes it. As long as the latter stays the same, the former is sent. */
  #quote: { given: string; shown: string } | null = null;

  constructor(readonly host: Host) {
    Object.assign(this.#root, { role: 'textbox', ariaMultiLine: 'true', ariaLabel: host.label });
    for (const key of UNUSED_KEYS) this.#squire.setKeyHandler(key, null);

    this.#squire.addEventListener('input', () => {
      this.#showImages();
      host.onChange(this.read());
      this.#reportView();
    });
    this.#squire.addEventListener('pathChange', () => this.#reportView());
    addEventListener('load', () => this.#reportView(), true);
    addEventListener('input', (event) => event instanceof InputEvent && mendSpaceAfterLink(event));

    // Squire restores the selection that it read last, and `selectionchange` may come only after the focus has left.
    addEventListener('blur', () => this.#squire.getSelection(), true);

    // A click on an image offers to resize it, which Squire does not make a step for undo.
    addEventListener('click', ({ target }) => target instanceof HTMLImageElement && this.#squire.saveUndoState(), true);

    // Before Squire's own listeners.
    addEventListener('keydown', (event) => this.#onKeyDown(event), true);
    addEventListener('paste', (event) => this.#receive(event, event.clipboardData), true);
    addEventListener('drop', (event) => this.#onDrop(event), true);
    addEventListener('dragover', (event) => event.dataTransfer?.types.includes('Files') && event.preventDefault());
  }

  load({ html, quote }: Written): void {
    this.#squire.setHTML(html);
    this.#quote = null;

    // Past `setHTML`, which would tidy it up.
    this.#squire.modifyDocument(() => {
      if (quote) {
        const original = Object.assign(document.createElement('div'), { className: QUOTE_CLASS });
        original.append(toFragment(quote));
        this.#root.append(original);
      }
      if (quote !== null) this.#quote = { given: quote, shown: this.#parts().quote };
    });

    // The history that `setHTML` has begun lacks the original, which undo would remove. Squire has no call to clear it.
    this.#squire._undoIndex = -1;
    this.#squire._isInUndoState = false;
    this.#squire.saveUndoState();

    this.#showImages();
    this.#reportView();
  }

  #parts(): { html: string; quote: string } {
    const nodes = [...this.#root.childNodes];
    const isOriginal = (node: Node): boolean => node instanceof Element && node.classList.contains(QUOTE_CLASS);
    const start = nodes.some(isOriginal) ? nodes.findIndex(isOriginal) : nodes.length;

    const quoted = nodes.slice(start).flatMap((node) => (isOriginal(node) ? [...node.childNodes] : [node]));
    return {
      html: toHtml(nodes.slice(0, start), false),
      quote: toHtml(quoted, true).replace(/(<div><br><\/div>)+$/, ''),
    };
  }

  read(): Written {
    const { html, quote } = this.#parts();
    if (!this.#quote) return { html, quote: null };
    return { html, quote: quote === this.#quote.shown ? this.#quote.given : quote };
  }

  /** Images of other servers are sent, but not loaded. */
  #showImages(): void {
    this.#root.querySelectorAll<HTMLImageElement>('img[data-source]:not([src])').forEach(async (image) => {
      const source = image.dataset.source ?? '';
      if (/^cid:/i.test(source) && !this.#images.has(source))
        this.#images.set(
          source,
          this.host.imageOf(source).then((blob) => blob && URL.createObjectURL(blob)),
        );

      const address = source.startsWith('data:') ? source : await this.#images.get(source);
      if (address) this.#squire.modifyDocument(() => (image.src = address));
    });
  }

  #reportView(): void {
    const last = [...this.#root.children].findLast((child) => !child.matches('.squire-image-resize-container'));
    this.host.onView(Math.ceil((last?.getBoundingClientRect().bottom ?? 0) + scrollY) + 36);
  }

  #within(selector: string): Element | null {
    const node = this.#squire.getSelection().startContainer;
    return (node instanceof Element ? node : node.parentElement)?.closest(selector) ?? null;
  }

  #onKeyDown(event: KeyboardEvent): void {
    if (event.isComposing) return;

    // While an image is selected, Squire would swallow all other keys. A click beside it ends that.
    if (this.#root.querySelector('.squire-image-resize-container') && !IMAGE_KEYS.includes(event.key)) {
      document.body.click();
      this.focus();
      if (event.key === 'Escape') return;
    }

    if (event.ctrlKey || event.metaKey || event.key === 'Escape') {
      if (this.host.onKey(event)) event.preventDefault();
    } else if (
      event.key === 'Enter' &&
      !event.shiftKey &&
      this.#within(`.${QUOTE_CLASS} blockquote`) &&
      !this.#within('li, td, th')
    ) {
      event.preventDefault();
      this.#interruptQuote();
    } else if (event.key === 'Enter' && !event.shiftKey) {
      event.preventDefault();
      this.#newLine();
    }
  }

  /** Squire would go on in bold although that was turned off at the end of the line. */
  #newLine(): void {
    const turnedOff = (['bold', 'italic', 'underline'] as const).filter((kind) => !this.has(kind));
    this.#squire.splitBlock(false);
    for (const kind of turnedOff) if (this.has(kind)) this.format({ kind });
  }

  /** Enter in the original makes room to answer between its lines. */
  #interruptQuote(): void {
    const quote = this.#within('blockquote:not(blockquote *)');
    if (!quote) return;

    this.#squire.saveUndoState();
    const range = this.#squire.getSelection().cloneRange();
    range.deleteContents();
    range.setEnd(quote, quote.childNodes.length);

    const rest = quote.cloneNode() as Element;
    const line = this.#squire.createDefaultBlock();
    rest.append(range.extractContents());
    quote.after(line, rest);
    for (const half of [quote, rest]) if (!half.textContent && !half.querySelector('img')) half.remove();

    range.setStart(line, 0);
    range.collapse(true);
    this.#squire.setSelection(range);
  }

  #onDrop(event: DragEvent): void {
    const isFromWithin = this.#squire._dragRange !== null;
    if (isFromWithin) return;

    const position = document.caretPositionFromPoint?.(event.clientX, event.clientY);
    if (position && this.#root.contains(position.offsetNode)) {
      const range = new Range();
      range.setStart(position.offsetNode, position.offset);
      this.#squire.setSelection(range);
    }
    this.#receive(event, event.dataTransfer);
  }

  #receive(event: Event, data: DataTransfer | null): void {
    if (!data) return;
    event.preventDefault();
    event.stopPropagation();

    const html = data.getData('text/html');
    const text = data.getData('text/plain');

    // Office programs add a picture of the text that was copied.
    if (data.files.length && !toFragment(html).textContent.trim()) this.host.onFiles([...data.files]);
    else if (html && !this.host.isPlain()) this.#pasteHtml(html);
    else this.insertText(text);
  }

  #pasteHtml(html: string): void {
    const fragment = toFragment(this.host.onPaste(html));
    drawLines(fragment);
    this.insertHtml(toHtml([...fragment.childNodes], true));
  }

  focus(): void {
    this.#squire.focus();
  }

  setTheme({ isDark, direction }: { isDark: boolean; direction: string }): void {
    document.documentElement.style.colorScheme = isDark ? 'dark' : 'light';
    document.body.classList.toggle('dark', isDark);
    document.dir = direction;
  }

  insertHtml(html: string): void {
    this.#squire.focus().insertHTML(html, true);
  }

  insertText(text: string): void {
    this.#squire.focus().insertPlainText(text, true);
  }

  has(format: Toggle): boolean {
    return this.#squire.hasFormat(TAGS[format]);
  }

  format(format: Format): void {
    const squire = this.#squire.focus();
    const toggle = (kind: Toggle, on: () => unknown, off: () => unknown): unknown => (this.has(kind) ? off() : on());
    const value = 'value' in format ? format.value : '';

    const commands: Record<Format['kind'], () => unknown> = {
      bold: () =>
        toggle(
          'bold',
          () => squire.bold(),
          () => squire.removeBold(),
        ),
      italic: () =>
        toggle(
          'italic',
          () => squire.italic(),
          () => squire.removeItalic(),
        ),
      underline: () =>
        toggle(
          'underline',
          () => squire.underline(),
          () => squire.removeUnderline(),
        ),
      bullets: () =>
        toggle(
          'bullets',
          () => squire.makeUnorderedList(),
          () => squire.removeList(),
        ),
      numbers: () =>
        toggle(
          'numbers',
          () => squire.makeOrderedList(),
          () => squire.removeList(),
        ),
      quote: () =>
        toggle(
          'quote',
          () => squire.increaseQuoteLevel(),
          () => squire.decreaseQuoteLevel(),
        ),
      clear: () => squire.removeAllFormatting(),
      table: () => squire.insertHTML(newTable()),
      block: () => this.#setBlock(value || 'div'),
      size: () => squire.setFontSize(value || null),
      colour: () => squire.setTextColor(value || null),
      align: () => squire.setTextAlignment(value),
    };
    commands[format.kind]();
    this.#reportView();
  }

  #setBlock(tag: string): void {
    this.#squire.modifyBlocks((fragment) => {
      for (const block of fragment.querySelectorAll(
        ':is(div, p, h1, h2, h3):not(:has(div, p, h1, h2, h3, table, ul, ol))',
      )) {
        const replacement = document.createElement(tag);
        replacement.append(...block.childNodes);
        block.replaceWith(replacement);
      }
      return fragment;
    });
  }

  selectedLink(): { address: string; text: string } {
    const link = this.#within('a');
    if (link) {
      const range = new Range();
      range.selectNodeContents(link);
      this.#squire.setSelection(range);
    }
    return { address: link?.getAttribute('href') ?? '', text: this.#squire.getSelectedText() };
  }

  setLink(address: string, text: string): void {
    const squire = this.#squire.focus();
    if (!address) squire.removeLink();
    else if (text && text === squire.getSelectedText()) squire.makeLink(address);
    else
      squire.insertHTML(
        Object.assign(document.createElement('a'), { href: address, textContent: text || address }).outerHTML,
      );
  }
}

document.head.append(Object.assign(document.createElement('style'), { textContent: STYLE }));
(window as EditorWindow).createEditor = (host) => new Editor(host);
