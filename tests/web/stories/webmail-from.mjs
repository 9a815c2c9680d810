// The address from which an answer leaves: the one that was written to, or one that the user has typed.
import assert from 'node:assert/strict';
import { PHONE } from '../browser.mjs';
import { CERTIFICATE, KEY, trustProvider } from '../provider.mjs';
import { startRemote } from '../remote.mjs';
import { PASSWORD, Server, until } from '../server.mjs';
import { mailStory, network, USER } from '../webmail.mjs';

const JONAS = 'jonas@post.example';
const FRIEND = 'ida@post.example';
const BOB = 'bob@localhost';
const SALES = 'sales@localhost';
const TAGGED = 'nora+shop@localhost';
const GARAGE = 'garage@example.net';
const NAME = 'Nora Liddell';
const BOTH_SEEN = /The recipient will see both/;

/** The lines of all mail that has left for other servers. */
const lines = [];
const ROUTE = `routes."*".port=${await startRemote({}, lines)}`;

/** Runs in the page. Records the submissions, and shortens the hold for Undo. */
function watchSubmissions() {
  const send = fetch;
  globalThis.submissions = [];
  globalThis.fetch = (address, options) => {
    const body = options?.body?.replace('"HOLDFOR":"10"', '"HOLDFOR":"1"');
    if (body?.includes('"EmailSubmission/set"')) globalThis.submissions.push(...Object.values(JSON.parse(body).methodCalls[0][1].create ?? {}));
    return send(address, { ...options, body });
  };
}

/** Runs in the page. Makes the copies of messages look as an earlier version of the app has kept them. */
function keepAsBefore() {
  const { put } = IDBObjectStore.prototype;
  IDBObjectStore.prototype.put = function (value, key) {
    const isContent = String(key).includes('content ');
    if (isContent) globalThis.copies = (globalThis.copies ?? 0) + 1;
    const older = (name, it) => (name === 'answerFrom' ? undefined : name === 'request' ? 'older' : it);
    return put.call(this, isContent ? JSON.parse(JSON.stringify(value, older)) : value, key);
  };
}

/** The user has a name, a signature, a Reply-To, an alias, a catch-all and a mask. */
function senderStory(name, run, { settings = [ROUTE], ...options } = {}) {
  mailStory(name, async (mail, server) => {
    await server.shell('alias', 'add', SALES, USER);
    await server.shell('domain', 'add', 'example.net');
    await server.shell('domain', 'catch-all', 'example.net', USER);
    await server.shell('account', 'identity', 'add', USER, '@example.net');
    const { mask } = await server.shell('mask', 'add', USER);
    await mail.jmap('Identity/set', { update: { I0: { name: NAME, textSignature: `Liddell, ${USER}`, replyTo: [{ email: 'office@localhost' }] } } });
    await mail.page.addInitScript(watchSubmissions);

    const form = mail.page.getByRole('form', { name: 'Compose' });
    const from = form.getByLabel('From', { exact: true });
    await run(Object.assign(mail, {
      form, from, mask,
      sender: () => from.evaluate((field) => field.selectedOptions?.[0].text ?? field.value),
      field: (label) => form.getByRole(label === 'Subject' ? 'textbox' : 'combobox', { name: label, exact: true }),
      submission: () => mail.page.evaluate(() => globalThis.submissions.at(-1)),
      /** `to` is the recipient of the delivery, and `header` what the sender has written. */
      receive: (subject, to, header = `To: ${to}`) => mail.deliver({ to, subject, rest: `${header}\r\n\r\nHello.` }),
      async answer(subject, key = 'r') {
        await mail.read(subject);
        await mail.pane.getByRole('heading', { name: subject }).waitFor();
        await mail.press(key);
        await from.waitFor();
      },
      async typeSender(address) {
        await mail.click('Type another address');
        await form.locator('.from input:focus').waitFor();
        await mail.page.keyboard.type(address);
      },
      /** Presses the button, and returns the message that then reaches the other server. */
      async sent(button = 'Send') {
        const start = lines.length;
        await mail.click(button);
        await until(() => lines.length > start && /^--.*--$/.test(lines.slice(start).findLast(Boolean)));
        return lines.slice(start).join('\n').replace(/=\n/g, '');
      },
    }), server);
  }, { settings, ...options });
}

