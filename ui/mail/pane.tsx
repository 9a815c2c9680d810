// Beside the list: the toolbar, and the open conversation or what is selected.
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { copyInstead, keepCopy } from '../app/storage';
import { isOnline, isTemporary } from '../jmap/client';
import { onChange } from '../jmap/push';
import type { Email } from '../jmap/types';
import { asError } from '../shared/api';
import { t } from '../shared/language';
import { lazy } from '../shared/lazy';
import { Busy, Empty, Failure } from '../shared/parts';
import { redraw } from '../shared/redraw';
import { serial } from '../shared/serial';
import { setKeyword, wording } from './actions';
import { contentOf } from './bodies';
import { Toolbar } from './commands';
import type { Listing } from './listing';
import { lastingId, useOpenEmails } from './merged';
import { open, place } from './place';
import { absorbCopy, copyOf, copyPrefix, isSingle, loadThreads, may, threadOf } from './state';

const Reader = lazy(() => import('./reader/conversation'));

/** So long a conversation must be open before it counts as read: holding `j` down reads nothing. */
const READ_MS = 300;
const PREFETCH_MS = 30;
const MAX_PREFETCHED = 3;

/** Loads the bodies that would be shown of the conversations around the cursor. */
function usePrefetch(listing: Listing): void {
  const { rows } = listing;
  const at = listing.cursor.index - listing.position;
  const threadIds = [at + 1, at - 1, at + 2].flatMap((index) => rows[index]?.threadId ?? []);

  useLayoutEffect(() => {
    if (!threadIds.length || !isOnline) return;
    Reader.load();

    const shown = (emails: Email[]): Email[] =>
      emails.filter((email) => !email.keywords.$seen || email === emails.at(-1)).slice(-MAX_PREFETCHED);
    const timer = setTimeout(() => {
      for (const email of threadIds.flatMap((id) => shown(listing.conversation(id))))
        contentOf(email, listing.account, { isBackground: true });
    }, PREFETCH_MS);
    return () => clearTimeout(timer);
  }, [threadIds.join(), isOnline]);
}

/** Keeps a thread current that is not in the list, which does so for its own rows. Returns why it could not be read. */
function useThread(listing: Listing, threadId: string, key: string): Error | null {
  const [error, setError] = useState<Error | null>(null);
  const current = useRef(listing);
  current.current = listing;

  useLayoutEffect(() => {
    const load = serial(async () => {
      if (current.current.indexOf(threadId) >= 0) return;

      const fromCopy = async (cause: unknown): Promise<void> =>
        absorbCopy(listing.account, await copyInstead(key, cause), !isSingle(threadId));
      setError(
        await loadThreads(listing.account, [threadId], { isBackground: true })
          .catch(fromCopy)
          .then(() => null, asError),
      );
      redraw();
    });
    void load();
    return onChange('Email', load);
  }, [threadId]);
  return error;
}

function Conversation({ listing, threadId }: { listing: Listing; threadId: string }) {
  const of = listing.account;
  const key = copyPrefix(of, !isSingle(threadId)) + threadId;
  const error = useThread(listing, threadId, key);
  const emails = useOpenEmails(listing, threadId);
  const ids = emails.map(({ id }) => id).join();

  // A notification or a bookmark may name a thread although conversations are turned off, or the other way round.
  const latest = listing.members(threadId).at(-1) ?? emails.at(-1);
  const isOtherKind = isSingle(threadId) === listing.isThreaded;
  useLayoutEffect(() => {
    if (latest && isOtherKind) open({ threadId: threadOf(latest) }, true);
  }, [latest, isOtherKind]);

  // Once more at the end, because the user may just have moved it.
  useLayoutEffect(() => {
    if (!ids) return;
    const keep = (): void => keepCopy(key, copyOf(of, [threadId]));
    keep();
    return keep;
  }, [ids]);

  const isShown = emails.length > 0 && Boolean(contentOf(emails[emails.length - 1], of).data) && !document.hidden;
  useLayoutEffect(() => {
    if (!isShown) return;
    const timer = setTimeout(() => {
      setKeyword(
        emails.filter((email) => may(email, 'maySetSeen')),
        '$seen',
        true,
      );
      setKeyword(
        emails.filter((email) => may(email, 'maySetKeywords')),
        '$new',
        false,
      );
    }, READ_MS);
    return () => clearTimeout(timer);
  }, [ids, isShown]);

  if (emails.length) return <Reader thread={emails} />;
  if (error) return isTemporary(error) ? <Empty title={t('Not available offline')} /> : <Failure error={error} />;
  return of.threads.has(threadId) ? (
    <Empty title={wording(t('This conversation no longer exists'), t('This message no longer exists.'))} />
  ) : (
    <Busy kind="empty" />
  );
}

function Content({ listing, onClose }: { listing: Listing; onClose: () => void }) {
  const { threadId } = place();

  if (listing.hasPicked) {
    const count = listing.isAllPicked ? listing.total : listing.picked.size;
    const title =
      listing.isAllPicked && listing.hasMore
        ? t('All selected')
        : wording(
            t('{count, plural, one {# conversation} other {# conversations}} selected', { count }),
            t('{count, number} selected', { count }),
          );
    return (
      <Empty title={title}>
        <button onClick={onClose}>{t('Select none')}</button>
      </Empty>
    );
  }

  if (threadId)
    return <Conversation key={listing.account.id + lastingId(threadId)} listing={listing} threadId={threadId} />;
  return (
    listing.total > 0 && (
      <Empty title={wording(t('No conversation is open'), t('No message is open'))}>
        <p>{t('Choose one from the list to read it here.')}</p>
      </Empty>
    )
  );
}

export function Pane({ listing, onClose }: { listing: Listing; onClose: () => void }) {
  const { threadId } = place();
  const pane = useRef<HTMLDivElement>(null);
  usePrefetch(listing);
  useLayoutEffect(() => void pane.current?.scrollTo(0, 0), [lastingId(threadId)]);

  return (
    <div class="reader" role={threadId ? 'main' : 'region'} aria-label={t('Conversation')}>
      <Toolbar listing={listing} onClose={onClose} />
      <div ref={pane} class="pane" tabindex={threadId ? 0 : undefined}>
        <Content listing={listing} onClose={onClose} />
      </div>
    </div>
  );
}
