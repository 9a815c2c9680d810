// Labels: their figures, conversations, nesting, the labels of a team, and those from Gmail.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { createServer } from 'node:tls';
import { Tab } from '../browser.mjs';
import { CERTIFICATE, KEY, trustProvider } from '../provider.mjs';
import { until } from '../server.mjs';
import { mailStory, USER, webmail } from '../webmail.mjs';

const BOB = 'bob@localhost';
const DESK = 'desk@localhost';
const DAY_MS = 86_400_000;

const line = ({ page }, name) => page.getByRole('navigation', { name: 'Folders' }).getByRole('link', { name: new RegExp(`^${name}`) });

/** Waits until the first line of the sidebar with this name has this figure. */
const counts = (mail, name, unread) =>
  until(async () => (await line(mail, name).first().textContent()) === (unread ? `${name}${unread} unread` : name));

/** Waits until the list has these subjects, in this order. */
const lists = (mail, ...subjects) => until(async () => (await mail.subjects()).join() === subjects.join());

const define = (mail, names) => {
  const labels = Object.fromEntries(Object.entries(names).map(([keyword, name]) => [keyword, { name, colour: '#5a9e3a' }]));
  return mail.jmap('Preferences/set', { update: { singleton: { labels } } });
};

const countOf = async (mail, filter) => (await mail.jmap('Email/query', { filter })).ids.length;

async function typeLabel(mail, name) {
  await mail.press('l');
  await mail.dialog.getByRole('textbox').fill(name);
  await mail.press('Enter');
}

mailStory('a label follows its conversation, counts it once, and archives as in Gmail', async (mail) => {
  const reply = (text) => mail.deliver({ subject: 'Re: Roof', rest: `References: <roof@post.example>\r\n\r\n${text}` });
  const keywords = ['$seen', 'to_do'];
  await define(mail, { to_do: 'To do' });
  await mail.add([
    { subject: 'Roof', headers: 'Message-ID: <roof@post.example>\r\n', keywords, at: Date.now() - 9 * DAY_MS },
    { subject: 'Re: Roof', folder: 'sent', from: USER, headers: 'References: <roof@post.example>\r\n', keywords, at: Date.now() - 8 * DAY_MS },
    { subject: 'Loan', folder: 'Bank', keywords, at: Date.now() - 2 * DAY_MS },
    { subject: 'Old', folder: 'trash', keywords: ['to_do'] },
  ]);
  await mail.start();
  await mail.folder('To do');
  await lists(mail, 'Loan', 'Roof');
  await counts(mail, 'To do', 0);

  await reply('We come on Monday.');
  await reply('Or rather on Tuesday.');
  await lists(mail, 'Roof', 'Loan');
  await mail.see('Or rather on Tuesday.', mail.item('Roof'));
  await counts(mail, 'To do', 1);
  await counts(mail, 'Inbox', 1);
  await counts(mail, 'Sent', 0);
  assert.equal(await mail.page.locator('.list-heading .figures').textContent(), '2');
  await mail.check();

  await mail.page.goto(`/mail/search?q=${encodeURIComponent('label:"To do" is:unread')}`);
  await lists(mail, 'Roof');

  // Without conversations, only the messages with the keyword have the label.
  await mail.jmap('Preferences/set', { update: { singleton: { conversations: false } } });
  await counts(mail, 'Inbox', 2);
  await counts(mail, 'To do', 0);
  await mail.jmap('Preferences/set', { update: { singleton: { conversations: null } } });
  await counts(mail, 'To do', 1);

  await mail.folder('To do');
  await mail.page.getByRole('checkbox', { name: 'Select all' }).check();
  await mail.click('Archive');
  await until(async () => (await countOf(mail, { inMailbox: await mail.folderId('inbox') })) === 0);
  for (const folder of ['Bank', 'sent']) assert.equal(await countOf(mail, { inMailbox: await mail.folderId(folder) }), 1, folder);
  await lists(mail, 'Roof', 'Loan');

  await mail.read('Roof');
  await counts(mail, 'To do', 0);
  await mail.folder('Archive');
  await mail.read('Roof');
  await typeLabel(mail, 'To do');
  await until(async () => (await countOf(mail, { hasKeyword: 'to_do', subject: 'Roof' })) === 0);

  await mail.folder('To do');
  await lists(mail, 'Loan');
  await mail.read('Loan');
  await mail.click('Remove label');
  await mail.see('To do is empty');
  await mail.click('Undo');
  await lists(mail, 'Loan');
});

