// A person's day, while a mail program and deliveries change the same mailbox.
import assert from 'node:assert/strict';
import { fillMailbox } from '../mail-sample.mjs';
import { modulesIn } from '../modules.mjs';
import { PASSWORD, until } from '../server.mjs';
import { jmapClient, mailStory, network, USER } from '../webmail.mjs';

const CLIENT = 'jonas@localhost';

/** Whether IMAP finds a subject in a folder. */
const isIn = async (mail, folder, subject, more = '') => /\* SEARCH \d/.test(await mail.imap(`EXAMINE ${folder}`, `SEARCH SUBJECT "${subject}"${more}`));
const arrives = (...args) => until(() => isIn(...args));
const gone = (locator) => locator.waitFor({ state: 'detached' });
const storageOf = (page) => modulesIn(page, `export * from './app/storage';`);

async function readAndAnswer(mail, { page, server } = mail) {
  await mail.deliver({ from: CLIENT, user: CLIENT, subject: 'Handrail', text: 'Can you send me the drawing?' });
  await mail.item('Unread: jonas').waitFor();
  await until(async () => (await page.title()).startsWith('(5) Inbox'));
  await mail.read('Handrail');
  await mail.see('Can you send me the drawing?', mail.pane);
  await arrives(mail, 'INBOX', 'Handrail', ' SEEN');
  await mail.press('r');
  const form = page.getByRole('form', { name: 'Compose' });
  await mail.editor.fill('Here it is.');
  await form.locator('input[type=file]').setInputFiles({ name: 'drawing.txt', mimeType: 'text/plain', buffer: Buffer.from('90 cm') });
  await mail.see('drawing.txt', form);
  await mail.click('Send', form);
  await mail.see('Message sent.');
  await mail.item('Handrail').getByLabel('2 messages').waitFor();
  return jmapClient(server, CLIENT);
}

async function search(mail, { page } = mail) {
  await mail.press('Escape');
  await mail.list.focus();
  await mail.press('/');
  await page.keyboard.type('from:ama');
  await page.getByRole('listbox', { name: 'Suggestions' }).getByRole('option', { name: 'Amara Osei' }).click();
  await page.keyboard.type('sample');
  await mail.item('Kitchen fronts').locator('mark', { hasText: 'sample' }).waitFor();
  assert.equal(await mail.list.getByRole('option').count(), 1);
  await mail.press('Enter');
  await mail.press('j');
  await mail.see('the ash looks lovely', mail.pane);
  await page.goBack();
  await page.goBack();
  await mail.item('Handrail').waitFor();
}

async function tidyUp(mail) {
  await mail.read('Your order 20941');
  await mail.press('e');
  await mail.holdToast();
  await gone(mail.item('Your order 20941'));
  await mail.pane.getByRole('heading', { name: 'Kitchen fronts' }).waitFor();
  await arrives(mail, 'Archive', 'Your order 20941');
  await mail.press('z');
  await mail.pane.getByRole('heading', { name: 'Your order 20941' }).waitFor();
  await arrives(mail, 'INBOX', 'Your order 20941');

  await mail.read('Delivery window');
  await mail.press('b');
  await mail.choose('Tomorrow');
  await gone(mail.item('Delivery window'));
  await mail.folder('Snoozed');
  await mail.item('Delivery window').getByText('08:00').waitFor();
  await mail.folder('Inbox');

  await mail.read('You have won');
  await mail.click('Report junk');
  await arrives(mail, 'Junk', 'You have won', ' KEYWORD $Junk');

  const [, number] = (await mail.imap('EXAMINE INBOX', 'UID SEARCH SUBJECT "Apprentice"')).match(/SEARCH (\d+)/);
  await mail.imap('SELECT INBOX', `UID STORE ${number} +FLAGS (\\Flagged)`);
  await mail.item('Apprentice').getByRole('img', { name: 'Flagged' }).waitFor();
  await mail.imap('SELECT INBOX', `UID MOVE ${number} Workshop`);
  await gone(mail.item('Apprentice'));
}

