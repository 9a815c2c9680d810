// The editor of messages and signatures, as the page sees it: a frame, and the buttons for its formats.
import { useLayoutEffect, useMemo, useRef } from 'preact/hooks';
import { type Anchor, type MenuItem, openMenu, Tool } from '../../app/menu';
import { isDark } from '../../app/preferences';
import { ask } from '../../shared/dialog';
import type { Texts } from '../../shared/form';
import type { IconName } from '../../shared/icons';
import { t } from '../../shared/language';
import { redraw } from '../../shared/redraw';
import type { EditorWindow, Format, FrameEditor, Host, Toggle, Written } from './protocol';

const FRAME = new URL('editor', import.meta.url).href;

/** Each with its key beside Ctrl. */
const TOGGLES: { kind: Toggle; label: string; icon: IconName; key: string }[] = [
  { kind: 'bold', label: t('Bold'), icon: 'bold', key: 'B' },
  { kind: 'italic', label: t('Italic'), icon: 'italic', key: 'I' },
  { kind: 'underline', label: t('Underline'), icon: 'underline', key: 'U' },
  { kind: 'bullets', label: t('Bulleted list'), icon: 'bullets', key: 'Shift+8' },
  { kind: 'numbers', label: t('Numbered list'), icon: 'numbers', key: 'Shift+7' },
  { kind: 'quote', label: t('Quotation'), icon: 'quote', key: 'Shift+9' },
];

/** Readable on white and on dark. */
const COLOURS = {
  '#d93025': t('Red'),
  '#c96a00': t('Orange'),
  '#1e8e3e': t('Green'),
  '#1a73e8': t('Blue'),
  '#9c4de0': t('Purple'),
  '#7c8b88': t('Grey'),
};

/** The key of a shortcut: "Shift+8", or "B" on a keyboard of any script. */
export function shortcutOf({ key, code, shiftKey }: KeyboardEvent): string {
  const isByPlace = code.startsWith('Digit') || (code.startsWith('Key') && !/^[a-z]$/i.test(key));
  return (shiftKey ? 'Shift+' : '') + (isByPlace ? code.slice(-1) : key.toUpperCase());
}

export interface EditorProps
  extends Pick<Host, 'label' | 'onChange' | 'onFiles'>, Partial<Pick<Host, 'onPaste' | 'imageOf'>>, Written {
  editing: Editing;
  isPlain?: boolean;
  /** The content as the editor has cleaned it. That is no change by the user. */
  onLoad?: (written: Written) => void;
}

export class Editing {
  frame: FrameEditor | null = null;
  box: HTMLElement | null = null;
  /** What was typed before the frame had loaded. */
  typed = '';

  /** Until the frame is there, its place holds the focus, so that no key is lost or taken for a shortcut. */
  focus(): void {
    if (this.frame) this.frame.focus();
    else this.box?.focus();
  }

  get hasFocus(): boolean {
    return Boolean(this.box?.contains(document.activeElement));
  }

  format(format: Format): void {
    this.frame?.format(format);
  }

  askLink(): void {
    const { address, text } = this.frame?.selectedLink() ?? {};
    const fields = [
      {
        name: 'address',
        label: t('Web or email address'),
        value: address,
        isOptional: Boolean(address),
        hint: address && t('Leave it empty to remove the link.'),
      },
      { name: 'text', label: t('Text'), value: text, isOptional: true },
    ];

    const submit = ({ address: typed = '', text: shown = typed }: Texts): void => {
      const hasScheme = /^[a-z]+:(?!\d+(\/|$))/i.test(typed);
      const href = !typed || hasScheme ? typed : (/^[^/]+@/.test(typed) ? 'mailto:' : 'https://') + typed;

      // The editor cannot take the focus until the dialog has closed.
      setTimeout(() => this.frame?.setLink(href, shown));
    };
    ask({ title: t('Link'), action: t('Save'), fields, submit });
  }

  /** Runs a shortcut of the editor, or passes the key on to the page. Returns whether it was used. */
  press(event: KeyboardEvent, isPlain: boolean): boolean {
    const shortcut = (event.ctrlKey || event.metaKey) && !event.altKey ? shortcutOf(event) : '';
    const toggle = TOGGLES.find(({ key }) => key === shortcut);

    if (!toggle && shortcut !== 'K' && shortcut !== '\\') {
      const { key, code, shiftKey, ctrlKey, metaKey, altKey } = event;
      return !this.box?.dispatchEvent(
        new KeyboardEvent('keydown', {
          key,
          code,
          shiftKey,
          ctrlKey,
          metaKey,
          altKey,
          bubbles: true,
          cancelable: true,
        }),
      );
    }

    if (isPlain) return true;
    if (shortcut === 'K') this.askLink();
    else this.format({ kind: toggle?.kind ?? 'clear' });
    return true;
  }
}

export const useEditing = (): Editing => useMemo(() => new Editing(), []);

/** Puts the document into the cache, so that the first reply need not wait for it. */
export function prepareEditor(): void {
  fetch(FRAME).then(
    (response) => response.blob(),
    () => null,
  );
}

