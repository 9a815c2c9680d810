// The page of one's own account. The settings of the app have the same, but this also works for those who may not use JMAP.
import { render } from 'preact';
import { useLayoutEffect } from 'preact/hooks';
import { wipeCopies } from '../app/storage';
import { Action } from '../shared/action';
import { asError } from '../shared/api';
import { Brand, brandName, readBranding } from '../shared/brand';
import { ask, Dialog } from '../shared/dialog';
import { FactorReminder } from '../shared/factor-reminder';
import FactorSetup from '../shared/factor-setup';
import { t } from '../shared/language';
import UserLogin, { ENDED } from '../shared/login';
import { Failure, Section } from '../shared/parts';
import { ProofDialog } from '../shared/proof-dialog';
import { redraw, useRedraw } from '../shared/redraw';
import { askWorkerToSubscribe } from '../shared/registration';
import { parameter } from '../shared/route';
import { hasEnded, isLoggedIn, lastAddress, logOut, ofUser, readUser, setUser, user } from '../shared/session';
import { showError, Toast, toast } from '../shared/toast';
import { MailAccess } from './credentials';
import { DeviceList } from './devices';
import { Invitation, invitationCode } from './invitation';
import { DeletedMail, Exports, Forwarding, Quarantine, Senders } from './mail';
import { Programs } from './programs';
import { ProviderProof } from './provider-proof';
import { recoveryPage } from './recovery';
import { History, LogIn } from './security';
import { Sessions } from './sessions';
import { WELCOME, Welcome } from './welcome';

function Account({ address }: { address: string }) {
  useLayoutEffect(() => {
    document.title = `${t('Your account')} · ${brandName()}`;

    // The next user of this tab must not see them.
    return () => {
      ask(null);
      toast(null);
    };
  }, []);

  return (
    <main class="account">
      <div>
        <h1>{t('Your account')}</h1>
        <p class="secondary">{t('You are logged in as {address}.', { address })}</p>
      </div>
      <FactorReminder />
      <Quarantine />
      <LogIn />
      <Programs />
      <Sessions />
      <Section title={t('Phones')}>
        <DeviceList address={address} />
      </Section>
      <Forwarding />
      <Senders at={ofUser('/senders')} />
      <DeletedMail />
      <Exports />
      <History />
      <MailAccess address={address} />
    </main>
  );
}

function Login() {
  useLayoutEffect(wipeCopies, []);
  return <UserLogin page="account" address={lastAddress} notice={hasEnded && ENDED} onLogIn={setUser} />;
}

function Page() {
  if (parameter('proof')) return <ProviderProof outcome={parameter('proof')} />;

  const recovery = recoveryPage();
  if (recovery) return recovery;
  if (invitationCode()) return <Invitation />;
  if (user.totp_overdue) return <FactorSetup address={user.name} onDone={readUser} onLogOut={readUser} />;
  if (!isLoggedIn()) return <Login />;
  if (parameter(WELCOME)) return <Welcome />;

  return (
    <>
      <header class="account-bar">
        <Brand />
        <a class="button" href="/mail">
          {t('Back to mail')}
        </a>
        <Action label={t('Log out')} run={() => logOut('/account')} />
      </header>
      {user.address ? (
        <Account address={user.address} />
      ) : (
        <main class="account">
          <h1>{t('Your account')}</h1>
          <p>{t('You are logged in without a mail account, so there is nothing to show here.')}</p>
        </main>
      )}
      <Dialog />
      <ProofDialog />
    </>
  );
}

function Root() {
  useRedraw();
  return (
    <>
      <Page />
      <Toast />
    </>
  );
}

addEventListener('hashchange', redraw);
addEventListener('new-session', askWorkerToSubscribe);
addEventListener('unauthorized', () => {
  if (isLoggedIn()) readUser().catch(showError);
});

Promise.all([readUser(), readBranding().catch(showError)]).then(
  () => render(<Root />, document.body),
  (error: unknown) =>
    render(
      <main class="login">
        <h1>{t('This page cannot start')}</h1>
        <Failure error={asError(error)} />
      </main>,
      document.body,
    ),
);
