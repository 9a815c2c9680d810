// A push service for Chromium, which has none in the tests. The server posts to it, and it hands the message to the service worker.
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:https';
import { CERTIFICATE, KEY } from './provider.mjs';
import { until } from './server.mjs';

/** Runs in pages and in the worker, which share the address through a cache. Without keys, the server does not encrypt. */
function replacePushManager(origin) {
  if (!globalThis.PushManager) return;

  const cache = () => caches.open('push service notes');
  const subscriptionAt = (endpoint) => ({ endpoint, toJSON: () => ({ endpoint }), unsubscribe: async () => (await cache()).delete('/endpoint') });
  PushManager.prototype.getSubscription = async () => {
    const kept = await (await cache()).match('/endpoint');
    return kept ? subscriptionAt(await kept.text()) : null;
  };
  PushManager.prototype.subscribe = async () => {
    const endpoint = `${origin}/${crypto.randomUUID()}`;
    await (await cache()).put('/endpoint', new Response(endpoint));
    return subscriptionAt(endpoint);
  };
}

/** Chromium forgets a notification that it is still showing when it is asked for its list, so the worker notes them itself. */
function noteNotifications() {
  globalThis.shown = [];
  globalThis.registration.showNotification = async (title, options) => void globalThis.shown.push({ title, ...options });
}

/**
 * Prepares a browser that has just started. `site` is the origin of the app, and `origin` that of the push service.
 * The worker and its registration are promises: on the first visit, they come only with the app.
 */
async function prepareBrowser(page, site, origin) {
  const context = page.context();
  await context.grantPermissions(['notifications']);
  await context.addInitScript(replacePushManager, origin);

  const [running] = context.serviceWorkers();
  const worker = Promise.resolve(running ?? context.waitForEvent('serviceworker', { timeout: 0 })).then(async (started) => {
    await started.evaluate(replacePushManager, origin);
    await started.evaluate(noteNotifications);
    return started;
  });

  const protocol = await context.newCDPSession(page);
  const registered = new Promise((resolve) => protocol.on('ServiceWorker.workerRegistrationUpdated', ({ registrations: [first] }) => first && resolve(first)));
  await protocol.send('ServiceWorker.enable');

  return {
    worker,
    startWorker: async () => protocol.send('ServiceWorker.startWorker', { scopeURL: (await registered).scopeURL }),
    deliver: async (data) => protocol.send('ServiceWorker.deliverPushMessage', { origin: site, registrationId: (await registered).registrationId, data }),
  };
}

/** Call it before the first page is opened. The server needs the settings of `trustProvider`. */
export async function pushService({ page, server }) {
  const push = await startPushService(page, server.origin);
  page.on('close', push.close);
  return push;
}

/** Like `pushService`, but it outlives the browser of `page`, until `close` is called. `site` is the origin of the app. */
export async function startPushService(page, site) {
  let browser;
  let taken = 0;
  const inWorker = async (run, value) => (await browser.worker).evaluate(run, value);
  const shown = () => inWorker(() => globalThis.shown);

  const received = [];
  const delivered = [];
  let failsNext = false;
  const listener = createServer({ cert: readFileSync(CERTIFICATE), key: readFileSync(KEY) }, async (request, response) => {
    const data = (await request.toArray()).join('');
    const { urgency, ttl, topic } = request.headers;
    const type = JSON.parse(data)['@type'];
    received.push({ type, urgency, ttl, topic });
    if (failsNext) {
      failsNext = false;
      return response.writeHead(503).end();
    }

    const current = await inWorker(async () => (await globalThis.registration.pushManager.getSubscription())?.endpoint);
    if (current !== origin + request.url) return response.writeHead(410).end();

    await browser.deliver(data);
    delivered.push(type);
    response.writeHead(201).end();
  });
  await once(listener.unref().listen(0, '127.0.0.1'), 'listening');
  const origin = `https://127.0.0.1:${listener.address().port}`;
  browser = await prepareBrowser(page, site, origin);

  return {
    inWorker,
    /** The notifications since the browser has started. */
    shown,
    close: () => listener.close().closeAllConnections(),
    /** Goes on with a page of the restarted browser, without opening the app. */
    async reconnect(newPage) {
      browser = await prepareBrowser(newPage, site, origin);
      taken = 0;
      await browser.startWorker();
      await browser.worker;
    },
    /** The type and the header fields of each message that the server has posted. */
    received,
    /** The types of those that have reached the browser. One for an earlier subscription does not. */
    delivered,
    failOnce: () => (failsNext = true),
    /** Waits for a notification whose title and text match. */
    shows: (pattern) => until(async () => (await shown()).some(({ title, body }) => pattern.test(`${title}: ${body}`))),
    /** Waits for the first notification that this has not returned yet: its title and its options. */
    async next() {
      const notification = await until(async () => (await shown())[taken]);
      taken++;
      return notification;
    },
    /** Presses a button of a notification, and waits until the worker has dealt with that. */
    click: (notification, action) => inWorker((event) => new Promise((waitUntil) => {
      globalThis.onnotificationclick({ action: event.action, notification: { ...event.notification, close() {} }, waitUntil });
    }), { notification, action }),
  };
}

/** The subscriptions that the server has for the session of the browser. Asking does not count as use of the session. */
export const subscriptions = (push) => push.inWorker(async () => {
  const body = JSON.stringify({ using: ['urn:ietf:params:jmap:core'], methodCalls: [['PushSubscription/get', { ids: null }, '0']] });
  const response = await fetch('/jmap/api', { method: 'POST', headers: { 'Content-Type': 'application/json', 'X-Background': '1' }, body });
  return response.ok ? (await response.json()).methodResponses[0][1].list : [];
});

export const verified = (push, isWanted = () => true) => until(async () => (await subscriptions(push)).find((it) => it.verificationCode && isWanted(it)));
