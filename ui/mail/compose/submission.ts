// Hands a stored draft to the server for sending, and takes it back.
import { call, isRefusal, Refusal, set } from '../../jmap/client';
import { asError } from '../../shared/api';
import { t } from '../../shared/language';
import { sync } from '../state';
import { type Fields, leavesMask } from './fields';
import { submissionIdentity } from './senders';

const UNDO_SECONDS = 10;

/**
 * Fails with `stateMismatch` if the account has sent anything since `ifInState`. So of two tabs that have each found their
 * draft unsent, only one sends it.
 */
export async function submit(fields: Fields, emailId: string, at: string | null, ifInState: string): Promise<void> {
  const { identity } = fields;
  const parameters = at ? { HOLDUNTIL: at } : { HOLDFOR: String(UNDO_SECONDS) };
  const message = {
    identityId: submissionIdentity(identity),
    emailId,
    moveDraft: true,
    // Null tells the server that the user has chosen this sender on purpose. Without a value it looks for masked mail.
    answeredEmail: leavesMask(fields) ? null : fields.answered,
    envelope: { mailFrom: { email: identity.email, parameters } },
  };
  await set('EmailSubmission', { create: { message }, ifInState });
}

/** Makes a message that waits to be sent a draft again. */
export async function cancel(emailId: string): Promise<void> {
  const { ids } = await call('EmailSubmission/query', { filter: { emailIds: [emailId], undoStatus: 'pending' } });
  if (!ids.length) throw new Refusal({ type: 'cannotUnsend' });

  await set('EmailSubmission', { update: { [ids[0]]: { undoStatus: 'canceled' } } });
}

/** Why the server has refused a message, for its writer. */
export function reasonOf(error: unknown, { identity }: Fields): string {
  if (isRefusal(error, 'forbiddenFrom') || isRefusal(error, 'forbiddenMailFrom'))
    return t('You may not send from {address}. Choose another sender.', { address: identity.email });
  if (isRefusal(error, 'tooLarge')) return t('It is too large. Remove an attachment.');
  return asError(error).message;
}

/** Marks the original as answered or forwarded, or no longer. It may be gone, or in a folder that is shared for reading only. */
export function markOriginal({ original }: Fields, value: true | null): void {
  if (!original || original.hadKeyword) return;
  call('Email/set', {
    accountId: original.accountId,
    update: { [original.id]: { [`keywords/${original.keyword}`]: value } },
  }).then(sync, () => {});
}
