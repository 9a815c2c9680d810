// Files and attachments, while a WebDAV client changes the same folders.
import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { activate, PHONE } from '../browser.mjs';
import { dav, foreignRequests, withFile } from '../dav.mjs';
import { mailStory, USER } from '../webmail.mjs';

const BRITISH = { locale: 'en-GB' };
const HOME = `/dav/files/${USER}/`;

const row = ({ page }, name) => page.getByRole('row').filter({ hasText: name }).first();
const upload = ({ page }, name, text) => page.locator('main [type="file"]').setInputFiles({ name, mimeType: 'text/plain', buffer: Buffer.from(text) });

/** Closes the toast, unless it has gone by itself. */
const dismiss = ({ page }) => page.getByRole('button', { name: 'Dismiss' }).evaluateAll((buttons) => buttons.forEach((button) => button.click()));

async function choose(mail, name, action) {
  await mail.click(`Actions for “${name}”`);
  await mail.choose(action);
}

async function downloaded({ page }, start) {
  const [download] = await Promise.all([page.waitForEvent('download'), start()]);
  return readFile(await download.path(), 'latin1');
}

mailStory('files are uploaded, moved, renamed, published, deleted and attached, and none is replaced without a question', async (mail, server) => {
  const { page, dialog } = mail;
  await dav(server, 'PUT', `${HOME}Budget.xlsx`, 'figures');
  await mail.start('/files');

  await mail.click('New folder');
  await mail.submit({ Name: 'Boat & shed #1' });
  await row(mail, 'Boat').waitFor();
  const boat = `${HOME}${encodeURIComponent('Boat & shed #1')}/`;

  // The page does not know of this file yet.
  await dav(server, 'PUT', `${HOME}Plan.txt`, 'theirs');
  await upload(mail, 'Plan.txt', 'mine');
  await mail.see('“Plan.txt” exists already', dialog);
  await mail.check();
  await mail.submit();
  await row(mail, 'Plan (2).txt').waitFor();
  assert.equal(await dav(server, 'GET', `${HOME}Plan.txt`), 'theirs');
  await dismiss(mail);
  await upload(mail, 'Plan.txt', 'newer');
  await mail.submit({ 'What to do': 'Replace' });
  await mail.see('1 file uploaded.');
  assert.equal(await dav(server, 'GET', `${HOME}Plan.txt`), 'newer');

  const dataTransfer = await page.evaluateHandle(() => {
    const transfer = new DataTransfer();
    transfer.items.add(new File(['oak'], 'Timber.txt'));
    return transfer;
  });
  await dismiss(mail);
  await row(mail, 'Boat').dispatchEvent('drop', { dataTransfer });
  await mail.see('1 file uploaded.');
  assert.equal(await dav(server, 'GET', `${boat}Timber.txt`), 'oak');

  mail.expectFailed(/412.*Plan/);
  await choose(mail, 'Plan (2).txt', 'Rename');
  await mail.submit({ Name: 'Plan.txt' });
  await mail.see('A file or folder with this name exists already.', dialog);
  await mail.submit({ Name: 'Draft.txt' });
  await row(mail, 'Draft.txt').dragTo(row(mail, 'Boat'));
  await mail.see('“Draft.txt” moved to “Boat & shed #1”.');
  await mail.click('Undo');
  await mail.see('Undone.');

  for (const name of ['Draft.txt', 'Plan.txt']) await page.getByRole('checkbox', { name }).check();
  await mail.check();
  assert.match(await downloaded(mail, () => mail.click('Download')), /^PK.*Draft\.txtmine.*Plan\.txtnewer/s);
  await mail.click('Move');
  await mail.click('Boat & shed #1', dialog);
  await mail.check();
  await mail.click('Move here');
  await mail.see('2 items moved');

  await mail.follow('Boat & shed #1');
  await activate(row(mail, 'Plan.txt').getByRole('button').first());
  await mail.see('newer', dialog);
  await mail.click('Close');

  await choose(mail, 'Plan.txt', 'Public link');
  await mail.click('Create link');
  const link = await dialog.locator('code').textContent();
  assert.equal(await (await fetch(link)).text(), 'newer');
  await mail.check();
  await mail.click('Remove link');
  await mail.see('The link no longer works.');
  assert.equal((await fetch(link)).status, 404);

  await dismiss(mail);
  await page.getByRole('searchbox').fill('budg');
  await choose(mail, 'Budget.xlsx', 'Delete');
  await mail.submit();
  await mail.see('Nothing matches');
  await assert.rejects(dav(server, 'GET', `${HOME}Budget.xlsx`), /404/);

  await page.goto('/mail?mailto=lena@architects.example');
  await mail.click('More options', page.locator('.composer'));
  await mail.choose('Attach from Files');
  await mail.click('Boat & shed #1', dialog);
  await dialog.getByRole('checkbox', { name: 'Timber.txt' }).check();
  await mail.click('Attach', dialog);
  await mail.see('Timber', page.getByRole('list', { name: 'Attachments' }));

  const film = { name: 'Launch.mp4', mimeType: 'video/mp4', buffer: Buffer.alloc(2_000_000) };
  await page.locator('.composer [type="file"]').first().setInputFiles(film);
  await mail.click('Send a link', dialog);
  const sent = await page.frameLocator('.composer iframe').getByRole('link', { name: film.name }).getAttribute('href');
  assert.match(sent, /\/Sent%20files\/Launch\.mp4$/);
  assert.equal((await (await fetch(sent)).arrayBuffer()).byteLength, film.buffer.length);
}, { ...BRITISH, settings: ['smtp.max_message_size=1MiB'] });

