// The console: the login, or the sidebar and the current page.
import { render } from 'preact';
import { useLayoutEffect, useState } from 'preact/hooks';
import { asError } from '../shared/api';
import { brandName, readBranding } from '../shared/brand';
import { ask, Dialog } from '../shared/dialog';
import { t } from '../shared/language';
import { lazy, type LazyComponent } from '../shared/lazy';
import { connect, follow, refresh } from '../shared/live';
import { Empty, Failure } from '../shared/parts';
import { wantedProof } from '../shared/proof';
import { ProofDialog } from '../shared/proof-dialog';
import { useRedraw } from '../shared/redraw';
import { askWorkerToSubscribe } from '../shared/registration';
import { APP_PAGES, handleLinks } from '../shared/route';
import { can, isLoggedIn, readUser, user } from '../shared/session';
import { showError, Toast, toast } from '../shared/toast';
import { handleKeys } from './keys';
import { LapsedRole } from './lapsed-role';
import { Page } from './page';
import { PAGES } from './pages';
// Not loaded at its first use: keys typed meanwhile would go to the page, and could press a button there.
import { Palette } from './palette';
import { Sidebar } from './sidebar';

/** What has an HTML page of its own, besides the app. */
const OTHER_PAGES = /^\/(account|api)(?=[/?#]|$)/;

const Login = lazy(() => import('./login'));
const FactorSetup = lazy(() => import('../shared/factor-setup'));

function Content({ view: View }: { view: LazyComponent<object> }) {
  const isLoaded = Boolean(View.load().data);

  // A screen reader announces the new page when its heading gets the focus.
  useLayoutEffect(() => {
    if (!document.activeElement?.closest('main, dialog')) document.getElementById('content')?.focus();
  }, [isLoaded]);

  return isLoaded ? (
    <View />
  ) : (
    <div class="placeholder">
      <View />
    </div>
  );
}

const NotFound = () => (
  <Page title={t('Page not found')} line="help">
    <Empty title={t('There is no such page for your role')}>
      <a class="button" href="/">
        {t('Go to the first page')}
      </a>
    </Empty>
  </Page>
);

function checkSession(): void {
  // A new link ends the session before its cookie arrives, which must not look like a logout. The dialog reads the new one.
  const awaitsLink = wantedProof?.proofs.includes('link');
  if (!isLoggedIn() || awaitsLink) return;

  readUser().catch(() => {
    // The page says already that the connection is lost.
  });
}

/** While the role has lapsed the console is only hidden, so that nothing typed is lost. */
function Console() {
  const isLapsed = Boolean(user.lapsed_role);
  const [hasPalette, setPalette] = useState(false);
  const pages = PAGES.filter((page) => can(...page.needs));
  const id = location.pathname.split('/')[1];
  const current = id ? pages.find((page) => page.id === id) : pages[0];

  const title = [current?.name ?? t('Page not found'), brandName()].join(' · ');
  useLayoutEffect(() => {
    document.title = title;
  }, [title]);
  useLayoutEffect(() => connect(checkSession), [user.id, isLapsed]);

  // The role may have lapsed while updates were paused, and some pages would then show an owner's part without a refusal.
  useLayoutEffect(() => follow(checkSession, {}), []);

  // What was refused while the role had lapsed is read again.
  useLayoutEffect(() => (isLapsed ? refresh : undefined), [isLapsed]);
  useLayoutEffect(() => handleKeys(() => setPalette(true)), []);

  // The next user of this tab must not see them.
  useLayoutEffect(
    () => () => {
      ask(null);
      toast(null);
    },
    [],
  );

  return (
    <>
      <div class="console" hidden={isLapsed}>
        <Sidebar pages={pages} current={current} openPalette={() => setPalette(true)} />
        {current ? <Content key={location.pathname} view={current.view} /> : <NotFound />}
      </div>
      {hasPalette && <Palette pages={pages} onClose={() => setPalette(false)} />}
      <Dialog />
    </>
  );
}

function Screen() {
  if (user.totp_overdue) return <FactorSetup address={user.name} onDone={readUser} onLogOut={readUser} />;
  if (!isLoggedIn()) return <Content view={Login} />;

  // A page that was loaded after the role had lapsed knows only the rights of an owner, and waits for the proof.
  const knowsRights = !user.lapsed_role || user.role !== 'owner';
  return (
    <>
      {knowsRights && <Console />}
      {user.lapsed_role && <LapsedRole role={user.lapsed_role} />}
      <ProofDialog />
    </>
  );
}

function Root() {
  useRedraw();
  return (
    <>
      <Screen />
      <Toast />
    </>
  );
}

handleLinks((address) => !APP_PAGES.test(address) && !OTHER_PAGES.test(address));
addEventListener('unauthorized', checkSession);
addEventListener('unproved', () => user.lapsed_role ?? checkSession());
addEventListener('new-session', askWorkerToSubscribe);

Promise.all([readUser(), readBranding().catch(showError)]).then(
  () => render(<Root />, document.body),
  (error: unknown) =>
    render(
      <main class="login">
        <h1>{t('The console cannot start')}</h1>
        <Failure error={asError(error)} />
      </main>,
      document.body,
    ),
);
