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

const textOf = ({ pane }) => pane.locator('.html-mail').contentFrame().getByText('Dear customer');

async function open(mail, word) {
  await mail.page.goto('/mail');
  await mail.read(`${word}. `);
  await textOf(mail).waitFor();
  return (await textOf(mail).boundingBox()).y;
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

mailStory('on a phone, labels do not push the text out of the upper third, and a tap shows all of them', async (mail, server) => {
  const { pane } = mail;
  const names = ['Ask the suppliers first', 'Before the end of March', 'Workshop and machines', 'To do', 'Winter'];
  const labels = Object.fromEntries(names.map((name, index) => [`label${index}`, { name, colour: '#5a9e3a' }]));
  await mail.jmap('Preferences/set', { update: { singleton: { labels } } });

  // The line about a sender that is not verified makes this the tallest usual header.
  server.records.set('bulk.example', 'v=spf1 ip4:127.0.0.1 -all');
  await mail.deliver({ from: 'bounces@bulk.example', author: `${NAME} <${ADDRESS}>`, subject: `Stranger. ${SUBJECT}`, rest: NEWSLETTER });
  await mail.start();
  await mail.item('Stranger').waitFor();
  const [id] = (await mail.jmap('Email/query', {})).ids;

  for (const count of [1, names.length]) {
    const keywords = Object.fromEntries(Object.keys(labels).slice(0, count).map((keyword) => [keyword, true]));
    await mail.jmap('Email/set', { update: { [id]: { keywords } } });
    await open(mail, 'Stranger');
    await mail.see(count === 1 ? names[0] : '+2', pane);
    await mail.see('Sender not verified', pane);

    const { y: top } = await textOf(mail).boundingBox();
    assert(top < PHONE.viewport.height / 3, `with ${count} labels, the text begins at ${top}`);
  }
  await mail.check();

  await pane.getByText('+2').tap();
  for (const name of names) await mail.see(name, pane);
}, { ...PHONE, settings: ['inbound.trusted=[]'] });
