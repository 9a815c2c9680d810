// What the palette offers: pages, and the shell commands that the user may run.
import { t } from '../shared/language';
import { type Description, routesOf } from '../shared/openapi';
import { can } from '../shared/session';
import type { PageEntry } from './pages';

const MAX_MATCHES = 9;

export interface Entry {
  name: string;
  /** That of a command comes from the server, in English. */
  summary: string;
  /** The path of a page; a command has none. */
  page?: string;
  /** The arguments that a command cannot do without. */
  needs: string[];
  isChange?: boolean;
}

export interface Match extends Entry {
  /** What was typed after its name. */
  rest: string;
}

export const entryOfPage = ({ id, name, topics }: PageEntry): Entry => ({
  name,
  summary: topics ?? t('Go to the page'),
  page: `/${id}`,
  needs: [],
});

const placeholderOf = (name: string): string => (name === 'password' ? '--password <password>' : `<${name}>`);

export function commandsOf(description: Description): Entry[] {
  const commands = new Map<string, Entry>();
  for (const { 'x-command': name, 'x-scope': scope, operationId, summary, method, fields } of routesOf(description)) {
    // A command has a second route below its tenant.
    if (!name || commands.has(name) || !can(scope) || operationId.endsWith('_in_tenant')) continue;

    const needs = fields.filter((field) => field.required).map((field) => placeholderOf(field.name));
    commands.set(name, { name, summary, needs, isChange: method !== 'GET' });
  }
  return [...commands.values()];
}

/** Japanese has no spaces, so the topics of a page are divided at its comma. */
const wordsOf = (text: string): string[] => text.toLowerCase().match(/[^\s、]+/g) ?? [];

/** As in the shell, `acc sus` is `account suspend`. */
function byName(entry: Entry, line: string): Match | null {
  const typed = wordsOf(line);
  const words = wordsOf(entry.name);
  if (!words.every((word, index) => word.startsWith(typed[index] ?? ''))) return null;

  const rest = words.reduce((text) => text.replace(/^\S*\s*/, ''), line.trim());
  return entry.page && rest ? null : { ...entry, rest };
}

/** Each typed word begins some word of its name or, for a page, of its topics. */
function byTopic(entry: Entry, line: string): Match | null {
  const words = wordsOf(entry.page ? `${entry.name} ${entry.summary}` : entry.name);
  return wordsOf(line).every((typed) => words.some((word) => word.startsWith(typed))) ? { ...entry, rest: '' } : null;
}

/** Those that begin with the line come first. */
export function matching(entries: Entry[], line: string): Match[] {
  const named = entries.flatMap((entry) => byName(entry, line) ?? []).sort((a, b) => a.rest.length - b.rest.length);
  const related = entries.flatMap((entry) => (byName(entry, line) ? [] : (byTopic(entry, line) ?? [])));
  return [...named, ...related].slice(0, MAX_MATCHES);
}
