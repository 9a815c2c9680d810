// Restricted app passwords and tokens, and connecting an AI assistant. Each is then used, to see that it does what the page says.
import assert from 'node:assert/strict';
import { Assistant, WITH_MCP } from '../assistant.mjs';
import { activate, PHONE } from '../browser.mjs';
import { PASSWORD, until } from '../server.mjs';
import { story } from '../story.mjs';
import { jmapClient, mailStory, USER } from '../webmail.mjs';

const FOLDER = 'Bills <b>2027';

const sectionOf = (tab, name) => tab.page.locator('section.section').filter({ has: tab.page.getByRole('heading', { name, exact: true }) });
const entryOf = (tab, section, name) => sectionOf(tab, section).getByRole('listitem').filter({ hasText: new RegExp(`^${name}`) });

/** Opens the account page of a user who has a message in the inbox and one in `FOLDER`. Returns these. */
async function start(tab, server, role) {
  await server.addAccount(USER, role);
  const messages = await (await jmapClient(server)).add([{ subject: 'Reset your password' }, { subject: 'Invoice 17', folder: FOLDER }]);

  await tab.page.goto('/account');
  await tab.submit({ 'Email address': USER, Password: PASSWORD });
  await tab.see('Your mail is not forwarded');
  return messages;
}

/** The names of the folders that a program sees with a token, or with an app password. */
async function foldersSeenWith(server, authorization) {
  const headers = { Authorization: authorization, 'Content-Type': 'application/json' };
  const session = await fetch(`${server.origin}/jmap/session`, { headers });
  if (!session.ok) return session.status;

  const [accountId] = Object.keys((await session.json()).accounts);
  const body = JSON.stringify({ using: ['urn:ietf:params:jmap:core', 'urn:ietf:params:jmap:mail'], methodCalls: [['Mailbox/get', { accountId }, '0']] });
  const { methodResponses } = await (await fetch(`${server.origin}/jmap/api`, { method: 'POST', headers, body })).json();
  return methodResponses[0][1].list.map(({ name }) => name);
}

const basic = (password) => `Basic ${btoa(`${USER}:${password}`)}`;

async function restrictAppPasswords(tab, server) {
  await start(tab, server);
  const stored = async () => (await server.get(`/accounts/${USER}/app-passwords`)).items;

  // An empty choice must never become a password for everything.
  await tab.click('Add app password…');
  await tab.submit({ Name: 'paperless', 'What it may do': 'send', 'Sender addresses': ' , ' });
  await tab.see('Enter the address to send from.', tab.dialog);
  tab.expectFailed(/status of 4\d\d.*app-passwords/);
  await tab.submit({ 'Sender addresses': 'boss@elsewhere.example' });
  await tab.see('Enter only addresses from which you may send.', tab.dialog);
  await tab.submit({ 'What it may do': 'changeFolders' });
  await tab.see('Choose at least one folder.', tab.dialog);
  await tab.check();
  assert.deepEqual(await stored(), []);

  await tab.submit({ [FOLDER]: true });
  const paperless = await tab.secret();
  await tab.see(`Restricted: can read, change and delete mail in ${FOLDER} · does not expire · never used`);
  assert.deepEqual(await foldersSeenWith(server, basic(paperless)), [FOLDER]);

  const others = [
    ['backup', { 'What it may do': 'readAll' }, 'Restricted: can read all folders'],
    ['reader', { 'What it may do': 'readFolders', Inbox: true }, 'Restricted: can read Inbox'],
    ['writer', { 'What it may do': 'drafts' }, 'Restricted: can write drafts'],
    ['printer', { 'What it may do': 'send' }, `Restricted: can send from ${USER}`],
    ['phone', {}, 'For everything'],
  ];
  for (const [name, values, words] of others) {
    await tab.act('Add app password', { Name: name, ...values });
    await tab.secret();
    await tab.see(`${words} · does not expire · never used`, entryOf(tab, 'App passwords', name));
  }

  await until(async () => (await stored()).some((it) => it.last_used));
  await tab.page.reload();
  await tab.see('last used', entryOf(tab, 'App passwords', 'paperless'));
  await tab.check();

  await tab.click('Remove…', entryOf(tab, 'App passwords', 'paperless'));
  await tab.submit();
  await entryOf(tab, 'App passwords', 'paperless').waitFor({ state: 'detached' });
  assert.equal(await foldersSeenWith(server, basic(paperless)), 401);

  // The server has assistants turned off.
  assert.equal(await sectionOf(tab, 'AI assistants').count(), 0);
}

story('an owner restricts app passwords, sees their use, and removes one', restrictAppPasswords, PHONE);

