// The page of one's own account.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { PHONE } from '../browser.mjs';
import { PASSWORD, until } from '../server.mjs';
import { story } from '../story.mjs';

const [ALICE, BOB] = ['alice@localhost', 'bob@localhost'];
/** Python's own readers of both formats print the subjects of each file. */
const SUBJECTS = `
import json, mailbox, sys, tempfile, zipfile
with zipfile.ZipFile(sys.argv[1]) as archive, tempfile.TemporaryDirectory() as to:
    names = [name for name in archive.namelist() if name.endswith(".mbox")]
    found = {name: [it["Subject"] for it in mailbox.mbox(archive.extract(name, to))] for name in names}
    print(json.dumps({name: subjects for name, subjects in found.items() if subjects}))`;

async function start(tab, server) {
  await server.addAccount(ALICE);
  await tab.page.goto('/account');
  await tab.submit({ 'Email address': ALICE, Password: PASSWORD });
  await tab.see('Your mail is not forwarded');
}

story('an owner forwards mail, exports it, and sees who had access', async (tab, server) => {
  const subjects = async (address, mailbox = 'INBOX') =>
    (await server.shell('mail', 'list', address, '--mailbox', mailbox)).items.map((it) => it.subject).sort();
  await start(tab, server);
  await server.addAccount(BOB);

  await tab.act('Forward', { Address: BOB });
  await tab.see('A copy stays here.');
  await server.shell('rule', 'add', ALICE, 'subject', 'invoice', 'folder', 'Bills/Köln?', '--first');
  assert.equal((await server.shell('rule', 'list', ALICE)).length, 1);
  await server.send({ to: ALICE, subject: 'invoice' });
  await server.send({ to: ALICE, subject: 'junk', rest: 'X-Angarium-Filter: junk; score=9\r\n\r\nHello.' });
  await until(async () => (await subjects(BOB)).length && (await subjects(ALICE)).length);
  await tab.act('Change', { 'Keep a copy here': false });
  await tab.see('No copy stays here.');
  await server.send({ to: ALICE, subject: 'only for Bob' });
  await until(async () => (await subjects(BOB)).length > 1);
  await tab.click('Stop forwarding');
  await tab.see('Your mail is not forwarded');
  await server.send({ to: ALICE, subject: 'only for Alice', rest: '\r\nFrom here on\r\n' });
  await until(async () => (await subjects(ALICE)).length > 1);
  assert.deepEqual(await subjects(BOB), ['invoice', 'only for Bob']);

  const [download] = await Promise.all([tab.page.waitForEvent('download'), tab.follow('Download')]);
  assert.deepEqual(JSON.parse(execFileSync('python3', ['-c', SUBJECTS, await download.path()], { encoding: 'utf8' })), {
    'Mail/Bills/Köln%3F.mbox': ['invoice'], 'Mail/INBOX.mbox': ['junk', 'only for Alice'],
  });

  await tab.act('Add app password', { Name: 'tablet' });
  const imap = connect(server.ports.imap, '127.0.0.1');
  await once(imap, 'data');
  imap.write(`a LOGIN ${ALICE} "${await tab.secret()}"\r\nb LOGOUT\r\n`);
  assert.match(await text(imap), /^a OK/m);
  await until(async () => (await server.shell('account', 'history', ALICE)).filter((it) => it.peer).length === 2);
  await tab.page.reload();
  for (const line of ['Mail program (IMAP): logged in with the app password “tablet”', 'Browser: logged in with the password', 'read mail, calendars or contacts']) await tab.see(line);
  await tab.check();
});

story('the account page fits a phone', async (tab, server) => {
  await start(tab, server);
  await tab.act('Forward', { Address: 'somebody.with.a.very.long.address@a-long-domain.example' });
  await tab.see('A copy stays here.');
  await tab.check();
}, PHONE);
