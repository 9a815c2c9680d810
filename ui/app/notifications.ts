// Starts the service worker, and tells it of new mail: from this tab while it is open, and else by Web Push (RFC 8620 §7.2).
import { SNOOZE_MINUTES } from '../calendar/open-reminder';
import { call, session } from '../jmap/client';
import { onChange } from '../jmap/push';
import { removeSubscriptionNote, RENEW_MS, renewSubscription, UNKNOWN_MAIL } from '../jmap/subscription';
import { language, locale, t } from '../shared/language';
import { closeNotifications, ownRegistration, SCOPE } from '../shared/registration';
import { user } from '../shared/session';
import { local, slot, storageName } from '../shared/slot';
import { toast } from '../shared/toast';
import { preferences } from './preferences';

declare const trustedTypes:
  | {
      createPolicy: (
        name: string,
        rules: { createScriptURL: () => string },
      ) => { createScriptURL: (text: string) => string };
    }
  | undefined;

const WORKER = new URL('worker.js', import.meta.url).href;

/** The id of this browser, while notifications are on. */
const KEY = 'notifications';

const NOTES = storageName('notes');

/** Whether a message of the server has reached this browser through its push service. */
let isVerified = false;

export const getsPushes = (): boolean => isVerified && isNotifying();

export const isNotifying = (): boolean =>
  local.getItem(KEY) !== null && globalThis.Notification?.permission === 'granted';

/** It makes nothing but the address of the worker. */
const policy =
  typeof trustedTypes === 'undefined' ? null : trustedTypes.createPolicy('worker', { createScriptURL: () => WORKER });

const register = (scope: string): Promise<ServiceWorkerRegistration> =>
  navigator.serviceWorker.register(policy?.createScriptURL('') ?? WORKER, { scope });

async function activeRegistration(): Promise<ServiceWorkerRegistration> {
  if (!slot) return navigator.serviceWorker.ready;

  const registration = await register(SCOPE);
  const worker = registration.installing ?? registration.waiting;
  while (worker && !registration.active && worker.state !== 'redundant')
    await new Promise((resolve) => worker.addEventListener('statechange', resolve, { once: true }));
  return registration;
}

const tellWorker = async (message: unknown): Promise<void> => (await activeRegistration()).active?.postMessage(message);

const wording = () => ({
  locale,
  hourCycle: preferences.hourCycle ?? undefined,
  noTitle: t('Reminder'),
  snooze: t('Snooze for {minutes, plural, one {# minute} other {# minutes}}', { minutes: SNOOZE_MINUTES }),
  dismiss: t('Dismiss'),
  notSnoozed: t('This reminder could not be snoozed.'),
  newMail: t('New mail for {address}', { address: session.username }),
  openToRead: t('Open the app to read it.'),
});

/** Browsers have service workers only with HTTPS and on loopback. */
export async function startWorker(): Promise<void> {
  if (!navigator.serviceWorker) return;

  // The worker of version 1.0 had this scope, and would keep the pages below it.
  const earlier = await navigator.serviceWorker.getRegistration('/mail');
  if (earlier?.scope.endsWith('/mail')) await earlier.unregister();

  await register('/');
  onChange('EmailDelivery', () => isNotifying() && tellWorker('announce'));
  await tellWorker({ language, wording: wording() });

  // A subscription that is left now is that of an earlier user of this browser, whose idle session would still notify.
  if (local.getItem(KEY) === null) await unsubscribeLeftover();

  // A subscription ends with its session, which a new password or a new login replaces, and otherwise after some time.
  renew();
  addEventListener('new-session', renew);
  setInterval(renew, RENEW_MS);
}

/** Where Web Push does not work, the user was told when turning notifications on. */
function renew(): void {
  if (isNotifying()) subscribe().catch(() => (isVerified = false));
}

async function subscribe(): Promise<void> {
  const { pushManager } = await activeRegistration();
  const deviceClientId = local.getItem(KEY);
  if (!deviceClientId) return;

  await closeNotifications(UNKNOWN_MAIL);
  isVerified = await renewSubscription({
    deviceClientId,
    session,
    pushManager,
    notes: NOTES,
    call: (name, args) => call(name, args, { isBackground: true }),
  });
}

/** The server removes a subscription that the push service no longer knows. */
async function silence(registration?: ServiceWorkerRegistration): Promise<void> {
  await (await registration?.pushManager?.getSubscription())?.unsubscribe();
  (await registration?.getNotifications?.())?.forEach((notification) => notification.close());
}

async function unsubscribeLeftover(): Promise<void> {
  const registration = await ownRegistration();
  if (await registration?.pushManager?.getSubscription()) await silence(registration);
}

export async function unsubscribe(): Promise<void> {
  const registration = await ownRegistration();

  // With the note, the worker would subscribe again.
  if (registration) await removeSubscriptionNote(NOTES);
  await silence(registration);
}

export async function unsubscribeAll(): Promise<void> {
  for (const registration of (await navigator.serviceWorker?.getRegistrations()) ?? []) await silence(registration);
}

export async function setNotifying(isOn: boolean): Promise<void> {
  if (!isOn) {
    local.removeItem(KEY);
    toast({ text: t('Notifications are off.') });
    return unsubscribe();
  }

  if (!navigator.serviceWorker || !globalThis.Notification) {
    throw new Error(
      t(
        'This browser cannot show notifications here. On an iPhone, add the app to the home screen first. Its address must begin with https.',
      ),
    );
  }
  if ((await Notification.requestPermission()) !== 'granted')
    throw new Error(t('The browser blocks notifications. Allow them in its settings for this site.'));

  local.setItem(KEY, crypto.randomUUID());
  await tellWorker('begin');
  toast({
    text: user.remembered
      ? t('Notifications are on.')
      : t('Notifications are on. They name the sender only while you are logged in.'),
  });
  await subscribe().catch(() =>
    toast({ text: t('Notifications are on, but this browser can show them only while the app is open.') }),
  );
}
