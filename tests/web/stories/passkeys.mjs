// Passkeys, with the virtual authenticator of Chromium.
import assert from 'node:assert/strict';
import { addAuthenticator } from '../authenticator.mjs';
import { PASSWORD } from '../server.mjs';
import { story } from '../story.mjs';

const ALICE = 'alice@localhost';

/** Answers as the extension of a password manager does: with plain objects that have only the fields of WebAuthn level 1. */
function imitatePasswordManager() {
  for (const name of ['create', 'get']) {
    const ask = navigator.credentials[name].bind(navigator.credentials);
    navigator.credentials[name] = async (options) => {
      const { id, rawId, type, response } = await ask(options);
      const { clientDataJSON, attestationObject, authenticatorData, signature, userHandle } = response;
      return { id, rawId, type, response: { clientDataJSON, attestationObject, authenticatorData, signature, userHandle } };
    };
  }
  globalThis.PublicKeyCredential = class {};
}

async function useAndRemovePasskey(tab, server) {
  await server.addAccount(ALICE);
  const passkeys = await addAuthenticator(tab.page);
  // Browsers have no passkeys for an IP address.
  await tab.page.goto(`http://localhost:${server.ports.web}/account`);
  await tab.submit({ 'Email address': ALICE, Password: PASSWORD });

  await tab.act('Add passkey', { Name: 'My laptop', 'Current password': PASSWORD });
  await tab.see('My laptop');
  await tab.see('never used');
  assert.deepEqual((await passkeys()).map((it) => [it.rpId, it.isResidentCredential]), [['localhost', true]]);

  await tab.click('Log out');
  await tab.click('Log in with a passkey');
  await tab.see(`You are logged in as ${ALICE}.`);
  await tab.see('My laptop');
  await tab.see('last used', tab.page.getByRole('listitem').filter({ hasText: 'My laptop' }));
  assert.equal(new URL(tab.page.url()).pathname, '/account');
  await tab.check();

  await tab.act('Remove');
  await tab.see('A passkey logs you in');

  await tab.click('Log out');
  tab.expectFailed(/401.*\/session\/passkey-login/);
  await tab.click('Log in with a passkey');
  await tab.see('This passkey does not work here.');
}

story('a passkey logs in until it is removed', useAndRemovePasskey);

story('a passkey of a password manager works too', async (tab, server) => {
  await tab.page.addInitScript(imitatePasswordManager);
  await useAndRemovePasskey(tab, server);
});
