// What the page and the frame of HTML mail tell each other.

/** By Content-ID, or by the address of a remote image that the server has fetched. */
export type Images = Map<string, Blob>;

export interface FramePart {
  html: string;
  images?: Images;
  /** Whether the frame itself loads remote images. */
  allowsRemote?: boolean;
  foldsQuote?: boolean;
}

/** The first message. It comes with the port for the others. */
export interface Start {
  title: string;
  parts: FramePart[];
  isDark?: boolean;
  isForPrint?: boolean;
}

export type ToFrame = { images: Images } | { isFolded: boolean };

export type FromFrame =
  | { height: number; hasQuote: boolean }
  /** `shown` is the host that the text of the link names. */
  | { link: string; shown: string | null }
  | { top: number }
  | { press: KeyboardEventInit };