const fromOf = (message) => message.match(/^From: (.*)/m)[1].replaceAll('"', '');

function assertMasked(message, mask) {
  assert.equal(fromOf(message).replace(/[<>]/g, ''), mask);
  assert.doesNotMatch(message, /nora|Liddell|office@/i);
}

senderStory('a reply comes from the alias, the tagged address or the catch-all that was written to', async (mail) => {
  for (const [subject, to] of [['Alias', SALES], ['Tag', TAGGED], ['Catch-all', GARAGE]]) await mail.receive(subject, to, `To: ${to}, ${FRIEND}`);
  await mail.start();

  const sent = {};
  for (const [subject, address] of [['Alias', SALES], ['Tag', TAGGED], ['Catch-all', GARAGE]]) {
    await mail.answer(subject, 'a');
    assert((await mail.sender()).includes(address), subject);
    assert.equal(await mail.field('To').getAttribute('aria-description'), `${JONAS}, ${FRIEND}`);
    await mail.check();
    sent[subject] = await mail.sent();

    const { ids } = await mail.jmap('Email/query', { filter: { subject, inMailbox: await mail.folderId('inbox') } });
    assert.equal((await mail.submission()).answeredEmail.id, ids[0]);
  }

  assert(fromOf(sent.Alias).includes(SALES));
  assert.equal(fromOf(sent.Tag), `${NAME} <${TAGGED}>`);
  assert.match(sent.Tag, /Liddell, nora@localhost/);
  assert.equal(fromOf(sent['Catch-all']), `${NAME} <${GARAGE}>`);
  assert.doesNotMatch(sent['Catch-all'], /nora@|^Reply-To/m);

  // A signature without an address stays. A reply to one's own reply keeps its sender, and its recipient.
  await mail.jmap('Identity/set', { update: { I0: { textSignature: 'Kind regards' } } });
  await mail.page.goto('/mail/sent');
  await mail.answer('Catch-all');
  await mail.editor.getByText('Kind regards').waitFor();
  assert.equal(await mail.sender(), `${NAME} <${GARAGE}>`);
  assert.equal(await mail.field('To').getAttribute('aria-description'), `${JONAS}, ${FRIEND}`);
});

senderStory('addresses that the sender has guessed choose no sender, and a reply to masked mail keeps its mask', async (mail) => {
  await mail.receive('Guessed alias', USER, `To: ${SALES}\r\nDelivered-To: ${SALES}\r\nX-Angarium-Mask: ${mail.mask}`);
  await mail.receive('Guessed owner', mail.mask, `To: ${USER}\r\nCc: ${SALES}`);
  await mail.start();

  await mail.answer('Guessed alias');
  assert.equal(await mail.sender(), `${NAME} <${USER}>`);
  await mail.click('Discard draft');

  await mail.answer('Guessed owner');
  assert.deepEqual(await mail.from.locator('option').allTextContents(), [mail.mask]);
  assert.equal(await mail.form.getByRole('button', { name: 'Type another address' }).count(), 0);
  assertMasked(await mail.sent(), mail.mask);
});

senderStory('the sender follows a right that was given after the message had been opened', async (mail, server) => {
  await server.shell('domain', 'add', 'example.com');
  await server.shell('domain', 'catch-all', 'example.com', USER);
  await mail.receive('Roof', 'roof@example.com');
  await mail.start();
  await mail.answer('Roof');
  assert.equal(await mail.sender(), `${NAME} <${USER}>`);
  await mail.click('Discard draft');

  await server.shell('account', 'identity', 'add', USER, '@example.com');
  await until(async () => {
    await mail.answer('Roof');
    const sender = await mail.sender();
    await mail.click('Discard draft');
    return sender === `${NAME} <roof@example.com>`;
  });
});

