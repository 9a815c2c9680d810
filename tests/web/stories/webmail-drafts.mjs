// Drafts with large files, drafts that are open in two places, and the outbox.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { launchWithProfile, PHONE, Tab } from '../browser.mjs';
import { dav } from '../dav.mjs';
import { png } from '../messages.mjs';
import { PASSWORD, until } from '../server.mjs';
import { network, paste, USER, webmail } from '../webmail.mjs';
import { BOB, file, has, messagesOf, writer, writingStory } from '../writer.mjs';

const MB = 1_000_000;
const NOTE = 'Attachments not included yet.angarium-draft.txt';
const PHOTOS = file('photos.pdf', randomBytes(400_000));
const START_OF_PHOTOS = PHOTOS.buffer.toString('base64').slice(0, 60);

/** The app in another browser, as on another device. */
async function device({ page, server }, options) {
  const other = await writer(webmail(await Tab.open(page.context().browser(), server, options)));
  await other.start('/mail/drafts');
  return other;
}

async function attach(mail, one) {
  await mail.form.locator('input[type=file]').setInputFiles(one);
  await mail.form.getByRole('link', { name: one.name }).waitFor();
}

async function save(mail) {
  await mail.press('Control+s');
  await mail.see(/^Saved$/, mail.form);
}

async function openDraft(mail, subject, text) {
  await mail.item(subject).click();
  await mail.see(text, mail.editor);
}

/** Waits until Drafts has one message for each list of parts. */
const draftsAre = (mail, ...expected) => mail.stored('Drafts', (all) =>
  all.length === expected.length && expected.every((parts) => all.some((text) => parts.every((part) => text.includes(part)))));

const submissions = async (mail) => (await mail.jmap('EmailSubmission/get')).list.length;

for (const [button, copies] of [['Save and close', 2], ['Send', 3]]) {
  writingStory(`typing beside 25 MB does not write them again before ${button}`, async (mail, server) => {
    await mail.start();
    await mail.write('Holiday', 'Photos');
    const before = server.writtenBytes();
    await attach(mail, file('photos.pdf', randomBytes(25 * MB)));

    await mail.editor.press('End');
    for (const word of ['from', 'our', 'week', 'at', 'the', 'sea', 'side']) {
      await mail.type(` ${word}`);
      await mail.stored('Drafts', (all) => all.length === 1 && all[0].includes(` ${word}\n`));
    }
    const typed = server.writtenBytes() - before;

    await mail.click(button);
    await mail.see(button === 'Send' ? 'Message sent.' : 'Draft saved.');
    if (button === 'Send') await until(async () => (await mail.bob.jmap('Email/query')).ids.length);
    const { ids } = await mail.jmap('Email/query');
    const { list } = await mail.jmap('Email/get', { ids, properties: ['attachments', 'preview'] });
    assert.deepEqual(list.map(({ attachments, preview }) => [attachments.map(({ size }) => size), preview]), [[[25 * MB], 'Photos from our week at the sea side']]);

    // The upload, the stored message, and when it is sent the one in the queue. The store writes each to its journal and to a table.
    const written = server.writtenBytes() - before;
    console.log(`${button}: ${(typed / MB).toFixed(1)} MB while typing, ${(written / MB).toFixed(1)} MB in all`);
    assert(typed < 60 * MB && written < (copies * 50 + 10) * MB);
  });
}

writingStory('a forward keeps its large file when the original is deleted meanwhile', async (mail) => {
  const lines = `${'x'.repeat(70)}\n`.repeat(9000);
  const text = `--b\n\nHello\n--b\nContent-Type: application/pdf\nContent-Disposition: attachment; filename=plan.pdf\n\n${lines}--b--`;
  await mail.add([{ subject: 'Plan', headers: 'Content-Type: multipart/mixed; boundary=b\r\n', text }]);
  await mail.start();
  await mail.read('Plan');
  await mail.click('Forward');
  await mail.field('To').fill(BOB);
  await save(mail);

  await mail.imap('SELECT INBOX', 'STORE 1 +FLAGS (\\Deleted)', 'EXPUNGE');
  await mail.editor.fill('Here it is');
  await mail.click('Send');
  await mail.see('Message sent.');

  await until(async () => (await mail.bob.jmap('Email/query')).ids.length);
  const { ids } = await mail.bob.jmap('Email/query');
  const { list } = await mail.bob.jmap('Email/get', { ids, properties: ['attachments'] });
  assert.deepEqual(list[0].attachments.map(({ name }) => name), ['plan.pdf']);
});

