// Calendar, contacts, tasks and devices of an owner. The browser has a fixed zone, and the days are given.
import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { activate, PHONE } from '../browser.mjs';
import { PASSWORD, until } from '../server.mjs';
import { story } from '../story.mjs';

const [ALICE, BOB] = ['alice@localhost', 'bob@localhost'];
const BERLIN = { timezoneId: 'Europe/Berlin' };
/** Summer time begins on the 30th. */
const MARCH = '/calendar?day=2098-03-03';
const lines = (...all) => `${all.join('\r\n')}\r\n`;
const calendar = (...all) => lines('BEGIN:VCALENDAR', 'VERSION:2.0', 'PRODID:test', ...all, 'END:VCALENDAR');
const event = (uid, ...all) => ['BEGIN:VEVENT', `UID:${uid}`, 'DTSTAMP:20260101T000000Z', ...all, 'END:VEVENT'];

/** A request of another program of Alice's. */
async function dav({ origin }, method, path, body) {
  const type = path.endsWith('.vcf') ? 'text/vcard' : 'text/calendar';
  const response = await fetch(origin + path, { method, body, headers: { Authorization: `Basic ${btoa(`${ALICE}:${PASSWORD}`)}`, 'Content-Type': type } });
  assert(response.ok, `${method} ${path}: ${response.status}`);
  return response.text();
}

async function begin(tab, server, path, role) {
  await server.addAccount(ALICE, role);
  await server.addAccount(BOB);
  await tab.logIn(ALICE);
  await tab.page.goto(path);
  await tab.page.locator('[data-connection="live"]').waitFor();
  await tab.loaded();
}

const entries = (tab) => tab.page.locator('button.event');
const shows = (tab, ...texts) => until(async () => String(await entries(tab).allTextContents()) === String(texts));
const open = (tab, text, index = 0) => activate(entries(tab).filter({ hasText: text }).nth(index));

story('an owner adds a series, changes and deletes instances, and moves the rest', async (tab, server) => {
  await begin(tab, server, MARCH);
  tab.expectFailed(/status of (404|422)/);
  await server.shell('event', 'add', BOB, 'Dentist', '2098-03-10T08:30Z');
  await tab.click('Add event…');
  await tab.dialog.getByLabel('Start').fill('2098-03-10T09:00');
  await tab.dialog.getByLabel('Attendees').fill(BOB);
  await tab.see(`${BOB} is busy then. Booked: 09:30–10:30.`);
  await tab.submit({ Title: 'Planning', Repeat: 'Every week', Until: '2098-03-01' });
  await tab.see('Expected a day that is not before the start.');
  await tab.check();
  await tab.submit({ Until: '2098-03-31' });
  await shows(tab, ...Array(4).fill('09:00 Planning'));

  await open(tab, 'Planning', 1);
  await tab.act('Edit this event', { Title: 'Review', Start: '2098-03-18T14:00' });
  await tab.see('Tuesday 18 March 2098, 14:00 to 15:00');
  await shows(tab, '09:00 Planning', '14:00 Review', '09:00 Planning', '09:00 Planning');
  await tab.check();
  await open(tab, 'Planning', 1);
  await tab.see('24 March', tab.panel);
  await tab.act('Delete');
  await shows(tab, '09:00 Planning', '14:00 Review', '09:00 Planning');
  await open(tab, 'Planning');
  await tab.act('Edit series', { Start: '2098-03-10T11:00' });
  await shows(tab, '11:00 Planning', '14:00 Review', '11:00 Planning');
  const ofBob = async () => (await server.shell('event', 'list', BOB, '--start', '2098-03-11')).map(({ start }) => start.slice(5, 16));
  await until(async () => String(await ofBob()) === '03-18T13:00,03-31T09:00');
  await entries(tab).first().press('Enter');
  await tab.see('Every week until 31 March 2098', tab.panel.and(tab.page.locator(':focus')));
  await tab.page.keyboard.press('Escape');
  await tab.page.locator('button.event:focus').waitFor();
  for (const view of ['Week', 'Agenda']) await tab.click(view).then(() => tab.check());
}, BERLIN);

