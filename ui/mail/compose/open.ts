// Opens drafts: new ones, answers, stored drafts and templates.
import { type Anchor, openMenu } from '../../app/menu';
import { call, ref, request } from '../../jmap/client';
import type { Email } from '../../jmap/types';
import { t } from '../../shared/language';
import { toast } from '../../shared/toast';
import { distinct } from '../address';
import { answerFromOf } from '../answer-from';
import { loadContent } from '../bodies';
import { maskIdentity } from '../masks';
import { accounts, own } from '../state';
import type { WriteOptions } from '../write';
import { knownFrom, newestCopy, templates } from './copies';
import { Draft, drafts, shownDrafts } from './draft';
import { blank, type Fields, newMessageId } from './fields';
import { answering, fromMailto, fromStored, type Whole } from './first-fields';
import { identities, loadIdentities } from './identities';
import { isSignature, parse, serialize, toText } from './markup';
import { ownOutline } from './own-outline';
import { identityFor } from './reply-to';
import { chosenSender } from './senders';
import { checkLength, originalOf, readStored, senderOfStored } from './stored';

const MAX_TEMPLATES = 200;

/** The draft of which an email is the stored copy. */
export const draftOf = (email: Email): Draft | undefined =>
  [...drafts].find(({ state, copies }) => !state.isDiscarded && copies.includes(email));

/** The changes that add all who got the original. */
export const replyToAll = ({ to, cc, others }: Fields): Partial<Fields> => ({
  to: distinct([...to, ...others.to]),
  cc: distinct([...cc, ...others.cc]),
  others: { to: [], cc: [] },
});

/** The draft that the user has begun for the same purpose. */
function begun(mode: string, email: Email): Draft | undefined {
  if (mode === 'edit') {
    const draft = draftOf(email);
    draft?.takeBack();
    return draft;
  }

  const answers = ({ fields: { original }, isUntouched }: Draft): boolean =>
    original?.id === email.id && original.keyword === '$answered' && !isUntouched;
  const draft = mode === 'reply' || mode === 'replyAll' ? shownDrafts().find(answers) : undefined;
  if (mode === 'replyAll') draft?.change(replyToAll(draft.fields));
  return draft;
}

/** Blobs belong to an account. */
async function copyBlobs({ attachments }: Fields, fromAccountId: string): Promise<void> {
  const { copied } = await call('Blob/copy', { fromAccountId, blobIds: attachments.map(({ blobId }) => blobId) });
  for (const attachment of attachments) attachment.blobId = copied?.[String(attachment.blobId)] ?? attachment.blobId;
}

/** A new message answers nothing, so it leaves from the sender that is shown, whatever its subject and attachments. */
const newDraft = (fields: Fields): Draft => new Draft({ ...fields, answered: null });

/** Continues one of the user's own drafts or templates. */
async function storedDraft(email: Email): Promise<Draft> {
  const { fields, copy, whole } = await readStored({ ...email, ...own.emails.get(email.id), id: newestCopy(email.id) });
  const draft = new Draft(fields, {}, knownFrom(copy));

  // Offline the original stays without its keyword.
  originalOf(whole).then(
    (original) => (draft.fields.original = original),
    () => {},
  );
  return draft;
}

export async function draftFor({
  mode = 'reply',
  email,
  accountId = own.id,
  mailto,
  mask,
}: WriteOptions): Promise<Draft> {
  if (!identities.length) await loadIdentities();
  if (mask) return newDraft(blank(maskIdentity(mask)));
  if (!email) return newDraft(mailto ? fromMailto(mailto, identities[0]) : blank(identities[0]));

  const existing = !mailto && begun(mode, email);
  if (existing) return existing;

  const of = accounts.find((account) => account.id === accountId) ?? own;
  if (mode === 'edit' && of === own) return storedDraft(email);

  const id = newestCopy(email.id);
  const whole: Whole = { ...email, ...of.emails.get(email.id), ...(await loadContent({ id }, of)) };
  if (mode !== 'attach' && !mode.startsWith('reply')) checkLength(whole);

  const chosen = await answerFromOf({ ...whole, id }, of);
  const isForeignMask = chosen.isMask && of !== own && !identityFor(identities, [{ name: null, email: of.name }]);
  if (isForeignMask) {
    throw new Error(
      t('This message came to a masked address of {address}. Only those who may send as that account can answer it.', {
        address: of.name,
      }),
    );
  }
  if (mailto) {
    const linked = fromMailto(mailto, chosenSender(chosen, identities));
    return new Draft({
      ...linked,
      answered: { accountId: of.id, id },
      originalMask: chosen.isMask ? chosen.email : null,
    });
  }

  const fields =
    mode === 'edit' || mode === 'copy'
      ? fromStored(whole, senderOfStored(whole, of, chosen), await ownOutline(whole, of))
      : answering(mode, whole, of, chosenSender(chosen, identities), identities);
  if (of !== own && fields.attachments.length) await copyBlobs(fields, accountId);
  return new Draft(fields);
}

export async function saveAsTemplate({ fields, uploads }: Draft): Promise<void> {
  await uploads.finished();

  const attachments = fields.attachments.filter(({ blobId }) => blobId).map((attachment) => ({ ...attachment }));
  const copy = {
    ...fields,
    attachments,
    messageId: newMessageId(fields.identity),
    isTemplate: true,
    assistant: undefined,
    linkNames: [],
    quote: '',
    inReplyTo: null,
    references: null,
    threadId: null,
    original: null,
    answered: undefined,
    originalMask: null,
  };
  await new Draft(copy, { isDirty: true, isTouched: true }).close();
}

/** Without its signature, and the empty lines before that. */
function textOfTemplate(html: string): string {
  const blocks = parse(html)
    .filter((node) => !isSignature(node))
    .map((node) => serialize(node));
  return blocks.slice(0, blocks.findLastIndex((block) => toText(block).trim() || block.includes('<img')) + 1).join('');
}

export async function chooseTemplate(anchor: Anchor, draft: Draft, insert: (html: string) => void): Promise<void> {
  const query = { filter: { inMailbox: templates()?.id }, sort: [{ property: 'subject' }], limit: MAX_TEMPLATES };
  const list =
    templates() &&
    (
      await request([
        ['Email/query', query],
        [
          'Email/get',
          { '#ids': ref(0, 'Email/query', '/ids'), properties: ['subject', 'preview', 'mailboxIds', 'keywords'] },
        ],
      ])
    )[1].list;
  if (!list?.length)
    return toast({ text: t('There are no templates yet. Write a message and choose “Save as template”.') });

  async function use(email: Email): Promise<void> {
    const content = await loadContent(email, own);
    const template = fromStored(content, draft.fields.identity, await ownOutline({ ...email, ...content }, own));

    // An outline may not refer to the parts of a template, so the next copy has the files.
    if (template.attachments.length) draft.state.needsFiles = true;
    const { subject, to, cc, bcc, attachments } = draft.fields;
    draft.change({
      subject: subject || template.subject,
      attachments: [...attachments, ...template.attachments],
      to: distinct([...to, ...template.to]),
      cc: distinct([...cc, ...template.cc]),
      bcc: distinct([...bcc, ...template.bcc]),
    });
    insert(textOfTemplate(template.html));
  }

  openMenu(
    anchor,
    t('Insert a template'),
    list.map((email) => ({ label: email.subject || email.preview || t('(No subject)'), run: () => use(email) })),
    () => null,
  );
}
