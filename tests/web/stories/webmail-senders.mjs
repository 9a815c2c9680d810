// What the reader learns about a sender, and what a sender learns about the reader.
import assert from 'node:assert/strict';
import { startBeacon } from '../beacon.mjs';
import { part } from '../messages.mjs';
import { until } from '../server.mjs';
import { jmapClient, mailStory, USER } from '../webmail.mjs';

const COLLEAGUE = 'tom@localhost';
const LOGGED_IN = 'Verified sender with an account here';
const FORGED =
  'Authentication-Results: localhost; dmarc=pass header.from=localhost\r\n' +
  'Received: from a.example by localhost with ESMTPSA id 1; Mon, 2 Mar 2026 10:00:00 +0000\r\n';

const pictured = (url) => part('text/html', `<p>Our oak:</p><img src="${url}" alt="Oak">`);

/** Opens a message, and waits for its text. */
async function open(mail, subject) {
  await mail.read(subject);
  await mail.pane.getByRole('heading', { name: subject }).waitFor();
  await mail.pane.locator('.origin').waitFor();
}

async function proofsOf(mail, subject) {
  await open(mail, subject);
  return mail.pane.locator('.proof').allTextContents();
}

/** The frame is replaced when its images are allowed. */
const seeImage = (mail) =>
  until(() =>
    mail.pane
      .locator('.html-mail')
      .contentFrame()
      .getByAltText('Oak')
      .evaluate((image) => image.naturalWidth === 260)
      .catch(() => false),
  );

/** Sends a message as it is, by JMAP. */
async function submitAs(server, user, raw) {
  const client = await jmapClient(server, user);
  const [{ id: emailId }] = await client.add([{ folder: 'Outgoing', raw }]);
  const [{ id: identityId }] = (await client.call('Identity/get')).list;
  await client.call('EmailSubmission/set', { create: { one: { emailId, identityId } } });
}

mailStory(
  'a line says who has really sent a message, whatever its header claims',
  async (mail, server) => {
    server.records.set('holzhof.example', 'v=spf1 ip4:127.0.0.1 -all');
    server.records.set('_dmarc.holzhof.example', 'v=DMARC1; p=none');
    await mail.deliver({ from: 'news@holzhof.example', subject: 'Checked' });
    await mail.deliver({ subject: 'Stranger', rest: `${FORGED}\r\nHello.` });

    await server.addAccount(COLLEAGUE);
    await server.send({ user: COLLEAGUE, to: USER, subject: 'Lunch' });
    await server.send({ user: COLLEAGUE, to: USER, subject: 'By SMTP', rest: `${FORGED}\r\nHello.` });
    await submitAs(
      server,
      COLLEAGUE,
      `${FORGED}From: ${COLLEAGUE}\r\nTo: ${USER}\r\nSubject: By JMAP\r\n\r\nHello.\r\n`,
    );
    await mail.start();

    assert.deepEqual(await proofsOf(mail, 'Checked'), ['Verified sender at holzhof.example']);
    await mail.check();
    assert.deepEqual(await proofsOf(mail, 'Stranger'), ['The address of the sender is not verified.']);
    await mail.check();
    for (const subject of ['Lunch', 'By SMTP', 'By JMAP']) assert.deepEqual(await proofsOf(mail, subject), [LOGGED_IN]);
  },
  { settings: ['inbound.trusted=[]'] },
);

mailStory('unchecked mail claims no sender, and the proxy does not reach a private address', async (mail, server) => {
  const beacon = await startBeacon();
  await mail.deliver({ subject: 'Scanner', rest: FORGED + pictured(`${beacon.origin}/image`) });
  await mail.deliver({ subject: 'Tagged', to: `"${USER.replace('@', '+ by x with ESMTPA "@')}` });
  const planted = `X-Angarium-Author: login\r\n${FORGED}From: ${COLLEAGUE}\r\nSubject: Planted\r\n\r\nHello.\r\n`;
  await (await jmapClient(server, USER)).add([{ folder: 'Inbox', raw: planted }]);
  await mail.start();
  assert.deepEqual(await proofsOf(mail, 'Planted'), []);
  assert.deepEqual(await proofsOf(mail, 'Tagged'), []);
  assert.deepEqual(await proofsOf(mail, 'Scanner'), []);

  mail.expectFailed(/\/mail\/remote-image/);
  await mail.click('Load images');
  await mail.see('1 image could not be loaded.');
  assert.equal(beacon.connections, 0);
});

mailStory(
  'the server fetches remote images for the reader: on request, or always except in Junk',
  async (mail) => {
    const { page } = mail;
    const [asked, always, junk] = await Promise.all([startBeacon(), startBeacon(), startBeacon()]);
    const message = (subject, beacon, folder) => ({
      folder,
      raw: `From: jonas@post.example\r\nSubject: ${subject}\r\n${pictured(`${beacon.origin}/image`)}\r\n`,
    });
    await mail.add([message('First', asked), message('Second', always), message('Third', junk, 'junk')]);
    await mail.start();

    await open(mail, 'First');
    await mail.see('Images are hidden');
    assert.equal(asked.connections, 0);
    await mail.click('Load images');
    await seeImage(mail);

    await page.goto('/settings/general');
    await page.getByRole('combobox', { name: 'Images from the internet' }).selectOption({ label: 'Always load, except in Junk' });
    await until(async () => (await mail.jmap('Preferences/get')).list[0].remoteImages === 'always');
    await page.goto('/mail');
    await open(mail, 'Second');
    await seeImage(mail);
    await mail.folder('Junk');
    await open(mail, 'Third');
    await mail.see('Images are hidden');
    assert.equal(junk.connections, 0);

    const browser = await page.evaluate(() => navigator.userAgent);
    for (const { headers } of [...asked.requests, ...always.requests]) {
      assert.equal(headers.cookie, undefined);
      assert.equal(headers.referer, undefined);
      assert.notEqual(headers['user-agent'], browser);
    }
    assert.deepEqual([asked.paths(), always.paths()], [['/image'], ['/image']]);
  },
  { settings: ['webhooks.allowed_networks=["127.0.0.1/32"]'] },
);

mailStory('a read receipt is sent only on request, and a reply goes to the list', async (mail, server) => {
  const { page } = mail;
  await server.addAccount(COLLEAGUE);
  const colleague = await jmapClient(server, COLLEAGUE);
  const headers = `Disposition-Notification-To: ${COLLEAGUE}\r\nList-Post: <mailto:joiners@lists.example>\r\n`;
  await mail.add(['Minutes', 'Agenda'].map((subject) => ({ from: COLLEAGUE, subject, headers })));
  await mail.start();
  const request = page.getByText(`${COLLEAGUE} asks to be told`);

  await open(mail, 'Agenda');
  await mail.click('Ignore');
  await request.waitFor({ state: 'detached' });
  await open(mail, 'Minutes');
  await mail.check();
  await mail.click('Send a read receipt');
  await request.waitFor({ state: 'detached' });

  await until(async () => (await colleague.call('Email/query')).ids.length);
  const { ids } = await colleague.call('Email/query');
  const { list: receipts } = await colleague.call('Email/get', { ids });
  assert.deepEqual(
    receipts.map(({ subject }) => subject),
    ['Read: Minutes'],
  );
  assert.equal(receipts[0].attachments[0].type, 'message/disposition-notification');

  await mail.click('More for this message');
  await mail.choose('Reply to the list');
  const draft = page.getByRole('form', { name: /^Compose/ });
  await mail.see('joiners@lists.example', draft);
  assert.equal(await draft.getByText(COLLEAGUE).count(), 0);
});
