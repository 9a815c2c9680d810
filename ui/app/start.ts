// The start of the app: the session, the folders, and then what can wait for the first screen.
import { adoptSession, client, connection, isTemporary, readSession, session } from '../jmap/client';
import { followPush, onChange } from '../jmap/push';
import type { Session } from '../jmap/types';
import { resumeChanges } from '../mail/changes';
import { currentListing } from '../mail/listing';
import { loadMailboxes } from '../mail/mailboxes';
import { accounts, adoptAccounts, chooseAccount, own } from '../mail/state';
import { asError, statusOf } from '../shared/api';
import { redraw } from '../shared/redraw';
import { serial } from '../shared/serial';
import { readUser } from '../shared/session';
import { showError } from '../shared/toast';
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

/** What was stored for one user must not be shown to another, or be sent in that one's name. */
export async function restart(address: string): Promise<never> {
  await wipe();
  location.replace(address);
  return new Promise(() => {});
}

function useSession(): void {
  adoptAccounts();
  store('session', session).catch(() => {});
  readUser().catch(showLasting);
}

/** Offline, the session of the last page stands in. */
async function openSession(): Promise<void> {
  const reading = stored<Partial<Session>>('session');
  try {
    await readSession();
  } catch (error) {
    const before = await reading;
    if (statusOf(error) === 401 || !isTemporary(error) || !before?.accounts) throw error;
    adoptSession(before as Session);
  }

  const { username } = session;
  if (((await reading) ?? session).username !== username) await restart(location.href);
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
  client.addEventListener('session', () => {
    if (session.username !== username) return void restart('/mail');
    useSession();
    void refreshMailboxes();
  });
}

function startBackground(): void {
  onChange('Mailbox', refreshMailboxes);
  onChange('Preferences', () => loadPreferences().catch(showLasting));
  if (accounts.length > 1) void refreshMailboxes();
  followPush();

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
