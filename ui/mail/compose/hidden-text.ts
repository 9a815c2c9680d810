// A program can store a draft with text that the editor would not show. The user must see what they send.
import type { Element } from 'domhandler';
import { DomUtils, parseDocument } from 'htmlparser2';
import { serialize } from './markup';

/** Text below this size in pixels cannot be read. */
const MIN_FONT_SIZE = 6;
const USUAL_FONT_SIZE = 16;
const MIN_OPACITY = 0.3;

/** Properties that can move, cover or cut off text, and that the editor never writes. */
const CONCEALING =
  /^(visibility|content-visibility|position|overflow(-[xy])?|clip(-path)?|transform|scale|translate|filter|zoom|-webkit-text-fill-color)$/;

/** Whether a size is too small for reading, or a formula that could be. */
function isTiny(size: string): boolean {
  const [, number, unit] = size.match(/(?:^|\s)\+?([\d.]+)([a-z%]*)(?=$|[\s/])(?! [\d.])/) ?? [];
  const pixelsPerUnit = unit === '%' ? USUAL_FONT_SIZE / 100 : /^(px|pt)?$/.test(unit) ? 1 : USUAL_FONT_SIZE;
  return size.includes('(') || Number(number) * pixelsPerUnit < MIN_FONT_SIZE;
}

function conceals([property, value]: string[]): boolean {
  if (property === 'font-size' || property === 'font') return isTiny(value);
  if (property === 'opacity') return !(Number(value) >= MIN_OPACITY);
  if (property === 'color')
    return /^(transparent|(rgb|hsl)a?\(([^,]*,[^,]*,[^,]*,|.*\/)\s*0(\.0\d*)?\s*\))$/.test(value);
  if (/^(margin|text-indent)/.test(property)) return /-\d{3}/.test(value);
  return CONCEALING.test(property);
}

/** The property and the value of a declaration, in lower case and without `!important`. */
function partsOf(declaration: string): string[] {
  const [property, value = ''] = declaration.toLowerCase().replace(/!.*/, '').split(':');
  return [property.trim(), value.trim()];
}

const declarationsOf = ({ attribs }: Element): string[] => attribs.style?.split(';') ?? [];

function isUndisplayed(element: Element): boolean {
  const display = declarationsOf(element)
    .map(partsOf)
    .filter(([property]) => property === 'display');
  return 'hidden' in element.attribs || display.some(([, value]) => value === 'none');
}

/** Removes the elements that are not displayed, and the styles that hide the text of others. `html` has only inline styles. */
export function withoutHiddenText(html: string): string {
  const document = parseDocument(html);
  let isChanged = false;

  for (const element of DomUtils.findAll(() => true, document.children)) {
    const declarations = declarationsOf(element);
    const harmless = declarations.filter((declaration) => !conceals(partsOf(declaration)));

    if (isUndisplayed(element)) {
      DomUtils.removeElement(element);
      isChanged = true;
    } else if (harmless.length < declarations.length) {
      element.attribs.style = harmless.join(';');
      isChanged = true;
    }
  }
  return isChanged ? serialize(document.children) : html;
}
