// Writing: what the recipient gets, drafts that survive, sending that happens once, templates and the settings.
import assert from 'node:assert/strict';
import { activate, PHONE, Tab } from '../browser.mjs';
import { dav } from '../dav.mjs';
import { png } from '../messages.mjs';
import { modulesIn } from '../modules.mjs';
import { startRemote } from '../remote.mjs';
import { until } from '../server.mjs';
import { editorIn, paste, USER, webmail } from '../webmail.mjs';
import { BOB, file, has, messagesOf, writer, writingStory } from '../writer.mjs';

const PNG = png(1, 1);
const REMOTE_PORT = await startRemote({ 'ida@post.example': '451 4.7.1 Greylisted', 'gone@post.example': '550 5.1.1 <b>No such user</b>' });

/** Functions of ui/mail/compose/markup.ts and ui/mail/address.ts, an argument, and the result. */
const CONVERSIONS = [
  ['toText', '<p>a\n b</p><p>c<br>d</p><ol><li>e<li>f<ul><li>g</ul></ol><blockquote>h<blockquote>i</blockquote></blockquote>', 'a b\n\nc\nd\n\n1. e\n2. f\n   - g\n> h\n>> i'],
  ['toText', '<a href="https://a.example/">a.example</a> <a href="https://b.example/x">b</a><pre>  c\n d</pre><table><tr><td>e<td>f</table>', 'a.example b <https://b.example/x>\n  c\n d\ne f'],
  ['roundTrip', 'a  <b>\n\n  c\n> d\n>\n>> e\n-- \nf', 'a  <b>\n\n  c\n> d\n>\n>> e\n-- \nf'],
  ['addresses', '"Frey, Tom" <t@a>; Roux, M <m@b>\nAnn Lee\tann@c,x@d y@e <z@f>', '"Frey, Tom" <t@a>|"Roux, M" <m@b>|Ann Lee <ann@c>|"x@d y@e" <z@f>'],
  ['addresses', 'a@b c@d, nobody', 'a@b|c@d|nobody'],
];

