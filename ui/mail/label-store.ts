// Which labels there are. A label is a keyword of IMAP and JMAP with a name and a colour. Those of a private label are in the
// user's preferences; those of a shared label are kept with the account whose mailboxes are shared.
import { type Label, preferences, setEntry } from '../app/preferences';
import { isRefusal, set } from '../jmap/client';
import { t } from '../shared/language';
import { randomId } from '../shared/lists';
import { folders, loadMailboxes } from './mailboxes';
import { account, type Account, own } from './state';

export const COLOURS: Record<string, string> = {
  '#3b78d8': t('Blue'),
  '#d9822b': t('Orange'),
  '#5a9e3a': t('Green'),
  '#8e5bd0': t('Purple'),
  '#d0508f': t('Pink'),
  '#2f8f83': t('Teal'),
  '#7c8b88': t('Grey'),
};

/** In the address of the page, before the keyword. */
const PLACE_PREFIX = 'label-';

/** Keywords that mail programs act on: Thunderbird takes a message with `junk` for spam. The import has the same list. */
const RESERVED_KEYWORDS = ['junk', 'nonjunk', 'notjunk', 'forwarded', 'redirected', 'old'];

export interface KnownLabel extends Label {
  keyword: string;
  /** The account whose users all see the label. None for a private label. */
  sharedIn?: Account;
}

/** Level by level, so that "Work/Clients" follows "Work" and comes before "Work trips". */
function compareNames(one: Label, other: Label): number {
  const levels = one.name.toLowerCase().split('/');
  const otherLevels = other.name.toLowerCase().split('/');
  const at = levels.findIndex((level, index) => level !== otherLevels[index]);

  if (at < 0 || at >= otherLevels.length) return levels.length - otherLevels.length;
  return levels[at].localeCompare(otherLevels[at]);
}

/** The labels that the user sees on the mail of an account. A shared one hides a private one with its keyword, except at home. */
export function labels(of = account): KnownLabel[] {
  const personal = Object.entries(preferences.labels ?? {}).map(([keyword, label]) => ({ ...label, keyword }));
  const shared = of.sharedLabels.map(({ id, name, colour }) => ({ keyword: id, name, colour, sharedIn: of }));

  const all: KnownLabel[] = of === own ? [...shared, ...personal] : [...personal, ...shared];
  return [...new Map(all.map((label) => [label.keyword, label])).values()].sort(compareNames);
}

/** The labels that belong to an account: in that of a team, the user's private ones do not. */
export const labelsOfAccount = (of: Account): KnownLabel[] =>
  labels(of).filter(({ sharedIn }) => sharedIn ?? of === own);

export const labelNamed = (name: string, of: Account): KnownLabel | undefined =>
  labelsOfAccount(of).find((label) => label.name.toLowerCase() === name.toLowerCase());

export const isNestedIn = ({ name }: Label, parent: Label): boolean =>
  name.toLowerCase().startsWith(`${parent.name.toLowerCase()}/`);

export const mayChangeLabels = (of: Account): boolean => folders(of).some(({ myRights }) => myRights.maySetKeywords);

/** What stands for the list of a label in the address of the page. */
export const placeOfLabel = ({ keyword }: KnownLabel): string => PLACE_PREFIX + encodeURIComponent(keyword);

export const labelAt = (folder: string, of = account): KnownLabel | undefined =>
  folder.startsWith(PLACE_PREFIX) ? labels(of).find((label) => placeOfLabel(label) === folder) : undefined;

/** "Work / Clients/" means "Work/Clients". */
export const tidyName = (name: string): string =>
  name
    .split('/')
    .map((level) => level.trim())
    .filter(Boolean)
    .join('/');

async function changeShared(of: Account, changes: object): Promise<void> {
  try {
    await set('SharedLabel', { accountId: of.id, ...changes });
  } finally {
    await loadMailboxes(of);
  }
}

/** Saves a new label. Returns that of a colleague instead, who has just created one with the same name. */
export async function addLabel(label: KnownLabel): Promise<KnownLabel> {
  const { keyword, name, colour, sharedIn } = label;
  if (!sharedIn) {
    await setEntry('labels', keyword, { name, colour });
    return label;
  }

  try {
    await changeShared(sharedIn, { create: { label: { keyword, name, colour } } });
    return label;
  } catch (error) {
    const existing = isRefusal(error, 'alreadyExists') && labelNamed(name, sharedIn);
    if (existing) return existing;
    throw error;
  }
}

/** A keyword is ASCII without spaces. It is the name where that can be, because other programs show it. */
function newKeyword(name: string, of: Account): string {
  const plain = name.toLowerCase().replaceAll(' ', '_');
  const isTaken = RESERVED_KEYWORDS.includes(plain) || labels(of).some(({ keyword }) => keyword === plain);
  const isUsable = /^[a-z\d][\w-]{0,40}$/.test(plain) && !isTaken;
  return isUsable ? plain : `label-${randomId().slice(0, 8).toLowerCase()}`;
}

/** Also creates the labels that it is nested in. In the account of a team, the label is for the team. */
export async function createLabel(name: string, of: Account, colour?: string): Promise<KnownLabel> {
  const parentName = name.split('/').slice(0, -1).join('/');
  const parent = parentName ? (labelNamed(parentName, of) ?? (await createLabel(parentName, of, colour))) : undefined;

  const colours = Object.keys(COLOURS);
  return addLabel({
    keyword: newKeyword(name, of),
    name,
    colour: colour ?? parent?.colour ?? colours[labelsOfAccount(of).length % colours.length],
    sharedIn: of === own ? undefined : of,
  });
}

function updateLabel({ keyword, sharedIn }: KnownLabel, label: Label): Promise<void> {
  return sharedIn ? changeShared(sharedIn, { update: { [keyword]: label } }) : setEntry('labels', keyword, label);
}

/** The labels that are nested in a renamed one stay in it, unless their new name is taken. */
export async function changeLabel(label: KnownLabel, { name, colour }: Label): Promise<void> {
  const of = label.sharedIn ?? own;
  const nested = labelsOfAccount(of).filter((other) => isNestedIn(other, label));
  await updateLabel(label, { name, colour });

  for (const child of nested) {
    const newName = name + child.name.slice(label.name.length);
    if (!labelNamed(newName, of)) await updateLabel(child, { name: newName, colour: child.colour });
  }
}

/** The messages keep the keyword, so `addLabel` brings the label back on them. */
export const removeLabel = ({ keyword, sharedIn }: KnownLabel): Promise<void> =>
  sharedIn ? changeShared(sharedIn, { destroy: [keyword] }) : setEntry('labels', keyword, null);
