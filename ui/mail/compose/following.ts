// What a draft does when its stored copy was changed, sent or deleted in another tab, on another device or by a mail client.
// A draft without text of its own does the same as its copy. One with such text keeps it, and tells its writer.
import { isRefusal, isTemporary, type Options } from '../../jmap/client';
import { t } from '../../shared/language';
import { toast } from '../../shared/toast';
import { type Copy, type Known, serverBusy } from './copies';
import type { Draft } from './draft';
import { type Attachment, newMessageId } from './fields';
import { isNote } from './marks';
import { readStored } from './stored';

export const twoVersions = (): string =>
  t('This draft was also changed somewhere else. Both versions are kept in Drafts.');

/** The draft goes on by itself, and its next copy has the files, which the old one may take with it. */
function standAlone(draft: Draft): void {
  draft.copies.detach();
  draft.state.needsFiles = true;
  draft.change();
}

/** A mail client has saved an outline again, with its note. The draft takes that text, and puts its own files back. */
function restoreFiles(draft: Draft, files: Attachment[], earlier: Known['older']): void {
  const added = draft.fields.attachments.filter(
    (it) => !isNote(it) && !files.some(({ name, size }) => name === it.name && size === it.size),
  );
  draft.copies.known.older.push(...earlier);
  draft.state.needsFiles = true;
  draft.change({ attachments: [...files, ...added] });
}

/** Takes the fields of the other copy, unless the user types meanwhile or that copy cannot be edited here. */
async function adopt(draft: Draft, other: Copy, options?: Options): Promise<boolean> {
  const stored = await readStored(other, options).catch((error: unknown) => {
    if (isTemporary(error)) throw error;
    if (isRefusal(error, 'notFound')) throw serverBusy();
    return null;
  });
  if (!stored || draft.state.isDirty) return false;

  const { original, answered, threadId, attachments } = draft.fields;
  const files = attachments.filter((attachment) => !isNote(attachment));
  const { older } = draft.copies.known;

  draft.fields = { ...stored.fields, original, answered, threadId: threadId && stored.fields.threadId };
  draft.copies.adopt(stored.copy);
  if (files.length && draft.fields.attachments.some(isNote)) restoreFiles(draft, files, older);
  draft.uploads.resume();
  return true;
}

async function onReplaced(draft: Draft, other: Copy, options?: Options): Promise<void> {
  if (draft.state.isDirty || !(await adopt(draft, other, options))) {
    standAlone(draft);
    draft.tell(twoVersions());
  } else if (draft.state.outgoing) {
    draft.tell(t('This draft was changed somewhere else. Check it, and send it again.'));
  }
}

function onSent(draft: Draft, isCurrentLeft: boolean): void {
  const { state } = draft;
  if (!state.isDirty && !isCurrentLeft) {
    if (state.isOpen || state.outgoing) toast({ text: t('This message was already sent from somewhere else.') });
    return draft.end();
  }

  // From now on it is another message, which the user may choose to send as well.
  draft.fields = { ...draft.fields, messageId: newMessageId(draft.fields.identity) };
  if (!isCurrentLeft) standAlone(draft);
  draft.tell(t('Another version of this message was already sent from somewhere else. This one is still a draft.'));
}

function onGone(draft: Draft): void {
  const { state } = draft;
  if (state.isDirty || state.outgoing) {
    standAlone(draft);
    return draft.tell(t('This draft was deleted or sent somewhere else. Your text is kept here.'));
  }

  const undo = (): void => {
    standAlone(draft);
    draft.reopen();
  };
  if (state.isOpen) toast({ text: t('This draft was deleted or sent somewhere else.'), undo });
  draft.end();
}

/** Acts on what the last look at the draft's copies has found. A message that was about to be sent is stopped by any change. */
export async function follow(draft: Draft, options?: Options): Promise<void> {
  const { copies } = draft;
  // A save may have succeeded without an answer.
  if (copies.hasFields) draft.state.isDirty = false;
  if (draft.notice === twoVersions() && !copies.rivals.length) draft.notice = '';

  const finding = copies.finding();
  if (finding.kind === 'replaced') await onReplaced(draft, finding.by, options);
  else if (finding.kind === 'sent') onSent(draft, finding.isCurrentLeft);
  else if (finding.kind === 'gone') onGone(draft);
}
