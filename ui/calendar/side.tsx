// Beside the calendar: which calendars are shown, and whose busy times are laid over them.
import { useState } from 'preact/hooks';
import { isNotifying, setNotifying } from '../app/notifications';
import type { Address } from '../jmap/types';
import { isValid } from '../mail/address';
import { AddressField } from '../mail/compose/addresses';
import type { Row } from '../shared/api';
import { Icon } from '../shared/icons';
import { t } from '../shared/language';
import { select, setParameters } from '../shared/route';
import { attempt } from '../shared/toast';
import { COLLECTIONS } from './collections';
import { BIRTHDAYS, colleagueColour } from './entries';
import { type Collection, colourOf, nameOf } from './items';

export function Calendars({
  calendars,
  hidden,
  setHidden,
}: {
  calendars: Collection[];
  hidden: string[];
  setHidden: (ids: string[]) => void;
}) {
  const toggle = (id: string): void =>
    setHidden(hidden.includes(id) ? hidden.filter((other) => other !== id) : [...hidden, id]);

  return (
    <div role="group" aria-label={t('Shown calendars')}>
      <div class="heading">
        <h2>{t('Calendars')}</h2>
        <button
          class="bare icon"
          aria-label={t('Manage calendars')}
          title={t('Manage calendars')}
          onClick={() => select(COLLECTIONS)}
        >
          <Icon name="settings" />
        </button>
      </div>
      {calendars.map((calendar) => (
        <label key={calendar.id} class="shown" style={{ '--colour': colourOf(calendar) }}>
          <input type="checkbox" checked={!hidden.includes(calendar.id)} onChange={() => toggle(calendar.id)} />
          <bdi class="truncate">{nameOf(calendar)}</bdi>
          {calendar.problem && (
            <button
              class="bare icon"
              aria-label={t('This subscription has a problem')}
              title={t('This calendar could not be updated.')}
              onClick={() => select(COLLECTIONS)}
            >
              <Icon name="alert" />
            </button>
          )}
        </label>
      ))}
      <label class="shown" style={{ '--colour': BIRTHDAYS.colour }}>
        <input type="checkbox" checked={!hidden.includes(BIRTHDAYS.id)} onChange={() => toggle(BIRTHDAYS.id)} />
        {t('Birthdays')}
      </label>
    </div>
  );
}

export function Colleagues({ addresses, times }: { addresses: string[]; times: Row<'event_busy'>[] }) {
  const [text, setText] = useState('');
  const show = (list: string[]): void => setParameters({ with: [...new Set(list)].join(' ') });

  // What is no address stays in the field, to be corrected.
  function onChange(added: Address[], typed: string): void {
    setText(
      typed ||
        added
          .filter((address) => !isValid(address))
          .map(({ email }) => email)
          .join(' '),
    );
    if (added.length) show([...addresses, ...added.filter(isValid).map(({ email }) => email.toLowerCase())]);
  }

  return (
    <div>
      <div class="people-field">
        <AddressField id="colleague" label={t('Meet with')} list={[]} text={text} onChange={onChange} />
      </div>
      <ul>
        {addresses.map((address, index) => (
          <li key={address} class="shown" style={{ '--colour': colleagueColour(index) }}>
            <i class="calendar-dot" />
            <div class="truncate">
              <bdi>{address}</bdi>
              {times[index]?.known === false && <p class="muted">{t('Availability unknown')}</p>}
            </div>
            <button
              class="bare icon"
              aria-label={t('Remove {name}', { name: address })}
              onClick={() => show(addresses.filter((other) => other !== address))}
            >
              <Icon name="close" />
            </button>
          </li>
        ))}
      </ul>
    </div>
  );
}

/** A browser asks for the permission only after a click. */
export function ReminderPermission() {
  if (isNotifying() || (globalThis.Notification?.permission ?? 'denied') === 'denied') return null;

  return (
    <button class="bare" onClick={() => attempt(() => setNotifying(true))}>
      {t('Show reminders as notifications')}
    </button>
  );
}
