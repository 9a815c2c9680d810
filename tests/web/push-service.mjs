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

/** Call it before the first page is opened. The server needs the settings of `trustProvider`. */
export async function pushService({ page, server }) {
  const context = page.context();
  await context.grantPermissions(['notifications']);
  const protocol = await context.newCDPSession(page);
  const registered = new Promise((resolve) => protocol.on('ServiceWorker.workerRegistrationUpdated', ({ registrations: [first] }) => first && resolve(first)));
  await protocol.send('ServiceWorker.enable');

  const received = [];
  let failsNext = false;
  const listener = createServer({ cert: readFileSync(CERTIFICATE), key: readFileSync(KEY) }, async (request, response) => {
    const data = (await request.toArray()).join('');
    const { urgency, ttl, topic } = request.headers;
    received.push({ type: JSON.parse(data)['@type'], urgency, ttl, topic });
    if (failsNext) {
      failsNext = false;
      return response.writeHead(503).end();
    }

    const current = await (await worker).evaluate(async () => (await globalThis.registration.pushManager.getSubscription())?.endpoint);
    if (current !== origin + request.url) return response.writeHead(410).end();

    await protocol.send('ServiceWorker.deliverPushMessage', { origin: server.origin, registrationId: (await registered).registrationId, data });
    response.writeHead(201).end();
  });
  await once(listener.unref().listen(0, '127.0.0.1'), 'listening');
  page.on('close', () => listener.close().closeAllConnections());
  const origin = `https://127.0.0.1:${listener.address().port}`;

  await context.addInitScript(replacePushManager, origin);
  const worker = context.waitForEvent('serviceworker', { timeout: 0 }).then(async (started) => {
    await started.evaluate(replacePushManager, origin);
    await started.evaluate(noteNotifications);
    return started;
  });

  const inWorker = async (run, value) => (await worker).evaluate(run, value);
  const shown = () => inWorker(() => globalThis.shown);
  let taken = 0;

  return {
    inWorker,
    /** The type and the header fields of each message that the server has posted. */
    received,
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
