// What the browser keeps for the user, in IndexedDB: values such as drafts and waiting actions, and copies for reading offline.
// It is not encrypted: offline, the key would have to be stored next to it.
import { connection, isTemporary } from '../jmap/client';
import { local, SLOTS, storageName } from '../shared/slot';

const NAME = 'mail';
const MAX_COPIES = 1000;
const TRIM_EVERY = 50;

type Table = 'values' | 'copies';

let database: Promise<IDBDatabase> | undefined;
let isWiped = false;
let written = 0;

const openDatabase = (): Promise<IDBDatabase> =>
  new Promise((resolve, reject) => {
    const request = indexedDB.open(storageName(NAME));
    request.onupgradeneeded = () => {
      request.result.createObjectStore('values');
      request.result.createObjectStore('copies').createIndex('at', 'at');
    };
    request.onsuccess = () => {
      request.result.onclose = () => (database = undefined);
      // An open connection would keep the database from being deleted.
      request.result.onversionchange = () => request.result.close();
      resolve(request.result);
    };
    request.onerror = () => reject(request.error);
  });

/** The result of the request, once its transaction is complete. */
async function transact<T>(
  name: Table,
  mode: IDBTransactionMode,
  use: (table: IDBObjectStore) => IDBRequest,
): Promise<T | undefined> {
  if (isWiped) return undefined;

  const transaction = (await (database ??= openDatabase())).transaction(name, mode);
  const request = use(transaction.objectStore(name));
  return new Promise((resolve, reject) => {
    transaction.oncomplete = () => resolve(request.result);
    transaction.onabort = () => reject(transaction.error);
  });
}

/** A browser that allows no storage has nothing stored. */
const read = <T>(name: Table, use: (table: IDBObjectStore) => IDBRequest): Promise<T | undefined> =>
  transact<T>(name, 'readonly', use).catch(() => undefined);

const below =
  (prefix: string) =>
  (table: IDBObjectStore): IDBRequest =>
    table.getAll(IDBKeyRange.bound(prefix, `${prefix}\uffff`));

export const stored = <T>(key: string): Promise<T | undefined> => read('values', (table) => table.get(key));

/** The values whose keys begin with a prefix, in the order of the keys. */
export const storedBelow = async <T>(prefix: string): Promise<T[]> => (await read<T[]>('values', below(prefix))) ?? [];

/** `undefined` removes the value. */
export const store = (key: string, value: unknown): Promise<unknown> =>
  transact('values', 'readwrite', (table) => (value === undefined ? table.delete(key) : table.put(value, key)));

export const readCopy = async <T>(key: string): Promise<T | undefined> =>
  (await read<{ value: T }>('copies', (table) => table.get(key)))?.value;

export const readCopies = async <T>(prefix: string): Promise<T[]> =>
  (await read<{ value: T }[]>('copies', below(prefix)))?.map(({ value }) => value) ?? [];

/** The copy, in place of an answer that did not come. Without one the error stands. */
export async function copyInstead<T>(key: string, error: unknown): Promise<T> {
  const copy = isTemporary(error) && (await readCopy<T>(key));
  if (!copy) throw error;
  return copy;
}

/** The oldest copies make room. If the disk is full there is no copy, and the page says so when it needs it. */
export function keepCopy(key: string, value: unknown): void {
  // The hidden app still has mail in memory, which must not come back after `wipeCopies`.
  if (connection === 'ended') return;

  transact('copies', 'readwrite', (table) => {
    if (written++ % TRIM_EVERY === 0) {
      const keys = table.index('at').getAllKeys();
      keys.onsuccess = () => keys.result.slice(0, TRIM_EVERY - MAX_COPIES).forEach((old) => table.delete(old));
    }
    return table.put({ value, at: Date.now() }, key);
  }).catch(() => {});
}

/**
 * For every page that shows a login: whoever sees it must not get past it by going offline. Drafts and waiting actions stay,
 * and so does the user's name, which tells the next user from this one.
 */
export function wipeCopies(): void {
  const keepOnlyName = (table: IDBObjectStore): IDBRequest => {
    const reading = table.get('session');
    reading.onsuccess = () => reading.result && table.put({ username: reading.result.username }, 'session');
    return reading;
  };

  Promise.all([
    transact('copies', 'readwrite', (table) => table.clear()),
    transact('values', 'readwrite', keepOnlyName),
  ]).catch((error: unknown) => console.warn('the offline copies could not be removed', error));
}

/** Removes all of this account, and stores nothing more until the page is loaded again. */
export async function wipe(): Promise<void> {
  const cleared = (['values', 'copies'] as const).map((name) => transact(name, 'readwrite', (table) => table.clear()));
  isWiped = true;
  await Promise.allSettled([...cleared, globalThis.caches?.delete(storageName('notes'))]);
  for (const key of local.keys()) local.removeItem(key);
}

/** The same for all accounts. Without HTTPS the browser ignores the server's request to do it. */
export async function wipeAll(): Promise<void> {
  await wipe();
  localStorage.clear();

  for (const slot of SLOTS) {
    indexedDB.deleteDatabase(storageName(NAME, slot));
    await globalThis.caches?.delete(storageName('notes', slot));
  }
}
