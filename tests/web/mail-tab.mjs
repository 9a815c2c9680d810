// The webmail in a tab, and the other ways into the same mailbox: SMTP, IMAP and JMAP.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { createInterface } from 'node:readline';
import { activate, BUSY } from './browser.mjs';
import { PASSWORD } from './server.mjs';

export const USER = 'nora@localhost';

/** A JMAP client: `call(name, arguments)`, `upload(text)`, and `add(messages)`, which is faster than SMTP and can set the time. */
export async function jmapClient(server, user = USER, password = PASSWORD) {
  const login = await fetch(`${server.origin}/api/v1/session`, {
    method: 'POST', headers: { 'Content-Type': 'application/json', Origin: server.origin }, body: JSON.stringify({ address: user, password }),
  });
  const send = async (path, body, type = 'application/json') => {
    const headers = { Cookie: login.headers.get('set-cookie').split(';')[0], Origin: server.origin, 'Content-Type': type };
    const response = await fetch(server.origin + path, body ? { method: 'POST', headers, body } : { headers });
    if (response.status === 429) return new Promise((resolve) => setTimeout(resolve, 200)).then(() => send(path, body, type));
    assert(response.ok, `${path}: ${response.status}`);
    return response.json();
  };
  const session = await send('/jmap/session');
  const accountId = session.primaryAccounts['urn:ietf:params:jmap:mail'];
  const call = async (name, args = {}) => {
    const { methodResponses } = await send('/jmap/api', JSON.stringify({ using: Object.keys(session.capabilities), methodCalls: [[name, { accountId, ...args }, '0']] }));
    const [[answered, result]] = methodResponses;
    assert(answered === name && !Object.keys({ ...result.notCreated, ...result.notUpdated, ...result.notDestroyed }).length, JSON.stringify(result));
    return result;
  };
  const upload = async (content, type = 'message/rfc822') => (await send(`/jmap/upload/${accountId}/`, content, type)).blobId;
  /** By role or name; it is created if there is none. */
  const folderId = async (name) => (await call('Mailbox/get')).list.find((mailbox) => [mailbox.role, mailbox.name].includes(name))?.id
    ?? (await call('Mailbox/set', { create: { made: { name } } })).created.made.id;
  const add = async (messages) => {
    const [emails, ids] = [{}, {}];
    for (const [i, { folder = 'inbox', from = 'jonas@post.example', to = user, subject, text = 'Hello.', headers = '', raw, at = Date.now(), keywords = [] }] of messages.entries()) {
      const head = `From: ${from}\r\nTo: ${to}\r\nSubject: ${subject}\r\nDate: ${new Date(at).toUTCString()}\r\n${headers.includes('Message-ID') ? '' : `Message-ID: <${crypto.randomUUID()}@post.example>\r\n`}`;
      emails[`m${i}`] = {
        blobId: await upload(raw ?? `${head}${headers}${headers.includes('Content-Type') ? '' : 'Content-Type: text/plain; charset=utf-8\r\n'}\r\n${text.replace(/\r?\n/g, '\r\n')}\r\n`),
        mailboxIds: { [(ids[folder] ??= await folderId(folder))]: true },
        keywords: Object.fromEntries(keywords.map((keyword) => [keyword, true])),
        receivedAt: new Date(at).toISOString().replace(/\.\d+/, ''),
      };
    }
    const { created } = await call('Email/import', { emails });
    return messages.map((_, i) => created[`m${i}`]);
  };
  return { call, upload, folderId, add };
}

/** Runs commands in a session of their own, and returns all that the server said. */
async function imap(server, user, commands) {
  const [socket, waiting] = [connect(server.ports.imap, '127.0.0.1'), [`LOGIN ${user} "${PASSWORD}"`, ...commands]];
  let text = '';
  try {
    for await (const line of createInterface({ input: socket, crlfDelay: Infinity })) {
      const isTurn = !text || line.startsWith('#1 ');
      text += `${line}\n`;
      if (!isTurn) continue;
      assert.match(line, /^\S+ OK/);
      if (!waiting.length) return text;
      socket.write(`#1 ${waiting.shift()}\r\n`);
    }
    assert.fail('the server closed the connection');
  } finally {
    socket.destroy();
  }
}

