// Mail, drafts and the address of the page live outside of components. Whoever changes them calls `redraw`.
import { useLayoutEffect, useMemo, useReducer } from 'preact/hooks';

const listeners = new Set<() => void>();

/** Updates the view before the next paint. */
export function redraw(): void {
  for (const listener of listeners) listener();
}

/** Lets the component follow `redraw`. It is for the root of a page, and for what a dialog shows, which its parent does not make anew. */
export function useRedraw(): void {
  const [, count] = useReducer<number, void>((draws) => draws + 1, 0);

  // Not in the effect, because the effects of the children run earlier.
  const listener = useMemo(() => {
    const update = (): void => count();
    listeners.add(update);
    return update;
  }, []);
  useLayoutEffect(() => () => void listeners.delete(listener), []);
}

/** Moves the focus when the view has been updated. */
export function focusOn(selector: string): void {
  queueMicrotask(() => document.querySelector<HTMLElement>(selector)?.focus());
}
