// What a user is told when the server refuses a request. The server's messages are English and written for administrators,
// so the words are chosen by the address of the request, the status and the field that is wrong.
import { t } from './language';

export interface Words {
  text: string;
  /** Whether the server's message would add nothing. Otherwise it is offered under "Details". */
  isComplete?: boolean;
}

interface Refused {
  /** The address of the request, without its query. */
  path: string;
  status: number;
  field?: string | null;
}

interface Case extends Words {
  at: RegExp;
  status?: number;
  field?: RegExp;
}

const OTHER_PROVIDER = /\/(connected-accounts(\/[^/]+)?|imap-import|dav-import)$/;
const CREDENTIALS = /\/(app-passwords|tokens)$/;
const SESSION = /\/session(\/|$)/;

/** The first case that fits applies. */
const CASES: Case[] = [
  {
    at: SESSION,
    field: /^(old_)?code$/,
    text: t('The code is wrong, or was used before. Wait for the next one.'),
    isComplete: true,
  },
  { at: /\/session$/, status: 401, text: t('The address or the password is wrong.'), isComplete: true },
  { at: SESSION, status: 403, field: /^(old_)?password$/, text: t('The password is wrong.'), isComplete: true },
  {
    at: SESSION,
    status: 422,
    field: /^password$/,
    text: t('This password is too short or too easy to guess. Try several unrelated words.'),
  },
  {
    at: /\/session\/invitation$/,
    status: 401,
    text: t('This invitation has been used or has expired. Ask your administrator for a new one.'),
    isComplete: true,
  },
  { at: /\/session\/passkey-login$/, status: 401, text: t('This passkey does not work here. Log in another way.') },
  {
    at: /\/session\/(reset|recovery-confirmation)$/,
    status: 401,
    text: t('This link has been used or has expired.'),
    isComplete: true,
  },
  { at: /\/session\/reset$/, status: 403, text: t('The code is wrong, or the passkey was not accepted.') },
  {
    at: /\/session\/proof$/,
    status: 403,
    text: t('That did not confirm who you are. Try again, or choose another way.'),
  },
  { at: /\/session\/recovery$/, status: 422, text: t('Enter an email address that you have at another provider.') },
  {
    at: /\/connected-accounts(\/[^/]+)?$/,
    field: /^source$/,
    text: t('This address cannot be connected, or is connected already.'),
  },
  {
    at: OTHER_PROVIDER,
    field: /^password$/,
    text: t('Your other provider did not accept the user name or the password. Some providers need an app password.'),
  },
  {
    at: OTHER_PROVIDER,
    field: /^(host|port|url)$/,
    text: t('Your other provider cannot be reached. Check the name of its server, or try again later.'),
  },
  {
    at: OTHER_PROVIDER,
    field: /^send_through$/,
    text: t('Sending through your other provider does not work. Check its outgoing server.'),
  },
  {
    at: /\/(imap|dav)-import$/,
    status: 409,
    text: t('The import could not be finished. Check what you entered, and try again. Nothing is imported twice.'),
  },
  { at: /\/calendar-subscriptions$/, field: /^url$/, text: t('No calendar can be loaded from this link.') },
  {
    at: /\/(calendar-subscriptions|collections\/[^/]+\/refresh)$/,
    status: 409,
    text: t('No calendar can be loaded from this link.'),
  },
  { at: CREDENTIALS, field: /^send_from$/, text: t('Enter only addresses from which you may send.') },
  {
    at: CREDENTIALS,
    status: 404,
    field: /^folder$/,
    text: t('One of these folders was renamed or deleted. Close this form, and open it again.'),
  },
  { at: CREDENTIALS, field: /^folder$/, text: t('Choose fewer folders.') },
  { at: /\/shares\//, field: /^user$/, text: t('Enter the address of somebody else in your organisation.') },
  { at: /\/events\b/, field: /^conference$/, text: t('Enter a link that begins with https://.'), isComplete: true },
  { at: /\/events\b/, field: /^until$/, text: t('The last day is before the first.') },
];

export const GENERAL = {
  ended: t('Your session has ended. Log in to continue.'),
  forbidden: t('You are not allowed to do this.'),
  gone: t('This no longer exists. It may have been deleted or moved.'),
  outdated: t('This was changed somewhere else in the meantime. Reload the page and try again.'),
  tooLarge: t('This is too large for the server.'),
  invalid: t('Something that you entered cannot be used. Please check it.'),
  tooOften: t('That was too much in a short time. Wait a while and try again.'),
  unavailable: t('The server is not available at the moment. Try again later.'),
  full: t('Your account is full. Delete some mail and empty Trash.'),
  failed: t('That did not work. Try again, or ask your administrator.'),
};

const BY_STATUS: Record<number, string> = {
  401: GENERAL.ended,
  403: GENERAL.forbidden,
  404: GENERAL.gone,
  412: GENERAL.outdated,
  413: GENERAL.tooLarge,
  422: GENERAL.invalid,
  429: GENERAL.tooOften,
  502: GENERAL.unavailable,
  503: GENERAL.unavailable,
  504: GENERAL.unavailable,
  507: GENERAL.full,
};

export const wordsOfStatus = (status: number): string => BY_STATUS[status] ?? GENERAL.failed;

export function wordsOf({ path, status, field }: Refused): Words {
  const fits = (known: Case): boolean =>
    known.at.test(path) && (known.status ?? status) === status && (known.field?.test(field ?? '') ?? true);
  const known = CASES.find(fits);
  if (known) return known;

  // A field that names something unknown is a mistake in the form, and not a thing that has vanished.
  return { text: status === 404 && field ? GENERAL.invalid : wordsOfStatus(status) };
}
