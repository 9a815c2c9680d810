// Mail as Outlook, an iPhone and newsletters write it, and in other scripts: how it is shown, found and answered.
import assert from 'node:assert/strict';
import { file, multipart, part, PDF, png, tnef } from '../messages.mjs';
import { until } from '../server.mjs';
import { mailStory, USER } from '../webmail.mjs';

const HTML = 'text/html; charset=utf-8';
const TEXT = 'text/plain; charset=utf-8';
const REPLY = 'In-Reply-To: <earlier@localhost>\r\n';
const ARABIC = 'هذا عرض شركة Acme للسنة القادمة.';

const OUTLOOK = `<style>p.MsoNormal, li.MsoNormal {margin:0cm}</style><body><div class=WordSection1><p class=MsoNormal>Agreed.</p>
<div><div style="border:none;border-top:solid #E1E1E1 1.0pt"><p class=MsoNormal><b>Von:</b> Nora<br><b>Gesendet:</b> Montag<br><b>An:</b> Jonas</p></div></div>
<p class=MsoNormal>Shall we take oak?</p></div>`;
const PRICES = '<table><tr><th>Item<th>Q1<th>Q2<tr><td>Travel<td><td>300<tr><td colspan=2>Sum<td>300</table>';

const frameOf = ({ page }) => page.locator('iframe.html-mail').last().contentFrame();
const editorOf = ({ page }) => page.getByRole('textbox', { name: 'Message', exact: true });

/** Adds messages, given as their subjects and what follows the usual header fields. */
const add = (mail, messages) => mail.add(Object.entries(messages).map(([subject, rest], i) => ({
  raw: `From: jonas@post.example\r\nTo: ${USER}\r\nSubject: ${subject}\r\nMessage-ID: <${i}@post.example>\r\n${rest}\r\n`,
})));

/** Saves the open draft, and returns its text and its HTML as the server has them. */
async function saved(mail, word) {
  await editorOf(mail).press('Control+s');
  return until(async () => {
    const { ids } = await mail.jmap('Email/query', { filter: { inMailbox: await mail.folderId('drafts'), body: word } });
    const { list: [email] } = await mail.jmap('Email/get', { ids, fetchAllBodyValues: true });
    return email && { text: email.bodyValues[email.textBody[0].partId].value, html: email.bodyValues[email.htmlBody[0].partId].value };
  });
}

const paste = (mail, content) => mail.page.evaluate(({ html, image }) => {
  const clipboardData = new DataTransfer();
  if (html) clipboardData.setData('text/html', html);
  if (image) clipboardData.items.add(new File([new Uint8Array(image)], 'logo.png', { type: 'image/png' }));
  document.activeElement.dispatchEvent(new ClipboardEvent('paste', { clipboardData, bubbles: true, cancelable: true }));
}, content);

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
  await mail.see('files may be missing here');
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

mailStory('right-to-left text is shown and sent in its direction', async (mail) => {
  await add(mail, { Offer: part(HTML, `<div>${ARABIC}</div>`) });
  await mail.start();
  await mail.read('Offer');
  const gapAtTheRight = await frameOf(mail).getByText('Acme').evaluate((node) => {
    const text = new Range();
    text.selectNodeContents(node);
    return node.getBoundingClientRect().right - text.getBoundingClientRect().right;
  });
  assert(gapAtTheRight < 1, `${gapAtTheRight}`);

  await mail.press('r');
  await mail.pane.locator('.writing:focus').waitFor();
  await mail.page.keyboard.type('شكرا Jonas.\nThanks.');
  await mail.check();
  const { html } = await saved(mail, 'Thanks');
  assert.match(html, /^<div dir="rtl">شكرا Jonas.<\/div><div>Thanks.<\/div>/);
  assert(html.includes(`<div dir="rtl"><div>${ARABIC}`), html);
});

mailStory('a quoted original keeps its styles and tables, and returns with undo', async (mail) => {
  const styles = `<style>.pre{display:none} p{margin:0} td > .button, #a .b{color:#06c} .button{color:red;top:0} a:hover{left:0}
    @media (max-width:600px){p{margin:9px}}</style>`;
  await add(mail, { Costs: part(HTML, `${styles}<span class=pre>Preheader</span><p style="margin-top:1px">Our costs:</p>${PRICES}<table><tr><td><a class=button>Pay</a></table>`) });
  await mail.start();
  await mail.read('Costs');
  await mail.press('r');
  await mail.pane.locator('.writing:focus').waitFor();
  await mail.page.keyboard.type('Fine.');

  const { html, text } = await saved(mail, 'Fine');
  for (const kept of ['class="pre" style="display:none;"', '<p style="margin:0;margin-top:1px;">', 'class="button" style="color:red;top:0;color:#06c;"']) {
    assert(html.replace(/ (target|rel)="[^"]*"/g, '').includes(kept), html);
  }
  assert.doesNotMatch(html, /<style|9px/);
  assert.doesNotMatch(text, /Preheader/);
  assert.match(text, /> Item \| Q1 \| Q2\r?\n> Travel \| {2}\| 300\r?\n> Sum \| {2}\| 300\r?\n> Pay/);

  await mail.click('Edit as text');
  await editorOf(mail).getByRole('cell', { name: 'Travel' }).waitFor();
  assert.equal(await editorOf(mail).locator('table').count(), 1);
  await mail.check();
  await mail.press('Control+z');
  await mail.see('Show the original');
  assert.equal((await editorOf(mail).innerText()).trim(), 'Fine.');
  await mail.press('Control+y');
  await editorOf(mail).getByRole('cell', { name: 'Travel' }).waitFor();
  assert.equal(await mail.page.getByText('Show the original').count(), 0);
});

mailStory('a pasted table keeps its empty cells, and a signature its logo', async (mail) => {
  const { page } = mail;
  await mail.start('/mail/settings');
  await mail.click('Edit');
  await page.getByRole('textbox', { name: 'Signature' }).focus();
  await paste(mail, { image: [...Buffer.alloc(40_000)] });
  await mail.see('an image in a signature can have 32 KiB');
  await paste(mail, { image: [...png(60, 20)] });
  await page.getByRole('img', { name: 'logo.png' }).waitFor();
  await mail.check();
  await mail.click('Save');
  await until(async () => (await mail.jmap('Identity/get')).list[0].htmlSignature.includes('<img src="data:image/png'));

  await page.goto(`/mail?mailto=${encodeURIComponent(`mailto:${USER}?subject=Prices`)}`);
  await page.locator('.writing:focus').waitFor();
  await paste(mail, { html: PRICES });
  const { html, text } = await saved(mail, 'Travel');
  assert.match(html.replace(/ style="[^"]*"/g, ''), /<tr><td>Travel<\/td><td><\/td><td>300<\/td><\/tr><tr><td colspan="2">Sum/);
  assert.match(text, /^Travel \| {2}\| 300\r?$/m);

  await mail.click('Send');
  const sent = await until(async () => {
    const { ids } = await mail.jmap('Email/query', { filter: { notKeyword: '$draft' } });
    return (await mail.jmap('Email/get', { ids, fetchHTMLBodyValues: true })).list[0];
  });
  assert.equal(sent.attachments[0].type, 'image/png');
  assert(sent.bodyValues[sent.htmlBody[0].partId].value.includes(`src="cid:${sent.attachments[0].cid}"`));
});
