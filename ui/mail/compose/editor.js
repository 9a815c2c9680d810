// The editor of messages and signatures. It keeps its own history, because the browser's does not know of nodes that a script inserts.
import { ask } from '../../ui/form.js';
import { Icon } from '../../ui/icons.js';
import { html, redraw, useEffect, useMemo, useRef } from '../../ui/view.js';
import { element, fromText, parse, serialize, toText } from './markup.js';

/** Changes of one kind are undone together unless there was such a pause. */
const PAUSE_MS = 1000;
const MAX_UNDO = 100;

/** The name of a command of the browser or a method of `Editing`, its label, its icon, and its key with Ctrl. */
const FORMATS = [
  ['bold', 'Bold', 'bold', 'B'], ['italic', 'Italic', 'italic', 'I'], ['insertUnorderedList', 'Bulleted list', 'bullets', 'Shift+8'],
  ['insertOrderedList', 'Numbered list', 'numbers', 'Shift+7'], ['quote', 'Quotation', 'quote', 'Shift+9'], ['link', 'Link', 'link', 'K'],
  ['removeFormat', 'Remove formatting', 'eraser', '\\'],
];

const selection = () => /** @type {Selection} */ (getSelection());

export class Editing {
  /** @type {HTMLElement} */ root = element('div');
  /** What the nodes stand for. @type {string | null} */ html = null;
  /** The original that is shown below them. Undoing restores it too. */ original = '';
  /** Those of `Editor`. @type {any} */ props;
  /** @type {{ copy: Node, path: number[], offset: number, original: string }[][]} */ history = [[], []];
  last = { kind: '', at: 0 };

  /** The selection if it is in the editor, else the beginning of the first line. */
  get range() {
    if (selection().rangeCount && this.root.contains(selection().anchorNode)) return selection().getRangeAt(0);
    const range = new Range();
    range.setStart(this.root.querySelector('div:first-child') ?? this.root, 0);
    return range;
  }

  /** The element of this kind that has the caret. @param {string} selector */
  within(selector) {
    const node = this.range.startContainer;
    const found = (node instanceof Element ? node : node.parentElement)?.closest(selector);
    return found && this.root.contains(found) ? found : null;
  }

  snapshot() {
    const path = [];
    for (let /** @type {any} */ node = this.range.endContainer; node !== this.root; node = node.parentNode) path.unshift([...node.parentNode.childNodes].indexOf(node));
    return { copy: this.root.cloneNode(true), path, offset: this.range.endOffset, original: this.original };
  }

  /** Call it before each change. */
  remember(kind = '') {
    if (!kind || kind !== this.last.kind || Date.now() - this.last.at > PAUSE_MS) this.history = [[...this.history[0].slice(-MAX_UNDO), this.snapshot()], []];
    this.last = { kind, at: Date.now() };
  }

  /** @param {boolean} isRedo */
  undo(isRedo) {
    const state = this.history[Number(isRedo)].pop();
    if (!state) return;
    this.history[Number(!isRedo)].push(this.snapshot());
    this.root.replaceChildren(...state.copy.childNodes);
    selection().collapse(state.path.reduce((/** @type {Node} */ node, i) => node.childNodes[i], this.root), state.offset);
    this.last.kind = '';
    if (state.original !== this.original) this.props.onOriginal((this.original = state.original));
    this.changed();
  }

  /** Shows content that was changed elsewhere. @param {string} content */
  load(content, original = '') {
    if (this.html !== null && (content !== this.html || original !== this.original)) this.remember();
    this.original = original;
    if (content === this.html) return;
    this.root.replaceChildren(...parse((this.html = content)).childNodes);
    this.showImages();
  }

  /** Images of other servers are sent, but not loaded. */
  showImages() {
    for (const image of /** @type {NodeListOf<HTMLImageElement>} */ (this.root.querySelectorAll('img:not([src])'))) {
      const source = image.dataset.source ?? '';
      const address = source.startsWith('data:') ? source : this.props.imageUrl?.(source);
      if (address) image.src = address;
    }
  }

  changed() {
    this.showImages();
    this.props.onChange((this.html = serialize(this.root)));
  }

  /** Replaces the selection. @param {string} content */
  insert(content, range = this.range) {
    this.remember();
    const nodes = parse(content);
    // The first line continues the line of the caret.
    if (nodes.firstChild?.nodeName === 'DIV' && nodes.firstChild.textContent) nodes.firstChild.replaceWith(...nodes.firstChild.childNodes);
    range.deleteContents();
    range.insertNode(nodes);
    const last = nodes.lastChild;
    nodes.replaceWith(...nodes.childNodes);
    this.root.focus();
    if (last) {
      range.setStartAfter(last);
      if (last.nodeName === 'DIV') selection().collapse(last, last.childNodes.length);
      else selection().collapse(range.startContainer, range.startOffset);
    }
    this.changed();
  }

  /** @param {string} command */
  format(command) {
    this.root.focus();
    if (command === 'link') return this.askLink();
    this.remember();
    const before = this.position;
    if (command === 'quote') document.execCommand(this.within('blockquote') ? 'outdent' : 'formatBlock', false, 'blockquote');
    else document.execCommand(command);
    // Chromium moves the caret to the beginning of a line that becomes an item.
    for (let steps = before - this.position; steps > 0 && selection().isCollapsed && this.position < before; steps--) selection().modify('move', 'forward', 'character');
  }

  /** How many characters are before the caret. */
  get position() {
    const range = this.range.cloneRange();
    range.setStart(this.root, 0);
    return range.toString().length;
  }

