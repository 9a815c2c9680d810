// Data that stays current: hooks read from the API, and read again when the event stream says that something has changed.
// Events are not applied to the data, so each figure has one source, and a missed event needs no code of its own.
import { useLayoutEffect, useMemo } from 'preact/hooks';
import { type Answer, API, asError, type Operation, readInBackground, type Row, statusOf, withQuery } from './api';
import { redraw, useRedraw } from './redraw';
import { authenticated } from './slot';

/** However many events arrive, they cause one read in this time. */
const PAUSE_MS = 1000;
const PROMPT_PAUSE_MS = 250;
const RECONNECT_MS = 5000;
/** Updates pause after so long without input, or they would keep the session of an unattended browser alive. */
const UNATTENDED_MS = 15 * 60_000;
const FIRST_PAGE = 100;
const LATER_PAGES = 500;
/** A search can answer with many empty pages; after so many the user decides whether to go on. */
const PAGES_AT_ONCE = 5;
/** After these events anything may be different. */
const GENERAL_EVENTS = ['ready', 'reset', 'audit.written'];

export let connection: 'connecting' | 'live' | 'lost' | 'paused' = 'connecting';

const listeners = new Set<(type: string) => void>();

/** Reads everything on the page again, at once. */
export function refresh(): void {
  listeners.forEach((listener) => listener('refresh'));
}

function become(state: typeof connection): void {
  if (connection !== state) redraw();
  connection = state;
}

/** Follows the event stream until the returned function is called. A hidden tab closes it, because a browser has only six HTTP/1 connections for all tabs. */
export function connect(onLost: () => void): () => void {
  let stream: EventSource | null = null;
  let lastInput = Date.now();

  function check(): void {
    if (document.hidden || Date.now() - lastInput > UNATTENDED_MS) {
      stream?.close();
      return become('paused');
    }
    if (stream && stream.readyState !== EventSource.CLOSED) return;
    if (connection === 'paused') become('connecting');

    stream = new EventSource(authenticated(`${API}/events`));
    stream.onmessage = ({ data }: MessageEvent<string>) => {
      become('live');
      const { type } = JSON.parse(data) as { type: string };
      listeners.forEach((listener) => listener(type));
    };
    stream.onerror = () => {
      stream?.close();
      become('lost');
      onLost();
    };
  }

  function onInput(): void {
    lastInput = Date.now();
    if (connection === 'paused' || document.hidden) check();
  }

  const timer = setInterval(check, RECONNECT_MS);
  const inputs = new AbortController();
  for (const type of ['pointermove', 'pointerdown', 'keydown', 'visibilitychange'])
    addEventListener(type, onInput, { signal: inputs.signal });
  become('connecting');
  check();

  return () => {
    clearInterval(timer);
    inputs.abort();
    stream?.close();
  };
}

/** One answer of the API. It is read by one request at a time, and stays if a later read fails, unless it is gone. */
export class Resource<T> {
  data: T | null = null;
  error: Error | null = null;
  isLoading = false;
  isWanted = false;

  constructor(readonly address: string) {}

  async load(): Promise<void> {
    this.isWanted = true;
    if (this.isLoading) return;

    this.isLoading = true;
    while (this.isWanted) {
      this.isWanted = false;
      this.error = await this.read().then(() => null, asError);
      if (statusOf(this.error) === 404) this.data = null;
      redraw();
    }
    this.isLoading = false;
  }

  reload(): Promise<void> {
    return this.load();
  }

  protected async read(): Promise<void> {
    this.data = await readInBackground<T>(this.address);
  }
}

interface Page<T> {
  items: T[];
  next: string | null;
}

/** All pages of a list. */
export async function readAll<K extends Operation>(address: string): Promise<Row<K>[]> {
  const rows: Row<K>[] = [];
  let after: string | null = null;
  do {
    const page: Page<Row<K>> = await readInBackground(withQuery(address, { limit: 1000, after }));
    rows.push(...page.items);
    after = page.next;
  } while (after);
  return rows;
}

export class WholeList<K extends Operation> extends Resource<Row<K>[]> {
  protected override async read(): Promise<void> {
    this.data = await readAll<K>(this.address);
  }
}

