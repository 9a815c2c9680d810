// A day across mail, calendar, contacts and files, while other clients change the same data. It also runs in Firefox.
import assert from 'node:assert/strict';
import { activate, FIREFOX, PHONE } from '../browser.mjs';
import { dav } from '../dav.mjs';
import { file, multipart, part } from '../messages.mjs';
import { until } from '../server.mjs';
import { jmapClient, mailStory, USER } from '../webmail.mjs';

const JONAS = 'jonas@localhost';

/** The browser's clock begins at noon of this day, whenever the story runs. */
const DAY = '2036-03-12';
const timezoneId = 'Europe/Berlin';

const visit = (mail, name) => activate(mail.page.getByRole('navigation', { name: 'Pages' }).getByRole('link', { name }));

async function readAndAnswer(mail, server) {
  const html = part('text/html', '<p>Is <b>Tuesday</b> good for the handrail?</p>');
  const rest = multipart('mixed', html, file('handrail.txt', 'text/plain', '90 cm'));
  await server.send({ user: JONAS, to: USER, subject: 'Handrail', rest: `To: ${USER}\r\n${rest}` });
  await mail.read('Handrail');
  await mail.see('Is Tuesday good', mail.page.locator('.html-mail').contentFrame());
  await mail.check();

  await mail.click('Save to Files…');
  await mail.click('Save here', mail.dialog);
  await mail.dialog.waitFor({ state: 'detached' });

  await mail.click('Reply');
  await mail.editor.click();
  await mail.page.keyboard.type('Tuesday is fine.');
  await mail.click('Send');
  await mail.see('Message sent.');
}

async function plan(mail, server) {
  await visit(mail, 'Calendar');
  await mail.click('Add event…');
  await mail.submit({ Title: 'Fit the handrail' });
  await mail.see('Fit the handrail', mail.page.getByRole('main'));

  await server.shell('event', 'add', USER, 'Dentist', `${DAY}T17:00`, '--zone', timezoneId);
  await mail.see('Dentist');
  await mail.check();
}

async function lookUp(mail, server) {
  await visit(mail, 'Contacts');
  const card = 'BEGIN:VCARD\r\nVERSION:3.0\r\nUID:ida\r\nFN:Ida Berg\r\nN:Berg;Ida;;;\r\nORG:Handrail Works\r\nEND:VCARD\r\n';
  await dav(server, 'PUT', `/dav/contacts/${USER}/contacts/ida.vcf`, card);
  await mail.see('Ida Berg');
  await mail.check();

  await visit(mail, 'Files');
  await mail.see('handrail.txt');
  assert.equal(await dav(server, 'GET', `/dav/files/${USER}/handrail.txt`), '90 cm');
  await mail.check();
}

async function searchAll(mail, { page } = mail) {
  await mail.press('Control+k');
  await page.getByRole('combobox', { name: 'Search all' }).fill('handrail');
  const option = (text) => mail.dialog.getByRole('option').filter({ hasText: text });
  for (const text of ['Ida Berg', 'Fit the handrail', 'handrail.txt', /^(Re: )?Handrail/]) await option(text).waitFor();
  await mail.check();

  await activate(option(/^(Re: )?Handrail/));
  await mail.pane.getByRole('heading', { name: 'Handrail', level: 1 }).waitFor();
}

async function day(mail, server) {
  await server.addAccount(JONAS);
  await mail.page.clock.setSystemTime(`${DAY}T12:00:00+01:00`);
  await mail.start();
  await readAndAnswer(mail, server);
  if (await mail.list.isHidden()) await mail.click('Back to the list');

  await plan(mail, server);
  await lookUp(mail, server);
  await searchAll(mail);

  const jonas = await jmapClient(server, JONAS);
  const id = await until(async () => (await jonas.call('Email/query', { filter: { from: USER } })).ids[0]);
  const [answer] = (await jonas.call('Email/get', { ids: [id], fetchHTMLBodyValues: true })).list;
  assert.match(answer.bodyValues[answer.htmlBody[0].partId].value, /Tuesday is fine\..*<blockquote.*<b>Tuesday<\/b>/s);
}

mailStory('a day with mail, calendar, contacts and files', day, { timezoneId });

// Firefox has no emulation of a phone but its size.
mailStory('the same day on a phone', day, { timezoneId, ...(FIREFOX ? { viewport: PHONE.viewport } : PHONE) });
