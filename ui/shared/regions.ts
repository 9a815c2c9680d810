// What a region decides, whichever language the texts are in: the order of a date, the clock and the week.

/** Not every browser has these methods. */
type KnowingLocale = Intl.Locale & {
  getHourCycles?: () => Intl.LocaleHourCycleKey[];
  getWeekInfo?: () => { firstDay: number; weekend: number[] };
};

/** Days of the week, where 0 is Sunday. */
export interface Week {
  firstDay: number;
  weekend: number[];
}

/** The regions whose English has the month before the day. Reminder mail has the same list. */
const MONTH_FIRST = 'AS CA GU MH MP PH PR UM US VI';

// From Unicode's CLDR, for browsers that cannot tell the week of a region.
const FROM_SUNDAY =
  'AG AS BD BR BS BT BW BZ CA CO DM DO ET GT GU HK HN ID IL IN IS JM JP KE KH KR LA MH MM MO MT MX MZ NI NP PA PE PH PK PR PT PY SA SG SV TH TT TW UM US VE VI WS YE ZA ZW';
const FROM_SATURDAY = 'AF BH DJ DZ EG IQ IR JO KW LY OM QA SD SY';
const FRIDAY_OFF = 'BH DZ EG IL IQ JO KW LY OM QA SA SD SY YE';

/** Codes that have a name, but stand for a union, a test or an unknown place. */
const NO_PLACES = 'EU EZ QO UN XA XB ZZ';

const isAmong = (regions: string, region: string): boolean => regions.split(' ').includes(region);

/** The region of the browser's first language. A language without one, such as "it", stands for its usual region. */
export function browserRegion(): string {
  const locales = navigator.languages.flatMap(parsed);
  const named = locales.find(({ language, region }) => region && language === locales[0].language);
  return named?.region ?? locales[0]?.maximize().region ?? 'US';
}

/** Browsers pass on tags that are not valid, such as "en-US@posix". */
function parsed(tag: string): Intl.Locale[] {
  try {
    return [new Intl.Locale(tag)];
  } catch {
    return [];
  }
}

const formatOf = (tag: string): Intl.ResolvedDateTimeFormatOptions =>
  new Intl.DateTimeFormat(tag, { hour: 'numeric' }).resolvedOptions();

function hasTwelveHours(language: string, region: string): boolean {
  const locale: KnowingLocale = new Intl.Locale(language, { region });
  const [cycle] = locale.getHourCycles?.() ?? [];
  if (cycle) return cycle === 'h11' || cycle === 'h12';

  const isKnownPair = formatOf(locale.baseName).locale === locale.baseName;
  const source = isKnownPair ? locale : new Intl.Locale('und', { region }).maximize();
  return formatOf(source.baseName).hour12 === true;
}

/**
 * The tag that formats a language as a region does. Browsers know only some pairs, and ignore the region of the others:
 * "en-BR" alone would give American dates and hours.
 */
export function formatTag(language: string, region: string): string {
  let tag = `${language}-${region}`;
  const isUnknownEnglish = language === 'en' && formatOf(tag).locale !== tag;
  if (isUnknownEnglish && !isAmong(MONTH_FIRST, region)) tag = 'en-GB';

  const isTwelve = hasTwelveHours(language, region);
  return formatOf(tag).hour12 === isTwelve ? tag : `${tag}-u-hc-${isTwelve ? 'h12' : 'h23'}`;
}

export function weekOf(region: string): Week {
  const locale: KnowingLocale = new Intl.Locale('und', { region });
  const week = locale.getWeekInfo?.();
  if (week) return { firstDay: week.firstDay % 7, weekend: week.weekend.map((day) => day % 7) };

  const weekend = isAmong(FRIDAY_OFF, region) ? [5, 6] : [6, 0];
  if (isAmong(FROM_SATURDAY, region)) return { firstDay: 6, weekend };
  return { firstDay: isAmong(FROM_SUNDAY, region) ? 0 : 1, weekend };
}

/** The code and the name of each region that the browser knows, in the order of the names. */
export function allRegions(locale: string): [string, string][] {
  const names = new Intl.DisplayNames(locale, { type: 'region', fallback: 'none' });
  const letters = [...'ABCDEFGHIJKLMNOPQRSTUVWXYZ'];

  const regions: [string, string][] = [];
  for (const code of letters.flatMap((first) => letters.map((second) => first + second))) {
    const name = names.of(code);
    // A former code, such as "DD", has the name of the region that replaces it.
    const isCurrent = new Intl.Locale(`und-${code}`).region === code;
    if (name && isCurrent && !isAmong(NO_PLACES, code)) regions.push([code, name]);
  }

  const { compare } = new Intl.Collator(locale);
  return regions.sort((a, b) => compare(a[1], b[1]));
}
