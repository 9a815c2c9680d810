// What a user is told about a method error or a SetError. The words are chosen by its type, and its description is only a detail.
import { t } from '../shared/language';
import { GENERAL } from '../shared/plain-words';
import type { SetError } from './types';

/** RFC 8620 §3.6.2 and §5.3, RFC 8621 §2.5, §4.6 and §7.5 */
const BY_TYPE: Record<string, string> = {
  accountNotFound: GENERAL.gone,
  accountReadOnly: GENERAL.forbidden,
  alreadyExists: t('This exists already. Choose another name.'),
  blobNotFound: t('An attachment is no longer on the server. Attach it again.'),
  cannotUnsend: t('It is too late: the message is already on its way.'),
  forbidden: GENERAL.forbidden,
  forbiddenFrom: t('You may not send from this address.'),
  forbiddenMailFrom: t('You may not send from this address.'),
  forbiddenToSend: t('The server does not allow this message to be sent.'),
  invalidEmail: t('The server cannot send the message in this form.'),
  invalidProperties: GENERAL.invalid,
  mailboxHasChild: t('This folder has other folders inside. Move or delete those first.'),
  mailboxHasEmail: t('This folder still has messages. Move or delete those first.'),
  noRecipients: t('Add a recipient.'),
  notFound: GENERAL.gone,
  overQuota: t('There is no room for this in your account. Delete something that you no longer need.'),
  rateLimit: GENERAL.tooOften,
  requestTooLarge: GENERAL.tooLarge,
  serverUnavailable: GENERAL.unavailable,
  stateMismatch: GENERAL.outdated,
  tooLarge: GENERAL.tooLarge,
  tooManyKeywords: t('A message cannot have so many labels.'),
  tooManyRecipients: t('The message has too many recipients. Send it to fewer people at a time.'),
};

export function refusalWords({ type, properties, invalidRecipients = [] }: SetError): string {
  if (type === 'invalidRecipients')
    return t('Mail cannot be sent to {addresses}. Check the spelling.', { addresses: invalidRecipients.join(', ') });

  if (type === 'invalidProperties' && properties?.[0] === 'name') return t('This name cannot be used. Choose another.');
  if (type === 'invalidProperties' && properties?.[0] === 'shareWith')
    return t('Enter the address of somebody else in your organisation.');

  return Object.hasOwn(BY_TYPE, type) ? BY_TYPE[type] : GENERAL.failed;
}
