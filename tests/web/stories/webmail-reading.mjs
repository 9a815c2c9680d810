// The reading pane: conversations, HTML mail, attachments, and what the server does about a message.
import assert from 'node:assert/strict';
import { startBeacon } from '../beacon.mjs';
import { PHONE } from '../browser.mjs';
import { file, multipart, newsletter, part, PDF, png, WAV } from '../messages.mjs';
import { until } from '../server.mjs';
import { mailStory, USER } from '../webmail.mjs';

const CHECKED = { settings: ['inbound.trusted=[]'] };
const frameOf = ({ page }) => page.locator('iframe.html-mail').last().contentFrame();

async function more(mail, item) {
  await mail.page.getByRole('button', { name: 'More for this message' }).last().click();
  await mail.choose(item);
}

mailStory('an address in a message opens the composer', async (mail) => {
  await mail.deliver({ from: 'jonas@post.example', subject: 'Plain', rest: part('text/plain', 'Ask ida@post.example.') });
  await mail.start();
  await mail.read('Plain');
  await mail.page.locator('.plain-text a').click();
  await mail.page.getByRole('heading', { name: 'New message' }).waitFor();
});

mailStory('a conversation is read, unfolded and printed', async (mail) => {
  const { page } = mail;
  const reply = (n, body, keywords = ['$seen']) => ({
    keywords, at: `2026-03-0${n + 1}T10:00:00Z`,
    raw: `From: Jonas Hartmann <jonas@post.example>\r\nTo: ${USER}\r\nSubject: ${n ? 'Re: ' : ''}Stair treads\r\nMessage-ID: <${n}@post.example>\r\n`
      + `${n ? `References: <0@post.example>\r\nIn-Reply-To: <${n - 1}@post.example>\r\n` : ''}${body}\r\n`,
  });
  const flowed = 'Oiled, please, as \r\nat https://post.example/oil_(hard).\r\n\r\nNora wrote:\r\n> Oiled or \r\n> waxed?\r\n>> Earlier';
  await mail.add([
    ...[0, 1, 2, 3, 4].map((n) => reply(n, `\r\nLetter ${n}`)),
    reply(5, part('text/plain; format=flowed', flowed), []),
    reply(6, part('text/html', '<p>The <b>9th</b> suits us.</p><div class="gmail_quote">Nora wrote:<blockquote>Which day?</blockquote></div>')),
  ]);
  await mail.start();
  await mail.read('Stair treads');
  await mail.see('Oiled, please, as at https://post.example/oil_(hard).', page.locator('.plain-text'));
  assert.equal(await page.locator('.plain-text a').getAttribute('href'), 'https://post.example/oil_(hard)');
  await mail.see('The 9th suits us.', frameOf(mail));
  assert.equal(await page.locator('article.expanded').count(), 2);
  assert.doesNotMatch(await page.locator('.plain-text').innerText(), /Nora|waxed/);
  assert(await frameOf(mail).getByText('Which day?').isHidden());
  await mail.check();

  await mail.click('Show quoted text');
  await mail.see('Oiled or waxed?', page.locator('blockquote'));
  await mail.click('Show quoted text');
  await mail.see('Which day?', frameOf(mail));
  await mail.click('Show 3 more messages');
  await mail.press('n');
  await mail.press('Enter');
  await mail.see('Letter 2', page.locator('.plain-text'));
  // Keys work while the frame has the focus.
  await frameOf(mail).getByText('suits us').click();
  await mail.press(';');
  await mail.see('Letter 0', page.locator('.plain-text'));

  await more(mail, 'Show original');
  await mail.see('Message-ID: <6@post.example>', mail.dialog);
  await mail.check();
  await mail.press('Escape');
  const [download] = await Promise.all([page.waitForEvent('download'), more(mail, 'Download')]);
  assert.match(download.suggestedFilename(), /Stair treads\.eml$/);
  await more(mail, 'Save sender as contact');
  await mail.see('Jonas Hartmann saved as a contact.');
  await more(mail, 'Save sender as contact');
  await mail.see('is in your contacts already');
  await more(mail, 'Always move to a folder…');
  assert.equal(await mail.dialog.getByLabel(/^Address/).inputValue(), 'jonas@post.example');
  await mail.click('Cancel');

  await page.addInitScript(() => (window.print = () => console.info('printed')));
  await Promise.all([page.waitForEvent('console', (message) => message.text() === 'printed'), mail.press('Control+p')]);
  const printed = await page.locator('.printout').contentFrame().locator('section body').allTextContents();
  assert.match(printed.join('\n'), /^Stair treads\nFrom: Jonas Hartmann <jonas@post.example>[^]*Letter 3[^]*> Oiled or waxed\?[^]*Which day\?/);
});

