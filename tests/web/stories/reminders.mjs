// The bar of reminders, while other devices change the calendar.
import assert from 'node:assert/strict';
import { PHONE } from '../browser.mjs';
import { MINUTE, until } from '../server.mjs';
import { mailStory, USER } from '../webmail.mjs';

const soon = (minutes) => new Date(Date.now() + minutes * MINUTE).toISOString().slice(0, 19);
const add = (server, title) => server.shell('event', 'add', USER, title, soon(20), '--reminder', '30');
const bar = (mail) => mail.page.getByRole('log', { name: 'Reminders' });

const areOpen = (mail, ...titles) => until(async () => {
  const texts = await bar(mail).getByRole('link').allTextContents();
  return String(texts.map((text) => text.match(/“(.*)”/)[1]).sort()) === String(titles);
});

mailStory('the reminders above the mail follow what another device does to their events', async (mail, server) => {
  await add(server, 'Varnish');
  await mail.start();
  await areOpen(mail, 'Varnish');

  for (const title of ['Glue', 'Oil', 'Sand']) await add(server, title);
  await areOpen(mail, 'Glue', 'Oil', 'Sand', 'Varnish');
  await mail.click('Dismiss the reminder of “Varnish”');

  const { list } = await mail.jmap('CalendarEvent/get', { ids: null });
  const idOf = (wanted) => list.find(({ title }) => title === wanted).id;
  const change = (title, patch) => mail.jmap('CalendarEvent/set', { update: { [idOf(title)]: patch } });

  await mail.jmap('CalendarEvent/set', { destroy: [idOf('Glue')] });
  await areOpen(mail, 'Oil', 'Sand');
  await change('Oil', { start: soon(180) });
  await areOpen(mail, 'Sand');
  await change('Sand', { status: 'cancelled' });
  await areOpen(mail);

  await change('Sand', { status: 'confirmed' });
  await areOpen(mail, 'Sand');
});

mailStory('a reminder with a long title leaves the screen of a phone to the mail', async (mail, server) => {
  const title = 'Dentist in the main street, on the second floor';
  await add(server, title);
  await mail.start();
  await areOpen(mail, title);

  const { height } = await bar(mail).boundingBox();
  assert(height < PHONE.viewport.height / 12, `${height} pixels`);
  await mail.check();
}, PHONE);