mailStory('on a phone, an attachment is saved to Files, shared files are read, and hostile files run and load nothing', async (mail, server) => {
  const { page, dialog } = mail;
  const name = '<img src=x onerror=alert(1)> %2e%2e \u202efdp.svg';
  await dav(server, 'PUT', HOME + encodeURIComponent(name), '<svg xmlns="http://www.w3.org/2000/svg" onload="alert(1)"><image href="https://evil.example/s"/></svg>', { headers: { 'Content-Type': 'image/svg+xml' } });
  await dav(server, 'PUT', `${HOME}page.html`, '<script>alert(1)</script><img src="https://evil.example/h">', { headers: { 'Content-Type': 'text/html' } });
  await mail.add([{ from: 'Lena Brandt <lena@architects.example>', subject: 'The plans', ...withFile('../../Ground floor.txt', 'Two doors.') }]);

  const bob = { user: 'bob@localhost' };
  await server.addAccount(bob.user);
  await dav(server, 'PUT', `/dav/files/${bob.user}/Minutes.txt`, 'Agreed.', bob);
  const acl = `<acl xmlns="DAV:"><ace><principal><href>/dav/principals/${USER}/</href></principal><grant><privilege><read/></privilege></grant></ace></acl>`;
  await dav(server, 'ACL', `/dav/files/${bob.user}/`, acl, bob);

  const foreign = await foreignRequests(mail);
  page.on('dialog', (alert) => mail.errors.push(alert.message()));
  await mail.start('/files');
  await mail.check();
  await activate(row(mail, '%2e%2e fdp.svg').getByRole('button').first());
  await mail.see('No preview', dialog);
  await mail.click('Next file');
  await mail.see('<script>alert(1)</script>', dialog);
  await mail.click('Close');

  await mail.follow(bob.user);
  await mail.click('Actions for “Minutes.txt”');
  assert.deepEqual(await page.getByRole('menuitem').allTextContents(), ['Download']);
  assert.equal(await downloaded(mail, () => mail.choose('Download')), 'Agreed.');
  assert.equal(await page.getByRole('button', { name: 'Upload' }).count(), 0);

  await mail.follow('Attachments');
  await row(mail, 'Ground floor').waitFor();
  await mail.check();
  await activate(row(mail, 'Ground floor').getByRole('button').last());
  await mail.choose('Save to Files');
  await mail.click('New folder', dialog);
  await dialog.getByRole('textbox').fill('House');
  await mail.click('Create');
  await dialog.getByRole('heading', { name: 'House' }).waitFor();
  await mail.check();
  await mail.click('Save here');
  await mail.see('saved in “House”.');
  assert.equal(await dav(server, 'GET', `${HOME}House/.._.._Ground floor.txt`), 'Two doors.');

  await activate(row(mail, 'Ground floor').getByRole('button').last());
  await mail.choose('Show the message');
  await mail.pane.getByRole('heading', { name: 'The plans' }).waitFor();

  await page.goto('/files?path=House');
  await row(mail, 'Ground floor').waitFor();
  await mail.check();
  assert.deepEqual(foreign, []);
}, { ...BRITISH, ...PHONE });

mailStory('a link pauses with its app password, says so in the list, and is resumed', async (mail, server) => {
  const { app_password: password } = await server.shell('account', 'app-password', 'add', USER, 'phone');
  const headers = { Authorization: `Basic ${btoa(`${USER}:${password}`)}`, 'Content-Type': 'application/xml' };
  const link = `<propertyupdate xmlns="DAV:"><set><prop><link xmlns="urn:angarium">${'ab'.repeat(16)}</link></prop></set></propertyupdate>`;
  await dav(server, 'PUT', `${HOME}Plan.txt`, 'mine');
  await dav(server, 'PROPPATCH', `${HOME}Plan.txt`, link, { headers });
  await server.shell('account', 'app-password', 'remove', USER, 'phone');

  await mail.start('/files');
  await mail.see('Link paused', row(mail, 'Plan.txt'));
  await mail.check();
  await choose(mail, 'Plan.txt', /public link/i);
  await mail.click('Resume link', mail.dialog);
  await mail.see('Anyone who has this link', mail.dialog);
  await mail.page.getByText('Link paused').waitFor({ state: 'detached' });
});

mailStory('an invitation is not listed among the attachments', async (mail) => {
  const calendar = 'Content-Type: text/calendar; method=REQUEST\n\nBEGIN:VCALENDAR\nEND:VCALENDAR';
  const text = `--b\nContent-Type: text/plain\n\nCome.\n--b\n${calendar}\n--b--`;
  await mail.add([
    { subject: 'Meeting', headers: 'Content-Type: multipart/mixed; boundary=b\r\n', text },
    { subject: 'The plans', ...withFile('Ground floor.txt', 'Two doors.') },
  ]);
  await mail.start('/files');
  await mail.follow('Attachments');
  await mail.see('Ground floor');
  assert.equal(await mail.page.getByRole('table', { name: 'Attachments' }).locator('tbody tr').count(), 1);
});