writingStory('another device finishes the draft with large files that a closed tab has left', async (mail) => {
  await mail.start();
  await mail.write('Holiday', 'one');
  await attach(mail, PHOTOS);
  await draftsAre(mail, ['one', NOTE, 'photos.pdf (400']);
  await mail.click('Save and close');
  await draftsAre(mail, ['one', START_OF_PHOTOS]);

  // Mail clients keep the complete copy beside the newer text.
  await mail.folder('Drafts');
  await openDraft(mail, 'Holiday', 'one');
  await mail.editor.fill('two');
  await paste(mail.editor, { image: png(1, 1) });
  await draftsAre(mail, ['one', START_OF_PHOTOS], ['two', NOTE, 'cid:']);
  await mail.see(/^Saved$/, mail.form);
  assert.deepEqual(await mail.subjects(), ['Holiday']);
  await mail.page.goto('about:blank');

  const other = await device(mail);
  await draftsAre(mail, ['two', START_OF_PHOTOS]);
  const [{ id }] = (await mail.jmap('Email/get', { ids: null, properties: ['id'] })).list;
  await other.page.reload();
  await openDraft(other, 'Holiday', 'two');
  await other.click('Send');
  const [message] = await mail.received('Holiday');
  has(message, 'two', START_OF_PHOTOS, png(1, 1).toString('base64').slice(0, 60), `Content-ID: <${message.match(/src="cid:(.*?)"/)[1]}>`);
  assert.doesNotMatch(message, /not included|X-Draft-Files/);
  assert.equal((await mail.jmap('EmailSubmission/get')).list[0].emailId, id, 'the stored copy was current');

  await mail.page.goto('/mail');
  await until(() => mail.page.evaluate(() => !Object.keys(localStorage).some((key) => key.startsWith('draft '))));
  assert.equal(await mail.form.count(), 0);
  assert.deepEqual([await messagesOf(mail, 'Drafts'), other.errors], [[], []]);
});

/** A draft whose header names `emails` as its earlier copies, and the first of them as its file. */
function forgedOutline(emails, firstFields = '') {
  const attachments = [{ key: 'k', name: 'terms.txt', type: 'text/plain', size: 9, blobId: emails[0].blobId }];
  const list = encodeURIComponent(JSON.stringify({ noteName: 'n', attachments, holders: emails.map(({ id, blobId }) => ({ id, blobId })) }));
  return `${firstFields}From: ${USER}\r\nTo: ${BOB}\r\nSubject: Letter\r\nMessage-ID: <letter@x>\r\nX-Draft-Files: ${list.match(/.{1,60}/g).join('\r\n ')}\r\n\r\nHello.\r\n`;
}

const appendDraft = (mail, text) => mail.imap(`APPEND Drafts (\\Draft) {${text.length}+}\r\n${text}`);

writingStory('an outline neither attaches nor removes mail that is no version of its draft', async (mail) => {
  const others = await mail.add([
    { raw: 'Subject: Hidden\r\nMessage-ID: <letter@x>\r\n\r\nSecret\r\n', folder: 'Private' },
    { subject: 'Contract' },
    { subject: 'Other draft', folder: 'Drafts' },
  ]);
  await appendDraft(mail, forgedOutline(others));

  await mail.start('/mail/drafts');
  await openDraft(mail, 'Letter', 'Hello.');
  await mail.see(/The file is not on the server/, mail.form);
  await mail.click('Remove terms.txt');
  await mail.click('Send');
  assert.doesNotMatch((await mail.received('Letter'))[0], /terms\.txt/);

  await draftsAre(mail, ['Other draft']);
  assert.deepEqual([(await messagesOf(mail, 'Private')).length, (await messagesOf(mail, 'INBOX')).length], [1, 1]);
});

