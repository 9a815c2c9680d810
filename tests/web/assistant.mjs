// An AI assistant, as far as the server sees one: a client of /mcp.
import assert from 'node:assert/strict';

export const WITH_MCP = { settings: ['web.mcp=true'] };

export class Assistant {
  /** Takes the entry for a server from the configuration that the account page shows. */
  constructor({ url, headers }) {
    this.url = url;
    this.headers = headers;
  }

  /** With a token that reads the inbox and writes drafts. */
  static async of(server, account, name) {
    const { token } = await server.shell('token', 'add', name, '--account', account, '--expires=1d', '--mcp=read', '--mcp=draft', '--folder=INBOX');
    return new Assistant({ url: `${server.origin}/mcp`, headers: { Authorization: `Bearer ${token}` } });
  }

  post(method, params = {}) {
    const headers = { ...this.headers, 'Content-Type': 'application/json', Accept: 'application/json, text/event-stream', 'MCP-Protocol-Version': '2025-11-25' };
    return fetch(this.url, { method: 'POST', headers, body: JSON.stringify({ jsonrpc: '2.0', id: 1, method, params }) });
  }

  async #result(method, params) {
    const response = await this.post(method, params);
    const text = await response.text();
    assert(response.ok, `${method}: ${response.status} ${text}`);

    const { result } = JSON.parse(text);
    assert(result && !result.isError, text);
    return result;
  }

  tools = async () => (await this.#result('tools/list')).tools.map(({ name }) => name);

  /** Returns the text that the model gets. */
  use = async (name, args = {}) => (await this.#result('tools/call', { name, arguments: args })).content[0].text;

  /** Returns the path of the link to the new draft. */
  draft = async (args) => (await this.use('create_draft', args)).match(/\/mail\/drafts\?draft=[\w-]+/)[0];
}
