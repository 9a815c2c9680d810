// Putting labels on conversations, and showing them. A conversation has a label if any of its messages has the keyword, so a
// reply needs none of its own.
import { type Anchor, type MenuItem, openMenu } from '../app/menu';
import { hasConversations } from '../app/preferences';
import type { Email } from '../jmap/types';
import { ask } from '../shared/dialog';
import { count } from '../shared/format';
import { t } from '../shared/language';
import { chunks } from '../shared/lists';
import { setKeyword } from './actions';
import { addLabel, createLabel, type KnownLabel, labelNamed, labels, tidyName } from './label-store';
import { account, type Account, emailsOf, loadThreads, may, own, threadOf } from './state';

const THREADS_AT_ONCE = 200;

/** Calls an action with the chosen emails, once these are known. */
type UseEmails = (action: (emails: Email[]) => unknown) => unknown;

const threadIdsOf = (emails: Email[]): string[] => [...new Set(emails.map((email) => threadOf(email)))];

/** The labels of the conversations that these emails are in. */
export function labelsOf(emails: Email[]): KnownLabel[] {
  const all = [...emails, ...threadIdsOf(emails).flatMap((id) => emailsOf(account, id))];
  const keywords = new Set(all.flatMap((email) => Object.keys(email.keywords)));
  return labels().filter(({ keyword }) => keywords.has(keyword));
}

/** In pieces, because only so many emails are kept in memory. */
async function fetchThreads(of: Account, threadIds: string[]): Promise<Email[]> {
  const emails: Email[] = [];
  for (const ids of chunks(threadIds, THREADS_AT_ONCE)) {
    await loadThreads(of, ids);
    emails.push(...ids.flatMap((id) => emailsOf(of, id)));
  }
  return emails;
}

/** Adds a label to whole conversations, or takes it from them, in whichever folders their messages are. */
export async function setLabel(chosen: Email[], { keyword, name }: KnownLabel, isOn: boolean): Promise<void> {
  const of = account;
  let emails = chosen;
  if (hasConversations()) {
    // "Select all" reads emails without their threads.
    const areKnown = chosen.every((email) => of.emails.get(email.id) === email);
    const threadIds = threadIdsOf(chosen);
    emails = areKnown ? threadIds.flatMap((id) => emailsOf(of, id)) : await fetchThreads(of, threadIds);
  }

  // If the user may change none of them, the server says so.
  const allowed = emails.filter((email) => may(email, 'maySetKeywords'));
  const text = isOn ? t('Label “{name}” added.', { name }) : t('Label “{name}” removed.', { name });
  setKeyword(allowed.length ? allowed : emails, keyword, isOn, text, of);
}

/** The name of a private label reaches colleagues only by this question. */
function askToShare(label: KnownLabel, of: Account, use: UseEmails): void {
  async function submit(): Promise<void> {
    const shared = await addLabel({ ...label, sharedIn: of });
    await use((emails) => setLabel(emails, shared, true));
  }

  ask({
    title: t('Share the label “{name}”?', { name: label.name }),
    text: t('Everybody who uses {mailbox} will see this label on the mail there.', { mailbox: of.name }),
    action: t('Share the label'),
    submit,
  });
}

export function chooseLabel(anchor: Anchor, known: Email[], use: UseEmails): void {
  const of = account;
  const present = new Set(labelsOf(known).map(({ keyword }) => keyword));
  const apply = (label: KnownLabel, isOn: boolean): unknown => use((emails) => setLabel(emails, label, isOn));
  const isForeign = ({ sharedIn }: KnownLabel): boolean => of !== own && !sharedIn;

  function itemOf(label: KnownLabel): MenuItem {
    const item: MenuItem = { label: label.name, icon: 'label', colour: label.colour, run: () => apply(label, true) };
    if (present.has(label.keyword)) return { ...item, icon: 'done', hint: t('Remove'), run: () => apply(label, false) };
    if (isForeign(label)) return { ...item, hint: t('Only yours'), run: () => askToShare(label, of, use) };
    return item;
  }

  // The team's labels come first. A private one is not offered beside the team's of the same name.
  const { team = [], personal = [] } = Object.groupBy(labels(of), (label) => (isForeign(label) ? 'personal' : 'team'));
  const offered = [...team, ...personal.filter(({ keyword, name }) => present.has(keyword) || !labelNamed(name, of))];

  function creation(typed: string): MenuItem | null {
    const name = tidyName(typed);
    if (!name || offered.some((label) => label.name.toLowerCase() === name.toLowerCase())) return null;
    return {
      label: t('Create “{name}”', { name }),
      icon: 'write',
      hint: of === own ? undefined : t('For the team'),
      run: async () => apply(await createLabel(name, of), true),
    };
  }

  openMenu(anchor, t('Find or create a label'), offered.map(itemOf), creation);
}

interface LabelsProps {
  emails: Email[];
  /** How many fit. The others are only counted. */
  most?: number;
  /** The keyword of a label that goes without saying, because the list is that label's. */
  except?: string;
}

export function Labels({ emails, most = Infinity, except }: LabelsProps) {
  const all = labelsOf(emails).filter(({ keyword }) => keyword !== except);
  const others = all.slice(most).map(({ name }) => name);

  return (
    <>
      {all.slice(0, most).map(({ keyword, name, colour, sharedIn }) => (
        <span
          key={keyword}
          class="label"
          style={{ '--colour': colour }}
          title={account === own || sharedIn ? name : `${name} · ${t('Only yours')}`}
        >
          <bdi class="truncate">{name}</bdi>
        </span>
      ))}
      {others.length > 0 && (
        <bdi class="more-labels" dir="ltr" role="img" aria-label={others.join(', ')} title={others.join('\n')}>
          +{count(others.length)}
        </bdi>
      )}
    </>
  );
}