writingStory('delivered mail is no outline, even in Drafts', async (mail) => {
  const others = await mail.add([{ raw: 'Subject: Mine\r\nMessage-ID: <letter@x>\r\n\r\nText\r\n', folder: 'Drafts' }]);
  await appendDraft(mail, forgedOutline(others, 'Received: by mx.example\r\n'));

  await mail.start('/mail/drafts');
  await openDraft(mail, 'Letter', 'Hello.');
  assert.doesNotMatch(await mail.form.innerText(), /terms\.txt/);
  await mail.editor.fill('Changed');
  await save(mail);
  await draftsAre(mail, ['Mine'], ['Changed']);
});

writingStory('an open draft follows another device and a mail client, and a conflict keeps both texts', async (mail) => {
  await mail.start();
  const other = await device(mail);
  await mail.write('Plan', 'one');
  await attach(mail, PHOTOS);
  await draftsAre(mail, ['one', NOTE]);
  await openDraft(other, 'Plan', 'one');
  await other.form.getByRole('link', { name: 'photos.pdf' }).waitFor();
  await other.editor.fill('two');
  await mail.see('two', mail.editor);

  await mail.set({ cut: /"draft":/ });
  await mail.editor.fill('mine');
  await other.editor.fill('theirs');
  await draftsAre(mail, ['theirs']);
  await mail.set({ cut: null });
  await mail.see('Both versions are kept', mail.form);
  await draftsAre(mail, ['mine', START_OF_PHOTOS], ['theirs']);
  await mail.check();

  await other.click('Send');
  await mail.see('Another version of this message was already sent', mail.form);
  has((await mail.received('Plan'))[0], 'theirs', START_OF_PHOTOS);
  await mail.editor.fill('mine again');
  await mail.click('Save and close');
  await draftsAre(mail, ['mine again', START_OF_PHOTOS]);

  await mail.folder('Drafts');
  await openDraft(mail, 'Plan', 'mine again');
  const messageId = (await messagesOf(mail, 'Drafts'))[0].match(/^Message-ID: .*/m)[0];
  const text = `From: ${USER}\r\nTo: ${BOB}\r\nSubject: Plan\r\n${messageId}\r\n\r\nfrom a client\r\n`;
  await mail.imap(`APPEND Drafts (\\Draft) {${text.length}+}\r\n${text}`, 'SELECT Drafts', 'STORE 1 +FLAGS (\\Deleted)', 'EXPUNGE');
  await mail.see('from a client', mail.editor);

  await mail.imap('SELECT Drafts', 'STORE 1 +FLAGS (\\Deleted)', 'EXPUNGE');
  await mail.see('This draft was deleted or sent somewhere else.');
  assert.equal(await mail.form.count(), 0);
  await mail.click('Undo');
  await draftsAre(mail, ['from a client']);
  assert.deepEqual([await submissions(mail), other.errors], [1, []]);
});

for (const button of ['Save and close', 'Send']) {
  writingStory(`an older draft that reaches the server late, after ${button}, does not replace the newer one`, async (mail) => {
    await mail.start();
    await mail.write('Plan', 'one');
    await save(mail);

    await mail.set({ cut: /Email/ });
    await mail.editor.fill('older words');
    await mail.click(button);
    await mail.see('when the connection is back');

    const other = await device(mail);
    await openDraft(other, 'Plan', 'one');
    await other.editor.fill('newer words');
    await other.click('Save and close');
    await draftsAre(mail, ['newer words']);

    // The reload ends the cut, and the page finds the older draft in the browser's storage.
    await mail.page.reload();
    await mail.see('Both versions are kept');
    await draftsAre(mail, ['older words'], ['newer words']);
    assert.deepEqual([await submissions(mail), other.errors], [0, []]);
  });
}

