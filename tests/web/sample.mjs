// A small installation with something on every page, for the tour of all pages and for the screenshots.
import assert from 'node:assert/strict';
import { endpoint, until } from './server.mjs';

const DOMAIN = 'lindenfrey.example';
const at = (name) => `${name}@${DOMAIN}`;
export const OPERATOR = at('tom');

const MAIL = [
  ['billing@timber.example', 'orders', 'Invoice 2026-1187'],
  ['mia.keller@post.example', 'tom', 'Opening hours between the holidays'],
  ['dispatch@freight.example', 'orders', 'Your delivery arrives on Monday'],
  ['l.brandt@architects.example', 'sales', 'Request for a quote: oak shelving'],
  ['jonas.hartmann@post.example', 'nora', 'Re: Stair treads for the Hartmann house'],
];

/** Each page with the text of a row to open. */
export const TOUR = {
  Today: null, Messages: 'Stair treads', Refusals: 'No such mailbox', Queue: 'Held', Accounts: at('nora'), Groups: at('desk'), Aliases: at('sales'),
  Lists: at('team'), Domains: DOMAIN, Organisation: null, Tenants: 'default',
  Alerts: null, Connections: null, Supervision: 'sweeper', Store: null, Certificates: 'Self-signed', Edges: null, Secrets: null, Settings: null, Webhooks: '/mail', Audit: 'Suspend', 'Personal data': null, Security: null, Tokens: 'provisioning',
};

export async function fill(server) {
  await server.post('/domains', { domain: DOMAIN });
  for (const { name, type, value } of (await server.get(`/domains/${DOMAIN}/dns`)).items) if (type === 'TXT') server.records.set(name, value);
  for (const [tenant, tier] of [['bakery', 'free'], ['harbour-school', 'professional'], ['kessler-law', 'starter']]) {
    await server.post('/tenants', { tenant, tier });
    await server.post('/domains', { tenant, domain: `${tenant}.example` });
  }
  await server.addAccount(OPERATOR, 'operator');
  for (const name of ['nora', 'orders', 'guest']) await server.addAccount(at(name));
  await server.api('PATCH', `/accounts/${at('nora')}`, { size: '10 GB' });
  await server.post(`/accounts/${at('nora')}/app-passwords`, { name: 'phone' });
  await server.post('/aliases', { address: at('sales'), targets: [at('nora'), OPERATOR] });
  await server.post('/groups', { address: at('desk'), name: 'Front desk', members: [at('nora')], mailbox: true });
  await server.post('/lists', { address: at('team'), name: 'Workshop', moderators: [at('nora')] });
  await server.post(`/lists/${at('team')}/members`, { members: [at('nora'), OPERATOR, 'jonas@post.example'] });
  await server.api('PUT', '/retention/folders/Trash', { keep: '30d' });
  await server.api('PUT', '/retention/archive', { keep: '3650d' });
  await server.post('/holds', { name: 'Tax audit 2026', account: at('nora') });
  const hook = await server.post('/webhooks', { url: (await endpoint('ok')).url, private: true });
  const held = await server.send({ user: OPERATOR, to: 'sawmill@timber.example', subject: 'Order 4412: walnut boards' });
  await server.send({ user: at('nora'), to: 'jonas.hartmann@post.example', subject: 'Drawings of the staircase' });
  for (const [from, name, subject] of MAIL) await server.send({ from, to: at(name), subject });
  await assert.rejects(server.send({ to: at('norah'), subject: 'Invoice' }), /550/);
  await until(async () => (await server.get(`/webhooks/${hook.id}/attempts`)).items.length > 0);
  await until(async () => (await server.get('/queue')).items.every(({ state }) => state !== 'due'));
  await server.post('/queue/hold', { message: [held] });
  await server.post('/tenants/bakery/restrict?reason=not+paid');
  await server.post(`/accounts/${at('guest')}/suspend?reason=left+the+company`);
}

/** The second week of March 2027, in Berlin. */
export async function fillCalendar(server) {
  const add = (kind, ...words) => server.shell(kind, 'add', OPERATOR, ...words);
  await add('collection', 'calendar', 'Workshop', '--colour=#d9822b');
  await add('collection', 'calendar', 'Family', '--colour=#8e5bd0');
  for (const [title, start, end, ...more] of [
    ['Planning', '08T08:30', '08T09:15', '--repeat=FREQ=WEEKLY;BYDAY=MO,TH'],
    ['Stair treads', '08T10:00', '08T15:00', '--collection=Workshop'],
    ['Measuring at the Hartmann house', '09T09:00', '09T11:00', `--attendees=${at('nora')}`, '--location=Lindenweg 4', '--reminder=30'],
    ['Delivery of walnut', '09T10:30', '09T11:30', '--collection=Workshop'],
    ['Oak shelving', '10T08:00', '10T12:00', '--collection=Workshop'],
    ['Tax adviser', '11T14:00', '11T15:30'],
    ['Timber fair', '12', '14'],
    ['Swimming with Ida', '10T16:00', '10T17:30', '--collection=Family', '--repeat=FREQ=WEEKLY'],
    ['Lunch with Mia', '14T12:00', '14T14:00', '--collection=Family'],
  ]) await add('event', title, `2027-03-${start}`, `--end=2027-03-${end}`, '--zone=Europe/Berlin', ...more);
  await server.shell('event', 'add', at('nora'), 'Quote for Brandt', '2027-03-11T10:00Z', `--attendees=${OPERATOR}`);
  await add('contact', '--first-name=Mia', '--last-name=Keller', '--emails=mia.keller@post.example', '--phones=+49 170 5550123');
  await add('task', 'Order hinges', '--due=2027-03-10', '--priority=high');
}
