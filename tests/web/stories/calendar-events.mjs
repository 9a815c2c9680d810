// What an event can be and what can be done with it, and the questions before mail is sent or input is lost.
import assert from 'node:assert/strict';
import { PHONE } from '../browser.mjs';
import { add, BERLIN, BOB, dav, drag, entry, MARCH, open, point, preferenceIs, shows, stores } from '../calendar.mjs';
import { PASSWORD, until } from '../server.mjs';
import { jmapClient, mailStory, USER } from '../webmail.mjs';

const eventsOf = (server, user) => server.shell('event', 'list', user, '--start', '2098-03-01');

async function firstEventOf(server, user) {
  const [{ id }] = await eventsOf(server, user);
  return server.shell('event', 'show', user, id, '--zone', 'Europe/Berlin');
}

/** How many busy times of the user a colleague sees. */
async function busyTimes(server) {
  const [{ busy }] = await server.shell('event', 'busy', BOB, USER, '--start', '2098-03-01');
  return busy.length;
}

mailStory('an event is private, free and has a meeting link, also for a colleague and in CalDAV', async (tab, server) => {
  await server.addAccount(BOB);
  await server.shell('collection', 'share', USER, 'Calendar', BOB, 'write');
  await tab.start(`${MARCH}&show=week`);
  tab.expectFailed(/status of 422/);

  await tab.press('c');
  await tab.submit({ Title: 'Doctor', Visibility: 'Private', 'Show as': 'Free', 'Meeting link': 'meet.example/doctor' });
  await tab.see('Enter a link that begins with https://');
  await tab.check();
  await tab.submit({ 'Meeting link': 'https://meet.example/doctor?a=1,2' });
  await open(tab, 'Doctor');
  assert.equal(await tab.panel.getByRole('link', { name: 'Join the meeting' }).getAttribute('href'), 'https://meet.example/doctor?a=1,2');
  assert.deepEqual([await tab.fact('Show as').textContent(), await tab.fact('Visibility').textContent()], ['Free', 'Private']);

  const stored = (await dav(server, 'GET', '')).split('\r\n');
  for (const line of ['CLASS:PRIVATE', 'TRANSP:TRANSPARENT', 'CONFERENCE;VALUE=URI:https://meet.example/doctor?a=1,2', 'TRIGGER:-PT10M']) assert(stored.includes(line), line);
  const hidden = await firstEventOf(server, BOB);
  assert.equal(hidden.title, 'Private');
  assert.doesNotMatch(JSON.stringify(hidden), /doctor/i);
  assert.equal(await busyTimes(server), 0);

  await tab.act('Edit', { Visibility: 'Normal', 'Show as': 'Busy', 'Meeting link': '' });
  const { title, conference } = await firstEventOf(server, BOB);
  assert.deepEqual([title, conference, await busyTimes(server)], ['Doctor', null, 1]);
}, BERLIN);

mailStory('an invitation is made free and private, answered with a proposal, and duplicated without its guests', async (tab, server) => {
  await server.addAccount(BOB);
  await add(server, BOB, 'Lunch', '2098-03-05T12:00', '--attendees', USER, '--conference', 'https://meet.example/lunch');
  await tab.start(`${MARCH}&show=week`);

  await open(tab, 'Lunch');
  await tab.act('Reminder and visibility', { 'Show as': 'Free', Visibility: 'Private' });
  const ofUser = await firstEventOf(server, USER);
  const ofBob = await firstEventOf(server, BOB);
  assert.deepEqual([ofUser.show_as, ofUser.visibility, ofBob.show_as, ofBob.visibility], ['free', 'private', 'busy', 'public']);

  await tab.act('Add a note or propose a time', { 'Propose another time': true, Start: '2098-03-05T13:00', Note: 'A little later?' });
  await tab.see(/Proposed: .*13:00.*14:00/, tab.fact('Your answer'));
  await tab.check();
  const { comment, proposal } = await until(async () => (await firstEventOf(server, BOB)).attendees.find((attendee) => attendee.proposal));
  assert.deepEqual([comment, Date.parse(proposal.start)], ['A little later?', Date.parse('2098-03-05T13:00+01:00')]);

  await tab.act('Duplicate', { Start: '2098-03-04T12:00' });
  await stores(server, USER, '04T12:00-13:00', '05T12:00-13:00');
  const copy = await firstEventOf(server, USER);
  assert.deepEqual([copy.title, copy.conference, copy.visibility, copy.organizer, copy.attendees], ['Lunch', 'https://meet.example/lunch', 'private', null, []]);
}, BERLIN);

mailStory('an instance of a series is duplicated as one event, with the guests of its organizer', async (tab, server) => {
  await server.addAccount(BOB);
  await add(server, USER, 'Standup', '2098-03-03T09:00', '--repeat', 'FREQ=WEEKLY;COUNT=2', '--attendees', BOB);
  await tab.start(`${MARCH}&show=week`);

  await open(tab, 'Standup');
  await tab.act('Duplicate', { Start: '2098-03-06T09:00' });
  await stores(server, BOB, '03T09:00-10:00', '06T09:00-10:00', '10T09:00-10:00');
}, BERLIN);