senderStory('mail in a team’s mailbox is answered as the team, whomever else it names', async (mail, server) => {
  await server.shell('group', 'add', 'desk@localhost', USER, '--mailbox', '--send-as', '--mail', 'both');
  await mail.receive('Stairs', 'desk@localhost', `To: ${SALES}`);
  const [desk] = (await mail.jmap('Principal/query', { filter: { email: 'desk@localhost' } })).ids;

  await mail.start();
  await mail.answer('Stairs');
  assert.match(await mail.sender(), /desk@localhost/);
  await mail.click('Discard draft');

  await mail.page.goto(`/mail/inbox?account=${desk}`);
  await mail.answer('Stairs');
  assert.match(fromOf(await mail.sent()), /desk@localhost/);
  assert.equal((await mail.submission()).answeredEmail.accountId, desk);
});

senderStory('fetched mail is answered from its connected account', async (mail) => {
  const old = 'old@provider.test';
  const provider = new Server();
  try {
    await provider.start([`tls.certificate=${CERTIFICATE}`, `tls.key=${KEY}`]);
    await provider.post('/domains', { domain: 'provider.test' });
    await provider.addAccount(old);
    await provider.send({ to: old, subject: 'Earlier', rest: `To: ${SALES}\r\n\r\nHello.` });

    await mail.start('/settings/connected');
    await mail.act('Connect an account', {
      'Address at the other provider': old, Password: PASSWORD, Incoming: `127.0.0.1:${provider.ports.imaps}`, 'Also send': true, Outgoing: `127.0.0.1:${provider.ports.submissions}`,
    });
    await mail.see('Fetched: 1');
    await mail.page.goto('/mail');
    await mail.answer('Earlier');
    assert.match(await mail.sender(), /old@provider\.test/);
  } finally {
    await provider.end();
  }
}, { settings: trustProvider });

senderStory('a typed sender is used if it is allowed, and named if it is not, also on a phone', async (mail, server) => {
  await server.addAccount(BOB);
  await mail.start();
  await mail.click('Write');
  await mail.field('To').fill(JONAS);
  await mail.field('Subject').fill('Tyres');
  await mail.editor.pressSequentially('Four, please.');

  await mail.typeSender('garage');
  await mail.click('Send');
  await mail.see('“garage” is not an email address.');
  await mail.check();
  await mail.from.fill('');
  await mail.click('Send');
  await mail.see('Enter the address to send from.');

  for (const address of [BOB, 'nora@elsewhere.example']) {
    await mail.from.fill(address);
    await mail.click('Send');
    await mail.see(`You may not send from ${address}.`);
    assert.equal(await mail.sender(), address);
  }

  await mail.from.fill(GARAGE);
  const message = await mail.sent();
  assert.equal(fromOf(message), `${NAME} <${GARAGE}>`);
  assert.match(message, /Four, please\./);
  assert.doesNotMatch(message, /nora@/);
  assert.equal((await mail.submission()).answeredEmail, null);
}, PHONE);

senderStory('a typed mask loses name and signature, and a reopened draft keeps its sender', async (mail) => {
  await mail.receive('Question', USER);
  await mail.start();

  await mail.answer('Question');
  await mail.editor.getByText('Liddell').waitFor();
  await mail.typeSender(GARAGE);
  await mail.press('Escape');
  await mail.see('Draft saved.');

  await mail.click('Write');
  await mail.field('To').fill(JONAS);
  await mail.field('Subject').fill('Order');
  await mail.editor.getByText('Liddell').waitFor();
  await mail.typeSender(mail.mask);
  await mail.editor.getByText('Liddell').waitFor({ state: 'detached' });
  await mail.click('Type another address');
  assert.equal(await mail.sender(), mail.mask);
  await mail.click('Save and close');
  await until(async () => (await mail.jmap('Email/query', { filter: { hasKeyword: '$draft' } })).ids.length === 2);

  await mail.folder('Drafts');
  await mail.item('Order').click();
  assert.equal(await mail.sender(), mail.mask);
  assertMasked(await mail.sent(), mail.mask);

  await mail.read('Question');
  assert.equal(await mail.sender(), `${NAME} <${GARAGE}>`);
  assert.equal(fromOf(await mail.sent()), `${NAME} <${GARAGE}>`);
  assert(!('answeredEmail' in (await mail.submission())));
});