async function goOffline(mail, link, { page } = mail) {
  await mail.read('Photos of the bookcase');
  await mail.read('Stair treads');
  await page.waitForFunction(() => navigator.serviceWorker.controller);
  const storage = await storageOf(page);
  mail.expectFailed(/net::ERR_/);
  link.cut();
  await mail.see('You are offline.');
  await mail.press('#');
  await mail.see('Your changes will be sent later.');
  // Transactions run in order, so the change is stored when this one is complete.
  await storage.evaluate(({ stored }) => stored('session'));
  await mail.deliver({ subject: 'While you were away' });
  await page.reload();
  await mail.read('Photos of the bookcase');
  await mail.see('The third one shows the dovetails best.', mail.pane);
  assert.equal(await mail.item('Stair treads').count(), 0);
  assert(await isIn(mail, 'INBOX', 'Stair treads'));
  await mail.check();
  link.mend();
  await page.evaluate(() => dispatchEvent(new Event('online')));
  await mail.item('While you were away').waitFor();
  await arrives(mail, 'Trash', 'Stair treads');
}

async function endSession(mail, link, { page, server } = mail) {
  link.cut();
  await mail.see('You are offline.');
  await mail.click('Flag');
  for (const { id } of (await server.get('/sessions')).items) await server.api('DELETE', `/sessions/${id}`);
  link.mend();
  await page.evaluate(() => dispatchEvent(new Event('online')));
  await mail.see('Your session has ended.');
  await mail.submit({ 'Email address': USER, Password: PASSWORD });
  await mail.see('The third one shows the dovetails best.', mail.pane);
  await arrives(mail, 'INBOX', 'Photos of the bookcase', ' FLAGGED');
  await mail.deliver({ subject: 'Good night' });
  await mail.item('Good night').waitFor();

  await mail.click(USER);
  await Promise.all([page.waitForEvent('load'), mail.choose('Log out')]);
  await page.getByRole('heading', { name: 'Log in' }).waitFor();
  const kept = await (await storageOf(page)).evaluate(async ({ storedBelow, readCopy }) => {
    return [...(await storedBelow('')), ...Object.keys(localStorage), await readCopy('searches')].filter(Boolean);
  });
  assert.deepEqual(kept, []);
}

mailStory('a day with the webmail', async (mail, server) => {
  await server.addAccount(CLIENT);
  await fillMailbox(mail);
  const link = await network(server);
  await mail.start(`${link.origin}/mail`);
  const client = await readAndAnswer(mail);
  await search(mail);
  await tidyUp(mail);
  await goOffline(mail, link);
  const id = await until(async () => (await client.call('Email/query', { filter: { from: USER } })).ids[0]);
  const [answer] = (await client.call('Email/get', { ids: [id] })).list;
  assert.deepEqual([answer.subject, answer.attachments.map(({ name }) => name)], ['Re: Handrail', ['drawing.txt']]);
  assert.match(answer.preview, /^Here it is\./);
  await endSession(mail, link);
});

mailStory('the next user of the browser finds no mail of the last one', async (mail, server) => {
  const { page } = mail;
  const inStorage = async (name, key) => (await storageOf(page)).evaluate((storage, [name, key]) => storage[name](key), [name, key]);
  await server.addAccount(CLIENT);
  await mail.add([{ subject: 'Salary', keywords: ['$seen'] }]);
  const link = await network(server);
  await mail.start(`${link.origin}/mail`);
  await mail.read('Salary');
  await page.waitForFunction(() => navigator.serviceWorker.controller);
  assert.match(JSON.stringify(await inStorage('readCopies', '')), /Salary/);
  for (const { id } of (await server.get('/sessions')).items) await server.api('DELETE', `/sessions/${id}`);
  await page.evaluate(() => dispatchEvent(new Event('online')));
  await mail.see('Your session has ended.');
  await until(async () => !(await inStorage('stored', 'session')).accounts);
  assert.deepEqual(await inStorage('readCopies', ''), []);
  mail.expectFailed(/net::ERR_/);
  link.cut();
  await page.reload();
  await mail.see('Your mail cannot be shown');
  link.mend();
  await page.goto(`${link.origin}/mail`);
  await mail.submit({ 'Email address': CLIENT, Password: PASSWORD });
  await mail.see('Inbox is empty');
  assert.doesNotMatch(JSON.stringify(await inStorage('readCopies', '')), /Salary/);
});
