// The reader on a phone, where the text of a message must not be pushed down by what is known about it.
import assert from 'node:assert/strict';
import { PHONE } from '../browser.mjs';
import { part } from '../messages.mjs';
import { mailStory } from '../webmail.mjs';

const NAME = 'Holzhof Timber and Veneer';
const SUBJECT = 'Our winter sale has begun: oak, ash and walnut in all thicknesses, and free delivery for orders before the end of March';
const ADDRESS = 'newsletter-and-offers-for-joiners@mailing.holzhof.example';
const NEWSLETTER = `List-Unsubscribe: <mailto:leave@holzhof.example>\r\n${part('text/html', '<p>Dear customer</p><img src="https://cdn.images.example/oak.png" alt="Oak">')}`;

const resultsOfGmail = (result) =>
  `Authentication-Results: mx.google.com; dkim=pass header.i=@holzhof.example; dmarc=${result} header.from=holzhof.example\r\nReceived: from a.example by mx.google.com\r\n`;

const message = (word, headers) => `${headers}From: ${NAME} <${ADDRESS}>\r\nSubject: ${word}. ${SUBJECT}\r\n${NEWSLETTER}\r\n`;

const isCut = (locator) => locator.evaluate((element) => element.scrollWidth > element.clientWidth);

async function open(mail, word) {
  await mail.page.goto('/mail');
  await mail.read(`${word}. `);
  const text = mail.pane.locator('.html-mail').contentFrame().getByText('Dear customer');
  await text.waitFor();
  return (await text.boundingBox()).y;
}

mailStory('on a phone, the text of a message begins in the upper third, and warnings stay in sight', async (mail, server) => {
  const { pane } = mail;
  server.records.set('mailing.holzhof.example', 'v=spf1 ip4:127.0.0.1 -all').set('_dmarc.mailing.holzhof.example', 'v=DMARC1; p=none');
  server.records.set('bulk.example', 'v=spf1 ip4:127.0.0.1 -all');
  await mail.deliver({ from: ADDRESS, author: `${NAME} <${ADDRESS}>`, subject: `Verified. ${SUBJECT}`, rest: NEWSLETTER });
  await mail.deliver({ from: 'bounces@bulk.example', author: `${NAME} <${ADDRESS.replace('holzhof', 'sawmill')}>`, subject: `Stranger. ${SUBJECT}`, rest: NEWSLETTER });
  await mail.add([{ raw: message('Imported', resultsOfGmail('pass')) }, { raw: message('Forged', resultsOfGmail('fail')) }]);
  await mail.start();

  const proofs = { Verified: ['Verified sender at mailing.holzhof.example'], Stranger: ['Sender not verified. Sent through bulk.example.'], Imported: [] };
  for (const [word, proof] of Object.entries(proofs)) {
    const top = await open(mail, word);
    assert(top < PHONE.viewport.height / 3, `${word}: the text begins at ${top}`);
    assert.deepEqual(await pane.locator('.proof').allTextContents(), proof);
    assert.equal(await isCut(pane.locator('.summary b')), false);
    assert.equal(await isCut(pane.locator('.sender-address .domain')), false);
    await mail.see('Unsubscribe', pane);
    await mail.see('Images are hidden.', pane);
    assert.doesNotMatch(await pane.innerHTML(), /images\.example|may be forged/);
  }
  await mail.check();

  const heading = pane.getByRole('heading', { level: 1 });
  const isShortened = () => heading.evaluate((element) => element.scrollHeight > element.clientHeight + 1);
  assert.equal(await isShortened(), true);
  await heading.tap();
  assert.equal(await isShortened(), false);

  await open(mail, 'Forged');
  await mail.see('This message may be forged', pane);
}, { ...PHONE, settings: ['inbound.trusted=[]'] });
