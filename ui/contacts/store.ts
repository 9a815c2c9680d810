// Reading and changing cards over JMAP (RFC 9610).
import { useLayoutEffect, useReducer } from 'preact/hooks';
import { call, limit, ref, request, set } from '../jmap/client';
import { announce, onChange } from '../jmap/push';
import type { Filter } from '../jmap/types';
import { Problem } from '../shared/api';
import { t } from '../shared/language';
import { chunks } from '../shared/lists';
import { serial } from '../shared/serial';
import { type Card, emailsOf } from './jscontact';

export interface AddressBook {
  id: string;
  name: string;
  isDefault: boolean;
  myRights: { mayWrite: boolean };
}

declare module '../jmap/types' {
  interface Results {
    'AddressBook/get': GetResult<AddressBook>;
    'ContactCard/get': GetResult<Card>;
  }
}

/** An import changes many cards a second; they cause one read in this time. */
const PAUSE_MS = 500;

/** What a line of a list needs. */
export const SUMMARY = ['uid', 'name', 'emails', 'phones', 'organizations', 'titles', 'media'];

export const NO_GROUPS: Filter = { operator: 'NOT', conditions: [{ kind: 'group' }] };

export const allOf = (...conditions: Filter[]): Filter => ({ operator: 'AND', conditions });

/** A number that grows when cards may have changed. */
export function useVersion(): number {
  const [version, count] = useReducer<number, void>((before) => before + 1, 0);

  useLayoutEffect(() => {
    const countThenPause = serial(() => {
      count();
      return new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
    });
    return onChange('ContactCard', countThenPause);
  }, []);
  return version;
}

/** The page does not wait for the push that follows. */
export const changeCards = (args: object): ReturnType<typeof set> =>
  set('ContactCard', args).finally(() => announce(['ContactCard']));

/** All that match, by name. The server gives only some thousands at once. */
export async function queryAll(type: 'ContactCard', filter: Filter): Promise<string[]> {
  const all: string[] = [];
  for (;;) {
    const { ids, total = 0 } = await call(
      `${type}/query`,
      { filter, position: all.length, calculateTotal: true },
      { isBackground: true },
    );
    all.push(...ids);
    if (!ids.length || all.length >= total) return [...new Set(all)];
  }
}

/** The first that match, by name. */
export async function findCards(filter: Filter, most: number, properties?: string[]): Promise<Card[]> {
  const [{ ids }, { list }] = await request(
    [
      ['ContactCard/query', { filter, limit: most }],
      ['ContactCard/get', { '#ids': ref(0, 'ContactCard/query', '/ids'), properties }],
    ],
    { isBackground: true },
  );
  return list.sort((a, b) => ids.indexOf(a.id) - ids.indexOf(b.id));
}

/** Any number of them, in the order of the ids. */
export async function readCards(ids: string[], properties: string[]): Promise<Card[]> {
  const found = new Map<string, Card>();
  for (const some of chunks(ids, limit('maxObjectsInGet'))) {
    const { list } = await call('ContactCard/get', { ids: some, properties }, { isBackground: true });
    for (const card of list) found.set(card.id, card);
  }
  return ids.flatMap((id) => found.get(id) ?? []);
}

export const gone = (): Problem => new Problem({ status: 404, detail: t('This contact no longer exists.') });

export async function readCard(id: string): Promise<Card> {
  const { list } = await call('ContactCard/get', { ids: [id] }, { isBackground: true });
  if (!list.length) throw gone();
  return list[0];
}

/** The server's filter also finds addresses that only contain it. */
export async function cardWith(email: string): Promise<Card | undefined> {
  const cards = await findCards(allOf(NO_GROUPS, { email }), 200);
  return cards.find((card) => emailsOf(card).some((address) => address.toLowerCase() === email.toLowerCase()));
}

/** The default one first. */
export async function writableBooks(): Promise<AddressBook[]> {
  const { list } = await call('AddressBook/get');
  const books = list
    .filter(({ myRights }) => myRights.mayWrite)
    .sort((a, b) => Number(b.isDefault) - Number(a.isDefault));
  if (!books.length) throw new Error(t('You have no address book.'));
  return books;
}

export const bookOf = (card: Card, books: AddressBook[]): AddressBook | undefined =>
  books.find(({ id }) => card.addressBookIds?.[id]);

export const mayChange = (card: Card, books: AddressBook[]): boolean => Boolean(bookOf(card, books)?.myRights.mayWrite);

/** The accounts of the tenant, in the shape of cards. */
export async function readColleagues(ids: string[]): Promise<Card[]> {
  const { list } = await call('Principal/get', { ids, properties: ['name', 'email'] }, { isBackground: true });
  return list.map(({ id, name, email }) => ({
    id,
    name: { full: name },
    emails: email ? { mail: { address: email } } : null,
  }));
}

/** People and groups, without rooms and resources. */
export const colleaguesWith = (text: string): Filter =>
  allOf({ operator: 'OR', conditions: [{ type: 'individual' }, { type: 'group' }] }, text ? { text } : {});

/** As many as the server gives at once. An organization may have a million people. */
export const MAX_COLLEAGUES = 5000;

export async function findColleagues(text: string): Promise<string[]> {
  const query = { filter: colleaguesWith(text), limit: MAX_COLLEAGUES };
  const { ids } = await call('Principal/query', query, { isBackground: true });
  return ids;
}

export async function colleagueWith(email: string): Promise<Card | undefined> {
  const { ids } = await call('Principal/query', { filter: { calendarAddress: `mailto:${email}` }, limit: 1 });
  return ids.length ? (await readColleagues(ids))[0] : undefined;
}
