// Contacts from a message: its people, and attached cards.
import { announce } from '../jmap/push';
import type { Address } from '../jmap/types';
import { nameOf } from '../mail/address';
import { path, Problem, report } from '../shared/api';
import { t } from '../shared/language';
import { readAll } from '../shared/live';
import { ofUser } from '../shared/session';
import { toast } from '../shared/toast';
import { cardWith, changeCards, writableBooks } from './store';

export async function saveContact({ name, email }: Address): Promise<void> {
  const [known, [book]] = await Promise.all([cardWith(email), writableBooks()]);
  if (known) return toast({ text: t('{email} is in your contacts already.', { email }) });

  const card = {
    addressBookIds: { [book.id]: true },
    name: { full: name || email },
    emails: { mail: { address: email } },
  };
  const { created } = await changeCards({ create: { card } });

  async function undo(): Promise<void> {
    await changeCards({ destroy: [created.card.id] });
    toast({ text: t('Contact removed.') });
  }
  toast({ text: t('{name} saved as a contact.', { name: nameOf({ name, email }) }), undo });
}

/** Imports a vCard file into the default address book. */
export async function addCards(file: Blob): Promise<void> {
  const books = (await readAll<'collection_list'>(ofUser('/collections?kind=contacts'))).filter(
    ({ access }) => access === 'owner',
  );
  const book = books.find((candidate) => candidate.default) ?? books[0];
  if (!book) throw new Error(t('You have no address book.'));

  const { imported, already_there, refused, reasons } = await report<'collection_upload'>(
    ofUser(path`/collections/${book.id}/content`),
    file,
  );
  announce(['ContactCard']);

  if (refused)
    throw new Problem({
      status: 400,
      detail: t('Contacts added: {imported, number}. Not added: {refused, number}.', { imported, refused }),
      original: reasons[0],
    });
  if (imported)
    return toast({ text: t('{count, plural, one {# contact added.} other {# contacts added.}}', { count: imported }) });
  if (!already_there) throw new Error(t('The file has no contacts.'));
  toast({
    text: t(
      '{count, plural, =1 {This contact is in your contacts already.} other {These contacts are in your contacts already.}}',
      { count: already_there },
    ),
  });
}
