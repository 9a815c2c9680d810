// A browser can be logged in to several accounts. Each is in a numbered slot with its own cookie and its own storage. The
// address of a page names its slot, and another account takes a new page, so nothing in memory passes from one to the other.

/** The crate `http-listener` has the same number. */
export const SLOTS = [0, 1, 2, 3, 4, 5, 6, 7];

export const slot = SLOTS[Number(new URLSearchParams(location.search).get('slot'))] ?? 0;

let expectedAccount = '';

/** From now on the server refuses this page's requests if another account has logged in to its slot. */
export function expectAccount(id: string): void {
  expectedAccount = id;
}

function withParameter(address: string, value: string): string {
  const [, path, query, hash] = address.match(/^([^?#]*)\??([^#]*)(.*)/s) ?? [];
  const pairs = query.split('&').filter((pair) => pair && !pair.startsWith('slot='));
  if (value) pairs.push(`slot=${value}`);
  return `${path}${pairs.length ? '?' : ''}${pairs.join('&')}${hash}`;
}

/** The address of a page, or of a request for whoever is in the slot. */
export const inSlot = (address: string, number = slot): string => withParameter(address, number ? String(number) : '');

/** The value of the parameter `slot` for the account that this page shows. */
export const slotValue = (): string => (expectedAccount ? `${slot}.${expectedAccount}` : String(slot));

/** The address of a request as the account that this page shows. */
export const authenticated = (address: string): string =>
  expectedAccount ? withParameter(address, slotValue()) : inSlot(address);

/** The address of a request as another account of this browser. */
export const asAccountIn = (address: string, number: number, id: string): string =>
  withParameter(address, `${number}.${id}`);

/** The name of a key, a database or a cache. Slot 0 has the names of the versions without slots. */
export const storageName = (name: string, number = slot): string => (number ? `slot ${number} ${name}` : name);

/** This slot's part of `localStorage`. */
export const local = {
  getItem: (key: string): string | null => localStorage.getItem(storageName(key)),
  setItem: (key: string, value: string): void => localStorage.setItem(storageName(key), value),
  removeItem: (key: string): void => localStorage.removeItem(storageName(key)),

  keys(): string[] {
    const prefix = storageName('');
    const own = Object.keys(localStorage).filter((key) => (slot ? key.startsWith(prefix) : !key.startsWith('slot ')));
    return own.map((key) => key.slice(prefix.length));
  },
};

/** After a change of the history, so that a reload or a bookmark shows the same account. */
export function keepSlotInAddress(): void {
  if (slot && !new URLSearchParams(location.search).has('slot'))
    history.replaceState(history.state, '', inSlot(location.href));
}

/** Links get the slot just before they are used, also for a new tab or a download, so that no view has to think of it. */
function completeLink({ target }: Event): void {
  const link = target instanceof Element ? target.closest('a[href^="/"]:not([href^="//"])') : null;
  const address = link?.getAttribute('href');
  if (!link || !address) return;

  const isRequest = /^\/(api|dav|jmap)\//.test(address);
  link.setAttribute('href', isRequest ? authenticated(address) : inSlot(address));
}

for (const type of ['pointerdown', 'focusin', 'click']) addEventListener(type, completeLink, { capture: true });
