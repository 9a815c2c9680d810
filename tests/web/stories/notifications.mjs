// Notifications while the app stays closed, and reminders that stay until they are dismissed or snoozed.
import assert from 'node:assert/strict';
import { PHONE } from '../browser.mjs';
import { trustProvider } from '../provider.mjs';
import { pushService, verified } from '../push-service.mjs';
import { addEvent } from '../reminder.mjs';
import { DAY, HOUR, MINUTE, PASSWORD, until } from '../server.mjs';
import { jmapClient, mailStory, USER } from '../webmail.mjs';

const OTHER = 'bob@localhost';
const UNKNOWN_MAIL = `New mail for ${USER}`;
const WITH_PUSH = { ...PHONE, movesClock: true, settings: trustProvider };

/** Logs in, and turns notifications on. */
async function startNotified(mail, { isRemembered }) {
  const push = await pushService(mail);
  await mail.page.goto('/settings/general');
  await mail.submit({ 'Email address': USER, Password: PASSWORD, 'Stay logged in': isRemembered });
  await mail.click('Turn on', mail.page.getByRole('listitem').filter({ hasText: 'For new mail and reminders' }));
  await verified(push);
  return push;
}

const closeApp = ({ page }) => page.goto('/api/v1/docs');

/** A browser forgets the cookies without an expiry when it is quit. */
async function restartBrowser({ page }) {
  const kept = (await page.context().cookies()).filter(({ expires }) => expires > 0);
  await page.context().clearCookies();
  await page.context().addCookies(kept);
}

const actionsOf = ({ actions }) => actions.map(({ action }) => action);

mailStory('without staying logged in, notifications go on through restarts, nights and a quiet week, and end with the password', async (mail, server) => {
  const push = await startNotified(mail, { isRemembered: false });
  await closeApp(mail);
  await mail.deliver({ subject: 'Before the night' });
  assert.equal((await push.next()).body, 'Before the night');
  assert.deepEqual(push.received.at(-1), { type: 'NewMail', urgency: 'high', ttl: String((7 * DAY) / 1000), topic: 'new-mail' });

  await restartBrowser(mail);
  await mail.deliver({ subject: 'After the restart' });
  assert.equal((await push.next()).title, UNKNOWN_MAIL);

  for (const pause of [14 * HOUR, 8 * DAY]) {
    await server.advanceClock(pause);
    await mail.deliver({ subject: 'Private' });
    const { title, body } = await push.next();
    assert.deepEqual([title, body], [UNKNOWN_MAIL, 'Open the app to read it.']);
  }

  // Nobody could store a snooze.
  await addEvent(await jmapClient(server), 'Fitting', server.now() + 9 * MINUTE);
  assert.deepEqual(actionsOf(await push.next()), ['dismiss']);
  assert.equal(push.received.at(-1).urgency, 'high');

  // The reminder comes by mail only if no push service has taken it, and that mail would be pushed.
  const password = 'another long password';
  await server.api('PUT', `/accounts/${USER}/password`, { password });
  const pushed = push.received.length;
  const client = await jmapClient(server, USER, password);
  await client.call('Preferences/set', { update: { singleton: { reminderMail: 'fallback' } } });
  await mail.deliver({ subject: 'After the new password' });
  await addEvent(client, 'Sanding', server.now() + 9 * MINUTE);
  await until(async () => (await client.call('Email/query', { filter: { subject: 'Sanding' } })).ids.length);
  assert.equal(push.received.length, pushed);
}, WITH_PUSH);

mailStory('only mail that notifies is pushed, and a push that has failed is repeated', async (mail) => {
  const push = await startNotified(mail, { isRemembered: true });
  await closeApp(mail);
  await restartBrowser(mail);

  await mail.add([
    { subject: 'Junk', folder: 'junk' },
    { subject: 'Read', keywords: ['$seen'] },
    { subject: 'Offers', keywords: ['$newsletter'] },
    { subject: 'Parcel', keywords: ['$notification'] },
  ]);
  // A reminder takes longer than a push for that mail would.
  await addEvent(await jmapClient(mail.server), 'Fitting', Date.now() + 9 * MINUTE);
  await push.next();
  assert.deepEqual(push.received.map(({ type }) => type), ['PushVerification', 'Reminder']);

  push.failOnce();
  await mail.deliver({ subject: 'From a person' });
  assert.equal((await push.next()).body, 'From a person');
  assert.deepEqual(push.received.slice(2).map(({ type }) => type), ['NewMail', 'NewMail']);
}, WITH_PUSH);

mailStory('a notification of a reminder stays, comes back after a snooze with the app closed, and is dismissed in the app too', async (mail, server) => {
  const push = await startNotified(mail, { isRemembered: true });
  const bar = mail.page.getByRole('log', { name: 'Reminders' });
  const client = await jmapClient(server);
  await server.addAccount(OTHER);
  const other = await jmapClient(server, OTHER);

  await addEvent(client, 'Fitting', server.now() + 9 * MINUTE);
  const first = await push.next();
  assert.equal(first.requireInteraction, true);
  assert.deepEqual(actionsOf(first), ['snooze', 'dismiss']);
  await mail.see('Fitting', bar);
  await closeApp(mail);

  await push.click(first, 'snooze');
  const [{ until: back }] = Object.values((await client.call('Preferences/get')).list[0].snoozedReminders);
  await server.advanceClock(11 * MINUTE);
  // The server sleeps by a clock that does not move with the test's. This wakes it, and leaves the user's calendars alone.
  await other.call('Preferences/set', { update: { singleton: { theme: 'dark' } } });
  const second = await push.next();
  assert.deepEqual([second.title, second.tag, second.data.at], ['Fitting', first.tag, back]);

  await mail.page.goto('/mail');
  await addEvent(client, 'Sanding', Date.now() + 10 * MINUTE);
  await mail.see('Sanding', bar);
  assert.equal(await bar.getByText('Fitting').count(), 0);
  await push.click(await push.next(), 'dismiss');
  await bar.getByText('Sanding').waitFor({ state: 'detached' });

  await closeApp(mail);
  await mail.page.context().clearCookies();
  await push.click(second, 'snooze');
  const refused = await push.next();
  assert.match(refused.body, /could not be snoozed/);
  assert.deepEqual(actionsOf(refused), ['dismiss']);
}, WITH_PUSH);

mailStory('a reminder is snoozed and dismissed in all tabs, and comes back in an app that was closed meanwhile', async (mail, server) => {
  const { page } = mail;
  const barIn = (tab) => tab.getByRole('log', { name: 'Reminders' }).getByRole('link', { name: /Fitting/ });
  await addEvent(await jmapClient(server), 'Fitting', Date.now() + 9 * MINUTE);
  await mail.start();
  const [second] = await Promise.all([page.waitForEvent('popup'), page.evaluate(() => void open('/calendar'))]);
  await barIn(second).waitFor();

  await mail.click('Snooze the reminder of “Fitting”');
  await mail.check();
  await mail.choose('In 30 minutes');
  await mail.see(/You will be reminded again at .*, or when you next open the app/);
  await barIn(second).waitFor({ state: 'detached' });
  await second.close();

  await closeApp(mail);
  await page.clock.setSystemTime(Date.now() + 3 * HOUR);
  await page.goto('/mail');
  await barIn(page).waitFor();

  const [third] = await Promise.all([page.waitForEvent('popup'), page.evaluate(() => void open('/mail'))]);
  await barIn(third).waitFor();
  await mail.click('Dismiss the reminder of “Fitting”');
  await barIn(third).waitFor({ state: 'detached' });
}, PHONE);
