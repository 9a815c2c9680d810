// A card as the form shows it, and the patch that says what the user has changed. What the form lacks is never written.
import { pointer } from '../jmap/client';
import type { Patch } from '../jmap/types';
import {
  birthdayOf,
  birthEntry,
  type Card,
  type Component,
  componentsOf,
  type Entries,
  entriesOf,
  kindOf,
  numberOf,
  organizationOf,
  partOf,
  photoEntries,
  type Postal,
  textOf,
  titleEntry,
  type Typed,
} from './jscontact';

/** The server's order. With another one, it would have to store the list a second time. */
const NAME_PARTS = ['title', 'given', 'given2', 'surname', 'credential'];
const POSTAL_PARTS = ['postOfficeBox', 'apartment', 'name', 'locality', 'region', 'postcode', 'country'];

export type Parts = Record<string, string>;

/** An email address or a number has the one part `value`. */
export interface Line {
  id: string;
  kind: string;
  label?: string;
  parts: Parts;
}

export interface Draft {
  given: string;
  surname: string;
  organization: string;
  title: string;
  note: string;
  emails: Line[];
  phones: Line[];
  addresses: Line[];
  birthday: { day: string; month: string; year: string };
}

const newId = (): string => `n${crypto.getRandomValues(new Uint32Array(1))[0].toString(36)}`;

export const newLine = (kind: string, parts: Parts = {}): Line => ({ id: newId(), kind, parts });

const linesOf = <T extends Typed>(entries: Entries<T> | undefined, partsOf: (entry: T) => Parts): Line[] =>
  entriesOf(entries).map(([id, entry]) => ({
    id,
    kind: kindOf(entry),
    label: textOf(entry.label),
    parts: partsOf(entry),
  }));

function postalParts(address: Postal): Parts {
  const components = componentsOf(address);
  if (!components.length) return { name: textOf(address.full) };
  return Object.fromEntries(POSTAL_PARTS.map((kind) => [kind, partOf(components, kind)]));
}

/** A card that was saved from a message has only a full name. */
function nameParts(card: Card): Pick<Draft, 'given' | 'surname'> {
  const components = componentsOf(card.name);
  if (components.length) return { given: partOf(components, 'given'), surname: partOf(components, 'surname') };

  const full = textOf(card.name?.full).trim();
  if (full === organizationOf(card) || full.includes('@')) return { given: '', surname: '' };

  const { given = full, surname = '' } =
    (/^(?<surname>[^,]+), (?<given>.+)$/.exec(full) ?? /^(?<given>.+) (?<surname>\S+)$/.exec(full))?.groups ?? {};
  return { given, surname };
}

export function draftOf(card: Card): Draft {
  const { day, month, year } = birthdayOf(card);
  return {
    ...nameParts(card),
    organization: organizationOf(card),
    title: textOf(titleEntry(card)?.[1].name),
    note: textOf(entriesOf(card.notes)[0]?.[1].note),
    emails: linesOf(card.emails, ({ address }) => ({ value: textOf(address) })),
    phones: linesOf(card.phones, (phone) => ({ value: numberOf(phone) })),
    addresses: linesOf(card.addresses, postalParts),
    birthday: { day: String(day ?? ''), month: String(month ?? ''), year: String(year ?? '') },
  };
}

const isSame = (a: unknown, b: unknown): boolean => JSON.stringify(a) === JSON.stringify(b);
export const isBlank = (parts: Parts): boolean => Object.values(parts).every((part) => !part.trim());
const withoutNulls = (patch: Patch): Patch =>
  Object.fromEntries(Object.entries(patch).filter(([, value]) => value != null));

/** The components, with those of some kinds replaced. */
function withParts(components: Component[], parts: Parts, order: string[]): Component[] {
  const kept = components.filter(({ kind }) => !(kind in parts));
  const added = Object.entries(parts).flatMap(([kind, value]) => (value.trim() ? { kind, value: value.trim() } : []));
  return [...kept, ...added].sort((a, b) => order.indexOf(a.kind) - order.indexOf(b.kind));
}

const changedParts = (before: Parts, after: Parts): Parts =>
  Object.fromEntries(Object.entries(after).filter(([kind, value]) => value !== (before[kind] ?? '')));

type Collection = 'emails' | 'phones' | 'addresses' | 'organizations' | 'titles' | 'anniversaries' | 'notes' | 'media';

/** Collects changes of entries. A patch cannot name a path whose parent is missing, so it must know the card as it is now. */
class Changes {
  patch: Patch = {};

  constructor(readonly card: Card) {}

  /** Changes members of an entry. If the card lacks it, it is added with the members of `whole` too. */
  put(property: Collection, id: string, members: Patch, whole: Patch = {}): void {
    const entries = this.card[property];
    if (entries?.[id]) {
      for (const [member, value] of Object.entries(members)) this.patch[`${property}/${pointer(id)}/${member}`] = value;
      return;
    }

    const entry = withoutNulls({ ...whole, ...members });
    if (entries) this.patch[`${property}/${pointer(id)}`] = entry;
    else this.patch[property] = { ...(this.patch[property] as Patch | undefined), [id]: entry };
  }

  remove(property: Collection, id?: string): void {
    if (id && this.card[property]?.[id]) this.patch[`${property}/${pointer(id)}`] = null;
  }
}

