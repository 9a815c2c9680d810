// What is around every page: the rail, the state of the connection, drafts, the menu and the dialog.
import { useLayoutEffect, useState } from 'preact/hooks';
import { ReminderBar } from '../calendar/reminder-bar';
import { connection, isOnline, reconnect } from '../jmap/client';
import { waiting } from '../mail/changes';
import { chooseAccount, own } from '../mail/state';
import { DraftWindows } from '../mail/write';
import { Dialog } from '../shared/dialog';
import { FactorReminder } from '../shared/factor-reminder';
import { Icon } from '../shared/icons';
import { t } from '../shared/language';
import type { Maybe } from '../shared/lists';
import { connect } from '../shared/live';
import { Busy, Empty } from '../shared/parts';
import { ProofDialog } from '../shared/proof-dialog';
import { go } from '../shared/route';
import { isLoggedIn, user } from '../shared/session';
import { attempt, undoToast } from '../shared/toast';
import { showKeys, useKeys } from './keys';
import { tabTitle } from './known-accounts';
import { Menu, type MenuItem, openMenu } from './menu';
import { currentPage, type Page, PAGES } from './pages';
import { Palette } from './palette';
import { UnreadMark, unreadTitle } from './unread-mark';

/** Where each page was left, so that the rail leads back there. */
const lastPlaces = new Map<string, string>();

const placeOf = ({ id }: Page): string => lastPlaces.get(id) ?? `/${id}`;

async function userItems(): Promise<Maybe<MenuItem>[]> {
  const [{ accountItems }, { isNotifying, setNotifying }] = await Promise.all([
    import('./accounts'),
    import('./notifications'),
  ]);
  return [
    { label: t('Account and security'), icon: 'lock', run: () => go('/settings/security') },
    {
      label: isNotifying() ? t('Turn notifications off') : t('Notify me of new mail'),
      icon: 'unread',
      run: () => setNotifying(!isNotifying()),
    },
    { label: t('Keyboard shortcuts'), icon: 'code', hint: '?', run: showKeys },
    ...accountItems(),
  ];
}

function Rail({ current, openPalette }: { current: Page; openPalette: () => void }) {
  const link = (page: Page) => (
    <a
      key={page.id}
      href={page === current ? `/${page.id}` : placeOf(page)}
      aria-current={[current.id, current.parent].includes(page.id) ? 'page' : undefined}
      title={page.id === 'settings' ? unreadTitle() : undefined}
    >
      <i>
        <Icon name={page.icon} size={18} />
        {page.id === 'settings' && <UnreadMark />}
      </i>
      <span class="truncate">{page.name}</span>
    </a>
  );

  // Outside of `web.console` the server gives every session the role of an owner.
  const isAdministrator = isLoggedIn() && (user.lapsed_role ?? user.role) !== 'owner';
  return (
    <nav class="rail" aria-label={t('Pages')}>
      {PAGES.filter(({ parent }) => !parent).map(link)}
      {isAdministrator && (
        <a class="wide-only" href="/">
          <i>
            <Icon name="tree" size={18} />
          </i>
          <span class="truncate">{t('Console')}</span>
        </a>
      )}
      <span class="gap" />
      <button class="wide-only" title="Ctrl+K" aria-haspopup="dialog" onClick={openPalette}>
        <i>
          <Icon name="find" size={18} />
        </i>
        <span class="truncate">{t('Search all')}</span>
      </button>
      <button
        class="wide-only"
        aria-haspopup="dialog"
        aria-label={own.name}
        title={unreadTitle() ?? own.name}
        onClick={({ currentTarget }) => attempt(async () => openMenu(currentTarget, own.name, await userItems()))}
      >
        <i>
          <Icon name="person" size={18} />
          <UnreadMark />
        </i>
        <span class="truncate">{own.name.split('@')[0]}</span>
      </button>
    </nav>
  );
}

const Connection = () => (
  <div class="connection" role="status" data-connection={connection}>
    {connection === 'offline' && (
      <>
        <Icon name="alert" />
        <span>
          {waiting().length
            ? t('You are offline. Your changes will be sent later.')
            : t('You are offline. You can read what you have opened.')}
        </span>
        <button class="bare" onClick={reconnect}>
          {t('Retry')}
        </button>
      </>
    )}
  </div>
);

/** A page other than the mail. It also uses the REST API, with its session and its events. */
function OtherPage({ page }: { page: Page }) {
  const title = tabTitle(page.name);
  useLayoutEffect(() => {
    document.title = title;
  }, [title, connection]);
  useLayoutEffect(() => (isOnline && isLoggedIn() ? connect(reconnect) : undefined), [isOnline, user.id]);

  if (isLoggedIn()) return <page.View />;
  return isOnline ? (
    <Busy />
  ) : (
    <main class="view">
      <Empty title={t('Not available offline')} />
    </main>
  );
}

export function Shell() {
  const [hasPalette, setPalette] = useState(false);
  const page = currentPage();
  const isShown = connection !== 'ended';
  chooseAccount();
  lastPlaces.set(page.id, location.pathname + location.search);

  useKeys(t('Everywhere'), {
    z: [t('Undo'), undoToast],
    '?': [t('Keyboard shortcuts'), showKeys],
    'Ctrl+K': [t('Search all'), () => setPalette(true)],
  });
  useKeys(
    t('Pages'),
    Object.fromEntries(PAGES.map((other) => [`g ${other.key}`, other.key && [other.name, () => go(placeOf(other))]])),
  );

  useLayoutEffect(() => {
    function onKeyDown(event: KeyboardEvent): void {
      if (
        event.code !== 'KeyK' ||
        !(event.ctrlKey || event.metaKey) ||
        event.defaultPrevented ||
        document.querySelector('dialog[open], .login')
      )
        return;
      event.preventDefault();
      setPalette(true);
    }

    const listening = new AbortController();
    addEventListener('keydown', onKeyDown, { signal: listening.signal });
    addEventListener('search-all', () => setPalette(true), { signal: listening.signal });
    return () => listening.abort();
  }, []);

  return (
    <>
      {isShown && <ReminderBar />}
      <div class="app" hidden={!isShown}>
        <Rail current={page} openPalette={() => setPalette(true)} />
        {page.id === 'mail' ? <page.View /> : <OtherPage page={page} />}
        <Connection />
        <FactorReminder href="/settings/security" />
        <DraftWindows />
      </div>
      {isShown && hasPalette && <Palette onClose={() => setPalette(false)} />}
      {isShown && <Menu />}
      {isShown && <Dialog />}
      {isShown && <ProofDialog />}
    </>
  );
}
