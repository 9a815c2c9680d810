// Contacts, groups and colleagues for the search that covers all pages.
import type { Found } from '../app/finder';
import { call } from '../jmap/client';
import { withQuery } from '../shared/api';
import { t } from '../shared/language';
import { type Card, emailsOf, nameOf, organizationOf } from './jscontact';
import { colleaguesWith, findCards, readColleagues, SUMMARY } from './store';

const MAX_FOUND = 6;

function found(card: Card, parameters: Record<string, string>): Found {
  if (card.kind === 'group')
    return {
      title: nameOf(card),
      detail: t('Group'),
      icon: 'people',
      href: withQuery('/contacts', { group: card.id }),
    };
  return {
    title: nameOf(card),
    detail: emailsOf(card)[0] ?? organizationOf(card),
    icon: 'person',
    href: withQuery('/contacts', { ...parameters, id: card.id }),
  };
}

export async function findContacts(text: string): Promise<Found[]> {
  const [cards, colleagues] = await Promise.all([
    findCards({ text }, MAX_FOUND, [...SUMMARY, 'kind']),
    call('Principal/query', { filter: colleaguesWith(text), limit: MAX_FOUND }).then(({ ids }) =>
      ids.length ? readColleagues(ids) : [],
    ),
  ]);

  const known = new Set(cards.flatMap(emailsOf).map((address) => address.toLowerCase()));
  const others = colleagues.filter((colleague) => !known.has(emailsOf(colleague)[0]));
  return [...cards.map((card) => found(card, {})), ...others.map((card) => found(card, { show: 'directory' }))].slice(
    0,
    MAX_FOUND,
  );
}
