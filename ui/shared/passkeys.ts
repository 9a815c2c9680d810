// Passkeys (WebAuthn). The server's options and the browser's answers travel in the JSON forms of the specification.
import { request } from './api';
import { t } from './language';
import type { User } from './session';

/** Browsers have them only with HTTPS or on localhost, and not for an IP address. */
export const hasPasskeys = (): boolean =>
  'PublicKeyCredential' in globalThis &&
  'parseRequestOptionsFromJSON' in PublicKeyCredential &&
  !/^[\d.]+$|:/.test(location.hostname);

async function answerOf(asked: Promise<Credential | null>): Promise<object> {
  try {
    return ((await asked) as PublicKeyCredential).toJSON() as object;
  } catch (cause) {
    const isKnown = cause instanceof DOMException && cause.name === 'InvalidStateError';
    throw new Error(isKnown ? t('This device has a passkey for your account already.') : t('No passkey was used.'), {
      cause,
    });
  }
}

export async function addPasskey({ name, password }: Record<string, string>): Promise<void> {
  const options = await request<PublicKeyCredentialCreationOptionsJSON>('POST', '/session/passkeys', { password });
  const credential = await answerOf(
    navigator.credentials.create({ publicKey: PublicKeyCredential.parseCreationOptionsFromJSON(options) }),
  );
  await request('PUT', '/session/passkeys', { name, password, credential });
}

export async function logInWithPasskey(): Promise<User> {
  const options = await request<PublicKeyCredentialRequestOptionsJSON>('POST', '/session/passkey-login');
  const credential = await answerOf(
    navigator.credentials.get({ publicKey: PublicKeyCredential.parseRequestOptionsFromJSON(options) }),
  );
  return request('PUT', '/session/passkey-login', { credential });
}
