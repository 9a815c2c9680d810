// Rules, the vacation reply and Sieve scripts of an owner.
import assert from 'node:assert/strict';
import { activate } from '../browser.mjs';
import { until } from '../server.mjs';
import { mailStory, USER } from '../webmail.mjs';

mailStory('an owner adds a rule and a vacation reply, and corrects a script', async (tab, server) => {
  const arrivesIn = async (folder, message) => {
    await server.send({ to: USER, ...message });
    await until(async () => JSON.stringify(await server.shell('mail', 'mailboxes', USER)).includes(`"${folder}"`));
  };
  tab.expectFailed(/status of 422/);
  const section = (name) => activate(tab.page.getByRole('navigation', { name: 'Settings' }).getByRole('link', { name, exact: true }));
  await tab.start('/settings/rules');
  await tab.act('Add rule', { Address: '@shop.example', Folder: 'Orders' });
  await tab.see('Always move to the folder Orders');

  await section('Mail');
  await tab.click('Set reply…');
  await tab.submit({ 'First day': '2099-07-01', 'Last day': '2099-06-14', Text: 'I am away.\nPlease ask Bob.' });
  await tab.see('The last day is before the first.');
  await tab.check();
  await tab.submit({ 'Last day': '2099-07-14' });
  await tab.see('From 1 July 2099 until 14 July 2099 · Everybody');
  await tab.act('Change reply', { 'Send it to': 'Colleagues and my contacts' });
  await tab.see('until 14 July 2099 · Colleagues and my contacts');
  await tab.act('Change reply', { Text: 'I am on leave.' });
  await tab.see('I am on leave.');
  assert.equal((await server.shell('vacation', 'show', USER)).audience, 'contacts');
  await tab.check();

  await section('Rules');
  await tab.click('For experts: mail scripts');
  await tab.act('Add script', { Name: 'work/2099' });
  const editor = tab.page.getByRole('textbox', { name: 'Script work/2099' });
  await editor.fill((await editor.inputValue()).replace('    fileinto', 'fileinto } '));
  await tab.click('Save');
  await tab.see('Line 4:');
  assert.equal(await tab.page.locator('.script-editor .error').textContent(), '4\n');
  await tab.check();
  // The cursor is at the beginning of this line, and "/" and "?" are not shortcuts here.
  await tab.page.keyboard.type('fileinto :create "Bills/Paid?"; # ');
  await tab.click('Check');
  await tab.see('The script has no errors.');
  await tab.click('Save');
  await tab.click('Activate');
  await tab.see('Active: it runs');
  await arrivesIn('Orders', { from: 'sales@shop.example', subject: 'Your invoice' });
  await arrivesIn('Bills/Paid?', { subject: 'My invoice' });

  await tab.click('Edit');
  assert.match(await editor.inputValue(), /Bills/);
  await tab.click('Discard changes');
  await tab.click('Deactivate');
  for (const [name, button, result] of [['Rules', 'Delete', 'None. A script'], ['Rules', 'Remove', 'None. A rule moves'], ['Mail', 'Turn off', 'Off.']]) {
    await section(name);
    await tab.act(button);
    await tab.see(result);
  }
});

mailStory('rules of both kinds are made with one button, and listed in the order in which they apply', async (tab) => {
  await tab.start('/settings/rules');
  await tab.click('Add rule…');
  await tab.dialog.getByLabel('Address').fill('@shop.example');
  await tab.check();
  await tab.click('More conditions and actions…');
  assert.equal(await tab.dialog.getByLabel(/^Search/).inputValue(), 'from:@shop.example');

  await tab.submit({ Search: '-form:boss', Flag: true });
  await tab.see('Correct the search.');
  await tab.see('“form:boss” was not understood');
  assert.deepEqual((await tab.jmap('SearchRule/get')).list, []);

  await tab.submit({ Search: 'to:me subject:{oak ash}' });
  await tab.see('Rule saved.');
  await tab.act('Add rule', { Address: '@shop.example', Folder: 'Orders' });
  await tab.see('the first one decides');
  assert.deepEqual(await tab.page.locator('.items b').allTextContents(), ['@shop.example', 'to:me subject:{oak ash}']);
  assert.deepEqual(await tab.page.locator('.sections h2').allTextContents(), ['Rules', 'Forwarding']);

  for (const [subject, to] of [['Teak', USER], ['Oak', 'james@localhost'], ['Ash', USER]]) {
    await tab.deliver({ subject, rest: `To: ${to}\r\n\r\nHello.` });
  }
  await tab.page.goto('/mail/flagged-mail');
  await until(async () => (await tab.subjects()).join() === 'Ash');

  await tab.page.goto('/settings/junk');
  await tab.see('Blocked and allowed senders');
});
