// Labels, saved searches, rules from a search, muting and blocking.
import assert from 'node:assert/strict';
import { activate } from '../browser.mjs';
import { until } from '../server.mjs';
import { mailStory } from '../webmail.mjs';

const inSidebar = ({ page }, name) => page.getByRole('navigation', { name: 'Folders' }).getByRole('link', { name });

/** Waits until the list has exactly these subjects. */
const lists = (mail, subjects) => until(async () => (await mail.subjects()).sort().join() === subjects.join());

/** Waits until the server has the message in this folder, and returns its keywords. */
async function keywordsIn(mail, folder, subject) {
  const email = await until(async () => {
    const { list } = await mail.jmap('Mailbox/get');
    const inMailbox = list.find(({ role, name }) => [role, name].includes(folder))?.id;
    const { ids } = inMailbox ? await mail.jmap('Email/query', { filter: { inMailbox } }) : { ids: [] };
    const emails = await mail.jmap('Email/get', { ids, properties: ['subject', 'keywords'] });
    return emails.list.find((other) => other.subject === subject);
  });
  return Object.keys(email.keywords).sort();
}

async function search(mail, query) {
  await mail.page.getByRole('combobox', { name: 'Search mail' }).fill(query);
  await mail.press('Enter');
}

async function chooseForMessage(mail, subject, action) {
  await mail.read(subject);
  await mail.click('More for this message');
  await mail.choose(action);
}

mailStory('a label has a colour, and is a keyword in IMAP', async (mail) => {
  const { page, dialog } = mail;
  const colourOn = (subject) => mail.item(subject).locator('.label').evaluate((label) => label.style.getPropertyValue('--colour'));
  await mail.add([{ subject: 'Receipt' }, { subject: 'Return' }, { subject: 'Lunch' }]);
  await mail.start();

  await mail.read('Receipt');
  await mail.press('l');
  await dialog.getByRole('textbox').fill('Tax 2027');
  await mail.press('Enter');
  await mail.see('Tax 2027', mail.item('Receipt'));
  await until(async () => /^\* SEARCH \d$/m.test(await mail.imap('SELECT INBOX', 'SEARCH KEYWORD tax_2027 SUBJECT Receipt')));

  const [, number] = (await mail.imap('SELECT INBOX', 'SEARCH SUBJECT Return')).match(/^\* SEARCH (\d)$/m);
  await mail.imap('SELECT INBOX', `STORE ${number} +FLAGS (tax_2027)`);
  await mail.see('Tax 2027', mail.item('Return'));
  const firstColour = await colourOn('Return');
  await mail.check();

  await page.goto('/settings/mail');
  await mail.act('Change', { Name: 'Steuer für 2027', Colour: 'Green' });
  await page.goto('/mail');
  await mail.see('Steuer für 2027', mail.item('Return'));
  assert.notEqual(await colourOn('Return'), firstColour);
  await activate(inSidebar(mail, 'Steuer für 2027'));
  await lists(mail, ['Receipt', 'Return']);

  await mail.read('Return');
  await mail.press('l');
  await mail.check();
  await mail.choose('Steuer für 2027');
  await until(async () => !(await keywordsIn(mail, 'inbox', 'Return')).includes('tax_2027'));
  await mail.folder('Inbox');
  await activate(inSidebar(mail, 'Steuer für 2027'));
  await lists(mail, ['Receipt']);
});

