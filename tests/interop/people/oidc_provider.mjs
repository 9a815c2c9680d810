// npm's oidc-provider with one client, for single_sign_on.py. Any password works on its login page, and the name is the address.
// It prints its issuer, and then reads the redirect URI.
import { readFileSync } from 'node:fs';
import { createServer } from 'node:https';
import { createRequire } from 'node:module';
import { createInterface } from 'node:readline';

const { default: Provider } = await import(createRequire(import.meta.url).resolve('oidc-provider'));
const [directory] = process.argv.slice(2);

const server = createServer({ key: readFileSync(`${directory}/server.key`), cert: readFileSync(`${directory}/server.pem`) });
await new Promise((resolve) => server.listen(0, '127.0.0.1', resolve));
const issuer = `https://localhost:${server.address().port}`;
console.log(issuer);

for await (const redirect of createInterface({ input: process.stdin })) {
  const provider = new Provider(issuer, {
    clients: [{ client_id: 'angarium', token_endpoint_auth_method: 'none', redirect_uris: [redirect] }],
    claims: { email: ['email', 'email_verified'], profile: ['name'] },
    conformIdTokenClaims: false,
    findAccount: (_, id) => ({ accountId: id, claims: () => ({ sub: id, email: id, email_verified: !id.startsWith('unverified') }) }),
  });
  server.on('request', provider.callback());
  console.log('ready');
}
server.close();
server.closeAllConnections();
