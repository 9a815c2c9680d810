// Users read why something has failed in plain words of their language. The server's own message is only a detail.
import assert from 'node:assert/strict';
import { PASSWORD } from '../server.mjs';
import { mailStory, USER } from '../webmail.mjs';

mailStory('a refused login and the access history are in German', async (mail) => {
  mail.expectFailed(/401.*\/session/);
  await mail.page.goto('/settings/security');
  await mail.submit({ 'E-Mail-Adresse': USER, Passwort: 'mistyped' });
  await mail.see('Die Adresse oder das Passwort ist falsch.');

  await mail.submit({ Passwort: PASSWORD });
  await mail.page.locator('.app').waitFor();
  await mail.page.reload();
  await mail.see('Browser: mit dem Passwort angemeldet');
}, { locale: 'de-DE' });

mailStory('a refusal of JMAP is worded by its type, and its description is folded away', async (mail) => {
  await mail.start('/settings/mail');
  await mail.click('Share a folder…');
  await mail.submit({ Address: 'nobody@localhost' });

  await mail.see('Enter the address of somebody else in your organisation.', mail.dialog);
  assert.doesNotMatch(await mail.dialog.innerText(), /not another account/);
  await mail.dialog.getByText('Details').click();
  await mail.see('not another account', mail.dialog);
  await mail.check();
});
