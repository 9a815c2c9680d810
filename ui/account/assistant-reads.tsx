// What the user's AI assistants have read.
import type { ComponentChildren } from 'preact';
import { path, type Row, withQuery } from '../shared/api';
import { ask } from '../shared/dialog';
import { dateFormat, shortTime, withoutControls } from '../shared/format';
import { t } from '../shared/language';
import { useList } from '../shared/live';
import { Item, items } from '../shared/parts';
import { ofUser } from '../shared/session';
import type { Token } from './tokens';

type Read = Row<'assistant_reads'>;

export const readsPath = (): string => ofUser('/assistant-reads');

/** How much of a message the assistant got. */
const EXTENTS: Partial<Record<string, string>> = {
  preview: t('saw it in a search'),
  message: t('read the message'),
  attachment: t('read an attachment'),
};

/** The days of a period that the server writes as "START/END". */
function periodOf({ detail }: Read): string {
  const [start, end] = (detail ?? '').split('/').map((time) => Date.parse(time));
  return start <= end ? dateFormat({ dateStyle: 'medium' }).formatRange(start, end) : (detail ?? '');
}

function messageOf({ subject, thread }: Read): ComponentChildren {
  if (!thread) return t('A message that was deleted since');

  return (
    <a href={path`/mail/all-mail/${thread}`} onClick={() => ask(null)}>
      <bdi>{withoutControls(subject ?? '').trim() || t('(No subject)')}</bdi>
    </a>
  );
}

function titleOf(read: Read): ComponentChildren {
  if (read.email) return messageOf(read);

  switch (read.kind) {
    case 'folders':
      return t('The names of its folders');
    case 'events':
      return t('Events: {period}', { period: periodOf(read) });
    case 'free_time':
      return t('Free and busy times: {period}', { period: periodOf(read) });
    case 'contacts':
      return read.detail ? t('Contacts that match “{text}”', { text: withoutControls(read.detail) }) : t('Contacts');
    default:
      // During an upgrade of a cluster, a newer node may have recorded a kind that is not known here.
      return t('Something else');
  }
}

function Reads({ tokenId }: { tokenId?: string }) {
  const list = useList<'assistant_reads'>(withQuery(readsPath(), { token: tokenId }));

  function line(read: Read) {
    const detail = [!tokenId && read.assistant, EXTENTS[read.kind], read.from && withoutControls(read.from)];
    return (
      <Item title={titleOf(read)} detail={detail.filter(Boolean).join(' · ')}>
        <span class="muted">{shortTime(read.time)}</span>
      </Item>
    );
  }

  return <div class="assistant-reads">{items(list, t('Nothing.'), line)}</div>;
}

/** Without a token it shows what all assistants have read, also those that were removed. */
export function ReadsButton({ token }: { token?: Token }) {
  const title = token ? t('What “{name}” has read', { name: token.name }) : t('What all assistants have read');
  const text = t('In the last 90 days. Each item is listed once a day.');

  return (
    <button class={token && 'bare'} onClick={() => ask({ title, text, body: <Reads tokenId={token?.id} /> })}>
      {token ? t('What it has read') : title}…
    </button>
  );
}
