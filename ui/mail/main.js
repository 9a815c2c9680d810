// The webmail: the start, the log-in, and the layout of the page.
import { brandName, readBranding } from '../ui/brand.js';
import { Dialog } from '../ui/form.js';
import { count, sentence } from '../ui/format.js';
import { Icon } from '../ui/icons.js';
import { Empty, Failure, showError, Toast, undoToast } from '../ui/parts.js';
import { go, handleLinks } from '../ui/route.js';
import { html, redraw, render, useEffect, useState } from '../ui/view.js';
import { snoozedUntil } from './actions.js';
import { resumeChanges, waiting } from './changes.js';
import { adoptSession, client, connection, isTemporary, readSession, reconnect, session } from './jmap.js';
import { focusOn, onKey, showKeys, useKeys } from './keys.js';
import { lazy } from './lazy.js';
import { List } from './list.js';
import { currentListing } from './listing.js';
import { Menu, Tool } from './menu.js';
import { Pane } from './pane.js';
import { closeConversation, place } from './place.js';
import { Search } from './search.js';
import { Sidebar } from './sidebar.js';
import { accounts, adoptAccounts, byRole, chooseAccount, followPush, loadMailboxes, loadThreads, onChange, own, serial, useObjects } from './state.js';
import { store, stored, wipe } from './storage.js';
import { Composer, Settings, write } from './write.js';

const Login = lazy(() => import('../ui/login.js').then(({ Login }) => ({ default: Login })));
const SingleSignOn = lazy(() => import('../ui/login.js').then(({ SingleSignOn }) => ({ default: SingleSignOn })));

const FRESH_MS = 1000;

let isStarted = false;
/** Why the page could not start. @type {any} */
let failure = null;

/** A failure for want of a connection is repeated when that is back. */
const refreshMailboxes = serial(() => Promise.all(accounts.map((of) => loadMailboxes(of, { isBackground: true }).catch((error) => isTemporary(error) || showError(error)))));

/** A search is expensive, so it runs again only for new mail. @param {import('./listing.js').Listing} listing */
function follow(listing) {
  const refresh = () => listing.refresh();
  const update = serial(() => loadThreads(listing.account, listing.rows.map(({ threadId }) => threadId), { isBackground: true }).then(redraw, refresh));
  const stops = [onChange('Email', () => (listing.mailboxId || listing.error ? refresh() : update())), onChange('EmailDelivery', () => listing.mailboxId || refresh())];
  if (listing.isLoaded && (listing.mailboxId || Date.now() - listing.readAt > FRESH_MS)) refresh();
  return () => (stops.forEach((stop) => stop()), listing.leave());
}

function SnoozeTimes() {
  const { data } = useObjects('Snooze');
  useEffect(() => (data?.forEach(({ emailId, until }) => snoozedUntil.set(emailId, until)), redraw()), [data]);
}

const Connection = () => html`
  <div class="connection" role="status" data-connection=${connection}>${connection === 'offline' && html`
    <${Icon} name="alert" /><span>You are offline. ${waiting().length ? 'Your changes will be sent later.' : 'You can read what you have opened.'}</span>
    <button class="bare" onClick=${reconnect}>Retry</button>`}
  </div>`;

