// Renews the push subscription while no page of the app is open.
import { accountOf, readSubscriptionNote, RENEW_MS, renewSubscription } from '../jmap/subscription';
import { readSession, request } from './jmap';
import { NOTES } from './slot';

declare const self: ServiceWorkerGlobalScope;

/** Does nothing unless the account that is logged in has turned notifications on in this browser. */
export async function subscribe(): Promise<void> {
  const note = await readSubscriptionNote(NOTES);
  if (!note) return;

  const session = await readSession();
  if (!session || accountOf(session) !== note.accountId) return;

  const call = async (name: string, args: object): Promise<unknown> => {
    const [[answered, result] = []] = await request(session, [[name, args]]);
    if (answered !== name) throw new Error(`${name} has failed: ${JSON.stringify(result)}`);
    return result;
  };
  const { pushManager } = self.registration;
  await renewSubscription({ deviceClientId: note.deviceClientId, session, pushManager, notes: NOTES, call });
}

export async function subscribeIfDue(): Promise<void> {
  const note = await readSubscriptionNote(NOTES);
  if (note && Date.now() - note.renewedAt > RENEW_MS) await subscribe();
}
