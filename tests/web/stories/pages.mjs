// What holds for all pages: accessibility in light and dark, phones, the keyboard, long lists, and few round trips.
import assert from 'node:assert/strict';
import { PHONE } from '../browser.mjs';
import { fill, OPERATOR, TOUR } from '../sample.mjs';
import { brokenServer, until } from '../server.mjs';
import { story } from '../story.mjs';

for (const [device, options] of [['a desktop', {}], ['a phone', PHONE]]) {
  story(`every page passes the checks on ${device}`, async (tab, server) => {
    await fill(server);
    await tab.logIn(OPERATOR);
    assert.deepEqual(await tab.pages(), [...Object.keys(TOUR), 'API']);
    for (const [name, row] of Object.entries(TOUR)) {
      await tab.visit(name);
      // Otherwise the table is checked beside its panel.
      if (!row || name === 'Messages' || options.isMobile) await tab.check();
      if (row) await tab.select(row).then(() => tab.check());
      // The command at the end of the page must work.
      if (!options.isMobile) await server.shell(...(await tab.page.locator('.shell code').textContent()).split(' ').slice(1));
    }
    await tab.page.goto('/api/v1/docs?q=post+/aliases');
    await tab.page.locator('summary', { hasText: 'add-members' }).first().click();
    await tab.see(`--json '{"targets":["TARGETS"]}'`);
    await tab.check();
  }, { ...options, settings: async () => [`routes."*".port=${await brokenServer()}`] });
}

story('a long list is read in pages, shows a window of rows, and keeps the focus', async (tab, server) => {
  const { keyboard } = tab.page;
  const add = (name) => server.post('/aliases', { address: `${name}@localhost`, targets: ['postmaster@localhost'] });
  for (let tens = 10; tens < 25; tens++) await Promise.all([...'0123456789'].map((digit) => add(`z${tens}${digit}`)));
  await tab.logIn();
  await tab.visit('Aliases');
  await tab.see('More than 100 aliases');
  const current = () => tab.page.evaluate(() => document.activeElement.ariaActiveDescendantElement?.cells[0].textContent);
  await tab.page.getByRole('grid').focus();
  await until(async () => (await keyboard.press('End'), (await current()) === 'z249@localhost'));
  assert((await tab.page.getByRole('row').count()) < 60);

  await add('z2485');
  await tab.row('z2485@').waitFor();
  assert.equal(await current(), 'z249@localhost');
  await keyboard.press('Enter');
  await tab.see('z249@localhost', tab.panel.and(tab.page.locator(':focus')));
  await keyboard.press('Escape');
  await until(async () => (await current()) === 'z249@localhost');

  // A page that was out of sight during a change is read again when it comes back.
  await add('z1005');
  await keyboard.press('Home');
  await tab.row('z1005@').waitFor();
  await keyboard.type('/z207');
  await tab.see('1 alias found.');
});

story('the first page names all its modules in its HTML', async (tab) => {
  const scripts = new Set();
  tab.page.on('request', (request) => request.url().endsWith('.js') && scripts.add(request.url()));
  await tab.logIn();
  const named = await tab.page.locator('script, [rel="modulepreload"]').evaluateAll((all) => all.map((it) => it.src ?? it.href));
  assert.deepEqual(scripts, new Set(named));
});