/** As Thunderbird saves an outline again: without the app's header fields, and with the note as an attachment. */
const savedByClient = (messageId) => `From: ${USER}\r\nTo: ${BOB}\r\nSubject: Holiday\r\n${messageId}\r\nContent-Type: multipart/mixed; boundary=b\r\n\r\n`
  + `--b\r\n\r\nfrom a client\r\n--b\r\nContent-Disposition: attachment; filename="${NOTE}"\r\n\r\nphotos.pdf\r\n--b--\r\n`;

writingStory('a draft gets its files back when a mail client has saved it with the note', async (mail) => {
  const saveInClient = async (position) => {
    await mail.see(/^Saved$/, mail.form);
    const text = savedByClient((await messagesOf(mail, 'Drafts'))[0].match(/^Message-ID: .*/m)[0]);
    await mail.imap(`APPEND Drafts (\\Draft) {${text.length}+}\r\n${text}`, 'SELECT Drafts', `STORE ${position} +FLAGS (\\Deleted)`, 'EXPUNGE');
    await mail.see('from a client', mail.editor);
    await draftsAre(mail, ['from a client', START_OF_PHOTOS]);
  };
  await mail.start('/mail/drafts');
  await mail.write('Holiday', 'one');
  await attach(mail, PHOTOS);
  await draftsAre(mail, ['one', NOTE]);
  await saveInClient(1);

  // Now the files are in a complete copy beside the outline.
  await mail.editor.fill('two');
  await draftsAre(mail, ['from a client', START_OF_PHOTOS], ['two', NOTE]);
  await saveInClient(2);

  await mail.click('Send');
  const [message] = await mail.received('Holiday');
  has(message, 'from a client', START_OF_PHOTOS);
  assert(!message.includes(NOTE));
});

writingStory('a draft that has only the note in place of its files is not sent', async (mail) => {
  await mail.add([{ folder: 'drafts', keywords: ['$draft'], raw: savedByClient('Message-ID: <1@localhost>') }]);
  await mail.start('/mail/drafts');
  await openDraft(mail, 'Holiday', 'from a client');

  await mail.click('Send');
  await mail.see('has saved this draft without its attachments', mail.form);
  await mail.click(`Remove ${NOTE}`);
  await mail.click('Send');
  assert(!(await mail.received('Holiday'))[0].includes(NOTE));
});

writingStory('the logout and the login warn of a message that only this browser has', async (mail) => {
  const { page } = mail;
  await mail.start();
  await mail.set({ cut: /"draft":/ });
  await mail.write('Waiting', 'one');
  await mail.click('Send');
  await mail.see('The message waits in the outbox');

  const [second] = await Promise.all([page.waitForEvent('popup'), page.evaluate(() => void open('/mail'))]);
  await second.locator('.app').waitFor();
  await second.keyboard.press('Control+k');
  await second.getByRole('dialog').getByRole('combobox').fill('Log out');
  await second.keyboard.press('Enter');
  await second.getByText('have not reached the server, and would be lost').waitFor();
  await second.close();

  await page.context().clearCookies();
  await page.reload();
  await mail.see('Log in to the same account to keep it.');
  await mail.submit({ 'Email address': USER, Password: PASSWORD });
  await mail.received('Waiting');
});

writingStory('new files go into the stored draft when the tab is hidden, and a lost answer makes no second draft', async (mail) => {
  await mail.start();
  await mail.write('Holiday', 'one');
  await attach(mail, PHOTOS);
  await draftsAre(mail, ['one', NOTE]);

  await mail.set({ lose: /"draft":/ });
  await mail.page.evaluate(() => {
    Object.defineProperty(document, 'hidden', { value: true });
    dispatchEvent(new Event('visibilitychange'));
  });
  await draftsAre(mail, ['one', START_OF_PHOTOS]);
  await mail.set({ cut: null });

  await mail.editor.fill('two');
  await mail.click('Send');
  has((await mail.received('Holiday'))[0], 'two', START_OF_PHOTOS);
  assert.deepEqual(await messagesOf(mail, 'Drafts'), []);
});

