// Calls tools with an official client from npm, for mcp_clients.py: node mcp_client.mjs PACKAGE MODE URL TOKEN CALLS
// It prints the negotiated version, the names of the tools and the results, as JSON.
import { createRequire } from 'node:module';

// Unlike import, require looks in NODE_PATH.
const require = createRequire(import.meta.url);
const [name, mode, url, token, calls] = process.argv.slice(2);
const { Client, StreamableHTTPClientTransport } =
  name === 'sdk'
    ? { ...require('@modelcontextprotocol/sdk/client/index.js'), ...require('@modelcontextprotocol/sdk/client/streamableHttp.js') }
    : require('@modelcontextprotocol/client');

const transport = new StreamableHTTPClientTransport(new URL(url), { requestInit: { headers: { Authorization: `Bearer ${token}` } } });
const client = new Client({ name: 'test', version: '1' }, { versionNegotiation: { mode } });
await client.connect(transport);

const { tools } = await client.listTools();
const results = [];
for (const call of JSON.parse(calls)) results.push(await client.callTool(call));

const version = name === 'sdk' ? transport.protocolVersion : client.getNegotiatedProtocolVersion();
console.log(JSON.stringify({ version, tools: tools.map((tool) => tool.name), results }));
await client.close();