senderStory('a mail program’s draft of a reply to masked mail opens with the mask', async (mail) => {
  await mail.receive('Which size?', mail.mask);
  await until(async () => (await mail.jmap('Email/query')).ids.length);
  const { ids } = await mail.jmap('Email/query');
  const [{ messageId: [id] }] = (await mail.jmap('Email/get', { ids, properties: ['messageId'] })).list;
  await mail.add([{ folder: 'drafts', keywords: ['$draft'], from: `${NAME} <${USER}>`, to: JONAS, subject: 'Size 40', headers: `In-Reply-To: <${id}>\r\n` }]);

  await mail.start('/mail/drafts');
  await mail.read(JONAS);
  await mail.from.waitFor();
  assert.deepEqual(await mail.from.locator('option').allTextContents(), [mail.mask]);
});

senderStory('a read receipt comes from the address that was written to', async (mail) => {
  const header = `To: ${SALES}\r\nDisposition-Notification-To: ${JONAS}`;
  for (const to of [GARAGE, mail.mask]) await mail.receive(`For ${to}`, to, header);
  await mail.start();

  for (const to of [GARAGE, mail.mask]) {
    await mail.read(`For ${to}`);
    await mail.pane.getByRole('heading', { name: to }).waitFor();
    const receipt = await mail.sent('Send a read receipt');
    assert(fromOf(receipt).includes(to) && receipt.includes(`Final-Recipient: rfc822; ${to}`), receipt);
    assert.doesNotMatch(receipt, /nora@|sales@/);
    assert((await mail.submission()).answeredEmail.id);
  }
});

senderStory('a forward of masked mail leaves from the mask, unless the user chooses another sender and is warned', async (mail) => {
  const { form, mask } = mail;
  const main = { label: `${NAME} <${USER}>` };
  await mail.receive('Voucher', mask);
  await mail.start();

  async function forward(how) {
    await mail.read('Voucher');
    await mail.click('More for this message');
    await mail.choose(how);
    await mail.field('To').fill(FRIEND);
    assert.equal(await mail.sender(), mask);
  }

  for (const how of [/^Forward(?! as)/, 'Forward as attachment']) {
    await forward(how);
    await mail.from.selectOption(main);
    await mail.see(BOTH_SEEN, form.getByRole('alert'));
    await mail.check();
    await mail.from.selectOption({ label: mask });
    await form.getByText(BOTH_SEEN).waitFor({ state: 'detached' });
    assertMasked(await mail.sent(), mask);
    assert((await mail.submission()).answeredEmail.id);

    await mail.page.goto('/mail');
    await mail.item('Voucher').waitFor();
    await forward(how);
    await mail.from.selectOption(main);
    const message = await mail.sent();
    assert.equal(fromOf(message), main.label);
    assert.doesNotMatch(message.split('\n\n')[0], /^(References|In-Reply-To)/m);
    assert.equal((await mail.submission()).answeredEmail, null);
  }
});

senderStory('a copy that an earlier version has kept is answered from its mask, also offline', async (mail, server) => {
  const { page } = mail;
  const { origin, cut } = await network(server);
  await mail.receive('Masked', mail.mask);
  await mail.receive('Plain', USER);
  await page.addInitScript(keepAsBefore);
  await mail.start(`${origin}/mail`);
  await mail.click('Write');
  await mail.click('Discard draft');
  for (const subject of ['Masked', 'Plain']) await mail.read(subject);
  await page.waitForFunction(() => globalThis.copies >= 2 && navigator.serviceWorker.controller);

  mail.expectFailed(/net::ERR_/);
  cut();
  await page.reload();
  await mail.see('You are offline.');
  for (const [subject, sender] of [['Masked', mail.mask], ['Plain', `${NAME} <${USER}>`]]) {
    await mail.answer(subject);
    assert.equal(await mail.sender(), sender);
    await mail.click('Discard draft');
  }
});