writingStory('a draft is sent once when two devices send it', async (mail) => {
  await mail.start();
  const other = await device(mail);
  const openInBoth = async (subject) => {
    await mail.write(subject, 'one');
    await save(mail);
    await openDraft(other, subject, 'one');
  };

  await openInBoth('Chairs');
  await other.click('Send');
  await mail.see('This message was already sent from somewhere else.');
  assert.equal(await mail.form.count(), 0);

  // Each has stored its own text, and found the draft unsent, before either submits it.
  await openInBoth('Tables');
  const held = [];
  let pattern = /"draft":/;
  const bothHaveAsked = async (next) => {
    await until(() => held.length === 2);
    pattern = next;
    for (const route of held.splice(0)) await route.continue();
  };
  for (const [tab, text] of [[mail, 'mine'], [other, 'theirs']]) {
    await tab.page.context().route('**/jmap/api*', (route) => (pattern?.test(route.request().postData()) ? held.push(route) : route.continue()));
    await tab.editor.fill(text);
    await tab.click('Send');
  }
  await bothHaveAsked(/EmailSubmission\/set/);
  await bothHaveAsked(null);
  await until(async () => (await mail.form.count()) + (await other.form.count()));
  const loser = (await mail.form.count()) ? mail : other;
  await loser.see('Another version of this message was already sent', loser.form);
  await draftsAre(mail, [loser === mail ? 'mine' : 'theirs']);
  await loser.click('Discard draft');
  await draftsAre(mail);

  // One of them is offline.
  await openInBoth('Lamps');
  await mail.set({ cut: /./ });
  await mail.click('Send');
  await mail.see('The message waits in the outbox');
  await other.editor.fill('two');
  await other.click('Send');
  await mail.received('Lamps');
  await mail.set({ cut: null });
  await mail.see('This message was already sent from somewhere else.');
  assert.deepEqual([await submissions(mail), other.errors], [3, []]);
});

writingStory('mail that is sent offline waits in the outbox, also through a restart of the browser', async (online, server) => {
  const net = await network(server);
  const profile = mkdtempSync(`${tmpdir()}/angarium-profile-`);
  let browser;
  const errors = [];
  const openTab = async () => {
    const tab = await writer(webmail(await Tab.open(browser, server)));
    tab.expectFailed(/ERR_|503/);
    errors.push(tab.errors);
    return Object.assign(tab, { outbox: tab.page.getByRole('region', { name: 'Outbox' }) });
  };
  const launch = async () => (browser = await launchWithProfile(profile, { ...PHONE, baseURL: net.origin, locale: 'en-GB' }));
  const line = (tab, subject) => tab.outbox.getByRole('listitem').filter({ hasText: subject });

  try {
    await launch();
    let mail = await openTab();
    await mail.start();
    await mail.page.evaluate(() => navigator.serviceWorker.ready);
    await mail.page.reload();
    await mail.write('Photos', 'one');
    net.cut();
    await mail.see('You are offline.');
    await mail.form.locator('input[type=file]').setInputFiles(PHOTOS);
    await mail.click('Send');
    await mail.see('The message waits in the outbox');

    for (const [subject, to] of [['Second thoughts', BOB], ['Typo', 'nobody@localhost']]) {
      await mail.write(subject, 'Hello.');
      await mail.field('To').fill(to);
      await mail.click('Send');
      await line(mail, subject).waitFor();
    }
    await mail.check();
    await mail.click('Do not send', line(mail, 'Second thoughts'));
    await mail.click('Edit', line(mail, 'Photos'));
    await mail.editor.fill('two');
    await mail.click('Send');
    await line(mail, 'Photos').waitFor();

    await browser.close();
    await launch();
    const first = await openTab();
    await first.page.goto('/mail');
    for (const subject of ['Photos', 'Typo']) await line(first, subject).getByRole('button', { name: 'Edit' }).waitFor();

    // A second tab shows them too, and sends them when the first is closed.
    mail = await openTab();
    await mail.page.goto('/mail');
    await mail.see('go to the tab', line(mail, 'Photos'));
    await first.page.close();
    await line(mail, 'Photos').getByRole('button', { name: 'Edit' }).waitFor();
    assert.equal(await submissions(online), 0);

    // The session has ended with the browser.
    net.mend();
    await mail.submit({ 'Email address': USER, Password: PASSWORD });
    has((await online.received('Photos'))[0], 'two', START_OF_PHOTOS);
    await mail.see(/The message was not sent\..*nobody@localhost/, mail.form);
    await mail.outbox.waitFor({ state: 'detached' });
    await draftsAre(online, ['Typo'], ['Second thoughts']);
    await mail.page.reload();
    await mail.see(/The message was not sent\..*nobody@localhost/, mail.form);
    assert.doesNotMatch(await mail.page.locator('body').innerText(), /cannot be reached/);
    assert.deepEqual([await submissions(online), errors.flat()], [1, []]);
  } finally {
    await browser?.close();
    rmSync(profile, { recursive: true });
  }
});