story('an owner makes tokens, and the console shows their restrictions', async (tab, server) => {
  // The list of an operator has all tokens, of which the account page must show only the own.
  await start(tab, server, 'operator');
  await tab.act('Add token', { Name: 'n8n', 'What it may do': 'readFolders', [FOLDER]: true, 'Valid for': '30d' });
  const token = `Bearer ${await tab.secret()}`;
  await tab.see(`Restricted: can read ${FOLDER} · until`, entryOf(tab, 'Tokens', 'n8n'));
  assert.deepEqual(await foldersSeenWith(server, token), [FOLDER]);

  await tab.act('Add token', { Name: 'script' });
  await tab.secret();
  await tab.see('can read mail, can change mail, can send mail · does not expire', entryOf(tab, 'Tokens', 'script'));
  assert.equal(await sectionOf(tab, 'Tokens').getByRole('listitem').count(), 2);
  await tab.check();

  await server.shell('account', 'app-password', 'add', USER, 'backup', '--read-only', '--calendars=read', '--contacts=write', '--protocol=dav');
  await tab.page.goto(`/accounts?id=${USER}`);
  await tab.see('Restricted: can read all folders · can read calendars · can read and change contacts · Calendars and contacts · does not expire');
  await tab.see(`Restricted: can read ${FOLDER}`, entryOf(tab, 'Programs with access to the mail', 'n8n'));
  await tab.page.goto('/tokens');
  await tab.see('Owner, restricted', tab.row('n8n'));
  await tab.select('n8n');
  await tab.see(`Restricted: can read ${FOLDER}`, tab.fact('Access'));
  await tab.check();

  // An administrator is not told which folders somebody else has chosen.
  await server.addAccount('bob@localhost');
  await server.shell('account', 'app-password', 'add', 'bob@localhost', 'paperless', '--folder=INBOX', '--folder=Trash');
  await tab.page.goto('/accounts?id=bob@localhost');
  await tab.see('Restricted: can read and change 2 folders');

  await server.shell('account', 'identity', 'add', USER, 'shop@localhost');
  await server.shell('account', 'app-password', 'add', USER, 'printer', '--send-from=shop@localhost');
  await server.shell('account', 'app-password', 'add', USER, 'shop', '--send-from=shop@localhost', '--folder=INBOX', `--folder=${FOLDER}`);
  await server.shell('account', 'identity', 'remove', USER, 'shop@localhost');

  const jmap = await jmapClient(server);
  await jmap.call('Mailbox/set', { destroy: [await jmap.folderId(FOLDER)], onDestroyRemoveEmails: true });
  await tab.page.goto('/settings/security');
  await tab.see('No longer works, because its folders were deleted', entryOf(tab, 'Tokens', 'n8n'));
  await tab.see('No longer works, because the account may not send from shop@localhost any more', entryOf(tab, 'App passwords', 'printer'));
  await tab.see('mail in Inbox · deleted folders: 1 · can no longer send from shop@localhost');
  await tab.click('Remove…', entryOf(tab, 'Tokens', 'n8n'));
  await tab.submit();
  await entryOf(tab, 'Tokens', 'n8n').waitFor({ state: 'detached' });
  assert.equal(await foldersSeenWith(server, token), 401);
});

async function connectAssistant(tab, server) {
  const [, invoice] = await start(tab, server);
  const entry = entryOf(tab, 'AI assistants', 'Helper');

  await tab.click('Connect an assistant…');
  await tab.see(/can leak whatever it may read.*links that reset your passwords/, tab.dialog);
  assert.equal(await tab.dialog.getByRole('group', { name: 'Folders that it may read' }).getByRole('checkbox', { checked: true }).count(), 0);
  await tab.submit({ Name: 'Helper' });
  await tab.see('Choose at least one folder.', tab.dialog);
  await tab.check();

  await tab.submit({ [FOLDER]: true, 'Read your calendars': true, 'Read your contacts': true });
  await tab.see('it is not shown again', tab.dialog);
  await tab.check();
  const assistant = new Assistant(JSON.parse(await tab.dialog.locator('code').first().textContent()).mcpServers.mail);
  await tab.click('Done');
  await tab.see(`Restricted: can read ${FOLDER} · can write drafts · can read calendars and add events · can read contacts`, entry);
  assert.equal(await entryOf(tab, 'Tokens', 'Helper').count(), 0);

  assert(!(await assistant.tools()).includes('organize_mail'));
  const found = await assistant.use('search_mail');
  assert.match(found, /Invoice 17/);
  assert.doesNotMatch(found, /Reset your password/);
  await assistant.use('read_message', { id: invoice.id });
  await assistant.use('list_folders');
  await assistant.use('list_events', { start: '2027-03-01', end: '2027-03-05' });
  await assistant.use('search_contacts', { query: 'Frey' });

  await tab.click('What it has read…', entry);
  for (const text of ['read the message · jonas@post.example', 'saw it in a search', 'The names of its folders', /Events: 1.*Mar 2027/, 'Contacts that match “Frey”']) await tab.see(text, tab.dialog);
  await tab.check();
  await tab.click('Done');

  // While assistants are off, one can still be removed, and what it has read stays visible.
  await server.shell('self-service', 'set', '--assistants=off');
  await tab.page.goto('/settings/security');
  await tab.see('has turned off assistants');
  assert.equal(await tab.page.getByRole('button', { name: 'Connect an assistant…' }).count(), 0);
  await tab.click('Remove…', entry);
  await tab.submit();
  await entry.waitFor({ state: 'detached' });
  await server.shell('self-service', 'set', '--assistants=on');
  assert.equal((await assistant.post('tools/list')).status, 401);

  await tab.click('What all assistants have read…');
  await tab.see('Helper · read the message', tab.dialog);
  await activate(tab.dialog.getByRole('link', { name: 'Invoice 17' }).first());
  await tab.page.getByRole('heading', { level: 1, name: 'Invoice 17' }).waitFor();
  assert.equal(await tab.dialog.count(), 0);
}

story('an owner connects an assistant to chosen folders, and sees what it has read', connectAssistant, WITH_MCP);
story('an assistant is connected on a phone', connectAssistant, { ...PHONE, ...WITH_MCP });

mailStory('an administrator turns assistants off and on in the console', async (tab, server) => {
  const assistant = await Assistant.of(server, USER, 'Helper');
  await tab.logIn();
  await tab.page.goto('/tokens');
  await tab.see('AI assistant', tab.row('Helper'));

  await tab.page.goto('/organisation');
  const feature = tab.page.getByRole('listitem').filter({ hasText: /^AI assistants/ });
  for (const [word, status] of [['off', 403], ['on', 200]]) {
    await tab.click(`Turn ${word}…`, feature);
    await tab.submit();
    await tab.see(`Turned ${word} AI assistants.`);
    assert.equal((await assistant.post('tools/list')).status, status);
  }
}, WITH_MCP);
