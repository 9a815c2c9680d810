// The files that are attached to the user's mail.
import { call, downloadUrl, ref, request } from '../jmap/client';
import type { BodyPart, Email, Filter } from '../jmap/types';
import type { ShownFile } from '../mail/reader/preview';
import { threadOf } from '../mail/state';
import { path, withQuery } from '../shared/api';
import { withoutControls } from '../shared/format';
import { t } from '../shared/language';

export interface Attached extends BodyPart {
  name: string;
  email: Email;
}

const PARTS_OF_THE_MESSAGE =
  /^application\/(pgp|(x-)?pkcs7)-signature$|^message\/(delivery-status|disposition-notification)$|^text\/rfc822-headers$/;
const CALENDAR = /^(text\/calendar|application\/ics)$/;

/** Without signatures, reports, the logos in a text, and the part that makes a message an invitation. */
function isFile({ type, name, cid, disposition }: BodyPart & { disposition?: string | null }): boolean {
  const isLogo = cid && disposition !== 'attachment' && type.startsWith('image/');
  const isInvitation = !name && CALENDAR.test(type);
  return !isLogo && !isInvitation && !PARTS_OF_THE_MESSAGE.test(type);
}

const fileName = ({ name, type }: BodyPart): string =>
  withoutControls(name ?? '') || (type === 'message/rfc822' ? t('Attached message') : t('Attachment'));

export async function outsideJunk(): Promise<Filter> {
  const { list } = await call('Mailbox/get', { properties: ['role'] });
  return { inMailboxOtherThan: list.filter(({ role }) => role === 'junk' || role === 'trash').map(({ id }) => id) };
}

/** Those of so many messages, the newest first. */
export async function attachmentsOf(
  filter: Filter,
  position: number,
  limit: number,
): Promise<{ files: Attached[]; hasMore: boolean }> {
  const query = {
    filter: { operator: 'AND', conditions: [filter, { hasAttachment: true }] },
    sort: [{ property: 'receivedAt', isAscending: false }],
    position,
    limit,
  };
  const [{ ids }, { list }] = await request([
    ['Email/query', query],
    [
      'Email/get',
      {
        '#ids': ref(0, 'Email/query', '/ids'),
        properties: ['threadId', 'subject', 'receivedAt', 'from', 'attachments'],
        bodyProperties: ['partId', 'blobId', 'size', 'name', 'type', 'charset', 'cid', 'disposition'],
      },
    ],
  ]);

  const emails = list.sort((a, b) => ids.indexOf(a.id) - ids.indexOf(b.id));
  const files = emails.flatMap((email) =>
    email.attachments.filter(isFile).map((part) => ({ ...part, name: fileName(part), email })),
  );
  return { files, hasMore: ids.length === limit };
}

export const shownFile = (file: Attached): ShownFile => ({ ...file, address: downloadUrl(file) });

/** The conversation, beside the results of a search. */
export const messagePage = (email: Email, q = 'has:attachment'): string =>
  withQuery(path`/mail/search/${threadOf(email)}`, { q });
