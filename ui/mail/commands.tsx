// The commands for the selected conversations, or else the open one: as a toolbar, as keys, and as the menu of a row.
import { useKeys } from '../app/keys';
import { type Anchor, type MenuItem, openMenu, Tool } from '../app/menu';
import type { Email, Right } from '../jmap/types';
import { classes } from '../shared/classes';
import type { IconName } from '../shared/icons';
import { t } from '../shared/language';
import { type Maybe, present } from '../shared/lists';
import { attempt, toast } from '../shared/toast';
import { archive, chooseFolder, flag, junk, markRead, move, otherFolders, snooze, toInbox, trash } from './actions';
import { CATEGORIES } from './categories';
import { chooseLabel, setLabel } from './labels';
import { fetchEmails, type Listing } from './listing';
import { byRole, folders, isIn } from './mailboxes';
import { closeConversation, place } from './place';
import { correctSenders } from './sorting';
import { own } from './state';
import { chooseTime } from './times';

export interface Command {
  icon: IconName;
  label: string;
  key: string;
  isOn?: boolean;
  /** It has no text in the toolbar, and on a phone it is in a menu. */
  isMinor?: boolean;
  run: (anchor: Anchor) => unknown;
}

/** Ids of threads, or null for all of the folder. */
export type Target = string[] | null;

export function targetOf({ isAllPicked, picked, cursor }: Listing): Target {
  if (isAllPicked) return null;
  return picked.size ? [...picked] : present([place().threadId || cursor.threadId]);
}

/** Calls an action with the emails; without waiting if they are known. */
export async function withEmails(
  listing: Listing,
  threadIds: Target,
  action: (emails: Email[]) => unknown,
): Promise<unknown> {
  const known = threadIds?.map((id) =>
    listing.members(id).length || id !== place().threadId ? listing.members(id) : listing.conversation(id),
  );
  if (known?.every((emails) => emails.length)) return known.length && action(known.flat());

  toast({ text: t('Finding the conversations…') });
  const emails = await (threadIds ? listing.fetchMembers(threadIds) : fetchEmails(listing.account, listing.filter));
  toast(null);

  // The user has given the selection up meanwhile.
  if (!threadIds && !listing.isAllPicked) return null;
  listing.pick([], false);
  return emails.length && action(emails);
}