/** A way to the server that can be cut. Unlike the browser's own emulation, this also ends open streams and reaches the service worker. */
export async function network(server) {
  const sockets = new Set();
  let isUp = true;
  const listener = createServer((near) => {
    if (!isUp) return near.destroy();
    const far = connect(server.ports.web, '127.0.0.1');
    for (const [from, to] of [[near, far], [far, near]]) {
      sockets.add(from.setNoDelay().unref());
      from.on('error', () => to.destroy()).on('close', () => (sockets.delete(from), to.end())).pipe(to);
    }
  });
  await once(listener.unref().listen(0, '127.0.0.1'), 'listening');
  return {
    origin: `http://127.0.0.1:${listener.address().port}`,
    cut: () => ((isUp = false), sockets.forEach((socket) => socket.destroy())),
    mend: () => (isUp = true),
  };
}

const frameIn = (within) => within.locator('.writing iframe').last().contentFrame();

/** The text box of the last editor of a page or a form. It is in a frame. */
export const editorIn = (within) => frameIn(within).getByRole('textbox');

/** Pastes `html`, `text` or the bytes of an `image` into an element. */
export const paste = (locator, { image, ...texts }) => locator.evaluate((element, { html, text, bytes }) => {
  const clipboardData = new DataTransfer();
  if (html) clipboardData.setData('text/html', html);
  if (text) clipboardData.setData('text/plain', text);
  if (bytes) clipboardData.items.add(new File([new Uint8Array(bytes)], 'image.png', { type: 'image/png' }));
  element.dispatchEvent(new ClipboardEvent('paste', { clipboardData, bubbles: true, cancelable: true }));
}, { ...texts, bytes: image && [...image] });

/** Adds to a tab what the webmail needs. */
export function webmail(tab, user = USER) {
  const { page, server } = tab;
  let client;
  const jmap = () => (client ??= jmapClient(server, user));
  const folders = page.getByRole('navigation', { name: 'Folders' });
  const showFolders = async () => (await folders.isVisible()) || tab.click('Folders');
  // The page learns by this that nobody is logged in.
  tab.expectFailed(/401.*\/jmap\//);
  return Object.assign(tab, {
    list: page.locator('.conversations'),
    pane: page.locator('.pane'),
    /** The text of the message that is being written. */
    editor: editorIn(page),
    /** Waits until keys go to that text. */
    inEditor: () => frameIn(page).locator('[role="textbox"]:focus').waitFor(),
    async start(path = '/mail') {
      await page.goto(path);
      await tab.submit({ 'Email address': user, Password: PASSWORD });
      await page.locator('.app').waitFor();
      await tab.loaded();
    },
    async loaded() {
      await page.locator('.app:not([hidden]), .login').first().waitFor();
      await page.locator(BUSY).first().waitFor({ state: 'detached' });
    },
    deliver: ({ text = 'Hello.', ...message }) => server.send({ to: user, rest: `\r\n${text}`, ...message }),
    add: async (messages) => (await jmap()).add(messages),
    jmap: async (name, args) => (await jmap()).call(name, args),
    folderId: async (name) => (await jmap()).folderId(name),
    imap: (...commands) => imap(server, user, commands),
    item: (text) => tab.list.getByRole('option').filter({ hasText: text }).first(),
    subjects: () => tab.list.locator('.subject').allTextContents(),
    async read(text) {
      await activate(tab.item(text));
      await tab.pane.getByRole('heading', { level: 1 }).first().waitFor();
      await tab.loaded();
    },
    async folder(name) {
      await showFolders();
      await activate(folders.getByRole('link', { name: new RegExp(`^${name}`) }).first());
      await page.locator('.list').getByRole('heading', { name, exact: true }).waitFor();
      await tab.loaded();
    },
    showFolders,
    choose: (name) => activate(page.getByRole('menuitem', { name }).first()),
    /** A toast stays while the pointer is on it, however slow the machine is. */
    holdToast: () => page.getByRole('button', { name: 'Undo' }).hover(),
    press: (key) => page.keyboard.press(key),
  });
}
