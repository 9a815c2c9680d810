// Cleaned HTML for quoting in another message. Its style sheets would change the text around it, and many mail programs
// ignore them, so their rules move into the elements. Patterns are enough because `<` occurs only where a tag begins.
import { directionOf } from '../direction.js';
import { escape } from './markup.js';

/** @typedef {{ name: string, marks: string[] }} Compound  A tag name or "", and classes and ids with their "." and "#". */
/** @typedef {{ steps: (Compound | '>')[], specificity: number, declarations: string }} Rule */

/** Comparisons of an element with a selector. A message that needs more is quoted without the remaining styles. */
const MAX_COMPARISONS = 2_000_000;
/** Characters that the styles may add. */
const MAX_ADDED = 1_000_000;
const VOID = /^(br|col|hr|img|wbr)$/;
const STYLE_SHEET = /<style([^>]*)>([^<]*)<\/style>/g;
const COMPOUND = /^([a-z][a-z\d]*|\*)?((?:[.#][\w-]+)*)$/i;

/** Nothing for a selector with attributes, siblings or pseudo-classes. @param {string} selector @param {string} declarations @returns {Rule[]} */
function ruleOf(selector, declarations) {
  /** @type {Rule} */
  const rule = { steps: [], specificity: 0, declarations };
  for (const word of selector.replaceAll('>', ' > ').trim().split(/\s+/)) {
    const [compound, tag = '', rest = ''] = word.match(COMPOUND) ?? [];
    if (word !== '>' && !compound) return [];

    const name = tag.replace('*', '').toLowerCase();
    const marks = rest.match(/[.#][\w-]+/g) ?? [];
    rule.steps.push(word === '>' ? word : { name, marks });
    rule.specificity += (name ? 1 : 0) + marks.map((mark) => (mark[0] === '#' ? 10_000 : 100)).reduce((sum, weight) => sum + weight, 0);
  }
  return [rule];
}

/** The rules that hold on every screen, the weakest first. @param {string} markup @returns {Rule[]} */
function rulesOf(markup) {
  const rules = [];
  for (const [, attributes, sheet] of markup.matchAll(STYLE_SHEET)) {
    if (/ media="(?!(all|screen)")/i.test(attributes)) continue;

    let depth = 0;
    for (const [, before, declarations, brace] of sheet.matchAll(/([^{}]*)(?:\{([^{}]*)\}|([{}]))/g)) {
      if (brace) depth += brace === '{' ? 1 : -1;
      else if (!depth) rules.push(before.split(',').flatMap((selector) => ruleOf(selector, declarations)));
    }
  }
  return rules.flat().sort((a, b) => a.specificity - b.specificity);
}

/** @param {string} name @param {string} attributes @returns {Compound} */
function describe(name, attributes) {
  const classes = attributes.match(/ class="([^"]*)"/)?.[1].split(/\s+/) ?? [];
  const id = attributes.match(/ id="([^"]*)"/)?.[1];
  return { name, marks: [...classes.map((word) => `.${word}`), ...(id ? [`#${id}`] : [])] };
}

/** Gives elements the declarations of the rules that match them. */
class Inliner {
  comparisons = 0;
  added = 0;

  /** @param {string} markup */
  constructor(markup) {
    this.rules = rulesOf(markup);
  }

  /** Whether the steps up to `last` match the element at `depth` of the path. @param {Rule['steps']} steps @param {number} last @param {Compound[]} path @param {number} depth @returns {boolean} */
  matches(steps, last, path, depth) {
    const step = steps[last];
    const element = path[depth];
    if (!step || step === '>' || !element || ++this.comparisons > MAX_COMPARISONS) return false;
    if ((step.name && step.name !== element.name) || !step.marks.every((mark) => element.marks.includes(mark))) return false;

    if (last === 0) return true;
    if (steps[last - 1] === '>') return this.matches(steps, last - 2, path, depth - 1);
    return path.some((_, above) => above < depth && this.matches(steps, last - 1, path, above));
  }

  /** The attributes of the last element of the path. Its own style comes last, and so wins. @param {Compound[]} path @param {string} attributes */
  styled(path, attributes) {
    if (this.comparisons > MAX_COMPARISONS || this.added > MAX_ADDED) return attributes;

    const matching = this.rules.filter(({ steps }) => this.matches(steps, steps.length - 1, path, path.length - 1));
    const style = escape(matching.map(({ declarations }) => declarations).join(''));
    this.added += style.length;

    if (!style) return attributes;
    return attributes.includes(' style="') ? attributes.replace(' style="', (start) => start + style) : `${attributes} style="${style}"`;
  }
}

/** The attribute `dir` for a message whose `body` has none. @param {string} markup @param {string} content */
function directionAttribute(markup, content) {
  const stated = markup.match(/<html[^>]* dir="(\w+)"/)?.[1];
  const isStatedInside = / dir="|direction:/i.test(content);
  const direction = stated ?? (isStatedInside ? null : directionOf(content.replace(/<[^>]*>|&\w+;/g, '')));
  return direction?.toLowerCase() === 'rtl' ? ' dir="rtl"' : '';
}

/** @param {string} markup @returns {string} One `div` in place of `html` and `body`. */
export function quotable(markup) {
  const inliner = new Inliner(markup);
  const body = markup.match(/<body([^>]*)>/)?.[1].replace(/ bgcolor="[^"]*"/, '') ?? '';
  const path = [describe('html', ''), describe('body', body)];
  const outer = inliner.styled(path, body);

  const content = markup.replace(STYLE_SHEET, '').replace(/<(\/?)(\w+)([^>]*)>/g, (tag, slash, name, attributes) => {
    if (name === 'html' || name === 'body') return '';
    if (slash) {
      path.pop();
      return tag;
    }

    path.push(describe(name, attributes));
    const styled = inliner.styled(path, attributes);
    if (VOID.test(name)) path.pop();
    return `<${name}${styled}>`;
  });

  return `<div${outer}${body.includes(' dir="') ? '' : directionAttribute(markup, content)}>${content}</div>`;
}