mailStory('labels nest, take dragged mail, and are counted where they do not fit', async (mail) => {
  const many = { a: 'Autumn', b: 'Bills', c: 'Car', d: 'Doctor', e: 'Work trips' };
  await define(mail, many);
  await mail.add([{ subject: 'Offer' }, { subject: 'Visit' }, { subject: 'Everything', keywords: [...Object.keys(many), '$other'] }]);
  await mail.start();
  await mail.see('+3', mail.item('Everything'));
  assert.deepEqual(await mail.item('Everything').locator('.label').allTextContents(), ['Autumn', 'Bills']);

  await mail.read('Offer');
  await typeLabel(mail, 'Work / Clients');
  await mail.see('Work/Clients', mail.item('Offer'));
  const names = () => mail.page.getByRole('list', { name: 'Labels' }).locator('bdi').allTextContents();
  assert.deepEqual((await names()).slice(4), ['Work', 'Clients', 'Work trips']);

  await mail.item('Visit').dragTo(line(mail, 'Clients'));
  await mail.see('Work/Clients', mail.item('Visit'));
  await counts(mail, 'Clients', 1);
  await mail.check();

  await mail.click('Labels in Work');
  await line(mail, 'Clients').waitFor({ state: 'detached' });
  await mail.click('Labels in Work');

  await mail.page.goto('/settings/mail');
  await mail.click('Change…', mail.page.getByRole('listitem').filter({ has: mail.page.getByText('Work', { exact: true }) }));
  await mail.submit({ Name: 'Firma' });
  await mail.see('Firma/Clients');
  await mail.page.goto('/mail');
  await line(mail, 'Clients').click();
  await until(async () => (await mail.subjects()).sort().join() === 'Offer,Visit');
});

mailStory('a team shares the labels of its mailbox, but not read marks or private labels', async (mail, server) => {
  await server.addAccount(BOB);
  await server.shell('group', 'add', DESK, USER, BOB, '--mailbox', '--own-seen');
  for (const subject of ['Stairs', 'Printer']) await server.send({ to: DESK, subject, rest: '\r\nPlease help.' });
  const [accountId] = (await mail.jmap('Principal/query', { filter: { email: DESK } })).ids;

  // An earlier version has put a private label on the team's mail.
  await define(mail, { 'label-1': 'Nörgler' });
  const [printer] = (await mail.jmap('Email/query', { accountId, filter: { subject: 'Printer' } })).ids;
  await mail.jmap('Email/set', { accountId, update: { [printer]: { 'keywords/label-1': true } } });

  const bob = webmail(await Tab.open(mail.page.context().browser(), server), BOB);
  for (const member of [mail, bob]) await member.start(`/mail/inbox?account=${accountId}`);
  await mail.see('Nörgler', mail.item('Printer'));

  await mail.read('Stairs');
  await typeLabel(mail, 'Nora übernimmt');
  await bob.see('Nora übernimmt', bob.item('Stairs'));
  await counts(bob, 'Nora übernimmt', 1);
  await counts(mail, 'Nora übernimmt', 0);
  const colourFor = (member) => member.item('Stairs').locator('.label').evaluate((label) => label.style.getPropertyValue('--colour'));
  assert.equal(await colourFor(bob), await colourFor(mail));
  assert.doesNotMatch(await bob.page.locator('body').innerText(), /Nörgler/);

  await bob.folder('Nora übernimmt');
  await lists(bob, 'Stairs');
  await bob.check();

  await typeLabel(mail, 'Nörgler');
  await mail.see(`Everybody who uses ${DESK} will see this label`);
  assert.equal((await bob.jmap('SharedLabel/get', { accountId })).list.length, 1);
  await mail.click('Share the label');
  await bob.see('Nörgler', bob.item('Stairs'));

  await mail.page.goto('/settings/mail');
  await mail.see(`Labels of ${DESK}`);
  await mail.check();
  await mail.click('Change…', mail.page.getByRole('listitem').filter({ hasText: 'Nora übernimmt' }));
  await mail.submit({ Name: 'Erledigt' });
  await bob.page.locator('.list').getByRole('heading', { name: 'Erledigt' }).waitFor();

  assert.deepEqual(bob.errors, []);
  await bob.page.close();
});