senderStory('a colleague sees who has written from a mask, and no sender can claim that', async (mail, server) => {
  const claim = `X-Angarium-Written-By: ${SALES}\r\n`;
  await server.addAccount(BOB);
  const { mask } = await server.shell('mask', 'add', BOB);
  await server.send({ user: BOB, from: mask, to: USER, subject: 'From the boss' });
  await server.send({ user: BOB, to: USER, subject: 'By a colleague', rest: `${claim}\r\nHello.` });
  await mail.deliver({ subject: 'From outside', rest: `${claim}\r\nHello.` });
  await mail.start();

  await mail.read('From the boss');
  await mail.see(`${BOB} wrote this from a masked address.`, mail.pane);
  await mail.check();
  for (const subject of ['By a colleague', 'From outside']) {
    await mail.read(subject);
    await mail.pane.getByRole('heading', { name: subject }).waitFor();
    await mail.pane.locator('.origin').waitFor();
    assert.equal(await mail.pane.getByText('wrote this from').count(), 0, subject);
  }
});

senderStory('a link in a message is followed from the address that the message came to', async (mail) => {
  await mail.deliver({ to: mail.mask, subject: 'Text', rest: `\r\nWrite to ${JONAS}.` });
  await mail.deliver({ to: GARAGE, subject: 'Markup', rest: `Content-Type: text/html\r\n\r\n<a href="mailto:${JONAS}">Write to us</a>` });
  await mail.start();

  await mail.read('Text');
  await mail.pane.getByRole('link', { name: JONAS }).click();
  await mail.from.waitFor();
  assert.equal(await mail.sender(), mail.mask);
  await mail.field('Subject').fill('Question');
  assert.doesNotMatch(await mail.sent(), /liddell|nora/i);

  await mail.read('Markup');
  await mail.pane.frameLocator('iframe').getByRole('link', { name: 'Write to us' }).click();
  await mail.from.waitFor();
  assert.equal(await mail.sender(), `${NAME} <${GARAGE}>`);
});

senderStory('a new message leaves from the sender that is shown, whatever its subject', async (mail) => {
  await mail.deliver({ to: mail.mask, from: JONAS, subject: 'Bill' });
  await mail.start();
  await mail.click('Write');
  await mail.field('To').fill(JONAS);
  await mail.field('Subject').fill('Re: Bill');
  assert.equal(fromOf(await mail.sent()), `${NAME} <${USER}>`);
});

senderStory('the composer says that masks are turned off', async (mail, server) => {
  await mail.receive('Masked', mail.mask);
  await server.shell('self-service', 'set', '--masks', 'off');
  await mail.start();
  await mail.answer('Masked');
  await mail.see('Your organisation has turned off masked addresses.', mail.form);
  await mail.check();
});

senderStory('a reader of a shared mailbox is told why its masked mail cannot be answered', async (mail, server) => {
  await server.addAccount(BOB);
  const { mask } = await server.shell('mask', 'add', BOB);
  await server.shell('mailbox', 'share', BOB, USER);
  const [bob] = (await mail.jmap('Principal/query', { filter: { email: BOB } })).ids;
  await mail.deliver({ to: mask, subject: 'For Bob' });
  await mail.start();

  await mail.page.goto(`/mail/inbox?account=${bob}`);
  await mail.read('For Bob');
  await mail.pane.getByRole('heading', { name: 'For Bob' }).waitFor();
  await mail.press('r');
  await mail.see(`This message came to a masked address of ${BOB}.`);
});
