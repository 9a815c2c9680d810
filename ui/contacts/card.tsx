// The card that opens at a click on a name.
import { call } from '../jmap/client';
import type { Address } from '../jmap/types';
import { isValid, nameOf as senderName } from '../mail/address';
import { Action } from '../shared/action';
import { useCurrent } from '../shared/current';
import { ask } from '../shared/dialog';
import { t } from '../shared/language';
import { loaded } from '../shared/parts';
import { Activity } from './activity';
import { Details, writeTo } from './details';
import { editContact } from './editor';
import { addressOf, type Card, emailsOf, nameOf, positionOf } from './jscontact';
import { Portrait } from './photo';
import { saveContact } from './save';
import { cardWith, colleagueWith, mayChange, useVersion } from './store';

interface Known {
  card: Card;
  as: 'contact' | 'colleague' | 'stranger';
  mayEdit: boolean;
}

async function lookUp({ name, email }: Address): Promise<Known> {
  const [contact, colleague, books] = await Promise.all([
    cardWith(email),
    colleagueWith(email),
    call('AddressBook/get'),
  ]);
  if (contact) return { card: contact, as: 'contact', mayEdit: mayChange(contact, books.list) };
  if (colleague && nameOf(colleague) !== email.toLowerCase())
    return { card: colleague, as: 'colleague', mayEdit: false };

  const card = { id: '', name: { full: name ?? undefined }, emails: { mail: { address: email } } };
  return { card, as: colleague ? 'colleague' : 'stranger', mayEdit: false };
}

function Person({ address }: { address: Address }) {
  const known = useCurrent(address.email, useVersion(), () => lookUp(address));
  const standing = {
    contact: t('In your contacts'),
    colleague: t('In your organisation'),
    stranger: t('Not in your contacts'),
  };

  /** The page behind the dialog follows the link. */
  function onClick({ target, ctrlKey, metaKey }: MouseEvent): void {
    if (!ctrlKey && !metaKey && (target as Element).closest('a[href^="/"]:not([download])')) ask(null);
  }

  const show = ({ card, as, mayEdit }: Known) => (
    <>
      <div class="contact-head">
        <Portrait card={card} />
        <div>
          {/* The title has the name as the message gives it, which anybody can choose. */}
          {nameOf(card) !== senderName(address) && (
            <p>
              <b>
                <bdi>{nameOf(card)}</bdi>
              </b>
            </p>
          )}
          <p>
            <bdi>{positionOf(card)}</bdi>
          </p>
          <p class="secondary">
            {as === 'contact' ? <a href={`/contacts?id=${card.id}`}>{standing[as]}</a> : standing[as]}
          </p>
        </div>
      </div>
      <div class="buttons">
        {isValid(address) && (
          <Action kind="primary" label={t('Write')} run={() => writeTo([addressOf(card, address.email)])} />
        )}
        {mayEdit && <Action label={t('Edit')} run={() => editContact(card)} />}
        {as !== 'contact' && isValid(address) && (
          <Action label={t('Save as contact')} run={() => saveContact(addressOf(card)).then(() => ask(null))} />
        )}
      </div>
      <Details card={card} />
      <Activity emails={[...new Set([address.email, ...emailsOf(card)])]} />
    </>
  );

  return (
    <div class="contact-card" tabindex={-1} autofocus onClick={onClick}>
      {loaded(known, show)}
    </div>
  );
}

export function showPerson(address: Address): void {
  // A message can name a group without any address, as in "undisclosed recipients".
  ask({ title: senderName(address), body: address.email && <Person address={address} />, action: t('Close') });
}
