// The addresses from which the user may write.
import { copyInstead, keepCopy } from '../../app/storage';
import { call } from '../../jmap/client';
import { onChange } from '../../jmap/push';
import type { Identity } from '../../jmap/types';
import { own } from '../state';

export let identities: Identity[] = [];

/** With the copy, messages can be written offline. */
export async function loadIdentities(): Promise<void> {
  const key = `identities ${own.id}`;
  try {
    identities = (await call('Identity/get', { ids: null }, { isBackground: true })).list;
    keepCopy(key, identities);
  } catch (error) {
    identities = await copyInstead(key, error);
  }
}

onChange('Identity', () => loadIdentities().catch(() => {}));
