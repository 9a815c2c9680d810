// Hostile mail runs nothing, loads nothing and reads nothing: with both barriers, and with each alone.
// The examples are the lines of tests/corpora/html. Their scripts log "ran"; /image is the address of an ordinary remote image.
import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { startBeacon } from '../beacon.mjs';
import { file, multipart, part } from '../messages.mjs';
import { modulesIn } from '../modules.mjs';
import { until } from '../server.mjs';
import { mailStory } from '../webmail.mjs';

const CORPUS = new URL('../../corpora/html/', import.meta.url);
const SCRIPT = `<img src=x onerror="console.warn('ran')">`;

/** The examples by class, as messages with one part for each. `ran` counts the scripts that have run in any window. */
async function prepare(mail) {
  const beacon = Object.assign(await startBeacon(), { ran: 0 });
  mail.page.context().on('console', (message) => message.text() === 'ran' && beacon.ran++);
  const read = (name) => readFileSync(new URL(name, CORPUS), 'utf8').replaceAll('beacon.example', beacon.host).trim().split('\n');
  const classes = readdirSync(CORPUS).map((name) => ({ name, examples: read(name) }));
  for (const { name, examples } of classes) {
    await mail.deliver({ subject: name, rest: multipart('mixed', ...examples.map((example) => part('text/html', example))) });
  }
  await mail.start();
  for (const { name } of classes) await mail.item(name).waitFor();
  return { beacon, classes, examples: classes.flatMap(({ examples }) => examples) };
}

const framesOf = async (page) => Promise.all((await page.locator('.html-mail').elementHandles()).map((element) => element.contentFrame()));

const hasLoadedImages = () => [...(document.querySelector('section > div')?.shadowRoot.querySelectorAll('img') ?? [{}])].every(({ complete }) => complete);

/** Waits until so many frames show their mail, and returns them. */
function shown({ page }, count, isReady = hasLoadedImages) {
  return until(async () => {
    const frames = await framesOf(page);
    return frames.length === count && (await Promise.all(frames.map((frame) => frame?.evaluate(isReady).catch(() => false)))).every(Boolean) && frames;
  });
}

mailStory('hostile HTML runs nothing, loads nothing and reads nothing', async (mail) => {
  const { beacon, classes } = await prepare(mail);
  for (const { name, examples } of classes) {
    await mail.read(name);
    await mail.page.getByRole('heading', { name }).waitFor();
    const frames = await shown(mail, examples.length);
    if (name === 'requests.html') await mail.page.locator('.html-mail').nth(6).contentFrame().getByText('Link').hover();
    const reads = () => [() => parent.document, () => document.cookie, () => localStorage, () => indexedDB.open('a')].filter((read) => {
      try {
        return read() ?? true;
      } catch {
        return false;
      }
    }).map(String);
    assert.deepEqual(await frames[0].evaluate(reads), []);
    // What lies over everything does so only within its frame.
    await mail.page.getByRole('button', { name: 'More for this message' }).click({ trial: true });
  }
  assert.deepEqual([beacon.ran, beacon.connections], [0, 0]);

  // The control: on request the ordinary images load, and still nothing else.
  for (const { name, examples } of classes.filter(({ name }) => /requests|styles/.test(name))) {
    await mail.read(name);
    await mail.page.getByRole('heading', { name }).waitFor();
    await mail.see('Loading them tells the sender that you opened');
    await mail.click('Load images');
    await shown(mail, examples.length);
  }
  await until(() => beacon.requests.length);
  assert.deepEqual([beacon.ran, beacon.paths()], [0, ['/image']]);
  assert.deepEqual(beacon.requests.filter(({ headers }) => headers.cookie || headers.referer), []);
}, { settings: ['web.image_proxy=false'] });

mailStory('cleaning alone stops hostile HTML, in a page without a policy', async (mail) => {
  const { beacon, examples } = await prepare(mail);
  const { ids } = await mail.jmap('Email/query', {});
  const { list } = await mail.jmap('Email/get', { ids, properties: ['bodyValues'], fetchHTMLBodyValues: true, cleanHtml: true });
  const cleaned = list.flatMap(({ bodyValues }) => Object.values(bodyValues)).map(({ value }) => value);
  assert.equal(cleaned.length, examples.length);

  const page = await mail.page.context().browser().newPage();
  page.on('console', (message) => message.text() === 'ran' && beacon.ran++);
  await page.goto(`${beacon.origin}/page`);
  // Each as a document, and then written and parsed again, which is where mutations show.
  const open = (all) => page.evaluate(async (all) => {
    const load = (srcdoc) => new Promise((done) => document.body.append(Object.assign(document.createElement('iframe'), { srcdoc, onload: done })));
    const again = (markup) => Object.assign(document.implementation.createHTMLDocument().body, { innerHTML: markup }).innerHTML;
    await Promise.all(all.flatMap((markup) => [load(markup), load(again(markup))]));
    return [...document.querySelectorAll('iframe')].flatMap(({ contentDocument }) => [...contentDocument?.links ?? []].map(({ protocol }) => protocol));
  }, all);
  assert.deepEqual([...new Set(await open(cleaned))].sort(), ['http:', 'https:']);
  assert.deepEqual([beacon.ran, beacon.paths()], [0, ['/image', '/page']]);

  // The control: without cleaning, the examples work.
  await open(examples.filter((example) => /noscript|\/(selector|font|import|escape|poster|prefetch)\b/.test(example)));
  await until(() => beacon.ran && ['/selector', '/font', '/import', '/escape', '/poster'].every((path) => beacon.paths().includes(path)));
  await page.close();
});

