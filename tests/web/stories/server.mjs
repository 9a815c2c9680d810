// Supervision, the store and the command palette.
import assert from 'node:assert/strict';
import { brokenServer, until } from '../server.mjs';
import { story } from '../story.mjs';

story('restart an actor, and see a crash as it happens', async (tab, server) => {
  const started = async () => (await server.get('/actors/%2Fstore%2Fsweeper')).since;
  const before = await started();
  await tab.logIn();
  await tab.visit('Supervision');
  await tab.page.getByRole('treegrid').press('ArrowLeft');
  await tab.row('sweeper').waitFor({ state: 'detached' });
  await tab.page.keyboard.press('ArrowRight');
  await tab.select('sweeper');
  await tab.act('Restart', { Reason: 'a test' });
  await until(async () => (await started()) > before);
  await tab.see(/^1$/, tab.fact('Restarts'));
  await tab.act('Suspend');
  await tab.see('Suspended', tab.row('sweeper'));
  await tab.click('Resume');

  await tab.click('Problems');
  await tab.row('indexer').waitFor({ state: 'detached' });
  await server.post('/actors/%2Fstore%2Findexer/kill');
  await tab.row('indexer').getByRole('img', { name: '1 restart' }).waitFor();
  await tab.click('Crashes');
  await tab.select('/store/indexer');
  await tab.check();
});

story('check and back up the store; the figures stay when the server is gone', async (tab, server) => {
  await tab.logIn();
  await tab.visit('Store');
  await tab.click('Check the store');
  await tab.see(/Last job: Check of the store/);
  await tab.act('Back up', { Directory: `${server.directory}/backups`, 'Backups to keep': '2' });
  await tab.see(/· [\d,]+ records$/);
  tab.expectFailed(/net::ERR_/);
  await server.kill();
  await tab.see('No connection to the server.');
  await tab.see('The store uses');
  await tab.check();
});

story('the palette goes to pages, and shows a change before it makes it', async (tab, server) => {
  const { keyboard } = tab.page;
  const suspended = async () => (await server.get('/accounts/postmaster@localhost')).suspended;
  await tab.logIn();
  // No key is lost, however slow the network is.
  await tab.page.route('**/*.js', () => {});
  await keyboard.press('Control+k');
  await keyboard.type('acc sus');
  assert.equal(await tab.dialog.getByRole('combobox').inputValue(), 'acc sus');
  await tab.page.unroute('**/*.js');
  await tab.see('account suspend', tab.dialog);
  await tab.check();
  await keyboard.type('\npostmaster@localhost\n');
  await tab.see('Nothing has been changed yet.', tab.dialog);
  assert.equal(await suspended(), null);
  await keyboard.press('Enter');
  await tab.see('done: suspend', tab.dialog);
  await tab.check();
  await tab.dialog.getByRole('combobox').fill('import');
  await tab.see('account import', tab.dialog);
  await tab.see('Accounts', tab.dialog.getByRole('option', { selected: true }));
  await keyboard.press('Enter');
  await tab.see('Suspended', tab.row('postmaster@'));
});

story('a secret that cannot be read leads from Today to its page', async (tab) => {
  await tab.logIn();
  await tab.see(/The secret of oidc.client_secret cannot be read/);
  await tab.follow('Show secret');
  await tab.see('Missing', tab.row('oidc.client_secret'));
  await tab.see(/secrets.vault_url is not set/i);
  await tab.check();
}, { settings: ['oidc.client_secret=vault:secret/mail#oidc'] });

story('an edge that has not joined leads from Today to its page', async (tab, server) => {
  const port = await brokenServer();
  await server.shell('edge', 'add', '127.0.0.1', '--port', `${port}`, '--listener', 'mx', '--valid', '1s');
  await until(async () => (await server.shell('edge', 'list'))[0].state === 'expired');
  await tab.logIn();
  await tab.see(/The edge 127.0.0.1 has not joined/);
  await tab.follow('Show edge');
  await tab.see('Expired', tab.row('127.0.0.1'));
  await tab.see('angarium edge remove 127.0.0.1');
  await tab.check();
});

story('see an alert, silence it, and learn why a receiver fails', async (tab, server) => {
  await server.post('/actors/%2Fstore%2Findexer/kill');
  await until(async () => (await server.get('/alerts')).alerts.some(({ alert, state }) => alert === 'crash' && state === 'firing'));
  await until(async () => (await server.get('/alerts')).receivers[0].error);
  await tab.logIn();
  await tab.visit('Alerts');
  await tab.see(/Cannot read env:NO_SUCH_URL/);
  await tab.page.getByRole('listitem').filter({ hasText: 'There was a crash' }).getByRole('button').click();
  await tab.page.getByLabel('Reason').fill('known');
  await tab.page.keyboard.press('Enter');
  await tab.see('crash: known');
  await tab.see(/Silenced · There was a crash/);
  await tab.check();
  await tab.click('End silence');
  await tab.see(/Firing · There was a crash/);
}, { settings: ['alerts.interval=200ms', 'notify.chat.kind=slack', 'notify.chat.url=env:NO_SUCH_URL'] });

story('learn why traces are not sent', async (tab, server) => {
  await server.send({ to: 'postmaster@localhost' });
  await until(async () => (await server.get('/otlp')).state === 'failing');
  await tab.logIn();
  await tab.visit('Alerts');
  await tab.see(/otlp.headers cannot be read/i);
  await tab.check();
}, { settings: ['otlp.url=http://127.0.0.1:1/v1/traces', 'otlp.headers=env:NO_SUCH_HEADERS'] });
