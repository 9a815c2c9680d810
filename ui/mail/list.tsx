// The list of conversations, with its heading. Only the visible rows are in the document.
import { useLayoutEffect, useMemo } from 'preact/hooks';
import { MenuButton, type MenuItem } from '../app/menu';
import { hasConversations, preferences, setEntry, setPreferences } from '../app/preferences';
import { isTemporary } from '../jmap/client';
import { classes } from '../shared/classes';
import { ask } from '../shared/dialog';
import { count } from '../shared/format';
import { t } from '../shared/language';
import { Busy, Empty, Failure, Notice } from '../shared/parts';
import { isPhone } from '../shared/route';
import { categoryAt, hasCategories } from './categories';
import { CategoryTabs } from './category-tabs';
import { useHeadings } from './headings';
import { rowHandlers, useListKeys } from './list-input';
import type { Listing } from './listing';
import { addressOf, isListWide, open, place } from './place';
import { ConversationRow } from './row';
import { HEADING_HEIGHT, useScroll } from './scroll';
import { setCategories } from './sorting';
import { accounts, own } from './state';
import { ORDERS } from './views';

const FILTERS = { '': t('All'), unread: t('Unread'), flagged: t('Flagged') };

function rowHeight(): number {
  const isCompact = preferences.density === 'compact';
  if (isListWide()) return isCompact ? 32 : 40;
  return isCompact ? 52 : 80;
}

function Nothing({ listing: { label, category, excluded, isLoaded, error } }: { listing: Listing }) {
  const { query, show } = place();
  if (error && isTemporary(error))
    return (
      <Empty title={t('Not available offline')}>
        <p>{t('This list will load when you are back online.')}</p>
      </Empty>
    );
  if (!isLoaded) return !error && <Busy kind="empty" text={label ? undefined : t('Searching…')} />;

  if (show) {
    return (
      <Empty title={show === 'unread' ? t('No unread conversations') : t('No flagged conversations')}>
        <a class="button" href={addressOf({ show: '' })}>
          {t('Show all')}
        </a>
      </Empty>
    );
  }
  if (category) return <Empty title={t('Nothing in {category}', { category: categoryAt(category).label })} />;
  if (label) return <Empty title={t('{folder} is empty', { folder: label })} />;

  return (
    <Empty title={t('No messages match “{query}”', { query })}>
      {accounts.length > 1 && <p>{t('A shared mailbox is searched separately, from one of its folders.')}</p>}
      {excluded.length > 0 && (
        <>
          <p>{t('Searched names, subjects, text and files in all folders except Junk and Trash.')}</p>
          <a class="button" href={addressOf({ query: `${query} in:anywhere` })}>
            {t('Search there too')}
          </a>
        </>
      )}
    </Empty>
  );
}

function Rows({ listing, title }: { listing: Listing; title: string }) {
  const { rows, position, total, hasMore, error } = listing;
  const headings = useHeadings(listing);
  const scroll = useScroll(listing, total, rowHeight(), [...headings.keys()]);
  const onKeyDown = useListKeys(listing, scroll);
  const { from, to } = scroll;
  const { threadId } = place();

  // The cursor goes to a conversation that opens, and stays on its row when others come and go.
  useMemo(() => {
    if (threadId) listing.cursor = { threadId, index: listing.cursor.index };
  }, [threadId]);
  const index = listing.indexOf(listing.cursor.threadId);
  if (index >= 0) listing.cursor.index = index;

  useLayoutEffect(() => {
    if (threadId && index >= 0) scroll.reveal(index);
  }, [threadId]);
  useLayoutEffect(() => void listing.show(from, to), [from, to, rows.length, position]);
  useLayoutEffect(() => {
    if (document.activeElement?.matches('body, .folders a, .rail a')) scroll.box.current?.focus();
  }, []);

  // Each row has its date, so a screen reader needs no heading.
  function headingAt(at: number) {
    const style = { top: `${scroll.topOf(at) - HEADING_HEIGHT}px`, height: `${HEADING_HEIGHT}px` };
    return (
      <div key={`heading ${at}`} class="date-heading" aria-hidden="true" style={style}>
        {headings.get(at)}
      </div>
    );
  }

  function rowAt(at: number) {
    const row = rows[at - position];
    const style = { top: `${scroll.topOf(at)}px` };
    if (!row) return <div key={at} class="row missing" aria-hidden="true" style={style} />;

    const isSelected = listing.hasPicked ? listing.isPicked(row.threadId) : row.threadId === threadId;
    const attributes = {
      style,
      'aria-selected': isSelected,
      'aria-posinset': at + 1,
      'aria-setsize': hasMore ? -1 : total,
      ...rowHandlers(listing, row.threadId, at),
    };
    return (
      <ConversationRow
        key={row.threadId}
        listing={listing}
        row={row}
        isCurrent={at === index}
        attributes={attributes}
      />
    );
  }

  const visible = Array.from({ length: Math.max(Math.min(to, total) - from, 0) }, (_, offset) => from + offset);
  return (
    <>
      {listing.hints.length > 0 && (
        <div class="search-hints" role="status">
          <Notice level="warning">
            {listing.hints.map((hint) => (
              <p>{hint}</p>
            ))}
          </Notice>
        </div>
      )}
      {!isTemporary(error) && <Failure error={error} />}
      {!total && <Nothing listing={listing} />}
      <div
        ref={scroll.box}
        class={classes('conversations', listing.picked.size > 0 && 'picking', preferences.density)}
        style={{ '--row': `${rowHeight()}px` }}
        role="listbox"
        aria-multiselectable="true"
        aria-label={title}
        tabindex={0}
        aria-activedescendant={index >= from && index < to ? `row-${listing.cursor.threadId}` : undefined}
        onScroll={scroll.onScroll}
        onKeyDown={onKeyDown}
      >
        <div style={{ height: `${scroll.height}px` }}>
          {visible.filter((at) => headings.has(at)).map(headingAt)}
          {visible.map(rowAt)}
        </div>
      </div>
    </>
  );
}

