// The card of an event in a message: proposals of another time, and changes that the user enters by hand.
import assert from 'node:assert/strict';
import { PHONE } from '../browser.mjs';
import { multipart, part } from '../messages.mjs';
import { until } from '../server.mjs';
import { mailStory, USER } from '../webmail.mjs';

const JONAS = 'jonas@post.example';
const OPTIONS = { settings: ['inbound.trusted=[]'], timezoneId: 'Europe/Berlin' };

function deliver(mail, subject, method, { from = JONAS, uid = 'fitting', organizer = JONAS, attendee = USER, hour = 10, sequence = 0, more = [] } = {}) {
  const lines = [
    'BEGIN:VCALENDAR', 'VERSION:2.0', 'PRODID:test', `METHOD:${method}`, 'BEGIN:VEVENT', `UID:${uid}`, 'DTSTAMP:20260101T000000Z', `SEQUENCE:${sequence}`,
    `DTSTART:20980309T${hour}0000Z`, 'DURATION:PT1H', 'SUMMARY:Fitting the stairs', `ORGANIZER:mailto:${organizer}`,
    `ATTENDEE;PARTSTAT=${method === 'COUNTER' ? 'TENTATIVE' : 'NEEDS-ACTION'}:mailto:${attendee}`, ...more, 'END:VEVENT', 'END:VCALENDAR', '',
  ];
  return mail.deliver({ from, subject, rest: multipart('alternative', part('text/plain', 'Hello.'), part(`text/calendar; method=${method}`, lines.join('\r\n'))) });
}

const eventOf = async (server) => (await server.shell('event', 'list', USER, '--start', '2098-03-09'))[0];

async function open(mail, subject) {
  await mail.page.goto('/mail');
  await mail.read(subject);
}

for (const [device, options] of [['a desktop', {}], ['a phone', PHONE]]) {
  mailStory(`an attendee proposes another time, and sees that it was declined, on ${device}`, async (mail, server) => {
    server.records.set('post.example', 'v=spf1 +all');
    await deliver(mail, 'Please come', 'REQUEST');
    await mail.start();
    await mail.read('Please come');
    await mail.click('Add a note or propose a time…');
    await mail.page.getByLabel('Propose another time').check();
    await mail.page.getByLabel('Start').fill('2098-03-09T15:00');
    assert.equal(await mail.page.getByLabel('End', { exact: true }).inputValue(), '2098-03-09T16:00');
    await mail.check();
    await mail.submit({ Note: 'I am at the sawmill until two.' });
    await mail.see(/15:00\s?–\s?16:00/, mail.fact('Your proposal'));
    await mail.page.getByRole('button', { name: 'Maybe', pressed: true }).waitFor();
    await until(async () => JSON.stringify(await server.get('/queue')).includes(JONAS));
    assert.match((await eventOf(server)).start, /T10:00/);

    await deliver(mail, 'Sorry', 'DECLINECOUNTER', { more: ['COMMENT:The crane comes at eleven.'] });
    await open(mail, 'Sorry');
    await mail.see('The crane comes at eleven.', mail.fact('Note'));
    await mail.check();
    await open(mail, 'Please come');
    await mail.see(/15:00\s?–\s?16:00/, mail.fact('Proposal declined'));
  }, { ...OPTIONS, ...options });

  mailStory(`the organizer declines a proposal, and then moves the meeting, on ${device}`, async (mail, server) => {
    server.records.set('post.example', 'v=spf1 +all');
    await server.shell('event', 'add', USER, 'Fitting the stairs', '2098-03-09T10:00Z', '--attendees', JONAS);
    const [{ uid }] = (await mail.jmap('CalendarEvent/get')).list;
    await deliver(mail, 'Later', 'COUNTER', { uid, organizer: USER, attendee: JONAS, hour: 14, more: ['COMMENT:I am at the sawmill until two.'] });
    await mail.start();
    await mail.read('Later');
    await mail.see(/15:00\s?–\s?16:00/, mail.fact('Proposed time'));
    await mail.see(/11:00\s?–\s?12:00/, mail.fact('In your calendar'));
    await mail.see('You have nothing else on that day.');
    await mail.check();
    assert.equal((await server.shell('event', 'show', USER, (await eventOf(server)).id)).attendees.find(({ address }) => address === JONAS).answer, 'tentative');

    await mail.click('Decline the proposal…');
    await mail.submit({ Note: 'The crane comes at eleven.' });
    await mail.see('You have declined this proposal.');
    await mail.click('Move the meeting…');
    await mail.submit();
    await mail.see('The meeting is at the proposed time.');
    await mail.check();
    assert.match((await eventOf(server)).start, /T14:00/);
  }, { ...OPTIONS, ...options });

  mailStory(`a card says why it was not entered, and the user overrules that, on ${device}`, async (mail, server) => {
    await deliver(mail, 'Please come', 'REQUEST', { from: 'bookings@relay.example' });
    await mail.start();
    await mail.read('Please come');
    await mail.see('This invitation comes from bookings@relay.example, not from its organizer.');
    await mail.click('Update my calendar');
    await until(() => eventOf(server));

    await deliver(mail, 'Unverified', 'REQUEST', { hour: 11, sequence: 1 });
    await open(mail, 'Unverified');
    await mail.see('because its sender is not verified');

    await deliver(mail, 'Taken over', 'REQUEST', { from: 'office@post.example', organizer: 'office@post.example', hour: 12, sequence: 2 });
    await open(mail, 'Taken over');
    await mail.see('because it names another organizer: office@post.example.');
    await mail.check();
    await mail.click('Accept');
    await mail.page.getByRole('button', { name: 'Accept', pressed: true }).waitFor();
    assert.match((await eventOf(server)).start, /T12:00/);

    await deliver(mail, 'Renumbered', 'REQUEST', { from: 'office@post.example', organizer: 'office@post.example', hour: 13 });
    await open(mail, 'Renumbered');
    await mail.see('which is not newer');
    assert.equal(await mail.page.getByRole('button', { name: 'Accept' }).count(), 0);
    await mail.click('Update my calendar');
    await mail.page.getByRole('button', { name: 'Accept' }).waitFor();
    assert.match((await eventOf(server)).start, /T13:00/);
  }, { ...OPTIONS, ...options });
}