mailStory('the frame alone stops hostile HTML that was not cleaned', async (mail) => {
  const { beacon, classes } = await prepare(mail);
  const box = await mail.page.evaluateHandle(() => {
    globalThis.keys = [];
    addEventListener('keydown', ({ key }) => keys.push(key));
    return document.documentElement.appendChild(document.createElement('div'));
  });
  const modules = await modulesIn(mail.page, "export { h, render } from 'preact'; export { HtmlFrame } from './mail/reader/html';");
  for (const { name, examples } of classes) {
    await modules.evaluate(({ h, render, HtmlFrame }, { box, name, examples }) => {
      render(examples.map((html) => h(HtmlFrame, { key: html, title: name, html })), box);
    }, { box, name, examples });
    // Not their content: the last example of requests.html makes the frame's script fail, so that it shows nothing.
    const frames = await shown(mail, examples.length, `document.title === '${name}'`);
    // The beacon would not notice `preconnect`, which Chromium ignores here.
    for (const frame of frames) assert.equal(await frame.locator('link, meta, iframe').count(), 0);
  }
  // Only a key that was really pressed reaches the page.
  const [first] = await framesOf(mail.page);
  await (await first.frameElement()).focus();
  await first.evaluate(() => dispatchEvent(new KeyboardEvent('keydown', { key: '#' })));
  await until(async () => (await mail.press('y'), mail.page.evaluate(() => keys.length)));
  assert.equal(await mail.page.evaluate(() => keys[0]), 'y');
  await until(() => ['img-src', 'style-src-elem', 'script-src-attr'].every((directive) => mail.errors.join().includes(`violation of ${directive}`)));
  assert.deepEqual([beacon.ran, beacon.connections], [0, 0]);
  mail.page.removeAllListeners('console').removeAllListeners('pageerror');
  mail.errors.length = 0;
}, { serviceWorkers: 'block' });

mailStory('hostile names and attachments are only shown', async (mail) => {
  const beacon = await startBeacon();
  const page = `<html xmlns="http://www.w3.org/1999/xhtml"><script>console.warn('ran')</script><img src="${beacon.origin}/attachment"/></html>`;
  const svg = `<svg xmlns="http://www.w3.org/2000/svg" width="9" height="9" onload="console.warn('ran')"><image href="${beacon.origin}/svg"/></svg>`;
  const files = [
    [`${SCRIPT}.html`, 'text/html', page], ['drawing.svg', 'image/svg+xml', svg], ['page.pdf', 'application/pdf', page], ['page.png', 'image/png', page],
    ['film', 'video/x+xml', page], ['invoice\u202efdp.exe', 'application/xhtml+xml', page], ['constructor', 'application/octet-stream', page],
  ];
  const attached = `Content-Type: message/rfc822\r\n\r\nSubject: ${SCRIPT}\r\n${part('text/html', `Inside${page}`)}`;
  const text = part('text/plain', `${SCRIPT} javascript:console.warn('ran') ${beacon.origin}/link"onclick="x`);
  const raw = `From: "<script>console.warn('ran')</script>" <a@post.example>\r\nSubject: Hostile ${SCRIPT}\r\n${multipart('mixed', text, ...files.map((one) => file(...one)), attached)}\r\n`;
  const ran = [];
  mail.page.context().on('console', (message) => message.text() === 'ran' && ran.push(message.location().url));
  await mail.add([{ raw }]);
  await mail.start();
  await mail.read('Hostile');
  await mail.see('invoicefdp.exe');
  assert.deepEqual(await mail.page.locator('.plain-text a').allTextContents(), [`${beacon.origin}/link`]);
  await mail.page.locator('.attachments button').first().click();
  for (const expected of ['pre', 'img', 'iframe, .empty', '.empty', '.empty', '.empty', '.empty', '.attached-message iframe']) {
    await mail.dialog.locator('.viewer').locator(expected).waitFor({ state: 'attached' });
    if (!expected.includes('attached')) await mail.click('Next file');
  }
  await mail.see('Inside', mail.dialog.locator('iframe').contentFrame());

  // Opened by its address, as with "Open image in new tab", a file is only saved.
  const address = await mail.page.getByRole('link', { name: 'Download drawing.svg' }).getAttribute('href');
  await Promise.all([mail.page.waitForEvent('download'), mail.page.evaluate((address) => void (location = address), address)]);
  assert.deepEqual([ran, beacon.connections], [[], 0]);
});
