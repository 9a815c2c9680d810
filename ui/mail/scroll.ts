// Scrolling through more rows than an element can be high (Firefox allows 17 million pixels). The scroll bar stands for the
// whole list, while wheel, finger and keys move it pixel for pixel: `shift` is the difference, and is set anew at each pause.
import { useLayoutEffect, useMemo, useRef } from 'preact/hooks';
import { redraw } from '../shared/redraw';

const MAX_HEIGHT = 4_000_000;
/** So far from either end, the scroll bar is not scaled. */
const EDGE = 40_000;
const PAUSE_MS = 200;
const OVERSCAN = 4;

export type Scroll = ReturnType<typeof useScroll>;

/** The place in a range that corresponds to a place in another. */
function scale(y: number, from: number, to: number): number {
  if (from === to || y < EDGE) return y;
  return y > from - EDGE ? to - (from - y) : EDGE + ((y - EDGE) * (to - 2 * EDGE)) / (from - 2 * EDGE);
}

/** `offset` is how far the list is scrolled, in rows. Others may change it. */
export function useScroll(place: { offset: number }, total: number, rowHeight: number) {
  const box = useRef<HTMLDivElement>(null);
  const state = useMemo(() => ({ top: 0, shift: 0, timer: 0, view: innerHeight }), []);

  const height = Math.min(total * rowHeight, MAX_HEIGHT);
  const range = Math.max(height - state.view, 0);
  const fullRange = Math.max(total * rowHeight - state.view, 0);
  place.offset = Math.min(place.offset, fullRange / rowHeight);

  function align(): void {
    if (!box.current) return;

    const wanted = scale(place.offset * rowHeight, fullRange, range);
    if (Math.abs(box.current.scrollTop - wanted) >= 1) box.current.scrollTop = wanted;
    state.top = box.current.scrollTop;
    state.shift = place.offset * rowHeight - state.top;
    redraw();
  }

  const isMoved = Math.abs(place.offset * rowHeight - state.shift - state.top) >= 1;
  useLayoutEffect(() => {
    if (isMoved) align();
  }, [isMoved]);

  useLayoutEffect(() => {
    const observer = new ResizeObserver(([{ target }]) => {
      // A phone hides the list while it shows a conversation, and the browser forgets how far it was scrolled.
      if (!target.clientHeight) return;
      state.view = target.clientHeight;
      state.top = target.scrollTop;
      redraw();
    });
    if (box.current) observer.observe(box.current);

    return () => {
      observer.disconnect();
      clearTimeout(state.timer);
    };
  }, []);

  function onScroll(): void {
    if (!box.current?.clientHeight || box.current.scrollTop === state.top) return;

    const top = box.current.scrollTop;
    const before = Math.floor(place.offset);
    const isJump = Math.abs(top - state.top) > 2 * state.view || top < 1 || top > range - 1;
    if (isJump) state.shift = scale(top, range, fullRange) - top;
    state.top = top;
    place.offset = Math.max(top + state.shift, 0) / rowHeight;

    clearTimeout(state.timer);
    if (range < fullRange) state.timer = setTimeout(align, PAUSE_MS);
    if (isJump || Math.floor(place.offset) !== before) redraw();
  }

  function reveal(index: number): void {
    place.offset = Math.min(Math.max(place.offset, index + 1 - state.view / rowHeight), index);
    redraw();
  }

  const from = Math.max(Math.floor(place.offset) - OVERSCAN, 0);
  const to = Math.floor(place.offset) + Math.ceil(state.view / rowHeight) + OVERSCAN;
  return { box, height, from, to, onScroll, reveal, topOf: (index: number): number => index * rowHeight - state.shift };
}
