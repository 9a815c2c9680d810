// Sensitive actions and administration need a recent proof. The pages ask for it, and then go on.
import assert from 'node:assert/strict';
import { addAuthenticator } from '../authenticator.mjs';
import { PHONE } from '../browser.mjs';
import { IdentityProvider } from '../identity-provider.mjs';
import { modulesIn } from '../modules.mjs';
import { HOUR, MINUTE, PASSWORD, until } from '../server.mjs';
import { story } from '../story.mjs';
import { totp } from '../totp.mjs';
import { mailStory, USER } from '../webmail.mjs';

const TITLE = 'Confirm that it is you';
const CANCELLED = 'This was not done, because you have not confirmed it.';
const OPERATOR = 'ada@localhost';

const proofDialog = ({ page }) => page.getByRole('dialog', { name: TITLE });
const appPasswords = async (server) => (await server.get(`/accounts/${USER}/app-passwords`)).items.map(({ name }) => name);

/** Lets the login or the last proof become too old for sensitive actions. */
async function outlastProof(tab) {
  tab.expectFailed(/status of 403/);
  await tab.server.advanceClock(11 * MINUTE);
}

async function confirm(tab, values = { 'Your password': PASSWORD }, within = proofDialog(tab)) {
  for (const [label, value] of Object.entries(values)) await within.getByLabel(label).fill(value);
  await tab.click('Confirm', within);
}

async function askForAppPassword(tab, name) {
  await tab.click('Add app password…');
  await tab.submit({ Name: name });
  await proofDialog(tab).waitFor();
}

async function proveWithPassword(mail, server) {
  await mail.start('/settings/security');
  await outlastProof(mail);
  await askForAppPassword(mail, 'tablet');
  await mail.check();

  await mail.click('Cancel', proofDialog(mail));
  await mail.see(CANCELLED);
  assert.equal(await mail.dialog.getByLabel('Name').inputValue(), 'tablet');

  // Escape closes only the upper dialog.
  await mail.submit();
  await proofDialog(mail).waitFor();
  await mail.press('Escape');
  await mail.see(CANCELLED);
  assert.deepEqual(await appPasswords(server), []);

  await mail.submit();
  await confirm(mail, { 'Your password': 'not the password' });
  await proofDialog(mail).locator('[aria-invalid="true"]:focus').waitFor();
  await confirm(mail);
  await mail.secret();

  await mail.click('Add app password…');
  await mail.submit({ Name: 'watch' });
  await mail.secret();
  assert.deepEqual((await appPasswords(server)).sort(), ['tablet', 'watch']);
}

mailStory('a sensitive action asks for the password once, and Cancel loses nothing', proveWithPassword, { movesClock: true });
mailStory('a phone asks for the password in the same way', proveWithPassword, { ...PHONE, movesClock: true });

mailStory('a user with a second factor also gives a code', async (mail, server) => {
  await mail.start('/settings/security');
  await mail.click('Set up…');
  await mail.submit({ Code: totp(await mail.dialog.locator('code').textContent()), 'Current password': PASSWORD });
  const [recoveryCode] = (await mail.secret()).split('\n');

  await outlastProof(mail);
  await askForAppPassword(mail, 'tablet');
  await confirm(mail, { 'Your password': PASSWORD, Code: '000000' });
  await proofDialog(mail).getByRole('alert').waitFor();
  assert.equal(await proofDialog(mail).getByLabel('Code').getAttribute('aria-invalid'), 'true');
  await mail.check();

  await confirm(mail, { Code: recoveryCode });
  await mail.secret();
  assert.deepEqual(await appPasswords(server), ['tablet']);
}, { movesClock: true });

mailStory('a passkey is a proof, also on the account page', async (tab, server) => {
  await addAuthenticator(tab.page);
  await tab.page.goto(`http://localhost:${server.ports.web}/account`);
  await tab.submit({ 'Email address': USER, Password: PASSWORD });
  await tab.act('Add passkey', { 'Current password': PASSWORD });

  await outlastProof(tab);
  await askForAppPassword(tab, 'tablet');
  await tab.click('Confirm with a passkey');
  await tab.secret();
  assert.deepEqual(await appPasswords(server), ['tablet']);
}, { movesClock: true });

const provider = new IdentityProvider();
mailStory('the identity provider confirms the user, and nobody else', async (mail, server) => {
  const { page } = mail;
  await server.addAccount('other@localhost');
  Object.assign(provider, { address: USER, now: () => server.now() });
  await page.goto('/mail');
  await mail.follow('Log in with single sign-on');
  await page.locator('.app').waitFor();
  await page.goto('/settings/security');

  await outlastProof(mail);
  await askForAppPassword(mail, 'tablet');
  provider.address = 'other@localhost';
  await mail.click('Confirm with single sign-on');
  await mail.see('Single sign-on has not confirmed who you are.', proofDialog(mail));
  await mail.check();
  assert.deepEqual(await appPasswords(server), []);

  provider.address = USER;
  await mail.click('Confirm with single sign-on');
  await mail.secret();
  assert.deepEqual(await appPasswords(server), ['tablet']);
}, { movesClock: true, ignoreHTTPSErrors: true, settings: (context) => provider.start(context) });

story('an operator without an account opens a new link', async (tab, server) => {
  await tab.logIn();
  await tab.visit('Tokens');
  await outlastProof(tab);
  await tab.click('Add token…');
  await tab.submit({ Name: 'script' });
  await tab.click('Continue');
  await tab.see('No new link has been opened in this browser.');
  await tab.check();

  // The request shares the cookies of the tab, as another tab would.
  tab.expectFailed(/status of 401/);
  await tab.page.request.get(await server.link());
  await tab.click('Continue');
  assert.equal((await server.api('GET', '/session', undefined, await tab.secret())).role, 'operator');
}, { movesClock: true });

