// The calendar and the tasks. The browser has a fixed zone, and the days are given.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { activate, PHONE } from '../browser.mjs';
import { add, BERLIN, BOB, calendar, dav, drag, entries, entry, event, lines, MARCH, open, point, preferenceIs, shows, stores } from '../calendar.mjs';
import { until } from '../server.mjs';
import { mailStory, USER } from '../webmail.mjs';

mailStory('a series is planned with a colleague, its instances are changed and deleted, and the rest is moved', async (tab, server) => {
  await server.addAccount(BOB);
  await add(server, BOB, 'Dentist', '2098-03-10T08:30');
  await tab.start(`${MARCH}&show=month`);
  tab.expectFailed(/status of (404|422)/);

  await tab.press('c');
  await tab.dialog.getByLabel('Start').fill('2098-03-10T08:00');
  await tab.dialog.getByLabel('Attendees').fill('bo');
  await tab.dialog.getByRole('option', { name: BOB }).click();
  await tab.see('Busy 08:30–09:30');
  await tab.click('Next time that suits everybody');
  assert.equal(await tab.dialog.getByLabel('End', { exact: true }).inputValue(), '2098-03-10T10:30');
  await tab.submit({ Title: 'Planning', Repeat: 'Every week', Until: '2098-03-01' });
  await tab.see('The last day is before the first.');
  await tab.check();
  await tab.submit({ Until: '2098-03-31' });
  await shows(tab, ...Array(4).fill('09:30 Planning'));

  await open(tab, 'Planning', 1);
  await tab.act('Edit this event', { Title: 'Review', Start: '2098-03-18T14:00' });
  await tab.see(/18 March 2098.*14:00.*15:00/);
  await shows(tab, '09:30 Planning', '14:00 Review', '09:30 Planning', '09:30 Planning');
  await tab.check();

  await open(tab, 'Planning', 1);
  await tab.see('24 March', tab.panel);
  await tab.act('Delete');
  await shows(tab, '09:30 Planning', '14:00 Review', '09:30 Planning');
  await open(tab, 'Planning');
  await tab.act('Edit series', { Start: '2098-03-10T11:00' });
  await shows(tab, '11:00 Planning', '14:00 Review', '11:00 Planning');

  const ofBob = async () => (await server.shell('event', 'list', BOB, '--start', '2098-03-11')).map(({ start }) => start.slice(5, 16));
  await until(async () => String(await ofBob()) === '03-18T13:00,03-31T09:00');

  await entries(tab).first().press('Enter');
  await tab.see('Every week until 31 March 2098', tab.panel.and(tab.page.locator(':focus')));
  await tab.press('Escape');
  await tab.page.locator('button.face:focus').waitFor();
  await tab.press('a');
  await shows(tab, '11:00–12:00 Planning', '14:00–15:00 Review', '11:00–12:00 Planning');
  await tab.check();
}, BERLIN);

