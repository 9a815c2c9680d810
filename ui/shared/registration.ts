// The service worker of this page's slot, as far as every page needs it. The app starts it: see `app/notifications.ts`.
import { slot } from './slot';

/**
 * A registration has one push subscription, so each further account has its own, with a scope that no page is in. The one at
 * "/" also keeps the pages of all accounts for offline use.
 */
export const SCOPE = slot ? `/mail/slot-${slot}/` : '/';

export async function ownRegistration(): Promise<ServiceWorkerRegistration | undefined> {
  const registration = await navigator.serviceWorker?.getRegistration(SCOPE);
  return registration?.scope === location.origin + SCOPE ? registration : undefined;
}

export async function closeNotifications(tag: string): Promise<void> {
  const shown = await (await ownRegistration())?.getNotifications?.({ tag });
  shown?.forEach((notification) => notification.close());
}

/** A push subscription ends with its session. Pages without a JMAP client ask the worker to make one for a new session. */
export function askWorkerToSubscribe(): void {
  ownRegistration().then(
    (registration) => registration?.active?.postMessage('subscribe'),
    (error: unknown) => console.warn('the push subscription could not be renewed', error),
  );
}
