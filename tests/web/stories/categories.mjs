// The categories of the inbox: tabs, corrections, and what notifies.
import assert from 'node:assert/strict';
import { activate, PHONE } from '../browser.mjs';
import { until } from '../server.mjs';
import { mailStory } from '../webmail.mjs';

const NEWS = 'news@timber.example';
const BULK = 'List-Unsubscribe: <https://timber.example/leave>\r\n';

const tab = (mail, name) => mail.page.getByRole('navigation', { name: 'Categories' }).getByRole('link', { name });
const lists = (mail, subjects) => until(async () => String((await mail.subjects()).sort()) === String(subjects));
const newsletter = (mail, subject, from = NEWS) => mail.deliver({ from, subject, rest: `${BULK}\r\nOak is cheaper.` });
const turnOn = (mail) => mail.jmap('Preferences/set', { update: { singleton: { categories: true } } });

mailStory('categories sort the mail that is there, and a sender is corrected', async (mail) => {
  const { page } = mail;
  await mail.add([
    { subject: 'Lunch' },
    { subject: 'January', from: NEWS, headers: BULK },
    { subject: 'Other', from: `more.${NEWS}`, headers: BULK },
    { subject: 'Parcel', from: 'no-reply@parcels.example' },
  ]);
  await mail.start();
  await mail.click('Order and view');
  await mail.choose('Sort into categories');
  await mail.see('The inbox is sorted.');
  await lists(mail, ['Lunch']);

  await newsletter(mail, 'February');
  await tab(mail, 'Newsletters 3 unread').waitFor();
  await tab(mail, 'Notifications 1 unread').waitFor();
  await page.getByRole('link', { name: 'Inbox 1 unread' }).waitFor();
  assert.match(await page.title(), /^\(1\) Inbox/);

  await tab(mail, 'Newsletters').click();
  await mail.read('January');
  await mail.check();
  await mail.click('Move sender to People');
  await mail.holdToast();
  await mail.see(`Mail from ${NEWS} now goes to People.`);
  await lists(mail, ['Other']);
  await mail.click('Undo');
  await lists(mail, ['February', 'January', 'Other']);
  await until(async () => !(await mail.jmap('Preferences/get')).list[0].senderCategories[NEWS]);

  await mail.item('January').dragTo(tab(mail, 'People'));
  await lists(mail, ['Other']);
  await newsletter(mail, 'March');
  await tab(mail, 'People').click();
  await lists(mail, ['February', 'January', 'Lunch', 'March']);

  // Selecting all stays within the tab.
  await tab(mail, 'Notifications').click();
  await lists(mail, ['Parcel']);
  await page.getByRole('checkbox', { name: 'Select all' }).check();
  await mail.click('Archive');
  await mail.see('Nothing in Notifications');
  await until(async () => (await mail.jmap('Email/query', { filter: { inMailbox: await mail.folderId('archive') } })).ids.length === 1);

  await page.goto('/settings/mail');
  await page.getByRole('listitem').filter({ hasText: 'Always goes to People' }).getByRole('button', { name: 'Remove' }).click();
  await mail.see('is sorted automatically again');
  await until(async () => (await mail.jmap('Email/query', { filter: { hasKeyword: '$newsletter' } })).ids.length === 4);

  await page.getByRole('listitem').filter({ hasText: 'a tab for each' }).getByRole('button', { name: 'Turn off' }).click();
  await until(async () => !(await mail.jmap('Preferences/get')).list[0].categories);
  await page.goto('/mail?category=newsletters');
  await lists(mail, ['February', 'January', 'Lunch', 'March', 'Other']);
});

mailStory('on a phone the tabs fit, and a sender is corrected from the open message', async (mail) => {
  await turnOn(mail);
  await newsletter(mail, 'January');
  await mail.start();
  await mail.see('Nothing in People');
  await activate(tab(mail, 'Newsletters 1 unread'));
  await mail.check();
  assert(await mail.page.locator('.categories .truncate').evaluateAll((names) => names.every((name) => name.scrollWidth <= name.clientWidth)));

  await mail.read('January');
  await activate(mail.page.locator('.reader > .tools').getByRole('button', { name: 'More' }));
  await mail.choose('Move sender to Notifications');
  await mail.see('Nothing in Newsletters');
  await activate(tab(mail, 'Notifications'));
  await lists(mail, ['January']);
}, PHONE);

mailStory('only mail from people notifies, however many newsletters follow it', async (mail, server) => {
  const { page } = mail;
  await page.context().grantPermissions(['notifications']);
  const protocol = await page.context().newCDPSession(page);
  const registrations = [];
  protocol.on('ServiceWorker.workerRegistrationUpdated', (event) => registrations.push(...event.registrations));
  await protocol.send('ServiceWorker.enable');

  await turnOn(mail);
  await mail.start('/settings');
  await page.getByRole('listitem').filter({ hasText: 'For new mail and reminders' }).getByRole('button').click();
  await until(() => page.evaluate(async () => Boolean(await caches.match('/mail/announced'))));
  await page.goto('about:blank');

  const [worker] = page.context().serviceWorkers();
  await worker.evaluate(() => void (globalThis.registration.showNotification = (_, { body }) => (globalThis.shown ??= []).push(body)));
  await mail.deliver({ subject: 'Lunch' });
  for (let issue = 0; issue < 20; issue++) await newsletter(mail, `Issue ${issue}`);
  await until(async () => (await mail.jmap('Email/query')).ids.length === 21);

  const [{ registrationId }] = registrations;
  await protocol.send('ServiceWorker.deliverPushMessage', { origin: server.origin, registrationId, data: '{"@type":"NewMail"}' });
  assert.deepEqual(await until(() => worker.evaluate(() => globalThis.shown)), ['Lunch']);
  // The browser of the tests has no push service.
  mail.errors = mail.errors.filter((error) => !error.includes('does not support the Push API'));
});

mailStory('a row does not repeat a headline that is the subject', async (mail) => {
  await mail.add([
    { subject: 'Oak is cheaper in January', text: 'Oak is cheaper in January\nCome and see.' },
    { subject: 'The drawings of the stairs', text: 'The drawings of the stairs are ready.' },
  ]);
  await mail.start();
  assert.equal(await mail.item('Oak').locator('.text').textContent(), 'Come and see.');
  assert.equal(await mail.item('drawings').locator('.text').textContent(), 'The drawings of the stairs are ready.');
});

mailStory('a category can be searched', async (mail) => {
  await turnOn(mail);
  await mail.deliver({ subject: 'Lunch' });
  await newsletter(mail, 'January');
  await mail.start();

  for (const [query, subject] of [['category:Newsletters', 'January'], ['category:people', 'Lunch'], ['-category:people', 'January']]) {
    await mail.page.getByRole('combobox', { name: 'Search mail' }).fill(query);
    await lists(mail, [subject]);
  }
});