/** A list whose pages are read as the user scrolls; `data` has the rows so far. Only visible pages are read again. */
export class List<T> extends Resource<T[]> {
  #pages: (Page<T> & { end: number; version: number })[] = [];
  #version = 0;
  #visible = { from: 0, to: 0 };

  get hasMore(): boolean {
    return Boolean(this.#pages.at(-1)?.next);
  }

  /** The index of the first visible page that is outdated, or -1. */
  get #outdated(): number {
    const { from, to } = this.#visible;
    return this.#pages.findIndex(
      (page) => page.version < this.#version && page.end >= from && page.end - page.items.length <= to,
    );
  }

  /** Says which rows are on screen. */
  show(from: number, to: number): void {
    this.#visible = { from, to };
    if (this.#outdated >= 0 || (this.hasMore && to >= (this.data?.length ?? 0))) void this.load();
  }

  override reload(): Promise<void> {
    this.#version++;
    return this.load();
  }

  protected override async read(): Promise<void> {
    const version = this.#version;

    // What follows an outdated page is dropped: its cursor may no longer fit.
    const pages = this.#pages.slice(0, this.#outdated < 0 ? undefined : this.#outdated);
    const most = Math.max(this.#pages.length, pages.length + PAGES_AT_ONCE);

    for (
      let last = pages.at(-1);
      !last || (last.next && last.end <= this.#visible.to && pages.length < most);
      last = pages.at(-1)
    ) {
      const page = await readInBackground<Page<T>>(
        withQuery(this.address, { limit: last ? LATER_PAGES : FIRST_PAGE, after: last?.next }),
      );
      pages.push({ ...page, end: (last?.end ?? 0) + page.items.length, version });
    }

    this.#pages = pages;
    this.data = pages.flatMap((page) => page.items);
  }
}

export interface Updates {
  /** Beginnings of event types. */
  on?: string[];
  /** Whether such an event is followed at once, unless another just was. */
  isPrompt?: boolean;
  /** Milliseconds, for what has no events. */
  every?: number;
  isConstant?: boolean;
}

/** Calls `reload` when the data may have changed, until the returned function is called. */
export function follow(reload: () => unknown, { on = [], isPrompt, every }: Updates): () => void {
  let timer = 0;
  let lastRead = -Infinity;

  function read(): void {
    timer = 0;
    lastRead = performance.now();
    reload();
  }

  function listener(type: string): void {
    const isWanted = on.some((beginning) => type.startsWith(beginning));
    if (type === 'refresh' || (isWanted && isPrompt)) {
      clearTimeout(timer);
      timer = setTimeout(read, isWanted ? lastRead + PROMPT_PAUSE_MS - performance.now() : 0);
    } else if (GENERAL_EVENTS.includes(type) || isWanted) {
      timer ||= setTimeout(read, PAUSE_MS);
    }
  }

  const interval = every && setInterval(() => connection !== 'paused' && reload(), every);
  listeners.add(listener);

  return () => {
    listeners.delete(listener);
    clearTimeout(timer);
    clearInterval(interval);
  };
}

/** Below `API`. Without one nothing is read. */
type Address = string | false | null | undefined;

function useResource<R extends Resource<unknown>>(make: (address: string) => R, address: Address, updates: Updates): R {
  const resource = useMemo(() => make(address || ''), [address]);
  useRedraw();

  useLayoutEffect(() => {
    if (!address) return;
    void resource.load();
    const stop = updates.isConstant ? null : follow(() => resource.reload(), updates);

    return () => {
      resource.isWanted = false;
      stop?.();
    };
  }, [resource]);
  return resource;
}

/** An answer that is not that of an operation. */
export const useJson = <T>(address: Address, updates: Updates = {}): Resource<T> =>
  useResource((at) => new Resource<T>(at), address, updates);

export const useData = <K extends Operation>(address: Address, updates: Updates = {}): Resource<Answer<K>> =>
  useJson(address, updates);

/** The rows of a list, as far as they are shown. */
export const useList = <K extends Operation>(address: Address, updates: Updates = {}): List<Row<K>> =>
  useResource((at) => new List<Row<K>>(at), address, updates);

export const useWholeList = <K extends Operation>(address: Address, updates: Updates = {}): WholeList<K> =>
  useResource((at) => new WholeList<K>(at), address, updates);