mailStory('refused requests of both clients share one dialog, and a background request opens none', async (mail, server) => {
  await mail.start('/settings/security');
  await outlastProof(mail);
  const requests = await modulesIn(mail.page, `
    import { h, render } from 'preact';
    import { call, readSession } from './jmap/client';
    import { request } from './shared/api';
    import { ProofDialog } from './shared/proof-dialog';
    import { useRedraw } from './shared/redraw';
    import { readUser } from './shared/session';

    const Root = () => (useRedraw(), h(ProofDialog));
    await Promise.all([readSession(), readUser()]);
    render(h(Root), document.body.appendChild(document.createElement('div')));

    export const addPassword = (name) => request('POST', '/accounts/${USER}/app-passwords', { name });
    export const forward = (options) => call('SieveScript/set', { create: { script: { name: 'forward', blobId: globalThis.blobId } } }, options);
    export { upload } from './jmap/client';`);
  await requests.evaluate(async ({ upload }) => {
    ({ blobId: globalThis.blobId } = await upload(new Blob(['redirect "nora@far.example";'], { type: 'application/sieve' })));
  });

  const proofs = await requests.evaluate(({ forward }) => forward({ isBackground: true }).catch((error) => error.proofs));
  assert.deepEqual([proofs, await proofDialog(mail).count()], [['password'], 0]);

  const answers = requests.evaluate(({ addPassword, forward }) => Promise.all([addPassword('one'), addPassword('two'), forward()]));
  await confirm(mail);
  assert((await answers)[2].created.script.id);
  assert.deepEqual([(await appPasswords(server)).sort(), await proofDialog(mail).count()], [['one', 'two'], 0]);
}, { movesClock: true, serviceWorkers: 'block' });

async function proveLapsedRole(mail, server) {
  const { page } = mail;
  await server.api('PUT', `/accounts/${USER}/role`, { role: 'operator' });
  await mail.start();
  await server.advanceClock(HOUR + 10 * MINUTE);
  await mail.deliver({ subject: 'Still here' });
  await page.reload();
  await mail.item('Still here').waitFor();

  // A phone has no room for the link.
  assert.equal(await page.locator('.rail a[href="/"]').textContent(), 'Console');
  await page.goto('/queue');
  await mail.see('The role “Operator” needs a confirmation');
  assert.equal(await page.getByRole('navigation').count(), 0);
  await mail.check();

  await confirm(mail, undefined, page);
  await page.getByRole('heading', { name: 'Queue', exact: true }).waitFor();
  await page.locator('[data-connection="live"]').waitFor();
}

mailStory('an idle administrator keeps the mail, and the console asks for a proof', proveLapsedRole, { movesClock: true });
mailStory('so does the console on a phone', proveLapsedRole, { ...PHONE, movesClock: true });

/** Hides the tab and shows it again, so that the page reads its session. A lapsed role gets no events that would cause that. */
const returnToTab = ({ page }) => page.evaluate(() => {
  for (const value of [true, false]) {
    Object.defineProperty(document, 'hidden', { value, configurable: true });
    document.dispatchEvent(new Event('visibilitychange', { bubbles: true }));
  }
});

story('an open console keeps what was typed while the role has lapsed', async (tab, server) => {
  const { page } = tab;
  await server.addAccount('auditor@localhost', 'auditor');
  await tab.logIn('auditor@localhost');
  await tab.visit('Personal data');
  await page.getByRole('main').getByLabel(/^Text/).fill('half a thought');

  tab.expectFailed(/status of 403/);
  await server.advanceClock(2 * HOUR);
  await returnToTab(tab);
  await tab.see('The role “Auditor” needs a confirmation');
  assert.equal(await tab.dialog.count(), 0);

  await confirm(tab, undefined, page);
  await page.getByRole('heading', { name: 'Personal data' }).waitFor();
  assert.equal(await page.getByRole('main').getByLabel(/^Text/).inputValue(), 'half a thought');
  await page.getByRole('alert').first().waitFor({ state: 'detached' });
}, { movesClock: true });

for (const hasNoticed of [false, true]) {
  story(`a form that is sent after the role has lapsed takes effect after the proof${hasNoticed ? ', also if the page knew' : ''}`, async (tab, server) => {
    await server.addAccount(OPERATOR, 'operator');
    await tab.logIn(OPERATOR);
    await tab.visit('Aliases');
    await tab.click('Add alias…');
    await tab.dialog.getByLabel(/^Alias/).fill('info@localhost');
    await tab.dialog.getByLabel(/^Goes to/).fill(OPERATOR);

    tab.expectFailed(/status of 403/);
    await server.advanceClock(2 * HOUR);
    if (hasNoticed) {
      await returnToTab(tab);
      await tab.see('The role “Operator” needs a confirmation');
    }

    // The page can notice the lapse at any moment, and then has a second form behind the dialog.
    await tab.click('Add alias', tab.dialog);
    await confirm(tab);
    await tab.row('info@localhost').waitFor();
  }, { movesClock: true });
}

story('the console reads the mail settings of another person after a proof, and leaves no token', async (tab, server) => {
  await server.addAccount(OPERATOR, 'operator');
  await server.addAccount(USER);
  await tab.logIn(OPERATOR);
  await tab.page.goto(`/accounts?id=${USER}`);

  await outlastProof(tab);
  await tab.click('Show connected accounts');
  await confirm(tab);
  await tab.see('No mail is fetched from other providers.');
  await until(async () => (await server.get('/tokens')).items.every(({ name }) => name !== 'console'));
}, { movesClock: true });
