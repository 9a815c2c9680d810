// Several accounts in one browser.
import assert from 'node:assert/strict';
import { PHONE } from '../browser.mjs';
import { PASSWORD, until } from '../server.mjs';
import { jmapClient, mailStory, network, USER } from '../webmail.mjs';

const BOB = 'bob@localhost';

const logIn = (mail, address) => mail.submit({ 'Email address': address, Password: PASSWORD });

async function fromMenu(mail, button, item) {
  await mail.click(button);
  await Promise.all([mail.page.waitForEvent('load'), mail.choose(item)]);
}

/** Nora is in slot 0, and the page shows Bob in slot 1. Returns a client of Bob's. */
async function startBoth(mail, server, origin = '') {
  await server.addAccount(BOB);
  const bob = await jmapClient(server, BOB);
  await bob.add([{ subject: 'For Bob' }]);
  await mail.add([{ subject: 'For Nora' }]);

  await mail.start(`${origin}/mail`);
  await fromMenu(mail, USER, 'Add another account');
  await logIn(mail, BOB);
  await mail.item('For Bob').waitFor();
  return bob;
}

const cookieNames = async ({ page }) => (await page.context().cookies()).map(({ name }) => name).sort();

mailStory('two accounts keep their mail, drafts, files and preferences apart, also offline', async (mail, server) => {
  const { page } = mail;
  const line = await network(server);
  const bob = await startBoth(mail, server, line.origin);
  const theme = () => page.evaluate(() => document.documentElement.style.colorScheme);
  assert.equal(await page.evaluate(() => document.cookie), '');

  await bob.call('Preferences/set', { update: { singleton: { theme: 'dark' } } });
  await until(async () => (await theme()) === 'dark');
  for (const name of ['Calendar', 'Contacts', 'Files', 'Mail']) {
    await page.locator('.rail').getByRole('link', { name }).click();
    await mail.loaded();
  }
  await mail.read('For Bob');
  await page.reload();
  await mail.see('For Bob', mail.pane);
  await page.waitForFunction(() => navigator.serviceWorker.controller);
  await mail.click('Write');
  await page.getByRole('combobox', { name: 'To', exact: true }).fill(USER);

  mail.expectFailed(/ERR_/);
  line.cut();
  await page.getByRole('textbox', { name: 'Subject' }).fill('Lunch');
  await fromMenu(mail, BOB, USER);
  await mail.item('For Nora').waitFor();
  assert.deepEqual(await mail.subjects(), ['For Nora']);
  assert.equal(await theme(), '');

  line.mend();
  await fromMenu(mail, USER, BOB);
  await mail.click('Send');
  await mail.see('Message sent.');
  await fromMenu(mail, BOB, USER);
  await mail.see(BOB, mail.item('Lunch'));
  assert.equal((await mail.jmap('Email/query')).ids.length, 2);
});

mailStory('on a phone, one account logs out, and then all', async (mail, server) => {
  const { page } = mail;
  await server.addAccount(BOB);
  await mail.start();
  const settings = () => page.locator('.rail').getByRole('link', { name: 'Settings' }).click();

  async function add(address) {
    await settings();
    await fromMenu(mail, 'Accounts', 'Add another account');
    await mail.check();
    await logIn(mail, address);
    await page.locator('.app').waitFor();
  }
  await add(BOB);
  await add(USER);
  assert.deepEqual(await cookieNames(mail), ['angarium', 'angarium-1']);

  await settings();
  await mail.see(USER);
  await mail.click('Log out');
  await page.waitForURL(/slot=1/);
  assert.deepEqual(await cookieNames(mail), ['angarium-1']);
  assert.doesNotMatch(await page.evaluate(() => JSON.stringify(localStorage)), /nora/);

  // An account whose session has ended can be removed without its password.
  await add(USER);
  mail.expectFailed(/401/);
  await page.context().clearCookies({ name: 'angarium-2' });
  await page.reload();
  await mail.click('Remove this account from the browser');
  await mail.check();
  await mail.click('Remove');
  await page.waitForURL(/slot=1/);

  await add(USER);
  await settings();
  await mail.click('Accounts');
  await mail.check();
  await mail.choose('Log out of all accounts');
  await Promise.all([page.waitForEvent('load'), mail.click('Log out', mail.dialog)]);
  await page.locator('.login').waitFor();
  assert.deepEqual(await cookieNames(mail), []);
  assert.deepEqual(await page.evaluate(() => Object.keys(localStorage)), []);
  assert.deepEqual(await page.evaluate(async () => (await indexedDB.databases()).map(({ name }) => name)), ['mail']);
}, PHONE);

