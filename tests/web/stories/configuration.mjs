// The usual settings of the server.
import assert from 'node:assert/strict';
import { story } from '../story.mjs';

const SIZE = 'smtp.max_message_size';

const item = (tab, name) => tab.page.getByRole('listitem').filter({ hasText: name });

story('change a setting after its dry run, reset it, and undo that', async (tab, server) => {
  const value = async () => (await server.get('/settings')).items.find(({ name }) => name === SIZE).value;
  await tab.logIn();
  await tab.visit('Settings');
  await tab.see('50 MiB', item(tab, SIZE));
  await tab.see('is set by --set on the command line', item(tab, 'smtp.max_recipients'));
  assert.equal(await item(tab, 'smtp.max_recipients').getByRole('button').count(), 0);
  await tab.check();

  await tab.act('Change');
  await tab.see('Nothing had to be changed.');

  tab.expectFailed(/status of 422.*\/settings\//);
  await tab.click('Change…', item(tab, SIZE));
  await tab.submit({ Value: 'much' });
  await tab.see('expected a size', tab.dialog);
  await tab.submit({ Value: '60 MB' });
  await tab.see('from 50 MiB to 60 MB', tab.dialog);
  assert.equal(await value(), '50MiB');
  await tab.check();

  await tab.submit({ Reason: 'large scans' });
  await tab.see('Changed here', item(tab, SIZE));
  assert.equal(await value(), '60MB');

  await tab.click('Reset…', item(tab, SIZE));
  await tab.see('from 60 MB to 50 MiB', tab.dialog);
  await tab.submit();
  await tab.see('“Largest message” is now 50 MiB.');
  await tab.see('50 MiB', item(tab, SIZE));

  await tab.page.getByRole('button', { name: 'Undo' }).last().click();
  await tab.see('60 MB', item(tab, SIZE));
  assert.equal(await value(), '60MB');
}, { settings: ['smtp.max_recipients=200'] });

story('the palette finds the settings by both of their names', async (tab) => {
  await tab.logIn();
  await tab.page.keyboard.press('Control+k');

  for (const word of ['setting', 'config']) {
    await tab.dialog.getByRole('combobox').fill(word);
    await tab.dialog.getByRole('option', { name: /^Settings/ }).waitFor();
  }
  await tab.page.keyboard.press('Enter');
  await tab.see('Largest message');
});
