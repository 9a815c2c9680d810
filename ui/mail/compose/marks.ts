// What the app notes in the header of a stored draft, for its other tabs and devices.
//
// The store cannot share bytes between messages, so saving a draft with its files writes all of them again. While such a draft
// is being written, the app saves an outline instead: the text, and a list that says where the files are. For mail clients,
// which do not read that list, an outline has a note in place of the files.
import type { Content } from '../../jmap/types';
import { size } from '../../shared/format';
import { t } from '../../shared/language';
import { ASSISTANT_NAME } from '../assistant';
import { type Attachment, type Fields, toEmail } from './fields';

// The server renames these fields in what a restricted credential adds (actors/accounts/mailbox/src/restricted.rs).
const VERSION = 'X-Draft-Version';
export const OUTLINE = 'X-Draft-Files';
export const LINKS = 'X-Draft-Links';

/** So many characters of its secret name a link. A mail client that removes the link may still send the header. */
const LINK_NAME_LENGTH = 8;

/** The server folds a header field only at spaces. */
const PIECE = /.{1,60}/g;

/** Names a stored copy. Its `id` changes when conversations are merged, so copies are compared by `blobId`. */
export interface CopyName {
  id: string;
  blobId: string;
}

export interface Outline {
  attachments: Attachment[];
  /** The earlier complete copies. They stay until the next complete one, because attachments refer to their parts. */
  holders: CopyName[];
  /** The file name of the note, in the language of its writer. */
  noteName: string;
}

type Headed = Pick<Content, 'headers'>;

const fieldOf = ({ headers }: Headed, field: string) =>
  headers.find(({ name }) => name.toLowerCase() === field.toLowerCase());

const isDelivered = (email: Headed): boolean => Boolean(fieldOf(email, 'Received') ?? fieldOf(email, 'Return-Path'));

/** Any sender can write these fields, so they count for nothing in delivered mail, whatever its folder and flags. */
const valueOf = (email: Headed, field: string): string =>
  isDelivered(email) ? '' : (fieldOf(email, field)?.value.trim() ?? '');

/** A random name for what a save has written. Null if another program has written the copy. */
export const versionOf = (email: Headed): string | null => valueOf(email, VERSION) || null;

/** Tells a link from the user's others, but does not open it. */
export const linkName = (secret: string): string => secret.slice(0, LINK_NAME_LENGTH);

/** The names of the links to the large files that were stored for this draft. */
export const linkNamesOf = (email: Headed): string[] => valueOf(email, LINKS).match(/[\da-f]+/g) ?? [];

/** How the file name of the note ends in every language. The server refuses to send it (crates/search/src/draft_outline.rs). */
const NOTE_ENDING = '.angarium-draft.txt';

const fileNameOfNote = (): string => `${t('Attachments not included yet')}${NOTE_ENDING}`;

/** Most mail clients drop the list when they save an outline again, and keep its note as an ordinary attachment. */
export const isNote = ({ name }: Attachment): boolean => name.endsWith(NOTE_ENDING);

/** Null for a complete copy, and for a list that a mail client has damaged: then the note shows as an attachment. */
export function outlineOf(email: Headed): Outline | null {
  const text = valueOf(email, OUTLINE).replace(/\s/g, '');
  if (!text) return null;

  try {
    const outline = JSON.parse(decodeURIComponent(text)) as Outline;
    return Array.isArray(outline.attachments) && Array.isArray(outline.holders) ? outline : null;
  } catch {
    return null;
  }
}

function marks({ linkNames = [], html, assistant }: Fields, version: string): object {
  const inUse = linkNames.filter((name) => html.includes(name));
  return {
    [`header:${VERSION}:asText`]: version,
    ...(inUse.length > 0 && { [`header:${LINKS}:asText`]: inUse.join(' ') }),
    ...(assistant && { [ASSISTANT_NAME]: assistant }),
  };
}

/** The message as it is sent, for Email/set. */
export const completeEmail = (fields: Fields, attachments: Attachment[], version: string): object => ({
  ...toEmail(fields, attachments),
  ...marks(fields, version),
});

/** The message without the bytes of its files, for Email/set. */
export function outlineEmail(fields: Fields, attachments: Attachment[], version: string, holders: CopyName[]): object {
  const noteName = fileNameOfNote();
  const outline: Outline = { attachments, holders, noteName };
  const note = [
    t('These files are added to the draft when you close it in the web app. Do not send it from here before that.'),
    '',
    ...attachments.map((attachment) => `${attachment.name} (${size(attachment.size)})`),
  ];

  const email = toEmail(fields, []);
  return {
    ...email,
    ...marks(fields, version),
    [`header:${OUTLINE}:asText`]: encodeURIComponent(JSON.stringify(outline)).match(PIECE)?.join(' '),
    bodyValues: { ...email.bodyValues, note: { value: `${note.join('\n')}\n` } },
    attachments: [{ partId: 'note', type: 'text/plain', name: noteName, disposition: 'attachment' }],
  };
}