mailStory('a newsletter fits a phone, and loads images only on request', async (mail, server) => {
  const { page } = mail;
  const beacon = await startBeacon();
  const rest = newsletter(beacon.origin);
  server.records.set('holzhof.example', 'v=spf1 ip4:127.0.0.1 -all').set('_dmarc.holzhof.example', 'v=DMARC1; p=none');
  await mail.deliver({ from: 'news@holzhof.example', subject: 'Issue 1', rest: `List-Unsubscribe: <mailto:leave@holzhof.example>\r\n${rest}` });
  await mail.deliver({ from: 'news@holzhof.example', subject: 'Issue 2', rest });
  // A colleague, whose mail is not checked, claims that it was.
  await server.addAccount('tom@localhost');
  await server.send({ user: 'tom@localhost', to: USER, subject: 'Claimed', rest: `Authentication-Results: localhost; dmarc=pass header.from=localhost\r\n${rest}` });
  await mail.start();
  await mail.read('Issue 1');
  const widthOf = (name) => frameOf(mail).getByAltText(name).evaluate((image) => image.naturalWidth, null, { timeout: 1000 }).catch(() => 0);
  await until(async () => (await widthOf('Planks')) === 600);
  await until(() => frameOf(mail).locator('section').evaluate((all) => all.scrollWidth <= innerWidth + 1 && Math.abs(all.offsetHeight - innerHeight) <= 1));
  assert.equal(await page.locator('.attachments').count(), 0);
  await page.locator('.recipients summary').click();
  await mail.see('The message comes from holzhof.example.');
  await mail.check();
  assert.equal(beacon.connections, 0);

  await more(mail, 'Always load images from this sender');
  await until(() => widthOf('Oak, 40 mm'));
  await mail.click('Unsubscribe');
  await mail.see('was asked to unsubscribe you');

  // Playwright does not find the position of what is zoomed, so the links are followed by keyboard.
  const opened = async (act) => (await Promise.all([page.context().waitForEvent('page'), act()]))[0];
  const prices = await opened(() => frameOf(mail).getByText('See the prices').press('Enter'));
  await prices.waitForURL(/prices/);
  assert.deepEqual(await prices.evaluate(() => [opener, document.referrer]), [null, '']);
  await prices.close();
  await frameOf(mail).getByText('www.holzhof.example').press('Enter');
  await mail.see('This link leads to another site');
  assert(!beacon.paths().includes('/counted'));
  await (await opened(() => mail.click('Open link'))).close();

  await page.goto('/mail');
  await mail.read('Issue 2');
  await until(() => widthOf('Oak, 40 mm'));
  await more(mail, 'Stop loading images from this sender');
  await mail.see('Images are hidden');
  await page.goBack();
  await mail.read('Claimed');
  await mail.see('Images are hidden');
  await mail.click('More for this message');
  await page.getByRole('menuitem', { name: 'Show original' }).waitFor();
  assert.equal(await page.getByText(/^Always (load images )?from this sender/).count(), 0);
  await mail.press('Escape');
  await frameOf(mail).getByText('Write to us').press('Enter');
  await mail.see('sales@holzhof.example', page.getByRole('form', { name: /^Compose/ }));
}, { ...PHONE, settings: [...CHECKED.settings, 'web.image_proxy=false'] });

