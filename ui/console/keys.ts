// The keys that work on every page.
import { ask } from '../shared/dialog';
import { facts } from '../shared/parts';
import { select } from '../shared/route';

const HELP = {
  '/': 'Search',
  'Ctrl K': 'Go to a page or run a command',
  '↑ ↓ Home End': 'Move in a table',
  '← →': 'Fold and unfold the tree',
  Enter: 'Open the row',
  Esc: 'Close the dialog or the details',
};

const PLAIN_KEYS: Record<string, (() => void) | undefined> = {
  '/': () => document.querySelector<HTMLElement>('input[type="search"]')?.focus(),
  '?': () => ask({ title: 'Keyboard shortcuts', body: facts(HELP) }),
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
