// Turns what is typed into the search field into a filter (RFC 8621 §4.4.1). What is not an operator is searched as text.
import { preferences } from '../app/preferences';
import type { Filter } from '../jmap/types';
import { byRole, folders } from './mailboxes';
import { account, type Account, type Folder } from './state';

const TERM = /(-?)(?:(\w+):)?("[^"]*"?|[^\s()]+|[()])/g;
const BYTES: Record<string, number> = { '': 1, k: 1000, m: 1000 ** 2, g: 1000 ** 3 };
const DAYS: Record<string, number> = { d: 1, w: 7, m: 30, y: 365 };
const MAX_DEPTH = 4;

const STATES = new Map<string, Filter>(
  Object.entries({
    unread: { notKeyword: '$seen' },
    read: { hasKeyword: '$seen' },
    flagged: { hasKeyword: '$flagged' },
    starred: { hasKeyword: '$flagged' },
    answered: { hasKeyword: '$answered' },
    draft: { hasKeyword: '$draft' },
  }),
);

/** An operator with its value, as it is typed. */
export const term = (name: string, value: string): string =>
  `${name}:${/[\s()]/.test(value) ? `"${value.replaceAll('"', '')}"` : value}`;

/** The beginning of a year, month or day in the zone of the browser, or a time such as "7d" ago. */
function timeOf(text: string): string | undefined {
  const [, amount, unit] = text.match(/^(\d{1,3})([dwmy])$/) ?? [];
  const [, year, month = 1, day = 1] = text.match(/^(\d{4})(?:[-/](\d\d?))?(?:[-/](\d\d?))?$/) ?? [];
  if (!amount && !year) return undefined;

  const time = amount
    ? new Date(Date.now() - Number(amount) * DAYS[unit] * 86_400_000)
    : new Date(Number(year), Number(month) - 1, Number(day));
  return time.getFullYear() < 9999 ? time.toISOString().replace(/\.\d+/, '') : undefined;
}

/** "500k", "2MB" */
function sizeOf(text: string): number {
  const [, number, unit] = text.match(/^(\d{1,9}(?:\.\d+)?)([kmg]?)i?b?$/) ?? [];
  return number ? Math.min(Math.round(Number(number) * BYTES[unit]), 2 ** 32 - 1) : 0;
}

function findFolder(word: string, of: Account): Folder | undefined {
  const named = (...keys: ('path' | 'shownPath' | 'name')[]) =>
    folders(of).find((folder) => keys.some((key) => folder[key].toLowerCase() === word));
  return named('path', 'shownPath') ?? byRole(word === 'spam' ? 'junk' : word, of) ?? named('name');
}

/** The keyword of a label. One that another program has set has no other name. */
function findLabel(word: string): string | undefined {
  const known = Object.entries(preferences.labels ?? {}).find(
    ([, { name }]) => name.replaceAll('"', '').toLowerCase() === word,
  );
  return known?.[0] ?? (/^[\w$.-]+$/.test(word) ? word : undefined);
}

/** The condition of a term; nothing if it has no operator that takes this value. */
function conditionOf(name: string, text: string, of: Account): Filter | undefined {
  const word = text.replaceAll('"', '').toLowerCase();
  const given = (property: string, value: unknown): Filter | undefined => (value ? { [property]: value } : undefined);

  switch (name) {
    case 'from':
    case 'to':
    case 'cc':
    case 'bcc':
    case 'subject':
    case 'body':
    case 'filename':
      return { [name]: text };
    case 'list':
      return { header: ['List-Id', word] };
    case 'references':
      return { header: ['References', text] };
    case 'in':
      return word === 'anywhere' ? {} : given('inMailbox', findFolder(word, of)?.id);
    case 'label':
      return given('hasKeyword', findLabel(word));
    case 'has':
      return given('hasAttachment', /^attachments?$/.test(word));
    case 'is':
      return STATES.get(word);
    case 'before':
    case 'after':
      return given(name, timeOf(word));
    case 'larger':
      return given('minSize', sizeOf(word));
    case 'smaller':
      return given('maxSize', sizeOf(word));
  }
}

const join = (operator: string, conditions: Filter[]): Filter =>
  conditions.length === 1 ? conditions[0] : { operator, conditions };

/** Takes terms up to a closing parenthesis. OR binds more tightly than the space between terms. */
function parseGroup(terms: string[][], depth: number, of: Account): Filter {
  const groups: Filter[][] = [];
  let isAlternative = false;

  for (let next = terms.shift(); next && (next[0] !== ')' || !depth); next = terms.shift()) {
    const [whole, minus, name = '', value] = next;
    if (whole === 'OR') isAlternative = groups.length > 0;

    // An operator without a value is still being typed.
    if (/^(OR|-|\)|-?""?|-?\w+:"?)$/.test(whole) || (value === '(' && depth === MAX_DEPTH)) continue;

    const text = value.replace(/^"[^"]*$/, '$&"');
    const condition =
      value === '('
        ? parseGroup(terms, depth + 1, of)
        : (conditionOf(name.toLowerCase(), text, of) ?? { text: name ? `${name}:${text}` : text });
    if (!isAlternative) groups.unshift([]);
    groups[0].push(minus ? { operator: 'NOT', conditions: [condition] } : condition);
    isAlternative = false;
  }
  return join(
    'AND',
    groups.reverse().map((alternatives) => join('OR', alternatives)),
  );
}

/** Only what the text says. */
export const filterOf = (query: string, of = account): Filter => parseGroup([...query.matchAll(TERM)], 0, of);

/** `excluded` are the ids of Junk and Trash, unless the query names a folder. */
export function parseQuery(query: string, of = account): { filter: Filter; excluded: string[] } {
  const namesFolder = [...query.matchAll(TERM)].some(
    ([, minus, name, value]) => !minus && name?.toLowerCase() === 'in' && conditionOf('in', value, of),
  );
  const excluded = namesFolder ? [] : ['junk', 'trash'].flatMap((role) => byRole(role, of)?.id ?? []);
  return {
    filter: join('AND', [filterOf(query, of), ...(excluded.length ? [{ inMailboxOtherThan: excluded }] : [])]),
    excluded,
  };
}
