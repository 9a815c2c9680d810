// What the operators of a search mean, as conditions of RFC 8621 §4.4.1. They are Gmail's, and a few more.
import { hasConversations } from '../app/preferences';
import { inCategory } from '../jmap/categories';
import type { Filter } from '../jmap/types';
import { utcDate } from '../shared/days';
import { t } from '../shared/language';
import { CATEGORIES, hasCategories } from './categories';
import { labels } from './label-store';
import { byRole, folders } from './mailboxes';
import type { Account, Folder } from './state';

export interface Context {
  account: Account;
  /** The addresses that `me` stands for, the main one first. */
  me: string[];
  /** Sentences for the user about what was not understood. */
  hints: Set<string>;
}

interface Operator {
  /** `word` is the value without quotes. Returns nothing for a value that it does not take. */
  condition: (word: string, context: Context) => Filter | undefined;
  /** Text reaches the server as it was typed. Other values are put in lower case. */
  isText?: boolean;
  /** Says which values it takes. */
  help?: string;
}

export const join = (operator: 'AND' | 'OR', conditions: Filter[]): Filter =>
  conditions.length === 1 ? conditions[0] : { operator, conditions };
export const not = (...conditions: Filter[]): Filter => ({ operator: 'NOT', conditions });
const anyOf = (conditions: Filter[]): Filter => join('OR', conditions);

/** The condition of `in:anywhere`. */
export const ANYWHERE: Filter = {};

const BYTES: Record<string, number> = { '': 1, k: 1000, m: 1000 ** 2, g: 1000 ** 3 };
const HOURS: Record<string, number> = { h: 1, d: 24, w: 7 * 24, m: 30 * 24, y: 365 * 24 };
const DATES = [
  /^(?<year>\d{4})(?:[-/](?<month>\d\d?))?(?:[-/](?<day>\d\d?))?$/,
  /^(?<month>\d\d?)\/(?<day>\d\d?)\/(?<year>\d{4})$/,
  /^(?<day>\d\d?)\.(?<month>\d\d?)\.(?<year>\d{4})$/,
];
const ROLES = new Map(Object.entries({ spam: 'junk', bin: 'trash', draft: 'drafts' }));

const STATES = new Map<string, Filter>(
  Object.entries({
    unread: { notKeyword: '$seen' },
    read: { hasKeyword: '$seen' },
    flagged: { hasKeyword: '$flagged' },
    starred: { hasKeyword: '$flagged' },
    unstarred: { notKeyword: '$flagged' },
    answered: { hasKeyword: '$answered' },
    draft: { hasKeyword: '$draft' },
  }),
);

const files = (...endings: string[]): Filter[] => endings.map((ending) => ({ filename: `.${ending}` }));

const CONTENTS = new Map<string, Filter[]>(
  Object.entries({
    attachment: [{ hasAttachment: true }],
    pdf: files('pdf'),
    image: files('jpg', 'jpeg', 'png', 'gif', 'webp', 'heic'),
    document: [...files('doc', 'odt', 'rtf'), { body: 'docs.google.com/document' }],
    spreadsheet: [...files('xls', 'ods', 'csv'), { body: 'docs.google.com/spreadsheets' }],
    presentation: [...files('ppt', 'odp'), { body: 'docs.google.com/presentation' }],
    drive: [{ body: 'drive.google.com/' }, { body: 'docs.google.com/' }],
    youtube: [{ body: 'youtube.com/' }, { body: 'youtu.be/' }],
  }),
);

/** An age such as "7d", seconds since 1970, or the beginning of a year, month or day in the zone of the browser. */
function timeOf(word: string): number | undefined {
  const [, amount, unit] = word.match(/^(\d{1,4})([hdwmy])$/) ?? [];
  if (amount) return Date.now() - Number(amount) * HOURS[unit] * 3_600_000;
  if (/^\d{9,10}$/.test(word)) return Number(word) * 1000;

  const parts = DATES.map((pattern) => word.match(pattern)?.groups).find(Boolean);
  if (!parts) return undefined;

  // A day that does not exist, such as 31 February, ends up in another month.
  const month = Number(parts.month ?? 1) - 1;
  const date = new Date(Number(parts.year), month, Number(parts.day ?? 1));
  return date.getMonth() === month ? date.getTime() : undefined;
}

/** Gmail writes "My Family" and "My/Family" as my-family. */
const dashed = (name: string): string => name.toLowerCase().replaceAll('"', '').replace(/[\s/]/g, '-');

function inFolder(word: string, { account }: Context): Filter | undefined {
  const all = folders(account);
  const pathsOf = ({ path, shownPath }: Folder): string[] => [path.toLowerCase(), shownPath.toLowerCase()];
  const folder =
    all.find((other) => pathsOf(other).includes(word)) ??
    byRole(ROLES.get(word) ?? word, account) ??
    all.find((other) => [...pathsOf(other), other.name].map(dashed).includes(dashed(word)));
  if (folder) return { inMailbox: folder.id };

  // The server creates these folders when it first needs them. Until then nothing is in them.
  return ['snoozed', 'scheduled'].includes(word) ? not(ANYWHERE) : undefined;
}

/** A label belongs to the conversation, so it also finds the replies that have come since. */
export const labelFilter = (keyword: string): Filter =>
  hasConversations() ? { someInThreadHaveKeyword: keyword } : { hasKeyword: keyword };

/** In a shared mailbox, a private label and one of the team can have the same name. */
function withLabel(word: string, { account }: Context): Filter | undefined {
  const all = labels(account);
  let found = all.filter(({ name }) => name.toLowerCase() === word);
  if (!found.length) found = all.filter(({ keyword, name }) => keyword === word || dashed(name) === dashed(word));
  return found.length ? anyOf(found.map(({ keyword }) => labelFilter(keyword))) : undefined;
}

