// Lengths of time in the user's language.
import { locale } from '../shared/language';

const TIME_UNITS: Record<string, string> = { s: 'second', m: 'minute', h: 'hour', d: 'day' };

const inUnit = (amount: number, unit: string, unitDisplay: 'short' | 'long' = 'short'): string =>
  amount.toLocaleString(locale, { style: 'unit', unit, unitDisplay });

/** A measured time, in the largest suitable unit: 0.3 ms, 4 secs, 12 mins, 3 hrs, 5 days. */
export function duration(ms: number): string {
  const seconds = ms / 1000;
  if (seconds < 1) return inUnit(Number(ms.toFixed(ms < 10 ? 2 : 0)), 'millisecond');
  if (seconds < 90) return inUnit(Math.round(seconds), 'second');
  if (seconds < 5400) return inUnit(Math.round(seconds / 60), 'minute');
  if (seconds < 172_800) return inUnit(Math.round(seconds / 3600), 'hour');
  return inUnit(Math.round(seconds / 86_400), 'day');
}

/** A duration as the server writes it: "1h30m" is "1 hour 30 minutes". Other text stays as it is. */
export function period(text: string): string {
  if (!/^(\d+[smhd])+$/.test(text)) return text;

  const parts = [...text.matchAll(/(\d+)(\D)/g)];
  return parts.map(([, amount, unit]) => inUnit(Number(amount), TIME_UNITS[unit], 'long')).join(' ');
}
