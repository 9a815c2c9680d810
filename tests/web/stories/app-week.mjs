// Nora's first week. Each night her browser is restarted and the clocks move on, and each day relies on what the earlier ones left.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { activate, PHONE } from '../browser.mjs';
import { Device } from '../device.mjs';
import { trustProvider } from '../provider.mjs';
import { verified } from '../push-service.mjs';
import { addEvent } from '../reminder.mjs';
import { HOUR, MINUTE, PASSWORD, until } from '../server.mjs';
import { story } from '../story.mjs';
import { USER, webmail } from '../webmail.mjs';
import { BOB, file, has, messagesOf } from '../writer.mjs';

const DESK = 'desk@localhost';
const CHOIR = 'mira@choir.example';
const BANK = 'statements@bank.example';
const BULK = 'List-Unsubscribe: <https://lists.example/leave>\r\n\r\nRead all about it.';

/** So large that an open draft is saved without it. */
const DRAWINGS = file('drawings.pdf', randomBytes(400_000));

const sidebarLine = ({ page }, name) => page.getByRole('navigation', { name: 'Folders' }).getByRole('link', { name: new RegExp(`^${name}`) });
const category = ({ page }, name) => page.getByRole('navigation', { name: 'Categories' }).getByRole('link', { name });
const setting = ({ page }, text) => page.getByRole('listitem').filter({ hasText: text });
const outbox = ({ page }) => page.getByRole('region', { name: 'Outbox' });

/** Waits until the list has these subjects, in this order. */
const lists = (mail, ...subjects) => until(async () => (await mail.subjects()).join() === subjects.join());

/** Stays on a conversation until it is marked as read. A phone hides the list meanwhile, so its row is not found by role. */
async function read(mail, subject) {
  await mail.read(subject);
  await mail.list.locator('[role="option"]', { hasText: subject, hasNotText: 'Unread:' }).waitFor({ state: 'attached' });
}

async function addLabel(mail, subject, name) {
  await read(mail, subject);
  await mail.press('l');
  await mail.dialog.getByRole('textbox').fill(name);
  await mail.press('Enter');
  await mail.see(name, mail.item(subject));
}

/** Mail that must notify: waits until the server has pushed it. */
async function personWrites(week, message) {
  await week.server.send({ to: USER, ...message });
  week.mailFromPeople++;
  await until(() => mailPushes(week) >= week.mailFromPeople);
}

const mailPushes = ({ device }) => device.push.delivered.filter((type) => type === 'NewMail').length;

/** A newsletter, a notification, and a person's mail. */
async function mailArrives(week, time) {
  await week.server.send({ to: USER, from: 'news@timber.example', subject: `Offers of ${time}`, rest: BULK });
  await week.server.send({ to: USER, from: 'no-reply@parcels.example', subject: `Parcel of ${time}` });
  await personWrites(week, { subject: `Greetings of ${time}` });
}

/** The person's mail appears in the open inbox, and the rest does not. */
async function readMailOfTheDay(week, mail, day) {
  await mailArrives(week, day);
  await read(mail, `Greetings of ${day}`);
  assert.doesNotMatch((await mail.subjects()).join(), /Offers|Parcel/);
}

async function onlyPeopleHaveNotified(week) {
  assert.equal(mailPushes(week), week.mailFromPeople);
  for (const { body } of await week.device.push.shown()) assert.doesNotMatch(body, /Offers|Parcel|Statement/);
}

/** The browser is restarted, and mail comes while the app is closed. Returns the one notification of the night. */
async function night(week, day, screen) {
  const { device } = week;
  await onlyPeopleHaveNotified(week);
  await device.restart(screen);

  await device.wait(14 * HOUR);
  await mailArrives(week, `the night after ${day}`);
  const { title, body } = await device.push.next();
  await device.wait(10 * HOUR);

  assert.equal((await device.push.shown()).length, 1);
  return `${title}: ${body}`;
}

/** Nora accepts her invitation, takes the first steps, and turns on categories and notifications. */
async function monday(week) {
  const { device, server } = week;
  const { link } = await server.post(`/accounts/${USER}/invitation`, {});
  await server.shell('group', 'add', DESK, USER, BOB, '--mailbox', '--own-seen');
  const mail = await device.open(`/account${new URL(link).hash}`);
  await mail.submit({ Password: PASSWORD, 'Repeat the password': PASSWORD });

  await mail.click('Skip for now');
  await mail.imap('NOOP');
  await mail.see('Done', mail.page.getByRole('heading', { name: 'Set up your phone or mail program' }));
  await mail.act('Set address', { 'Recovery address': 'nora@elsewhere.example', 'Current password': PASSWORD });
  await mail.see('Open the link that was sent to nora@elsewhere.example');

  await mail.page.goto('/settings/mail');
  await mail.click('Turn on', setting(mail, 'a tab for each'));
  await mail.see('Sort again');

  await mail.page.goto('/settings/rules');
  await mail.act('Add rule', { Address: BANK, Folder: 'Bank' });

  await mail.page.goto('/settings/general');
  await mail.click('Turn on', setting(mail, 'For new mail and reminders'));
  await verified(device.push);

  await mail.page.goto('/mail');
  await readMailOfTheDay(week, mail, 'Monday');
}

