// The categories of the inbox, as keywords. The server sets them when mail arrives; the mail of people has none.
import type { Email, Filter } from './types';

export type Category = 'people' | 'newsletters' | 'notifications';

export const CATEGORY_KEYWORDS = { newsletters: '$newsletter', notifications: '$notification' };

/** A mail program may have set both keywords. Such an email is a newsletter, here and in `CATEGORY_FILTERS`. */
export function categoryOf({ keywords }: Pick<Email, 'keywords'>): Category {
  if (keywords[CATEGORY_KEYWORDS.newsletters]) return 'newsletters';
  return keywords[CATEGORY_KEYWORDS.notifications] ? 'notifications' : 'people';
}

const CATEGORY_FILTERS: Record<Category, Filter[]> = {
  people: [{ notKeyword: CATEGORY_KEYWORDS.newsletters }, { notKeyword: CATEGORY_KEYWORDS.notifications }],
  newsletters: [{ hasKeyword: CATEGORY_KEYWORDS.newsletters }],
  notifications: [{ notKeyword: CATEGORY_KEYWORDS.newsletters }, { hasKeyword: CATEGORY_KEYWORDS.notifications }],
};

/** The emails of a category that also meet the other conditions. */
export const inCategory = (category: Category, ...conditions: Filter[]): Filter => ({
  operator: 'AND',
  conditions: [...conditions, ...CATEGORY_FILTERS[category]],
});

/** The arguments of an `Email/query` whose `total` is the unread figure of a category. */
export const unreadQuery = (inboxId: string, category: Category, collapseThreads: boolean): object => ({
  filter: inCategory(category, { inMailbox: inboxId, notKeyword: '$seen' }, { notKeyword: '$draft' }),
  collapseThreads,
  calculateTotal: true,
  limit: 1,
});