export function Editor(props: EditorProps) {
  const { editing, label, html, quote } = props;
  const latest = useRef(props);
  latest.current = props;

  /** What the frame has. */
  const shown = useRef<Written>(null);

  function load(): void {
    const { frame } = editing;
    const wanted = latest.current;
    if (!frame || (shown.current?.html === wanted.html && shown.current.quote === wanted.quote)) return;

    frame.load({ html: wanted.html, quote: wanted.quote });
    shown.current = wanted.onLoad ? frame.read() : { html: wanted.html, quote: wanted.quote };
    wanted.onLoad?.(shown.current);
  }

  const applyTheme = (): void => editing.frame?.setTheme({ isDark: isDark(), direction: document.dir });

  function connect(element: HTMLIFrameElement): void {
    const host: Host = {
      label,
      isPlain: () => Boolean(latest.current.isPlain),
      onChange: (written) => latest.current.onChange((shown.current = written)),
      onView(height) {
        editing.box?.style.setProperty('--content-height', `${height}px`);
        redraw();
      },
      onKey: (event) => editing.press(event, Boolean(latest.current.isPlain)),
      onFiles: (files) => latest.current.onFiles(files),
      onPaste: (pasted) => latest.current.onPaste?.(pasted) ?? pasted,
      imageOf: async (source) => latest.current.imageOf?.(source),
    };

    editing.frame = (element.contentWindow as EditorWindow).createEditor?.(host) ?? null;
    shown.current = null;
    applyTheme();
    load();

    if (editing.hasFocus) editing.focus();
    if (editing.typed) editing.frame?.insertText(editing.typed);
    editing.typed = '';
    redraw();
  }

  function onKeyDown(event: KeyboardEvent): void {
    if (editing.frame || event.ctrlKey || event.metaKey) return;

    if (event.key === 'Backspace') editing.typed = editing.typed.slice(0, -1);
    else if (event.key === 'Enter') editing.typed += '\n';
    else if ([...event.key].length === 1) editing.typed += event.key;
    else return;
    event.preventDefault();
  }

  useLayoutEffect(load, [html, quote]);
  useLayoutEffect(applyTheme, [isDark()]);

  return (
    <div
      ref={(box) => void (editing.box = box)}
      class="writing"
      tabindex={-1}
      aria-busy={!editing.frame}
      data-own-keys
      onKeyDown={onKeyDown}
    >
      <iframe title={label} src={FRAME} onLoad={({ currentTarget }) => connect(currentTarget)} />
    </div>
  );
}

function openStyles(anchor: Anchor, editing: Editing): void {
  const item = (label: string, kind: 'block' | 'size' | 'align' | 'colour', value: string): MenuItem => ({
    label,
    run: () => editing.format({ kind, value }),
  });

  openMenu(anchor, t('Size, colour and alignment'), [
    item(t('Heading'), 'block', 'h2'),
    item(t('Normal text'), 'block', ''),
    item(t('Small'), 'size', '13px'),
    item(t('Normal size'), 'size', ''),
    item(t('Large'), 'size', '20px'),
    item(t('Align left'), 'align', 'left'),
    item(t('Centre'), 'align', 'center'),
    item(t('Align right'), 'align', 'right'),
    ...Object.entries(COLOURS).map(([colour, name]): MenuItem => ({
      ...item(name, 'colour', colour),
      icon: 'text',
      colour,
    })),
    { ...item(t('Normal colour'), 'colour', ''), icon: 'text' },
  ]);
}

/** The toolbar is one stop of the Tab key, and the arrows move within it. */
function moveInToolbar(event: KeyboardEvent): void {
  const step = { ArrowRight: 1, ArrowLeft: -1 }[event.key];
  const buttons = [...(event.currentTarget as Element).querySelectorAll('button')];
  if (step)
    buttons
      .at(
        (buttons.findIndex((button) => button === event.target) + (document.dir === 'rtl' ? -step : step)) %
          buttons.length,
      )
      ?.focus();
}

export const Formats = ({ editing }: { editing: Editing }) => (
  <div
    class="formats"
    role="toolbar"
    aria-label={t('Format')}
    onMouseDown={(event) => event.preventDefault()}
    onKeyDown={moveInToolbar}
  >
    <Tool
      icon="text"
      label={t('Size, colour and alignment')}
      aria-haspopup="dialog"
      onClick={(button) => openStyles(button, editing)}
    />
    {TOGGLES.map(({ kind, label, icon, key }) => (
      <Tool
        icon={icon}
        label={label}
        shortcut={`Ctrl+${key}`}
        tabindex={-1}
        isOn={editing.hasFocus && Boolean(editing.frame?.has(kind))}
        onClick={() => editing.format({ kind })}
      />
    ))}
    <Tool icon="link" label={t('Link')} shortcut="Ctrl+K" tabindex={-1} onClick={() => editing.askLink()} />
    <Tool icon="table" label={t('Insert a table')} tabindex={-1} onClick={() => editing.format({ kind: 'table' })} />
    <Tool
      icon="eraser"
      label={t('Remove formatting')}
      shortcut={'Ctrl+\\'}
      tabindex={-1}
      onClick={() => editing.format({ kind: 'clear' })}
    />
  </div>
);