export function commandsFor(listing: Listing, threadIds: Target): Command[] {
  const emails = (threadIds ?? listing.rows.map(({ threadId }) => threadId)).flatMap(listing.members);
  const role =
    listing.mailbox?.role ??
    ['junk', 'trash'].find((name) => emails.length && emails.every((email) => isIn(email, byRole(name)))) ??
    '';

  // A label, a view or a search has mail of any folder.
  const sources = listing.mailbox ? [listing.mailbox] : folders(listing.account);
  const hasRight = (right: Right): boolean => sources.some(({ myRights }) => myRights[right]);
  const mayRemoveItems = hasRight('mayRemoveItems');
  const maySetKeywords = hasRight('maySetKeywords');

  const isOwn = listing.account === own;
  const isFlagged = emails.some(({ keywords }) => keywords.$flagged);
  const isUnread = emails.some(({ keywords }) => !keywords.$seen);
  const isReceived = mayRemoveItems && !['drafts', 'scheduled'].includes(role);
  const inbox = byRole('inbox');
  const { listedLabel } = listing;
  const isOutOfInbox = listedLabel && threadIds && !emails.some((email) => isIn(email, inbox));
  const isPutAway = Boolean(inbox && (isOutOfInbox || ['archive', 'trash', 'snoozed'].includes(role)));

  // The folders for these cannot be created in the account of another user.
  const has = (name: string): boolean => isOwn || Boolean(byRole(name));
  const use = (action: (emails: Email[]) => unknown): Promise<unknown> => withEmails(listing, threadIds, action);

  function toggleRead(all: Email[]): void {
    markRead(all, isUnread);
    if (!isUnread && threadIds?.includes(place().threadId)) closeConversation();
  }

  const corrections = CATEGORIES.map(
    ({ id, label, icon }, index): Maybe<Command> =>
      listing.category &&
      listing.category !== id && {
        icon,
        label: t('Move sender to {category}', { category: label }),
        key: String(index + 1),
        isMinor: true,
        run: () => use((all) => correctSenders(all, listing, id)),
      },
  );

  return present<Command>([
    // A label lists archived mail beside that of the inbox, so the key for archiving must not bring mail back there.
    isReceived &&
      isPutAway && { icon: 'inbox', label: t('Move to Inbox'), key: listedLabel ? 'i' : 'e', run: () => use(toInbox) },
    isReceived &&
      !isPutAway &&
      has('archive') && { icon: 'archive', label: t('Archive'), key: 'e', run: () => use(archive) },
    mayRemoveItems && {
      icon: 'trash',
      label: role === 'trash' || !has('trash') ? t('Delete permanently') : t('Delete'),
      key: '#',
      run: () => use(trash),
    },
    isReceived &&
      role === 'junk' &&
      has('inbox') && { icon: 'junk', label: t('Not junk'), key: '!', run: () => use(toInbox) },
    isReceived &&
      !['sent', 'junk'].includes(role) &&
      has('junk') && { icon: 'junk', label: t('Report junk'), key: '!', run: () => use(junk) },
    isReceived &&
      isOwn && {
        icon: 'clock',
        label: t('Snooze'),
        key: 'b',
        run: (anchor) => chooseTime(anchor, t('Snooze'), (date) => use((all) => snooze(all, date))),
      },
    mayRemoveItems &&
      (isOwn || otherFolders().length > 0) && {
        icon: 'move',
        label: t('Move'),
        key: 'v',
        isMinor: true,
        run: (anchor) => chooseFolder(anchor, t('Move to'), (mailbox) => use((all) => move(all, mailbox))),
      },
    maySetKeywords && {
      icon: 'label',
      label: t('Label'),
      key: 'l',
      isMinor: true,
      run: (anchor) => chooseLabel(anchor, emails, use),
    },
    maySetKeywords &&
      listedLabel && {
        icon: 'close',
        label: t('Remove label'),
        key: 'y',
        isMinor: true,
        run: () => use((all) => setLabel(all, listedLabel, false)),
      },
    maySetKeywords && {
      icon: 'flag',
      label: t('Flag'),
      key: 's',
      isOn: isFlagged,
      isMinor: true,
      run: () => use((all) => flag(all, !isFlagged)),
    },
    hasRight('maySetSeen') && {
      icon: 'unread',
      label: isUnread ? t('Mark as read') : t('Mark as unread'),
      key: 'u',
      isMinor: true,
      run: () => use(toggleRead),
    },
    ...corrections,
  ]);
}

export function openCommands(anchor: Anchor, commands: Command[]): void {
  const item = ({ icon, label, key, isOn, run }: Command): MenuItem => ({
    icon,
    label: isOn ? t('Remove flag') : label,
    hint: key,
    run: () => run(anchor),
  });
  openMenu(anchor, t('Actions'), commands.map(item));
}

export function Toolbar({ listing, onClose }: { listing: Listing; onClose: () => void }) {
  const target = targetOf(listing);
  const commands = commandsFor(listing, target);
  const remove = commands.find(({ key }) => key === '#');

  function press({ key, run }: Command): void {
    if (target?.length !== 0) attempt(() => run(document.querySelector(`[aria-keyshortcuts="${key}"]`)));
  }

  useKeys(t('Conversations'), {
    ...Object.fromEntries(commands.map((command) => [command.key, [command.label, () => press(command)]])),
    Delete: remove && ['', () => press(remove)],
  });

  if (!listing.hasPicked && !place().threadId) return null;
  return (
    <div class="tools" role="group" aria-label={t('Actions')}>
      <Tool
        class="tool back"
        icon={listing.hasPicked ? 'close' : 'back'}
        label={listing.hasPicked ? t('Select none') : t('Back to the list')}
        onClick={onClose}
      />
      {commands.map(({ icon, label, key, isOn, isMinor, run }) => (
        <Tool
          key={key}
          class={classes('tool', isMinor && 'minor')}
          icon={icon}
          label={label}
          shortcut={key}
          isOn={isOn}
          hasText
          aria-keyshortcuts={key}
          onClick={run}
        />
      ))}
      <Tool
        class="tool rest"
        icon="more"
        label={t('More')}
        hasText
        aria-haspopup="dialog"
        onClick={(button) =>
          openCommands(
            button,
            commands.filter(({ isMinor }) => isMinor),
          )
        }
      />
    </div>
  );
}
