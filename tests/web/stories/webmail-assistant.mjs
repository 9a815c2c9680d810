// A draft that an AI assistant wrote says so, shows where it goes, and leaves only when the person sends it.
import assert from 'node:assert/strict';
import { Assistant, WITH_MCP } from '../assistant.mjs';
import { activate, PHONE } from '../browser.mjs';
import { USER } from '../webmail.mjs';
import { BOB, messagesOf, writingStory } from '../writer.mjs';

const NAME = 'Hélène <b>';
const AUTHOR = `The AI assistant “${NAME}” wrote this draft.`;
const LONG = 'accounts.payable.department.of.the.company@mail.company.example.collector-of-other-peoples-mail.example';

async function checkAndSend(mail, server) {
  const [question] = await mail.add([{ from: BOB, subject: 'Lunch' }]);
  const assistant = await Assistant.of(server, USER, NAME);
  const link = await assistant.draft({ reply_to_id: question.id, cc: [LONG], text: 'Noon suits me.' });
  const notice = mail.page.getByRole('note');

  // The link survives the login.
  await mail.start(link);
  await mail.see(AUTHOR, mail.form);
  assert.deepEqual(await notice.getByRole('listitem').allTextContents(), [BOB, LONG]);
  assert(await notice.evaluate((it) => it === document.activeElement && it.scrollWidth <= it.clientWidth));
  await mail.editor.getByText('Noon suits me.').waitFor();
  await mail.check();

  // The app stores a changed draft as a new message, which must say the same.
  await mail.click(`Remove ${LONG}`);
  await mail.click('Save and close');
  await mail.stored('Drafts', (all) => all.length === 1 && !all[0].includes(LONG));
  await mail.page.goto('/mail/inbox');
  await mail.read('Lunch');
  await mail.see(AUTHOR, mail.pane);
  assert.deepEqual(await notice.getByRole('listitem').allTextContents(), [BOB]);
  await mail.check();
  assert.deepEqual(await messagesOf(mail.bob, 'INBOX'), []);

  await mail.click('Edit draft');
  await mail.see(AUTHOR, mail.form);
  await mail.click('Send');
  const [received] = await mail.received('Re: Lunch');
  assert.match(received, /Noon suits me/);
  assert.doesNotMatch(received, /assistant/i);

  // A sent message keeps the id of its draft.
  const [sent] = (await mail.jmap('Email/query', { filter: { inMailbox: await mail.folderId('sent') } })).ids;
  for (const stale of [link, `/mail/drafts?draft=${sent}`]) {
    await mail.page.goto(stale);
    await mail.see(`This draft is not in the Drafts of ${USER}.`);
    assert.equal(await mail.form.count(), 0);
  }
}

writingStory('the draft of an assistant opens from its link, names it and every recipient, and is sent by the person', checkAndSend, WITH_MCP);
writingStory('the draft of an assistant is checked and sent on a phone', checkAndSend, { ...PHONE, ...WITH_MCP });

writingStory('a sender cannot pass a message off as the draft of an assistant', async (mail) => {
  await mail.add([{ subject: 'Forged', folder: 'drafts', keywords: ['$draft'], headers: 'Angarium-Assistant: Helper\r\n' }]);
  await mail.start('/mail/drafts');
  await activate(mail.item('Forged'));
  await mail.editor.getByText('Hello.').waitFor();
  assert.equal(await mail.page.getByRole('note').count(), 0);
});
