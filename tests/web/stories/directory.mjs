// Domains, accounts, aliases and tenants. A panel may read its object once more while that is deleted or renamed: hence the 404s.
import assert from 'node:assert/strict';
import { text } from 'node:stream/consumers';
import { PASSWORD, until } from '../server.mjs';
import { story } from '../story.mjs';

story('add a domain, check its DNS, and add an account', async (tab, server) => {
  await tab.logIn();
  await tab.follow('Add a domain');
  await tab.click('Add domain…');
  tab.expectFailed(/status of 422.*\/domains$/);
  await tab.submit({ Domain: 'not a domain' });
  await tab.dialog.getByRole('alert').waitFor();
  await tab.check();
  await tab.submit({ Domain: 'example.org' });

  const key = tab.panel.locator('details', { hasText: /ed25519-\d+\._domainkey/ });
  await key.getByText('Fails', { exact: true }).click();
  await tab.check();
  server.records.set(...(await key.locator('code').allTextContents()));
  await tab.click('Check again');
  await tab.see('Works', key);

  await tab.visit('Accounts');
  await tab.act('Add account', { Address: 'alice@example.org', Password: PASSWORD });
  await tab.see('Active', tab.fact('State'));
  await server.send({ user: 'alice@example.org', to: 'alice@example.org', subject: 'It works' });
  await tab.see(/^1$/, tab.fact('Messages'));
});

story('manage an account and an alias, and undo changes', async (tab, server) => {
  await server.addAccount('alice@localhost');
  await tab.logIn();
  await tab.visit('Accounts');
  await tab.select('alice@');
  await tab.act('Suspend');
  await tab.see('Suspended', tab.fact('State'));
  await tab.visit('Audit');
  await tab.select('Suspend alice@');
  await tab.click('Undo…');
  await tab.see('This will resume alice@localhost.', tab.dialog);
  assert((await server.get('/accounts/alice@localhost')).suspended);
  await tab.submit({ Reason: 'a mistake' });
  await tab.select('Resume alice@');
  await tab.see('a mistake', tab.fact('Reason'));
  assert.equal((await server.get('/accounts/alice@localhost')).suspended, null);

  await tab.page.goto('/accounts?id=alice@localhost');
  await tab.act('Set limits', { Storage: '5 GB' });
  await tab.see('of 5 GB', tab.fact('Storage'));
  tab.expectFailed(/status of 422.*\/password$/);
  await tab.click('Set password…');
  await tab.submit({ 'New password': '123' });
  await tab.see('at least 8 characters', tab.dialog);
  await tab.submit({ 'New password': 'another long password' });
  await tab.dialog.getByRole('button', { name: 'Cancel' }).waitFor({ state: 'detached' });
  await tab.act('Change role', { Role: 'domain-admin' });
  await tab.see('Domain administrator', tab.fact('Role'));
  await tab.act('Add app password', { Name: 'phone', 'Reading mail': true });
  assert.match(await tab.secret(), /^\S{16,}$/);
  await tab.see('Reading mail (IMAP) · does not expire');
  await tab.act('Remove');
  await tab.act('Add sender', { 'Sender address': 'info@localhost' });
  await tab.click('Remove');
  await tab.page.getByRole('main').getByText('info@localhost').waitFor({ state: 'detached' });
  tab.expectFailed(/status of 404.*\/(accounts\/|aliases\/|sessions)/);
  await tab.act('Change address', { 'New address': 'alicia@localhost', 'Keep the old': false });
  await tab.click('All accounts');
  await tab.click('Administrators');
  await tab.select('alicia@');
  await tab.act('Delete');
  await tab.see('No administrators yet');

  await tab.visit('Aliases');
  await tab.act('Add alias', { Alias: 'sales@localhost', 'Goes to': 'postmaster@localhost, bob@example.net' });
  await tab.select('bob@example.net');
  await tab.act('Change', { 'Goes to': 'postmaster@localhost, bbo@localhost' });
  await tab.see('bbo@localhost is not an account or alias');
  await tab.see('bbo@localhost No such address', tab.fact('Goes to'));
  await tab.check();
  // The toast must not time out.
  await tab.page.evaluate(() => void (globalThis.setInterval = () => 0));
  await tab.act('Delete');
  await tab.row('sales@').waitFor({ state: 'detached' });
  await tab.click('Undo');
  await tab.row('sales@').waitFor();
});

story('add a mailing list with a member, and approve a post', async (tab, server) => {
  await server.addAccount('alice@localhost');
  await tab.logIn();
  await tab.visit('Lists');
  await tab.act('Add list', { Address: 'team@localhost', 'Who may post': 'moderated', Moderators: 'postmaster@localhost' });
  await tab.act('Add members', { Addresses: 'alice@localhost' });
  await tab.see(/^1$/, tab.fact('Members'));
  await server.send({ to: 'team@localhost', subject: 'Agenda' });
  await tab.panel.getByText('Agenda').click();
  await tab.panel.getByText('alice@localhost').click();
  await tab.check();
  await tab.click('Approve');
  await until(async () => (await server.get('/accounts/alice@localhost')).messages === 1);
  await tab.act('Edit', { 'Who may post': 'members', Moderators: '' });
  await tab.see('None', tab.fact('Moderators'));
  await tab.click('Remove');
  await tab.see(/^0$/, tab.fact('Members'));
});

