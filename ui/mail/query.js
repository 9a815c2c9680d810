// Turns what is typed into the search field into a filter (RFC 8621 §4.4.1). What is not an operator is searched as text.
import { byRole, folders } from './state.js';

const TERM = /(-?)(?:(\w+):)?("[^"]*"?|[^\s()]+|[()])/g;
const UNITS = { '': 1, k: 1024, m: 1024 ** 2, g: 1024 ** 3 };
const MAX_DEPTH = 4;
const STATES = {
  unread: { notKeyword: '$seen' }, read: { hasKeyword: '$seen' }, flagged: { hasKeyword: '$flagged' }, starred: { hasKeyword: '$flagged' },
  answered: { hasKeyword: '$answered' }, draft: { hasKeyword: '$draft' },
};

/** The beginning of a year, month or day in the zone of the browser, or a time such as "7d" ago. @param {string} text */
function timeOf(text) {
  const [ago, date] = [text.match(/^(\d{1,3})([dwmy])$/), text.match(/^(\d{4})(?:[-/](\d\d?))?(?:[-/](\d\d?))?$/)];
  const time = ago ? new Date(Date.now() - Number(ago[1]) * { d: 1, w: 7, m: 30, y: 365 }[ago[2]] * 86_400_000)
    : date && new Date(Number(date[1]), Number(date[2] ?? 1) - 1, Number(date[3] ?? 1));
  return time && time.getFullYear() < 9999 && time.toISOString().replace(/\.\d+/, '');
}

/** @param {string} text  "500k", "2MB" */
function sizeOf(text) {
  const [, number, unit] = text.match(/^(\d{1,9}(?:\.\d+)?)([kmg]?)i?b?$/) ?? [];
  return number && Math.min(Math.round(Number(number) * UNITS[unit]), 2 ** 32 - 1);
}

const findFolder = (word) => folders().find(({ path }) => path.toLowerCase() === word) ?? byRole(word === 'spam' ? 'junk' : word)
  ?? folders().find(({ name }) => name.toLowerCase() === word);

/** The condition of a term; nothing if it has no operator that takes this value. @param {string} name @param {string} text */
function conditionOf(name, text) {
  const word = text.replaceAll('"', '').toLowerCase();
  const given = (property, value) => value && { [property]: value };
  if (['from', 'to', 'cc', 'bcc', 'subject', 'body', 'filename'].includes(name)) return { [name]: text };
  if (name === 'in') return word === 'anywhere' ? {} : given('inMailbox', findFolder(word)?.id);
  if (name === 'has') return given('hasAttachment', /^attachments?$/.test(word));
  if (name === 'is') return Object.hasOwn(STATES, word) && STATES[word];
  if (name === 'before' || name === 'after') return given(name, timeOf(word));
  return (name === 'larger' || name === 'smaller') && given(name === 'larger' ? 'minSize' : 'maxSize', sizeOf(word));
}

const join = (operator, conditions) => (conditions.length === 1 ? conditions[0] : { operator, conditions });

/** Terms up to a closing parenthesis. OR binds more tightly than the space between terms. @param {string[][]} terms */
function parseGroup(terms, depth) {
  const groups = /** @type {object[][]} */ ([]);
  let isAlternative = false;
  for (let term; (term = terms.shift()) && (term[0] !== ')' || !depth);) {
    const [whole, minus, name = '', value] = term;
    const text = value.replace(/^"[^"]*$/, '$&"');
    if (whole === 'OR') isAlternative = groups.length > 0;
    // An operator without a value is still being typed.
    if (/^(OR|-|\)|-?""?|-?\w+:"?)$/.test(whole) || (value === '(' && depth === MAX_DEPTH)) continue;
    const condition = value === '(' ? parseGroup(terms, depth + 1) : conditionOf(name.toLowerCase(), text) || { text: name ? `${name}:${text}` : text };
    if (!isAlternative) groups.unshift([]);
    groups[0].push(minus ? { operator: 'NOT', conditions: [condition] } : condition);
    isAlternative = false;
  }
  return join('AND', groups.reverse().map((alternatives) => join('OR', alternatives)));
}

/** `excluded` are the ids of Junk and Trash, unless the query names a folder. @param {string} query */
export function parseQuery(query) {
  const terms = [...query.matchAll(TERM)];
  const namesFolder = terms.some(([, minus, name, value]) => !minus && name?.toLowerCase() === 'in' && conditionOf('in', value));
  const excluded = namesFolder ? [] : ['junk', 'trash'].flatMap((role) => byRole(role)?.id ?? []);
  return { filter: join('AND', [parseGroup(terms, 0), ...(excluded.length ? [{ inMailboxOtherThan: excluded }] : [])]), excluded };
}
