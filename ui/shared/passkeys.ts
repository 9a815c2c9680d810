// Passkeys (WebAuthn). The server's options and the browser's answers travel in the JSON forms of the specification.
import { request } from './api';
import { t } from './language';
import type { User } from './session';

/** Browsers have them only with HTTPS or on localhost, and not for an IP address. */
export const hasPasskeys = (): boolean => 'PublicKeyCredential' in globalThis && !/^[\d.]+$|:/.test(location.hostname);

// Password managers replace the browser's objects with their own, which lack `toJSON()` and its counterparts.
const RESPONSE_FIELDS = ['clientDataJSON', 'attestationObject', 'authenticatorData', 'signature', 'userHandle'];

const fromBase64Url = (text: string): ArrayBuffer =>
  Uint8Array.from(atob(text.replaceAll('-', '+').replaceAll('_', '/')), (letter) => letter.charCodeAt(0)).buffer;

const toBase64Url = (bytes: ArrayBuffer): string =>
  btoa(String.fromCharCode(...new Uint8Array(bytes)))
    .replaceAll('+', '-')
    .replaceAll('/', '_')
    .replaceAll('=', '');

const descriptors = (list: PublicKeyCredentialDescriptorJSON[] = []): PublicKeyCredentialDescriptor[] =>
  list.map(({ id }) => ({ type: 'public-key', id: fromBase64Url(id) }));

function asJson({ rawId, type, response }: PublicKeyCredential): object {
  const fields: Record<string, string> = {};
  for (const name of RESPONSE_FIELDS) {
    const value = Reflect.get(response, name) as ArrayBuffer | null | undefined;
    if (value) fields[name] = toBase64Url(value);
  }
  return { id: toBase64Url(rawId), type, response: fields };
}

async function answerOf(asked: Promise<Credential | null>): Promise<object> {
  try {
    return asJson((await asked) as PublicKeyCredential);
  } catch (cause) {
    const isKnown = cause instanceof DOMException && cause.name === 'InvalidStateError';
    throw new Error(isKnown ? t('This device has a passkey for your account already.') : t('No passkey was used.'), {
      cause,
    });
  }
}

export async function addPasskey({ name, password }: Record<string, string>): Promise<void> {
  const options = await request<PublicKeyCredentialCreationOptionsJSON>('POST', '/session/passkeys', { password });
  const publicKey = {
    ...options,
    challenge: fromBase64Url(options.challenge),
    user: { ...options.user, id: fromBase64Url(options.user.id) },
    excludeCredentials: descriptors(options.excludeCredentials),
  } as PublicKeyCredentialCreationOptions;
  const credential = await answerOf(navigator.credentials.create({ publicKey }));
  await request('PUT', '/session/passkeys', { name, password, credential });
}

/** The device's answer to a new challenge of the server. */
export async function proveWithPasskey(): Promise<object> {
  const options = await request<PublicKeyCredentialRequestOptionsJSON>('POST', '/session/passkey-login');
  const publicKey = {
    ...options,
    challenge: fromBase64Url(options.challenge),
    allowCredentials: descriptors(options.allowCredentials),
  } as PublicKeyCredentialRequestOptions;
  return answerOf(navigator.credentials.get({ publicKey }));
}

export async function logInWithPasskey(remember: boolean): Promise<User> {
  const credential = await proveWithPasskey();
  return request('PUT', '/session/passkey-login', { credential, remember });
}
