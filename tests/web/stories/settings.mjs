// The settings of the app: preferences, devices, and the import from another provider.
import assert from 'node:assert/strict';
import { createRequire } from 'node:module';
import { activate, PHONE, Tab } from '../browser.mjs';
import { CERTIFICATE, KEY, trustProvider } from '../provider.mjs';
import { PASSWORD, Server, until } from '../server.mjs';
import { jmapClient, mailStory, USER, webmail } from '../webmail.mjs';

const { encode } = createRequire(new URL('../../../ui/', import.meta.url))('uqr');

const SECTIONS = ['Get started', 'General', 'Mail', 'Connected accounts', 'Rules', 'Junk', 'Security', 'Devices', 'Import and export'];

for (const [device, options] of [['a desktop', {}], ['a phone', PHONE]]) {
  mailStory(`every section of the settings passes the checks on ${device}`, async (mail, server) => {
    const labels = { tax: { name: 'Tax', colour: '#5a9e3a' } };
    await mail.jmap('Preferences/set', { update: { singleton: { labels, searches: { Shop: 'from:shop.example is:unread' } } } });
    await server.shell('rule', 'add', USER, 'from', 'somebody.with.a.very.long.address@a-long-domain.example', 'folder', 'Orders');
    await mail.start('/settings');
    await mail.check();

    for (const name of SECTIONS) {
      const link = mail.page.getByRole('navigation', { name: 'Settings' }).getByRole('link', { name, exact: true });
      await activate(link);
      if (options.isMobile) await mail.page.getByRole('heading', { level: 1, name }).waitFor();
      else await link.and(mail.page.locator('[aria-current]')).waitFor();
      await mail.check();
      if (options.isMobile) await activate(mail.page.getByRole('main').getByRole('link', { name: 'Settings' }));
    }
  }, options);
}

mailStory('preferences follow the user to another browser at once', async (mail, server) => {
  const other = webmail(await Tab.open(mail.page.context().browser(), server));
  const prefer = (label, option) => mail.page.getByLabel(label, { exact: true }).selectOption({ label: option });
  const scheme = () => other.page.evaluate(() => getComputedStyle(document.documentElement).colorScheme);
  const rowHeight = async () => (await other.item('Lunch').boundingBox()).height;

  try {
    await mail.add([{ subject: 'Lunch' }]);
    await mail.start('/settings/general');
    await other.start();
    const usualHeight = await rowHeight();

    await prefer('Theme', 'Dark theme');
    await until(async () => (await scheme()) === 'dark');
    await prefer('List of mail', 'Compact');
    await until(async () => (await rowHeight()) < usualHeight);
    await prefer('Clock', '12 hours');
    await other.see(/\d:\d\d\s[ap]m/, other.item('Lunch'));
    await other.check();

    await other.read('Lunch');
    assert(await other.list.isVisible());
    await prefer('Open conversations', 'In place of the list');
    await other.list.waitFor({ state: 'hidden' });
    await other.check();

    await prefer('Theme', 'Same as my device');
    await until(async () => (await scheme()) !== 'dark');
    assert.deepEqual(other.errors, []);
  } finally {
    await other.page.close();
  }
});

mailStory('the codes for a phone lead to the app and to a profile', async (mail, server) => {
  await mail.start('/settings/devices');
  await mail.see('None. To add a phone');

  const answers = [];
  for (const figure of await mail.page.getByRole('figure').all()) {
    const address = server.origin + (await figure.getByRole('link').getAttribute('href'));
    const { data } = encode(address, { border: 4 });
    const isDrawn = (path, rows) => rows.map((row, y) => row.map((_, x) => path.isPointInFill({ x: x + 0.5, y: y + 0.5 })));
    assert.deepEqual(await figure.locator('path').last().evaluate(isDrawn, data), data);
    answers.push(await (await fetch(address)).text());
  }

  assert.equal(answers.length, 2);
  assert.match(answers[0], /rel="manifest"/);
  assert.match(answers[1], new RegExp(`<string>${USER}</string>`));
});

mailStory('mail is imported from another provider, and not twice', async (mail) => {
  const provider = new Server();
  try {
    await provider.start([`tls.certificate=${CERTIFICATE}`, `tls.key=${KEY}`]);
    await provider.addAccount('old@localhost');
    const old = await jmapClient(provider, 'old@localhost');
    await old.add([{ subject: 'Welcome' }, { subject: 'Contract', folder: 'Büro', keywords: ['$flagged'] }]);
    const there = { 'Address or user name': 'old@localhost', 'IMAP server': '127.0.0.1', Port: provider.ports.imaps };

    await mail.start('/settings/data');
    mail.expectFailed(/409.*imap-import/);
    await mail.click('Import mail…');
    await mail.submit({ ...there, Password: 'mistyped' });
    await mail.see('did not accept the user name or the password', mail.dialog);
    await mail.check();
    await mail.submit({ Password: PASSWORD });
    await mail.see('2', mail.fact('Imported'));
    await mail.check();
    await mail.click('Done');

    await old.add([{ subject: 'Latecomer' }]);
    await mail.click('Import mail…');
    await mail.submit({ ...there, Password: PASSWORD });
    await mail.see('1', mail.fact('Imported'));
    await mail.see('2', mail.fact('Already there'));
  } finally {
    await provider.end();
  }

  await mail.page.goto('/mail');
  await mail.loaded();
  assert.deepEqual((await mail.subjects()).sort(), ['Latecomer', 'Welcome']);
  await mail.folder('Büro');
  await mail.item('Contract').getByLabel('Flagged').waitFor();
}, { settings: trustProvider });
