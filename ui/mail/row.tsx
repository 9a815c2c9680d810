// A conversation in the list.
import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { Picture } from '../contacts/photo';
import type { Address, Email } from '../jmap/types';
import { classes } from '../shared/classes';
import {
  count,
  day,
  dayOfYear,
  hour,
  isThisYear,
  isToday,
  nameList,
  shortWeekday,
  size,
  timeText,
} from '../shared/format';
import { Icon, type IconName } from '../shared/icons';
import { t } from '../shared/language';
import { attempt } from '../shared/toast';
import { snoozedUntil } from './actions';
import { nameOf } from './address';
import { type Command, commandsFor } from './commands';
import { Labels } from './labels';
import type { Listing, Row } from './listing';
import { byRole, isIn } from './mailboxes';
import { isListWide } from './place';
import { isOwnAddress } from './state';
import { hasOtherSubject, previewAfterSubject } from './subject';

const DAY_MS = 86_400_000;
/** The keys of the commands that a row has as buttons. */
const BUTTONS = ['e', '#', 'b', 's', 'u'];
const ENTITIES: Record<string, string> = { lt: '<', gt: '>', amp: '&', quot: '"' };

/** "08:41", "Wed", "17 Dec" or "17 Dec 2025". */
function shortDate(at: string): string {
  const age = Date.now() - Date.parse(at);
  if (isToday(at)) return hour(at);
  if (age > 0 && age < 6 * DAY_MS) return shortWeekday(at);
  return isThisYear(at) ? dayOfYear(at) : day(at);
}

interface People {
  names: string[];
  areRecipients: boolean;
}

/** Mail in Sent may be from an alias, a mask or a connected account. */
const isWrittenByUser = (email: Email): boolean =>
  Boolean(email.keywords.$draft) || isOwnAddress(email.from?.[0]) || isIn(email, byRole('sent'));

/** The senders, latest first; the recipients if the user wrote everything. A list in the order of names shows those names. */
function peopleOf(emails: Email[], shown: Email, sortedBy: string): People {
  const namesOf = (addresses: (Address | undefined)[]): string[] => [...new Set(addresses.map(nameOf))];
  if (sortedBy === 'to') return { names: namesOf(shown.to ?? []), areRecipients: true };

  const received = emails.filter((email) => !isWrittenByUser(email)).reverse();
  if (sortedBy === 'from') received.unshift(shown);
  if (received.length) return { names: namesOf(received.map(({ from }) => from?.[0])), areRecipients: false };

  // A contact form writes from the user's address to the same.
  if (!shown.keywords.$draft && shown.to?.length && shown.to.every((to) => isOwnAddress(to)))
    return { names: namesOf(shown.from ?? []), areRecipients: false };

  return { names: namesOf(emails.at(-1)?.to ?? []), areRecipients: true };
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

/** For the mouse only: an option of a list box cannot contain controls. The keys and the toolbar have the same commands. */
function Buttons({ listing, threadId }: { listing: Listing; threadId: string }) {
  function button({ icon, label, key, isOn, run }: Command) {
    function onClick(event: MouseEvent): void {
      event.stopPropagation();
      attempt(() => run({ x: event.clientX, y: event.clientY }));
    }

    return (
      <span key={key} class={classes(isOn && 'flag')} title={isOn ? t('Remove flag') : label} onClick={onClick}>
        <Icon name={icon} />
      </span>
    );
  }

  const commands = commandsFor(listing, [threadId]).filter(({ key }) => BUTTONS.includes(key));
  return (
    commands.length > 0 && (
      <span class="row-buttons" aria-hidden="true">
        {commands.map(button)}
      </span>
    )
  );
}

/** The subject keeps the rest of its line. */
function labelsThatFit(showsFolder: boolean): number {
  if (isListWide()) return 3;
  return showsFolder ? 1 : 2;
}

interface RowProps {
  listing: Listing;
  row: Row;
  isCurrent: boolean;
  attributes: object;
}

export function ConversationRow({ listing, row, isCurrent, attributes }: RowProps) {
  const [isUnderPointer, setUnderPointer] = useState(false);
  const { threadId, isWoken } = row;
  const emails = listing.conversation(threadId);
  const members = listing.members(threadId);
  const email = listing.emailOf(row);

  const sortedBy = listing.order.comparator.property;
  const { names, areRecipients } = peopleOf(emails, email, sortedBy);
  const { subject } = sortedBy === 'subject' || hasOtherSubject(email, emails[0]) ? email : emails[0];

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
      onPointerEnter={({ pointerType }) => setUnderPointer(pointerType !== 'touch')}
      onPointerLeave={() => setUnderPointer(false)}
      {...attributes}
    >
      <span class="pick">
        <Picture name={names[0] ?? ''} />
        <i>{isPicked && <Icon name="done" size={12} />}</i>
      </span>
      <span class="line people">
        {isUnread && <span class="visually-hidden">{t('Unread')}: </span>}
        <span class="from truncate">
          {areRecipients ? t('To: {names}', { names: nameList(names) || t('nobody yet') }) : nameList(names)}
        </span>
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
      </span>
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
        {sortedBy === 'size' && <bdi>{size(email.size)}</bdi>}
        <time datetime={until || email.receivedAt}>{until ? timeText(until) : shortDate(email.receivedAt)}</time>
      </span>
      <span class="line topic">
        <span class="subject truncate" dir="auto">
          {marked(snippet?.subject) ?? (subject || t('(No subject)'))}
        </span>
        <Labels emails={emails} most={labelsThatFit(Boolean(folder))} except={listing.keyword} />
        {folder && <span class="folder truncate">{folder.label}</span>}
      </span>
      <span class="text truncate" dir="auto">
        {marked(snippet?.preview) ?? previewAfterSubject(email)}
      </span>
      {isUnderPointer && <Buttons listing={listing} threadId={threadId} />}
    </div>
  );
}
