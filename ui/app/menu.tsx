// Toolbar buttons, and the one menu that opens next to them.
import type { AriaAttributes } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { Modal } from '../shared/dialog';
import { Icon, type IconName } from '../shared/icons';
import { isRightToLeft } from '../shared/language';
import { type Maybe, present } from '../shared/lists';
import { redraw } from '../shared/redraw';
import { attempt } from '../shared/toast';

const GAP = 8;

export interface MenuItem {
  label: string;
  icon?: IconName;
  /** That of the icon. */
  colour?: string;
  hint?: string;
  run: () => unknown;
}

export type Anchor = Element | { x: number; y: number } | null;

interface Opened {
  anchor: Anchor;
  label: string;
  items: MenuItem[];
  more?: (text: string) => Maybe<MenuItem>;
}

let menu: Opened | null = null;

/** With `more` a field narrows the items down, and it may give one more for the text. */
export function openMenu(anchor: Anchor, label: string, items: Maybe<MenuItem>[], more?: Opened['more']): void {
  menu = { anchor, label, items: present(items), more };
  redraw();
}

function close(): void {
  menu = null;
  redraw();
}

/** The focus is back where it was before the item runs. */
function choose(item: MenuItem): void {
  close();
  queueMicrotask(() => attempt(item.run));
}

/** Below the anchor if there is room, else above. */
function position(box: HTMLElement, anchor: Anchor): void {
  const place =
    anchor instanceof Element
      ? anchor.getBoundingClientRect()
      : new DOMRect(anchor?.x ?? innerWidth / 3, anchor?.y ?? 56);
  const left = isRightToLeft ? place.right - box.offsetWidth : place.left;
  const fits = place.bottom + box.offsetHeight + GAP < innerHeight;

  box.style.left = `${Math.max(Math.min(left, innerWidth - box.offsetWidth - GAP), GAP)}px`;
  box.style.top = `${Math.max(fits ? place.bottom + 4 : place.top - box.offsetHeight - 4, GAP)}px`;
}

function OpenMenu({ anchor, label, items, more }: Opened) {
  const [text, setText] = useState('');
  const list = useRef<HTMLDivElement>(null);
  const shown = present([
    ...items.filter((item) => item.label.toLowerCase().includes(text.toLowerCase())),
    text && more?.(text),
  ]);

  useLayoutEffect(() => {
    if (list.current?.parentElement) position(list.current.parentElement, anchor);
  }, []);

  function onKeyDown(event: KeyboardEvent): void {
    const target = event.target as HTMLElement;
    const stops = [...(event.currentTarget as Element).querySelectorAll<HTMLElement>('input, button')];
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];

    if (step) stops.at((stops.indexOf(target) + step) % stops.length)?.focus();
    else if (event.key === 'Enter' && target.matches('input') && text && shown[0]) choose(shown[0]);
    else return;
    event.preventDefault();
  }

  return (
    <Modal
      class="menu"
      aria-label={label}
      onClose={close}
      onKeyDown={onKeyDown}
      onClick={(event) => event.target === event.currentTarget && close()}
    >
      {more && (
        <input
          aria-label={label}
          placeholder={label}
          autocapitalize="none"
          onInput={({ currentTarget }) => setText(currentTarget.value.trim())}
        />
      )}
      <div ref={list} role={shown.length ? 'menu' : 'group'} aria-label={label}>
        {shown.map((item) => (
          <button role="menuitem" style={{ '--colour': item.colour }} onClick={() => choose(item)}>
            {item.icon && <Icon name={item.icon} />}
            <span class="truncate">{item.label}</span>
            {item.hint && <span class="muted">{item.hint}</span>}
          </button>
        ))}
      </div>
    </Modal>
  );
}

export const Menu = () => menu && <OpenMenu key={menu.label} {...menu} />;

interface ToolProps extends AriaAttributes {
  icon: IconName;
  label: string;
  shortcut?: string;
  isOn?: boolean;
  /** Whether the label is shown where there is room. */
  hasText?: boolean;
  class?: string;
  tabindex?: number;
  /** It gets the button. A failure is shown. */
  onClick: (button: HTMLElement) => unknown;
}

export const Tool = ({ icon, label, shortcut, isOn, hasText, onClick, ...rest }: ToolProps) => (
  <button
    type="button"
    class="tool"
    title={shortcut ? `${label} (${shortcut})` : label}
    aria-label={label}
    aria-pressed={isOn}
    onClick={({ currentTarget }) => attempt(() => onClick(currentTarget))}
    {...(rest as object)}
  >
    <Icon name={icon} />
    {hasText && <span>{label}</span>}
  </button>
);

export const MenuButton = ({
  icon = 'more',
  label,
  items,
}: {
  icon?: IconName;
  label: string;
  items: () => Maybe<MenuItem>[];
}) => <Tool icon={icon} label={label} aria-haspopup="dialog" onClick={(button) => openMenu(button, label, items())} />;