mailStory('a reader of a folder sees the labels that its owner shows, and changes none', async (mail, server) => {
  await server.addAccount(BOB);
  await define(mail, { open: 'Open', secret: 'Job search' });
  await mail.add([{ subject: 'Plan', folder: 'Projects', keywords: ['open', 'secret'] }]);
  await mail.imap(`SETACL Projects ${BOB} lr`);
  const { accountId } = await mail.jmap('Mailbox/get');

  await mail.start('/settings/mail');
  await mail.click('Change…', mail.page.getByRole('listitem').filter({ hasText: 'Open' }));
  await mail.submit({ 'Show it to': true });
  await mail.see('The people you share folders with see it.');

  const bob = webmail(await Tab.open(mail.page.context().browser(), server), BOB);
  await bob.start();
  await bob.folder('Open');
  await bob.read('Plan');
  assert.deepEqual(await bob.pane.locator('.label').allTextContents(), ['Open']);
  assert.equal(await bob.page.getByRole('button', { name: /^(Remove label|Label)$/ }).count(), 0);

  for (const change of [{ create: { new: { keyword: 'new', name: 'New', colour: '#5a9e3a' } } }, { update: { open: { name: 'Shut' } } }, { destroy: ['open'] }])
    await assert.rejects(bob.jmap('SharedLabel/set', { accountId, ...change }), /forbidden/);
  await assert.rejects(bob.jmap('Preferences/get', { accountId }), /accountNotSupportedByMethod/);

  assert.deepEqual(bob.errors, []);
  await bob.page.close();
});

/** Answers as Gmail does for an account with one message, which is in the inbox and has the label "Büro". */
async function startGmail() {
  const text = 'Subject: Contract\r\n\r\nSigned.\r\n';
  const folders = [['', 'INBOX'], ['', 'B&APw-ro'], ['\\All', '[Gmail]/All Mail']];
  const answers = [
    [/CAPABILITY/, '* CAPABILITY IMAP4rev1 X-GM-EXT-1\r\n'],
    [/LIST/, folders.map(([use, name]) => `* LIST (${use}) "/" "${name}"\r\n`).join('')],
    [/EXAMINE/, '* 1 EXISTS\r\n* OK [UIDVALIDITY 1] valid\r\n'],
    [/BODY/, `* 1 FETCH (UID 1 BODY[] {${text.length}}\r\n${text})\r\n`],
    [/FETCH/, `* 1 FETCH (UID 1 FLAGS () INTERNALDATE "01-Jan-2026 10:00:00 +0000" RFC822.SIZE ${text.length} X-GM-MSGID 7 X-GM-LABELS ("B&APw-ro"))\r\n`],
  ];

  const gmail = createServer({ cert: readFileSync(CERTIFICATE), key: readFileSync(KEY) }, (socket) => {
    socket.write('* OK ready\r\n');
    createInterface({ input: socket })
      .on('error', () => socket.destroy())
      .on('line', (command) => {
        const [, answer = ''] = answers.find(([pattern]) => pattern.test(command)) ?? [];
        socket.write(`${answer}${command.split(' ')[0]} OK done\r\n`);
      });
  });
  await once(gmail.unref().listen(0, '127.0.0.1'), 'listening');
  return String(gmail.address().port);
}

mailStory('the import from Gmail makes labels', async (mail) => {
  await mail.start('/settings/data');
  await mail.click('Import mail…');
  await mail.submit({ 'Address or user name': 'nora@gmail.com', 'IMAP server': '127.0.0.1', Port: await startGmail(), Password: 'secret' });
  await mail.see('1', mail.fact('Imported'));

  await mail.page.goto('/mail');
  await mail.see('Büro', mail.item('Contract'));
  await counts(mail, 'Büro', 1);
  assert.equal(await countOf(mail, {}), 1);
  assert(!(await mail.jmap('Mailbox/get')).list.some(({ name }) => name === 'Büro'));
}, { settings: trustProvider });

mailStory('the console’s import from Gmail asks for labels, unless that is turned off', async (tab) => {
  // The console's form has no port, so its request cannot be led to a stand-in for Gmail.
  const bodies = [];
  await tab.page.route('**/imap-import', (route) => {
    bodies.push(route.request().postDataJSON());
    return route.fulfill({ json: { copied: 1, failed: 0, not_copied: [], notes: [] } });
  });
  await tab.logIn();

  const gmail = { 'IMAP server': '127.0.0.1', 'User name': 'nora@gmail.com', Password: 'secret' };
  for (const [index, choice] of [{}, { 'Keep Gmail’s labels': false }].entries()) {
    await tab.page.goto(`/accounts?id=${USER}`);
    await tab.click('Import mail…');
    await tab.submit({ ...gmail, ...choice });
    await until(() => bodies.length > index);
  }
  assert.deepEqual(bodies.map(({ labels }) => Boolean(labels)), [true, false]);
});

mailStory('a label named Junk does not get the keyword by which mail programs know spam', async (mail) => {
  await mail.add([{ subject: 'Old chairs' }]);
  await mail.start();
  await mail.read('Old chairs');
  await typeLabel(mail, 'Junk');

  const keywordsNow = async () => Object.keys((await mail.jmap('Email/get', { ids: null, properties: ['keywords'] })).list[0].keywords);
  assert.match(await until(async () => (await keywordsNow()).find((keyword) => !keyword.startsWith('$'))), /^label-/);
});