story('changes of other programs appear, and keep what only they know', async (tab, server) => {
  // The session of an administrator gets the events of its own calendars, too.
  await begin(tab, server, `${MARCH}&show=week`, 'tenant-admin');
  tab.expectFailed(/status of 412/);
  const path = `/dav/calendars/${ALICE}/calendar/call.ics`;
  const kept = ['DTSTART;TZID=America/New_York:20980304T090000', 'DURATION:PT45M', 'X-COLOUR;X-WHY=mine:red'];
  await dav(server, 'PUT', path, calendar(...event('call', 'SUMMARY:Call', ...kept)));
  await open(tab, '15:00 Call');
  await tab.click('Edit…');
  await dav(server, 'PUT', path, calendar(...event('call', 'SUMMARY:Long call', ...kept)));
  await tab.submit({ Location: 'Room 2' });
  await tab.see('It was changed in the meantime');
  await tab.click('Cancel');
  await tab.see('Long call', tab.panel);
  await tab.act('Edit', { Location: 'Room 2' });
  assert((await dav(server, 'GET', path)).includes(lines('SUMMARY:Long call', ...kept, 'LOCATION:Room 2')));

  await server.shell('event', 'add', BOB, 'Lunch', '2098-03-05T11:00Z', '--attendees', ALICE);
  await tab.see('1 invitation waits for your answer.');
  await open(tab, 'Lunch');
  await tab.click('Accept');
  const [{ id }] = await server.shell('event', 'list', BOB, '--start', '2098-03-05');
  await until(async () => (await server.shell('event', 'show', BOB, id)).attendees[0].answer === 'accepted');
  await tab.check();
}, BERLIN);

story('a calendar is added, filled from a file, shared, published and exported', async (tab, server) => {
  await begin(tab, server, `${MARCH}&id=collections`);
  tab.expectFailed(/status of 409/);
  await tab.act('Add calendar', { Name: 'Club', Colour: 'Purple' });
  const club = tab.page.getByRole('region', { name: 'Club' });
  const file = calendar(...event('a', 'SUMMARY:Regatta', 'DTSTART;VALUE=DATE:20980308', 'DTEND;VALUE=DATE:20980310'), ...event('b', 'SUMMARY:Broken', 'DTSTART:soon'));
  await tab.click('Import…', club);
  await tab.submit({ File: { name: 'club.ics', mimeType: 'text/calendar', buffer: Buffer.from(file) } });
  await tab.see('“Broken”: ', tab.dialog);
  await tab.check();
  await tab.click('Done');
  await shows(tab, 'Regatta', 'Regatta');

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

story('contacts, tasks, devices and the calendar work on a phone', async (tab, server) => {
  await begin(tab, server, '/contacts');
  const path = `/dav/contacts/${ALICE}/contacts/mia.vcf`;
  const card = (number) => lines('BEGIN:VCARD', 'VERSION:3.0', 'UID:mia', 'FN:Mia Keller', 'N:Keller;Mia;;;', `item1.TEL;TYPE=CELL:${number}`, 'item1.X-ABLABEL:Boat', 'END:VCARD');
  await dav(server, 'PUT', path, card('+49 170 1'));
  await tab.act('Add contact', { 'Last name': 'Brandt', Email: 'l.brandt@architects.example' });
  await tab.see('2 contacts.');
  await tab.page.getByRole('searchbox').fill('kell mia');
  await tab.see('1 contact found.');
  await tab.select('Mia Keller');
  await tab.act('Edit', { Phone: '+49 170 2' });
  await tab.see('+49 170 2', tab.panel);
  assert.equal(await dav(server, 'GET', path), card('+49 170 2'));
  await tab.check();

  await tab.visit('Tasks');
  await tab.act('Add task', { Title: 'Order oak', Due: '2001-02-03' });
  await tab.see('1 task is open, 1 overdue.');
  await tab.check();
  await tab.page.getByRole('checkbox', { name: 'Order oak' }).click();
  await tab.see('No open tasks');
  await tab.click('Done');
  await tab.see('Due 3 February 2001');

  await server.shell('event', 'add', ALICE, 'A meeting with a long title', '2098-03-04T22:30Z');
  for (const view of ['month', 'week', 'agenda']) {
    await tab.page.goto(`${MARCH}&show=${view}`);
    await shows(tab, '23:30 A meeting with a long title' + (view === 'agenda' ? ' ' : ''), 'until 00:30 A meeting with a long title' + (view === 'agenda' ? ' ' : ''));
    await tab.check();
  }
  await tab.click('Add event…');
  await tab.check();
  await tab.click('Cancel');

  // FolderSync with the key 0.
  const body = Buffer.from('03016a00000756520330000101', 'hex');
  const headers = { Authorization: `Basic ${btoa(`${ALICE}:${PASSWORD}`)}`, 'MS-ASProtocolVersion': '16.1', 'Content-Type': 'application/vnd.ms-sync.wbxml' };
  await fetch(`${server.origin}/Microsoft-Server-ActiveSync?Cmd=FolderSync&User=${ALICE}&DeviceId=A1&DeviceType=iPhone`, { method: 'POST', headers, body });
  await tab.visit('Devices');
  await tab.click('Block');
  await tab.see('Blocked');
  await tab.check();
  await tab.act('Remove');
  await tab.see('None. To add a phone');
}, { ...PHONE, ...BERLIN });