function kindMembers(kind: string, entry: Typed = {}): Patch {
  if (kind === 'label') return {};

  const isFeature = kind === 'mobile' || kind === 'fax';
  const features = Object.keys(entry.features ?? {}).filter((feature) => feature !== 'mobile' && feature !== 'fax');
  if (isFeature) features.push(kind);

  return {
    label: null,
    features: features.length ? Object.fromEntries(features.map((feature) => [feature, true])) : null,
    ...(!isFeature && { contexts: kind === 'other' ? null : { [kind]: true } }),
  };
}

function changeLines(changes: Changes, property: 'emails' | 'phones' | 'addresses', before: Draft, after: Draft): void {
  const lines = after[property].filter((line) => !isBlank(line.parts));
  for (const { id } of before[property]) {
    if (!lines.some((line) => line.id === id)) changes.remove(property, id);
  }

  for (const line of lines) {
    const old = before[property].find(({ id }) => id === line.id);
    if (isSame(old, line)) continue;

    const entry: Postal | undefined = changes.card[property]?.[line.id];
    const components = componentsOf(entry);
    const parts = components.length ? changedParts(old?.parts ?? {}, line.parts) : line.parts;
    const content =
      property === 'addresses'
        ? { components: withParts(components, parts, POSTAL_PARTS), full: null }
        : { [property === 'emails' ? 'address' : 'number']: line.parts.value.trim() };

    const kind = kindMembers(line.kind, entry);
    const members = { ...(!isSame(old?.parts, line.parts) && content), ...(old?.kind !== line.kind && kind) };
    changes.put(property, line.id, members, { ...content, ...kind });
  }
}

/** The full name keeps its own order and titles, if the changed parts can be found in it. */
function fullName(card: Card, before: Draft, parts: Parts, components: Component[]): string {
  const old: Parts = { given: before.given, surname: before.surname };
  let full = textOf(card.name?.full);

  for (const [kind, value] of Object.entries(parts)) {
    if (!old[kind] || !value || full.split(old[kind]).length !== 2)
      return components.map((component) => component.value).join(' ');
    full = full.replace(old[kind], () => value);
  }
  return full;
}

function changeName({ card, patch }: Changes, before: Draft, after: Draft): void {
  const wanted = { given: after.given, surname: after.surname };
  const parts = changedParts({ given: before.given, surname: before.surname }, wanted);
  const isOrganization = !after.given && !after.surname;
  if (!Object.keys(parts).length && !(isOrganization && before.organization !== after.organization)) return;

  const old = componentsOf(card.name);
  const components = withParts(old, old.length ? parts : wanted, NAME_PARTS);
  const full = isOrganization ? after.organization : fullName(card, before, parts, components);
  const name = { components: components.length ? components : null, full: full || null };

  if (!full && !components.length) patch.name = null;
  else if (card.name) Object.assign(patch, { 'name/components': name.components, 'name/full': name.full });
  else patch.name = withoutNulls(name);
}

function changeTexts(changes: Changes, shown: Card, before: Draft, after: Draft): void {
  const [organizationId, organization] = entriesOf(shown.organizations)[0] ?? [];
  if (before.organization !== after.organization) {
    if (after.organization || organization?.units)
      changes.put('organizations', organizationId ?? newId(), { name: after.organization || null });
    else changes.remove('organizations', organizationId);
  }

  const titleId = titleEntry(shown)?.[0];
  if (before.title !== after.title) {
    if (after.title) changes.put('titles', titleId ?? newId(), { name: after.title }, { kind: 'title' });
    else changes.remove('titles', titleId);
  }

  const noteId: string | undefined = entriesOf(shown.notes)[0]?.[0];
  if (before.note !== after.note) {
    if (after.note.trim()) changes.put('notes', noteId ?? newId(), { note: after.note });
    else changes.remove('notes', noteId);
  }
}

function changeBirthday(changes: Changes, shown: Card, { birthday }: Draft): void {
  const id = birthEntry(shown)?.[0];
  if (isBlank(birthday)) return changes.remove('anniversaries', id);

  const date = Object.fromEntries(
    Object.entries(birthday).flatMap(([part, value]) => (value ? [[part, Number(value)]] : [])),
  );
  changes.put('anniversaries', id ?? 'bday', { date }, { kind: 'birth' });
}

export interface Edit {
  /** The card when the form was opened. */
  shown: Card;
  draft: Draft;
  /** The blob of a new photo, or null to remove it. */
  photo?: string | null;
}

/** For the card as it is now, which another client may have changed while the form was open. */
export function patchOf(current: Card, { shown, draft, photo }: Edit): Patch {
  const changes = new Changes(current);
  const before = draftOf(shown);

  changeName(changes, before, draft);
  changeTexts(changes, shown, before, draft);
  for (const property of ['emails', 'phones', 'addresses'] as const) changeLines(changes, property, before, draft);
  if (!isSame(before.birthday, draft.birthday)) changeBirthday(changes, shown, draft);

  if (photo !== undefined) photoEntries(current).forEach(([id]) => changes.remove('media', id));
  if (photo) changes.put('media', newId(), { kind: 'photo', blobId: photo });
  return changes.patch;
}
