// What the user does to emails of the account that is shown. Each shows at once and can be undone.
import { type Anchor, type MenuItem, openMenu } from '../app/menu';
import { hasConversations } from '../app/preferences';
import { limit, pointer, set } from '../jmap/client';
import type { Email } from '../jmap/types';
import { ask } from '../shared/dialog';
import { timeText } from '../shared/format';
import { t } from '../shared/language';
import { chunks } from '../shared/lists';
import { toast } from '../shared/toast';
import { change } from './changes';
import { currentListing } from './listing';
import { byRole, createFolder, ensureMailbox, folders, hasRole, iconOf, isIn, takesMail } from './mailboxes';
import { closeConversation, isSinglePane, open, place } from './place';
import { account, apply, type EmailPatch, type Folder, keywordOf, own, sync, threadOf } from './state';

/** When snoozed emails return, by id, as far as it is known. */
export const snoozedUntil = new Map<string, string>();

/** The value for a message that speaks of conversations. */
export const conversations = (emails: Email[]): { count: number } => ({
  count: new Set(emails.map(({ threadId }) => threadId)).size,
});

/** A text must not speak of conversations while they are turned off. */
export const wording = (usual: string, withoutConversations: string): string =>
  hasConversations() ? usual : withoutConversations;

/** Runs a function; if the open conversation leaves the list by it, the next one opens. Returns a function that goes back. */
function advancing(run: () => void): (() => void) | undefined {
  const listing = currentListing();
  if (!listing) return void run();

  const { threadId } = place();
  const index = listing.indexOf(threadId);
  const before = listing.rows;
  const isListed = (id: string): boolean => listing.members(id).length > 0;
  const wasListed = isListed(threadId);

  run();
  listing.picked.forEach((id) => isListed(id) || listing.picked.delete(id));
  if (!wasListed || isListed(threadId)) return undefined;

  const at = index - listing.position;
  const next =
    index >= 0 &&
    !isSinglePane() &&
    [...before.slice(at), ...before.slice(0, at).reverse()].find((row) => isListed(row.threadId));
  if (next) open({ threadId: next.threadId }, true);
  else closeConversation();

  return () => {
    if (listing === currentListing() && !isSinglePane()) open({ threadId }, true);
  };
}

/** Leaving Scheduled cancels the sending, so there is no way back into it. */
const cancels = (email: Email, patch: EmailPatch): boolean =>
  Boolean(patch.mailboxIds) && isIn(email, byRole('scheduled'));

function reverseOf(email: Email, patch: EmailPatch): EmailPatch {
  const drafts = byRole('drafts') ?? byRole('inbox');
  if (drafts && cancels(email, patch)) return { mailboxIds: { [drafts.id]: true }, 'keywords/$draft': true };

  return Object.fromEntries(
    Object.keys(patch).map((path) => [
      path,
      path === 'mailboxIds' ? email.mailboxIds : (email.keywords[keywordOf(path)] ?? null),
    ]),
  ) as EmailPatch;
}

interface Performed {
  /** What the toast says. Without it there is none. */
  text?: string;
  until?: string;
  accountId?: string;
  /** What else Undo takes back. */
  alsoUndo?: () => Promise<unknown>;
}

export function perform(
  emails: Email[],
  patchOf: (email: Email) => EmailPatch,
  { text, until, accountId = account.id, alsoUndo }: Performed,
): void {
  const before = emails.map((email) => {
    const patch = patchOf(email);
    const wakes = patch.mailboxIds && isIn(email, byRole('snoozed'));
    return { id: email.id, patch: reverseOf(email, patch), until: wakes ? snoozedUntil.get(email.id) : undefined };
  });
  const undone = emails.some((email) => cancels(email, patchOf(email)))
    ? t('The message is in Drafts, and no longer scheduled.')
    : t('Undone.');

  const goBack = advancing(() => change(accountId, emails, patchOf, until));

  async function undo(): Promise<void> {
    for (const [end, group] of Map.groupBy(before, (email) => email.until))
      change(accountId, group, ({ patch }) => patch, end);
    goBack?.();
    toast({ text: undone });
    await alsoUndo?.();
  }

  if (text && (emails.length || alsoUndo)) toast({ text, undo });
}

