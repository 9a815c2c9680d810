// The page of a person, the list of accounts, local times, and the sidebar of a small server.
import assert from 'node:assert/strict';
import { PHONE } from '../browser.mjs';
import { until } from '../server.mjs';
import { story } from '../story.mjs';

const [ANN, BOB, CAROL] = ['ann@localhost', 'bob@localhost', 'carol@localhost'];

const section = ({ page }, name) => page.locator('section', { has: page.getByRole('heading', { name, exact: true }) });

story('one page has everything about a person', async (tab, server) => {
  for (const address of [ANN, BOB]) await server.addAccount(address);
  await server.post('/aliases', { address: 'sales@localhost', targets: [ANN, BOB] });
  await server.post('/aliases', { address: 'boss@localhost', targets: [ANN] });
  await server.post('/groups', { address: 'desk@localhost', members: [BOB] });
  for (const address of ['team@localhost', 'board@localhost']) await server.post('/lists', { address });
  await server.shell('account', 'limit', BOB, '--size', '5', 'GB');
  await server.shell('forwarding', 'set', BOB, CAROL);

  await tab.logIn();
  await tab.page.goto(`/accounts?id=${BOB}`);
  await tab.see('of 5 GB', tab.fact('Storage'));
  await tab.act('Add alias', { Alias: 'robert@localhost' });
  await tab.see(`Mail for robert@localhost now goes to ${BOB}.`);
  await tab.act('Add to list', { Address: 'team@localhost' });
  for (const [name, links] of Object.entries({ Aliases: ['robert@localhost', 'sales@localhost'], Groups: ['desk@localhost'], 'Mailing lists': ['team@localhost'] })) {
    await tab.see(links[0], section(tab, name));
    assert.deepEqual(await section(tab, name).getByRole('link').allTextContents(), links);
  }
  await tab.check();

  await tab.click('Remove', tab.page.getByRole('listitem').filter({ hasText: 'sales@' }));
  await tab.see(`Mail for sales@localhost no longer goes to ${BOB}.`);
  assert.deepEqual((await server.get('/aliases/sales@localhost')).targets, [ANN]);

  await tab.act('Suspend');
  await tab.see(`To ${CAROL}. It is paused while the account is suspended.`);
  await tab.act('Offboard', { 'Forward new mail': ANN });
  await tab.see(`To ${ANN}. A copy stays here.`);

  // The form works for a suspended account too, and leaves no token behind.
  await tab.act('Forward', { Address: 'postmaster@localhost', 'Keep no copy': true });
  await tab.see('To postmaster@localhost. No copy stays here.');
  await server.send({ to: BOB, subject: 'Offer' });
  await until(async () => (await server.get('/accounts/postmaster@localhost')).messages === 1);
  assert.deepEqual((await server.get('/tokens')).items.map(({ name }) => name), ['provisioning']);
});

story('the administrator of a domain sets the vacation reply of a person, in local days', async (tab, server) => {
  await server.addAccount(ANN, 'domain-admin', ['localhost']);
  await server.addAccount(BOB);
  await tab.logIn(ANN);
  await tab.page.goto(`/accounts?id=${BOB}`);
  await tab.act('Set reply', { Text: 'Away.', 'First day': '2099-07-01', 'Who gets it': 'Only colleagues' });
  assert.equal((await server.shell('vacation', 'show', BOB)).zone, '-0400');

  await tab.page.getByRole('button', { name: 'Turn off' }).waitFor();
  await tab.act('Set reply', { Text: 'Away for longer.' });
  const { lines, audience } = await server.shell('vacation', 'show', BOB);
  assert.deepEqual([lines, audience], [['Away for longer.'], 'colleagues']);
}, { timezoneId: 'America/New_York' });

story('the list tells who is invited and who has logged in, and all times are local', async (tab, server) => {
  const local = (time) => new Date(time).toLocaleTimeString('en-GB', { timeZone: 'Asia/Kolkata', timeStyle: 'short' });
  await server.addAccount(ANN);
  await server.shell('account', 'invite', BOB);
  await server.post(`/accounts/${CAROL}/invitation`, { valid: '1ms' });
  await server.send({ user: ANN, to: BOB, subject: 'Welcome' });
  const lastLogin = await until(async () => (await server.get(`/accounts/${ANN}`)).last_login);

  await tab.logIn();
  await tab.see('1 sent in the last 24 hours');
  await tab.see(', on the command line');
  await tab.see('self-signed, so mail programs warn');
  assert.match(await tab.page.locator('.ticks').textContent(), /^(\d\d:30){4}$/);
  assert.doesNotMatch(await tab.page.locator('body').innerText(), /UTC|uid \d|iB\b/);

  await tab.visit('Accounts');
  await tab.see(local(lastLogin), tab.row(ANN));
  await tab.see('Link expired', tab.row(CAROL));
  assert.deepEqual((await tab.row(BOB).locator('td').allTextContents()).slice(2, 5), ['Invited', '–', 'Off']);
  await tab.select(BOB);
  await tab.see('Not used yet', tab.fact('Invitation'));
  await tab.page.goBack();
  await tab.row(BOB).waitFor();
}, { timezoneId: 'Asia/Kolkata' });

story('a small server lists few pages, and the rest after one click', async (tab) => {
  const listed = () => tab.page.locator('a.nav-item').allTextContents();
  await tab.logIn();
  await tab.click('Menu');
  assert.deepEqual(await listed(), ['Today', 'Messages', 'Accounts', 'Groups', 'Aliases', 'Domains', 'Settings']);

  await tab.click('More pages');
  await tab.follow('Secrets');
  await tab.page.reload();
  await tab.click('Menu');
  await tab.click('Fewer pages');
  assert.deepEqual((await listed()).slice(-3), ['Domains', 'Secrets', 'Settings']);
}, PHONE);

story('a server with tenants lists all pages', async (tab, server) => {
  await server.post('/tenants', { tenant: 'acme' });
  await tab.logIn();
  await tab.follow('Tenants');
  await tab.row('acme').waitFor();
});
