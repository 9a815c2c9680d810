// An OpenID provider that confirms its one user without a question.
import { generateKeyPairSync, sign } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:https';
import { CERTIFICATE, KEY, trustProvider } from './provider.mjs';

const CLIENT = 'mail';

const encoded = (value) => Buffer.from(JSON.stringify(value)).toString('base64url');

export class IdentityProvider {
  /** Who is logged in at the provider. */
  address = '';
  /** The time of the mail server, whose clock may have been moved. */
  now = Date.now;
  #keys = generateKeyPairSync('rsa', { modulusLength: 2048 });
  #issuer;

  /** Returns the settings with which the mail server uses it. */
  async start(context) {
    trustProvider(context);
    const listener = createServer({ cert: readFileSync(CERTIFICATE), key: readFileSync(KEY) }, (request, response) => this.#answer(request, response));
    await once(listener.unref().listen(0, '127.0.0.1'), 'listening');
    context.after(() => listener.close().closeAllConnections());

    this.#issuer = `https://127.0.0.1:${listener.address().port}`;
    return [`issuer=${this.#issuer}`, `client_id=${CLIENT}`, `ca_file=${CERTIFICATE}`, 'account_claim=email'].map((setting) => `oidc.${setting}`);
  }

  #idToken(nonce) {
    const now = Math.floor(this.now() / 1000);
    const claims = { iss: this.#issuer, aud: CLIENT, sub: this.address, email: this.address, nonce, iat: now, auth_time: now, exp: now + 600 };
    const content = `${encoded({ alg: 'RS256', kid: 'one' })}.${encoded(claims)}`;
    return `${content}.${sign('sha256', Buffer.from(content), this.#keys.privateKey).toString('base64url')}`;
  }

  /** The nonce serves as the code, so that nothing must be kept between the two requests of a login. */
  async #answer(request, response) {
    const issuer = this.#issuer;
    const { pathname, searchParams } = new URL(request.url, issuer);
    if (pathname === '/authorize') {
      const query = new URLSearchParams({ code: searchParams.get('nonce'), state: searchParams.get('state') });
      return response.writeHead(303, { Location: `${searchParams.get('redirect_uri')}?${query}` }).end();
    }

    const form = new URLSearchParams((await request.toArray()).join(''));
    const answers = {
      '/.well-known/openid-configuration': { issuer, jwks_uri: `${issuer}/keys`, authorization_endpoint: `${issuer}/authorize`, token_endpoint: `${issuer}/token` },
      '/keys': { keys: [{ ...this.#keys.publicKey.export({ format: 'jwk' }), kid: 'one', alg: 'RS256', use: 'sig' }] },
      '/token': { token_type: 'Bearer', access_token: 'unused', id_token: this.#idToken(form.get('code')) },
    };
    response.writeHead(200, { 'Content-Type': 'application/json' }).end(JSON.stringify(answers[pathname]));
  }
}
