// A conversation in the list.
import type { ComponentChildren } from 'preact';
import type { Address, Email } from '../jmap/types';
import { classes } from '../shared/classes';
import { count, day, dayOfYear, hour, isThisYear, isToday, nameList, shortWeekday, timeText } from '../shared/format';
import { Icon, type IconName } from '../shared/icons';
import { t } from '../shared/language';
import { snoozedUntil } from './actions';
import { nameOf } from './address';
import { Labels } from './labels';
import type { Listing, Row } from './listing';
import { isOwnAddress } from './state';

const DAY_MS = 86_400_000;
const ENTITIES: Record<string, string> = { lt: '<', gt: '>', amp: '&', quot: '"' };

/** "08:41", "Wed", "17 Dec" or "17 Dec 2025". */
function shortDate(at: string): string {
  const age = Date.now() - Date.parse(at);
  if (isToday(at)) return hour(at);
  if (age > 0 && age < 6 * DAY_MS) return shortWeekday(at);
  return isThisYear(at) ? dayOfYear(at) : day(at);
}

/** The senders, latest first; the recipients if the user wrote everything. */
function participants(emails: Email[]): string {
  const names = (addresses: (Address | undefined)[]): string => nameList([...new Set(addresses.map(nameOf))]);
  const others = emails.filter(({ from, keywords }) => !keywords.$draft && !isOwnAddress(from?.[0])).reverse();
  if (others.length) return names(others.map(({ from }) => from?.[0]));

  return t('To: {names}', { names: names(emails.at(-1)?.to ?? []) || t('nobody yet') });
}

/** A snippet is HTML with nothing but entities and `mark`. RFC 8621 §5 */
const marked = (snippet?: string | null): ComponentChildren =>
  snippet?.split(/<\/?mark>/).map((part, index) => {
    const text = part.replace(/&(?:(lt|gt|amp|quot)|#39|#x27|apos);/g, (_, name: string) => ENTITIES[name] ?? "'");
    return index % 2 ? <mark>{text}</mark> : text;
  });

const mark = (isOn: unknown, name: IconName, label: string) =>
  Boolean(isOn) && (
    <span class={name}>
      <Icon name={name} size={14} label={label} />
    </span>
  );

interface RowProps {
  listing: Listing;
  row: Row;
  isCurrent: boolean;
  attributes: object;
}

export function ConversationRow({ listing, row: { id, threadId, isWoken }, isCurrent, attributes }: RowProps) {
  const emails = listing.conversation(threadId);
  const members = listing.members(threadId);
  const email = (!listing.mailboxId && members.find((member) => member.id === id)) || members[members.length - 1];

  const isUnread = members.some(({ keywords }) => !keywords.$seen && !keywords.$draft);
  const isPicked = listing.isPicked(threadId);
  const snippet = listing.snippets.get(email.id);
  const until = listing.mailbox?.role === 'snoozed' && snoozedUntil.get(email.id);
  const folder = !listing.mailboxId && listing.account.mailboxes.get(Object.keys(email.mailboxIds)[0]);

  return (
    <div
      id={`row-${threadId}`}
      role="option"
      class={classes('row', isUnread && 'unread', isCurrent && 'current', isPicked && 'picked')}
      draggable
      {...attributes}
    >
      <span class="pick">
        <i>{isPicked && <Icon name="done" size={12} />}</i>
      </span>
      <span class="line">
        {isUnread && <span class="visually-hidden">{t('Unread')}: </span>}
        <span class="from truncate">{participants(emails)}</span>
        {emails.length > 1 && (
          <span
            class="count"
            role="img"
            aria-label={t('{count, plural, one {# message} other {# messages}}', { count: emails.length })}
          >
            {count(emails.length)}
          </span>
        )}
        {emails.some(({ keywords }) => keywords.$draft) && <span class="count">{t('Draft')}</span>}
        <span class="marks">
          {mark(isWoken || until, 'clock', until ? t('Snoozed') : t('Back from snooze'))}
          {mark(email.keywords.$answered, 'reply', t('Answered'))}
          {mark(
            members.some(({ keywords }) => keywords.$flagged),
            'flag',
            t('Flagged'),
          )}
          {mark(
            emails.some(({ hasAttachment }) => hasAttachment),
            'file',
            t('Has attachments'),
          )}
          <time datetime={until || email.receivedAt}>{until ? timeText(until) : shortDate(email.receivedAt)}</time>
        </span>
      </span>
      <span class="line">
        <span class="subject truncate" dir="auto">
          {marked(snippet?.subject) ?? (emails[0].subject || t('(No subject)'))}
        </span>
        <Labels emails={emails} most={2} />
        {folder && <span class="folder truncate">{folder.label}</span>}
      </span>
      <span class="text truncate" dir="auto">
        {marked(snippet?.preview) ?? email.preview}
      </span>
    </div>
  );
}
