// The start of the app: the session, the folders, and then what can wait for the first screen.
import { adoptSession, client, connection, isTemporary, ownAccountId, readSession, session } from '../jmap/client';
import { followPush, onChange } from '../jmap/push';
import type { Session } from '../jmap/types';
import { resumeChanges } from '../mail/changes';
import { currentListing } from '../mail/listing';
import { loadMailboxes } from '../mail/mailboxes';
import { accounts, adoptAccounts, chooseAccount, own } from '../mail/state';
import { asError, statusOf } from '../shared/api';
import { redraw } from '../shared/redraw';
import { serial } from '../shared/serial';
import { endOwnSession, readUser } from '../shared/session';
import { expectAccount, inSlot, slot } from '../shared/slot';
import { showError } from '../shared/toast';
import { accountIn, otherAccounts, rememberAccount } from './known-accounts';
import { watchOtherAccounts } from './other-unread';
import { adoptLocalPreferences, loadPreferences } from './preferences';
import { store, stored, wipe } from './storage';

export let isStarted = false;

/** Why the app could not start. */
export let failure: Error | null = null;

/** A failure for want of a connection is repeated when that is back. */
function showLasting(error: unknown): void {
  if (!isTemporary(error)) showError(error);
}

const refreshMailboxes = serial(() =>
  Promise.all(accounts.map((of) => loadMailboxes(of, { isBackground: true }).catch(showLasting))),
);

function leaveFor(address: string): Promise<never> {
  location.replace(address);
  return new Promise(() => {});
}

/** What was stored for one user must not be shown to another, or be sent in that one's name. */
export async function restart(address: string): Promise<never> {
  await wipe();
  return leaveFor(address);
}

function useSession(): void {
  adoptAccounts();
  store('session', session).catch(() => {});
  readUser().catch(showLasting);
}

/** Bookmarks and "mailto:" links name no slot, and must work after the first account has logged out. */
async function leaveEmptySlot(): Promise<void> {
  const [other] = otherAccounts();
  if (other && !slot && !accountIn(slot)) await leaveFor(inSlot(location.href, other.slot));
}

/** An account has one slot, or it would still be logged in after its logout. */
async function leaveSecondSlot(): Promise<void> {
  const first = otherAccounts().find(({ id }) => id === ownAccountId());
  if (!first || accountIn(slot)?.id === first.id) return;

  await endOwnSession();
  await leaveFor(inSlot(location.href, first.slot));
}

/** Offline, the session of the last page stands in. */
async function openSession(): Promise<void> {
  const reading = stored<Partial<Session>>('session');
  try {
    await readSession();
  } catch (error) {
    await leaveEmptySlot();
    const before = await reading;
    if (statusOf(error) === 401 || !isTemporary(error) || !before?.accounts) throw error;
    adoptSession(before as Session);
  }

  expectAccount(ownAccountId());
  await leaveSecondSlot();

  const { username } = session;
  if (((await reading) ?? session).username !== username) await restart(location.href);
  rememberAccount(ownAccountId(), username);
  useSession();
}

async function prepare(): Promise<void> {
  await openSession();

  const shown = chooseAccount();
  const [isOtherLanguage] = await Promise.all([
    loadPreferences().catch(showLasting),
    loadMailboxes(shown),
    shown !== own && loadMailboxes(own),
  ]);
  if (isOtherLanguage) {
    location.reload();
    await new Promise(() => {});
  }
  await resumeChanges();

  const { username } = session;
  const id = ownAccountId();
  client.addEventListener('session', () => {
    if (session.username !== username || ownAccountId() !== id) return void restart(inSlot('/mail'));
    useSession();
    void refreshMailboxes();
  });
}

function startBackground(): void {
  onChange('Mailbox', refreshMailboxes);
  onChange('SharedLabel', refreshMailboxes);
  onChange('Preferences', () => loadPreferences().catch(showLasting));
  if (accounts.length > 1) void refreshMailboxes();
  followPush();
  watchOtherAccounts();

  adoptLocalPreferences().catch(showError);
  import('./notifications')
    .then(({ startWorker }) => startWorker())
    .catch((error: unknown) => console.warn('no offline copy of the page', error));
  import('../calendar/reminders').then(({ watchReminders }) => watchReminders(), showError);
}

export const start = serial(async () => {
  if (isStarted) return;

  try {
    await prepare();
    isStarted = true;
    failure = null;
  } catch (error) {
    failure = statusOf(error) === 401 ? null : asError(error);
    if (connection === 'offline') client.addEventListener('online', start, { once: true });
  }
  redraw();
  if (!isStarted) return;

  // The first list has the network to itself.
  await Promise.resolve();
  if (location.pathname.startsWith('/mail')) await currentListing()?.whenRead();
  startBackground();
});
