// What users and administrators see of the signals of spam, and of the quarantine.
import assert from 'node:assert/strict';
import { file, multipart, part } from '../messages.mjs';
import { PASSWORD, until } from '../server.mjs';
import { story } from '../story.mjs';
import { mailStory, USER } from '../webmail.mjs';

const CHECKED = { settings: ['inbound.trusted=[]', 'inbound.dmarc_quarantine=quarantine', 'inbound.self_release=true'] };
const header = () => `To: ${USER}\r\nDate: ${new Date().toUTCString()}\r\n`;

mailStory('a dangerous file is marked, and junk has its signals in words', async (mail) => {
  await mail.deliver({ subject: 'Drawings', rest: header() + multipart('mixed', part('text/plain', 'Here.'), file('plan.pdf.exe', 'application/pdf', 'x')) });
  await mail.deliver({ from: 'lee@far.example', subject: 'Good day', rest: `${header()}\r\nDear friend, my late husband left US$ 4 million.` });
  await mail.deliver({ from: 'ida@post.example', subject: 'Posing', rest: `X-Angarium-Warning: Call 555.\r\n${header()}\r\nHello.` });
  await mail.start();

  await mail.read('Drawings');
  await mail.see('An attachment can run as a program');
  await mail.see('First message from this address');
  await mail.check();
  await mail.read('Posing');
  assert.doesNotMatch(await mail.pane.innerText(), /Call 555/);

  await mail.folder('Junk');
  await mail.read('Good day');
  await mail.see('It has several signs of spam.');
  await mail.pane.locator('.banner').getByText('Details').click();
  await mail.see('It speaks of millions of money.');
  await mail.check();
}, CHECKED);

story('mail in quarantine is previewed as text, and released by its recipient or in the console', async (tab, server) => {
  const { page } = tab;
  await server.addAccount(USER);
  server.records.set('_dmarc.bank.example', 'v=DMARC1; p=quarantine');
  const rest = header() + part('text/html', '<p>Log in at https://thief.example/</p>');
  for (const subject of ['<b>First</b>', 'Second']) {
    await server.send({ to: USER, from: 'service@bank.example', subject, rest });
  }

  await page.goto('/account');
  await tab.submit({ 'Email address': USER, Password: PASSWORD });
  await page.getByRole('listitem').filter({ hasText: '<b>First</b>' }).getByRole('button', { name: 'Preview' }).click();
  await tab.see('Log in at https[:]//thief[.]example/', tab.dialog);
  await tab.check();
  await tab.click('Release');
  await until(async () => (await server.shell('mail', 'list', USER)).items.length === 1);

  await tab.logIn();
  await tab.see('1 message is in quarantine');
  await tab.see('Mail waits in quarantine.');
  await tab.see('None has been made');
  await tab.check();
  await tab.follow('Show quarantine');
  await tab.select('Second');
  await tab.see('service@bank.example', tab.panel);
  assert.equal(await tab.panel.getByRole('button', { name: /Bounce/ }).count(), 0);
  await tab.check();
  await tab.click('Preview', tab.panel);
  await tab.see('Log in at https[:]//thief[.]example/', tab.dialog);
  await tab.check();
  await tab.click('Done');
  assert(!(await server.get('/tokens')).items.some(({ name }) => name === 'quarantine preview'));
  await tab.click('Release', tab.panel);
  await tab.see('No mail is in quarantine');
}, CHECKED);
