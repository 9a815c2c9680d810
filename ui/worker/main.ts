// The service worker: it keeps the app and its files for use without a network, and shows notifications. It never stores mail.
// Its address changes with the files, so each version has a worker and a cache of its own.
import { APP_PAGES } from '../shared/app-pages';
import { jmap } from './jmap';
import { announce, announceUnknown } from './new-mail';
import { dismissReminder, isReminder, remind, type Reminder, snoozeReminder } from './reminders';
import { inSlot, slot, tabs } from './slot';
import { subscribe, subscribeIfDue } from './subscription';
import { keepWording, type Wording } from './wording';

declare const self: ServiceWorkerGlobalScope;

/** What the app can load, from the build. */
declare const FILES: string[];

const ASSETS = new URL('.', location.href).href;
const PAGE = '/mail';
const PAGE_MS = 5000;

async function install(): Promise<void> {
  const cache = await caches.open(ASSETS);
  // The worker of slot 0 serves the pages of all accounts.
  if (!slot) await cache.addAll([PAGE, ...FILES.map((name) => ASSETS + name)]);
  await self.skipWaiting();
}

async function activate(): Promise<void> {
  if (slot) return;

  for (const name of await caches.keys()) {
    if (name !== ASSETS && !name.endsWith('notes')) await caches.delete(name);
  }
  await self.clients.claim();
}

/** The answer of the server, or the copy if that does not come soon. */
async function answerOrCopy(request: Request, copy: string): Promise<Response> {
  const answer = fetch(request);
  const first = await Promise.race([
    answer.catch(() => null),
    new Promise<null>((resolve) => setTimeout(resolve, PAGE_MS, null)),
  ]);
  if (first && first.status < 404) return first;
  return (await caches.match(copy, { ignoreVary: true })) ?? answer;
}

/** Of the catalogues, only that of the user's language is kept. */
async function keepLanguage(language: string, wording?: Wording): Promise<void> {
  if (wording) await keepWording(wording);
  if (language !== 'en') await (await caches.open(ASSETS)).add(`${ASSETS}languages/${language}.json`);
}

async function takeClick({ notification, action }: NotificationEvent): Promise<void> {
  notification.close();
  if (action === 'snooze') return snoozeReminder(notification);
  if (action === 'dismiss') return dismissReminder(notification);

  const address: string = isReminder(notification) ? notification.data.address : notification.data;
  const [tab] = await tabs();
  tab?.postMessage(address);
  await (tab ? tab.focus() : self.clients.openWindow(inSlot(address)));
}

async function takePush(event: PushEvent): Promise<void> {
  const message = (event.data?.json() ?? {}) as Record<string, string> & Reminder;
  if (message['@type'] === 'Reminder') return remind(message);

  const { pushSubscriptionId: id, verificationCode } = message;
  if (id) await jmap(() => [['PushSubscription/set', { update: { [id]: { verificationCode } } }]]);
  else {
    const announced = await announce({ isSilent: false });
    if (announced === 'shown') return;
    if (announced === 'unreadable' && message['@type'] === 'NewMail') return announceUnknown();
  }

  // Safari ends a subscription at the third push that shows nothing. With one tag, these replace each other.
  const subscription = await self.registration.pushManager.getSubscription();
  if (subscription && new URL(subscription.endpoint).hostname.endsWith('.push.apple.com'))
    await self.registration.showNotification('✉', { tag: 'push', silent: true, data: PAGE });
}

self.oninstall = (event) => event.waitUntil(install());
self.onactivate = (event) => event.waitUntil(activate());
self.onnotificationclick = (event) => event.waitUntil(takeClick(event));
self.onnotificationclose = (event) => {
  if (isReminder(event.notification)) event.waitUntil(dismissReminder(event.notification));
};

self.onfetch = (event) => {
  const { request } = event;
  const { pathname } = new URL(request.url);

  if (request.url.startsWith(ASSETS)) event.respondWith(answerOrCopy(request, request.url));
  else if (request.mode === 'navigate' && APP_PAGES.test(pathname) && !pathname.includes('.'))
    event.respondWith(answerOrCopy(request, PAGE));
};

type Message = 'begin' | 'announce' | 'subscribe' | { language: string; wording?: Wording };

function takeMessage(message: Message): Promise<unknown> {
  if (typeof message === 'object') return keepLanguage(message.language, message.wording);
  if (message === 'subscribe') return subscribe();
  return announce({ isSilent: message === 'begin' });
}

self.onmessage = (event) => event.waitUntil(takeMessage(event.data));

// A push is the only thing that wakes the worker of a device on which the app is not opened.
self.onpush = (event) => event.waitUntil(takePush(event).finally(subscribeIfDue));
self.onpushsubscriptionchange = (event) => event.waitUntil(subscribe());
