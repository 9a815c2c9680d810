// Connected accounts, in the app and in the console. The provider is a second server.
import assert from 'node:assert/strict';
import { CERTIFICATE, KEY, trustProvider } from '../provider.mjs';
import { DAY, PASSWORD, Server, until } from '../server.mjs';
import { story } from '../story.mjs';
import { USER, webmail } from '../webmail.mjs';

const OLD = 'old@provider.test';

function providerStory(name, run, { settings = [], ...options } = {}) {
  story(name, async (tab, server) => {
    await server.addAccount(USER);
    const provider = new Server();
    try {
      await provider.start([`tls.certificate=${CERTIFICATE}`, `tls.key=${KEY}`]);
      await provider.post('/domains', { domain: 'provider.test' });
      await provider.addAccount(OLD);
      await provider.send({ user: OLD, to: OLD, subject: 'Earlier' });
      await run(tab, server, provider);
    } finally {
      await provider.end();
    }
  }, { settings: (context) => [...trustProvider(context), ...settings], ...options });
}

providerStory('a user connects an account, gets its mail, and mends its password', async (tab, server, provider) => {
  const mail = webmail(tab);
  await mail.start('/settings/connected');
  mail.expectFailed(/422.*connected-accounts/);
  await mail.click('Connect an account…');
  for (const [address, host] of [['a@yahoo.co.uk', 'imap.mail.yahoo.com'], ['a@gmx.at', 'imap.gmx.net'], [OLD, 'imap.provider.test']]) {
    await mail.dialog.getByLabel('Address at the other provider').fill(address);
    assert.equal(await mail.dialog.getByLabel('Incoming server').inputValue(), host);
  }
  await mail.submit({
    Password: 'mistyped', Incoming: `127.0.0.1:${provider.ports.imaps}`, 'Also send': true, Outgoing: `127.0.0.1:${provider.ports.submissions}`,
  });
  await mail.see('did not accept the user name or the password', mail.dialog);
  assert.doesNotMatch(await mail.dialog.innerText(), /AUTHENTICATIONFAILED/);
  await mail.dialog.getByText('Details').click();
  await mail.see('AUTHENTICATIONFAILED', mail.dialog);
  await mail.check();
  await mail.submit({ Password: PASSWORD });
  await mail.see('Fetched: 1');
  await mail.see('Sends through');

  await mail.click('Pause');
  await mail.see(/^Paused$/);
  await provider.send({ user: OLD, to: OLD, subject: 'Meanwhile' });
  await provider.api('PUT', `/accounts/${OLD}/password`, { password: 'another long password' });
  await mail.click('Resume');
  await mail.see('Mail cannot be fetched.');
  await mail.page.getByText('Details').click();
  await mail.see('has refused a password that has worked before');
  await mail.check();
  await mail.act('Configure', { Password: 'another long password' });
  await mail.see('Fetched: 2');

  await mail.act('Disconnect');
  await mail.see('Read and answer your mail from other providers here.');
  await mail.page.goto('/mail');
  await mail.item('Meanwhile').waitFor();
  assert.deepEqual((await mail.subjects()).sort(), ['Earlier', 'Meanwhile']);
});

providerStory('a connected account that has stopped asks for its password', async (tab, server, provider) => {
  const mail = webmail(tab);
  const source = async () => (await server.shell('fetch', 'list', USER))[0];
  const { token } = await server.shell('token', 'add', 'owner', '--account', USER, '--scope', 'mail:write', '--expires', '1d');
  const request = { source: OLD, password: PASSWORD, host: `127.0.0.1:${provider.ports.imaps}/tls` };
  await server.api('POST', `/accounts/${USER}/connected-accounts`, request, token);
  await until(async () => (await source()).state === 'working');

  await provider.api('PUT', `/accounts/${OLD}/password`, { password: 'another long password' });
  for (const refusal of [2, 3, 4]) {
    await until(async () => (await source()).error?.includes(`refusal ${refusal} of 5`));
    await server.advanceClock(DAY);
  }

  await mail.start('/settings/connected');
  await mail.see('Stopped: the provider has refused the password.');
  await mail.check();
  await mail.act('Enter password', { Password: 'another long password' });
  await mail.see(/^Connected$/);
}, { settings: ['fetch.interval=1s'], movesClock: true });

providerStory('an operator connects an account for a user', async (tab, server, provider) => {
  await tab.logIn();
  await tab.page.goto(`/accounts?id=${USER}`);
  await tab.click('Show connected accounts');
  await tab.see('No mail is fetched from other providers.');

  await tab.act('Connect an account', { Address: OLD, Password: PASSWORD, Incoming: `127.0.0.1:${provider.ports.imaps}` });
  await tab.act('Configure', { 'Delete mail': '14d' });
  await tab.click('Pause');
  await tab.see(/^Paused$/);
  await tab.check();
  const [{ state, delete_after: delay }] = await server.shell('fetch', 'list', USER);
  assert.deepEqual([state, delay], ['paused', '14d']);

  await tab.act('Disconnect');
  await tab.see('No mail is fetched from other providers.');
});

providerStory('the app says what the organisation has turned off about connected accounts', async (tab, server, provider) => {
  const mail = webmail(tab);
  await mail.start('/settings/connected');
  await mail.act('Connect an account', {
    Address: OLD, Password: PASSWORD, Incoming: `127.0.0.1:${provider.ports.imaps}`, 'Also send': true, Outgoing: `127.0.0.1:${provider.ports.submissions}`,
  });
  await mail.see('Sends through');

  await server.api('PATCH', '/self-service', { provider_sending: 'off' });
  await mail.page.reload();
  await mail.see('has turned off sending through other providers');
  await mail.see('Fetched: 1');
  assert.equal(await mail.page.getByText('Sends through').count(), 0);
  await mail.act('Configure');
  assert((await server.shell('fetch', 'list', USER))[0].send_through);
  await mail.click('Connect an account…');
  await mail.dialog.getByLabel('Address at the other provider').waitFor();
  assert.equal(await mail.dialog.getByLabel('Also send').count(), 0);
  await mail.check();

  await server.api('PATCH', '/self-service', { connected_accounts: 'off' });
  await mail.page.reload();
  await mail.see('has turned off connected accounts');
  await mail.see(/^Paused$/);
  assert.equal(await mail.page.getByRole('button', { name: /^(Connect an|Configure|Resume|Pause)/ }).count(), 0);
  await mail.check();
  await mail.act('Disconnect');
});