export function setKeyword(emails: Email[], keyword: string, isOn: boolean, text?: string, of = account): void {
  const others = emails.filter(({ keywords }) => Boolean(keywords[keyword]) !== isOn);
  perform(others, () => ({ [`keywords/${pointer(keyword)}`]: isOn || null }), { text, accountId: of.id });
}

/** A conversation needs one flag, and one unread message. */
const latest = (emails: Email[]): Email[] => [...new Map(emails.map((email) => [threadOf(email), email])).values()];

export function flag(emails: Email[], isOn: boolean): void {
  const text = isOn
    ? wording(
        t('{count, plural, one {Conversation} other {# conversations}} flagged.', conversations(emails)),
        t('Flagged.'),
      )
    : wording(
        t('{count, plural, one {Conversation} other {# conversations}} no longer flagged.', conversations(emails)),
        t('No longer flagged.'),
      );
  setKeyword(isOn ? latest(emails) : emails, '$flagged', isOn, text);
}

export function markRead(emails: Email[], isOn: boolean, of = account): void {
  const text = isOn
    ? wording(
        t('{count, plural, one {Conversation} other {# conversations}} marked as read.', conversations(emails)),
        t('Marked as read.'),
      )
    : wording(
        t('{count, plural, one {Conversation} other {# conversations}} marked as unread.', conversations(emails)),
        t('Marked as unread.'),
      );
  setKeyword(isOn ? emails : latest(emails), '$seen', isOn, text, of);
}

/** An email leaves the `source`, usually the folder that is shown, and stays in its others; from a search, and for Junk and Trash, it leaves all. */
export function move(
  emails: Email[],
  mailbox: Folder,
  performed: Performed = {},
  source = currentListing()?.mailbox,
): void {
  const isThrownAway = hasRole(mailbox, 'junk', 'trash');

  const isOwnCopy = (id: string): boolean => hasRole(account.mailboxes.get(id), 'sent', 'drafts', 'scheduled');
  const received =
    source || mailbox.role === 'trash'
      ? emails
      : emails.filter(({ mailboxIds }) => !Object.keys(mailboxIds).every(isOwnCopy));

  function patchOf(email: Email): EmailPatch {
    const others =
      isIn(email, source) && !isThrownAway ? Object.keys(email.mailboxIds).filter((id) => id !== source?.id) : [];
    const patch: EmailPatch = { mailboxIds: Object.fromEntries([...others, mailbox.id].map((id) => [id, true])) };

    if (mailbox.role === 'junk') Object.assign(patch, { 'keywords/$junk': true, 'keywords/$notjunk': null });
    else if (isIn(email, byRole('junk')) && !isThrownAway)
      Object.assign(patch, { 'keywords/$junk': null, 'keywords/$notjunk': true });
    if (email.keywords.$new) patch['keywords/$new'] = null;
    return patch;
  }

  const text = wording(
    t('{count, plural, one {Conversation} other {# conversations}} moved to {folder}.', {
      ...conversations(emails),
      folder: mailbox.label,
    }),
    t('Moved to {folder}.', { folder: mailbox.label }),
  );
  perform(received.length ? received : emails, patchOf, { text, ...performed });
}

/** At once if the folder exists, so that the next key press is about the next conversation. */
export async function moveToRole(emails: Email[], role: string, name: string, performed?: Performed): Promise<void> {
  move(emails, byRole(role) ?? (await ensureMailbox(role, name)), performed);
}