mailStory('another account shows its unread mail, and the title names the account', async (mail, server) => {
  const { page } = mail;
  const mark = page.locator('.unread-mark').filter({ visible: true });
  const comeBack = () => page.evaluate(() => dispatchEvent(new Event('focus')));
  await startBoth(mail, server);
  await until(async () => (await page.title()).startsWith(`(1) Inbox · ${BOB} · `));
  await page.getByRole('button', { name: BOB }).locator(mark).waitFor();

  await mail.add([{ subject: 'More for Nora' }]);
  await comeBack();
  await mail.click(BOB);
  await mail.see('2 unread', page.getByRole('menuitem', { name: USER }));
  await mail.check();

  // With categories, a newsletter does not count.
  await mail.jmap('Preferences/set', { update: { singleton: { categories: true } } });
  await mail.add([{ subject: 'Offers', keywords: ['$newsletter'] }, { subject: 'Still more for Nora' }]);
  await mail.press('Escape');
  await until(async () => {
    await comeBack();
    await mail.click(BOB);
    const text = await page.getByRole('menuitem', { name: USER }).textContent();
    await mail.press('Escape');
    return text.includes('3 unread');
  });

  await page.setViewportSize(PHONE.viewport);
  await page.locator('.rail').getByRole('link', { name: 'Settings' }).filter({ has: mark }).click();
  await page.getByRole('button', { name: 'Accounts' }).locator(mark).waitFor();
  await until(async () => (await page.title()).startsWith(`Settings · ${BOB} · `));

  await page.context().clearCookies({ name: 'angarium' });
  await comeBack();
  await until(async () => (await mark.count()) === 0);
  await mail.click('Accounts');
  await mail.see('Logged out', page.getByRole('menuitem', { name: USER }));
});

mailStory('a page does not send once another account has its cookie', async (mail, server) => {
  const { page } = mail;
  await startBoth(mail, server);
  await mail.click('Write');
  await page.getByRole('combobox', { name: 'To', exact: true }).fill(BOB);
  await page.getByRole('textbox', { name: 'Subject' }).fill('Lunch');
  await mail.see('Saved');

  mail.expectFailed(/401/);
  const noras = (await page.context().cookies()).find(({ name }) => name === 'angarium');
  await page.context().addCookies([{ ...noras, name: 'angarium-1' }]);
  await page.keyboard.press('Control+Enter');
  await mail.see('Your session has ended.');
  assert.equal((await mail.jmap('Email/query')).ids.length, 1);
});

mailStory('a push for one account notifies of its mail while another is shown', async (mail, server) => {
  const { page } = mail;
  await page.context().grantPermissions(['notifications']);
  const protocol = await page.context().newCDPSession(page);
  const registrations = [];
  protocol.on('ServiceWorker.workerRegistrationUpdated', (event) => registrations.push(...event.registrations));
  await protocol.send('ServiceWorker.enable');

  const bob = await startBoth(mail, server);
  await mail.click(BOB);
  await mail.choose('Notify me');
  await until(() => page.evaluate(async () => Boolean(await caches.match('/mail/announced', { cacheName: 'slot 1 notes' }))));
  await fromMenu(mail, BOB, USER);
  await mail.click(USER);
  await mail.see('Notify me of new mail');
  await mail.check();

  const workers = page.context().serviceWorkers();
  for (const worker of workers)
    await worker.evaluate(() => void (globalThis.registration.showNotification = (_, { body }) => (globalThis.shown = body)));
  await mail.add([{ subject: 'News for Nora' }]);
  await bob.add([{ subject: 'News for Bob' }]);

  const { registrationId } = registrations.find(({ scopeURL }) => scopeURL.endsWith('/slot-1/'));
  await protocol.send('ServiceWorker.deliverPushMessage', { origin: server.origin, registrationId, data: '{"@type":"StateChange"}' });
  const shown = async () => (await Promise.all(workers.map((worker) => worker.evaluate(() => globalThis.shown)))).join('');
  assert.equal(await until(shown), 'News for Bob');
  // The browser of the tests has no push service.
  mail.errors = mail.errors.filter((error) => !error.includes('does not support the Push API'));
});