function searchItems(listing: Listing): (MenuItem | false)[] {
  const { query } = place();
  const fields = [{ name: 'name', label: t('Name'), value: query }];
  return [
    {
      label: `${t('Save this search')}…`,
      run: () =>
        ask({
          title: t('Save this search'),
          action: t('Save'),
          fields,
          submit: ({ name }) => setEntry('searches', name, query),
        }),
    },
    listing.account === own && {
      label: `${t('Create a rule')}…`,
      run: async () => (await import('./rules')).askSearchRule({ query }),
    },
  ];
}

function viewItems({ order, account, mailbox }: Listing): (MenuItem | false)[] {
  const hasPane = preferences.readingPane !== 'none';
  const orders = ORDERS.map(({ id, label }): MenuItem => ({
    label,
    icon: id === order.id ? 'done' : 'sort',
    hint: id === order.id ? t('Current order') : undefined,
    run: () => open({ sort: id, threadId: '' }),
  }));

  return [
    ...orders,
    {
      label: hasConversations() ? t('List each message') : t('Group by conversation'),
      icon: 'unread',
      run: () => setPreferences({ conversations: hasConversations() ? false : null }),
    },
    account === own &&
      mailbox?.role === 'inbox' && {
        label: hasCategories() ? t('Turn categories off') : t('Sort into categories'),
        icon: 'newspaper',
        run: () => setCategories(!hasCategories()),
      },
    !isPhone() && {
      label: hasPane ? t('Hide the reading pane') : t('Show the reading pane'),
      icon: 'table',
      run: () => setPreferences({ readingPane: hasPane ? 'none' : null }),
    },
  ];
}

export const ListMenus = ({ listing }: { listing: Listing }) => (
  <div class="tools">
    {listing.isSearch && <MenuButton label={t('More for this search')} items={() => searchItems(listing)} />}
    <MenuButton icon="sort" label={t('Order and view')} items={() => viewItems(listing)} />
  </div>
);

export function List({ listing }: { listing: Listing }) {
  const { label, total, isAllPicked, picked, hasMore } = listing;
  const title = label ?? t('Search');
  const selection = isAllPicked ? t('All selected') : t('{count, number} selected', { count: picked.size });

  return (
    <>
      <div class="list-heading">
        <label>
          <input
            type="checkbox"
            aria-label={t('Select all')}
            checked={isAllPicked}
            disabled={!total}
            onChange={() => listing.pick([], !isAllPicked)}
          />
        </label>
        <h1 class="truncate">{title}</h1>
        <span class="muted figures">
          {listing.hasPicked ? selection : total > 0 && `${count(total)}${hasMore ? '+' : ''}`}
        </span>
        <div role="group" aria-label={t('Show')}>
          {Object.entries(FILTERS).map(([show, label]) => (
            <button class="tool" aria-pressed={place().show === show} onClick={() => open({ show, threadId: '' })}>
              {label}
            </button>
          ))}
        </div>
      </div>
      {listing.category && <CategoryTabs listing={listing} />}
      <Rows key={listing.key} listing={listing} title={title} />
    </>
  );
}
