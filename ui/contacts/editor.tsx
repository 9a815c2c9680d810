// The form of a contact. Its controls change one draft, which becomes a patch when it is saved.
import type { ComponentChildren } from 'preact';
import { useRef, useState } from 'preact/hooks';
import { upload } from '../jmap/client';
import { isValid } from '../mail/address';
import { asError, invalid } from '../shared/api';
import { ask } from '../shared/dialog';
import type { Field, Fields, Texts } from '../shared/form';
import { dateFormat } from '../shared/format';
import { Icon } from '../shared/icons';
import { locale, t } from '../shared/language';
import { Failure } from '../shared/parts';
import { focusOn, redraw, useRedraw } from '../shared/redraw';
import { attempt, toast } from '../shared/toast';
import { type Draft, draftOf, isBlank, type Line, newLine, patchOf } from './draft';
import { type Card, kindNames, nameOf } from './jscontact';
import { photoAddress, Picture, scaledPhoto } from './photo';
import { type AddressBook, bookOf, changeCards, readCard, writableBooks } from './store';

type Lines = 'emails' | 'phones' | 'addresses';

const LINES = {
  emails: { label: t('Email address'), add: t('Add email address'), kinds: ['other', 'private', 'work'] },
  phones: { label: t('Phone'), add: t('Add phone number'), kinds: ['mobile', 'private', 'work', 'fax', 'other'] },
  addresses: { label: t('Postal address'), add: t('Add postal address'), kinds: ['private', 'work', 'other'] },
};

const POSTAL = { postcode: t('Postcode'), locality: t('City'), region: t('State or region'), country: t('Country') };

/** `change` is a new photo, or null if the present one is removed. */
interface PhotoChoice {
  address?: string;
  change?: Blob | null;
}

const dataUrl = (blob: Blob): Promise<string> =>
  new Promise((resolve, reject) => {
    const reader = Object.assign(new FileReader(), { onload: () => resolve(reader.result as string), onerror: reject });
    reader.readAsDataURL(blob);
  });

function PhotoControl({ name, photo }: { name: string; photo: PhotoChoice }) {
  useRedraw();
  const input = useRef<HTMLInputElement>(null);
  const [error, setError] = useState<Error | null>(null);

  async function choose(file: File | null): Promise<void> {
    try {
      const change = file && (await scaledPhoto(file));
      Object.assign(photo, { change, address: change ? await dataUrl(change) : undefined });
      setError(null);
    } catch (problem) {
      setError(asError(problem));
    }
    redraw();
    focusOn('.contact-photo button');
  }

  function onChange({ currentTarget }: { currentTarget: HTMLInputElement }): void {
    if (currentTarget.files?.length) void choose(currentTarget.files[0]);
    currentTarget.value = '';
  }

  return (
    <>
      <div class="contact-photo">
        <Picture name={name} address={photo.address} />
        <button type="button" onClick={() => input.current?.click()}>
          {photo.address ? t('Change photo') : t('Add photo')}
        </button>
        {photo.address && (
          <button type="button" class="bare" onClick={() => choose(null)}>
            {t('Remove photo')}
          </button>
        )}
        <input ref={input} type="file" accept="image/*" hidden onChange={onChange} />
      </div>
      <Failure error={error} />
    </>
  );
}

/** The attributes of a control that edits a text in an object. */
const bound = <K extends string>(object: Partial<Record<K, string>>, key: K) => ({
  value: object[key] ?? '',
  autocomplete: 'off',
  onInput: ({ target }: Event): void => void (object[key] = (target as HTMLInputElement).value),
});

function LineControl({ property, line, id, remove }: { property: Lines; line: Line; id: string; remove: () => void }) {
  const { label, kinds } = LINES[property];
  const names: Record<string, string | undefined> = { ...kindNames(), label: line.label };
  const options = [...new Set([...(line.label ? ['label'] : []), ...kinds, line.kind])];

  // Not the type "email", with which the browser would refuse to save a card that has an odd address from elsewhere.
  const single = (
    <input
      id={id}
      aria-label={label}
      dir="ltr"
      inputmode={property === 'emails' ? 'email' : 'tel'}
      autocapitalize="none"
      spellcheck={false}
      {...bound(line.parts, 'value')}
    />
  );
  return (
    <div class="contact-line">
      {property === 'addresses' ? (
        <textarea
          id={id}
          rows={1}
          dir="auto"
          aria-label={t('Street')}
          placeholder={t('Street')}
          {...bound(line.parts, 'name')}
        />
      ) : (
        single
      )}
      <select aria-label={t('Kind')} {...bound(line, 'kind')}>
        {options.map((kind) => (
          <option value={kind}>{names[kind]}</option>
        ))}
      </select>
      <button type="button" class="bare icon" aria-label={t('Remove')} title={t('Remove')} onClick={remove}>
        <Icon name="close" />
      </button>
      {property === 'addresses' && (
        <div class="postal">
          {Object.entries(POSTAL).map(([part, name]) => (
            <input aria-label={name} placeholder={name} {...bound(line.parts, part)} />
          ))}
        </div>
      )}
    </div>
  );
}

function LinesControl({ draft, property }: { draft: Draft; property: Lines }) {
  useRedraw();
  const lines = draft[property];
  const idAt = (index: number): string => `field-${property}${index || ''}`;

  function add(): void {
    lines.push(newLine(LINES[property].kinds[0]));
    redraw();
    focusOn(`#${idAt(lines.length - 1)}`);
  }

  function remove(index: number): void {
    lines.splice(index, 1);
    redraw();
    focusOn(`#add-${property}`);
  }

  return (
    <>
      {lines.map((line, index) => (
        <LineControl key={line.id} property={property} line={line} id={idAt(index)} remove={() => remove(index)} />
      ))}
      <button type="button" class="bare add-line" id={`add-${property}`} onClick={add}>
        <Icon name="write" />
        {LINES[property].add}
      </button>
    </>
  );
}

