// Reads one of the user's stored drafts or templates, to go on writing it.
import { call, isOnline, isTemporary, type Options, ref, Refusal, request } from '../../jmap/client';
import type { AnswerFrom, Email, Identity } from '../../jmap/types';
import { t } from '../../shared/language';
import { addressKey } from '../address';
import { answerFromOf, isOutgoing } from '../answer-from';
import { assistantOf } from '../assistant';
import { loadContent } from '../bodies';
import { isIn } from '../mailboxes';
import { type Account, own, SUMMARY } from '../state';
import { type Copy, copyOf, templates } from './copies';
import { type Fields, newMessageId } from './fields';
import { fromStored, type Whole } from './first-fields';
import { identities, loadIdentities } from './identities';
import { linkNamesOf } from './marks';
import { ownOutline } from './own-outline';
import { identityFor } from './reply-to';
import { chosenSender, typedSender } from './senders';

/** The message that a stored draft answers or forwards, found by its Message-ID in their conversation. */
export async function originalOf({ threadId, inReplyTo, references }: Whole): Promise<Fields['original']> {
  const parent = inReplyTo?.[0] ?? references?.at(-1);
  if (!parent) return null;

  const [, { list }] = await request([
    ['Thread/get', { ids: [threadId] }],
    ['Email/get', { '#ids': ref(0, 'Thread/get', '/list/*/emailIds'), properties: ['messageId', 'keywords'] }],
  ]);
  const found = list.find(({ messageId }) => messageId?.includes(parent));
  const keyword = inReplyTo ? '$answered' : '$forwarded';
  return found ? { accountId: own.id, id: found.id, keyword, hadKeyword: Boolean(found.keywords[keyword]) } : null;
}

/** A message of the user's keeps its From when it is opened again, unless the server sends it from a mask. */
export function senderOfStored(email: Whole, of: Account, chosen: AnswerFrom): Identity {
  const author = email.from?.[0];
  const isWrittenHere = of === own && (isOutgoing(email, own) || isIn(email, templates()));
  const keepsAuthor = author && !chosen.isMask && (isWrittenHere || identityFor(identities, [author]));
  return keepsAuthor ? typedSender(author.email, identities) : chosenSender(chosen, identities);
}

/** The mask of the message that a stored draft answers or forwards. A new message from a mask has no such original. */
function originalMaskOf({ from, inReplyTo, references, attachments }: Whole, chosen: AnswerFrom): string | null {
  const hasOriginal = Boolean(inReplyTo ?? references) || attachments.some(({ type }) => type === 'message/rfc822');
  const isMaskedByServer = addressKey(from?.[0]?.email ?? '') !== addressKey(chosen.email);
  return chosen.isMask && (hasOriginal || isMaskedByServer) ? chosen.email : null;
}

export function checkLength({ bodyValues }: Whole): void {
  if (Object.values(bodyValues).some((value) => value.isTruncated))
    throw new Error(t('This message is too long to be edited here. It can be forwarded as an attachment.'));
}

/** What a list shows may be out of date, and counts only while the server does not answer. */
async function summaryOf(email: Email | Copy, options?: Options): Promise<Email> {
  const listed = 'keywords' in email ? email : null;
  if (listed && !isOnline) return listed;

  try {
    const [summary] = (await call('Email/get', { ids: [email.id], properties: SUMMARY }, options)).list;
    if (!summary) throw new Refusal({ type: 'notFound' }, t('This message no longer exists.'));
    return summary;
  } catch (error) {
    if (listed && isTemporary(error)) return listed;
    throw error;
  }
}

/**
 * A draft keeps its Message-ID. Other mail that was put into Drafts needs a new one, or its recipients would take it for a
 * duplicate. That is made from the stored message, so that all tabs choose the same.
 */
function messageIdOf(email: Whole, sender: Identity): string {
  const isUnsent = email.keywords.$draft || isIn(email, templates());
  return (isUnsent && email.messageId?.[0]) || newMessageId(sender, email.blobId);
}

export async function readStored(
  email: Email | Copy,
  options?: Options,
): Promise<{ fields: Fields; copy: Copy; whole: Whole }> {
  if (!identities.length) await loadIdentities();

  const [summary, content] = await Promise.all([summaryOf(email, options), loadContent(email, own)]);
  const whole: Whole = { ...summary, ...content, id: email.id };
  checkLength(whole);

  const chosen = await answerFromOf(whole, own);
  const sender = senderOfStored(whole, own, chosen);
  const outline = await ownOutline(whole, own, options);
  const fields: Fields = {
    ...fromStored(whole, sender, outline),
    messageId: messageIdOf(whole, sender),
    linkNames: whole.keywords.$draft ? linkNamesOf(whole) : [],
    assistant: assistantOf(whole, whole),
    inReplyTo: whole.inReplyTo,
    references: whole.references,
    threadId: whole.threadId,
    originalMask: originalMaskOf(whole, chosen),
    isTemplate: isIn(whole, templates()),
  };
  return { fields, copy: { ...copyOf(whole), holders: outline?.holders ?? [] }, whole };
}