/** She logs in to stay, labels two conversations, and corrects a sender. */
async function tuesday(week) {
  const { device, server } = week;
  const mail = await device.open('/mail');
  await mail.submit({ 'Email address': USER, Password: PASSWORD, 'Stay logged in': true });
  await verified(device.push);
  await readMailOfTheDay(week, mail, 'Tuesday');

  for (const subject of ['Roof', 'Insurance']) {
    await personWrites(week, { subject });
    await addLabel(mail, subject, 'To do');
  }

  await server.send({ to: USER, from: BANK, subject: 'Statement 1' });
  await server.send({ to: USER, from: CHOIR, subject: 'Rehearsal', rest: BULK });
  await activate(category(mail, 'Newsletters'));
  await read(mail, 'Rehearsal');
  await mail.click('Move sender to People');
  await mail.see(`Mail from ${CHOIR} now goes to People.`);
  await lists(mail, 'Offers of Tuesday', 'Offers of the night after Monday', 'Offers of Monday');
}

/** She takes a request of the team, which Bob sees, and leaves a draft open. */
async function wednesday(week) {
  const { device, server, bob } = week;
  const mail = await device.open('/mail');
  await readMailOfTheDay(week, mail, 'Wednesday');

  await server.send({ to: DESK, subject: 'Stairs', rest: '\r\nWho can make us new stairs?' });
  const [accountId] = (await mail.jmap('Principal/query', { filter: { email: DESK } })).ids;
  await mail.page.goto(`/mail/inbox?account=${accountId}`);
  await addLabel(mail, 'Stairs', 'Taken by Nora');

  await bob.page.clock.setSystemTime(server.now());
  await bob.start(`/mail/inbox?account=${accountId}`);
  await bob.see('Taken by Nora', bob.item('Stairs'));
  assert.equal(await sidebarLine(bob, 'To do').count(), 0);
  await bob.page.goto('about:blank');

  await mail.page.goto('/mail');
  await mail.write('Drawings', 'Here are');
  await mail.form.locator('input[type=file]').setInputFiles(DRAWINGS);
  await mail.form.getByRole('link', { name: DRAWINGS.name }).waitFor();
  for (const text of ['Here are the drawings', 'Here are the drawings of the stairs']) {
    await mail.editor.fill(text);
    await mail.stored('Drafts', (all) => all.length === 1 && all[0].includes(text));
  }
}

/** She finishes and sends yesterday's draft, and renames the folder of her rule. */
async function thursday(week) {
  const mail = await week.device.open('/mail/drafts');
  await lists(mail, 'Drawings');
  await activate(mail.item('Drawings'));
  await mail.see('Here are the drawings of the stairs', mail.editor);
  await mail.editor.fill('Here are the drawings of the stairs, in oak.');
  await mail.click('Send');
  const [sent] = await mail.received('Drawings');
  has(sent, 'in oak.', DRAWINGS.buffer.toString('base64').slice(0, 60));
  assert.doesNotMatch(sent, /not included/);

  await sidebarLine(mail, 'Bank').click({ button: 'right' });
  await mail.choose('Rename or move');
  await mail.submit({ Name: 'Finance' });
  await sidebarLine(mail, 'Finance').waitFor();

  await mail.folder('Inbox');
  await readMailOfTheDay(week, mail, 'Thursday');
}

/** The rule and the correction still hold. On the train she sends without a network, and restarts her browser. */
async function friday(week) {
  const { device, server } = week;
  await personWrites(week, { from: CHOIR, subject: 'Concert', rest: BULK });
  await device.push.shows(/Concert/);

  const mail = await device.open('/mail');
  await readMailOfTheDay(week, mail, 'Friday');
  await read(mail, 'Concert');

  await server.send({ to: USER, from: BANK, subject: 'Statement 2' });
  await mail.folder('Finance');
  await lists(mail, 'Statement 2', 'Statement 1');
  assert.equal(await sidebarLine(mail, 'Bank').count(), 0);

  await mail.write('From the train', 'I am late.');
  mail.expectFailed(/ERR_|503/);
  device.network.cut();
  await mail.see('You are offline.');
  await mail.click('Send');
  await mail.see('The message waits in the outbox');

  await onlyPeopleHaveNotified(week);
  await device.restart();
  const restarted = await device.open('about:blank');
  restarted.expectFailed(/ERR_|503/);
  await restarted.page.goto('/mail');
  await restarted.see('From the train', outbox(restarted));

  await restarted.page.close();
  device.network.mend();
}

