// What the server has found out about a message, in plain words: why it is junk, why it looks dangerous, and why it did not arrive.
import { t } from '../../shared/language';

/** By the `causes` of `Email/explainJunk`. */
const JUNK_CAUSES: Record<string, string> = {
  moved: t('You or your mail program moved it to Junk.'),
  signs: t('It has several signs of spam.'),
  forged: t('The sender’s address may be forged.'),
  failedCheck: t('It failed a check when it arrived.'),
  likeOwnJunk: t('It resembles mail that you have marked as junk.'),
  likeOthersJunk: t('It resembles mail that others on this server have marked as junk.'),
  rule: t('One of your rules put it in Junk.'),
  unknown: t('A rule put it in Junk, or it was moved there.'),
};

export const junkWords = (causes: string[]): string[] => [...new Set(causes)].flatMap((it) => JUNK_CAUSES[it] ?? []);

/** By the beginning of the sentence that the server has stored in the message, which has no code for it. */
const WARNINGS = Object.entries({
  'An attachment can run': t(
    'An attachment can run as a program, or hides what it is. Do not open it unless you expect it.',
  ),
  'The sender has the name': t('The sender has the name of a colleague, but writes from an address outside.'),
  "The sender's domain looks": t('The sender’s address looks like one of your organisation, but is not.'),
  'It claims to come': t('It claims to come from your organisation, but came from outside and may be forged.'),
});

/** A warning that is not known here stays in English, because it must not be lost. */
export const warningWords = (stored: string): string =>
  WARNINGS.find(([beginning]) => stored.startsWith(beginning))?.[1] ?? stored;

/** By the subject and the detail of an enhanced status code. RFC 3463, RFC 7505 */
const DELIVERY_FAILURES: [RegExp, string][] = [
  [/^1\.[136]$/, t('this address does not exist')],
  [/^(1\.(2|10)|4\.4)$/, t('no mail server was found for this address')],
  [/^2\.1$/, t('this mailbox is closed')],
  [/^2\.2$/, t('their mailbox is full')],
  [/^(2\.3|3\.4)$/, t('the message is too large')],
  [/^4\.[127]$/, t('their server could not be reached')],
];

/** Why a reply of SMTP says that a message has not arrived. */
export function deliveryWords(reply: string): string {
  const code = /^\d{3}[ -]\d\.(\d+\.\d+)/.exec(reply)?.[1] ?? '';
  return DELIVERY_FAILURES.find(([codes]) => codes.test(code))?.[1] ?? t('their server has not accepted it');
}
