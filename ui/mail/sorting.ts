// Puts the mail that is in the inbox into categories: all of it, or that of a sender whom the user corrects.
import { preferences, setEntries, setPreferences } from '../app/preferences';
import { type Category, CATEGORY_KEYWORDS, categoryOf } from '../jmap/categories';
import { call, limit } from '../jmap/client';
import type { Email, Filter } from '../jmap/types';
import { t } from '../shared/language';
import { chunks, present } from '../shared/lists';
import { toast } from '../shared/toast';
import { perform } from './actions';
import { categoryAt } from './categories';
import { change } from './changes';
import { fetchEmails, type Listing } from './listing';
import { byRole } from './mailboxes';
import { CHANGING, type EmailPatch, own } from './state';

declare module '../jmap/types' {
  interface Results {
    'Email/getCategories': { categories: Partial<Record<string, Category>> };
  }
}

/** The server reads the header of each. */
const SORTED_AT_ONCE = 250;
/** A search may have only so many words. */
const SENDERS_AT_ONCE = 16;

const WITH_SENDER = [...CHANGING, 'from'];

const patchFor = (category: Category): EmailPatch =>
  Object.fromEntries(
    Object.entries(CATEGORY_KEYWORDS).map(([id, keyword]) => [`keywords/${keyword}`, id === category || null]),
  );

/** As on the server, a message with several authors has no sender. */
const senderOf = ({ from }: Email): string | undefined =>
  from?.length === 1 ? from[0].email.toLowerCase() : undefined;

/** The mail that is in the inbox, or will return to it. */
const inInbox = (): Filter => ({
  operator: 'OR',
  conditions: present([byRole('inbox', own), byRole('snoozed', own)]).map(({ id }) => ({ inMailbox: id })),
});

/** Of a whole list that is selected, only the changing properties are known. */
async function withSenders(emails: Email[]): Promise<Email[]> {
  const { known = [], unknown = [] } = Object.groupBy(emails, (email) =>
    Object.hasOwn(email, 'from') ? 'known' : 'unknown',
  );
  for (const some of chunks(unknown, limit('maxObjectsInGet'))) {
    const { list } = await call('Email/get', { ids: some.map(({ id }) => id), properties: WITH_SENDER });
    known.push(...list);
  }
  return known;
}

async function mailOf(senders: string[]): Promise<Email[]> {
  const found: Email[] = [];
  for (const some of chunks(senders, SENDERS_AT_ONCE)) {
    const fromAny = { operator: 'OR', conditions: some.map((from) => ({ from })) };
    const filter = { operator: 'AND', conditions: [inInbox(), fromAny] };
    const similar = await fetchEmails(own, filter, { properties: WITH_SENDER });

    // The search also finds an address within a longer one.
    found.push(...similar.filter((email) => some.includes(senderOf(email) ?? '')));
  }
  return found;
}

/** Gives emails the categories that they would get if they arrived now. */
async function sortAgain(emails: Email[]): Promise<void> {
  for (const some of chunks(emails, SORTED_AT_ONCE)) {
    const { categories } = await call('Email/getCategories', { ids: some.map(({ id }) => id) });
    const wanted = (email: Email): Category => categories[email.id] ?? categoryOf(email);
    const misplaced = some.filter((email) => wanted(email) !== categoryOf(email));
    change(own.id, misplaced, (email) => patchFor(wanted(email)));
  }
}

/** The newest mail comes first. If the page is closed meanwhile, the rest stays where it is until the next call. */
export async function sortInbox(): Promise<void> {
  toast({ text: t('Sorting the inbox…') });
  await sortAgain(await fetchEmails(own, inInbox()));
  toast({ text: t('The inbox is sorted. Only mail from people notifies you.') });
}

export async function setCategories(isOn: boolean): Promise<void> {
  await setPreferences({ categories: isOn || null });
  if (isOn) await sortInbox();
}

/** Moves the mail of the senders of these emails to a category, and has the server do so with their future mail. */
export async function correctSenders(chosen: Email[], listing: Listing, category: Category): Promise<void> {
  // A conversation can have mail of several categories. Only that of the shown one is meant.
  const emails = await withSenders(chosen.filter((email) => categoryOf(email) === listing.category));
  const senders = [...new Set(present(emails.map(senderOf)))];
  const earlier = Object.fromEntries(senders.map((sender) => [sender, preferences.senderCategories?.[sender] ?? null]));
  const moved = new Map([...emails, ...(await mailOf(senders))].map((email) => [email.id, email]));
  await setEntries('senderCategories', Object.fromEntries(senders.map((sender) => [sender, category])));

  const values = { count: senders.length, sender: senders[0] ?? '', category: categoryAt(category).label };
  perform([...moved.values()], () => patchFor(category), {
    text: senders.length
      ? t('Mail from {count, plural, =1 {{sender}} one {# sender} other {# senders}} now goes to {category}.', values)
      : t('Moved to {folder}.', { folder: values.category }),
    accountId: own.id,
    alsoUndo: () => setEntries('senderCategories', earlier),
  });
}

export async function removeCorrection(sender: string, category: Category): Promise<void> {
  async function store(chosen: Category | null): Promise<void> {
    await setEntries('senderCategories', { [sender]: chosen });
    await sortAgain(await mailOf([sender]));
  }

  await store(null);
  toast({
    text: t('Mail from {sender} is sorted automatically again.', { sender }),
    undo: () => store(category).then(() => toast({ text: t('Undone.') })),
  });
}