function Mail() {
  const [hasFolders, setFolders] = useState(false);
  const [{ folder, threadId, query }, of, listing] = [place(), chooseAccount(), currentListing()];
  const hasPicked = Boolean(listing?.isAllPicked || listing?.picked.size);
  const unread = byRole('inbox', own)?.unreadEmails;
  const title = `${unread ? `(${count(unread)}) ` : ''}${folder === 'settings' ? 'Settings' : listing?.mailbox?.name ?? (query || 'Mail')} · ${brandName()}`;
  useEffect(() => connection !== 'ended' && (document.title = title), [title, connection]);
  useEffect(() => listing && follow(listing), [listing]);
  const close = () => {
    if (hasFolders) setFolders(false);
    else if (hasPicked) listing?.pick([], false);
    else if (threadId && listing) closeConversation();
    focusOn('.conversations');
  };
  useKeys('Everywhere', { c: ['Write', () => write()], z: ['Undo', undoToast], Escape: ['Back to the list', close], '?': ['These keys', showKeys] });
  const isReading = Boolean(threadId && listing);
  return html`
    <div class="mail ${isReading && 'reading'} ${hasPicked && 'picking'}" hidden=${connection === 'ended'}>
      <${Sidebar} listing=${listing} isOpen=${hasFolders} onClose=${() => setFolders(false)} />
      ${folder === 'settings' ? html`<${Settings} section=${threadId} />` : html`
        <section class="list" role=${isReading ? null : 'main'} aria-label="Conversations">
          <div class="list-top"><${Tool} icon="menu" label="Folders" aria-expanded=${hasFolders} onClick=${() => (setFolders(true), focusOn('.folders a'))} /><${Search} /></div>
          ${listing ? html`<${List} listing=${listing} />` : of.mailboxes.size > 0 && html`<${Empty} title="There is no such folder"><a class="button" href="/mail">Go to the inbox</a><//>`}
          <button class="primary write" onClick=${() => write()}><${Icon} name="write" />Write</button>
        </section>
        ${listing && html`<${Pane} listing=${listing} onClose=${close} />`}`}
      <${Connection} /><${Composer} />${byRole('snoozed', own)?.totalEmails > 0 && html`<${SnoozeTimes} />`}
    </div>
    ${connection !== 'ended' && html`<${Menu} /><${Dialog} />`}`;
}

/** Whoever is shown the log-in must not get past it by going offline. The name stays, to tell the next user from this one. */
function Locked() {
  useEffect(() => stored('session').then((kept) => kept && store('session', { username: kept.username })), []);
  const notice = isStarted ? 'Your session has ended. Log in to continue.' : failure?.status === 403 && sentence(failure.message);
  return html`<${Login} notice=${notice} onLogIn=${() => (isStarted ? readSession() : start())}><${SingleSignOn} page="mail" /><//>`;
}

/** When the session ends the page is only hidden, so that nothing typed is lost. */
const Root = () => html`
  ${isStarted && html`<${Mail} />`}
  ${connection === 'ended' || failure?.status === 403 ? html`<${Locked} />`
    : failure && html`<main class="login"><h1>Your mail cannot be shown</h1><${Failure} error=${failure} /><a class="button" href="/account">Your account</a></main>`}
  <${Toast} />`;

/** What was stored for one user must not be shown to another, or be sent in that one's name. */
async function restartFor(next) {
  await wipe();
  location.replace(next);
  return new Promise(() => {});
}

const start = serial(async () => {
  if (isStarted) return;
  const before = stored('session');
  try {
    await readSession().catch(async (error) => (error.status !== 401 && isTemporary(error) && (await before)?.accounts ? adoptSession(await before) : Promise.reject(error)));
    const { username } = session;
    if (((await before) ?? session).username !== username) await restartFor(location.href);
    const useSession = () => (adoptAccounts(), store('session', session).catch(() => {}));
    useSession();
    await Promise.all([loadMailboxes(chooseAccount()), chooseAccount() !== own && loadMailboxes(own)]);
    await resumeChanges();
    client.addEventListener('session', () => (session.username === username ? (useSession(), refreshMailboxes()) : restartFor('/mail')));
    [isStarted, failure] = [true, null];
  } catch (/** @type {any} */ error) {
    failure = error.status === 401 ? null : error;
    if (connection === 'offline') client.addEventListener('online', start, { once: true });
  }
  redraw();
  if (!isStarted) return;
  // The first list has the network to itself.
  await Promise.resolve();
  await currentListing()?.whenRead();
  onChange('Mailbox', refreshMailboxes);
  if (accounts.length > 1) refreshMailboxes();
  followPush();
  import('./notifications.js').then(({ startWorker }) => startWorker()).catch((error) => console.warn('no offline copy of the page', error));
});

handleLinks('a[href="/mail"], a[href^="/mail/"]:not([download])');
addEventListener('keydown', onKey);
for (const type of ['online', 'offline']) addEventListener(type, reconnect);
// The user may have logged in again in another tab.
addEventListener('visibilitychange', () => (redraw(), isStarted && connection !== 'online' && !document.hidden && reconnect()));
new BroadcastChannel('log-out').onmessage = () => restartFor('/mail');
if (navigator.serviceWorker) navigator.serviceWorker.onmessage = ({ data }) => go(data);
render(html`<${Root} />`, document.body);
start();
readBranding().catch(() => {});
