// Checks the catalogues against the messages in the source: node catalogues.mjs
// With `--missing TAG` it prints instead what that language lacks, as a catalogue to be translated.
// With `--console` as well, that catalogue is the console's.
// @ts-check
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { basename } from 'node:path';
import process from 'node:process';
import { parseArgs } from 'node:util';
import { IntlMessageFormat } from 'intl-messageformat';
import ts from 'typescript';

/** @typedef {Record<string, string>} Catalogue */
/** @typedef {ReturnType<IntlMessageFormat['getAst']>} Elements */

/** The directories with the app's texts. The console has catalogues of its own, and the API reference is in English. */
const APP = ['account', 'app', 'calendar', 'contacts', 'files', 'jmap', 'mail', 'settings', 'shared'];

/** The attributes and properties whose values people read. */
const TEXT_NAMES = [
  'action',
  'alt',
  'aria-label',
  'detail',
  'done',
  'hint',
  'label',
  'summary',
  'text',
  'title',
  'what',
];

/** @type {string[]} */
const problems = [];

/** @type {(path: string) => URL} */
const here = (path) => new URL(path, import.meta.url);

/** @type {(path: string) => ts.SourceFile} */
const parse = (path) => ts.createSourceFile(path, readFileSync(here(path), 'utf8'), ts.ScriptTarget.Latest, true);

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

  visit(parse(path));
  return found;
}

/**
 * Whether a node is a text for people that does not go through `t`.
 * @param {ts.Node} node
 * @returns {boolean}
 */
function isUntranslated(node) {
  const { parent } = node;
  if (ts.isJsxText(node)) {
    const isCode = ts.isJsxElement(parent) && parent.openingElement.tagName.getText() === 'code';
    return !isCode && /[a-z]/i.test(node.text);
  }
  if (!ts.isStringLiteralLike(node) && !ts.isTemplateExpression(node)) return false;

  // The text may be one of the branches of a condition.
  let holder = parent;
  while (ts.isConditionalExpression(holder) || ts.isBinaryExpression(holder)) holder = holder.parent;
  if (ts.isJsxExpression(holder) && ts.isJsxAttribute(holder.parent)) holder = holder.parent;

  const name = ts.isJsxAttribute(holder) || ts.isPropertyAssignment(holder) ? holder.name.getText() : '';
  const isShown = ts.isJsxExpression(holder) || TEXT_NAMES.includes(name);
  const words = ts.isTemplateExpression(node) ? node.head.text : node.text;
  const isCommand = words.startsWith('angarium ');
  return isShown && !isCommand && /^[A-Z][a-z]|[a-z] [a-z]/.test(words);
}

/** @param {string} path */
function findUntranslated(path) {
  /** @param {ts.Node} node */
  function visit(node) {
    if (isUntranslated(node)) problems.push(`${path}: ${node.getText().trim()} does not go through t()`);
    ts.forEachChild(node, visit);
  }

  visit(parse(path));
}

/**
 * For each object in a file, the messages that are its keys, as in `facts({ [t('Size')]: … })`.
 * @param {string} path
 * @returns {string[][]}
 */
function keyGroupsIn(path) {
  /** @type {string[][]} */
  const groups = [];

  /** @type {(property: ts.ObjectLiteralElementLike) => string[]} */
  function messageOf({ name }) {
    const key = name && ts.isComputedPropertyName(name) ? name.expression : undefined;
    const message = key && ts.isCallExpression(key) ? key.arguments[0] : undefined;
    return message && ts.isStringLiteralLike(message) ? [message.text] : [];
  }

  /** @param {ts.Node} node */
  function visit(node) {
    if (ts.isObjectLiteralExpression(node)) groups.push(node.properties.flatMap(messageOf));
    ts.forEachChild(node, visit);
  }

  visit(parse(path));
  return groups;
}

/**
 * Two keys of an object need different translations, or the second would silently replace the first.
 * @param {string} path
 * @param {string[][]} groups
 */
function checkKeys(path, groups) {
  const catalogue = readCatalogue(path);
  for (const group of groups) {
    for (const [text, messages] of Map.groupBy(group, (message) => catalogue[message] ?? message)) {
      if (messages.length > 1) problems.push(`${path}: "${messages.join('" and "')}" must not both be "${text}"`);
    }
  }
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
 * @param {string} path
 * @param {Set<string>} messages
 */
function check(path, messages) {
  const tag = basename(path, '.json');
  const catalogue = readCatalogue(path);

  for (const message of messages) {
    if (!Object.hasOwn(catalogue, message)) problems.push(`${path}: "${message}" is missing`);
  }

  for (const [message, text] of Object.entries(catalogue)) {
    try {
      const fault = messages.has(message) ? faultOf(message, text, tag) : 'is not used';
      if (fault) problems.push(`${path}: "${message}" ${fault}`);
    } catch (error) {
      problems.push(`${path}: "${message}" is not in ICU's format: ${error}`);
    }
  }
}

/** @type {(directories: string[]) => string[]} */
const sourcesIn = (directories) =>
  directories
    .flatMap((directory) => readdirSync(here(directory), { recursive: true }).map((name) => `${directory}/${name}`))
    .filter((path) => /\.tsx?$/.test(path))
    .sort();

/** A file that does not exist yet is an empty catalogue. @type {(path: string) => Catalogue} */
const readCatalogue = (path) => (existsSync(here(path)) ? JSON.parse(readFileSync(here(path), 'utf8')) : {});

const consoleSources = sourcesIn(['console']);
const ofApp = { directory: 'languages', messages: new Set(['@name', ...sourcesIn(APP).flatMap(messagesIn)]) };
const ofConsole = { directory: 'languages/console', messages: new Set(consoleSources.flatMap(messagesIn)) };

const options = parseArgs({ options: { missing: { type: 'string' }, console: { type: 'boolean' } } }).values;
if (options.missing) {
  const { directory, messages } = options.console ? ofConsole : ofApp;
  const catalogue = readCatalogue(`${directory}/${options.missing}.json`);
  const lacking = [...messages].filter((message) => !Object.hasOwn(catalogue, message));
  console.log(JSON.stringify(Object.fromEntries(lacking.map((message) => [message, ''])), null, 2));
} else {
  // Each language of the app needs the console's catalogue too.
  const files = readdirSync(here('languages')).filter((name) => name.endsWith('.json'));
  for (const { directory, messages } of [ofApp, ofConsole]) {
    for (const file of files) check(`${directory}/${file}`, messages);
  }

  const keyGroups = consoleSources.flatMap(keyGroupsIn);
  for (const file of files) checkKeys(`${ofConsole.directory}/${file}`, keyGroups);
  consoleSources.forEach(findUntranslated);

  const counts = `${ofApp.messages.size} messages of the app and ${ofConsole.messages.size} of the console`;
  console.log(problems.join('\n') || `${counts} in ${files.length} languages`);
  process.exitCode = problems.length ? 1 : 0;
}
