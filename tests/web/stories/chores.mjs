// Every chore of the manual is done with a form of the console, and is confirmed with a sentence for people.
// If the manual gets a new command that changes something, give it a form and a step here, or a reason in WITHOUT_FORM.
import assert from 'node:assert/strict';
import { generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { connect } from 'node:net';
import { commandsOfManual, routesOf } from '../manual.mjs';
import { brokenServer, PASSWORD, until } from '../server.mjs';
import { story } from '../story.mjs';

const [ANN, BOB, DESK, TEAM] = ['ann', 'bob', 'desk', 'team'].map((name) => `${name}@example.org`);

const WITHOUT_FORM = {
  'is about the program, or needs a stopped server': ['adopt', 'check config', 'check upgrade', 'cluster try', 'cluster recover', 'completion', 'man', 'restore', 'salvage', 'sendmail', 'serve', 'setup', 'shell', 'web'],
  'takes files of the machine': ['account export', 'archive export', 'backup verify', 'collection export', 'collection import file', 'filter learn', 'filter score', 'import', 'mailbox export', 'mailbox import imap', 'mailbox import maildir', 'mailbox import mbox'],
  'would give a web session the keys to all mail': ['cluster init', 'cluster join', 'cluster remove', 'cluster token', 'encryption enable', 'encryption extend', 'encryption recover', 'encryption recovery-key', 'encryption rotate'],
  'decides who can read mail on its way, and has no route': ['edge add', 'edge join', 'edge leave', 'edge remove', 'edge serve'],
  'may delete the mail of another server, and has no route': ['bucket clean'],
  'only diagnoses': ['filter explain', 'filter signals', 'mailbox list', 'top', 'trace', 'trace imap', 'trace smtp', 'whatif'],
  'is a form of the app': ['account openpgp publish', 'collection change', 'collection refresh', 'device unblock', 'event add', 'event answer', 'event change'],
};

/** Uses the forms of the console, and notes which commands they have run and what they have said. */
class Administrator {
  commands = new Set();
  toasts = [];

  constructor(tab, routes) {
    this.tab = tab;
    tab.page.on('response', (response) => {
      const request = response.request();
      const { pathname, searchParams } = new URL(request.url());
      const routeOf = (path) => routes.find(({ method, pattern }) => method === request.method() && pattern.test(path));

      // An operator can make any request below the path of a tenant.
      const route = routeOf(pathname) ?? routeOf(pathname.replace(/\/tenants\/\w+/, ''));
      if (!route || route.method === 'GET' || !response.ok() || searchParams.has('dry_run')) return;

      // A stand-in would take any body.
      const given = Object.keys(request.postDataJSON() ?? {});
      const isKnown = route.method === 'DELETE' || given.every((name) => [...route.fields, 'dry_run'].includes(name));
      if (isKnown && route.required.every((name) => given.includes(name))) this.commands.add(route.command);
    });
  }

  async open(address) {
    await this.tab.page.goto(address);
    await this.tab.loaded();
  }

  /** Presses a button, fills in its form, and agrees to all that follows. */
  async use(label, values) {
    const { page, dialog } = this.tab;
    const settled = () => page.locator('[aria-disabled="true"]').first().waitFor({ state: 'detached' });

    await this.tab.click(label);
    await settled();
    for (let next = values; await dialog.count(); next = {}) {
      await this.tab.submit(next);
      await settled();
      assert.deepEqual(await dialog.getByRole('alert').allTextContents(), [], label);
    }
    this.toasts.push(...(await page.locator('.toast span').allTextContents()));
  }

  /** Answers in place of the server, where a chore needs another machine. */
  standIn = (path, json) => this.tab.page.route((url) => url.pathname === `/api/v1${path}`, (route) => route.fulfill({ json }));
}

async function addresses(admin, server) {
  await admin.open('/domains');
  await admin.use('Add domain…', { Domain: 'example.org' });
  await admin.open('/accounts');
  await admin.use('Import…', { 'CSV file': { name: 'people.csv', mimeType: 'text/csv', buffer: Buffer.from(`address\n${BOB}\n`) } });
  await admin.use('Add account…', { Address: ANN, Password: PASSWORD });

  await admin.open('/groups');
  await admin.use('Add group…', { Address: DESK });
  await admin.use('Change…', { 'A shared calendar': true });
  await admin.open('/aliases');
  await admin.use('Add alias…', { Alias: 'sales@example.org', 'Goes to': ANN });
  await admin.use('Change…', { 'Goes to': `${ANN}, ${DESK}` });

  await admin.open('/lists');
  await admin.use('Add list…', { Address: TEAM });
  await admin.use('Edit…', { 'Who may post': 'moderated', Moderators: ANN });
  await admin.use('Add members…', { Addresses: ANN });
  await server.send({ to: TEAM, subject: 'Agenda' });
  await admin.tab.panel.getByText('Agenda').click();
  await admin.use('Approve');

  await admin.open('/domains');
  await admin.use('Add domain…', { Domain: 'other.example' });
  const { privateKey } = generateKeyPairSync('ed25519');
  await admin.use('Import key…', { Selector: 'old', 'Private key': privateKey.export({ type: 'pkcs8', format: 'pem' }) });
  await admin.use('Retire…', { 'Also if': true });
  await admin.use('Add keys…');
  await admin.use('Set catch-all…', { 'Goes to': ANN });
  await admin.use('Set name and colour…', { Name: 'Other' });
  await admin.use('Enforce…', { Policies: 'dmarc', 'Also if': true });
  await admin.use('Set recipients…', { Addresses: 'one\ntwo' });
  await admin.use('Set main domain…', { 'Domain with': 'example.org' });
}

async function person(admin, server) {
  async function deleteMail(subject) {
    await server.send({ to: BOB, subject });
    const message = await until(async () => (await server.shell('mail', 'list', BOB, '--subject', subject)).items[0]);
    await server.shell('mail', 'delete', BOB, message.id);
  }

  await admin.open(`/accounts?id=${ANN}`);
  await admin.use('Set recovery address…', { Address: 'ann@private.example' });
  await admin.use('Remove recovery address…');

  await admin.open(`/accounts?id=${BOB}`);
  await admin.use('Set name…', { 'Full name': 'Bob Stone' });
  await admin.use('Create address…', { Website: 'shop.example' });
  await admin.use('Block');
  await admin.use('Unblock');
  await admin.use('Edit…', { Description: 'Shoes' });
  await admin.tab.page.locator('.mask').getByRole('button', { name: 'Delete…' }).click();
  await admin.tab.submit();
  await admin.use('Set limits…', { Storage: '5 GB' });
  await admin.use('Make an invitation');
  await admin.use('Set password…', { 'New password': PASSWORD });
  await admin.use('Change role…', { Role: 'help-desk' });
  await admin.use('Add app password…', { Name: 'phone' });
  await admin.use('Add alias…', { Alias: 'sales@example.org', 'It exists': true });
  await admin.use('Add to group…', { Address: DESK });
  await admin.use('Add sender…', { Sender: 'info@example.org' });
  await admin.use('Add login name…', { 'Login name': 'web7_bob' });
  await admin.use('Remove login name');
  await admin.use('Set restrictions…', { 'Networks for the password': '127.0.0.0/8, ::1' });
  await admin.use('Share…', { 'Share with': ANN });
  await admin.use('Forward…', { Address: ANN });
  await admin.use('Stop…');
  await admin.use('Set reply…', { Text: 'Away.', 'First day': '2099-07-01' });
  await admin.use('Turn off…');
  await admin.use('Add a rule…', { Address: '@shop.example', Folder: 'Shopping' });
  await admin.use('Block a sender…', { Sender: 'pest.example' });
  await admin.use('Save a Sieve script…', { Name: 'mine', Script: 'keep;', 'Make it': true });
  for (const rule of ['The sender is · @shop.example · Shopping', 'Blocked: pest.example', '/active-script']) await admin.use('Remove a rule…', { Rule: rule });
  await admin.use('Share a calendar…', { With: ANN });
  for (const label of ['Train…', 'Share training…', 'Forget training…', 'Rebuild the search index…']) await admin.use(label);

  await deleteMail('Contract');
  await admin.use('Bring back mail…');
  await deleteMail('Offer');
  await admin.use('Purge deleted mail…');
  await server.post('/store/backups', { directory: `${server.directory}/backups` });
  await admin.use('Restore from a backup…', { Directory: `${server.directory}/backups` });

  const login = { address: BOB, password: PASSWORD };
  await fetch(`${server.origin}/api/v1/session`, { method: 'POST', headers: { 'Content-Type': 'application/json', Origin: server.origin }, body: JSON.stringify(login) });
  await admin.open(`/accounts?id=${BOB}`);
  for (const label of ['End session', 'Suspend…', 'Resume', 'Secure after a break-in…']) await admin.use(label);
  await admin.use('Offboard…', { Forward: ANN, Answer: 'Bob has left.', Hand: ANN });
  await admin.use('Export…');
  await admin.use('Change booking…', { 'Can be': 'room' });
  await admin.use('Change address…', { 'New address': 'robert@example.org', 'Keep the old': false });

  for (const label of ['Bring back…', 'Delete for good…']) {
    await admin.open('/accounts?id=robert@example.org');
    await admin.use('Delete…');
    await admin.tab.click('Deleted');
    await admin.tab.select('robert@');
    await admin.use(label);
  }
}

async function queue(admin, server) {
  const isResting = async () => (await server.get('/queue')).items.every(({ state }) => state !== 'due');
  await server.send({ user: ANN, to: ['one@far.example', 'two@far.example'], subject: 'Order' });

  await admin.open('/queue');
  for (const [verb, values] of [['retry'], ['hold'], ['release'], ['reroute', { 'Send through': 'near.example' }], ['bounce', { 'Only to': 'one@far.example' }], ['delete']]) {
    await until(isResting);
    await admin.use('Change several…', { What: verb, ...values });
  }
  await admin.open('/queue?show=quarantined');
  await admin.use('Send digests…');
}

async function rules(admin) {
  await admin.open(`/accounts?id=${ANN}`);
  await admin.use('Change profile…', { 'Job title': 'Chef' });

  await admin.open('/organisation');
  await admin.use('Require a second factor…');
  await admin.use('Send a reminder…');
  await admin.tab.page.getByText('Who has no second factor').click();
  await admin.use('Exempt…');
  await admin.use('End exemption');
  await admin.use('Stop requiring…');

  await admin.tab.click('Set a template…');
  await admin.tab.dialog.locator('.signature-preview').waitFor();
  await admin.tab.submit();
  await admin.use('Remove template…');
}

async function organisation(admin, server) {
  await admin.open('/organisation');
  await admin.use('Add sender…', { Sender: 'pest.example' });
  await admin.use('Add sender…', { Sender: 'friend.example', 'What to do': 'allow' });
  await admin.use('Change policy…', { 'What happens': 'junk' });
  await admin.use('Change the time…', { Days: '30' });
  for (const label of ['Turn off…', 'Turn on…']) await admin.use(label);
  await admin.use('Add recipient…', { Address: 'gone@far.example' });
  await admin.use('Allow again');
  await admin.use('Add folder…', { Name: 'News' });
  await admin.use('Add script…', { Name: 'first', Script: 'keep;' });

  await server.addAccount('eve@example.org');
  await admin.open('/retention');
  await admin.use('Set retention…', { Folder: 'Trash', Keep: '30d' });
  await admin.use('Add hold…', { Case: 'Smith' });
  await admin.use('Release…');
  await admin.use('Keep mail…', { Keep: '365d' });
  await admin.use('Stop');
  await admin.use('Send copies…', { Address: 'archive@far.example' });
  await admin.use('Erase account…', { Account: 'eve@example.org' });

  await admin.open('/tenants');
  await admin.use('Add tenant…', { Name: 'acme' });
  await server.post('/domains', { tenant: 'acme', domain: 'acme.example' });
  await admin.use('Adjust limits…', { Storage: '20 GB' });
  for (const label of ['Restrict…', 'Resume', 'Suspend…']) await admin.use(label);
  for (const label of ['Restore', 'Erase now…']) {
    await admin.use('Delete…');
    await admin.tab.select('acme');
    await admin.use(label);
  }
}

async function operation(admin, server) {
  await admin.open('/');
  await admin.use('Check now');
  await admin.open('/configuration');
  await admin.use('Change…', { Value: '25 MB' });
  await admin.use('Reset…');
  await admin.use('Set log level…', { 'Log level': 'warn' });
  await admin.use('Reload the file…');

  await admin.open('/store');
  for (const label of ['Check the store', 'Reclaim space', 'Forget training…']) await admin.use(label);
  await admin.use('Back up…', { Directory: `${server.directory}/backups` });
  await admin.tab.see(/records$/);
  await admin.use('Check the store');

  const client = connect(server.ports.imap, '127.0.0.1').unref();
  await once(client, 'data');
  await admin.open('/connections');
  await admin.use('Disconnect');
  await until(() => client.closed);
  await admin.use('Add ban…', { 'IP address': '192.0.2.7' });
  await admin.use('Remove');

  await admin.open('/alerts');
  await admin.use('Silence…', { Reason: 'known' });
  await admin.open('/supervision?id=/store/sweeper');
  await admin.use('Restart…');
  await admin.open('/tokens');
  await admin.use('Add token…', { Name: 'billing' });
  await admin.tab.select('billing');
  await admin.use('Delete…');
}

async function clock(admin, server) {
  await server.jumpClock(2 * 60_000);
  await until(async () => (await server.get('/today')).problems.some(({ kind }) => kind === 'clock'));
  await admin.open('/');
  await admin.use('Accept the time…');
  assert.equal((await server.get('/clock')).state, 'steady');
}

async function withOtherMachines(admin, server) {
  const done = (code, parameters, more) => ({ receipt: { code, parameters: { address: ANN, ...parameters } }, notes: [], ...more });
  const list = (item) => ({ items: [item], next: null });
  const at = `/accounts/${encodeURIComponent(ANN)}`;

  await admin.standIn(at, { ...(await server.get(at)), directory: 'staff', second_factor: true });
  await admin.standIn(`${at}/release`, done('directory_release', { directory: 'staff' }));
  await admin.standIn(`${at}/totp`, done('account_totp_reset', { had_factor: true }));
  await admin.standIn(`${at}/imap-import`, done('mail_import', {}, { copied: 2, failed: 0, not_copied: [] }));
  await admin.standIn(`${at}/dav-import`, done('collection_import_dav', {}, { imported: 2, refused: 0, reasons: [] }));
  await admin.standIn(`${at}/calendar-subscriptions`, done('collection_subscribe', { host: 'feed.example' }));
  await admin.open(`/accounts?id=${ANN}`);
  await admin.use('Make local…');
  await admin.use('Reset second factor…');
  await admin.use('Import mail…', { IMAP: 'imap.example', Password: PASSWORD });
  await admin.use('Import calendars and contacts…', { URL: 'https://dav.example/', Password: PASSWORD });
  await admin.use('Subscribe to a calendar…', { URL: 'https://feed.example/' });

  const source = { source: 'ann@old.example', state: 'working', host: 'imap.old.example:993', user: 'ann' };
  const sourcePath = `${at}/connected-accounts/${encodeURIComponent(source.source)}`;
  await admin.standIn(`${at}/connected-accounts`, done('fetch_add', source, list(source)));
  await admin.standIn(sourcePath, done('fetch_set', source));
  for (const verb of ['pause', 'resume']) await admin.standIn(`${sourcePath}/${verb}`, done(`fetch_${verb}`, source));
  await admin.use('Connect an account…', { Address: source.source, Password: PASSWORD });
  await admin.use('Configure…');
  source.state = 'paused';
  for (const label of ['Pause', 'Resume', 'Disconnect…']) await admin.use(label);

  await admin.standIn('/domains/example.org/publish', { changes: ['add MX'], kept: [], errors: [] });
  await admin.standIn('/domains/example.org/release', done('domain_release', { domain: 'example.org' }));
  await admin.open('/domains?id=example.org');
  await admin.use('Publish…', { Move: true });
  await admin.use('Stop publishing…');

  await admin.standIn('/directories', list({ name: 'staff', url: 'ldaps://ldap.example' }));
  await admin.standIn('/directory-syncs', { added: 1, changed: 0, suspended: 0, unchanged: 0, problems: [], notes: [], changes: [] });
  await admin.open('/organisation');
  await admin.use('Synchronise…', { Force: true });

  await admin.standIn('/certificates', list({ name: 'mail', source: 'acme', state: 'valid' }));
  await admin.standIn('/certificates/mail/renew', done('certificate_renew', { name: 'mail' }));
  await admin.standIn('/certificates/mail/roll-key', done('certificate_roll_key', { name: 'mail' }));
  await admin.open('/certificates?id=mail');
  await admin.use('Renew now');
  await admin.use('Replace key…');

  await admin.standIn('/alerts', {
    alerts: [],
    not_checked: [{ what: 'Alerts of another node', how: 'The node two has not answered.' }],
    silences: [],
    receivers: [{ name: 'chat', kind: 'slack' }],
  });
  await admin.standIn('/alerts/receivers/chat/test', done('alert_test', { receiver: 'chat' }));
  await admin.open('/alerts');
  await admin.tab.page.getByText('No open alert is known, but not all nodes have answered.').waitFor();
  await admin.use('Send a test');

  await admin.standIn('/today', { ...(await server.get('/today')), checks: [{ name: 'Cluster', result: '3 nodes' }] });
  await admin.standIn('/cluster', { node: 'one', problems: [], nodes: [{ name: 'one', role: 'follower', state: 'draining' }] });
  await admin.standIn('/cluster/verify', { equal: true, nodes: [] });
  await admin.standIn('/cluster/handover', done('cluster_handover', { node: 'two' }));
  for (const verb of ['drain', 'resume', 'rebuild']) await admin.standIn(`/cluster/${verb}`, done(`cluster_${verb}`, { node: 'one' }));
  await admin.open('/store');
  for (const label of ['Drain…', 'Resume', 'Make leader…', 'Compare the nodes', 'Rebuild this node…']) await admin.use(label);

  await admin.standIn('/shards', { problems: [], nodes: [], shards: ['main', 'east'].map((name) => ({ name, state: 'ready' })) });
  await admin.standIn('/tenants/acme/move', done('tenant_move', { tenant: 'acme', source: 'main', shard: 'east' }));
  await admin.open('/store');
  await admin.use('Move a tenant…', { Tenant: 'acme', 'To the': 'east' });
}

async function audit({ tab }, server) {
  await server.addAccount('auditor@example.org', 'auditor');
  await tab.page.goto('about:blank');
  await tab.page.context().clearCookies();
  await tab.logIn('auditor@example.org');
  await tab.visit('Personal data');
  await tab.submit({ Text: 'order', Since: '2020-01-01' });
  await tab.see('0 messages found');
}

async function settings() {
  const port = await brokenServer();
  const route = ['host=127.0.0.1', `port=${port}`, 'tls=none'].map((setting) => `routes."other.example".${setting}`);
  return [`routes."*".port=${port}`, ...route, 'inbound.self_release=true', 'auth.password_reset=true'];
}

story('every chore of the manual has a form, which answers with a sentence', async (tab, server) => {
  const routes = routesOf(await server.get('/openapi.json'));
  const admin = new Administrator(tab, routes);

  // A page may read its object once more while that is deleted or renamed.
  tab.expectFailed(/status of 404.*(bob|robert|acme)/);
  for (const part of [addresses, person, queue, rules, organisation, operation, clock, withOtherMachines, audit]) {
    // A login allows sensitive operations for ten minutes, and all parts together can take longer.
    await tab.logIn();
    await part(admin, server);
  }

  const manual = commandsOfManual(routes);
  const reads = routes.filter(({ method }) => method === 'GET').map(({ command }) => command);
  const left = manual.filter((command) => !admin.commands.has(command) && !reads.includes(command));
  const excused = Object.values(WITHOUT_FORM).flat();
  assert.deepEqual(left.filter((command) => !excused.includes(command)), [], 'these have no form');
  assert.deepEqual(excused.filter((command) => !left.includes(command)), [], 'these need no excuse');

  const commands = manual.filter((command) => command.includes(' ')).join('|');
  const ofTheShell = new RegExp(`^Done|--\\w|\`|\\d[KMGT]iB\\b|\\dZ\\b|\\b\\d+[dh]\\b|\\w{26}|[^.]$|\\b(${commands})\\b`);
  assert(admin.toasts.includes(`${BOB} can now store 5 GB.`));
  assert.deepEqual(admin.toasts.filter((text) => ofTheShell.test(text)), []);
}, { settings, movesClock: true });