mailStory('events are made, moved and resized by dragging, and go back after Undo or a failure', async (tab, server) => {
  const { page } = tab;
  await server.addAccount(BOB);
  await add(server, BOB, 'Dentist', '2098-03-07T09:00');
  await add(server, USER, 'Standup', '2098-03-03T09:00', '--repeat', 'FREQ=WEEKLY;COUNT=2');
  await tab.start(`${MARCH}&show=week`);

  await drag(tab, await point(tab, 2, 13.1), await point(tab, 2, 13.9));
  await tab.submit({ Title: 'A talk about the oak for the new staircase in the hall' });
  await stores(server, USER, '03T09:00-10:00', '05T13:00-14:00', '10T09:00-10:00');
  const box = await entry(tab, 'A talk').boundingBox();
  const time = await entry(tab, 'A talk').locator('time').boundingBox();
  assert(time.height > 10 && time.y + time.height <= box.y + box.height, 'a long title leaves room for the time');

  await drag(tab, await point(tab, 2, 13.95), await point(tab, 2, 15.45));
  await stores(server, USER, '03T09:00-10:00', '05T13:00-15:30', '10T09:00-10:00');

  await drag(tab, await point(tab, 0, 9.4), await point(tab, 1, 11.4));
  await stores(server, USER, '04T11:00-12:00', '05T13:00-15:30', '10T09:00-10:00');
  await tab.holdToast();
  assert.equal(await tab.panel.count(), 0);
  await tab.click('Undo');
  await stores(server, USER, '03T09:00-10:00', '05T13:00-15:30', '10T09:00-10:00');

  // The event is at its new place while the server has not answered.
  let fail;
  const failure = new Promise((resolve) => (fail = resolve));
  await page.route('**/api/v1/accounts/*/events/*', async (route) => (route.request().method() === 'PATCH' ? failure.then(() => route.abort()) : route.continue()));
  tab.expectFailed(/ERR_FAILED/);
  await drag(tab, await point(tab, 0, 9.4), await point(tab, 0, 10.4));
  await entry(tab, '10:00–11:00 Standup').waitFor();
  fail();
  await tab.see('The server cannot be reached.');
  await entry(tab, '09:00–10:00 Standup').waitFor();

  await page.getByLabel('Meet with').fill(`${BOB},`);
  await tab.see(`09:00–10:00 ${BOB}, Busy`);
  await tab.check();

  await page.getByLabel('Meet with').blur();
  await tab.press('n');
  await shows(tab, '09:00–10:00 Standup');
  await tab.click('Wednesday, 5 March 2098');
  await tab.press('d');
  await until(async () => (await entries(tab).count()) === 1 && (await entry(tab, 'A talk').isVisible()));
}, { ...BERLIN, serviceWorkers: 'block' });

mailStory('changes of other clients appear, and keep what only they know', async (tab, server) => {
  await server.addAccount(BOB);
  await tab.start(`${MARCH}&show=week`);
  tab.expectFailed(/status of 412/);

  const kept = ['DTSTART;TZID=America/New_York:20980304T090000', 'DURATION:PT45M', 'X-COLOUR;X-WHY=mine:red'];
  await dav(server, 'PUT', 'call.ics', calendar(...event('call', 'SUMMARY:Call', ...kept)));
  await open(tab, '15:00–15:45 Call');
  await tab.click('Edit…');
  await tab.see(/In your time zone: .*15:00/);
  await dav(server, 'PUT', 'call.ics', calendar(...event('call', 'SUMMARY:Long call', ...kept)));
  await tab.submit({ Location: 'Room 2' });
  await tab.see('changed somewhere else in the meantime');
  await tab.click('Cancel');
  await tab.click('Discard');
  await tab.see('Long call', tab.panel);
  await tab.act('Edit', { Location: 'Room 2' });
  assert((await dav(server, 'GET', 'call.ics')).includes(lines('SUMMARY:Long call', ...kept, 'LOCATION:Room 2')));

  await tab.see('Room 2', tab.panel);
  await tab.act('Edit', { 'Time zone': 'Europe/London' });
  assert.match(await dav(server, 'GET', 'call.ics'), /DTSTART;TZID=Europe\/London:20980304T090000/);

  await add(server, BOB, 'Lunch', '2098-03-05T12:00', '--attendees', USER);
  await tab.click('1 invitation waits for your answer.');
  await tab.see('No answer yet', tab.panel);
  await tab.check();
  await tab.click('Accept');
  const [{ id }] = await server.shell('event', 'list', BOB, '--start', '2098-03-05');
  await until(async () => (await server.shell('event', 'show', BOB, id)).attendees[0].answer === 'accepted');
}, BERLIN);

