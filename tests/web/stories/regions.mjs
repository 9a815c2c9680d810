// Dates, hours and weeks follow the region of the browser, or the chosen one, in every language.
import assert from 'node:assert/strict';
import { Tab } from '../browser.mjs';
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
