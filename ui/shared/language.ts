// Texts in the user's language. A message is its English text in ICU's format, which `languages/*.json` translate.
// The catalogue is loaded before any module that imports this one runs, so another language takes a reload.
import { IntlMessageFormat } from 'intl-messageformat';
import { browserRegion, formatTag } from './regions';
import { local } from './slot';

/** The name of each language in itself, by its tag. The build takes them from the catalogues. */
declare const LANGUAGES: Record<string, string>;

/** The choice of language and region as the last page has seen it on the server. */
export interface Locale {
  language?: string | null;
  region?: string | null;
}

const KEY = 'locale';
const RIGHT_TO_LEFT = /^(ar|ckb|dv|fa|he|ps|sd|ug|ur|yi)\b/;

export const languages: Record<string, string> = { en: 'English', ...LANGUAGES };

/** The reference of the API is in English, like the description that it shows. */
const isTranslated = document.documentElement.hasAttribute('data-translated');

export const isConsole = document.documentElement.dataset.translated === 'console';

/** The console has the app's texts too, because it uses parts of the app. The app does not load the console's. */
const CATALOGUE_DIRECTORIES = isConsole ? ['languages', 'languages/console'] : ['languages'];

const chosen = JSON.parse(local.getItem(KEY) ?? '{}') as Locale;

function languageOf({ language }: Locale): string {
  const wanted = [language ?? '', ...navigator.languages].flatMap((tag) => [tag, tag.split('-')[0]]);
  return wanted.find((tag) => Object.hasOwn(languages, tag)) ?? 'en';
}

const regionOf = ({ region }: Locale): string => region || browserRegion();

async function readCatalogue(language: string): Promise<Record<string, string> | null> {
  if (language === 'en') return {};

  const parts = await Promise.all(
    CATALOGUE_DIRECTORIES.map(async (directory) => {
      const response = await fetch(new URL(`${directory}/${language}.json`, import.meta.url)).catch(() => null);
      return response?.ok ? response.json() : null;
    }),
  );
  if (parts.every(Boolean)) return Object.assign({}, ...parts);

  console.warn(`the texts in ${language} could not be loaded, so the page is in English`);
  return null;
}

const catalogue = await readCatalogue(isTranslated ? languageOf(chosen) : 'en');

export const language = isTranslated && catalogue ? languageOf(chosen) : 'en';
export const region = isTranslated ? regionOf(chosen) : 'GB';

/** The tag for formats of dates and numbers. Its region can be a stand-in for `region`. */
export const locale = formatTag(language, region);
export const isRightToLeft = RIGHT_TO_LEFT.test(language);

document.documentElement.lang = language;
document.documentElement.dir = isRightToLeft ? 'rtl' : 'ltr';

/** Notes the choice for the next page. Returns whether this page shows another. */
export function rememberLocale(choice: Locale): boolean {
  const isOther = languageOf(choice) !== languageOf(chosen) || regionOf(choice) !== regionOf(chosen);
  if (choice.language || choice.region)
    local.setItem(KEY, JSON.stringify({ language: choice.language, region: choice.region }));
  else local.removeItem(KEY);
  return isOther;
}

/** Keeps a name in another script from reordering the sentence around it. */
const isolated = (value: string | number): string | number =>
  isRightToLeft && typeof value === 'string' ? `\u2068${value}\u2069` : value;

const formats = new Map<string, IntlMessageFormat>();

/** The message must be a literal, so that `catalogues.mjs` finds it. What follows a "|" only tells equal words apart. */
export function t(message: string, values?: Record<string, string | number>): string {
  const text = catalogue?.[message] ?? message.split('|')[0];
  if (!values) return text;

  const format = formats.get(text) ?? new IntlMessageFormat(text, locale, undefined, { ignoreTag: true });
  formats.set(text, format);
  return String(
    format.format(Object.fromEntries(Object.entries(values).map(([name, value]) => [name, isolated(value)]))),
  );
}
