// The console in other languages than English, also from right to left.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { PHONE } from '../browser.mjs';
import { fill, TOUR } from '../sample.mjs';
import { brokenServer } from '../server.mjs';
import { story } from '../story.mjs';
import { mailStory } from '../webmail.mjs';

const catalogueOf = (tag) => JSON.parse(readFileSync(new URL(`../../../ui/languages/console/${tag}.json`, import.meta.url), 'utf8'));

/** Runs in the page: the texts that are not marked as English, and are no code. */
function unmarkedTexts() {
  const leaves = [...document.querySelectorAll('body *')].filter((element) => !element.closest('[lang="en"], code'));
  return leaves.flatMap((element) => [...element.childNodes].filter((node) => node instanceof Text).map((node) => node.data.trim()));
}

/** Fails on an English text of the console that has a translation, and on a value that was not filled in. */
async function checkTexts(tab, texts) {
  await tab.loaded();
  await tab.checkContent();

  const translations = new Set(Object.values(texts));
  const isUntranslated = (text) => Object.hasOwn(texts, text) && !translations.has(text);
  const shown = await tab.page.evaluate(unmarkedTexts);
  assert.deepEqual(shown.filter((text) => isUntranslated(text) || /\{\w+[,}]/.test(text)), [], tab.page.url());
}

for (const [language, locale, direction, device] of [['de', 'de-DE', 'ltr', PHONE], ['ar', 'ar-EG', 'rtl', {}]]) {
  story(`every page of the console opens in the language ${language}`, async (tab, server) => {
    const { page } = tab;
    const texts = catalogueOf(language);
    await fill(server);
    await page.addInitScript(() => localStorage.setItem('console-pages', 'all'));
    await tab.logIn();
    await page.locator(`html[lang="${language}"][dir="${direction}"]`).waitFor();
    await page.locator('.problems p [lang="en"][dir="ltr"]').first().waitFor();
    const headlines = await page.locator('.problems h2').allTextContents();
    assert.deepEqual(headlines.filter((headline) => !Object.values(texts).includes(headline)), []);
    await tab.check();

    for (const [name, row] of Object.entries(TOUR)) {
      if (device.isMobile) await tab.click(texts.Menu);
      await page.getByRole('navigation').getByRole('link', { name: texts[name], exact: true }).click();
      await checkTexts(tab, texts);
      if (!row) continue;

      // A row of the audit log is a sentence of the server.
      await tab.select(name === 'Audit' ? row : (texts[row] ?? row));
      await page.locator('.panel, .person, .trail').waitFor();
      await checkTexts(tab, texts);
    }
  }, { ...device, locale, settings: async () => [`routes."*".port=${await brokenServer()}`] });
}

mailStory('the console takes the language that was chosen in the app, which does not load its texts', async (mail, server) => {
  const { page } = mail;
  const requests = [];
  page.on('request', (request) => requests.push(request.url()));
  await mail.start('/settings/general');
  await page.locator('#preference-language').selectOption({ label: 'Français' });
  await page.locator('html[lang="fr"] .app').waitFor();
  assert.deepEqual(requests.filter((url) => url.includes('/languages/console/')), []);

  await page.goto(await server.link());
  await mail.see(catalogueOf('fr')['Routine checks']);
});

story('the console has the same texts for the usual settings as the server, to translate them', async (tab, server) => {
  const texts = catalogueOf('de');
  const { items } = await server.get('/settings');
  assert(items.length > 0);

  const wanted = items.flatMap(({ group, title, description }) => [group, title, description]);
  assert.deepEqual(wanted.filter((text) => !Object.hasOwn(texts, text)), []);
});

story('a vacation reply that is set in Arabic keeps the zone of the browser', async (tab, server) => {
  const texts = catalogueOf('ar');
  await server.addAccount('ann@localhost');
  await tab.logIn();
  await tab.page.goto('/accounts?id=ann@localhost');

  const saving = tab.page.waitForRequest((request) => request.method() === 'PUT' && request.url().includes('/vacation'));
  await tab.click(`${texts['Set reply']}…`);
  await tab.submit({ [texts.Text]: 'Back soon.', [texts['First day']]: '2040-01-10' });
  assert.equal((await saving).postDataJSON().zone, '-0330');
}, { locale: 'ar-EG', timezoneId: 'America/St_Johns' });
