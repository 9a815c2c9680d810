// The way of a message from Send to the server's answer. It is walked again from its beginning after each failure that may
// pass, also by another tab after a restart. The message leaves once, because it is submitted only if no copy of it is in Sent
// or Scheduled, and only if the account has sent nothing since that was seen.
import { isOnline, isRefusal, isTemporary } from '../../jmap/client';
import { unreachable } from '../../shared/api';
import { timeText } from '../../shared/format';
import { t } from '../../shared/language';
import { toast } from '../../shared/toast';
import { addressKey } from '../address';
import { MAX_TRIES, serverBusy } from './copies';
import type { Draft } from './draft';
import { attachmentsInUse } from './fields';
import { follow } from './following';
import { cancel, markOriginal, reasonOf, submit } from './submission';

/** The recipients see the time of the last save as the message's date, so an older copy is written again. */
const MAX_AGE_MS = 10 * 60_000;

/** Whether the stored copy is the message that is to be sent. */
function isStored({ copies, fields, state }: Draft, at: string | null): boolean {
  const copy = copies.known.current;
  if (state.isDirty || !copy?.version || copy.isOutline || copy.place !== 'home') return false;
  if (copy.messageId !== fields.messageId) return false;
  if (addressKey(copy.from ?? '') !== addressKey(fields.identity.email)) return false;

  const date = Date.parse(copy.sentAt ?? '');
  return at ? date === Date.parse(at) : Math.abs(Date.now() - date) < MAX_AGE_MS;
}

/** Throws if a file has not reached the server. */
async function awaitUploads({ uploads }: Draft): Promise<void> {
  await uploads.finished();

  const missing = attachmentsInUse(uploads.draft.fields).find(({ blobId }) => !blobId);
  if (!missing) return;

  const { error } = uploads.pending.get(missing.key) ?? {};
  throw error && isTemporary(error) ? error : new Error(t('“{name}” could not be attached.', { name: missing.name }));
}

function confirm(draft: Draft, emailId: string, at: string | null): void {
  markOriginal(draft.fields, true);
  draft.end();

  async function undo(): Promise<void> {
    toast(null);
    await cancel(emailId);
    markOriginal(draft.fields, null);
    draft.reopen();
  }
  toast({ text: at ? t('Message will be sent on {time}.', { time: timeText(at) }) : t('Message sent.'), undo });
}

/** Looks at the stored copies, and returns whether the message is still to be sent. */
async function isStillDue(draft: Draft, at: string | null, isMereRewrite = false): Promise<boolean> {
  const { copies, state } = draft;
  await copies.look();

  const finding = copies.finding();
  if (finding.kind === 'sent' && finding.isCurrent && state.isSubmitted && copies.known.current) {
    confirm(draft, copies.known.current.id, at);
    return false;
  }

  // Another tab was faster with the same text.
  if (finding.kind === 'sent' && isMereRewrite) {
    await copies.moveToTrash();
    await copies.look();
  }

  await follow(draft);
  return Boolean(state.outgoing);
}

async function storeAndSubmit(draft: Draft, at: string | null): Promise<void> {
  const { copies, state } = draft;
  if (!(await isStillDue(draft, at))) return;

  // After a submission without an answer, only that same copy may be submitted.
  let isMereRewrite = false;
  if (!state.isSubmitted) {
    await awaitUploads(draft);
    if (!state.outgoing) return;

    if (!isStored(draft, at)) {
      isMereRewrite = !state.isTouched;
      await draft.save(at);
      await awaitUploads(draft);
    }
    await copies.removeObsolete();
  }

  for (let tries = 1; await isStillDue(draft, at, isMereRewrite); tries++) {
    const copy = copies.known.current;
    if (!copy || copy.isOutline || state.isDirty || tries > MAX_TRIES) throw serverBusy();

    const wasSubmitted = state.isSubmitted;
    state.isSubmitted = true;
    draft.keep();
    try {
      await submit(draft.fields, copy.id, at, copies.submissionState);
      return confirm(draft, copy.id, at);
    } catch (error) {
      if (isTemporary(error)) throw error;
      if (isRefusal(error, 'alreadyExists')) return confirm(draft, copy.id, at);

      // The cause may be what another tab has just done, or the server may have sent the message in spite of its error.
      if (isRefusal(error, 'stateMismatch')) state.isSubmitted = wasSubmitted;
      else if (await isStillDue(draft, at, isMereRewrite)) throw error;
      else return;
    }
  }
}

/** Throws only failures that may pass. After any other, the message is a draft again. */
export async function deliver(draft: Draft): Promise<void> {
  if (!isOnline) throw unreachable();

  // The time for which it was scheduled may have passed while it waited.
  const wanted = draft.state.outgoing?.at;
  const at = wanted && new Date(wanted) > new Date() ? wanted : null;
  try {
    await storeAndSubmit(draft, at);
  } catch (error) {
    if (isTemporary(error)) throw error;
    draft.refuse(reasonOf(error, draft.fields), error);
  }
}