mailStory('moving or resizing a meeting asks before it mails the guests', async (tab, server) => {
  await server.addAccount(BOB);
  await add(server, USER, 'Review', '2098-03-03T09:00', '--attendees', BOB);
  await stores(server, BOB, '03T09:00-10:00');
  const bob = await jmapClient(server, BOB);
  await tab.start(`${MARCH}&show=week`);
  await entry(tab, 'Review').waitFor();

  await drag(tab, await point(tab, 0, 9.4), await point(tab, 1, 11.4));
  await tab.see(/4 March 2098.*11:00.*12:00.*The attendees get an update/, tab.dialog);
  await tab.check();
  await tab.press('Escape');
  await shows(tab, '09:00–10:00 Review');

  await drag(tab, await point(tab, 0, 9.95), await point(tab, 0, 10.95));
  await tab.see(/09:00.*11:00/, tab.dialog);
  await tab.click('Cancel');
  await shows(tab, '09:00–10:00 Review');

  // An answer that arrives while the question is open is no conflict.
  await drag(tab, await point(tab, 0, 9.4), await point(tab, 2, 13.4));
  await tab.dialog.waitFor();
  await server.shell('event', 'answer', BOB, (await firstEventOf(server, BOB)).id, 'accepted', '--comment', 'Gladly');
  await until(async () => (await firstEventOf(server, USER)).attendees[0].answer === 'accepted');
  await tab.click('Save and send');
  await stores(server, BOB, '05T13:00-14:00');
  assert.equal((await bob.call('Email/query', { filter: { from: USER } })).ids.length, 2, 'the invitation and one update');
}, BERLIN);

mailStory('each way of closing a changed event asks first', async (tab, server) => {
  const { page } = tab;
  const question = page.getByRole('alertdialog', { name: 'Discard your changes?' });
  const title = tab.dialog.getByLabel('Title');
  await tab.start(`${MARCH}&show=week`);

  // What was typed and taken back is no change.
  await tab.click('Add event…');
  await title.fill('O');
  await title.fill('');
  await tab.press('Escape');
  await tab.dialog.waitFor({ state: 'detached' });

  await tab.click('Add event…');
  await title.fill('Oak');
  for (let round = 0; round < 3; round++) {
    await tab.press('Escape');
    await question.waitFor();
    await tab.press('Escape');
    await question.waitFor({ state: 'detached' });
  }
  await title.and(page.locator(':focus')).waitFor();

  // The Back button of Android: a request that the page can refuse, and one that it cannot.
  await tab.dialog.evaluate((dialog) => dialog.requestClose());
  await tab.click('Keep editing');
  await tab.dialog.evaluate((dialog) => (dialog.dispatchEvent(new Event('cancel')), dialog.close()));
  await tab.click('Keep editing');

  const leaving = page.waitForEvent('dialog');
  await page.evaluate(() => void setTimeout(() => location.reload()));
  assert.equal((await leaving).type(), 'beforeunload');
  await (await leaving).dismiss();

  // A login in between takes the form out of the page.
  tab.expectFailed(/status of 401/);
  await page.context().clearCookies();
  await page.evaluate(() => dispatchEvent(new Event('online')));
  await tab.see('Your session has ended.');
  await tab.submit({ Password: PASSWORD });
  assert.equal(await title.inputValue(), 'Oak');

  await tab.click('Cancel');
  await question.waitFor();
  await tab.check();
  await tab.click('Discard');
  await tab.dialog.waitFor({ state: 'detached' });
  assert.deepEqual(await eventsOf(server, USER), []);
}, { ...PHONE, ...BERLIN });

mailStory('the server learns the language and the zone, and the default reminder can be turned off', async (tab) => {
  await tab.start('/settings');
  await preferenceIs(tab, 'timeZone', 'Europe/Berlin');
  await preferenceIs(tab, 'shownLocale', 'en-GB');

  await tab.page.getByLabel('Default reminder').selectOption('None');
  await preferenceIs(tab, 'defaultReminder', false);
  await tab.page.goto(MARCH);
  await tab.click('Add event…');
  assert.equal(await tab.dialog.getByLabel('Reminder').inputValue(), '');
}, BERLIN);

mailStory('calendars differ in colour, and another one becomes the default', async (tab, server) => {
  await server.addAccount(BOB);
  for (const user of [USER, BOB]) await server.shell('collection', 'add', user, 'calendar', 'Work');
  for (const name of ['Calendar', 'Work']) await server.shell('collection', 'share', BOB, name, USER, 'read');
  await tab.start(`${MARCH}&show=week&id=collections`);

  const colours = () => tab.page.locator('label.shown').evaluateAll((all) => all.map((label) => label.style.getPropertyValue('--colour')));
  const before = await colours();
  await tab.act('Add calendar', { Name: 'Club' });
  await tab.page.getByRole('checkbox', { name: 'Club' }).waitFor();
  const after = await colours();
  assert.equal(new Set(after).size, 6, 'five calendars and the birthdays');
  assert.deepEqual(after.toSpliced(2, 1), before, 'the others keep their colours');

  const club = tab.page.getByRole('region', { name: 'Club' });
  await tab.click('Make default', club);
  await tab.see('This is your default calendar.', club);
  await tab.check();
  await tab.act('Add event', { Title: 'Regatta' });
  await add(server, BOB, 'Lunch', '2098-03-05T12:00', '--attendees', USER);
  await tab.see('2 events', club);
}, BERLIN);
