// The figures beside folders and labels. The server counts; a change by the user corrects them until the server has seen it.
import { hasConversations } from '../app/preferences';
import type { Email, UnreadCount } from '../jmap/types';
import { hasCategories, unreadInCategory } from './categories';
import type { Account, Folder } from './state';

/** Conversations, or messages while conversations are turned off: what the list of the folder has as rows. */
export const totalIn = (folder: Folder): number => (hasConversations() ? folder.totalThreads : folder.totalEmails);

/** In an inbox with categories, only the mail of people counts. */
export function unreadIn(folder: Folder): number {
  const ofPeople = hasCategories() ? unreadInCategory('people', folder.id) : undefined;
  return ofPeople ?? (hasConversations() ? folder.unreadConversations : folder.unreadEmails);
}

export const unreadWithLabel = (of: Account, keyword: string): number =>
  of.unreadByKeyword.get(keyword)?.[hasConversations() ? 'threads' : 'emails'] ?? 0;

const isUnread = ({ keywords }: Email): boolean => !keywords.$seen && !keywords.$draft;

const foldersOf = (of: Account, emails: Email[]): Set<Folder> =>
  new Set(emails.flatMap(({ mailboxIds }) => Object.keys(mailboxIds)).flatMap((id) => of.mailboxes.get(id) ?? []));

/** Adds the emails to the unread figures of their keywords as one, if any is unread outside of Junk and Trash. */
function countKeywords(of: Account, emails: Email[], unit: keyof UnreadCount, sign: 1 | -1): void {
  const withUnread = [...foldersOf(of, emails.filter(isUnread))];
  if (withUnread.every(({ role }) => role === 'junk' || role === 'trash')) return;

  for (const keyword of new Set(emails.flatMap(({ keywords }) => Object.keys(keywords)))) {
    const figures = of.unreadByKeyword.get(keyword) ?? { emails: 0, threads: 0 };
    figures[unit] += sign;
    of.unreadByKeyword.set(keyword, figures);
  }
}

export function countEmail(of: Account, email: Email, sign: 1 | -1): void {
  for (const folder of foldersOf(of, [email])) {
    folder.totalEmails += sign;
    if (isUnread(email)) folder.unreadEmails += sign;
  }
  countKeywords(of, [email], 'emails', sign);
}

export function countThread(of: Account, emails: Email[], sign: 1 | -1): void {
  for (const folder of foldersOf(of, emails)) folder.totalThreads += sign;
  for (const folder of foldersOf(of, emails.filter(isUnread))) folder.unreadConversations += sign;
  countKeywords(of, emails, 'threads', sign);
}
