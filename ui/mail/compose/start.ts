// What the rest of the app uses of the composer, once that is loaded.
import { call, client, isTemporary } from '../../jmap/client';
import { onChange } from '../../jmap/push';
import type { Email } from '../../jmap/types';
import { t } from '../../shared/language';
import { redraw } from '../../shared/redraw';
import { toast } from '../../shared/toast';
import { prepareEditor } from '../editor/editor';
import { byRole, isIn } from '../mailboxes';
import { own, SUMMARY } from '../state';
import type { WriteOptions } from '../write';
import { type Draft, drafts, shownDrafts } from './draft';
import { loadIdentities } from './identities';
import { releaseDiscardedLinks } from './links';
import { draftFor, draftOf } from './open';
import { awaitForeignDrafts, completeOutlines, restoreDrafts } from './recovery';
import { cancel } from './submission';

export { Compose } from './composer';
export { shownDrafts } from './draft';
export { identities } from './identities';
export { Outbox } from './outbox';
export { addressedTo, Answered } from './team';

/** The time that the page gets to read the folders after they have changed. */
const FOLDERS_MS = 2000;

export async function open(options: WriteOptions): Promise<Draft> {
  const draft = await draftFor(options);
  draft.wantsFocus = true;
  draft.show();

  // An outline may name a file that has not reached the server.
  if (!draft.uploads.pending.size) draft.uploads.resume();
  void draft.refresh();
  return draft;
}

/** Opens the draft that a link names. A message that has left Drafts keeps its id, and must not be offered for sending again. */
export async function openLinked(id: string): Promise<void> {
  const email = (await call('Email/get', { ids: [id], properties: SUMMARY })).list.at(0);
  if (!email || !isIn(email, byRole('drafts', own))) {
    throw new Error(
      t('This draft is not in the Drafts of {address}. It may have been changed, sent or deleted.', {
        address: own.name,
      }),
    );
  }

  await open({ mode: 'edit', email });
}

export async function editScheduled(email: Email): Promise<void> {
  await cancel(email.id);
  toast({ text: t('The message will not be sent. It is a draft again.') });

  // It is saved again, because its date is in the future.
  (await open({ mode: 'edit', email })).change();
}

/** Runs work that nobody waits for. Without a connection it is repeated when that is back. */
function inBackground(work: () => Promise<void>): void {
  work().catch((error: unknown) => {
    if (isTemporary(error)) client.addEventListener('online', () => inBackground(work), { once: true });
    else console.warn('drafts could not be tidied up', error);
  });
}

/** A failure to read the identities is shown when they are needed. */
export async function start(): Promise<void> {
  prepareEditor();
  await Promise.all([restoreDrafts(), loadIdentities().catch(() => {})]);

  inBackground(completeOutlines);
  inBackground(releaseDiscardedLinks);
  onChange('Mailbox', () => setTimeout(() => inBackground(releaseDiscardedLinks), FOLDERS_MS));
}

/** Closes all drafts. Throws if the server lacks something. */
export async function finish(): Promise<void> {
  await Promise.all([...drafts].map((draft) => draft.hide()));

  const unsaved = [...drafts].find(({ state }) => !state.isDiscarded);
  if (!unsaved) return;
  if (!unsaved.state.outgoing) unsaved.show();
  throw new Error(t('A message is not on the server yet. Wait until it is saved, or discard it.'));
}

export const isEdited = (email: Email): boolean => Boolean(draftOf(email)?.state.isOpen);

/** A message in the outbox is no reason to stay, because it outlasts the page. */
const needsPage = ({ isKept, isWaiting, state }: Draft): boolean =>
  state.outgoing ? !isWaiting || !isKept : state.isDirty && !isKept;

onChange('Email', () => shownDrafts().forEach((draft) => void draft.refresh()));
addEventListener('beforeunload', (event) => [...drafts].some(needsPage) && event.preventDefault());
addEventListener('visibilitychange', () => document.hidden && drafts.forEach((draft) => void draft.saveAll()));
addEventListener('storage', () => {
  awaitForeignDrafts();
  redraw();
});
