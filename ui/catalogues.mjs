// Checks the catalogues against the messages in the source: node catalogues.mjs
// With `--missing TAG` it prints instead what that language lacks, as a catalogue to be translated.
// @ts-check
import { readdirSync, readFileSync } from 'node:fs';
import { basename } from 'node:path';
import process from 'node:process';
import { parseArgs } from 'node:util';
import { IntlMessageFormat } from 'intl-messageformat';
import ts from 'typescript';

/** @typedef {Record<string, string>} Catalogue */
/** @typedef {ReturnType<IntlMessageFormat['getAst']>} Elements */

/** The console and the API reference are in English. */
const TRANSLATED = ['account', 'app', 'calendar', 'contacts', 'files', 'jmap', 'mail', 'settings', 'shared'];

/** @type {string[]} */
const problems = [];

/** @type {(path: string) => URL} */
const here = (path) => new URL(path, import.meta.url);

/**
 * The first argument of each call of `t` in a file.
 * @param {string} path
 * @returns {string[]}
 */
function messagesIn(path) {
  /** @type {string[]} */
  const found = [];

  /** @param {ts.Node} node */
  function visit(node) {
    if (ts.isCallExpression(node) && ts.isIdentifier(node.expression) && node.expression.text === 't') {
      const [message] = node.arguments;
      if (ts.isStringLiteralLike(message)) found.push(message.text);
      else problems.push(`${path}: ${node.getText()} has no literal as its message`);
    }
    ts.forEachChild(node, visit);
  }

  visit(ts.createSourceFile(path, readFileSync(here(path), 'utf8'), ts.ScriptTarget.Latest, true));
  return found;
}

/**
 * All elements of a message, also those within its plurals.
 * @param {Elements} elements
 * @returns {Elements}
 */
function flatten(elements) {
  return elements.flatMap((element) => {
    const options = 'options' in element ? Object.values(element.options) : [];
    return [element, ...options.flatMap(({ value }) => flatten(value))];
  });
}

/** @type {(text: string, tag: string) => Elements} */
const elementsOf = (text, tag) => flatten(new IntlMessageFormat(text, tag, undefined, { ignoreTag: true }).getAst());

/** Type 0 is plain text. @type {(elements: Elements) => string} */
const namesIn = (elements) =>
  [...new Set(elements.flatMap((element) => (element.type && 'value' in element ? element.value : [])))].sort().join();

/**
 * What is wrong with a translation, if anything.
 * @param {string} message
 * @param {string} text
 * @param {string} tag
 * @returns {string | undefined}
 */
function faultOf(message, text, tag) {
  if (!text.trim()) return 'is empty';

  const elements = elementsOf(text, tag);
  const names = namesIn(elementsOf(message.split('|')[0], 'en'));
  if (namesIn(elements) !== names) return `must use exactly the values {${names}}`;

  // French and Spanish have a form of their own for millions, for which `other` will do.
  const rules = new Intl.PluralRules(tag);
  const forms = new Set(Array.from({ length: 200 }, (_, count) => rules.select(count)));
  for (const element of elements) {
    const lacking = 'pluralType' in element && [...forms].find((form) => !element.options[form]);
    if (lacking) return `lacks the plural form "${lacking}"`;
  }
  return undefined;
}

/**
 * @param {string} tag
 * @param {Catalogue} catalogue
 * @param {Set<string>} messages
 */
function check(tag, catalogue, messages) {
  for (const message of messages) {
    if (!Object.hasOwn(catalogue, message)) problems.push(`${tag}: "${message}" is missing`);
  }

  for (const [message, text] of Object.entries(catalogue)) {
    try {
      const fault = messages.has(message) ? faultOf(message, text, tag) : 'is not used';
      if (fault) problems.push(`${tag}: "${message}" ${fault}`);
    } catch (error) {
      problems.push(`${tag}: "${message}" is not in ICU's format: ${error}`);
    }
  }
}

const sources = TRANSLATED.flatMap((directory) =>
  readdirSync(here(directory), { recursive: true }).map((name) => `${directory}/${name}`),
).filter((path) => /\.tsx?$/.test(path));
const messages = new Set(['@name', ...sources.sort().flatMap(messagesIn)]);

/** @type {Map<string, Catalogue>} */
const catalogues = new Map();
for (const file of readdirSync(here('languages'))) {
  catalogues.set(basename(file, '.json'), JSON.parse(readFileSync(here(`languages/${file}`), 'utf8')));
}

const { missing } = parseArgs({ options: { missing: { type: 'string' } } }).values;
if (missing) {
  const lacking = [...messages].filter((message) => !Object.hasOwn(catalogues.get(missing) ?? {}, message));
  console.log(JSON.stringify(Object.fromEntries(lacking.map((message) => [message, ''])), null, 2));
} else {
  catalogues.forEach((catalogue, tag) => check(tag, catalogue, messages));
  console.log(problems.join('\n') || `${messages.size} messages in ${catalogues.size} catalogues`);
  process.exitCode = problems.length ? 1 : 0;
}
