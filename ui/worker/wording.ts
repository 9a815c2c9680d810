// What the worker knows of the user's language. The app sends it at each start.
import { NOTES } from './slot';

const WORDING = '/calendar/wording';

/** What an earlier version of the app has sent lacks the optional texts. */
export interface Wording {
  locale?: string;
  hourCycle?: 'h12' | 'h23';
  noTitle: string;
  snooze?: string;
  dismiss?: string;
  notSnoozed?: string;
  newMail?: string;
  openToRead?: string;
}

export async function keepWording(wording: Wording): Promise<void> {
  await (await caches.open(NOTES)).put(WORDING, Response.json(wording));
}

export async function readWording(): Promise<Wording> {
  const kept = await caches.match(WORDING, { cacheName: NOTES });
  return (await kept?.json()) ?? { noTitle: '📅' };
}
