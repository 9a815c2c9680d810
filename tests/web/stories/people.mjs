// The chores of an organisation in the console, and what their people see on the account page.
import assert from 'node:assert/strict';
import { PASSWORD, until } from '../server.mjs';
import { story } from '../story.mjs';

const [ALICE, BOB, DESK] = ['alice@localhost', 'bob@localhost', 'desk@localhost'];

story('an administrator imports people, makes a group, and handles a leaver, a break-in and a deletion', async (tab, server) => {
  await server.addAccount(ALICE);
  await tab.logIn();
  await tab.visit('Accounts');
  await tab.click('Import…');
  await tab.submit({ 'CSV file': { name: 'people.csv', mimeType: 'text/csv', buffer: Buffer.from(`Address;Name\r\n${BOB};Bob Müller\r\n`, 'latin1') } });
  await tab.see('Planned changes');
  await tab.check();
  await tab.click('Apply');
  await tab.click('Done');
  await tab.see('Bob Müller');

  await tab.act('Add account', { Address: 'carol@localhost', 'Full name': 'Carol Diaz', 'Let them choose': true });
  assert.match(await tab.secret(), /#invitation=/);
  await tab.see('Carol Diaz', tab.fact('Name'));
  await tab.check();

  await tab.visit('Groups');
  await tab.act('Add group', { Address: DESK, Members: ALICE, 'A shared mailbox': true });
  await tab.act('Add members', { Members: BOB });
  await tab.act('Change', { 'The right to send': true });
  const { members, mail, send_as: maySend } = await server.get(`/groups/${DESK}`);
  assert.deepEqual([members, mail, maySend], [[ALICE, BOB], 'mailbox', true]);

  await tab.visit('Accounts');
  await tab.select(BOB);
  await tab.act('Offboard', { 'Forward new mail': ALICE, 'Hand the mailbox': ALICE });
  await tab.see(`${ALICE}: Read, change and delete`);
  await tab.act('Delete');
  await tab.page.goto('/accounts?show=deleted');
  await tab.select(BOB);
  await tab.check();
  await tab.act('Bring back');
  await tab.see('No deleted accounts');

  await server.shell('forwarding', 'set', ALICE, BOB);
  await tab.page.goto(`/accounts?id=${ALICE}`);
  await tab.click('Secure after a break-in…');
  await tab.see(`Forwarding: to ${BOB}`);
  await tab.check();
  await tab.click('Secure');
  await tab.see('#invitation=');
  await tab.click('Done');

  await tab.visit('Organisation');
  await tab.act('Add sender', { Sender: 'pest.example' });
  await tab.act('Add folder', { Name: 'News' });
  await tab.act('Add script', { Name: 'first', Script: 'keep;' });
  for (const text of ['Blocked', '0 messages', 'Before the scripts of each account']) await tab.see(text);
});

story('an invited person chooses a password, blocks a sender and brings back a message', async (tab, server) => {
  await server.addAccount(BOB);
  const { link } = await server.post(`/accounts/${ALICE}/invitation`, { name: 'Alice Miller' });
  await tab.page.goto(`/account${new URL(link).hash}`);
  tab.expectFailed(/invitation/);
  await tab.submit({ Password: 'password1', 'Repeat the password': 'password1' });
  await tab.page.locator('#field-password[aria-invalid="true"]').waitFor();
  await tab.check();
  await tab.submit({ Password: PASSWORD, 'Repeat the password': PASSWORD });
  await tab.see('Bring your old mail');

  await tab.page.goto('/account');
  await tab.see(`You are logged in as ${ALICE}`);

  await tab.act('Add sender', { Sender: 'pest.example' });
  await assert.rejects(server.send({ from: 'spam@pest.example', to: ALICE, subject: 'Pills' }), /550/);

  await server.send({ to: ALICE, subject: 'Contract' });
  const inbox = async () => (await server.shell('mail', 'list', ALICE)).items;
  await until(async () => (await inbox()).length);
  await server.shell('mail', 'delete', ALICE, (await inbox())[0].id);
  await tab.page.reload();
  await tab.see('Contract');
  await tab.check();
  await tab.click('Bring back');
  await until(async () => (await inbox()).length);
});
