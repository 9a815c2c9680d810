// The app for mail, calendar, contacts and files: its login, and the events of the window.
import { render } from 'preact';
import { useLayoutEffect, useState } from 'preact/hooks';
import { connection, readSession, reconnect, session } from '../jmap/client';
import { request, statusOf } from '../shared/api';
import { APP_PAGES } from '../shared/app-pages';
import { readBranding } from '../shared/brand';
import { t } from '../shared/language';
import { lazy } from '../shared/lazy';
import { Failure } from '../shared/parts';
import { redraw, useRedraw } from '../shared/redraw';
import { go, handleLinks } from '../shared/route';
import type { User } from '../shared/session';
import { keepSlotInAddress, slot } from '../shared/slot';
import { Toast } from '../shared/toast';
import { onKey } from './keys';
import { applyPreferences } from './preferences';
import { Shell } from './shell';
import { failure, isStarted, restart, start } from './start';
import { wipeCopies } from './storage';

const Login = lazy(() => import('./login'));
const FactorSetup = lazy(() => import('../shared/factor-setup'));

const resume = (): Promise<unknown> => (isStarted ? readSession() : start());

function Locked({ onOverdue }: { onOverdue: (user: User) => void }) {
  useLayoutEffect(wipeCopies, []);

  // The server refuses a session that is overdue with a required second factor like one that has ended.
  useLayoutEffect(() => {
    request<User | null>('GET', '/session?optional=true').then(
      (user) => user?.totp_overdue && onOverdue(user),
      () => {
        // The answer to the login says the same.
      },
    );
  }, []);

  const refusal =
    failure && statusOf(failure) === 403
      ? t('You are logged in without a mail account. Log in with your email address.')
      : undefined;
  return (
    <Login
      address={isStarted ? session.username : undefined}
      notice={isStarted ? t('Your session has ended. Log in to continue.') : refusal}
      onLogIn={(user) => (user.totp_overdue ? onOverdue(user) : resume())}
    />
  );
}

const CannotStart = () => (
  <main class="login">
    <h1>{t('Your mail cannot be shown')}</h1>
    <Failure error={failure} />
    <a class="button" href="/account">
      {t('Your account')}
    </a>
  </main>
);

/** When the session ends the app is only hidden, so that nothing typed is lost. */
function Root() {
  useRedraw();
  useLayoutEffect(keepSlotInAddress);

  // The setup stays until the user has kept the recovery codes, although the connection may be back earlier.
  const [overdue, setOverdue] = useState<User | null>(null);
  const endSetup = (): void => setOverdue(null);

  const isLocked = connection === 'ended' || statusOf(failure) === 403;
  return (
    <>
      {isStarted && <Shell />}
      {overdue && <FactorSetup address={overdue.name} onDone={() => resume().then(endSetup)} onLogOut={endSetup} />}
      {!overdue && (isLocked ? <Locked onOverdue={setOverdue} /> : failure && <CannotStart />)}
      <Toast />
    </>
  );
}

handleLinks((address) => APP_PAGES.test(address));
addEventListener('keydown', onKey);
for (const type of ['online', 'offline']) addEventListener(type, reconnect);
addEventListener('unauthorized', () => isStarted && reconnect());

// The user may have logged in again in another tab.
addEventListener('visibilitychange', () => {
  redraw();
  if (isStarted && connection !== 'online' && !document.hidden) void reconnect();
});

// A page that Back restores has missed any logout since.
addEventListener('pageshow', ({ persisted }) => persisted && location.reload());

// The message is the slot, or null for all.
new BroadcastChannel('log-out').onmessage = ({ data }: MessageEvent<number | null>) => {
  if (data === null || data === slot) void restart('/mail');
};
if (navigator.serviceWorker) navigator.serviceWorker.onmessage = ({ data }: MessageEvent<string>) => go(data);

applyPreferences();
render(<Root />, document.body);
void start();
readBranding().catch(() => {});