story('a tenant proves a domain, and replaces its keys', async (tab, server) => {
  await server.post('/tenants', { tenant: 'acme', tier: 'professional' });
  await server.post('/domains', { tenant: 'acme', domain: 'acme.example' });
  await server.addAccount('admin@acme.example', 'tenant-admin');
  await tab.logIn('admin@acme.example');
  await tab.visit('Domains');
  await tab.act('Add domain', { Domain: 'shop.example' });
  tab.expectFailed(/status of 409.*\/verify$/);
  await Promise.all([tab.page.waitForResponse((response) => response.status() === 409), tab.click('Verify now')]);
  await tab.check();
  server.records.set(...(await tab.panel.locator('code').allTextContents()));
  await tab.click('Verify now');
  await tab.see('DNS records');

  for (const [action, keys] of [['Retire', 1], ['Retire', 0], ['Add keys', 2]]) {
    await tab.act(action);
    await until(async () => (await tab.panel.getByRole('button', { name: 'Retire' }).count()) === keys);
  }
  await tab.act('Set catch-all', { 'Goes to': 'admin@acme.example' });
  await tab.see('admin@acme.example', tab.fact('Mail for other addresses'));
  await tab.act('Set catch-all', { 'Goes to': '' });
  tab.expectFailed(/status of 404.*\/domains\/shop/);
  await tab.act('Delete domain');
  await tab.row('shop.example').waitFor({ state: 'detached' });
});

story('the branding of a domain is shown at its host, and stays readable', async (tab, server) => {
  await server.addAccount('admin@localhost', 'operator');
  await tab.logIn();
  await tab.page.goto('/domains?id=localhost');
  await tab.act('Set name and colour', { Name: '<b>Acme</b> Mail', Colour: '#ffcc00' });
  const buffer = await tab.page.screenshot({ clip: { x: 16, y: 16, width: 24, height: 24 } });
  await tab.act('Upload logo', { 'PNG file': { name: 'logo.png', mimeType: 'image/png', buffer } });
  const accent = () => tab.page.locator('.primary').first().evaluate((button) => getComputedStyle(button).borderColor);
  const usual = await accent();
  await tab.page.goto(`http://localhost:${server.ports.web}/domains?id=localhost`);
  await tab.see('<b>Acme</b> Mail');
  await until(() => tab.page.locator('.brand img').evaluate((image) => image.naturalWidth === 24));
  assert.notEqual(await accent(), usual);
  await tab.submit({ 'Email address': 'admin@localhost', Password: PASSWORD });
  await tab.see('DNS records');
  await tab.check();
});

story('a tenant from its first day to its erasure', async (tab, server) => {
  await tab.logIn();
  await tab.visit('Tenants');
  await tab.act('Add tenant', { Name: 'acme', Tier: 'free' });
  await tab.see(/of 5$/, tab.fact('Accounts'));
  await server.post('/domains', { tenant: 'acme', domain: 'acme.example' });
  await tab.see(/^1 of 1$/, tab.fact('Domains'));
  await tab.act('Change tier', { Tier: 'starter' });
  await tab.see('of 25', tab.fact('Accounts'));
  await tab.act('Adjust limits', { Accounts: '40' });
  await tab.see('of 40', tab.fact('Accounts'));
  const [download] = await Promise.all([tab.page.waitForEvent('download'), tab.follow('Download CSV')]);
  assert.match(await text(await download.createReadStream()), /^day,accounts,/);

  for (const [action, state, back] of [['Restrict', 'Restricted', 'Resume'], ['Suspend', 'Suspended', 'Resume'], ['Delete', 'Deleted', 'Restore']]) {
    await tab.act(action);
    await tab.select(state);
    await tab.click(back);
    await tab.see('Active', tab.row('acme'));
  }
  await tab.act('Delete');
  await tab.select('Deleted');
  await tab.check();
  tab.expectFailed(/status of 404.*\/tenants\/acme/);
  await tab.act('Erase now');
  await tab.click('Erased');
  await tab.select('acme');
  await tab.check();
});

story('read the DMARC reports about a domain', async (tab, server) => {
  await server.post('/domains', { domain: 'example.org' });
  await server.addAccount('reports@example.org');
  const report = `<feedback><report_metadata><report_id>1</report_id><date_range><begin>${Math.floor(Date.now() / 1000)}</begin></date_range>\r
    </report_metadata><policy_published><domain>example.org</domain></policy_published>\r
    <record><row><source_ip>192.0.2.1</source_ip><count>7</count></row></record></feedback>`;
  await server.send({ to: 'reports@example.org', subject: 'Report Domain: example.org', rest: `Content-Type: text/xml\r\n\r\n${report}` });
  await until(async () => (await server.get('/domains/example.org/dmarc-reports')).reports);
  await tab.logIn();
  await tab.visit('Domains');
  await tab.select('example.org');
  await tab.see('7 messages', tab.fact('Failed'));
  await tab.panel.getByText('Who sent them').click();
  await tab.see('0 passed, 7 failed', tab.panel);
  await tab.check();
});