writingStory('a click in Drafts opens the draft, also after a later message in its conversation', async (mail) => {
  const headers = 'In-Reply-To: <1@post.example>\r\nReferences: <1@post.example>\r\n';
  await mail.add([
    { subject: 'Stairs', headers: 'Message-ID: <1@post.example>\r\n', at: Date.now() - 60_000 },
    { subject: 'Re: Stairs', headers, folder: 'drafts', from: USER, to: BOB, keywords: ['$draft'], text: 'Oak.', at: Date.now() - 30_000 },
    { subject: 'Re: Stairs', headers, text: 'Any news?' },
  ]);
  await mail.start('/mail/drafts');

  await openDraft(mail, 'Stairs', 'Oak.');
  await mail.see('Any news?', mail.pane);
});

writingStory('a discarded draft takes its large file with it, unless other mail links to that', async (mail, server) => {
  const isStored = async (name) => (await dav(server, 'PROPFIND', `/dav/files/${USER}/Sent%20files/`, undefined, { headers: { Depth: '1' } })).includes(name);
  const writeWithLink = async (name) => {
    await mail.write(name, 'Here: ');
    await mail.form.locator('input[type=file]').setInputFiles(file(name, 'frame '.repeat(150_000)));
    await mail.click('Send a link');
    return mail.editor.getByRole('link', { name }).getAttribute('href');
  };
  await mail.start();

  await mail.add([{ folder: 'sent', subject: 'Also here', text: await writeWithLink('a-shared.pdf') }]);
  await mail.click('Discard draft');
  await writeWithLink('b-closed.pdf');
  await mail.click('Save and close');
  await mail.see('Draft saved.');
  // A mail client that removes the link keeps this field, so it must not have the whole secret.
  has((await messagesOf(mail, 'Drafts'))[0], /^X-Draft-Links: [\da-f]{8}$/m);
  await mail.imap('SELECT Drafts', 'MOVE 1:* Trash');
  await writeWithLink('c-open.pdf');
  await mail.click('Discard draft');
  await mail.click('Dismiss');

  await until(async () => !(await isStored('b-closed.pdf')) && !(await isStored('c-open.pdf')));
  assert(await isStored('a-shared.pdf'));

  await mail.folder('Trash');
  await mail.read('b-closed.pdf');
  await mail.click('Edit draft');
  await mail.see('A linked file is no longer in “Sent files”.', mail.form);
}, { settings: ['smtp.max_message_size=1MiB'] });

writingStory('a stored draft sends no text that the editor does not show', async (mail) => {
  const body = '<p>Hello.</p><p style="display:none">Undisplayed</p><p style="font-size:0">Tiny</p><p style="opacity:0">Faint</p>';
  const text = `From: ${USER}\r\nTo: ${BOB}\r\nSubject: Letter\r\nContent-Type: text/html\r\n\r\n${body}\r\n`;
  await mail.imap(`APPEND Drafts (\\Draft) {${text.length}+}\r\n${text}`);
  await mail.start('/mail/drafts');
  await openDraft(mail, 'Letter', 'Hello.');
  await mail.see('Tiny', mail.editor);

  await mail.click('Send');
  const [message] = await mail.received('Letter');
  has(message, 'Hello.', 'Tiny', 'Faint');
  assert.doesNotMatch(message.replace(/=\r?\n/g, ''), /Undisplayed|font-size|opacity/);
});
