// The accounts that have logged in to the app in this browser, and not logged out. Their sessions may have ended.
import { brandName } from '../shared/brand';
import { inSlot, local, slot, SLOTS, storageName } from '../shared/slot';

const KEY = 'account';

export interface KnownAccount {
  slot: number;
  id: string;
  address: string;
}

export function accountIn(number: number): KnownAccount | undefined {
  const kept = localStorage.getItem(storageName(KEY, number));
  return kept ? (JSON.parse(kept) as KnownAccount) : undefined;
}

export const otherAccounts = (): KnownAccount[] =>
  SLOTS.filter((number) => number !== slot).flatMap((number) => accountIn(number) ?? []);

export function rememberAccount(id: string, address: string): void {
  local.setItem(KEY, JSON.stringify({ slot, id, address }));
}

/** The title of the tab. It names the account if the browser has several. */
export function tabTitle(page: string): string {
  const address = otherAccounts().length > 0 && accountIn(slot)?.address;
  return [page, address, brandName()].filter(Boolean).join(' · ');
}

/** Drafts and waiting changes stay in their slot's storage until the user comes back. */
export function switchTo(number: number): void {
  location.assign(inSlot('/mail', number));
}
