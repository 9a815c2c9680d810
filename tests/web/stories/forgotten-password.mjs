// A recovery address, and the reset of a password from there, as the manual describes them.
import assert from 'node:assert/strict';
import { addAuthenticator } from '../authenticator.mjs';
import { PHONE } from '../browser.mjs';
import { startRemote } from '../remote.mjs';
import { PASSWORD, until } from '../server.mjs';
import { story } from '../story.mjs';
import { totp } from '../totp.mjs';

const ALICE = 'alice@localhost';
const PRIVATE = 'alice@private.example';
const NEW_PASSWORD = 'seven purple lanterns drift';
const TWICE = { 'New password': NEW_PASSWORD, 'Repeat the password': NEW_PASSWORD };

/** The lines of the mail that the other provider has got in the present story. */
let received;

async function settings() {
  received = [];
  return ['auth.password_reset=true', `routes."*".port=${await startRemote({}, received)}`];
}

/** With a host name, because browsers have no passkeys for an IP address. */
const open = (tab, address) => tab.page.goto(new URL(address, tab.server.origin).href.replace('127.0.0.1', 'localhost'));
const mailedLink = (kind) => until(() => received.find((line) => line.includes(`/account#${kind}=`)));

async function confirmAddress(tab) {
  await open(tab, await mailedLink('recovery'));
  await tab.see(`password of ${ALICE} go to ${PRIVATE}?`);
  assert.equal((await tab.server.get(`/accounts/${ALICE}/recovery`)).can_reset, false);
  await tab.check();
  await tab.click('Confirm address');
  await tab.see('Your recovery address is confirmed.');
}

/** Ends on the account page. */
async function setAddressAt(tab, page) {
  await tab.server.addAccount(ALICE);
  await open(tab, page);
  await tab.submit({ 'Email address': ALICE, Password: PASSWORD });
  await tab.act('Set address', { 'Recovery address': PRIVATE, 'Current password': PASSWORD });
  await tab.see('Not confirmed yet.');
  await confirmAddress(tab);
  await open(tab, '/account');
  await tab.see('Confirmed. If you forget');
}

/** Begins at the login of this page, and ends on the page of the link. */
async function forgetPasswordAt(tab, page) {
  await tab.page.goto('about:blank');
  await tab.page.context().clearCookies();
  await open(tab, page);
  await tab.follow('Forgot your password?');
  await tab.see('Enter the address that you log in with.');
  await tab.check();
  await tab.submit({ 'Email address': ALICE });
  await tab.see('It works for 30 min.');
  await open(tab, await mailedLink('reset'));
  await tab.see('Repeat the password');
  await tab.check();
}

story('a user resets a forgotten password alone, once', async (tab) => {
  // This is how the app finds out that nobody is logged in.
  tab.expectFailed(/401.*\/jmap\/session/);
  await setAddressAt(tab, '/settings/security');
  await forgetPasswordAt(tab, '/mail');
  await tab.page.reload();
  await tab.submit({ ...TWICE, 'Repeat the password': 'another' });
  await tab.see('The two passwords are not the same.');
  await tab.submit(TWICE);
  await tab.follow('Log in');
  await tab.submit({ 'Email address': ALICE, Password: NEW_PASSWORD });
  await tab.see('Your password was reset');
  await until(() => received.includes('Subject: Your password was reset'));

  tab.expectFailed(/401.*\/session\/reset/);
  await open(tab, await mailedLink('reset'));
  await tab.see('This link has been used or has expired.');

  await open(tab, '/account');
  await tab.act('Remove');
  await tab.see('None. With one, you can reset');
}, { settings });

story('a reset asks for the code of the second factor', async (tab) => {
  await setAddressAt(tab, '/account');
  await tab.click('Set up…');
  await tab.submit({ Code: totp(await tab.dialog.locator('code').textContent()), 'Current password': PASSWORD });
  const [recoveryCode] = (await tab.secret()).split('\n');

  await forgetPasswordAt(tab, '/account');
  tab.expectFailed(/403.*\/session\/reset/);
  await tab.submit({ ...TWICE, Code: 'wrong' });
  await tab.see('The code is wrong');
  await tab.submit({ Code: recoveryCode });
  await tab.see('Your password was changed');
}, { settings, ...PHONE });

story('a reset asks for the passkey', async (tab) => {
  await addAuthenticator(tab.page);
  await setAddressAt(tab, '/account');
  await tab.act('Add passkey', { 'Current password': PASSWORD });

  await forgetPasswordAt(tab, '/');
  await tab.see('You will be asked for your passkey.');
  await tab.submit(TWICE);
  await tab.see('Your password was changed');
}, { settings });

story('an administrator sets and removes a recovery address', async (tab, server) => {
  await server.addAccount(ALICE);
  await tab.logIn();
  await tab.page.goto(`/accounts?id=${ALICE}`);
  await tab.act('Set recovery address', { Address: PRIVATE });
  await tab.see(PRIVATE, tab.fact('Not confirmed'));
  await confirmAddress(tab);

  await tab.page.goto(`/accounts?id=${ALICE}`);
  await tab.see('Yes', tab.fact('Can reset a forgotten password'));
  await tab.check();
  await tab.act('Remove recovery address');
  await tab.see('No: there is no confirmed recovery address');
}, { settings });

story('no reset is offered until the operator allows it', async (tab, server) => {
  await tab.page.goto('/account', { waitUntil: 'networkidle' });
  await tab.see('Email address');
  assert.equal(await tab.page.getByText('Forgot your password?').count(), 0);

  await server.shell('setting', 'set', 'auth.password_reset', 'true');
  await tab.page.reload();
  await tab.see('Forgot your password?');
});

story('the page of a person names the switch for resets as the console’s settings do', async (tab, server) => {
  await server.addAccount(ALICE);
  await tab.logIn();
  await tab.page.goto(`/accounts?id=${ALICE}`);
  await tab.see('turns on “Users reset forgotten passwords” under Settings', tab.fact('Can reset a forgotten password'));
  assert.doesNotMatch(await tab.page.getByRole('main').innerText(), /password_reset/);
});
