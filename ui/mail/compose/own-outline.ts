// Decides how much of an outline the app believes. Its list is only a header field, and the app attaches and removes what that
// names with all the rights of the user. So the list may name nothing but uploads and the versions of the same draft.
import { type Options, ref, request } from '../../jmap/client';
import type { Content, Email } from '../../jmap/types';
import { type Account, own } from '../state';
import { homeFolders, placeOf } from './copies';
import type { Attachment } from './fields';
import { type CopyName, type Outline, outlineOf } from './marks';

const properties = ['blobId', 'mailboxIds', 'keywords', 'messageId'];

/** The id of a part begins with the blob id of its message (crates/jmap/src/blob_id.rs). */
const messageOfPart = (blobId: string): string => blobId.split('_')[0];

const isUpload = (blobId: string): boolean => blobId.startsWith('U');

/** Those of the named copies that are versions of the draft with this Message-ID, under their present ids. */
async function versionsAmong(named: CopyName[], messageId: string, options?: Options): Promise<CopyName[]> {
  // The search finds a copy whose id has changed.
  const places = homeFolders().map(({ id }) => ({ inMailbox: id }));
  const conditions = [{ operator: 'OR', conditions: places }, { header: ['Message-ID', messageId] }];
  const [byId, , bySearch] = await request(
    [
      ['Email/get', { ids: [...new Set(named.map(({ id }) => id))], properties }],
      ['Email/query', { filter: { operator: 'AND', conditions } }],
      ['Email/get', { '#ids': ref(1, 'Email/query', '/ids'), properties }],
    ],
    options,
  );

  function isVersion(email: Email & Content): boolean {
    const hasSameId = email.messageId?.[0] === messageId;
    // Discarding moves all copies to Trash, and the user may have taken only the outline out again.
    if (placeOf(email) === 'trash') return hasSameId && Boolean(email.keywords.$draft);

    // A draft that began as other mail in Drafts has a Message-ID that is made from that mail: see `messageIdOf`.
    return placeOf(email) === 'home' && (hasSameId || messageId.startsWith(`${email.blobId}@`));
  }

  const versions = [...byId.list, ...bySearch.list].filter(isVersion);
  return named.flatMap(({ blobId }) => {
    const version = versions.find((email) => email.blobId === blobId);
    return version ? [{ id: version.id, blobId }] : [];
  });
}

/** Null unless the email is an outline among the user's own drafts and templates. A file from elsewhere shows as missing. */
export async function ownOutline(email: Email & Content, of: Account, options?: Options): Promise<Outline | null> {
  const isOwnDraft = of === own && (email.keywords.$draft || placeOf(email) === 'home');
  const outline = isOwnDraft ? outlineOf(email) : null;
  if (!outline) return null;

  const messageId = email.messageId?.[0];
  const holders = messageId && outline.holders.length ? await versionsAmong(outline.holders, messageId, options) : [];

  function checked(attachment: Attachment): Attachment {
    const { blobId = '' } = attachment;
    const isOwnFile = isUpload(blobId) || holders.some((holder) => holder.blobId === messageOfPart(blobId));
    return isOwnFile ? attachment : { ...attachment, blobId: undefined };
  }

  return { ...outline, holders, attachments: outline.attachments.map(checked) };
}
