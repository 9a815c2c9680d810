// What the page and the frame of the editor offer each other. They have the same origin, and call each other directly.

export interface Written {
  html: string;
  /** The original below it, and what the user has written between and after its lines. Null while that is not in the editor. */
  quote: string | null;
}

export type Toggle = 'bold' | 'italic' | 'underline' | 'bullets' | 'numbers' | 'quote';

export type Format =
  | { kind: Toggle | 'clear' | 'table' }
  /** An empty value is the usual one. */
  | { kind: 'block' | 'size' | 'colour' | 'align'; value: string };

export interface Host {
  label: string;
  isPlain: () => boolean;
  onChange: (written: Written) => void;
  /** The caret is in other formats, or the content has another height. */
  onView: (height: number) => void;
  /** For keys with Ctrl, and Escape. Returns whether the page has used it. */
  onKey: (event: KeyboardEvent) => boolean;
  /** Pasted or dropped. */
  onFiles: (files: File[]) => void;
  /** Returns the HTML to insert. */
  onPaste: (html: string) => string;
  /** The image for an address with "cid:". */
  imageOf: (source: string) => Promise<Blob | undefined>;
}

export interface FrameEditor {
  /** Begins a new history. */
  load(written: Written): void;
  read(): Written;
  focus(): void;
  setTheme(theme: { isDark: boolean; direction: string }): void;
  insertHtml(html: string): void;
  insertText(text: string): void;
  format(format: Format): void;
  has(format: Toggle): boolean;
  /** The link or the text that is selected. */
  selectedLink(): { address: string; text: string };
  /** Without an address the link is removed. */
  setLink(address: string, text: string): void;
}

export interface EditorWindow extends Window {
  createEditor?: (host: Host) => FrameEditor;
}
