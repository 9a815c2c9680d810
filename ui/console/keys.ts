// The keys that work on every page.
import { ask } from '../shared/dialog';
import { t } from '../shared/language';
import { facts } from '../shared/parts';
import { select } from '../shared/route';

const HELP = {
  '/': t('Search'),
  [t('Ctrl K')]: t('Go to a page or run a command'),
  [t('↑ ↓ Home End')]: t('Move in a table'),
  '← →': t('Fold and unfold the tree'),
  Enter: t('Open the row'),
  Esc: t('Close the dialog or the details'),
};

const PLAIN_KEYS: Record<string, (() => void) | undefined> = {
  '/': () => document.querySelector<HTMLElement>('input[type="search"]')?.focus(),
  '?': () => ask({ title: t('Keyboard shortcuts'), body: facts(HELP) }),
  Escape: () => select(null),
};

/** Until the returned function is called. */
export function handleKeys(openPalette: () => void): () => void {
  function commandOf(event: KeyboardEvent): (() => void) | undefined {
    if (event.ctrlKey || event.metaKey) return event.key === 'k' ? openPalette : undefined;

    const isTyping = (event.target as Element).matches('input, select, textarea');
    return isTyping ? undefined : PLAIN_KEYS[event.key];
  }

  function onKeyDown(event: KeyboardEvent): void {
    const command = commandOf(event);
    if (!command || document.querySelector('dialog[open]')) return;

    event.preventDefault();
    command();
  }

  addEventListener('keydown', onKeyDown);
  return () => removeEventListener('keydown', onKeyDown);
}