mailStory('a hostile event runs and loads nothing, and its meeting link is a link', async (tab, server) => {
  const markup = '<img src=/loaded onerror=alert(1)><script>alert(1)</script>';
  const texts = [`SUMMARY:${markup}`, `LOCATION:https://meet.example/room ${markup}`, `DESCRIPTION:javascript:alert(1) ${markup}`];
  await dav(server, 'PUT', 'bad.ics', calendar(...event('bad', 'DTSTART:20980303T090000Z', 'DURATION:PT2H', ...texts)));

  const harm = [];
  tab.page.on('dialog', (dialog) => harm.push(dialog.message()));
  tab.page.on('request', (request) => /\/loaded|meet\.example/.test(request.url()) && harm.push(request.url()));
  await tab.start(`${MARCH}&show=week`);

  for (const view of ['Day', 'Month', 'Agenda']) {
    await tab.click(view);
    await entry(tab, markup).waitFor();
  }
  await open(tab, markup);
  await tab.see(`javascript:alert(1) ${markup}`, tab.panel);
  assert.deepEqual(await tab.panel.getByRole('link').evaluateAll((links) => links.map(({ href }) => href)), ['https://meet.example/room']);
  assert.equal(await tab.page.locator('main :is(img, script)').count(), 0);
  assert.deepEqual(harm, []);
}, BERLIN);

mailStory('a calendar is added, filled from a file, shared, published and exported', async (tab, server) => {
  await server.addAccount(BOB);
  await tab.start(`${MARCH}&id=collections`);
  tab.expectFailed(/status of 409/);

  await tab.act('Add calendar', { Name: 'Club', Colour: 'Purple' });
  const club = tab.page.getByRole('region', { name: 'Club' });
  const file = calendar(...event('a', 'SUMMARY:Regatta', 'DTSTART;VALUE=DATE:20980308', 'DTEND;VALUE=DATE:20980310'), ...event('b', 'SUMMARY:Broken', 'DTSTART:soon'));
  await tab.click('Import…', club);
  await tab.submit({ File: { name: 'club.ics', mimeType: 'text/calendar', buffer: Buffer.from(file) } });
  await tab.dialog.getByText('Details').click();
  await tab.see('“Broken”: ', tab.dialog);
  await tab.click('Done');
  await shows(tab, 'Regatta');

  await tab.click('Share…', club);
  await tab.submit({ Address: BOB });
  await tab.see('Can read', club);
  assert.equal((await server.shell('event', 'list', BOB, '--start', '2098-03-01'))[0].title, 'Regatta');

  await tab.click('Publish…', club);
  await tab.submit();
  const link = await club.locator('code').textContent();
  assert.match(await (await fetch(link)).text(), /Regatta/);
  await tab.check();

  const [download] = await Promise.all([tab.page.waitForEvent('download'), club.getByRole('link', { name: 'Export' }).click()]);
  assert.match(await readFile(await download.path(), 'utf8'), /SUMMARY:Regatta/);
  await tab.page.getByRole('checkbox', { name: 'Club' }).uncheck();
  await shows(tab);
}, BERLIN);

mailStory('a reminder stays until it is dismissed, is shown once, and the search finds its event', async (tab, server) => {
  const soon = (minutes) => new Date(Date.now() + minutes * 60_000).toISOString().replace(/\.\d+/, '');
  await add(server, USER, 'Call the sawmill', soon(10), '--reminder', '15');
  await add(server, USER, 'Not yet', soon(40), '--reminder', '15');
  await tab.start('/mail');
  await tab.see(/^Reminder: “Call the sawmill”, [^“]*$/);
  assert.equal(await tab.page.locator('.toast').count(), 0);
  await tab.check();

  const reminders = tab.page.getByRole('log', { name: 'Reminders' }).getByRole('link');
  const areOpen = (...titles) => until(async () => String((await reminders.allTextContents()).map((text) => text.match(/“(.*)”/)[1])) === String(titles));
  await add(server, USER, 'Glue', soon(20), '--reminder', '30');
  await tab.page.reload();
  await areOpen('Glue', 'Call the sawmill');

  await tab.click('Dismiss the reminder of “Call the sawmill”');
  await add(server, USER, 'Varnish', soon(20), '--reminder', '30');
  await tab.page.reload();
  await areOpen('Varnish', 'Glue');

  await tab.press('Control+k');
  await tab.page.keyboard.type('sawmill');
  await activate(tab.dialog.getByRole('option', { name: /^Call the sawmill/ }));
  await entry(tab, 'Call the sawmill').waitFor();
}, BERLIN);