mailStory('a search is saved, and becomes a rule for old and new mail', async (mail) => {
  const { page, dialog } = mail;
  const from = 'sales@shop.example';
  await mail.add([{ from, subject: 'Invoice 1' }, { from, subject: 'Invoice 2' }, { from, subject: 'Offer' }, { subject: 'Invoice of Jonas' }]);
  await mail.jmap('Preferences/set', { update: { singleton: { labels: { tax: { name: 'Tax', colour: '#5a9e3a' } } } } });
  await mail.start();

  await search(mail, 'from:shop.example');
  await lists(mail, ['Invoice 1', 'Invoice 2', 'Offer']);
  await mail.click('More for this search');
  await mail.choose('Save this search');
  await mail.submit({ Name: 'Shop' });
  await inSidebar(mail, 'Shop').waitFor();

  await mail.click('More for this search');
  await mail.choose('Create a rule');
  await mail.see('3 messages match now.', dialog);
  await mail.submit({ 'Subject contains': 'invoice' });
  await mail.see('Choose a folder, a mark or a label.', dialog);
  await mail.see('2 messages match now.', dialog);
  await mail.check();
  await mail.submit({ 'Move to': 'Bills/Shop', Tax: true, 'Apply to existing mail': true });
  await mail.see('Rule saved, and applied to 2 messages.');
  for (const subject of ['Invoice 1', 'Invoice 2']) assert.deepEqual(await keywordsIn(mail, 'Shop', subject), ['tax']);

  await mail.deliver({ from, subject: 'Invoice 3' });
  await mail.deliver({ from, subject: 'Sale' });
  assert.deepEqual(await keywordsIn(mail, 'Shop', 'Invoice 3'), ['tax']);
  await mail.folder('Inbox');
  await lists(mail, ['Invoice of Jonas', 'Offer', 'Sale']);
  await activate(inSidebar(mail, /^Shop$/).and(page.locator('[href*="search"]')));
  await lists(mail, ['Invoice 1', 'Invoice 2', 'Invoice 3', 'Offer', 'Sale']);

  await page.goto('/settings/rules');
  await mail.see('Move to: Bills/Shop · Label: Tax');
  await mail.act('Change', { 'Move to': '', Flag: true });
  await mail.deliver({ from, subject: 'Invoice 4' });
  assert.deepEqual(await keywordsIn(mail, 'inbox', 'Invoice 4'), ['$flagged', 'tax']);

  await page.goto('/settings/mail');
  await mail.click('Remove', page.getByRole('listitem').filter({ hasText: 'from:shop.example' }));
  await mail.see('None. The menu above the results of a search saves it.');
});

mailStory('a muted conversation and a blocked sender stay out of the inbox', async (mail) => {
  const pest = 'news@pest.example';
  await mail.add([{ subject: 'Party', headers: 'Message-ID: <party@post.example>\r\n' }, { from: pest, subject: 'Pills' }]);
  await mail.start();

  await chooseForMessage(mail, 'Party', 'Mute conversation');
  await mail.see('Conversation muted.');
  await keywordsIn(mail, 'archive', 'Party');
  await mail.deliver({ subject: 'Re: Party', rest: 'References: <party@post.example>\r\n\r\nMe too.' });
  assert.deepEqual(await keywordsIn(mail, 'archive', 'Re: Party'), ['$seen']);

  await chooseForMessage(mail, 'Pills', 'Block sender');
  await mail.holdToast();
  await mail.click('Undo');
  await until(async () => !(await mail.jmap('MailRule/get')).list.length);
  await lists(mail, ['Pills']);

  await chooseForMessage(mail, 'Pills', 'Block sender');
  await mail.see(`${pest} is blocked.`);
  await mail.deliver({ from: pest, subject: 'More pills' });
  await mail.deliver({ subject: 'Lunch' });
  for (const subject of ['Pills', 'More pills']) await keywordsIn(mail, 'junk', subject);
  await lists(mail, ['Lunch']);

  await mail.page.goto('/settings/rules');
  await mail.see(pest);
  await mail.check();
  await mail.click('Remove…', mail.page.getByRole('listitem').filter({ hasText: 'Muted: Party' }));
  await mail.submit();
  await mail.see('Rule removed.');
  await mail.deliver({ subject: 'Re: Party again', rest: 'References: <party@post.example>\r\n\r\nAnd me.' });
  assert.deepEqual(await keywordsIn(mail, 'inbox', 'Re: Party again'), []);
});
