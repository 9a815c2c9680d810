// Another client of the same contacts and files.
import assert from 'node:assert/strict';
import { USER } from './mail-tab.mjs';
import { PASSWORD } from './server.mjs';

/** Sends a request that must succeed, and returns the text of the answer. */
export async function dav({ origin }, method, path, body, { user = USER, headers } = {}) {
  const type = path.endsWith('.vcf') ? 'text/vcard' : 'application/octet-stream';
  const response = await fetch(origin + path, { method, body, headers: { Authorization: `Basic ${btoa(`${user}:${PASSWORD}`)}`, 'Content-Type': type, ...headers } });
  assert(response.ok, `${method} ${path}: ${response.status}`);
  return response.text();
}

/** The addresses on other hosts that the page asks for from now on. None of them is reached. */
export async function foreignRequests({ page, server }) {
  const addresses = [];
  await page.route((url) => url.origin !== server.origin, (route) => {
    addresses.push(route.request().url());
    return route.abort();
  });
  return addresses;
}

/** The members of a message for `add` with one attached file. */
export const withFile = (name, content) => ({
  headers: 'MIME-Version: 1.0\r\nContent-Type: multipart/mixed; boundary=b\r\n',
  text: `--b\n\nSee the file.\n--b\nContent-Type: text/plain\nContent-Disposition: attachment; filename="${name}"\n\n${content}\n--b--`,
});