writingStory('a new message with formats, files and a signature', async (mail) => {
  const { page, form } = mail;
  const [{ id }] = (await mail.jmap('Identity/get')).list;
  await mail.jmap('Identity/set', { update: { [id]: { name: 'Nora', htmlSignature: '<b>Nora</b><script>x()</script>' } }, create: { shop: { email: USER, name: 'Shop', textSignature: 'The shop' } } });
  const [{ id: book }] = (await mail.jmap('AddressBook/get')).list;
  await mail.jmap('ContactCard/set', { create: { bob: { addressBookIds: { [book]: true }, name: { full: 'Robert Ash' }, emails: { e: { address: BOB } } } } });
  await mail.start();
  const modules = await modulesIn(page, "export * from './mail/compose/markup'; export * from './mail/address';");
  const results = await modules.evaluate(({ toText, fromText, parseAddresses, written }, cases) => {
    const run = { toText, roundTrip: (text) => toText(fromText(text)), addresses: (text) => parseAddresses(text).map(written).join('|') };
    return cases.map(([name, text]) => [name, text, run[name](text)]);
  }, CONVERSIONS);
  assert.deepEqual(results, CONVERSIONS);

  await mail.press('c');
  await mail.field('To').and(page.locator(':focus')).waitFor();
  await mail.type('ash');
  await form.getByRole('option', { name: 'Robert Ash' }).waitFor();
  await mail.check();
  await mail.press('Enter');
  await mail.press('Control+Shift+B');
  await paste(mail.field('Bcc'), { text: `Nora <${USER}>; nobody` });
  await mail.field('Subject').fill('Offer');
  await mail.press('Enter');
  await mail.inEditor();
  await mail.type('Grüße, the offer is ');
  await mail.press('Control+b');
  await mail.type('attached');
  await mail.press('Control+b');
  await mail.press('Enter');
  await mail.type('oak');
  await mail.press('Control+Shift+8');
  await mail.type('\nash\n\n');
  await paste(mail.editor, { text: 'a mistake' });
  await mail.press('Control+z');
  await paste(mail.editor, { html: '<i style="color:red" onclick="x()">Oiled</i><img src="https://tracker.example/x" onerror="x()">' });
  await mail.type(' ');
  await mail.press('Control+k');
  await mail.submit({ 'Web or email address': 'shop.example/oak', Text: 'prices' });
  await mail.editor.getByRole('link', { name: 'prices' }).waitFor();
  await mail.press('Control+Enter');
  await mail.see('“nobody” is not an email address.');
  await mail.check();
  await mail.click('Remove nobody');
  await mail.click('Send');
  await mail.see('Send without an attachment?');
  await mail.click('Cancel');

  await mail.field('From').selectOption({ label: `Shop <${USER}>` });
  await until(async () => /prices\s+--\s+The shop$/.test((await mail.editor.innerText()).trim()));
  await mail.field('From').selectOption({ label: `Nora <${USER}>` });
  await mail.editor.focus();
  await paste(mail.editor, { image: PNG });
  await form.locator('input[type=file]').setInputFiles([file('offer.pdf', 'the offer'), file('wrong.pdf', 'no')]);
  await mail.click('Remove wrong.pdf');
  await mail.click('Send');
  await mail.see('Message sent.');
  const [message] = await mail.received('Offer');
  has(message, `From: "Nora" <${USER}>`, `To: "Robert Ash" <${BOB}>`, 'Grüße, the offer is attached\n- oak\n- ash\nOiled prices <https://shop.example/oak>\n\n-- \nNora\n');
  has(message, '<b>attached</b>', '<ul><li>oak</li><li>ash</li></ul>', /<i style="color: ?red;?">Oiled<\/i>/, 'multipart/related', PNG.toString('base64').slice(0, 60), /filename="?offer.pdf/, `Content-ID: <${message.match(/src="cid:(.*?)"/)[1]}>`);
  assert.doesNotMatch(message, /^Bcc|mistake|x\(\)|wrong\.pdf|The shop/m);
  await mail.stored('INBOX', (all) => all.length === 1);
  assert.deepEqual(await messagesOf(mail, 'Drafts'), []);

  // Chromium reports the handlers already while the cleaner parses what was pasted.
  mail.errors = mail.errors.filter((error) => !/inline event handler|script-src-attr/.test(error));
});

writingStory('a reply to a blind copy comes from the address that got it', async (mail, server) => {
  await server.shell('alias', 'add', 'shop@localhost', USER);
  await mail.deliver({ user: BOB, to: 'shop@localhost', subject: 'Alias', rest: 'To: others@post.example\r\n\r\nHello.' });
  await mail.start();

  await mail.read('Alias');
  await mail.press('r');
  await mail.inEditor();
  await mail.type('Yes.');
  await mail.click('Send');
  has((await mail.received('Re: Alias'))[0], 'From: <shop@localhost>');
});

writingStory('a sent message shows what became of it', async (mail) => {
  await mail.start();
  await mail.write('Dates', 'Monday?');
  await mail.field('To').fill(`${BOB}, ida@post.example, gone@post.example, jo@post.example, lee@post.example`);
  await mail.click('Send');
  await mail.received('Dates');
  await until(async () => (await mail.jmap('EmailSubmission/get')).list[0].deliveryStatus['ida@post.example'].smtpReply.startsWith('4'));
  assert(!('deliveryTimes' in (await mail.jmap('EmailSubmission/get')).list[0]));

  await mail.stored('INBOX', (bounces) => bounces.length === 1);
  await mail.folder('Sent');
  await mail.read('Dates');
  await mail.see('could not be delivered', mail.pane);
  await mail.click('Expand all');
  const lines = mail.pane.getByRole('list', { name: 'Delivery' }).getByRole('listitem');
  await lines.filter({ hasText: /bob@localhost: delivered, \d\d:\d\d/ }).waitFor();
  await lines.filter({ hasText: 'ida@post.example: delayed, and will be tried again (their server has not accepted it)' }).waitFor();
  const gone = lines.filter({ hasText: 'gone@post.example: not delivered (this address does not exist)' });
  await gone.getByText('Details').click();
  await mail.see('<b>No such user</b>', gone);
  await lines.filter({ hasText: 'jo@post.example, lee@post.example: accepted by their server' }).waitFor();
  await mail.check();
}, { settings: [`routes."*".port=${REMOTE_PORT}`] });

writingStory('a reply in an international domain reaches a server without SMTPUTF8', async (mail, server) => {
  await server.shell('domain', 'add', 'bücher.example');
  await server.shell('alias', 'add', 'eva@bücher.example', USER);
  await server.shell('account', 'identity', 'add', USER, 'eva@bücher.example');
  await mail.add([{ from: 'max@müller.example', to: 'eva@xn--bcher-kva.example', subject: 'Shelves', text: 'Oak?' }]);
  await mail.start();
  await mail.read('Shelves');
  await mail.press('a');
  await mail.inEditor();
  await mail.type('Yes.');
  await mail.press('Escape');
  await mail.see('Draft saved.');
  await mail.click('Edit draft');
  await mail.click('Send');

  await until(async () => (await server.shell('find', 'Re: Shelves')).items[0]?.state === 'delivered');
  const [reply] = await messagesOf(mail, 'Sent');
  has(reply, 'From: <eva@xn--bcher-kva.example>', 'To: <max@xn--mller-kva.example>\n', /Message-ID: <[^>]*@xn--bcher-kva/);
  assert.doesNotMatch(reply, /^Cc:/m);
}, { settings: [`routes."*".port=${REMOTE_PORT}`] });

writingStory('replies and forwards', async (mail, server) => {
  await server.shell('account', 'identity', 'add', USER, 'shop@localhost');
  await mail.add([{
    from: 'Jonas <jonas@post.example>', to: 'shop@localhost', subject: 'AW: Stairs',
    headers: `Cc: ilse@post.example, ${USER}\r\nReply-To: ${BOB}\r\nMessage-ID: <2@post.example>\r\nReferences: <1@post.example>\r\nContent-Type: multipart/mixed; boundary=b\r\n`,
    text: '--b\nContent-Type: text/html\n\n<style>div{display:none}</style><table><tr><td>Oiled?</td></tr><tr><td>When?</td></tr></table>\n'
      + `--b\nContent-Type: application/pdf; name=sketch.pdf\nContent-Transfer-Encoding: base64\n\n${btoa('the sketch')}\n--b--`,
  }]);
  await mail.start();
  await mail.read('Stairs');
  await mail.press('a');
  await mail.inEditor();
  await mail.type('Yes.');
  await mail.click('Show the original');
  await mail.editor.getByText('Oiled?').waitFor();
  await mail.check();
  // A draft that is opened again is still an answer, with its quotation intact.
  await mail.press('Escape');
  await mail.see('Draft saved.');
  await mail.click('Edit draft');
  await mail.click('Send');
  const [reply] = await mail.received('Re: Stairs');
  has(reply, 'From: <shop@localhost>', `To: <${BOB}>\n`, 'Cc: <ilse@post.example>\n', 'In-Reply-To: <2@post.example>', 'References: <1@post.example> <2@post.example>');
  has(reply, /Yes\.\n\nOn .*, Jonas <jonas@post.example> wrote:\n> Oiled\?\n> When\?\n/, /<blockquote[^]*<table/);
  assert.doesNotMatch(reply, /display:none|sketch\.pdf/);
  await mail.stored('INBOX', ([original]) => original.includes('\\Answered'));
  assert.deepEqual(await messagesOf(mail, 'Drafts'), []);

  await mail.page.goto('/mail');
  await mail.read('Stairs');
  await mail.click('Expand all');
  const open = async (item) => {
    await mail.click('More for this message');
    await mail.choose(item);
  };
  for (const [mode, item] of [['forward', /^Forward(?! as)/], ['attach', 'Forward as attachment']]) {
    await open(item);
    await mail.field('To').fill(BOB);
    await mail.field('Subject').fill(mode);
    await mail.click('Send');
  }
  has((await mail.received('forward'))[0], 'Forwarded message', 'Subject: AW: Stairs', '<td>Oiled?', btoa('the sketch'));
  has((await mail.received('attach'))[0], 'Content-Type: message/rfc822', 'Message-ID: <2@post.example>', 'display:none');
  await mail.stored('INBOX', ([first]) => /\$forwarded/i.test(first));

  await mail.click('Reply', mail.pane);
  await mail.click('More options');
  await mail.choose('Switch to plain text');
  await mail.click('Show the original');
  await mail.field('Subject').fill('Between');
  await mail.editor.getByText('Oiled?').click();
  await mail.press('End');
  await mail.type('\nTwice.');
  await mail.press('Control+Enter');
  const [between] = await mail.received('Between');
  has(between, 'wrote:\n> Oiled?\nTwice.\n> When?\n');
  assert.doesNotMatch(between, /text\/html|^Cc/m);
});

writingStory('a draft survives a lost answer, a lost network, a crash and the end of the session', async (unused, server) => {
  const context = await unused.page.context().browser().newContext({ baseURL: server.origin });
  const openTab = async () => writer(webmail(await Tab.open(context, server)));
  const mail = await openTab();
  const { page, form } = mail;
  const isOnly = (...parts) => mail.stored('Drafts', (all) => all.length === 1 && parts.every((part) => all[0].includes(part)));
  await mail.start();
  await mail.write('Plan', 'one');
  await form.locator('input[type=file]').setInputFiles(file('plan.pdf', 'the plan'));
  await isOnly('\\Draft', 'one', btoa('the plan'));
  await mail.see('Saved', form);
  await mail.set({ lose: /"draft":/ });
  await mail.editor.fill('one two');
  await mail.press('Control+s');
  await mail.see('Only in this browser');
  await mail.type(' three');
  await mail.set({ cut: null });
  await isOnly('one two three', btoa('the plan'));
  await mail.see('Saved', form);

  await mail.set({ cut: /./ });
  await mail.type(' four');
  await mail.press('Control+s');
  await mail.see('Only in this browser');
  // A tab that is opened beside it leaves the draft alone.
  const other = await openTab();
  await other.page.goto('/mail?mailto=mailto:a%2Bb@post.example%3Fsubject=1%2B1');
  await other.form.getByRole('heading', { name: '1+1' }).waitFor();
  await other.see('a+b@post.example', other.form);
  await other.page.close();
  assert.doesNotMatch((await messagesOf(mail, 'Drafts')).join(), /four/);

  const crashed = page.waitForEvent('crash');
  (await context.newCDPSession(page)).send('Page.crash').catch(() => {});
  await crashed;
  const next = await openTab();
  await next.page.goto('/mail');
  await next.see('one two three four', next.editor);
  await isOnly('one two three four', btoa('the plan'));

  await next.set({ cut: /"draft":/ });
  await next.editor.fill('five');
  await context.clearCookies();
  await next.start();
  await next.see('five', next.editor);
  await isOnly('five', btoa('the plan'));
  await context.close();
  assert.deepEqual([...mail.errors, ...other.errors, ...next.errors], []);
});

writingStory('a draft that version 1.0 has left in the browser is recovered', async (mail) => {
  await mail.start();
  const { accountId, list: [identity] } = await mail.jmap('Identity/get');
  const fields = {
    identity, messageId: 'left@localhost', to: [{ name: null, email: BOB }], cc: [], bcc: [], subject: 'Left', isPlain: false, isTemplate: false,
    typed: { to: '', cc: '', bcc: '' }, html: '<div>My answer</div>', attachments: [{ key: 'k', name: 'plan.pdf', type: 'application/pdf', size: 8 }],
    inReplyTo: null, references: null, threadId: null, original: null, others: { to: [], cc: [] },
  };
  const state = { isOpen: true, isDirty: true, isDiscarded: false, emailId: null, replaces: null, submission: null };

  await mail.page.evaluate(async ([key, kept]) => {
    const database = await new Promise((resolve) => (indexedDB.open('mail').onsuccess = ({ target }) => resolve(target.result)));
    const transaction = database.transaction('values', 'readwrite');
    transaction.objectStore('values').put({ quote: '<blockquote>The question</blockquote>', files: new Map([['k', new Blob(['the plan'])]]) }, key);
    await new Promise((resolve) => (transaction.oncomplete = resolve));
    localStorage.setItem(key, JSON.stringify(kept));
  }, [`draft ${accountId} left`, { fields, state }]);
  await mail.page.reload();

  await mail.see('My answer', mail.editor);
  await mail.click('Send');
  has((await mail.received('Left'))[0], 'My answer\n\n> The question', btoa('the plan'));
});

writingStory('a file is attached from Files, and one that is too large becomes a link', async (mail, server) => {
  await dav(server, 'PUT', `/dav/files/${USER}/terms.txt`, 'the terms');
  await mail.start();
  await mail.write('Film', 'Here: ');
  await mail.click('More options');
  await mail.choose('Attach from Files');
  await mail.dialog.getByRole('checkbox', { name: 'terms.txt' }).check();
  await mail.click('Attach');
  await mail.form.getByRole('link', { name: 'terms.txt' }).waitFor();

  // It is below the limit for a message, but not in Base64.
  const film = 'frame '.repeat(150_000);
  await mail.form.locator('input[type=file]').setInputFiles(file('film.pdf', film));
  await mail.see('Send a link to film.pdf?');
  await mail.check();
  await mail.click('Send a link');
  await mail.editor.getByRole('link', { name: 'film.pdf' }).waitFor();
  await mail.check();
  await mail.click('Send');

  const [message] = await mail.received('Film');
  has(message, /filename="?terms.txt/, btoa('the terms'));
  assert.doesNotMatch(message, /filename="?film/);
  const link = new URL(message.match(/film\.pdf <(.*?)>/)[1]);
  assert.equal(await (await fetch(server.origin + link.pathname + link.search)).text(), film);
}, { settings: ['smtp.max_message_size=1MiB'] });

writingStory('two drafts stand side by side, and one takes the full size', async (mail) => {
  await mail.start();
  await mail.write('Oak', 'Hard.');
  await mail.click('Write');
  const [first, second] = ['Oak', 'New message'].map((title) => mail.page.getByRole('form', { name: `Compose: ${title}` }));
  await editorIn(second).fill('Soft.');
  const left = await first.boundingBox();
  const right = await second.boundingBox();
  assert(left.x >= 0 && left.x + left.width <= right.x && left.y === right.y, JSON.stringify([left, right]));
  await mail.check();

  await mail.click('Full size', first);
  await until(async () => (await first.boundingBox()).width > 1000);
  await editorIn(first).click();
  await mail.type(' Heavy.');
  await mail.check();
  await mail.press('Escape');
  await until(async () => (await first.boundingBox()).width === left.width);

  await mail.click('Send', first);
  has((await mail.received('Oak'))[0], 'Hard. Heavy.');
  assert.equal((await editorIn(second).innerText()).trim(), 'Soft.');
});

writingStory('undo, send later, discard, and sending once after a lost answer', async (mail) => {
  const { form } = mail;
  await mail.start();
  await mail.set({ hold: 60 });
  await mail.write('Price', 'It is 10.');
  await form.locator('input[type=file]').setInputFiles(file('price.pdf', 'the price'));
  await mail.click('Send');
  await mail.click('Undo');
  await mail.editor.fill('It is 100.');
  assert.deepEqual(await messagesOf(mail, 'Sent'), []);
  await mail.click('Discard draft');
  await mail.stored('Drafts', (all) => !all.length);
  await mail.click('Undo');
  await mail.stored('Trash', (all) => !all.length);

  await mail.click('Send later');
  await mail.choose('Choose a time…');
  await mail.submit({ 'Date and time': '2099-01-01T09:00' });
  await mail.see('Choose a time before');
  await mail.click('Cancel');
  await mail.click('Send later');
  await mail.choose('Next week');
  await mail.see('Message will be sent on Mon');
  await mail.folder('Scheduled');
  await mail.read('Price');
  await mail.see('It will be sent on Mon');
  await mail.check();
  await mail.click('Cancel and edit');
  await mail.editor.fill('It is 1000.');
  await mail.stored('Scheduled', (all) => !all.length);

  await mail.field('To').fill('nobody@localhost');
  await mail.click('Send');
  await mail.see(/The message was not sent\..*nobody@localhost/, form);
  await mail.click('Remove nobody@localhost');
  await mail.set({ hold: 1, lose: /EmailSubmission\/set/ });
  await mail.click('Send');
  await mail.see('It may have left already');
  await mail.set({ cut: null });
  await mail.see('Message sent.');
  const { list } = await mail.jmap('EmailSubmission/get');
  assert.equal(list.filter(({ undoStatus }) => undoStatus !== 'canceled').length, 1);
  has((await mail.received('Price')).join(), 'It is 1000.', btoa('the price'));
  assert.deepEqual([(await messagesOf(mail, 'Sent')).length, (await messagesOf(mail, 'Drafts')).length], [1, 0]);
});

writingStory('a full account keeps the draft, also against logging out', async (mail, server) => {
  await server.api('PATCH', `/accounts/${USER}`, { size: '1KiB' });
  await mail.start();
  await mail.write('Plan', 'long '.repeat(300));
  await mail.click('Send');
  await mail.see('Your account is full.', mail.form);
  await mail.click(USER);
  await mail.choose('Log out');
  await mail.see('A message is not on the server yet.');
  await server.api('PATCH', `/accounts/${USER}`, { size: '1MiB' });
  await mail.click('Send');
  await mail.received('Plan');
});

writingStory('templates and the settings, on a phone', async (mail) => {
  await mail.start('/settings/mail');
  await mail.click('Edit');
  await mail.editor.fill('Nora, joiner');
  await mail.check();
  await mail.submit({ Name: 'Nora Lind', 'Reply to': 'office@post.example' });
  await mail.see('Sender address saved.');
  await mail.act('Set reply', { 'First day': '2099-07-01', 'Last day': '2099-07-14', Text: 'I am away.' });
  await mail.see('From 1 July 2099 until 14 July 2099');
  const [{ fromDate, toDate }] = (await mail.jmap('VacationResponse/get')).list;
  assert.deepEqual([fromDate, toDate], ['2099-06-30T22:00:00Z', '2099-07-14T22:00:00Z']);
  await mail.act('Share a folder', { Folder: { label: 'Archive' }, Address: BOB });
  await mail.see(`Archive with ${BOB}`);
  assert.match(await mail.bob.imap('LIST "" *'), /nora.*Archive/);
  await mail.check();
  await mail.click('Stop sharing');
  await mail.see('Only you can read your mail.');
  assert.doesNotMatch(await mail.bob.imap('LIST "" *'), /nora.*Archive/);
  await mail.page.goto('/settings/rules');
  await mail.act('Add rule', { Address: '@shop.example', Folder: 'Orders' });
  await mail.deliver({ from: 'sales@shop.example', subject: 'Your order' });
  await until(async () => /Orders/.test(await mail.imap('LIST "" *')));

  await activate(mail.page.getByRole('navigation', { name: 'Pages' }).getByRole('link', { name: 'Mail' }));
  await mail.click('Write');
  await mail.field('Subject').fill('Opening hours');
  await mail.press('Enter');
  await mail.inEditor();
  await mail.type('From 7 to 5.');
  await mail.check();
  await mail.click('More options');
  await mail.choose('Save as template');
  await mail.see('Template saved.');
  await mail.click('Discard draft');
  await mail.folder('Templates');
  await mail.read('Opening hours');
  await mail.see('This is a template.');
  await mail.click('Edit template');
  await mail.editor.getByText('From 7 to 5.').click();
  await mail.press('End');
  await mail.type(' Not on Sundays.');
  await mail.click('Save template');
  await mail.see('Template saved.');
  await mail.stored('Templates', (all) => all.length === 1 && all[0].includes('Sundays'));
  await mail.page.goto('/mail');
  await mail.click('Write');
  await mail.field('To').fill(BOB);
  await mail.click('More options');
  await mail.choose('Insert a template…');
  await mail.choose('Opening hours');
  await mail.see('Not on Sundays.', mail.editor);
  await mail.click('Send');
  has((await mail.received('Opening hours'))[0], `From: "Nora Lind" <${USER}>`, 'Reply-To: <office@post.example>', /\n\nFrom 7 to 5. Not on Sundays.\n\n-- \nNora, joiner\n\n--/);
  assert.equal((await messagesOf(mail, 'Templates')).length, 1);
}, { ...PHONE, timezoneId: 'Europe/Berlin' });
