// Dates, hours and weeks follow the region of the browser, or the chosen one, in every language.
import assert from 'node:assert/strict';
import { PHONE, Tab } from '../browser.mjs';
import { PASSWORD, until } from '../server.mjs';
import { mailStory, USER, webmail } from '../webmail.mjs';

const DAY_FIRST_24 = /^\d+ \p{L}+ \d{4},? \d\d:\d\d$/u;

/** The languages of a browser; the date and time in the settings; the first day of the week; and what reminder mail gets. */
const BROWSERS = [
  [['it-IT', 'it', 'en-US', 'en'], DAY_FIRST_24, 'Mon', 'en-IT'],
  [['it'], DAY_FIRST_24, 'Mon', 'en-IT'],
  [['pt-BR'], DAY_FIRST_24, 'Sun', 'en-BR'],
  [['el'], /^\d+ \w+ \d{4}, \d+:\d\d\s[ap]m$/, 'Mon', 'en-GR'],
  [['en-US'], /^\w+ \d+, \d{4}, \d+:\d\d\s[AP]M$/, 'Sun', 'en-US'],
];

const sample = (page) => page.locator('li:has(#preference-region) p').textContent();
const told = async (mail) => (await mail.jmap('Preferences/get', { ids: null })).list[0].shownLocale;

async function firstWeekday(mail) {
  await mail.page.goto('/calendar');
  return mail.page.locator('.ec-col-head').first().innerText();
}

mailStory('dates, hours and weeks follow the region of the browser', async (mail, server) => {
  for (const [languages, format, weekday, locale] of BROWSERS) {
    const tab = webmail(await Tab.open(mail.page.context().browser(), server, { locale: languages[0] }));
    try {
      await tab.page.addInitScript((value) => Object.defineProperty(navigator, 'languages', { value }), languages);
      await tab.start('/settings/general');
      assert.match(await sample(tab.page), format, languages.join());
      await until(async () => (await told(mail)) === locale);
      assert.match(await firstWeekday(tab), new RegExp(weekday, 'i'), languages.join());
      assert.deepEqual(tab.errors, []);
    } finally {
      await tab.page.close();
    }
  }
});

mailStory('every region can be chosen, and it applies in any language', async (mail) => {
  const { page } = mail;
  await page.goto('/settings/general');
  await mail.submit({ 'E-Mail-Adresse': USER, Passwort: PASSWORD });
  const regions = page.locator('#preference-region');
  await regions.waitFor();

  const names = await regions.locator('option').allTextContents();
  assert(names.length > 240 && names.includes('Italien'), names.join());
  assert.equal(new Set(names).size, names.length);

  await Promise.all([page.waitForEvent('load'), regions.selectOption({ label: 'Vereinigte Staaten' })]);
  assert.match(await sample(page), /^\d\d\.\d\d\.\d{4}, \d+:\d\d\s[AP]M$/);
  assert.match(await firstWeekday(mail), /So/i);
}, { locale: 'de-DE' });

/** Runs in the page. Returns the words that stand on more than one line. A hyphen ends a word. */
const brokenWords = (elements) => elements.flatMap(({ firstChild: text }) => [...text.data.matchAll(/\p{L}+/gu)].flatMap(({ 0: word, index }) => {
  const range = new Range();
  range.setStart(text, index);
  range.setEnd(text, index + word.length);
  return range.getClientRects().length > 1 ? [word] : [];
}));

mailStory('German settings on a phone break no word of a heading, and cut no name in the bar', async (mail) => {
  const { page } = mail;
  await page.goto('/settings/mail');
  await page.locator('[name="address"]').fill(USER);
  await page.locator('[name="password"]').fill(PASSWORD);
  await mail.press('Enter');
  await mail.see('Absenderadressen und Signaturen');

  const names = page.locator('.rail a:visible .truncate');
  const wholeNames = await names.evaluateAll((all) => all.filter((name) => name.scrollWidth <= name.clientWidth).map((name) => name.textContent));
  assert.deepEqual(wholeNames, ['E-Mail', 'Kalender', 'Kontakte', 'Dateien', 'Einstellungen']);

  for (const section of ['mail', 'masks', 'connected', 'rules', 'junk', 'security', 'devices', 'data']) {
    await page.goto(`/settings/${section}`);
    await page.locator('.section').first().waitFor();
    await mail.loaded();
    assert.deepEqual(await page.locator('.section > .heading > h2').evaluateAll(brokenWords), [], section);
    await mail.checkContent();
  }
}, { ...PHONE, locale: 'de-DE', settings: ['auth.password_reset=true'] });
