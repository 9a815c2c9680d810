// The categories that the user's own inbox can be divided into, and how much is unread in each.
import { hasConversations, preferences } from '../app/preferences';
import { copyInstead, keepCopy } from '../app/storage';
import { type Category, unreadQuery } from '../jmap/categories';
import { type Call, isTemporary, request } from '../jmap/client';
import { onChange } from '../jmap/push';
import type { QueryResult } from '../jmap/types';
import type { IconName } from '../shared/icons';
import { t } from '../shared/language';
import { redraw } from '../shared/redraw';
import { serial } from '../shared/serial';
import { showError } from '../shared/toast';

export interface CategoryTab {
  id: Category;
  label: string;
  icon: IconName;
}

export const CATEGORIES: CategoryTab[] = [
  { id: 'people', label: t('People'), icon: 'people' },
  { id: 'newsletters', label: t('Newsletters'), icon: 'newspaper' },
  { id: 'notifications', label: t('Notifications'), icon: 'bell' },
];

/** The first one for an id that is not known. */
export const categoryAt = (id = ''): CategoryTab => CATEGORIES.find((tab) => tab.id === id) ?? CATEGORIES[0];

export const hasCategories = (): boolean => preferences.categories === true;

/** Conversations, or messages while conversations are turned off. */
let unread: Partial<Record<Category, number>> = {};
/** The inbox that `unread` is of. */
let countedId = '';

/** Undefined for another folder than the user's own inbox. */
export const unreadInCategory = (category: Category, folderId?: string): number | undefined =>
  folderId === countedId ? (unread[category] ?? 0) : undefined;

async function countUnread(inboxId: string): Promise<void> {
  const key = `categories ${inboxId}`;
  const calls = CATEGORIES.map(({ id }): Call => ['Email/query', unreadQuery(inboxId, id, hasConversations())]);

  try {
    const results = (await request(calls, { isBackground: true })) as QueryResult[];
    unread = Object.fromEntries(CATEGORIES.map(({ id }, index) => [id, results[index].total]));
    keepCopy(key, unread);
  } catch (error) {
    if (isTemporary(error)) unread = await copyInstead<typeof unread>(key, error).catch(() => unread);
    else showError(error);
  }
  redraw();
}

/** Keeps the figures current until the returned function is called. */
export function followCategories(inboxId: string): () => void {
  countedId = inboxId;
  const count = serial(() => countUnread(inboxId));
  void count();
  return onChange('Email', count);
}