mailStory('tasks and the calendar work on a phone', async (tab, server) => {
  const { page } = tab;
  await add(server, USER, 'A meeting with a long title', '2098-03-04T23:30');
  await tab.start('/tasks');

  await tab.act('Add task', { Title: 'Order oak', Due: '2001-02-03' });
  await tab.see('1 task is open, 1 overdue.');
  await tab.check();
  await page.getByRole('checkbox', { name: 'Order oak' }).click();
  await tab.see('No open tasks');
  await tab.click('Done');
  await tab.see('Due 3 February 2001');

  await page.goto(MARCH);
  await shows(tab, 'from 23:30 A meeting with a long title', 'until 00:30 A meeting with a long title');
  await tab.check();
  for (const view of ['Week', 'Month']) {
    await tab.click(view);
    await tab.check();
  }

  // A swipe turns the page, and is no tap on a day.
  const protocol = await page.context().newCDPSession(page);
  const timestamp = Date.now() / 1000;
  const touch = (type, ...touchPoints) => protocol.send('Input.dispatchTouchEvent', { type, touchPoints, timestamp });
  await Promise.all([touch('touchStart', { x: 120, y: 400 }), touch('touchMove', { x: 300, y: 404 }), touch('touchEnd')]);
  await page.getByRole('heading', { name: 'February 2098', level: 1 }).waitFor();
  await tab.click('Later');

  await tab.click('Tasks');
  await page.getByLabel('New task').fill('Oil the bench');
  await tab.press('Enter');
  await page.getByRole('checkbox', { name: 'Oil the bench' }).waitFor();
  await tab.click('Close details');

  await tab.click('Month and calendars');
  await tab.click('Tuesday, 4 March 2098');
  await tab.click('Add event…');
  assert.equal(await tab.dialog.getByLabel('Start').inputValue(), '2098-03-04T09:00');
  await tab.dialog.getByLabel('Attendees').fill('jonas@post.example');
  await tab.see('Availability unknown');
  await tab.check();
}, { ...PHONE, ...BERLIN });

mailStory('an event of another program shows its rule in words, its links and files, and cleaned HTML', async (tab, server) => {
  const alarm = (trigger) => ['BEGIN:VALARM', 'ACTION:DISPLAY', `TRIGGER:${trigger}`, 'END:VALARM'];
  const rule = 'RRULE:FREQ=MONTHLY;BYDAY=TU;BYSETPOS=1';
  await dav(server, 'PUT', 'board.ics', calendar(...event(
    'board', 'SUMMARY:Board', 'DTSTART;TZID=Europe/Berlin:20980304T140000', 'DURATION:PT1H', rule, 'CONFERENCE:https://meet.example/board',
    'DESCRIPTION:<b>Agenda</b><ul><li>Budget</li></ul><script>document.write("ran")</script>', 'URL:https://example.org/board',
    'ATTACH;FILENAME=agenda.pdf:https://example.org/a.pdf', 'ATTACH;FILENAME=bad:javascript:alert(1)',
    `ATTACH;ENCODING=BASE64;VALUE=BINARY;X-FILENAME=notes.txt:${btoa('Notes')}`, ...alarm('-PT10M'), ...alarm('-P1D'),
  )));
  await server.shell('contact', 'add', USER, '--first-name', 'Nora', '--birthday', '2058-03-06');
  await tab.start(`${MARCH}&show=week`);

  await open(tab, 'Board');
  for (const text of ['Every month on the first Tuesday', '10 minutes before', '1 day before']) await tab.see(text, tab.panel);
  assert.deepEqual(await tab.panel.getByRole('link').allTextContents(), ['Join the meeting', 'https://example.org/board', 'agenda.pdf', 'notes.txt']);
  await until(async () => (await tab.panel.frameLocator('iframe').locator('body').last().innerText()).replace(/\s/g, '') === 'AgendaBudget');
  const [download] = await Promise.all([tab.page.waitForEvent('download'), tab.panel.getByText('notes.txt').click()]);
  assert.equal(await readFile(await download.path(), 'utf8'), 'Notes');
  await tab.check();

  await tab.click('Edit series…');
  await tab.dialog.getByLabel('Reminder 3').selectOption('1 hour before');
  assert.equal(await tab.dialog.getByLabel('Day of the month').inputValue(), 'nth');
  await tab.check();
  await tab.submit();
  await tab.see('Event saved.');
  const saved = await dav(server, 'GET', 'board.ics');
  assert(saved.includes(rule) && saved.match(/TRIGGER/g).length === 3, saved);

  await open(tab, 'Nora turns 40');
  await tab.page.waitForURL(/contacts/);
}, BERLIN);

