// What the browser keeps of a draft until the server has all of it: the fields in localStorage, which is written at once, and
// what is large in IndexedDB. A lock says which tab takes care of it.
import { randomId } from '../../shared/lists';
import { local } from '../../shared/slot';
import { isMask } from '../masks';
import { own } from '../state';
import { type Known, knownFrom } from './copies';
import type { Fields } from './fields';
import { DRAFT_KEY } from './unsaved';

export interface State {
  isOpen: boolean;
  /** Whether the user has changed the draft since opening it. */
  isTouched: boolean;
  /** Whether the server lacks a change. */
  isDirty: boolean;
  isDiscarded: boolean;
  /** Whether the next copy must have the files, though the draft is still open. */
  needsFiles: boolean;
  /** Set from Send until the server has accepted or refused the message. `at` is the time for which it is scheduled. */
  outgoing: { at: string | null } | null;
  /** Whether the server may have accepted the message already. */
  isSubmitted: boolean;
}

export const NEW: State = {
  isOpen: false,
  isTouched: false,
  isDirty: false,
  isDiscarded: false,
  needsFiles: false,
  outgoing: null,
  isSubmitted: false,
};

/** What localStorage has. */
export interface Kept {
  fields: Omit<Fields, 'quote'>;
  state: State;
  known: Known;
  /** Why it was not sent, and what has happened to it elsewhere. */
  refusal?: string;
  notice?: string;
}

/** What IndexedDB has. */
export interface Large {
  quote: string;
  files: Map<string, Blob>;
}

/** As versions 1.0 and 1.1 have kept it. */
interface Released {
  fields: Omit<Fields, 'quote' | 'originalMask'> & Partial<Pick<Fields, 'originalMask'>>;
  state: Pick<State, 'isOpen' | 'isDirty' | 'isDiscarded'> & {
    emailId: string | null;
    replaces: string | null;
    submission: State['outgoing'];
  };
}

export type Release = () => void;

const prefix = (): string => `${DRAFT_KEY}${own.id} `;

export const newKey = (): string => prefix() + randomId();

export const keptKeys = (): string[] => local.keys().filter((key) => key.startsWith(prefix()));

/** Until the returned function is called or the tab ends, no other tab takes the draft. Without HTTPS there are no locks. */
export const lock = (key: string, options: LockOptions = { ifAvailable: true }): Promise<Release | null> =>
  new Promise((resolve) => {
    if (!navigator.locks) return resolve(() => {});
    void navigator.locks.request(key, options, (held) =>
      held ? new Promise<void>((release) => resolve(release)) : resolve(null),
    );
  });

function fromReleased({ fields, state }: Released): Kept {
  const { identity, references, originalMask = isMask(identity) && references ? identity.email : null } = fields;
  const { emailId, replaces, submission, ...flags } = state;

  const known = knownFrom(null);
  if (replaces) known.older.push({ id: replaces, blobId: replaces, hasFiles: true });
  if (emailId) {
    const unknown = { version: null, holders: [], parts: [], sentAt: null, receivedAt: '' };
    known.current = { ...unknown, id: emailId, blobId: emailId, place: 'home', isOutline: false };
  }

  return {
    fields: { ...fields, originalMask },
    state: { ...NEW, ...flags, isTouched: true, needsFiles: true, outgoing: submission, isSubmitted: !!submission },
    known,
  };
}

export function readKept(key: string): Kept | null {
  const kept = JSON.parse(local.getItem(key) ?? 'null') as Kept | Released | null;
  return !kept || 'known' in kept ? kept : fromReleased(kept);
}
