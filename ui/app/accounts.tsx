// The switcher between the accounts of this browser.
import { t } from '../shared/language';
import type { Maybe } from '../shared/lists';
import { slot, SLOTS } from '../shared/slot';
import { accountIn, type KnownAccount, otherAccounts, switchTo } from './known-accounts';
import { askToLogOutOfAll, logOut } from './log-out';
import { type MenuItem, openMenu } from './menu';
import { unreadOf } from './other-unread';
import { UnreadMark, unreadTitle } from './unread-mark';

function addAccount(): void {
  // Without a session, slot 0 leads to another account instead of showing the login.
  const free = SLOTS.find((number) => number > 0 && number !== slot && !accountIn(number));
  if (!free) throw new Error(t('No more accounts can be added. Log out of one first.'));
  switchTo(free);
}

function otherItem(other: KnownAccount): MenuItem {
  const item: MenuItem = { label: other.address, icon: 'person', run: () => switchTo(other.slot) };
  const unread = unreadOf(other);

  if (unread === 'logged out') return { ...item, hint: t('Logged out') };
  if (!unread) return item;
  return { ...item, icon: 'unread', colour: 'var(--accent)', hint: t('{count, number} unread', { count: unread }) };
}

export function accountItems(): Maybe<MenuItem>[] {
  const others = otherAccounts();
  return [
    ...others.map(otherItem),
    { label: t('Add another account'), icon: 'write', run: addAccount },
    { label: t('Log out'), icon: 'forward', hint: others.length ? accountIn(slot)?.address : undefined, run: logOut },
    others.length > 0 && { label: t('Log out of all accounts'), icon: 'forward', run: askToLogOutOfAll },
  ];
}

export const AccountsButton = () => (
  <button
    aria-haspopup="dialog"
    title={unreadTitle()}
    onClick={({ currentTarget }) => openMenu(currentTarget, t('Accounts'), accountItems())}
  >
    {t('Accounts')}
    <UnreadMark />
  </button>
);
