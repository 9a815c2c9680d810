// An invited person is led to importing mail, setting up a phone and giving a recovery address.
import assert from 'node:assert/strict';
import { activate, PHONE } from '../browser.mjs';
import { CERTIFICATE, KEY, trustProvider } from '../provider.mjs';
import { DAY, PASSWORD, Server, until } from '../server.mjs';
import { story } from '../story.mjs';
import { jmapClient, USER, webmail } from '../webmail.mjs';

const [IMPORT, DEVICE, RECOVERY] = ['Bring your old mail', 'Set up your phone or mail program', 'Add a recovery address'];

async function acceptInvitation(tab, server, choices = {}) {
  const { link } = await server.post(`/accounts/${USER}/invitation`, {});
  await tab.page.goto(`/account${new URL(link).hash}`);
  await tab.submit({ Password: PASSWORD, 'Repeat the password': PASSWORD, ...choices });
  return webmail(tab);
}

const step = (tab, name) => tab.page.getByRole('heading', { name }).getByRole('button');
const isOpen = (tab, name) => step(tab, name).and(tab.page.locator('[aria-expanded="true"]')).waitFor();

story('an invited person imports mail, sets up a mail program and gives a recovery address', async (tab, server) => {
  const mail = await acceptInvitation(tab, server);
  await isOpen(mail, IMPORT);
  await mail.check();

  const provider = new Server();
  try {
    await provider.start([`tls.certificate=${CERTIFICATE}`, `tls.key=${KEY}`]);
    await provider.addAccount('old@localhost');
    await (await jmapClient(provider, 'old@localhost')).add([{ subject: 'Contract', at: Date.now() - DAY }]);
    await mail.click('Import mail…');
    await mail.submit({ 'Address or user name': 'old@localhost', Password: PASSWORD, 'IMAP server': '127.0.0.1', Port: provider.ports.imaps });
    await mail.see('1', mail.fact('Imported'));
    await mail.click('Done');
  } finally {
    await provider.end();
  }
  await mail.see('Done', step(mail, IMPORT));

  await isOpen(mail, DEVICE);
  await mail.check();
  await mail.imap('NOOP');
  await mail.see('Done', step(mail, DEVICE));

  await isOpen(mail, RECOVERY);
  await mail.act('Set address', { 'Recovery address': 'nora@elsewhere.example', 'Current password': PASSWORD });
  await mail.see('Open the link that was sent to nora@elsewhere.example');
  assert.doesNotMatch(await step(mail, RECOVERY).innerText(), /Done/);
}, { settings: (context) => [...trustProvider(context), 'auth.password_reset=true'] });

story('on a phone, steps are skipped and found again, and none is offered that is turned off', async (tab, server) => {
  await server.api('PATCH', '/self-service', { connected_accounts: 'off' });
  const mail = await acceptInvitation(tab, server);
  await isOpen(mail, IMPORT);
  await mail.see('Only your administrator can reset your password.');
  assert.doesNotMatch(await mail.page.getByRole('main').innerText(), /recovery address|Keep getting/);

  await mail.click('Skip for now');
  await isOpen(mail, DEVICE);
  await mail.see('Add to Home Screen');
  await mail.check();

  // New mail is no sign of an import.
  await mail.deliver({ subject: 'Hello' });
  await mail.follow('Go to the inbox');
  await mail.item('Hello').waitFor();
  await activate(mail.page.locator('.rail').getByRole('link', { name: 'Settings' }));
  await activate(mail.page.getByRole('main').getByRole('link', { name: 'Settings' }));
  await mail.follow('Get started');
  await isOpen(mail, IMPORT);
}, { ...PHONE, userAgent: 'Mozilla/5.0 (Linux; Android 16) Chrome/150.0 Mobile Safari/537.36' });

for (const [days, choice, stays] of [[90, true, true], [90, false, false], [0, true, false]]) {
  story(`an invited person ${choice ? 'asks' : 'does not ask'} to stay logged in, where ${days} days are allowed`, async (tab, server) => {
    await server.api('PUT', '/session-policy', { remember_days: days });
    const mail = await acceptInvitation(tab, server, { 'Stay logged in': choice });
    if (choice && !stays) {
      await mail.see('Your organisation does not let devices stay logged in.');
      await mail.check();
      await mail.follow('Continue');
    }
    await isOpen(mail, IMPORT);

    const lastingCookies = (await mail.page.context().cookies()).filter(({ expires }) => expires * 1000 > Date.now() + DAY);
    assert.equal(lastingCookies.length > 0, stays);
  });
}

story('somebody who is invited to replace a forgotten password gets the inbox', async (tab, server) => {
  await server.addAccount(USER);
  await webmail(tab).imap('NOOP');
  await jmapClient(server);
  await until(async () => (await server.shell('account', 'history', USER)).filter(({ peer }) => peer).length === 2);

  const mail = await acceptInvitation(tab, server);
  await mail.see('Inbox is empty');
});

for (const allowsResets of [false, true]) {
  story(`the console's invitation ${allowsResets ? 'has no note' : 'says'} that no recovery address is asked for`, async (tab) => {
    await tab.logIn();
    await tab.visit('Accounts');
    await tab.act('Add account', { Address: USER, 'Let them choose': true });
    await tab.see('#invitation=', tab.dialog);

    const note = /will not be asked for a recovery address.*“Users reset forgotten passwords” under Settings/;
    assert.equal(note.test(await tab.dialog.innerText()), !allowsResets);
  }, { settings: [`auth.password_reset=${allowsResets}`] });
}
