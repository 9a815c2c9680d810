// The editor: formats, images, tables, directions, the quoted original, and what it does with hostile HTML.
import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { startBeacon } from '../beacon.mjs';
import { PHONE } from '../browser.mjs';
import { multipart, part, png } from '../messages.mjs';
import { until } from '../server.mjs';
import { mailStory, paste, USER } from '../webmail.mjs';

const CORPUS = new URL('../../corpora/html/', import.meta.url);
const ARABIC = 'هذا عرض شركة Acme للسنة القادمة.';
const PRICES = '<table><tr><th>Item<th>Q1<th>Q2<tr><td>Travel<td><td>300<tr><td colspan=2>Sum<td>300</table>';
const NEW_MESSAGE = `/mail?mailto=${encodeURIComponent(`mailto:${USER}?subject=Prices`)}`;

/** Opens a message of so many HTML parts. */
async function read(mail, subject, ...htmls) {
  const parts = htmls.map((html) => part('text/html; charset=utf-8', html));
  const rest = parts.length > 1 ? multipart('mixed', ...parts) : parts[0];
  await mail.add([{ raw: `From: jonas@post.example\r\nTo: ${USER}\r\nSubject: ${subject}\r\n${rest}\r\n` }]);
  await mail.start();
  await mail.read(subject);
}

/** Saves the open draft, and returns its text and its HTML as the server has them, once that HTML has `word`. */
async function saved(mail, word) {
  await mail.editor.press('Control+s');
  return until(async () => {
    const { ids } = await mail.jmap('Email/query', { filter: { inMailbox: await mail.folderId('drafts') } });
    const [email] = (await mail.jmap('Email/get', { ids, fetchAllBodyValues: true })).list;
    const html = email?.bodyValues[email.htmlBody[0].partId].value;
    return html?.includes(word) && { text: email.bodyValues[email.textBody[0].partId].value, html };
  });
}

mailStory('right-to-left text is shown and sent in its direction', async (mail) => {
  await read(mail, 'Offer', `<div>${ARABIC}</div>`);
  const gapAtTheRight = await mail.page.locator('iframe.html-mail').contentFrame().getByText('Acme').evaluate((node) => {
    const text = new Range();
    text.selectNodeContents(node);
    return node.getBoundingClientRect().right - text.getBoundingClientRect().right;
  });
  assert(gapAtTheRight < 1, `${gapAtTheRight}`);

  await mail.press('r');
  await mail.inEditor();
  await mail.page.keyboard.type('شكرا Jonas.\nThanks.');
  await mail.check();
  const { html } = await saved(mail, 'Thanks.');
  assert.match(html, /^<div dir="rtl">شكرا Jonas.<\/div><div>Thanks.<\/div>/);
  assert(html.includes(`<div dir="rtl"><div>${ARABIC}`), html);
});

