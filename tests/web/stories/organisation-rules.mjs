// A required second factor and the organisation's signature, for administrators and for users.
import assert from 'node:assert/strict';
import { PHONE } from '../browser.mjs';
import { USER, webmail } from '../mail-tab.mjs';
import { PASSWORD } from '../server.mjs';
import { story } from '../story.mjs';
import { totp } from '../totp.mjs';

const previewIn = (within) => within.locator('.signature-preview iframe').contentFrame();

/** Goes through the page that an overdue user gets, and returns the recovery codes. */
async function setUpFactor(tab) {
  await tab.see('Set one up to continue.');
  const shown = tab.page.locator('.factor-setup code');
  const secret = await shown.textContent();
  await tab.check();
  await tab.submit({ Code: totp(secret), 'Current password': PASSWORD });

  await tab.see('it is not shown again');
  const codes = (await shown.textContent()).split('\n');
  await tab.click('Done');
  return codes;
}

story('the app reminds of a required second factor, then opens only its setup, and moves it to a new phone', async (tab, server) => {
  await server.addAccount(USER);
  await server.shell('second-factor', 'require');
  tab.expectFailed(/status of 401/);
  await webmail(tab).start();
  await tab.see(/requires a second factor from .*20\d\d/);
  await tab.check();

  await server.shell('second-factor', 'require', '--grace', '0s');
  await tab.page.evaluate(() => dispatchEvent(new Event('online')));
  await tab.see('Set one up to continue.');
  assert(await tab.page.locator('.app').isHidden());
  await tab.page.reload();
  await tab.page.locator('.factor-setup code').waitFor();
  await tab.click('Log out');
  await tab.submit({ 'Email address': USER, Password: PASSWORD });
  const codes = await setUpFactor(tab);

  await tab.follow('Settings');
  await tab.follow('Security');
  await tab.click('Change device…');
  assert.equal(await tab.page.locator('.factor-reminder, button:has-text("Turn off")').count(), 0);
  const secret = await tab.dialog.locator('code').textContent();
  await tab.submit({ Code$: totp(secret), 'Code of the old': codes[0], 'Current password': PASSWORD });
  assert(!(await tab.secret()).includes(codes[1]));
});

story('an invited person sets up a required second factor before the first steps', async (tab, server) => {
  await server.shell('second-factor', 'require', '--grace', '0s');
  const { link } = await server.post(`/accounts/${USER}/invitation`, {});
  tab.expectFailed(/status of 401/);
  await tab.page.goto(`/account${new URL(link).hash}`);
  await tab.submit({ Password: PASSWORD, 'Repeat the password': PASSWORD });
  await setUpFactor(tab);
  await tab.see('Bring your old mail');
});

story('an administrator requires a second factor, exempts a printer, and is held to the rule too', async (tab, server) => {
  await server.addAccount('ada@localhost', 'tenant-admin');
  await server.addAccount('printer@localhost');
  tab.expectFailed(/status of 401/);
  await tab.logIn('ada@localhost');
  await tab.page.goto('/organisation');
  await tab.act('Require a second factor', { 'Grace period': '7d' });
  await tab.page.reload();
  await tab.see('Your organisation requires a second factor from');

  await tab.page.getByText('Who has no second factor').click();
  const printer = tab.page.getByRole('listitem').filter({ hasText: 'printer@' });
  await tab.see('Due on', printer);
  await tab.click('Exempt…', printer);
  await tab.submit({ 'For how long': '30d' });
  await tab.see('Exempt until', printer);
  await tab.check();

  await tab.act('Change grace period', { 'Grace period': '0s' });
  await tab.see('Set one up to continue.');
  await tab.page.goto('/account');
  await setUpFactor(tab);
  await tab.see('On: logging in here needs a code');
});

story('an administrator fills a profile, and previews a signature before saving it', async (tab, server) => {
  await server.addAccount(USER);
  tab.expectFailed(/status of 422.*signature-preview/);
  await tab.logIn();
  await tab.page.goto(`/accounts?id=${USER}`);
  await tab.act('Change profile', { 'Job title': 'R&D <lead>', Phone: '12' });
  await tab.see('R&D <lead>');
  await tab.act('Change profile', { Phone: '' });

  await tab.page.goto('/organisation');
  await tab.click('Set a template…');
  await tab.dialog.getByLabel('Preview for').fill(USER);
  await tab.dialog.getByLabel(/^Template/).fill('{titel}');
  await tab.see('{titel} is no placeholder');

  await tab.dialog.getByLabel('It is written in HTML').check();
  await tab.dialog.getByLabel(/^Template/).fill('<b>{title}</b><br>Phone: {phone}<br>{email}');
  await previewIn(tab.dialog).locator('b', { hasText: 'R&D <lead>' }).waitFor();
  await tab.check();
  await tab.submit();
  await tab.see('Replaced by this one');
  assert.equal((await server.shell('account', 'signature', USER)).signature.text, `R&D <lead>\n${USER}`);
});

