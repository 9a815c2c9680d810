// The mail: folders, the list, and the reading pane.
import { useLayoutEffect, useState } from 'preact/hooks';
import { useKeys } from '../app/keys';
import { tabTitle } from '../app/known-accounts';
import { Tool } from '../app/menu';
import { hasConversations, preferences } from '../app/preferences';
import { connection } from '../jmap/client';
import { onChange, useObjects } from '../jmap/push';
import { classes } from '../shared/classes';
import { count } from '../shared/format';
import { Icon } from '../shared/icons';
import { t } from '../shared/language';
import { Empty } from '../shared/parts';
import { focusOn, redraw } from '../shared/redraw';
import { serial } from '../shared/serial';
import { snoozedUntil } from './actions';
import { followCategories, hasCategories } from './categories';
import { unreadIn } from './counts';
import { List, ListMenus } from './list';
import { currentListing, type Listing } from './listing';
import { byRole } from './mailboxes';
import { Pane } from './pane';
import { closeConversation, isListWide, place } from './place';
import { Search } from './search';
import { Sidebar } from './sidebar';
import { account, isGone, loadThreads, own } from './state';
import { Outbox, write } from './write';

const FRESH_MS = 1000;

/** Keeps a list current until the returned function is called. A search is expensive, so it runs again only for new mail. */
function follow(listing: Listing): () => void {
  const refresh = (): Promise<void> => listing.refresh();
  const update = serial(async () => {
    const threadIds = listing.rows.map(({ threadId }) => threadId);
    await loadThreads(listing.account, threadIds, { isBackground: true }).then(redraw, refresh);

    // A thread that is gone may have been merged into one that is not listed.
    if (threadIds.some((id) => isGone(listing.account, id))) await refresh();
  });

  const stops = [
    onChange('Email', () => (listing.isSearch && !listing.error ? update() : refresh())),
    onChange('EmailDelivery', () => listing.isSearch && refresh()),
  ];
  if (listing.isLoaded && (!listing.isSearch || Date.now() - listing.readAt > FRESH_MS)) void refresh();

  return () => {
    stops.forEach((stop) => stop());
    listing.leave();
    // The user may have changed what the search finds, however soon they come back.
    listing.readAt = 0;
  };
}

function SnoozeTimes() {
  const { data } = useObjects('Snooze');
  useLayoutEffect(() => {
    data?.forEach(({ emailId, until }) => snoozedUntil.set(emailId, until));
    redraw();
  }, [data]);
  return null;
}

export function Mail() {
  const [hasFolders, setFolders] = useState(false);
  const { threadId, query } = place();
  const listing = currentListing();
  const isReading = Boolean(threadId && listing);

  const inbox = byRole('inbox', own);
  const unread = inbox && unreadIn(inbox);
  const title = tabTitle(`${unread ? `(${count(unread)}) ` : ''}${listing?.label ?? (query || t('Mail'))}`);
  useLayoutEffect(() => {
    if (connection !== 'ended') document.title = title;
  }, [title, connection]);
  useLayoutEffect(() => (listing ? follow(listing) : undefined), [listing]);

  const sortedId = hasCategories() ? inbox?.id : undefined;
  useLayoutEffect(() => (sortedId ? followCategories(sortedId) : undefined), [sortedId, hasConversations()]);

  function close(): void {
    if (hasFolders) setFolders(false);
    else if (listing?.hasPicked) listing.pick([], false);
    else if (isReading) closeConversation();
    focusOn('.conversations');
  }

  function showFolders(): void {
    setFolders(true);
    focusOn('.folders a');
  }

  useKeys(t('Mail'), { c: [t('Write'), () => write()], Escape: [t('Back to the list'), close] });

  return (
    <div
      class={classes(
        'mail',
        isReading && 'reading',
        listing?.hasPicked && 'picking',
        preferences.readingPane === 'none' && 'single',
        isListWide() && 'wide-list',
      )}
    >
      <Sidebar listing={listing} isOpen={hasFolders} onClose={() => setFolders(false)} />
      <div class="list" role={isReading ? 'region' : 'main'} aria-label={t('Conversations')}>
        <div class="list-top">
          <Tool icon="menu" label={t('Folders')} aria-expanded={hasFolders} onClick={showFolders} />
          <Search />
          {listing && <ListMenus listing={listing} />}
        </div>
        <Outbox />
        {listing && <List listing={listing} />}
        {!listing && account.mailboxes.size > 0 && (
          <Empty title={t('There is no such folder')}>
            <a class="button" href="/mail">
              {t('Go to the inbox')}
            </a>
          </Empty>
        )}
        <button class="primary write" onClick={() => write()}>
          <Icon name="write" />
          {t('Write')}
        </button>
      </div>
      {listing && <Pane listing={listing} onClose={close} />}
      {Boolean(byRole('snoozed', own)?.totalEmails) && <SnoozeTimes />}
    </div>
  );
}