mailStory('attachments are previewed', async (mail) => {
  const { page, dialog } = mail;
  const attached = `Content-Type: message/rfc822\r\n\r\nFrom: tiler@post.example\r\nSubject: Floor\r\n${multipart('related', part('text/html', '<p>Raised by 4 cm'))}`;
  const files = [
    file('Küche.png', 'image/png', png(300, 200)), file('sketch.pdf', 'application/octet-stream', PDF),
    file('sizes.txt', 'text/plain; charset=iso-8859-1', Buffer.from('Höhe 18', 'latin1')), file('call.wav', 'audio/wav', WAV), attached,
  ];
  await mail.deliver({ subject: 'Files', rest: multipart('mixed', part('text/plain', 'Here they are.'), ...files) });
  await mail.start();
  await mail.read('Files');
  await mail.see('Küche.png');
  await mail.check();
  const [download] = await Promise.all([page.waitForEvent('download'), page.getByRole('link', { name: 'Download sketch.pdf' }).click()]);
  assert.equal(download.suggestedFilename(), 'sketch.pdf');
  await page.getByRole('button', { name: 'Küche.png' }).click();
  await until(() => dialog.locator('img').evaluate((image) => image.naturalWidth === 300));
  await mail.check();
  await mail.press('ArrowRight');
  await dialog.locator('iframe[src^="blob:"]').waitFor();
  await mail.click('Next file');
  await mail.see('Höhe 18');
  await mail.press('ArrowRight');
  await until(() => dialog.locator('audio').evaluate((audio) => audio.duration === 1));
  await mail.press('ArrowRight');
  await frameOf(mail).getByText('Raised by 4 cm').click();
  await mail.press('Escape');
  await dialog.waitFor({ state: 'detached' });
});

mailStory('junk says why, an invitation is accepted, and snoozed mail says until when', async (mail, server) => {
  server.records.set('bank.example', 'v=spf1 -all').set('_dmarc.bank.example', 'v=DMARC1; p=quarantine');
  await mail.deliver({ from: 'service@bank.example', subject: 'Your account', text: 'Log in again.' });
  const event = [
    'BEGIN:VCALENDAR', 'VERSION:2.0', 'PRODID:test', 'METHOD:REQUEST', 'BEGIN:VEVENT', 'UID:fitting', 'DTSTAMP:20260101T000000Z', 'DTSTART:20980309T070000Z',
    'DTEND:20980309T090000Z', 'SUMMARY:Fitting the stairs', 'LOCATION:Hartmann house', 'ORGANIZER;CN=Jonas:mailto:jonas@post.example',
    `ATTENDEE;RSVP=TRUE:mailto:${USER}`, 'END:VEVENT', 'END:VCALENDAR', '',
  ];
  await mail.deliver({ subject: 'Invitation', rest: multipart('alternative', part('text/plain', 'Please come.'), part('text/calendar; method=REQUEST', event.join('\r\n'))) });
  await mail.start();
  await mail.read('Invitation');
  await mail.see(/9 Mar 2098, 08:00\s?–\s?10:00/);
  await mail.click('Accept');
  await mail.page.getByRole('button', { name: 'Accept', pressed: true }).waitFor();
  await mail.check();
  await until(async () => JSON.stringify(await server.get('/queue')).includes('jonas@post.example'));

  const moved = event.join('\r\n').replace('T07', 'T08').replace('UID', 'SEQUENCE:1\r\nUID');
  await mail.deliver({ from: 'office@post.example', subject: 'Moved', rest: multipart('alternative', part('text/plain', 'Later.'), part('text/calendar; method=REQUEST', moved)) });
  await mail.read('Moved');
  await mail.see('This is not in your calendar, because it comes from office@post.example.');
  await mail.check();
  await mail.click('Update my calendar');
  await until(async () => (await server.shell('event', 'list', USER, '--start', '2098-03-09'))[0].start.includes('T08'));
  await mail.read('Invitation');
  await mail.see('Your calendar differs from this message');

  const { ids: [emailId] } = await mail.jmap('Email/query', { filter: { subject: 'Invitation' } });
  await mail.jmap('Snooze/set', { create: { one: { emailId, until: `${new Date().getFullYear() + 1}-03-01T07:00:00Z` } } });
  await mail.folder('Snoozed');
  await mail.read('Invitation');
  await mail.see(/Snoozed until 1 Mar \d+, 08:00/);
  await mail.click('Move to Inbox now');

  await mail.folder('Junk');
  await mail.read('Your account');
  await mail.see('address may be forged', mail.page.locator('.banner'));
  await mail.page.locator('.banner').getByText('Details').click();
  await mail.see(/bank\.example/, mail.page.locator('.banner'));
  await mail.check();
  await mail.click('Not junk', mail.page.locator('.banner'));
  await mail.folder('Inbox');
  await mail.item('Invitation').waitFor();
  await mail.read('Your account');
  await mail.see('This message may be forged');
}, { ...CHECKED, timezoneId: 'Europe/Berlin' });
