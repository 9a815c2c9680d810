// The tabs above the inbox. A conversation that is dropped on one corrects its sender.
import { t } from '../shared/language';
import { CATEGORIES, type CategoryTab, unreadInCategory } from './categories';
import type { Listing } from './listing';
import { addressOf } from './place';
import { UnreadFigure, useDropTarget } from './sidebar-line';
import { correctSenders } from './sorting';

function Tab({ tab: { id, label }, listing }: { tab: CategoryTab; listing: Listing }) {
  const isCurrent = id === listing.category;
  const isFirst = id === 'people';
  const dropTarget = useDropTarget(listing, !isCurrent, (emails) => correctSenders(emails, listing, id));

  return (
    <a
      href={addressOf({ category: isFirst ? '' : id, threadId: '' })}
      aria-current={isCurrent ? 'page' : undefined}
      draggable={false}
      {...dropTarget}
    >
      <span class="truncate">{label}</span>
      <UnreadFigure unread={unreadInCategory(id, listing.mailboxId) ?? 0} isQuiet={!isFirst} />
    </a>
  );
}

export const CategoryTabs = ({ listing }: { listing: Listing }) => (
  <nav class="categories" aria-label={t('Categories')}>
    {CATEGORIES.map((tab) => (
      <Tab key={tab.id} tab={tab} listing={listing} />
    ))}
  </nav>
);
