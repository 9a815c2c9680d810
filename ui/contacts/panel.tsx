// The side panel of a contact or a colleague.
import { useLayoutEffect } from 'preact/hooks';
import { useKeys } from '../app/keys';
import { isValid } from '../mail/address';
import { Action } from '../shared/action';
import { get, path } from '../shared/api';
import { useCurrent } from '../shared/current';
import { ask } from '../shared/dialog';
import { Icon } from '../shared/icons';
import { t } from '../shared/language';
import { loaded, Panel } from '../shared/parts';
import { select, setParameters } from '../shared/route';
import { ofUser } from '../shared/session';
import { attempt, toast } from '../shared/toast';
import { Activity } from './activity';
import { Details, writeTo } from './details';
import { editContact } from './editor';
import { chooseGroup, isMember, leave, removeMembers } from './groups';
import { addressOf, type Card, emailsOf, nameOf, positionOf } from './jscontact';
import { Portrait } from './photo';
import { saveContact } from './save';
import {
  type AddressBook,
  allOf,
  bookOf,
  changeCards,
  findCards,
  gone,
  mayChange,
  NO_GROUPS,
  readCard,
  readColleagues,
  useVersion,
} from './store';

interface Surroundings {
  books: AddressBook[];
  groups: Card[];
}

/** Version 1.0 had the ids of the REST API in its links. That API does not tell the UID, so the card is found by its content. */
async function readByOldId(id: string): Promise<Card> {
  const { name, emails } = await get<'contact_show'>(ofUser(path`/contacts/${id}`));
  const cards = await findCards(allOf(NO_GROUPS, { text: name }), 200);
  const isSame = (card: Card): boolean => emailsOf(card).toSorted().join() === (emails ?? []).toSorted().join();

  const card = cards.find((candidate) => nameOf(candidate) === name && isSame(candidate));
  if (!card) throw gone();
  return card;
}

async function read(id: string, isColleague: boolean): Promise<Card> {
  if (!isColleague) return id.includes('-') ? readByOldId(id) : readCard(id);

  const [colleague] = await readColleagues([id]);
  if (!colleague) throw gone();
  return colleague;
}

/** A question instead of undo: a card that is made again would lack the lines that JMAP does not show. */
function askToDelete(card: Card, groups: Card[]): void {
  async function submit(): Promise<void> {
    await changeCards({ destroy: [card.id] });
    select(null);
    toast({ text: t('Contact deleted.') });
    for (const group of groups) attempt(() => removeMembers(group, [card]));
  }
  ask({
    title: t('Delete “{name}”?', { name: nameOf(card) }),
    text: t('This cannot be undone.'),
    action: t('Delete'),
    isDangerous: true,
    submit,
  });
}

function Groups({ card, books, groups }: Surroundings & { card: Card }) {
  const chip = (group: Card) => (
    <li key={group.id} class="contact-group">
      <a class="truncate" dir="auto" href={`/contacts?group=${group.id}`}>
        {nameOf(group)}
      </a>
      {mayChange(group, books) && (
        <button
          class="bare icon"
          aria-label={t('Remove from “{group}”', { group: nameOf(group) })}
          onClick={() => attempt(() => leave(group, card))}
        >
          <Icon name="close" size={12} />
        </button>
      )}
    </li>
  );

  return (
    <ul class="contact-groups" aria-label={t('Groups')}>
      {groups.filter((group) => isMember(group, card)).map(chip)}
      <li key="">
        <button
          class="bare"
          aria-haspopup="dialog"
          onClick={({ currentTarget }) => chooseGroup(currentTarget, [card], groups, books)}
        >
          <Icon name="write" />
          {t('Add to group')}
        </button>
      </li>
    </ul>
  );
}

function Contact({ card, isColleague, books, groups }: Surroundings & { card: Card; isColleague: boolean }) {
  const address = addressOf(card);
  const book = bookOf(card, books);
  const mayEdit = mayChange(card, books);
  const write = (): Promise<void> => writeTo([address]);
  const remove = (): void =>
    askToDelete(
      card,
      groups.filter((group) => mayChange(group, books) && isMember(group, card)),
    );

  useKeys(t('Contacts'), {
    e: mayEdit && [t('Edit'), () => attempt(() => editContact(card))],
    '#': mayEdit && [t('Delete'), remove],
  });

  return (
    <>
      <div class="contact-head">
        <Portrait card={card} />
        <div>
          <p>
            <bdi>{positionOf(card)}</bdi>
          </p>
          <p class="secondary">
            <bdi>{isColleague ? t('In your organisation') : books.length > 1 && book?.name}</bdi>
          </p>
        </div>
      </div>
      <div class="buttons">
        {isValid(address) && <Action label={t('Write')} run={write} />}
        {isColleague && <Action label={t('Save as contact')} run={() => saveContact(address)} />}
        {mayEdit && <Action label={t('Edit')} run={() => editContact(card)} />}
        {mayEdit && (
          <button class="bare danger" onClick={remove}>
            {t('Delete')}
          </button>
        )}
      </div>
      <Details card={card} />
      {!isColleague && <Groups card={card} books={books} groups={groups} />}
      {emailsOf(card).length > 0 && <Activity emails={emailsOf(card)} />}
    </>
  );
}

export function ContactPanel({
  id,
  isColleague,
  ...surroundings
}: Surroundings & { id: string; isColleague: boolean }) {
  const contact = useCurrent(id, useVersion(), () => read(id, isColleague));
  const card = contact.data;
  useLayoutEffect(() => {
    if (card && card.id !== id) setParameters({ id: card.id });
  }, [card]);

  return (
    <Panel title={card ? nameOf(card) : t('Contact')}>
      {loaded(contact, (shown) => (
        <Contact key={id} card={shown} isColleague={isColleague} {...surroundings} />
      ))}
    </Panel>
  );
}