/** Three controls in the order of the region, because a date field cannot do without the year. */
function BirthdayControl({ birthday }: Pick<Draft, 'birthday'>) {
  const monthName = (index: number): string =>
    dateFormat({ month: 'long', calendar: 'gregory' }).format(new Date(2000, index, 15));
  const controls: Record<string, ComponentChildren> = {
    day: (
      <input
        id="field-birthday"
        type="number"
        min={1}
        max={31}
        aria-label={t('Day')}
        placeholder={t('Day')}
        {...bound(birthday, 'day')}
      />
    ),
    month: (
      <select aria-label={t('Month')} {...bound(birthday, 'month')}>
        <option value="">{t('Month')}</option>
        {Array.from({ length: 12 }, (_, index) => (
          <option value={index + 1}>{monthName(index)}</option>
        ))}
      </select>
    ),
    year: (
      <input
        type="number"
        min={1}
        max={9999}
        aria-label={t('Year')}
        placeholder={t('Year')}
        {...bound(birthday, 'year')}
      />
    ),
  };
  return (
    <div class="contact-birthday">
      {new Intl.DateTimeFormat(locale).formatToParts().map(({ type }) => controls[type])}
    </div>
  );
}

function fieldsOf(draft: Draft, books: AddressBook[], book: string): Fields {
  const text = (name: 'given' | 'surname' | 'organization' | 'title' | 'note', label: string): Field => ({
    name,
    label,
    value: draft[name],
    isHalf: true,
    attributes: { required: false, dir: 'auto', autocapitalize: 'words', autofocus: name === 'given' },
    also: (value) => {
      draft[name] = name === 'note' ? String(value) : String(value).trim();
      return {};
    },
  });
  const lines = (name: Lines): Field => ({
    name,
    label: LINES[name].label,
    control: () => <LinesControl draft={draft} property={name} />,
  });

  return [
    text('given', t('First name')),
    text('surname', t('Last name')),
    text('organization', t('Organization')),
    text('title', t('Job title')),
    lines('emails'),
    lines('phones'),
    lines('addresses'),
    { name: 'birthday', label: t('Birthday'), control: () => <BirthdayControl birthday={draft.birthday} /> },
    { ...text('note', t('Note')), type: 'lines', isHalf: false, attributes: { required: false, rows: 2 } },
    books.length > 1 && {
      name: 'book',
      label: t('Address book'),
      value: book,
      options: books.map(({ id, name }) => [id, name]),
    },
  ];
}

/** Only what the user has changed must be right. */
function check(draft: Draft, before: Draft): void {
  const texts = [draft.given, draft.surname, draft.organization];
  if (!texts.some(Boolean) && [...draft.emails, ...draft.phones].every(({ parts }) => isBlank(parts)))
    throw invalid('given', t('Enter a name, an email address or a phone number.'));

  const known = before.emails.map(({ parts }) => parts.value);
  const wrong = draft.emails.findIndex(
    ({ parts }) =>
      !isBlank(parts) && !known.includes(parts.value) && !isValid({ name: null, email: parts.value.trim() }),
  );
  if (wrong >= 0)
    throw invalid(
      `emails${wrong || ''}`,
      t('“{email}” is not an email address.', { email: draft.emails[wrong].parts.value }),
    );

  const { day, month, year } = draft.birthday;
  if (isBlank(draft.birthday) || JSON.stringify(draft.birthday) === JSON.stringify(before.birthday)) return;
  const isDate =
    day && month && new Date(Number(year || 2000), Number(month) - 1, Number(day)).getDate() === Number(day);
  if (!isDate) throw invalid('birthday', t('A birthday needs a day and a month that exist. The year can be left out.'));
}

interface Options {
  /** For a new contact, in place of the default one. */
  book?: string;
  onAdded?: (id: string) => unknown;
}

/** Without a card it makes a new one. */
export async function editContact(card: Card | null, { book, onAdded }: Options = {}): Promise<void> {
  const books = await writableBooks();
  const shown: Card = card ?? { id: '' };
  const firstBook = (bookOf(shown, books) ?? books.find(({ id }) => id === book) ?? books[0]).id;
  const photo: PhotoChoice = { address: photoAddress(shown) };

  const draft = draftOf(shown);
  for (const property of ['emails', 'phones'] as const) {
    if (!draft[property].length) draft[property].push(newLine(LINES[property].kinds[0]));
  }

  async function submit({ book: chosen = firstBook }: Texts): Promise<void> {
    check(draft, draftOf(shown));
    const edit = { shown, draft, photo: photo.change && (await upload(photo.change)).blobId };
    const place = { addressBookIds: { [chosen]: true } };

    if (card) {
      const patch = { ...patchOf(await readCard(card.id), edit), ...(chosen !== firstBook && place) };
      if (Object.keys(patch).length) await changeCards({ update: { [card.id]: patch } });
      toast({ text: t('Contact saved.') });
    } else {
      const { created } = await changeCards({ create: { card: { ...patchOf(shown, edit), ...place } } });
      toast({ text: t('Contact added.') });
      attempt(() => onAdded?.(created.card.id));
    }
  }

  ask({
    title: card ? t('Edit contact') : t('New contact'),
    body: <PhotoControl name={card ? nameOf(card) : ''} photo={photo} />,
    fields: fieldsOf(draft, books, firstBook),
    action: t('Save'),
    submit,
  });
}