/** In the list of a label it only takes mail out of the inbox, as in Gmail: the label stays, and so do other folders. */
export async function archive(emails: Email[]): Promise<void> {
  const listing = currentListing();
  const source = listing?.keyword ? byRole('inbox') : listing?.mailbox;
  const leaving = listing?.keyword ? emails.filter((email) => isIn(email, source)) : emails;

  const text = wording(
    t('{count, plural, one {Conversation} other {# conversations}} archived.', conversations(leaving)),
    t('Archived.'),
  );
  move(leaving, byRole('archive') ?? (await ensureMailbox('archive', 'Archive')), { text }, source);
}

export const junk = (emails: Email[]): Promise<void> =>
  moveToRole(emails, 'junk', 'Junk', {
    text: wording(
      t('{count, plural, one {Conversation} other {# conversations}} reported as junk.', conversations(emails)),
      t('Reported as junk.'),
    ),
  });

export const toInbox = (emails: Email[]): Promise<void> => moveToRole(emails, 'inbox', 'Inbox');

/** Deleting from Trash, or from a shared folder without one, cannot be undone, so it is asked for. */
export async function trash(emails: Email[]): Promise<void> {
  const accountId = account.id;
  const bin = byRole('trash') ?? (account === own ? undefined : currentListing()?.mailbox);
  if (!bin || !emails.every((email) => isIn(email, bin))) return moveToRole(emails, 'trash', 'Trash');

  const submit = async (): Promise<void> => {
    // Another program may have taken some out while the user was asked.
    const remaining = emails.filter((email) => isIn(email, bin));
    await destroy(accountId, remaining, bin.id);
    advancing(() => apply({ accountId, ids: remaining.map(({ id }) => id), patch: { mailboxIds: {} } }));
  };
  const title = t('Delete {count, plural, one {# message} other {# messages}} permanently?', { count: emails.length });
  ask({ title, text: t('This cannot be undone.'), action: t('Delete permanently'), isDangerous: true, submit });
}

/** Removes emails from a mailbox; those that are in no other are destroyed. */
export async function destroy(accountId: string, emails: Email[], mailboxId: string): Promise<void> {
  for (const chunk of chunks(emails, limit('maxObjectsInSet'))) {
    const { only = [], shared = [] } = Object.groupBy(chunk, ({ mailboxIds }) =>
      Object.keys(mailboxIds).length > 1 ? 'shared' : 'only',
    );
    const update = Object.fromEntries(shared.map(({ id }) => [id, { [`mailboxIds/${mailboxId}`]: null }]));
    await set('Email', { accountId, destroy: only.map(({ id }) => id), update });
  }
  sync();
}

/** The server creates Snoozed when it first needs it. */
export function snooze(emails: Email[], date: Date): void {
  const text = wording(
    t('{count, plural, one {Conversation} other {# conversations}} snoozed until {time}.', {
      ...conversations(emails),
      time: timeText(date),
    }),
    t('Snoozed until {time}.', { time: timeText(date) }),
  );
  perform(emails, () => ({ mailboxIds: { [byRole('snoozed')?.id ?? 'snoozed']: true } }), {
    text,
    until: date.toISOString().replace(/\.\d+/, ''),
  });
}

export const otherFolders = (): Folder[] =>
  folders().filter(
    (mailbox) => takesMail(mailbox) && mailbox.role !== 'drafts' && mailbox.id !== currentListing()?.mailboxId,
  );

export function chooseFolder(anchor: Anchor, title: string, run: (mailbox: Folder) => unknown): void {
  async function create(name: string): Promise<void> {
    const made = await createFolder(name);
    if (made) await run(made);
  }

  const isFree = (name: string): boolean =>
    account === own && !folders().some(({ shownPath }) => shownPath.toLowerCase() === name.toLowerCase());
  const items = otherFolders().map((mailbox): MenuItem => ({
    label: mailbox.shownPath,
    icon: iconOf(mailbox),
    run: () => run(mailbox),
  }));
  openMenu(
    anchor,
    title,
    items,
    (name) => isFree(name) && { label: t('Create “{name}”', { name }), icon: 'write', run: () => create(name) },
  );
}
