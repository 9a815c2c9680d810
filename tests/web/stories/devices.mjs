// Devices that stay logged in, their notifications, and what is left in a browser when its session has ended.
import assert from 'node:assert/strict';
import { addAuthenticator } from '../authenticator.mjs';
import { PHONE, Tab } from '../browser.mjs';
import { modulesIn } from '../modules.mjs';
import { trustProvider } from '../provider.mjs';
import { pushService, subscriptions, verified } from '../push-service.mjs';
import { DAY, HOUR, PASSWORD, until } from '../server.mjs';
import { story } from '../story.mjs';
import { jmapClient, mailStory, USER, webmail } from '../webmail.mjs';

const STAY = 'Stay logged in on this device';
const NEW_PASSWORD = 'another long password';
const FIREFOX_ON_WINDOWS = 'Mozilla/5.0 (Windows NT 10.0; Win64; x64; rv:140.0) Gecko/20100101 Firefox/140.0';

/** Whether the browser keeps the cookie of the session when it is quit. */
const isKept = async ({ page }) => (await page.context().cookies()).find(({ name }) => name === 'angarium').expires > 0;

async function startRemembered(mail, path = '/mail') {
  await mail.page.goto(path);
  await mail.submit({ 'Email address': USER, Password: PASSWORD, [STAY]: true });
  await mail.page.locator('.app').waitFor();
}

async function endSessions(server) {
  for (const { id } of (await server.get('/sessions')).items) await server.api('DELETE', `/sessions/${id}`);
}

mailStory('a device stays logged in only if the user asks for it', async (mail, server) => {
  const { page } = mail;
  await mail.start();
  assert.equal(await isKept(mail), false);

  mail.expectFailed(/status of 401/);
  await server.advanceClock(14 * HOUR);
  await page.evaluate(() => dispatchEvent(new Event('online')));
  await mail.see('Your session has ended.');
  assert.equal(await page.getByLabel('Email address').inputValue(), USER);
  await page.locator('input[type="password"]:focus').waitFor();
  await mail.check();

  await mail.submit({ Password: PASSWORD, [STAY]: true });
  await mail.see('Inbox is empty');
  assert.equal(await isKept(mail), true);

  await server.advanceClock(80 * DAY);
  await page.reload();
  await mail.see('Inbox is empty');
}, { movesClock: true });

mailStory('the choice also holds for a passkey', async (tab, server) => {
  const { page } = tab;
  await addAuthenticator(page);
  await page.goto(`http://localhost:${server.ports.web}/account`);
  await tab.submit({ 'Email address': USER, Password: PASSWORD });
  await tab.act('Add passkey', { 'Current password': PASSWORD });
  await Promise.all([page.waitForEvent('load'), tab.click('Log out')]);

  await page.getByLabel(STAY).check();
  await tab.check();
  await tab.click('Log in with a passkey');
  await tab.see('stays logged in until');
  assert.equal(await isKept(tab), true);
}, PHONE);

async function endOtherDevice(mail, server) {
  const other = webmail(await Tab.open(mail.page.context().browser(), server, { userAgent: FIREFOX_ON_WINDOWS }));
  try {
    await startRemembered(other);
    await server.addAccount('bob@localhost');
    await jmapClient(server, 'bob@localhost');

    // An administrator may list everybody's sessions, but these are the user's own settings.
    await server.api('PUT', `/accounts/${USER}/role`, { role: 'operator' });
    await mail.start('/settings/devices');
    const devices = mail.page.locator('section', { hasText: 'Logged-in devices' }).getByRole('listitem');
    await mail.see('This device');
    const [here, there, ...more] = await devices.allInnerTexts();
    assert.match(here, /^Chrome on Linux.*last used.*does not stay logged in.*This device$/s);
    assert.match(there, /^Firefox on Windows.*last used.*stays logged in until/s);
    assert.deepEqual(more, []);
    await mail.check();

    await mail.click('End session');
    await other.see('Your session has ended.');
    await until(async () => (await devices.count()) === 1);
  } finally {
    await other.page.close();
  }
}

mailStory('users see their devices, and end one', endOtherDevice);
mailStory('they can do that on a phone, too', endOtherDevice, PHONE);

story('a tenant shortens the time, or lets no device stay logged in', async (tab, server) => {
  await server.addAccount(USER);
  await tab.logIn();
  await tab.visit('Organisation');
  await tab.see('A device can stay logged in for 90 days without use.');
  await tab.act('Change the time', { Days: '30' });
  await tab.see('for 30 days', tab.page.getByRole('main'));
  assert.equal((await server.get('/session-policy')).remember_days, 30);

  await tab.act('Change the time', { Days: '0' });
  await tab.see('No device can stay logged in.', tab.page.getByRole('main'));
  await tab.check();

  await tab.page.goto('about:blank');
  await tab.page.context().clearCookies();
  await startRemembered(webmail(tab));
  await tab.see('Your organisation does not let devices stay logged in.');
  assert.equal(await isKept(tab), false);
});