story('a user adds a phone number to the organisation’s signature, and an open app follows the template', async (tab, server) => {
  await server.addAccount(USER);
  await server.api('PUT', '/signature', { template: 'Acme\nPhone: {phone}' });
  await webmail(tab).start('/settings/mail');
  await tab.act('Change your details', { Phone: '555 0100' });
  await previewIn(tab.page).getByText('Phone: 555 0100').waitFor();
  await tab.check();

  const identities = tab.page.locator('section', { hasText: 'Sender addresses and signatures' });
  await tab.click('Edit', identities);
  await tab.see('Your organisation sets the signature of this address.');
  await tab.click('Save', identities);
  await tab.see('Sender address saved.');

  await server.api('PUT', '/signature', { template: 'Acme Ltd\nPhone: {phone}', allow_own: true });
  await tab.see('Acme Ltd', identities);
  await tab.click('Edit', identities);
  await tab.editor.getByText('Acme Ltd').waitFor();
  await tab.click('Save', identities);
  await tab.see('Acme Ltd', identities);

  await server.api('PUT', '/signature', { template: 'Acme plc\nPhone: {phone}', allow_own: true });
  assert.match((await tab.jmap('Identity/get')).list[0].textSignature, /Acme plc/);
  await tab.see('Acme plc', identities);
  await tab.page.goto('/mail');
  await tab.loaded();
  await tab.page.keyboard.press('c');
  await tab.editor.getByText('Acme plc').waitFor();
  await tab.editor.getByText('Phone: 555 0100').waitFor();
});

story('a signature in HTML follows the sender of a draft, also on a phone', async (tab, server) => {
  await server.addAccount(USER);
  await server.shell('alias', 'add', 'sales@localhost', USER);
  await server.shell('account', 'profile', 'set', USER, '--mobile', '+44 7700 900123');
  const template = '<p><b>Acme</b><br>\n<a href="tel:{phone}">{phone}</a><br>\n<a href="tel:{mobile}">{mobile}</a></p><div>{title}</div>{email}';
  await server.api('PUT', '/signature', { template, html: true });
  await webmail(tab).start('/settings/mail');
  await tab.page.waitForFunction(() => document.querySelector('.signature-preview iframe')?.clientHeight > 40);

  await tab.page.goto('/mail');
  await tab.loaded();
  await tab.page.keyboard.press('c');
  await tab.editor.getByText(USER).waitFor();
  await tab.editor.pressSequentially('Hello');
  await tab.page.getByRole('combobox', { name: 'From' }).selectOption({ label: 'sales@localhost' });
  await tab.editor.getByText('sales@localhost').waitFor();
  assert.doesNotMatch(await tab.editor.innerText(), /nora@/);
}, PHONE);

story('an administrator turns off masks and connected accounts', async (tab, server) => {
  await server.addAccount(USER);
  await server.shell('mask', 'add', USER);
  await tab.logIn();
  await tab.page.goto('/organisation');
  const feature = (name) => tab.page.getByRole('listitem').filter({ hasText: new RegExp(`^${name}`) });

  await tab.click('Turn off…', feature('Masked addresses'));
  await tab.submit();
  await tab.see('can no longer send: 1');
  await tab.click('Turn off…', feature('Connected accounts'));
  await tab.submit();
  await tab.see('This needs connected accounts.', feature('Sending through'));
  await tab.check();

  await tab.page.goto(`/accounts?id=${USER}`);
  await tab.see('has turned off masked addresses');
  await tab.see('has turned off connected accounts');
  await tab.check();
});

story('the app says what a mask hides, and when masks are turned off', async (tab, server) => {
  await server.addAccount(USER);
  await webmail(tab).start('/settings/masks');
  await tab.click('Create address…');
  await tab.see('Not hidden: the domain', tab.dialog);
  await tab.check();
  await tab.submit({ Website: 'shop.example' });
  await tab.click('Done');

  await server.api('PATCH', '/self-service', { masks: 'off' });
  await tab.page.reload();
  await tab.see('has turned off masked addresses');
  await tab.click('Block');
  await tab.see('Blocked');
  assert.equal(await tab.page.locator('main').getByRole('button', { name: /^(Create address|Create API key|Write$)/ }).count(), 0);
  await tab.check();
}, PHONE);
