// Logging in and out, the second factor, and what each role sees.
import assert from 'node:assert/strict';
import { brokenServer, PASSWORD } from '../server.mjs';
import { story } from '../story.mjs';
import { totp } from '../totp.mjs';

/** Requests that are on their way when the session ends are refused. */
async function logOut(tab) {
  tab.expectFailed(/status of 401/);
  await Promise.all([tab.page.waitForEvent('load'), tab.click('Log out')]);
  await tab.page.getByRole('heading', { name: 'Log in' }).waitFor();
}

story('a link logs in once', async (tab, server) => {
  const link = await server.link();
  await tab.page.goto(link);
  await tab.see('First steps');
  await tab.check();
  await logOut(tab);
  await tab.page.goto(link);
  await tab.see('This link has been used or has expired.');
  await tab.check();
});

story('an owner changes the password, sets up a second factor, and logs in with a recovery code', async (tab, server) => {
  await server.addAccount('alice@localhost');
  tab.expectFailed(/status of 401/);
  await tab.logIn('alice@localhost');
  const password = 'another long password';
  await tab.act('Change password', { 'Current password': PASSWORD, 'New password': password, 'Repeat the password': password });
  await tab.click('Set up…');
  const secret = await tab.dialog.locator('code').textContent();
  await tab.check();
  await tab.submit({ Code: totp(secret), 'Current password': password });
  const codes = (await tab.secret()).split('\n');
  assert.equal((await server.get('/accounts?search=alice')).items[0].second_factor, true);
  await logOut(tab);

  await tab.submit({ 'Email address': 'alice@localhost', Password: PASSWORD });
  await tab.page.getByRole('alert').waitFor();
  await tab.submit({ Password: password });
  await tab.see('Enter your code');
  await tab.check();
  await tab.submit({ Code: codes[0] });
  await tab.act('Turn off', { Code: codes[1], 'Current password': password });
  await tab.see('Off. With it, logging in also needs a code from your phone.');

  await server.post('/accounts/alice@localhost/suspend');
  // The page learns of it by itself, from the end of its event stream.
  await tab.see('Your session has ended.');
  assert.equal(await tab.page.getByLabel('Email address').inputValue(), 'alice@localhost');
});

story('the links to the app and to the API load their own pages', async (tab, server) => {
  await server.addAccount('alice@localhost', 'operator');
  await tab.logIn('alice@localhost');
  await tab.click('More pages');
  for (const [name, path] of [['API', '/api/v1/docs'], ['Your mail and calendar', '/mail']]) {
    await tab.page.goto('/');
    const loading = tab.page.waitForRequest((request) => request.isNavigationRequest());
    await tab.follow(name);
    assert.equal(new URL((await loading).url()).pathname, path);
    await tab.page.waitForURL(`**${path}**`);
  }
});

story('single sign-on is offered, and its failure is explained', async (tab) => {
  await tab.page.goto('/');
  await tab.page.getByRole('link', { name: 'Log in with single sign-on' }).click();
  await tab.see('The login through your identity provider failed');
}, { settings: async () => [`oidc.issuer=https://127.0.0.1:${await brokenServer()}/`, 'oidc.client_id=mail', 'oidc.roles=["admins=operator"]'] });

const PAGES = {
  'tenant-admin': ['Today', 'Messages', 'Refusals', 'Queue', 'Accounts', 'Groups', 'Aliases', 'Lists', 'Domains', 'Organisation', 'Tenants',
    'Webhooks', 'Audit', 'Personal data', 'Security', 'Tokens'],
  'domain-admin': ['Messages', 'Refusals', 'Accounts', 'Groups', 'Aliases', 'Lists', 'Domains', 'Security', 'Tokens'],
  'help-desk': ['Today', 'Messages', 'Refusals', 'Accounts', 'Groups', 'Aliases', 'Lists', 'Domains', 'Security', 'Tokens'],
  auditor: ['Audit', 'Personal data', 'Security', 'Tokens'],
  owner: ['Security', 'Tokens'],
};

// A page that asks for more than the role may read gets 403, which is a console error.
for (const [role, pages] of Object.entries(PAGES)) {
  story(`the role ${role} has its own pages and buttons`, async (tab, server) => {
    await server.post('/tenants', { tenant: 'acme', tier: 'professional' });
    await server.post('/domains', { tenant: 'acme', domain: 'acme.example' });
    await server.addAccount('staff@acme.example', role, role === 'domain-admin' ? ['acme.example'] : undefined);
    await server.addAccount('bob@acme.example');
    await server.send({ to: 'postmaster@localhost', subject: 'Of another tenant' });
    await tab.logIn('staff@acme.example');
    assert.deepEqual(await tab.pages(), [...pages, 'API']);
    for (const name of pages) {
      await tab.visit(name);
      if (name === 'Accounts' || name === 'Domains') await tab.select('acme.example');
      await (name === 'Tenants' || name === 'Queue' ? tab.check() : tab.loaded());
      const text = await tab.page.getByRole('main').innerText();
      assert.doesNotMatch(text, /postmaster@localhost|Of another tenant|Change tier/);
      if (name === 'Accounts') assert.deepEqual([text.includes('Set password…'), text.includes('Delete…')], [true, role !== 'help-desk']);
      if (name === 'Domains') assert.equal(text.includes('Add domain…'), role === 'tenant-admin');
    }
    await tab.act('Add token', { Name: 'script' });
    assert.equal((await server.api('GET', '/session', undefined, await tab.secret())).role, role);
    await tab.select('script');
    await tab.act('Delete');
    await tab.see('No tokens yet');
    await tab.page.goto('/supervision');
    await tab.see('There is no such page for your role');
  });
}

story('a form that is filled in and submitted at once, as by a password manager, sends its fields', async (tab, server) => {
  await server.addAccount('alice@localhost');
  await tab.page.goto(server.origin);
  await tab.page.getByRole('heading', { name: 'Log in' }).waitFor();

  await tab.page.locator('.login form').evaluate((form, values) => {
    form.querySelectorAll('input:not([type="checkbox"])').forEach((input, place) => {
      input.value = values[place];
      input.dispatchEvent(new Event('input', { bubbles: true }));
    });
    form.requestSubmit();
  }, ['alice@localhost', PASSWORD]);
  await tab.page.getByRole('button', { name: 'Log out' }).waitFor();
});
