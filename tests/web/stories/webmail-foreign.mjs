// Mail as Outlook, an iPhone and newsletters write it, and in other scripts: how it is shown, found and answered.
import assert from 'node:assert/strict';
import { file, multipart, part, PDF, png, tnef } from '../messages.mjs';
import { until } from '../server.mjs';
import { mailStory, USER } from '../webmail.mjs';

const HTML = 'text/html; charset=utf-8';
const TEXT = 'text/plain; charset=utf-8';
const REPLY = 'In-Reply-To: <earlier@localhost>\r\n';

const OUTLOOK = `<style>p.MsoNormal, li.MsoNormal {margin:0cm}</style><body><div class=WordSection1><p class=MsoNormal>Agreed.</p>
<div><div style="border:none;border-top:solid #E1E1E1 1.0pt"><p class=MsoNormal><b>Von:</b> Nora<br><b>Gesendet:</b> Montag<br><b>An:</b> Jonas</p></div></div>
<p class=MsoNormal>Shall we take oak?</p></div>`;

const frameOf = ({ page }) => page.locator('iframe.html-mail').last().contentFrame();

/** Adds messages, given as their subjects and what follows the usual header fields. */
const add = (mail, messages) => mail.add(Object.entries(messages).map(([subject, rest], i) => ({
  raw: `From: jonas@post.example\r\nTo: ${USER}\r\nSubject: ${subject}\r\nMessage-ID: <${i}@post.example>\r\n${rest}\r\n`,
})));

mailStory('the quotes of Outlook are folded in any language, but not in a forward', async (mail) => {
  const german = 'Gern.\n\n-----Ursprüngliche Nachricht-----\nVon: Nora\nGesendet: Montag\n\nEiche?';
  await add(mail, {
    Oak: REPLY + part(HTML, OUTLOOK),
    'AW: Holz': `In-Reply-To: <a@localhost>\r\n${part(TEXT, german)}`,
    'WG: Treppe': `In-Reply-To: <b@localhost>\r\n${part(TEXT, german)}`,
  });
  await mail.start();

  await mail.read('Oak');
  await mail.see('Show quoted text');
  assert(await frameOf(mail).getByText('Agreed.').isVisible());
  assert(await frameOf(mail).getByText('Shall we take oak?').isHidden());
  await mail.click('Show quoted text');
  await mail.see('Gesendet:', frameOf(mail));

  await mail.read('AW: Holz');
  await until(async () => (await mail.pane.locator('.plain-text').innerText()).trim() === 'Gern.');
  await mail.read('WG: Treppe');
  await mail.see('Eiche?', mail.pane);
});

mailStory('photos stay between their texts, colours stay behind theirs, and links lead to a place', async (mail) => {
  const photo = (name) => part('image/png', png(300, 100), `Content-Disposition: inline; filename=${name}`);
  const hero = '<style>.hero{background:#222 url(https://post.example/a.jpg);color:#fff}</style><div class=hero>Your code</div>';
  const far = '<div style="height:2000px"></div>';
  await add(mail, {
    Repair: multipart('mixed', part(TEXT, 'Before:'), photo('0.png'), part(TEXT, 'After:'), photo('1.png')),
    Contents: part(HTML, `${hero}<a href="#two">Jump</a>${far}<a name=two></a><h2>Chapter two</h2>${far}`),
  });
  await mail.start();

  await mail.read('Repair');
  await mail.see('After:', mail.pane);
  const shown = await mail.pane.locator('.plain-text, .placed-image').evaluateAll((nodes) => nodes.map((node) => node.alt ?? node.textContent.trim()));
  assert.deepEqual(shown, ['Before:', '0.png', 'After:', '1.png']);
  await mail.check();

  await mail.read('Contents');
  assert.equal(await frameOf(mail).getByText('Your code').evaluate((node) => getComputedStyle(node).backgroundColor), 'rgb(34, 34, 34)');
  await frameOf(mail).getByText('Jump').click();
  await until(async () => ((box) => box.y > 0 && box.y < 400)(await frameOf(mail).getByText('Chapter two').boundingBox()));
});

mailStory('files are found by name, winmail.dat is unpacked, and a ticket goes into the calendar', async (mail) => {
  const packed = tnef({ 'contract.txt': 'Signed in full.', 'plan.pdf': PDF });
  const ticket = ['BEGIN:VCALENDAR', 'VERSION:2.0', 'PRODID:rail', 'METHOD:PUBLISH', 'BEGIN:VEVENT', 'UID:trip', 'DTSTAMP:20270101T000000Z', 'DTSTART:20270105T090000Z',
    'DTEND:20270105T130000Z', 'SUMMARY:To Munich', 'LOCATION:https://rail.example/platform', 'END:VEVENT', 'END:VCALENDAR', ''].join('\r\n');
  const back = ticket.replace('UID:trip', 'UID:back').replace('To Munich', 'To Berlin');
  await add(mail, {
    Bill: multipart('mixed', part(TEXT, 'Here.'), file('Rechnung Müller.pdf', 'application/pdf', PDF)),
    Question: part(TEXT, 'Where is the Rechnung?'),
    Packed: multipart('mixed', part(TEXT, 'Here.'), file('winmail.dat', 'application/ms-tnef', packed)),
    Damaged: multipart('mixed', part(TEXT, 'Here.'), file('winmail.dat', 'application/ms-tnef', packed.subarray(0, -30))),
    Ticket: multipart('mixed', part(TEXT, 'Here.'), file('trip.ics', 'text/calendar', ticket), file('back.ics', 'text/calendar', back)),
  });
  await mail.start();

  await mail.read('Packed');
  await mail.pane.getByRole('button', { name: 'contract.txt' }).click();
  await mail.see('Signed in full.', mail.dialog);
  await mail.press('Escape');
  await mail.see('plan.pdf', mail.pane);
  await mail.read('Damaged');
  await mail.see('may be missing: they are damaged or too large');
  await mail.check();

  await mail.read('Ticket');
  await mail.pane.getByRole('link', { name: 'https://rail.example/platform' }).waitFor();
  await mail.click('Add to calendar');
  await mail.see('2 events added to');
  await mail.check();
  await mail.click('Add to calendar');
  await mail.see('This is in your calendar already.');
  assert.deepEqual((await mail.jmap('CalendarEvent/get')).list.map(({ title }) => title).sort(), ['To Berlin', 'To Munich']);

  for (const [query, subjects] of [['Rechnung Müller.pdf', 'Bill'], ['rechnung', 'Bill,Question'], ['filename:rechnung', 'Bill']]) {
    await mail.page.getByRole('combobox', { name: 'Search' }).fill(query);
    await mail.press('Enter');
    await until(async () => String((await mail.subjects()).sort()) === subjects);
  }
});
