// When the files are read again. WebDAV has no events for a page, so that is after a change here, and when the user comes back.
import { useLayoutEffect } from 'preact/hooks';
import { useCurrent } from '../shared/current';
import type { Loading } from '../shared/parts';
import { redraw, useRedraw } from '../shared/redraw';
import { type Entry, keyOf, list, type Path } from './dav';

export let version = 0;

export function filesChanged(): void {
  version++;
  redraw();
}

export function useReturns(): void {
  useLayoutEffect(() => {
    addEventListener('focus', filesChanged);
    return () => removeEventListener('focus', filesChanged);
  }, []);
}

export function useFolder(folder: Path): Loading<Entry[]> {
  useRedraw();
  return useCurrent(keyOf(folder), version, () => list(folder));
}
