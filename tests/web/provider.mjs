// The certificate of a second server, which stands for another mail provider.
import { execFileSync } from 'node:child_process';
import { mkdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';

const DIRECTORY = `${tmpdir()}/angarium-provider-${process.pid}`;
export const CERTIFICATE = `${DIRECTORY}/certificate.pem`;
export const KEY = `${DIRECTORY}/key.pem`;

/** Makes the certificate of another provider, and returns the settings with which users may connect to it. */
export function trustProvider(context) {
  mkdirSync(DIRECTORY);
  context.after(() => rmSync(DIRECTORY, { recursive: true }));

  const request = 'req -x509 -newkey rsa:2048 -nodes -days 365 -subj /CN=provider -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE';
  execFileSync('openssl', [...request.split(' '), '-out', CERTIFICATE, '-keyout', KEY], { stdio: 'pipe' });
  return [`webhooks.ca_file=${CERTIFICATE}`, 'webhooks.allowed_networks=127.0.0.1/32'];
}