mailStory('a series on two weekdays is split, and each deletion is undone, also for its attendee', async (tab, server) => {
  await server.addAccount(BOB);
  await tab.start('/settings');
  await preferenceIs(tab, 'defaultReminder', 10);
  await tab.page.getByLabel('Default reminder').selectOption('15 minutes before');
  await preferenceIs(tab, 'defaultReminder', 15);
  await tab.page.goto(`${MARCH}&show=month`);
  tab.expectFailed(/status of 404/);

  await tab.click('Add event…');
  await tab.dialog.getByLabel('Repeat').selectOption('Custom');
  for (const day of ['Monday', 'Tuesday', 'Thursday']) await tab.dialog.getByLabel(day).click();
  await tab.check();
  await tab.submit({ Title: 'Choir', Attendees: `${BOB},`, 'Number of events': '4' });
  await open(tab, 'Choir', 2);
  await tab.see('Every week on Tuesday and Thursday, 4 times', tab.panel);
  await tab.see('15 minutes before', tab.panel);
  await tab.act('Edit this and following', { Start: '2098-03-11T18:00' });

  const all = ['09:00 Choir', '09:00 Choir', '18:00 Choir', '18:00 Choir'];
  const ofBob = async () => (await server.shell('event', 'list', BOB, '--start', '2098-03-01')).filter(({ cancelled }) => !cancelled);
  async function bothHave(count) {
    await shows(tab, ...all.slice(0, count));
    await until(async () => (await ofBob()).length === count);
  }
  await stores(server, BOB, '04T09:00-10:00', '06T09:00-10:00', '11T18:00-19:00', '13T18:00-19:00');

  for (const [scope, left] of [['Only this event', 3], ['This and following events', 3], ['The whole series', 2]]) {
    await bothHave(4);
    await open(tab, 'Choir', 3);
    await tab.act('Delete', { 'Apply to': scope });
    await tab.holdToast();
    await bothHave(left);
    await tab.click('Undo');
  }
  await bothHave(4);
}, BERLIN);

mailStory('a subscribed calendar cannot be changed, and says when its feed fails', async (tab, server) => {
  let status = 200;
  const text = calendar('X-WR-CALNAME:Holidays', ...event('a', 'SUMMARY:Carnival', 'DTSTART;VALUE=DATE:20980304'));
  const feed = createServer((_, response) => response.writeHead(status).end(text)).unref();
  await once(feed.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${feed.address().port}/a.ics`;
  await tab.start(`${MARCH}&id=collections`);
  tab.expectFailed(/status of 409/);

  await tab.click('Subscribe…');
  await tab.submit({ Link: url });
  await tab.see('No calendar can be loaded from this link.', tab.dialog);
  await tab.dialog.getByText('Details').click();
  await tab.see('private', tab.dialog);
  await tab.check();
  await tab.click('Cancel');

  await server.shell('collection', 'subscribe', USER, url, '--private');
  status = 404;
  await tab.click('Update now');
  const holidays = tab.page.getByRole('region', { name: 'Holidays' });
  await tab.see('This calendar could not be updated.', holidays);
  await holidays.getByText('Details').click();
  await tab.see('404', holidays);
  await tab.check();
  await open(tab, 'Carnival');
  await tab.see('4 March 2098', tab.panel);
  assert.equal(await tab.panel.getByRole('button', { name: /Edit|Delete/ }).count(), 0);

  await tab.act('Duplicate');
  await shows(tab, 'Carnival', 'Carnival');
  assert.match(await dav(server, 'GET', ''), /DTSTART;VALUE=DATE:20980304/);
}, BERLIN);
