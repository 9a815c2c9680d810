// Small components that many pages use.
import type { ComponentChildren } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { isFromServer, originalOf } from './api';
import { classes } from './classes';
import { Details } from './details';
import { english } from './english';
import { count, sentence } from './format';
import { Icon } from './icons';
import { t } from './language';
import { parameter, setParameters } from './route';
import { showError } from './toast';

const TYPING_MS = 200;

export interface Parent {
  children?: ComponentChildren;
}

/** What is being read: neither, the data, an error, or the old data with the error of a later read. */
export interface Loading<T> {
  data?: T | null;
  error?: Error | null;
}

/** A text with a button that copies it. Browsers have a clipboard only with HTTPS and on loopback. */
export function Copyable({ text, what }: { text: string; what: string }) {
  const [copied, setCopied] = useState('');
  const copy = (): Promise<void> => navigator.clipboard.writeText(text).then(() => setCopied(text), showError);

  return (
    <div class="copyable">
      <code>{text}</code>
      {navigator.clipboard && (
        <button type="button" class="bare" onClick={copy} onBlur={() => setCopied('')}>
          <Icon name={copied === text ? 'done' : 'copy'} />
          {copied === text ? t('Copied') : t('Copy')}
          <span class="visually-hidden"> {what}</span>
        </button>
      )}
    </div>
  );
}

/** What is missing, and one next step. */
export const Empty = ({ title, children }: Parent & { title: string }) => (
  <div class="empty">
    <h2>{title}</h2>
    {children}
  </div>
);

/** The level is "warning" or "error", or none for what is in order. */
export const Notice = ({ level, children }: Parent & { level?: string }) => (
  <div class={classes('notice', level)}>
    <Icon name={level ? 'alert' : 'done'} />
    <div>{children}</div>
  </div>
);

export const Failure = ({ error }: { error?: Error | null }) =>
  error && (
    <div role="alert">
      <Notice level="error">
        <span>{isFromServer(error) ? english(sentence(error.message)) : sentence(error.message)}</span>
        <Details lines={[originalOf(error)]} />
      </Notice>
    </div>
  );

export const Busy = ({ kind, text }: { kind?: string; text?: string }) => (
  <p class={classes('loading', kind)} aria-busy="true">
    {text ?? t('Loading…')}
  </p>
);

/** What `show` makes of the data, once it is there. */
export const loaded = <T,>({ data, error }: Loading<T>, show: (data: T) => ComponentChildren) => (
  <>
    <Failure error={error} />
    {data ? show(data) : !error && <Busy />}
  </>
);

/** A state in a word; only warnings and errors have a colour. */
export const badge = (text: string, level?: string | false): ComponentChildren =>
  level ? <span class={classes('badge', level)}>{text}</span> : text;

/** Names and values; those without a value are left out. */
export const facts = (values: Record<string, ComponentChildren>) => (
  <dl class="facts">
    {Object.entries(values).map(
      ([name, value]) =>
        (value || value === 0) && (
          <>
            <dt>{name}</dt>
            <dd>{value}</dd>
          </>
        ),
    )}
  </dl>
);

/** How much of a limit is used; amber from 80 %, red from 95 %. */
export function meter(used: number, limit?: number | null, format = count, formatLimit = format): ComponentChildren {
  if (limit == null) return format(used);

  const share = limit ? Math.min(used / limit, 1) : 1;
  return (
    <span class={classes('meter', share >= 0.95 ? 'error' : share >= 0.8 && 'warning')}>
      <span>
        {format(used)} <span class="muted">{t('of {limit}', { limit: formatLimit(limit) })}</span>
      </span>
      <i style={{ '--share': `${share * 100}%` }} />
    </span>
  );
}

export const Section = ({ title, action, children }: Parent & { title: string; action?: ComponentChildren }) => (
  <section class="section">
    <div class="heading">
      <h2>{title}</h2>
      {action}
    </div>
    {children}
  </section>
);

/** A line of a short list, with its buttons. */
export const Item = ({
  title,
  detail,
  children,
}: Parent & { title: ComponentChildren; detail?: ComponentChildren }) => (
  <li>
    <div>
      {title}
      {detail && <p class="muted">{detail}</p>}
    </div>
    {children}
  </li>
);

interface ShortList<T> extends Loading<T[]> {
  hasMore?: boolean;
  show?: (from: number, to: number) => void;
}

export const items = <T,>(list: ShortList<T>, none: string, item: (row: T) => ComponentChildren) =>
  loaded(list, (rows) => (
    <>
      {rows.length ? <ul class="items">{rows.map(item)}</ul> : <p class="muted">{none}</p>}
      {list.hasMore && <button onClick={() => list.show?.(0, rows.length)}>{t('Show more')}</button>}
    </>
  ));

/** Edits the parameter `q`. */
export function Search({ label }: { label: string }) {
  const input = useRef<HTMLInputElement>(null);
  const timer = useRef(0);
  const text = parameter('q');

  useLayoutEffect(() => {
    if (input.current && input.current.value.trim() !== text) input.current.value = text;
  }, [text]);
  useLayoutEffect(() => () => clearTimeout(timer.current), []);

  function onInput(): void {
    clearTimeout(timer.current);
    timer.current = setTimeout(() => setParameters({ q: input.current?.value.trim() ?? null }), TYPING_MS);
  }

  return (
    <div class="search">
      <Icon name="find" />
      <input ref={input} type="search" aria-label={label} placeholder={label} autocapitalize="none" onInput={onInput} />
      <kbd>/</kbd>
    </div>
  );
}

/** Edits the parameter `show`. The options are labels by value. */
export const Choice = ({
  options,
  current = parameter('show'),
}: {
  options: Record<string, string | false>;
  current?: string;
}) => (
  <div class="choice" role="group" aria-label={t('Show')}>
    {Object.entries(options).map(
      ([value, label]) =>
        label && (
          <button aria-pressed={current === value} onClick={() => setParameters({ show: value, id: null })}>
            {label}
          </button>
        ),
    )}
  </div>
);

/** A side panel. It takes the focus when it opens, and gives it back to the table, or else to what has opened it. */
export function Panel({ title, children }: Parent & { title: ComponentChildren }) {
  const panel = useRef<HTMLElement>(null);
  useLayoutEffect(() => {
    const opener = document.activeElement as HTMLElement | null;
    panel.current?.focus();

    return () =>
      queueMicrotask(() => {
        const next = document.querySelector<HTMLElement>('.rows table') ?? opener;
        if (document.activeElement === document.body) next?.focus({ preventScroll: true });
      });
  }, []);

  return (
    <section class="panel" ref={panel} tabindex={-1} aria-label={t('Details')}>
      <div class="heading">
        <h2 dir="auto">{title}</h2>
        <button class="bare icon" aria-label={t('Close details')} onClick={() => setParameters({ id: null })}>
          <Icon name="close" />
        </button>
      </div>
      {children}
    </section>
  );
}

/** Lets the browser save what is at an address of this server, or in memory. */
export function saveAs(content: Blob | string, name = ''): void {
  const href = typeof content === 'string' ? content : URL.createObjectURL(content);
  Object.assign(document.createElement('a'), { href, download: name }).click();
  if (content instanceof Blob) setTimeout(() => URL.revokeObjectURL(href), 60_000);
}