mailStory('a quoted original keeps its styles and tables, and undo never removes it', async (mail) => {
  const styles = `<style>.pre{display:none} p{margin:0} td > .button, #a .b{color:#06c} .button{color:red;top:0} a:hover{left:0}
    @media (max-width:600px){p{margin:9px}}</style>`;
  await read(mail, 'Costs', `${styles}<span class=pre>Preheader</span><p style="margin-top:1px">Our costs:</p>${PRICES}<table><tr><td><a class=button>Pay</a></table>`);
  await mail.press('r');
  await mail.inEditor();
  await mail.page.keyboard.type('Fine.');

  const { html, text } = await saved(mail, 'Fine.');
  for (const kept of ['class="pre" style="display:none;"', '<p style="margin:0;margin-top:1px;">', 'class="button" style="color:red;top:0;color:#06c;"']) {
    assert(html.replace(/ (target|rel)="[^"]*"/g, '').includes(kept), html);
  }
  assert.doesNotMatch(html, /<style|9px/);
  assert.doesNotMatch(text, /Preheader/);
  assert.match(text, /> Item \| Q1 \| Q2\r?\n> Travel \| {2}\| 300\r?\n> Sum \| {2}\| 300\r?\n> Pay/);

  await mail.click('Show the original');
  await mail.editor.getByRole('cell', { name: 'Travel' }).waitFor();
  assert(await mail.editor.getByText('Preheader').isHidden());
  assert.equal(await mail.editor.getByText('Pay').evaluate((node) => getComputedStyle(node).color), 'rgb(0, 102, 204)');

  await mail.editor.getByText('Our costs:').click();
  await mail.press('End');
  await mail.page.keyboard.type('\nToo high.');
  await mail.check();
  assert.match((await saved(mail, 'high.')).text, /^> Our costs:\s+^Too high\.\s+^> Item \| Q1/m);

  for (let step = 0; step < 6; step++) await mail.press('Control+z');
  assert.match(await mail.editor.innerText(), /^Fine\.[^]*Our costs:\s+Item[^]*Travel[^]*Pay/);
  for (let step = 0; step < 6; step++) await mail.press('Control+y');
  assert.match(await mail.editor.innerText(), /Our costs:\s+Too high\.\s+Item/);
});

mailStory('a forward keeps the look of the original, on a phone', async (mail) => {
  await read(mail, 'News', `<style>.pre{display:none} p.MsoNormal{margin:0cm} .button{background:#06c;color:#fff;padding:8px}</style>
    <span class=pre>Preheader</span><p class=MsoNormal>One<p class=MsoNormal>Two<table width=700><tr><td><a class=button>Pay</a></table>`);
  await mail.click('Forward', mail.pane);
  const lookOf = (text, property) => mail.editor.getByText(text).evaluate((node, name) => getComputedStyle(node)[name], property);
  assert.deepEqual(
    [await lookOf('Preheader', 'display'), await lookOf('Two', 'marginTop'), await lookOf('Pay', 'backgroundColor')],
    ['none', '0px', 'rgb(0, 102, 204)'],
  );

  await mail.click('Format');
  await mail.editor.pressSequentially('Look.');
  await mail.check();
  const { html, text } = await saved(mail, 'Look.');
  assert.match(html, /class="button"[^>]* style="background:#06c/);
  assert.match(text, /^Look\.[^]*\nOne\r?\nTwo/);
}, PHONE);

mailStory('a pasted table keeps its empty cells, and a signature its logo', async (mail) => {
  const { page } = mail;
  await mail.start('/settings/mail');
  await mail.click('Edit');
  await mail.editor.focus();
  await paste(mail.editor, { image: Buffer.alloc(40_000) });
  await mail.see('an image in a signature can have 32.8 kB');
  await paste(mail.editor, { image: png(60, 20) });
  await mail.editor.getByRole('img', { name: 'image.png' }).waitFor();
  await mail.check();
  await mail.click('Save');
  await until(async () => /<img [^>]*src="data:image\/png/.test((await mail.jmap('Identity/get')).list[0].htmlSignature));

  await page.goto(NEW_MESSAGE);
  await mail.inEditor();
  await paste(mail.editor, { html: PRICES });
  const { html, text } = await saved(mail, 'Travel');
  assert.match(html.replace(/ style="[^"]*"|<br>/g, ''), /<tr><td>Travel<\/td><td><\/td><td>300<\/td><\/tr><tr><td colspan="2">Sum/);
  assert.match(text, /^Travel \| {2}\| 300\r?$/m);

  await mail.click('Send');
  const sent = await until(async () => {
    const { ids } = await mail.jmap('Email/query', { filter: { notKeyword: '$draft' } });
    return (await mail.jmap('Email/get', { ids, fetchHTMLBodyValues: true })).list[0];
  });
  assert.equal(sent.attachments[0].type, 'image/png');
  assert(sent.bodyValues[sent.htmlBody[0].partId].value.includes(`src="cid:${sent.attachments[0].cid}"`));
});

mailStory('text gets headings, colours, sizes, alignment and links', async (mail) => {
  const { keyboard } = mail.page;
  const style = async (name) => {
    await mail.click('Size, colour and alignment');
    await mail.choose(name);
    await mail.inEditor();
  };
  await mail.start(NEW_MESSAGE);
  await mail.inEditor();

  await keyboard.type('Offer');
  await style('Heading');
  await style('Centre');
  // The link is made by a timer, which at a person's pace runs before the next key.
  await keyboard.type('\nSee https://shop.example/oak ');
  await mail.editor.getByRole('link').waitFor();
  await keyboard.type('now\nUrgent');
  await keyboard.press('Shift+Home');
  await style('Red');
  await style('Large');
  await mail.click('Size, colour and alignment');
  await mail.check();
  await mail.press('Escape');

  const { html } = await saved(mail, '20px');
  assert.match(html, /^<h2[^>]*text-align: ?center[^>]*>Offer/);
  assert.match(html, /<div>See <a href="https:\/\/shop.example\/oak">https:\/\/shop.example\/oak<\/a> now/);
  const look = await mail.editor.getByText('Urgent').evaluate((node) => [getComputedStyle(node).color, getComputedStyle(node).fontSize]);
  assert.deepEqual(look, ['rgb(217, 48, 37)', '20px']);
  assert.match(html, /color: ?(#d93025|rgb\(217, 48, 37\))/);
});

mailStory('a menu formats the selection even if the browser reports that selection late', async (mail) => {
  await mail.start(NEW_MESSAGE);
  await mail.inEditor();
  await mail.page.keyboard.type('Urgent');

  await mail.editor.evaluate(() => addEventListener('selectionchange', (event) => event.stopPropagation(), true));
  await mail.press('Shift+Home');
  await mail.click('Size, colour and alignment');
  await mail.choose('Large');
  assert.match((await saved(mail, '20px')).html, /20px[^>]*>Urgent</);
});

mailStory('a pasted image is resized by its corner, and a dropped file is attached', async (mail) => {
  const { mouse } = mail.page;
  await mail.start(NEW_MESSAGE);
  await mail.inEditor();
  await paste(mail.editor, { image: png(400, 200) });
  const image = mail.editor.getByRole('img', { name: 'image.png' });
  const hasWidth = (width) => until(async () => (await image.boundingBox()).width === width);
  await hasWidth(400);

  await image.click();
  const corner = mail.editor.locator('.squire-resize-handle-se');
  await corner.hover();
  const { x, y, width } = await corner.boundingBox();
  await mouse.down();
  await mouse.move(x + width / 2 - 100, y);
  await mouse.up();
  await hasWidth(200);
  await mail.check();

  const { html } = await saved(mail, 'width="200"');
  assert.match(html, /<img [^>]*src="cid:/);
  assert.doesNotMatch(html, /squire|tabindex|blob:/);
  await mail.press('Control+z');
  await hasWidth(400);

  await mail.editor.evaluate((element) => {
    const dataTransfer = new DataTransfer();
    dataTransfer.items.add(new File(['the plan'], 'plan.txt', { type: 'text/plain' }));
    element.dispatchEvent(new DragEvent('drop', { dataTransfer, bubbles: true, cancelable: true }));
  });
  await mail.page.getByRole('link', { name: 'plan.txt' }).waitFor();
});

mailStory('hostile HTML runs nothing and loads nothing in the editor, quoted or pasted', async (mail) => {
  const beacon = await startBeacon();
  const ran = [];
  mail.page.context().on('console', (message) => message.text() === 'ran' && ran.push(message.location().url));
  const examples = readdirSync(CORPUS).flatMap((name) => readFileSync(new URL(name, CORPUS), 'utf8').replaceAll('beacon.example', beacon.host).trim().split('\n'));
  await read(mail, 'Hostile', ...examples, '<p>The end</p>');

  await mail.press('r');
  await mail.click('Show the original');
  await mail.editor.getByText('The end').waitFor({ state: 'attached' });
  await mail.inEditor();
  assert.deepEqual(mail.errors, []);
  for (const html of examples) await paste(mail.editor, { html });

  // Undo and redo parse all of it again, which is where mutations show.
  await paste(mail.editor, { html: '<a href=" java&#115;cript:x()">one</a><a href="/mail">two</a><a title=">" href="https://x/?a=1&amp;b">three</a>' });
  await mail.press('Control+z');
  await mail.press('Control+y');
  const { html } = await saved(mail, 'three');
  assert(html.includes('href="https://x/?a=1&amp;b"'));

  const active = await mail.editor.evaluate((root) => [...root.querySelectorAll('*')].filter((element) =>
    element.matches('script, style, link, meta, base, iframe, object, embed, svg, math, form, input, [src]:not([src^="data:image/png"]), [href]:not([href^="http"], [href^="#"])')
    || element.getAttributeNames().some((name) => name.startsWith('on'))).map(({ outerHTML }) => outerHTML));
  assert.deepEqual([active, ran, beacon.connections], [[], [], 0]);

  // Chromium reports these already while the cleaner parses what was pasted, in a document of its own.
  mail.errors = mail.errors.filter((error) => !/inline event handler|script-src-attr|base-uri|media-src/.test(error));
});