/** At a phone's size: yesterday's message leaves, and a reply brings Tuesday's conversation up in its label. */
async function saturday(week) {
  const mail = await week.device.open('/mail');
  has((await mail.received('From the train'))[0], 'I am late.');
  await outbox(mail).waitFor({ state: 'detached' });

  await readMailOfTheDay(week, mail, 'Saturday');
  const { y: top } = await mail.pane.getByText('Hello.').filter({ visible: true }).boundingBox();
  assert(top < PHONE.viewport.height / 3, `the text begins at ${top}`);
  await mail.checkContent();
  await mail.click('Back to the list');

  await mail.folder('To do');
  await lists(mail, 'Insurance', 'Roof');
  const { ids } = await mail.jmap('Email/query', { filter: { subject: 'Roof' } });
  const [{ messageId }] = (await mail.jmap('Email/get', { ids, properties: ['messageId'] })).list;
  await personWrites(week, { subject: 'Re: Roof', rest: `References: <${messageId[0]}>\r\n\r\nWe come on Monday.` });
  await lists(mail, 'Roof', 'Insurance');
  await mail.checkContent();

  await read(mail, 'Roof');
  await mail.see('We come on Monday.', mail.pane);
}

/** She deletes a newsletter for good, and snoozes a reminder, which comes back with the app closed. */
async function sunday(week) {
  const { device, server } = week;
  const mail = await device.open('/mail');
  await readMailOfTheDay(week, mail, 'Sunday');
  assert.equal(await sidebarLine(mail, 'To do').textContent(), 'To do');

  const tools = mail.page.getByRole('group', { name: 'Actions' });
  await activate(category(mail, 'Newsletters'));
  await read(mail, 'Offers of Monday');
  await mail.click('Delete', tools);
  await mail.folder('Trash');
  await read(mail, 'Offers of Monday');
  await mail.click('Delete permanently', tools);
  await mail.submit();
  await mail.see('Trash is empty');

  const reminders = async () => (await device.push.shown()).filter(({ requireInteraction }) => requireInteraction);
  await addEvent({ call: mail.jmap }, 'Fitting', server.now() + 9 * MINUTE);
  await until(async () => (await reminders()).length);
  await mail.click('Snooze the reminder of “Fitting”');
  await mail.choose('In 5 minutes');
  await mail.see(/You will be reminded again at [\d:]+\./);
  await mail.page.close();

  await device.wait(6 * MINUTE);
  // The server sleeps by a clock that does not move with the test's. This wakes it, and leaves Nora's calendars alone.
  await mail.bob.jmap('Preferences/set', { update: { singleton: { theme: 'dark' } } });
  const again = await until(async () => (await reminders())[1]);
  assert.equal(again.title, 'Fitting');
}

/** Each message has left once, no draft is left, and "Deleted mail" has only what Nora has deleted. */
async function lookBack(week) {
  const mail = await week.device.open('/settings/data');
  const deleted = mail.page.locator('section').filter({ has: mail.page.getByRole('heading', { name: 'Deleted mail' }) }).getByRole('listitem');
  await mail.see('Offers of Monday', deleted);
  assert.equal(await deleted.count(), 1, String(await deleted.allInnerTexts()));

  const subjectsIn = async (tab, mailbox) => (await messagesOf(tab, mailbox)).map((text) => text.match(/^Subject: (.*)/m)[1]);
  assert.deepEqual(await subjectsIn(mail.bob, 'INBOX'), ['Drawings', 'From the train']);
  assert.deepEqual(await subjectsIn(mail, 'Sent'), ['Drawings', 'From the train']);
  assert.deepEqual(await subjectsIn(mail, 'Drafts'), []);

  await onlyPeopleHaveNotified(week);
  assert.deepEqual(week.device.errors(), []);
}

async function liveThrough(week) {
  const greetsAfter = async (day, screen) => assert.equal(await night(week, day, screen), `jonas@post.example: Greetings of the night after ${day}`);

  await monday(week);
  // The login of the invitation ends with the browser, so this notification cannot name the sender.
  assert.equal(await night(week, 'Monday'), `New mail for ${USER}: Open the app to read it.`);
  await tuesday(week);
  await greetsAfter('Tuesday');
  await wednesday(week);
  await greetsAfter('Wednesday');
  await thursday(week);
  await greetsAfter('Thursday');
  await friday(week);
  await greetsAfter('Friday', PHONE);
  await saturday(week);
  await greetsAfter('Saturday');
  await sunday(week);
  await lookBack(week);
}

story('an invited person lives through a week of nights and restarts', async (tab, server) => {
  await server.addAccount(BOB);
  const device = new Device(server);
  try {
    await device.start();
    await liveThrough({ server, device, bob: webmail(tab, BOB), mailFromPeople: 0 });
  } catch (error) {
    console.log([...device.errors(), ...(await device.describe())].join('\n'));
    throw error;
  } finally {
    await device.end();
  }
}, { movesClock: true, settings: (context) => [...trustProvider(context), 'auth.password_reset=true'] });
