// Mail for the search that covers all pages.
import type { Found } from '../app/finder';
import { ref, request } from '../jmap/client';
import { withQuery } from '../shared/api';
import { shortTime } from '../shared/format';
import { t } from '../shared/language';
import { nameOf } from './address';
import { NEWEST_FIRST } from './listing';
import { parseQuery } from './query';
import { own } from './state';

export async function findMail(text: string): Promise<Found[]> {
  const [, { list }] = await request([
    ['Email/query', { filter: parseQuery(text, own).filter, sort: NEWEST_FIRST, collapseThreads: true, limit: 4 }],
    ['Email/get', { '#ids': ref(0, 'Email/query', '/ids'), properties: ['threadId', 'from', 'subject', 'receivedAt'] }],
  ]);

  return list.map(({ threadId, from, subject, receivedAt }) => ({
    title: subject || t('(No subject)'),
    detail: `${nameOf(from?.[0])} · ${shortTime(receivedAt)}`,
    icon: 'unread',
    href: withQuery(`/mail/search/${threadId}`, { q: text }),
  }));
}
