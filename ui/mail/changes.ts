// Changes of emails show at once, are stored in the browser, and are sent in order whenever the server can be reached.
import { store, stored, storedBelow } from '../app/storage';
import { call, client, isOnline, isTemporary, limit, Refusal } from '../jmap/client';
import { refusalWords } from '../jmap/refusal-words';
import { asError, statusOf } from '../shared/api';
import { t } from '../shared/language';
import { chunks } from '../shared/lists';
import { redraw } from '../shared/redraw';
import { serial } from '../shared/serial';
import { showError } from '../shared/toast';
import { apply, type Change, changes, type EmailPatch, sync } from './state';

const PREFIX = 'change ';
const RETRY_MS = 3000;
/** After so many errors of the server a change is given up, or it would keep all later ones waiting. */
const MAX_FAILURES = 5;
/** No answer to a read takes longer. */
const REMEMBER_MS = 120_000;

/** Orders the keys of changes that are made in the same millisecond. */
let changesMade = 0;
/** How often the server has answered the first waiting change with status 500. */
let failures = 0;
/** The changes that were read from the browser's storage. Another tab may have sent them since. */
const resumed = new WeakSet<Change>();

export const waiting = (): Change[] => changes.filter(({ doneAt }) => !doneAt);

/** Sending a change twice does no harm. An email that is gone needs no change. */
async function send({ accountId, ids, patch, until }: Change): Promise<void> {
  const byId = (valueOf: (id: string) => object): object => Object.fromEntries(ids.map((id) => [id, valueOf(id)]));
  const { notCreated, notUpdated } = await (until
    ? call('Snooze/set', { accountId, create: byId((emailId) => ({ emailId, until })) })
    : call('Email/set', { accountId, update: byId(() => patch) }));

  const refused = Object.values({ ...notCreated, ...notUpdated }).filter(({ type }) => type !== 'notFound');
  if (!refused.length) return;

  const values = { count: refused.length, reason: refusalWords(refused[0]) };
  throw new Refusal(
    refused[0],
    t('{count, plural, one {# message} other {# messages}} could not be changed: {reason}', values),
  );
}

/** Sends the waiting changes, oldest first. After a temporary error it stops, and begins again later. */
export const flush: () => Promise<void> = serial(async () => {
  while (isOnline) {
    const [next] = waiting();
    if (!next) return;

    const isSent = resumed.has(next) && !(await stored(next.key));
    const error = isSent ? null : await send(next).then(() => null, asError);
    if (error && isTemporary(error)) {
      const isServerError = statusOf(error) === 500;
      if (isServerError) failures += 1;
      if (!isServerError || failures < MAX_FAILURES) {
        setTimeout(flush, RETRY_MS);
        return;
      }
    }

    // The change is done, or given up. It is remembered for reads that began before it.
    failures = 0;
    next.doneAt = performance.now();
    store(next.key, undefined).catch(() => {});
    setTimeout(() => changes.splice(changes.indexOf(next), 1), REMEMBER_MS);

    if (error) showError(error);
    if (!waiting().length) sync();
    redraw();
  }
});

/** Changes emails on the page at once, and on the server as soon as possible. With `until`, they are snoozed. */
export function change<T extends { id: string }>(
  accountId: string,
  emails: T[],
  patchOf: (email: T) => EmailPatch,
  until?: string,
): void {
  for (const [patch, group] of Map.groupBy(emails, (email) => JSON.stringify(patchOf(email)))) {
    for (const ids of chunks(
      group.map(({ id }) => id),
      limit('maxObjectsInSet'),
    )) {
      const key = `${PREFIX}${Date.now()} ${String(changesMade++).padStart(9, '0')}`;
      const next: Change = { key, accountId, ids, patch: JSON.parse(patch), until };
      changes.push(next);
      apply(next, true);

      store(key, next).catch(() => {
        // While the server can be reached, the change is sent without the stored copy.
        if (!isOnline)
          showError(new Error(t('The browser cannot store this change. Keep the page open until you are online.')));
      });
    }
  }

  redraw();
  void flush();
}

/** Takes up the changes that an earlier page could not send. */
export async function resumeChanges(): Promise<void> {
  for (const earlier of await storedBelow<Change>(PREFIX)) {
    resumed.add(earlier);
    changes.push(earlier);
  }

  client.addEventListener('online', flush);
  void flush();
}
