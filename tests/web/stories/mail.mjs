// Messages, the queue and webhooks.
import assert from 'node:assert/strict';
import { endpoint, until } from '../server.mjs';
import { story } from '../story.mjs';

const to = 'postmaster@localhost';

story('a new message appears without a reload, and is found with its trail', async (tab, server) => {
  await tab.logIn();
  await tab.visit('Messages');
  await tab.see('No mail yet');
  // Only an event can show the second one: the read that follows the start of the stream may have shown the first.
  for (const subject of ['Walnut boards', 'Invoice 1187']) {
    await server.send({ to, subject });
    await tab.see('Delivered', tab.row(subject));
  }
  await tab.visit('Today');
  await tab.see('Find a message');
  await tab.page.keyboard.type('/walnut\n');
  await tab.row('Walnut boards').waitFor();
  assert.equal(await tab.row('Invoice').count(), 0);
  await tab.select('Walnut boards');
  await tab.see(`Delivered to ${to}`);
  await tab.page.goBack();
  assert.equal(await tab.page.getByRole('searchbox').inputValue(), 'walnut');
  await tab.page.getByRole('searchbox').fill('cherry');
  await tab.see('Nothing matches “cherry”');
});

story('a search for a message leads to its refusal, whose words stay text', async (tab, server) => {
  await tab.logIn();
  await tab.visit('Refusals');
  await tab.see('Nothing was refused');
  for (let times = 0; times < 2; times++) await assert.rejects(server.send({ to: 'nobody@localhost', subject: 'Offer' }), /550/);
  await assert.rejects(server.send({ from: 'a@@<img src=x onerror=alert(1)', to, subject: 'Offer' }), /5\d\d /);
  await tab.select('onerror');
  await tab.see('MAIL FROM:<a@@<img src=x onerror=alert(1)>', tab.panel);
  assert.equal(await tab.page.locator('body img').count(), 0);

  await tab.page.goto('/messages?q=nobody@');
  await tab.see('550 5.1.1 No such mailbox here');
  await tab.check();
  await tab.follow('Show refusals');
  await tab.select('nobody@localhost');
  await tab.see('2', tab.fact('Count'));
  assert.equal(await tab.row('onerror').count(), 0);
  await tab.check();
});

story('the reasons of the spam filter are offered to those who may read the message', async (tab, server) => {
  await server.addAccount('alice@localhost', 'operator');
  await tab.logIn('alice@localhost');
  for (const [address, buttons] of [[to, 0], ['alice@localhost', 1]]) {
    await tab.page.goto(`/messages/${await server.send({ to: address, subject: 'Offer' })}`);
    await tab.see(`Delivered to ${address}`);
    assert.equal(await tab.page.getByRole('button', { name: 'Show reasons' }).count(), buttons);
  }
  await tab.click('Show reasons');
  await tab.see('The spam filter has not learned enough, or is turned off.');
  await tab.check();
});

story('Today leads to a held message, which is released', async (tab, server) => {
  await server.addAccount('alice@localhost');
  const message = await server.send({ user: 'alice@localhost', to: 'bob@example.net', subject: 'Order' });
  const state = async () => (await server.get('/queue')).items[0].state;
  await until(async () => (await state()) !== 'due');
  await tab.logIn();
  await tab.page.goto(`/messages/${message}`);
  await tab.click('Hold');
  await until(async () => (await state()) === 'held');
  await tab.visit('Today');
  await tab.follow('Show held mail');
  await tab.select('bob@example.net');
  await tab.click('Release');
  await tab.see('No mail is held');
  assert.notEqual(await state(), 'held');

  await until(async () => (await state()) !== 'due');
  await tab.page.goto('/queue?q=example.net');
  await tab.act('Retry all');
  await until(async () => (await state()) !== 'due');
  await tab.select('bob@example.net');
  tab.expectFailed(/status of 404.*\/queue\//);
  await tab.act('Delete');
  await tab.click('Clear the search');
  await tab.see('The queue is empty');
});

story('a webhook is added, tested, sent again and changed', async (tab) => {
  const { url, ids } = await endpoint('<script>alert(1)</script>');
  await tab.logIn();
  await tab.visit('Webhooks');
  await tab.click('Add webhook…');
  await tab.check();
  await tab.submit({ URL: url, 'Allow http': true });
  const secret = await tab.secret();
  assert.match(secret, /^whsec_/);
  await tab.click('Send a test');
  await tab.panel.locator('summary', { hasText: 'Delivered' }).click();
  await tab.see('<script>alert(1)</script>');
  await tab.click('Send again');
  await tab.panel.locator('summary').nth(1).waitFor();
  await tab.act('Send a period again', { Since: '2020-01-01T00:00' });
  await until(() => ids.length >= 3);
  await tab.act('Edit', { 'message.bounced': true });
  await tab.see('message.bounced', tab.fact('Events'));
  await tab.act('Replace secret');
  assert.notEqual(await tab.secret(), secret);
  await tab.click('Disable');
  await tab.row('Disabled').waitFor();
  tab.expectFailed(/status of 404.*\/webhooks\//);
  await tab.act('Delete');
  await tab.see('No webhooks yet');
});

story('scripts in subjects, names and links stay text', async (tab, server) => {
  const script = '<img src=x onerror=alert(1)><script>alert(2)</script>';
  await server.send({ to, subject: script });
  await server.post(`/tokens?reason=${encodeURIComponent(script)}`, { name: script });
  await tab.logIn();
  for (const name of ['Messages', 'Tokens', 'Audit']) {
    await tab.visit(name);
    await tab.select(script);
    await tab.see(script, tab.page.locator('h1, .panel'));
    assert.equal(await tab.page.locator('body :is(img, script)').count(), 0);
  }
  // Nor can a link put a command into the line that is copied to a shell.
  await tab.page.goto(`/messages?q=${encodeURIComponent("'; $(reboot) <i>")}`);
  assert.equal(await tab.page.locator('.shell code').textContent(), "angarium find ''\\''; $(reboot) <i>'");
});
