// The table of long lists. Only the rows on screen are in the DOM. It is an ARIA grid with one Tab stop: the focus stays on
// the table and the current row is its active descendant, so neither scrolling nor an update can take the focus away.
import type { ComponentChildren } from 'preact';
import { useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import { classes } from './classes';
import { IN_ENGLISH } from './english';
import { t } from './language';
import { redraw } from './redraw';

const ROW_HEIGHT = matchMedia('(pointer: coarse)').matches ? 44 : 32;
const EXTRA_ROWS = 10;
/** The least width of a column that has none of its own. */
const FLEXIBLE_WIDTH = 240;

export interface Column<T> {
  name: ComponentChildren;
  cell: (row: T) => ComponentChildren;
  /** In pixels. */
  width?: number;
  isNumber?: boolean;
  /** Whether it holds sentences of the server. */
  isEnglish?: boolean;
  /** If space is short, columns are left out from the end, except these and the first. */
  isEssential?: boolean;
}

export type Columns<T> = (Column<T> | false)[];

export interface Rows<T> {
  data: T[] | null;
  hasMore: boolean;
  show: (from: number, to: number) => void;
}

export interface TableProps<T> {
  label: string;
  columns: Columns<T>;
  list: Rows<T>;
  idOf: (row: T) => string;
  selected: string;
  onOpen: (id: string) => void;
  /** In pixels, for rows with more than text. */
  rowHeight?: number;
  /** `onKey` returns the row that becomes the current one, if it knows the key. */
  tree?: { attributes: (row: T) => object; onKey: (key: string, index: number) => number | undefined };
}

function fitting<T>(all: Columns<T>, space: number): Column<T>[] {
  const columns = all.flatMap((column) => column || []);
  while (columns.reduce((sum, { width = FLEXIBLE_WIDTH }) => sum + width, 0) > space) {
    const last = columns.findLastIndex((column) => !column.isEssential);
    if (last <= 0) break;
    columns.splice(last, 1);
  }
  return columns;
}

/** The element that scrolls, and the size of what it shows. */
function useViewport(rowHeight: number) {
  const box = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => {
    const observer = new ResizeObserver(() => requestAnimationFrame(redraw));
    if (box.current) observer.observe(box.current);
    redraw();
    return () => observer.disconnect();
  }, []);

  const { scrollTop = 0, clientHeight = 0, clientWidth = 0 } = box.current ?? {};
  return {
    box,
    first: Math.floor(scrollTop / rowHeight),
    screenful: Math.floor(clientHeight / rowHeight),
    width: clientWidth,
  };
}

/** The heading covers one row. */
function scrollTo(box: HTMLElement | null, index: number, rowHeight: number): void {
  if (box)
    box.scrollTop = Math.min(Math.max(box.scrollTop, (index + 2) * rowHeight - box.clientHeight), index * rowHeight);
}

const spacer = (rows: number, rowHeight: number) =>
  rows > 0 && <tr class="spacer" aria-hidden="true" style={{ height: `${rows * rowHeight}px` }} />;

function cell<T>(column: Column<T>, row: T) {
  const content = column.cell(row);
  const isLong = typeof content === 'string' && content.length > 24;
  return (
    <td
      class={classes(column.isNumber && 'number')}
      title={isLong ? content : undefined}
      {...(column.isEnglish && IN_ENGLISH)}
    >
      {content == null || content === '' ? <span class="muted">–</span> : content}
    </td>
  );
}

export function Table<T>({
  label,
  columns,
  list,
  idOf,
  selected,
  onOpen,
  tree,
  rowHeight = ROW_HEIGHT,
}: TableProps<T>) {
  const rows = list.data ?? [];
  const { box, first, screenful, width } = useViewport(rowHeight);
  const [currentId, setCurrentId] = useState(selected);

  const current = useMemo(
    () =>
      currentId
        ? Math.max(
            0,
            rows.findIndex((row) => idOf(row) === currentId),
          )
        : 0,
    [rows, currentId],
  );
  const from = Math.max(0, Math.min(first, rows.length - screenful) - EXTRA_ROWS);
  const to = from + screenful + 2 * EXTRA_ROWS;
  useLayoutEffect(() => scrollTo(box.current, current, rowHeight), []);
  useLayoutEffect(() => list.show(from, to), [from, to]);

  function open(id: string): void {
    setCurrentId(id);
    onOpen(id);
  }

  function onKeyDown(event: KeyboardEvent): void {
    if (!rows.length || event.altKey) return;

    const step = {
      ArrowDown: 1,
      ArrowUp: -1,
      PageDown: screenful,
      PageUp: -screenful,
      End: Infinity,
      Home: -Infinity,
      Enter: 0,
      ' ': 0,
    }[event.key];
    const index =
      step === undefined ? tree?.onKey(event.key, current) : Math.max(0, Math.min(current + step, rows.length - 1));
    if (index === undefined) return;

    event.preventDefault();
    scrollTo(box.current, index, rowHeight);
    if (step === 0) open(idOf(rows[index]));
    else setCurrentId(idOf(rows[index]));
  }

  const shown = fitting(columns, width);
  const line = (row: T, index: number) => (
    <tr
      key={idOf(row)}
      id={`row-${index}`}
      class={classes(index === current && 'current')}
      aria-rowindex={index + 2}
      aria-selected={idOf(row) === selected}
      onClick={() => open(idOf(row))}
      {...tree?.attributes(row)}
    >
      {shown.map((column) => cell(column, row))}
    </tr>
  );
  const isCurrentShown = current >= from && current < Math.min(to, rows.length);

  return (
    <div class="rows" ref={box} onScroll={redraw} style={{ '--row': `${rowHeight}px` }}>
      <table
        role={tree ? 'treegrid' : 'grid'}
        tabindex={0}
        aria-label={label}
        aria-rowcount={list.hasMore ? -1 : rows.length + 1}
        aria-activedescendant={isCurrentShown ? `row-${current}` : undefined}
        onKeyDown={onKeyDown}
      >
        <thead>
          <tr aria-rowindex={1}>
            {shown.map((column) => (
              <th class={classes(column.isNumber && 'number')} style={{ width: column.width && `${column.width}px` }}>
                {column.name}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {spacer(from, rowHeight)}
          {rows.slice(from, to).map((row, offset) => line(row, from + offset))}
          {spacer(rows.length - to, rowHeight)}
        </tbody>
      </table>
      {list.hasMore && (
        <button class="more" onClick={() => list.show(from, Math.max(to, rows.length))}>
          {t('Look for more')}
        </button>
      )}
    </div>
  );
}
