// What the stories about writing share: a tab that writes to Bob, and requests that can be cut.
import assert from 'node:assert/strict';
import { until } from './server.mjs';
import { mailStory, webmail } from './webmail.mjs';

export const BOB = 'bob@localhost';

export const file = (name, text) => ({ name, mimeType: 'application/pdf', buffer: Buffer.from(text) });

/**
 * Runs in the page. So that no story depends on the speed of the machine, toasts stay and the hold for Undo is `hold`
 * seconds. Requests that match `cut` are not made, and the next that matches `lose` gets no answer and begins a cut.
 */
function interfere() {
  const [send, repeat] = [fetch, setInterval];
  globalThis.setInterval = (run, ms) => repeat(run, ms === 10_000 ? 600_000 : ms);
  globalThis.fetch = async (address, options) => {
    const body = options?.body?.replace('"HOLDFOR":"10"', `"HOLDFOR":"${globalThis.hold ?? 1}"`);
    if (globalThis.cut?.test(body ?? address)) throw new TypeError('cut');
    const response = await send(address, { ...options, body });
    if (!globalThis.lose?.test(body)) return response;
    [globalThis.cut, globalThis.lose] = [globalThis.lose, null];
    throw new TypeError('lost');
  };
}

/** The messages of a mailbox by IMAP, unfolded and without quoted-printable. */
export async function messagesOf(tab, mailbox) {
  const answer = await tab.imap(`EXAMINE ${mailbox}`, 'UID FETCH 1:* (FLAGS BODY.PEEK[])');
  const decoded = (text) => Buffer.from(text.replace(/(?<=.{70})=\n/g, '').replace(/=([\dA-F]{2})/g, (_, hex) => String.fromCharCode(parseInt(hex, 16))), 'latin1').toString();
  return answer.split(/^\* \d+ FETCH /m).slice(1).map((text) => decoded(text.replace(/(?<=\S)\n[ \t]+(?=[<\w]+[=@])/g, ' ')));
}

/** Adds to a tab of the webmail what writing needs. */
export async function writer(mail) {
  await mail.page.addInitScript(interfere);
  const { page, server } = mail;
  const bob = webmail({ server, page, expectFailed() {} }, BOB);
  const form = page.getByRole('form', { name: 'Compose' });
  const some = (tab, mailbox, test) => until(async () => ((messages) => test(messages) && messages)(await messagesOf(tab, mailbox)));
  return Object.assign(mail, {
    form, bob,
    field: (label) => form.getByRole(label === 'Subject' ? 'textbox' : 'combobox', { name: label, exact: true }),
    type: (text) => page.keyboard.type(text),
    set: (values) => page.evaluate((all) => Object.assign(globalThis, all), values),
    /** Waits until a mailbox of the user passes the test. */
    stored: (mailbox, test) => some(mail, mailbox, test),
    received: async (subject) => (await some(bob, 'INBOX', (all) => all.some((text) => text.includes(`Subject: ${subject}\n`)))).filter((text) => text.includes(`Subject: ${subject}\n`)),
    async write(subject, text) {
      await mail.click('Write');
      await mail.field('To').fill(BOB);
      await mail.field('Subject').fill(subject);
      await mail.editor.fill(text);
    },
  });
}

export const writingStory = (name, run, options) => mailStory(name, async (mail, server) => {
  await server.addAccount(BOB);
  await run(await writer(mail), server);
}, options);

export const has = (text, ...parts) => parts.forEach((part) => (part instanceof RegExp ? assert.match(text, part) : assert(text.includes(part), `no ${JSON.stringify(part)} in:\n${text}`)));
