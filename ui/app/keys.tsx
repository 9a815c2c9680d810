// Keyboard shortcuts. Components bring their own, and `?` lists those that work at present.
import { useLayoutEffect, useMemo } from 'preact/hooks';
import { ask } from '../shared/dialog';
import { t } from '../shared/language';
import type { Maybe } from '../shared/lists';

/** Without a text it is not listed. */
export type Shortcut = [text: string, run: (event: KeyboardEvent) => unknown];

/** By key, or by two keys such as "g i". */
export type Keys = Record<string, Maybe<Shortcut>>;

const SECOND_KEY_MS = 1500;
const NAMES: Record<string, string> = { Escape: 'Esc', ArrowUp: '↑', ArrowDown: '↓' };

const groups = new Set<{ title: string; keys: Keys }>();
let first = { key: '', at: 0 };

export function useKeys(title: string, keys: Keys): void {
  const group = useMemo(() => ({ title, keys }), []);
  group.keys = keys;

  useLayoutEffect(() => {
    groups.add(group);
    return () => void groups.delete(group);
  }, []);
}

/** On a keyboard for Arabic or Russian, a letter counts as the Latin one in its place. */
const keyOf = ({ key, code }: KeyboardEvent): string =>
  /^[^\p{sc=Latin}\P{L}]$/u.test(key) && code.startsWith('Key') ? code.slice(3).toLowerCase() : key;

/** Runs the shortcut of a key, and says whether there is one. */
function press(event: KeyboardEvent): boolean {
  const all = new Map([...groups].flatMap(({ keys }) => Object.entries(keys)).filter(([, shortcut]) => shortcut));
  const name = Date.now() - first.at < SECOND_KEY_MS ? `${first.key} ${keyOf(event)}` : keyOf(event);
  const isFirst = [...all.keys()].some((key) => key.startsWith(`${name} `));
  if (event.key !== 'Shift') first = { key: name, at: isFirst ? Date.now() : 0 };

  const shortcut = all.get(name);
  if (shortcut) shortcut[1](event);
  return isFirst || Boolean(shortcut);
}

export function onKey(event: KeyboardEvent): void {
  const target = event.target instanceof Element ? event.target : null;
  const isTaken =
    target?.closest('input:not([type="checkbox"]), select, textarea, [data-own-keys]') ||
    (event.key === 'Enter' && target?.closest('a, button, summary')) ||
    document.querySelector('dialog[open], .login');
  const hasModifier = event.ctrlKey || event.metaKey || event.altKey;

  if (!isTaken && !event.defaultPrevented && !hasModifier && press(event)) event.preventDefault();
}

export function showKeys(): void {
  const entry = ([key, shortcut]: [string, Maybe<Shortcut>]) =>
    shortcut &&
    shortcut[0] && (
      <>
        <dt>
          {key.split(' ').map((part) => (
            <kbd>{NAMES[part] ?? part}</kbd>
          ))}
        </dt>
        <dd>{shortcut[0]}</dd>
      </>
    );

  const sections = [...Map.groupBy(groups, ({ title }) => title)].map(([title, members]) => (
    <section>
      <h2>{title}</h2>
      <dl>{members.flatMap(({ keys }) => Object.entries(keys)).map(entry)}</dl>
    </section>
  ));
  ask({
    title: t('Keyboard shortcuts'),
    body: (
      <div class="keys" tabindex={0} role="group" aria-label={t('Keyboard shortcuts')}>
        {sections}
      </div>
    ),
  });
}
