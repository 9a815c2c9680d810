// The folders that most accounts have, and their names in the user's language.
import type { IconName } from '../shared/icons';
import { t } from '../shared/language';

/** In the order of the list. A folder that has its role's usual name is shown with the label. */
export const ROLES: { role: string; name: string; label: string; icon: IconName }[] = [
  { role: 'inbox', name: 'INBOX', label: t('Inbox'), icon: 'inbox' },
  { role: 'snoozed', name: 'Snoozed', label: t('Snoozed'), icon: 'clock' },
  { role: 'drafts', name: 'Drafts', label: t('Drafts'), icon: 'drafts' },
  { role: 'scheduled', name: 'Scheduled', label: t('Scheduled'), icon: 'calendar' },
  { role: 'sent', name: 'Sent', label: t('Sent|folder'), icon: 'sent' },
  { role: 'archive', name: 'Archive', label: t('Archive|folder'), icon: 'archive' },
  { role: 'junk', name: 'Junk', label: t('Junk'), icon: 'junk' },
  { role: 'trash', name: 'Trash', label: t('Trash'), icon: 'trash' },
];

/** For a folder of which only the full name is known: "INBOX/Bills" is "Inbox/Bills". */
export function shownPathOf(path: string): string {
  const [top, ...below] = path.split('/');
  return [ROLES.find(({ name }) => name === top)?.label ?? top, ...below].join('/');
}

/** The usual folders first, as in the app. */
export function inListOrder(paths: string[]): string[] {
  function rank(path: string): number {
    const index = ROLES.findIndex(({ name }) => name === path.split('/')[0]);
    return index < 0 ? ROLES.length : index;
  }
  return paths.toSorted((a, b) => rank(a) - rank(b) || a.localeCompare(b));
}