for (const path of ['/mail', '/account', '/']) {
  mailStory(`the login at ${path} removes the offline copies of an ended session, and keeps the draft`, async (mail, server) => {
    const { page } = mail;
    const copies = async () => (await modulesIn(page, `export * from './app/storage';`)).evaluate(({ readCopies }) => readCopies(''));
    await mail.add([{ subject: 'Salary', keywords: ['$seen'] }]);
    await mail.start();
    await mail.read('Salary');
    assert.match(JSON.stringify(await copies()), /Salary/);

    // The draft never reaches the server.
    mail.expectFailed(/status of 401|net::ERR_FAILED/);
    await mail.click('Write');
    await mail.editor.waitFor();
    await page.route('**/jmap/{api,upload}**', (route) => route.abort());
    await mail.editor.fill('Half a thought');
    await until(() => page.evaluate(() => JSON.stringify(localStorage).includes('Half a thought')));
    await endSessions(server);
    await page.goto(path);
    await page.getByRole('heading', { name: 'Log in' }).waitFor();
    await until(async () => (await copies()).length === 0);

    await page.unrouteAll();
    await mail.start();
    await mail.editor.getByText('Half a thought').waitFor();
  }, { serviceWorkers: 'block' });
}

/** A story that begins on a remembered device whose notifications are on. */
function pushStory(name, run) {
  mailStory(name, async (mail, server) => {
    const push = await pushService(mail);
    await startRemembered(mail);
    await mail.click(USER);
    await mail.choose('Notify me');
    await verified(push);

    async function closeApp() {
      await mail.page.goto('/api/v1/docs');
    }
    async function expectNotification(subject) {
      await mail.deliver({ subject });
      await push.shows(new RegExp(subject));
    }
    await run({ mail, server, push, closeApp, expectNotification });
  }, { movesClock: true, settings: trustProvider });
}

pushStory('notifications and reminders come although the app has not been opened for weeks', async ({ server, push, closeApp, expectNotification }) => {
  await closeApp();
  await server.advanceClock(60 * DAY);
  await expectNotification('After two months');

  const { call } = await jmapClient(server);
  const [{ id }] = (await call('Calendar/get')).list;
  const start = new Date(server.now() + 10 * 60_000 + 3000).toISOString().slice(0, 19);
  const alerts = { soon: { trigger: { '@type': 'OffsetTrigger', offset: '-PT10M' } } };
  await call('CalendarEvent/set', { create: { event: { calendarIds: { [id]: true }, title: 'Fitting', start, timeZone: 'Etc/UTC', duration: 'PT1H', alerts } } });

  // The server sends titles only encrypted, and this push service has no keys.
  await push.shows(/^Reminder: /);
});

pushStory('the worker extends the subscription, and follows the browser to a new address', async ({ mail, server, push, closeApp, expectNotification }) => {
  const first = await verified(push);
  await closeApp();

  // The account page keeps the session alive, but a page of the app is never opened again.
  await server.advanceClock(60 * DAY);
  await push.inWorker((now) => void (Date.now = () => now), server.now());
  await mail.page.evaluate(() => fetch('/api/v1/session'));
  await expectNotification('After two months');
  await verified(push, ({ id, expires }) => id === first.id && expires > first.expires);
  await server.advanceClock(60 * DAY);
  await expectNotification('After four months');

  await push.inWorker(async () => {
    await globalThis.registration.pushManager.subscribe();
    await new Promise((resolve) => globalThis.onpushsubscriptionchange({ waitUntil: resolve }));
  });
  await verified(push, ({ id }) => id !== first.id);
  await expectNotification('At the new address');
});

for (const path of ['/settings/security', '/account']) {
  pushStory(`notifications go on after a new password at ${path}`, async ({ mail, server, push, closeApp, expectNotification }) => {
    const first = await verified(push);
    await mail.page.goto(path);
    mail.expectFailed(/status of 401/);
    await mail.act('Change password', { 'Current password': PASSWORD, 'New password': NEW_PASSWORD, 'Repeat the password': NEW_PASSWORD });
    await verified(push, ({ id }) => id !== first.id);
    assert.equal(await isKept(mail), true);

    await closeApp();
    await server.advanceClock(30 * DAY);
    await expectNotification('With the new password');
  });
}

pushStory('the worker subscribes neither for another user nor after notifications were turned off', async ({ mail, server, push }) => {
  const { page } = mail;
  const askWorker = () => push.inWorker(() => new Promise((resolve) => globalThis.onmessage({ data: 'subscribe', waitUntil: resolve })));
  async function logInAtAccountPage(address) {
    await page.goto('about:blank');
    await page.context().clearCookies();
    await page.goto('/account');
    await mail.submit({ 'Email address': address, Password: PASSWORD });
    await mail.see(`You are logged in as ${address}.`);
  }

  await server.addAccount('bob@localhost');
  await logInAtAccountPage('bob@localhost');
  await askWorker();
  assert.deepEqual(await subscriptions(push), []);

  await logInAtAccountPage(USER);
  await verified(push);
  await page.goto('/mail');
  await mail.click(USER);
  await mail.choose('Turn notifications off');
  const isSubscribed = () => push.inWorker(async () => Boolean(await globalThis.registration.pushManager.getSubscription()));
  await until(async () => !(await isSubscribed()));
  await askWorker();
  assert.equal(await isSubscribed(), false);
});
