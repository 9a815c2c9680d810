// Logging out removes all that the browser has stored for the account, in every tab.
import { flush, waiting } from '../mail/changes';
import { hasUnsavedMessages } from '../mail/compose/unsaved';
import { closeDrafts } from '../mail/write';
import { ask } from '../shared/dialog';
import { t } from '../shared/language';
import { endAllSessions, endOwnSession } from '../shared/session';
import { slot } from '../shared/slot';
import { otherAccounts } from './known-accounts';
import { unsubscribe, unsubscribeAll } from './notifications';
import { wipe, wipeAll } from './storage';

async function endAll(): Promise<void> {
  await unsubscribeAll();
  await endAllSessions();
  await wipeAll();
  new BroadcastChannel('log-out').postMessage(null);
}

export async function endThis(): Promise<void> {
  if (!otherAccounts().length) return endAll();

  await unsubscribe();
  await endOwnSession();
  await wipe();
  new BroadcastChannel('log-out').postMessage(slot);
}

/** It always asks, because this page cannot save what the other accounts have left unfinished. */
export async function askToLogOutOfAll(): Promise<void> {
  await closeDrafts();
  await flush();
  ask({
    title: t('Log out of all accounts'),
    text: t('Drafts and changes that have not reached the server are lost.'),
    action: t('Log out'),
    submit: endAll,
  });
}

export async function logOut(): Promise<void> {
  await closeDrafts();
  await flush();
  if (!waiting().length && !hasUnsavedMessages()) return endThis();

  ask({
    title: t('Log out?'),
    text: t('Your latest changes have not reached the server, and would be lost.'),
    action: t('Log out'),
    isDangerous: true,
    submit: endThis,
  });
}