  askLink() {
    const [range, link] = [this.range.cloneRange(), this.within('a')];
    if (link) range.selectNode(link);
    const fields = [
      { name: 'address', label: 'Web or email address', value: link?.getAttribute('href'), isOptional: Boolean(link), hint: link ? 'Without one the link is removed.' : '' },
      { name: 'text', label: 'Text', value: range.toString(), isOptional: true },
    ];
    const submit = ({ address = '', text = address }) => {
      const anchor = element('a', text);
      anchor.setAttribute('href', !address || /^[a-z]+:(?!\d+(\/|$))/i.test(address) ? address : (/^[^/]+@/.test(address) ? 'mailto:' : 'https://') + address);
      // The editor cannot take the focus until the dialog has closed.
      setTimeout(() => this.insert(serialize(element('div', anchor)), range));
    };
    ask({ title: 'Link', action: 'Save', fields, submit });
  }

  /** Enter in a quotation interrupts it, to answer between its lines. */
  splitQuote() {
    let quote = /** @type {Element} */ (this.within('blockquote'));
    while (quote.parentElement?.closest('blockquote')) quote = /** @type {Element} */ (quote.parentElement.closest('blockquote'));
    const [range, line] = [this.range, element('div', element('br'))];
    range.deleteContents();
    range.setEnd(quote, quote.childNodes.length);
    const rest = element('blockquote', range.extractContents());
    quote.after(line, rest);
    for (const half of [quote, rest]) if (!half.textContent && !half.querySelector('img')) half.remove();
    selection().collapse(line, 0);
    this.changed();
  }

  /** Pasted or dropped. Files are left to the composer. @param {Event} event @param {DataTransfer} data */
  receive(event, data, range = this.range) {
    event.preventDefault();
    const [markup, text] = [data.getData('text/html'), data.getData('text/plain')];
    // Office programs add a picture of the text that was copied.
    if (data.files.length && !(markup && toText(markup.replace(/<img\b[^>]*>/gi, '')).trim())) return;
    event.stopPropagation();
    this.insert(markup && !this.props.isPlain ? this.props.onPaste?.(markup) ?? markup : fromText(text), range);
  }

  /** @param {KeyboardEvent} event */
  onKeyDown(event) {
    if (!(event.ctrlKey || event.metaKey) || event.altKey) return;
    const key = (event.shiftKey ? 'Shift+' : '') + (event.code.match(/^Digit(\d)/)?.[1] ?? event.key.toUpperCase());
    const format = FORMATS.find((entry) => entry[3] === key);
    if (!format && !['Z', 'Shift+Z', 'Y'].includes(key)) return;
    event.preventDefault();
    if (!format) this.undo(key !== 'Z');
    else if (!this.props.isPlain) this.format(format[0]);
  }

  /** @param {InputEvent} event */
  onBeforeInput(event) {
    const kind = event.inputType;
    if (kind.startsWith('format') && this.props.isPlain) return event.preventDefault();
    if (kind.startsWith('history')) return event.preventDefault(), this.undo(kind === 'historyRedo');
    this.remember(kind);
    if (kind === 'insertParagraph' && this.within('blockquote') && !this.within('li, td, th')) event.preventDefault(), this.splitQuote();
  }

  /** What is dragged within the editor is moved by the browser. @param {DragEvent} event */
  onDrop(event) {
    if (this.last.kind === 'drag') return event.stopPropagation();
    const position = document.caretPositionFromPoint?.(event.clientX, event.clientY);
    if (position && this.root.contains(position.offsetNode)) selection().collapse(position.offsetNode, position.offset);
    this.receive(event, /** @type {DataTransfer} */ (event.dataTransfer));
  }
}

export const useEditing = () => useMemo(() => new Editing(), []);

/**
 * @param {{ editing: Editing, label: string, content: string, onChange: (content: string) => void, isPlain?: boolean,
 *   imageUrl?: (source: string) => string | undefined, onPaste?: (content: string) => string,
 *   original?: string, onOriginal?: (original: string) => void }} props
 */
export function Editor(props) {
  const [{ editing, label, content }, ref] = [props, useRef()];
  editing.props = props;
  useEffect(() => {
    editing.root = ref.current;
    editing.load(content, props.original);
  }, [content, props.original]);
  return html`
    <div ref=${ref} class="writing" contenteditable="true" role="textbox" aria-multiline="true" aria-label=${label} dir="auto"
      onInput=${() => editing.changed()} onBeforeInput=${(event) => editing.onBeforeInput(event)} onKeyDown=${(event) => editing.onKeyDown(event)}
      onPaste=${(event) => editing.receive(event, event.clipboardData)} onDrop=${(event) => editing.onDrop(event)}
      onDragStart=${() => editing.remember('drag')} onDragEnd=${() => (editing.last.kind = '')} />`;
}

/** @param {{ editing: Editing }} props */
export function Formats({ editing }) {
  useEffect(() => {
    const update = () => document.activeElement === editing.root && redraw();
    document.addEventListener('selectionchange', update);
    return () => document.removeEventListener('selectionchange', update);
  }, []);
  const isOn = (command) => document.activeElement === editing.root && (command === 'quote' ? Boolean(editing.within('blockquote')) : document.queryCommandState(command));
  // Tab leads from the text to Send; the buttons have keys of their own.
  return html`
    <div class="formats" role="group" aria-label="Format">${FORMATS.map(([command, label, icon, key]) => html`
      <button type="button" class="tool icon" tabindex="-1" aria-label=${label} title="${label} (Ctrl+${key})" aria-keyshortcuts="Control+${key}"
        aria-pressed=${['link', 'removeFormat'].includes(command) ? null : isOn(command)}
        onMouseDown=${(event) => event.preventDefault()} onClick=${() => editing.format(command)}><${Icon} name=${icon} /></button>`)}
    </div>`;
}
