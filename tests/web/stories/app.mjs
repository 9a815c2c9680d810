// What all pages of the app share: the first load, the addresses, the languages and installing it.
import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { gzipSync } from 'node:zlib';
import { PHONE } from '../browser.mjs';
import { fillMailbox } from '../mail-sample.mjs';
import { PASSWORD } from '../server.mjs';
import { mailStory, USER } from '../webmail.mjs';

const MAX_FIRST_SCRIPTS = 150_000;
const LANGUAGES = new URL('../../../ui/languages/', import.meta.url);

const catalogueOf = (tag) => JSON.parse(readFileSync(new URL(`${tag}.json`, LANGUAGES), 'utf8'));

mailStory('the first list needs only the scripts that the page names, and they are within the limit', async (mail, server) => {
  const document = await (await fetch(`${server.origin}/mail`)).text();
  const named = [...document.matchAll(/"(\/assets\/[^"]+\.js)"/g)].map(([, path]) => path);
  let size = 0;
  for (const path of named) size += gzipSync(await (await fetch(server.origin + path)).arrayBuffer()).length;
  console.log(`the first screen has ${size} octets of scripts, compressed`);
  assert(size > 0 && size <= MAX_FIRST_SCRIPTS, `${size} octets`);

  await mail.add([{ subject: 'Oak' }]);
  await mail.start();
  await mail.page.route(({ pathname }) => pathname.endsWith('.js') && !named.includes(pathname), () => {});
  await mail.page.reload({ waitUntil: 'commit' });
  await mail.item('Oak').waitFor();
}, { serviceWorkers: 'block' });

mailStory('the addresses of version 1.0 work where the console is closed', async (mail, server) => {
  const { page } = mail;
  const origin = `https://127.0.0.1:${server.ports.secure}`;
  assert.equal((await fetch(`${server.origin}/queue`)).status, 403);
  await mail.start(`${origin}/calendar`);
  await mail.see('Meet with');

  const headings = { '/contacts': /contacts/i, '/tasks': 'Tasks', '/mail/settings': 'Sender addresses and signatures', '/rules': 'Rules', '/devices': 'Phones' };
  for (const [path, name] of Object.entries(headings)) {
    await page.goto(origin + path);
    await page.getByRole('heading', { name }).first().waitFor();
  }
}, {
  settings: ['web.console=["192.0.2.0/24"]', 'listeners.secure.protocol=web', 'listeners.secure.bind=127.0.0.1:0', 'listeners.secure.tls=implicit'],
  ignoreHTTPSErrors: true,
  serviceWorkers: 'block',
});

mailStory('the app can be installed', async (mail) => {
  await mail.start();
  const protocol = await mail.page.context().newCDPSession(mail.page);
  const { installabilityErrors } = await protocol.send('Page.getInstallabilityErrors');
  assert.deepEqual(installabilityErrors.filter(({ errorId }) => errorId !== 'in-incognito'), []);
});

mailStory('an administrator gets from the app to the console', async (mail, server) => {
  await server.api('PUT', `/accounts/${USER}/role`, { role: 'operator' });
  await mail.start();
  await mail.follow('Console');
  await mail.page.getByRole('heading', { name: 'Today' }).waitFor();
});

mailStory('each language can be chosen, and follows the user', async (mail) => {
  const { page } = mail;
  await mail.add([{ subject: 'Oak', at: Date.UTC(2020, 2, 9, 12) }]);
  await mail.start('/settings/general');

  for (const tag of readdirSync(LANGUAGES).filter((name) => name.endsWith('.json')).map((name) => name.replace('.json', ''))) {
    const texts = catalogueOf(tag);
    await page.locator('#preference-language').selectOption({ label: texts['@name'] });
    await page.locator(`html[lang="${tag}"]`).getByRole('heading', { name: texts['Language and formats'] }).waitFor();
  }

  await page.locator('#preference-language').selectOption({ label: 'Deutsch' });
  await page.locator('html[lang="de"] .app').waitFor();
  await page.evaluate(() => localStorage.clear());
  await page.goto('/mail');
  await mail.see('Posteingang');
  await mail.see('9. März 2020', mail.item('Oak'));
  await mail.check();
});

async function tourInArabic(mail, { page } = mail) {
  const texts = catalogueOf('ar');
  await fillMailbox(mail);
  await page.goto('/mail');
  await mail.submit({ [texts['Email address']]: USER, [texts.Password]: PASSWORD });
  await mail.item('Stair treads').waitFor();
  const { x, width } = await page.getByRole('link', { name: texts.Mail, exact: true }).boundingBox();
  assert(x + width > 0.9 * page.viewportSize().width, 'the first page is at the right');
  await mail.check();

  await mail.read('Stair treads');
  await mail.press('r');
  await mail.editor.waitFor();
  await mail.check();

  for (const path of ['/calendar', '/contacts', '/files', '/settings/general']) {
    await page.goto(path);
    await mail.check();
  }
}

mailStory('an Arabic browser gets the app from right to left', (mail) => tourInArabic(mail), { locale: 'ar-EG' });
mailStory('and so does an Arabic phone', (mail) => tourInArabic(mail), { ...PHONE, locale: 'ar-EG' });
