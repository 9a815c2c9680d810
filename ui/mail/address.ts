// Addresses as people type and read them.
import type { Address } from '../jmap/types';
import { withoutControls } from '../shared/format';
import { t } from '../shared/language';

export const isValid = ({ email }: Address): boolean =>
  /^([^\s@<>(),;:"\\]+|"[^"]+")@[^\s@<>(),;:".]+(\.[^\s@<>(),;:".]+)*$/.test(email);

/** An address or a message id as it is sent: an international domain becomes "xn--…". */
export const withAsciiDomain = (email: string): string =>
  email.replace(/[^@]+$/, (domain) => (/[^ -~]/.test(domain) && URL.parse(`http://${domain}`)?.hostname) || domain);

/** The same for all spellings of an address. */
export const addressKey = (email: string): string => withAsciiDomain(email).toLowerCase();

/** As in a header, which `parseAddresses` reads again. */
export function written({ name, email }: Address): string {
  if (!name) return email;
  return `${/[,;<>"@]/.test(name) ? JSON.stringify(name) : name} <${email}>`;
}

export const nameOf = (address?: Address | null): string =>
  withoutControls(address?.name || address?.email || t('Unknown sender'));

export const inFull = (addresses?: Address[] | null): string =>
  withoutControls(addresses?.map(written).join(', ') ?? '');

/** The first of each address, unless it is among the `others`. */
export function distinct(list: Address[], others: Address[] = []): Address[] {
  const seen = new Set(others.map(({ email }) => addressKey(email)));
  return list.filter(({ email }) => !seen.has(addressKey(email)) && seen.add(addressKey(email)));
}

/** A list as people type it or copy it from a mail program or a spreadsheet. What is no address is kept, to be corrected. */
export function parseAddresses(text: string): Address[] {
  const list: Address[] = [];
  for (const [piece] of text.matchAll(/(?:"(?:\\.|[^"\\])*"|[^,;\n>])+>?/g)) {
    const words = piece.trim().replaceAll('mailto:', '');
    const [, name, email] = words.match(/^(.*)<(.*)>$/) ?? words.match(/^([^@]*)\s(\S+@\S+)$/) ?? [];

    if (email) {
      // Outlook does not quote "Frey, Tom <tom@…>".
      const surname = name.trim() && /^[^@]+$/.test(list.at(-1)?.email ?? '') ? `${list.pop()?.email}, ` : '';
      const unquoted = name
        .trim()
        .replace(/^"(.*)"$/, '$1')
        .replace(/\\(.)/g, '$1');
      list.push({ name: surname + unquoted || null, email: email.trim() });
    } else if (words) {
      const areAddresses = /^(\S+@\S+\s+)+\S+@\S+$/.test(words);
      list.push(...(areAddresses ? words.split(/\s+/) : [words]).map((word) => ({ name: null, email: word })));
    }
  }
  return list;
}
