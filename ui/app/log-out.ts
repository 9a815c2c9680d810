// Logging out removes all that the browser has stored, in every tab.
import { flush, waiting } from '../mail/changes';
import { closeDrafts } from '../mail/write';
import { request } from '../shared/api';
import { ask } from '../shared/dialog';
import { t } from '../shared/language';
import { unsubscribe } from './notifications';
import { wipe } from './storage';

async function end(): Promise<void> {
  await unsubscribe();
  await request('DELETE', '/session');
  await wipe();
  new BroadcastChannel('log-out').postMessage(null);
}

export async function logOut(): Promise<void> {
  await closeDrafts();
  await flush();
  if (!waiting().length) return end();

  ask({
    title: t('Log out?'),
    text: t('Your latest changes have not reached the server, and would be lost.'),
    action: t('Log out'),
    isDangerous: true,
    submit: end,
  });
}
