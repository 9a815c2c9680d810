// Finishes what other tabs have left: the drafts that this browser keeps, and the outlines on the server.
import { stored } from '../../app/storage';
import { isTemporary, ref, request } from '../../jmap/client';
import type { Email } from '../../jmap/types';
import { isPhone } from '../../shared/route';
import { byRole } from '../mailboxes';
import { own, SUMMARY } from '../state';
import { knownFrom, templates } from './copies';
import { Draft, drafts, MAX_SHOWN, shownDrafts } from './draft';
import { type Kept, keptKeys, type Large, lock, readKept } from './kept';
import { OUTLINE } from './marks';
import { readStored } from './stored';

const BACKGROUND = { isBackground: true };
const UNTIL_FREE = { ifAvailable: false };

/** The keys of the messages that this tab takes over when their own tab closes. */
const awaited = new Set<string>();

const foreignKeys = (): string[] => keptKeys().filter((key) => ![...drafts].some((draft) => draft.key === key));

const hasRoom = (): boolean =>
  shownDrafts().every((other) => !other.isUntouched) && shownDrafts().length < (isPhone() ? 1 : MAX_SHOWN);

/** Takes over a draft that a tab has left unfinished, unless that tab is still there. */
async function restore(key: string, options?: LockOptions): Promise<void> {
  const release = await lock(key, options);
  if (!release) return;
  awaited.delete(key);

  const large = await stored<Large>(key);
  const kept = readKept(key);
  if (!kept) return release();

  const { state } = kept;
  const fields = { ...kept.fields, quote: large?.quote ?? '' };
  const needsFiles = state.needsFiles || Boolean(kept.known.current?.isOutline);
  const draft = new Draft(fields, { ...state, isOpen: false, needsFiles }, kept.known, key, Promise.resolve(release));
  draft.uploads.files = new Map(large?.files);
  draft.large = large ?? null;
  draft.notice = kept.notice ?? '';
  draft.refusal = kept.refusal ? new Error(kept.refusal) : null;
  draft.uploads.resume();

  // What has been saved may have been sent or deleted on another device since.
  if (!state.isDirty) await draft.refresh();
  if (state.isOpen && drafts.has(draft) && hasRoom()) draft.show();

  await draft.update();
  const needsUser = draft.error ? !isTemporary(draft.error) : !draft.isUploaded && !draft.uploads.files.size;
  if (needsUser && drafts.has(draft) && !state.isDiscarded && !draft.state.outgoing && hasRoom()) draft.show();
}

export async function restoreDrafts(): Promise<void> {
  for (const key of foreignKeys()) await restore(key);
  awaitForeignDrafts();
}

/** The messages that other tabs of this browser are about to send. */
export const foreignOutbox = (): [string, Kept][] =>
  [...awaited].flatMap((key) => {
    const kept = readKept(key);
    return kept?.state.outgoing ? [[key, kept]] : [];
  });

/** A message that was sent or closed must reach the server even if its tab is closed first, so this tab gets in line for it. */
export function awaitForeignDrafts(): void {
  if (!navigator.locks) return;

  for (const key of foreignKeys()) {
    if (awaited.has(key) || readKept(key)?.state.isOpen !== false) continue;

    awaited.add(key);
    restore(key, UNTIL_FREE).catch(reportError);
  }
}

async function complete(email: Email): Promise<void> {
  const { fields, copy } = await readStored(email, BACKGROUND);
  const inHand = [...keptKeys().map(readKept), ...drafts].map((draft) => draft?.fields.messageId);
  if (!copy.isOutline || inHand.includes(fields.messageId)) return;

  const draft = new Draft(fields, { needsFiles: true }, knownFrom(copy));
  await draft.update();
  if (draft.error && !isTemporary(draft.error) && !draft.state.isOpen && draft.isUntouched) draft.end();
}

/** Puts the files into the drafts whose tab was closed before it could do that, on whichever device. */
export async function completeOutlines(): Promise<void> {
  const homes = [byRole('drafts', own), templates()].flatMap((folder) => (folder ? [{ inMailbox: folder.id }] : []));
  if (!homes.length) return;

  const filter = { operator: 'AND', conditions: [{ operator: 'OR', conditions: homes }, { header: [OUTLINE] }] };
  const [, { list }] = await request(
    [
      ['Email/query', { filter }],
      ['Email/get', { '#ids': ref(0, 'Email/query', '/ids'), properties: SUMMARY }],
    ],
    BACKGROUND,
  );

  for (const email of list) {
    // An outline that cannot be completed says why when the user opens it.
    await complete(email).catch((error: unknown) => {
      if (isTemporary(error)) throw error;
    });
  }
}
