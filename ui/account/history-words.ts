// The entries of the access history in the user's language. The server has stored each as an English phrase, without a code.
import { t } from '../shared/language';

const mailProgram = (protocol: string): string => t('Mail program ({protocol})', { protocol });

const PROGRAMS: Record<string, string> = {
  imap: mailProgram('IMAP'),
  pop3: mailProgram('POP3'),
  smtp: mailProgram('SMTP'),
  jmap: mailProgram('JMAP'),
  web: t('Browser'),
  managesieve: t('Program that edits rules'),
  dav: t('Calendar or contacts app'),
  activesync: t('Phone (Exchange)'),
};

const LOGINS: Record<string, string> = {
  'the password': t('logged in with the password'),
  'a passkey': t('logged in with a passkey'),
  'a certificate': t('logged in with a certificate'),
  'single sign-on': t('logged in with single sign-on'),
  'a token of the OpenID provider': t('logged in with single sign-on'),
};

const DEEDS: Record<string, string> = {
  'read mail, calendars or contacts': t('read mail, calendars or contacts'),
  'changed mail, calendars or contacts': t('changed mail, calendars or contacts'),
  'sent mail': t('sent mail'),
  'exported all data': t('exported all data'),
  'exported all mail': t('exported all mail'),
  'brought back deleted mail': t('restored deleted mail'),
  'secured the account after a break-in': t('secured the account after a break-in'),
  'set the password': t('set the password'),
  'reset the password': t('set the password'),
  'made a link that sets the password': t('made a link that sets the password'),
  'added an app password': t('added an app password'),
  'set a recovery address': t('set a recovery address'),
  'removed the recovery address': t('removed the recovery address'),
};

/** `rest` is the stored phrase, if `text` does not say all of it. */
export interface Entry {
  text: string;
  rest?: string;
}

/** For a phrase such as "imap with the password". */
export function loginWords(what: string): Entry {
  if (what.startsWith('ManageSieve: '))
    return { text: `${PROGRAMS.managesieve}: ${t('changed a script')}`, rest: what };

  const [, protocol = '', credential = ''] = /^(\w+) with (.*)$/s.exec(what) ?? [];
  const name = /^the app password "(.*)"$/s.exec(credential)?.[1];
  const login = name ? t('logged in with the app password “{name}”', { name }) : LOGINS[credential];
  if (!login || !PROGRAMS[protocol]) return { text: t('Unknown program'), rest: what };

  return { text: `${PROGRAMS[protocol]}: ${login}` };
}

/** Whether an entry is the login of a mail program or a phone, and not of a browser. */
export const isProgramLogin = (what: string): boolean => /^(imap|pop3|jmap|activesync) /.test(what);

/** For what somebody other than the owner has done. The text follows that person's name. */
export function deedWords(what: string): Entry {
  if (DEEDS[what]) return { text: DEEDS[what] };

  const address = /^forwarded the mail to (.*)$/s.exec(what)?.[1];
  if (address) return { text: t('forwarded the mail to {address}', { address }) };

  const reader = /^gave (\S+) the rights /.exec(what)?.[1];
  if (reader) return { text: t('changed the access of {address} to folders', { address: reader }), rest: what };

  return { text: t('changed the account'), rest: what };
}