function placeCondition(word: string, context: Context): Filter | undefined {
  if (word === 'anywhere' || word === 'all') return ANYWHERE;
  return inFolder(word, context) ?? withLabel(word, context) ?? STATES.get(word);
}

/** Gmail's labels may be folders after an import. A keyword that another program has set has no name but itself. */
function labelCondition(word: string, context: Context): Filter | undefined {
  const label = withLabel(word, context);
  if (label) return label;

  const place = placeCondition(word, context);
  if (!/^[\w$.-]+$/.test(word)) return place;
  if (place) return anyOf([place, { hasKeyword: word }]);

  context.hints.add(t('You have no label “{name}”, so tags from other mail programs were searched.', { name: word }));
  return { hasKeyword: word };
}

/** An import from Gmail may have made a folder of a category. A tab of the inbox is also found by its English name. */
function categoryCondition(word: string, context: Context): Filter | undefined {
  const place = placeCondition(`category ${word}`, context) ?? placeCondition(word, context);
  const tab = hasCategories() && CATEGORIES.find(({ id, label }) => [id, label.toLowerCase()].includes(word));
  if (!tab) return place;
  return place ? anyOf([place, inCategory(tab.id)]) : inCategory(tab.id);
}

function contentCondition(word: string, { account }: Context): Filter | undefined {
  const labelled = anyOf(labels(account).map(({ keyword }) => labelFilter(keyword)));
  if (word === 'userlabels') return labelled;
  if (word === 'nouserlabels') return not(labelled);

  const conditions = CONTENTS.get(word.replace(/s$/, ''));
  return conditions && anyOf(conditions);
}

/** Text for the server, which looks for each word by itself unless they are in quotes. */
const phrase = (text: string): string => (/\s/.test(text) ? `"${text}"` : text);

/** A name with a capital letter is that of a header field, any other that of a condition. */
const inField = (name: string, text: string): Filter =>
  /^[A-Z]/.test(name) ? { header: [name, phrase(text)] } : { [name]: phrase(text) };

/**
 * The server finds parts of words, so ann@ is also in <joann@…>. Ruling that out takes three of the 32 words that a search
 * may have, and is thus done only for the main address.
 */
function isMe(name: string, [main, ...others]: string[]): Filter[] {
  const withoutBrackets = join('AND', [inField(name, main), not(inField(name, `${main}>`))]);
  return [inField(name, `<${main}>`), withoutBrackets, ...others.map((address) => inField(name, address))];
}

const text = (name: string): Operator => ({ isText: true, condition: (word) => inField(name, word) });

const address = (...names: string[]): Operator => ({
  isText: true,
  condition: (word, { me }) =>
    anyOf(names.flatMap((name) => (word.toLowerCase() === 'me' ? isMe(name, me) : [inField(name, word)]))),
});

const time = (property: 'before' | 'after'): Operator => ({
  help: t('Write a date such as 2026-12-31, or an age such as 2d, 3m or 1y.'),
  condition(word) {
    const at = timeOf(word);
    return at === undefined ? undefined : { [property]: utcDate(new Date(Math.max(at, 0))) };
  },
});

const size = (property: 'minSize' | 'maxSize'): Operator => ({
  help: t('Write a size such as 100k or 5M.'),
  condition(word) {
    const [, number, unit] = word.match(/^(\d{1,10}(?:\.\d+)?) ?([kmg]?)i?b?$/) ?? [];
    return number ? { [property]: Math.min(Math.round(Number(number) * BYTES[unit]), 2 ** 32 - 1) } : undefined;
  },
});

function headerCondition(word: string): Filter | undefined {
  const [, name, value] = word.match(/^([\w-]+)(?::\s*(.*))?$/) ?? [];
  if (!name) return undefined;
  return { header: value ? [name, phrase(value)] : [name] };
}

/** The values of the operators that take only certain words. */
export const VALUES = {
  is: [...STATES.keys(), 'snoozed', 'sent'],
  has: [...CONTENTS.keys(), 'userlabels', 'nouserlabels'],
};

export const oneOf = (words: string[]): string => t('Try one of these: {words}', { words: words.join(', ') });

const NO_FOLDER = t('No folder or label has this name.');

export const OPERATORS = new Map<string, Operator>(
  Object.entries({
    from: address('from'),
    to: address('to', 'cc'),
    cc: address('cc'),
    bcc: address('bcc'),
    deliveredto: address('Delivered-To', 'X-Original-To'),
    replyto: address('Reply-To'),
    subject: text('subject'),
    body: text('body'),
    filename: text('filename'),
    references: text('References'),
    rfc822msgid: text('Message-ID'),
    header: { isText: true, condition: headerCondition },
    list: { condition: (word) => anyOf([inField('List-Id', word.replace('@', '.')), inField('List-Post', word)]) },
    in: { condition: placeCondition, help: NO_FOLDER },
    label: { condition: labelCondition, help: NO_FOLDER },
    category: { condition: categoryCondition, help: NO_FOLDER },
    is: { condition: (word, context) => STATES.get(word) ?? placeCondition(word, context), help: oneOf(VALUES.is) },
    has: { condition: contentCondition, help: oneOf(VALUES.has) },
    before: time('before'),
    older: time('before'),
    older_than: time('before'),
    after: time('after'),
    newer: time('after'),
    newer_than: time('after'),
    size: size('minSize'),
    larger: size('minSize'),
    smaller: size('maxSize'),
  } satisfies Record<string, Operator>),
);
