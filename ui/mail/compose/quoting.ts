// Cleaned HTML for quoting in another message. Its style sheets would change the text around it, and many mail programs
// ignore them, so their rules move into the elements. Patterns are enough because `<` occurs only where a tag begins.
import { directionOf } from '../direction';
import { escape } from './markup';

/** A tag name or "", and classes and ids with their "." and "#". */
interface Compound {
  name: string;
  marks: string[];
}

interface Rule {
  steps: (Compound | '>')[];
  specificity: number;
  declarations: string;
}

/** Comparisons of an element with a selector. A message that needs more is quoted without the remaining styles. */
const MAX_COMPARISONS = 2_000_000;
/** Characters that the styles may add. */
const MAX_ADDED = 1_000_000;
const VOID = /^(br|col|hr|img|wbr)$/;
const STYLE_SHEET = /<style([^>]*)>([^<]*)<\/style>/g;
const COMPOUND = /^([a-z][a-z\d]*|\*)?((?:[.#][\w-]+)*)$/i;

/** Nothing for a selector with attributes, siblings or pseudo-classes. */
function ruleOf(selector: string, declarations: string): Rule[] {
  const rule: Rule = { steps: [], specificity: 0, declarations };
  for (const word of selector.replaceAll('>', ' > ').trim().split(/\s+/)) {
    const [compound, tag = '', rest = ''] = word.match(COMPOUND) ?? [];
    if (word !== '>' && !compound) return [];

    const name = tag.replace('*', '').toLowerCase();
    const marks: string[] = rest.match(/[.#][\w-]+/g) ?? [];
    rule.steps.push(word === '>' ? word : { name, marks });
    rule.specificity += marks.reduce((sum, mark) => sum + (mark[0] === '#' ? 10_000 : 100), name ? 1 : 0);
  }
  return [rule];
}

/** The rules that hold on every screen, the weakest first. */
function rulesOf(markup: string): Rule[] {
  const rules: Rule[][] = [];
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

function describe(name: string, attributes: string): Compound {
  const classes = attributes.match(/ class="([^"]*)"/)?.[1].split(/\s+/) ?? [];
  const id = attributes.match(/ id="([^"]*)"/)?.[1];
  return { name, marks: [...classes.map((word) => `.${word}`), ...(id ? [`#${id}`] : [])] };
}

/** Gives elements the declarations of the rules that match them. */
class Inliner {
  #comparisons = 0;
  #added = 0;

  constructor(readonly rules: Rule[]) {}

  /** Whether the steps up to `last` match the element at `depth` of the path. */
  #matches(steps: Rule['steps'], last: number, path: Compound[], depth: number): boolean {
    const step = steps[last];
    const element = path[depth];
    if (!step || step === '>' || !element || ++this.#comparisons > MAX_COMPARISONS) return false;
    if ((step.name && step.name !== element.name) || !step.marks.every((mark) => element.marks.includes(mark)))
      return false;

    if (last === 0) return true;
    if (steps[last - 1] === '>') return this.#matches(steps, last - 2, path, depth - 1);
    return path.some((_, above) => above < depth && this.#matches(steps, last - 1, path, above));
  }

  /** The attributes of the last element of the path. Its own style comes last, and so wins. */
  styled(path: Compound[], attributes: string): string {
    if (this.#comparisons > MAX_COMPARISONS || this.#added > MAX_ADDED) return attributes;

    const matching = this.rules.filter(({ steps }) => this.#matches(steps, steps.length - 1, path, path.length - 1));
    const style = escape(matching.map(({ declarations }) => declarations).join(''));
    this.#added += style.length;

    if (!style) return attributes;
    return attributes.includes(' style="')
      ? attributes.replace(' style="', (start) => start + style)
      : `${attributes} style="${style}"`;
  }
}

/** The attribute `dir` for a message whose `body` has none. */
function directionAttribute(markup: string, content: string): string {
  const stated = markup.match(/<html[^>]* dir="(\w+)"/)?.[1];
  const isStatedInside = / dir="|direction:/i.test(content);
  const direction = stated ?? (isStatedInside ? null : directionOf(content.replace(/<[^>]*>|&\w+;/g, '')));
  return direction?.toLowerCase() === 'rtl' ? ' dir="rtl"' : '';
}

/** One `div` in place of `html` and `body`. */
export function quotable(markup: string): string {
  const inliner = new Inliner(rulesOf(markup));
  const body = markup.match(/<body([^>]*)>/)?.[1].replace(/ bgcolor="[^"]*"/, '') ?? '';
  const path = [describe('html', ''), describe('body', body)];
  const outer = inliner.styled(path, body);

  const content = markup
    .replace(STYLE_SHEET, '')
    .replace(/<(\/?)(\w+)([^>]*)>/g, (tag, slash: string, name: string, attributes: string) => {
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
