// Asks users to prove again who they are: with the password and a code, a passkey, the identity provider, or a new link.
import type { ComponentChildren } from 'preact';
import { useLayoutEffect, useState } from 'preact/hooks';
import { API, asError, invalid, Problem, request } from './api';
import { Modal } from './dialog';
import { type Field, Form, type Texts } from './form';
import { t } from './language';
import { Copyable, Failure } from './parts';
import { hasPasskeys, proveWithPasskey } from './passkeys';
import { acceptProof, cancelProof, type Proof, wantedProof } from './proof';
import { readUser, renewSession, type User, user } from './session';
import { authenticated } from './slot';

/** On this channel the window that comes back from the identity provider says "done" or "failed". */
export const PROVIDER_CHANNEL = 'proof';

/** The form below the dialog may have fields called "password" and "code" too, and the ids of fields must differ. */
const PREFIX = 'proof-';

const PASSWORD: Field = {
  name: `${PREFIX}password`,
  label: t('Your password'),
  type: 'password',
  attributes: { autocomplete: 'current-password' },
};

const CODE: Field = {
  name: `${PREFIX}code`,
  label: t('Code'),
  hint: t('The six digits from your authenticator app, or a recovery code.'),
  attributes: { autocomplete: 'one-time-code' },
};

/** The answer sets a cookie, so a description of the session that was requested earlier is outdated. */
const sendProof = (body: object): Promise<User | { code_required: true }> =>
  renewSession(request('POST', '/session/proof', body));

function PasswordProof({ cancel }: { cancel: ComponentChildren }) {
  const [needsCode, setNeedsCode] = useState(user.totp);

  async function submit(values: Texts): Promise<void> {
    const answer = await sendProof({ password: values[PASSWORD.name], code: values[CODE.name] }).catch(
      (error: unknown) => {
        throw error instanceof Problem && error.field ? invalid(PREFIX + error.field, error.message) : error;
      },
    );
    if (!('code_required' in answer)) return acceptProof();

    // The second factor was turned on after this page had read the session.
    setNeedsCode(true);
    throw invalid(CODE.name, t('Enter your code'));
  }

  return (
    <Form fields={[PASSWORD, needsCode && CODE]} action={t('Confirm')} submit={submit}>
      {cancel}
    </Form>
  );
}

/** Whether the session has got a proof in another window since it was described as `before`. */
function isProvedSince(before: User): boolean {
  if (user.id === before.id) return Boolean(user.proved_until) && user.proved_until !== before.proved_until;

  // A new link replaces the session. Any other new session may be that of another person.
  return [before, user].every(({ proofs }) => proofs.includes('link'));
}

/** The ways to give a proof. `cancel` is a button that stands beside the one that confirms. */
export function ProofForm({ proofs, cancel }: { proofs: Proof[]; cancel?: ComponentChildren }) {
  const [before] = useState(user);
  const [error, setError] = useState<Error | null>(null);

  function attempt(run: () => Promise<unknown>): void {
    setError(null);
    run().catch((cause: unknown) => setError(asError(cause)));
  }

  /** Asks the server whether another window has given the proof. If not, `complaint` is shown. */
  async function lookForProof(complaint?: string): Promise<void> {
    await readUser();
    if (isProvedSince(before)) acceptProof();
    else if (complaint) throw new Error(complaint);
  }

  async function confirmWithPasskey(): Promise<void> {
    await sendProof({ credential: await proveWithPasskey() });
    acceptProof();
  }

  useLayoutEffect(() => {
    const channel = new BroadcastChannel(PROVIDER_CHANNEL);
    channel.onmessage = () => attempt(() => lookForProof(t('Single sign-on has not confirmed who you are.')));

    // An installed app on a phone hears no message from the browser's windows, so it also looks when the user comes back.
    const onFocus = (): void => void lookForProof().catch((cause: unknown) => setError(asError(cause)));
    addEventListener('focus', onFocus);

    return () => {
      channel.close();
      removeEventListener('focus', onFocus);
    };
  }, []);

  const hasPassword = proofs.includes('password');
  return (
    <>
      {hasPassword && <PasswordProof cancel={cancel} />}
      {proofs.includes('link') && (
        <>
          <p>{t('Run this command on the server, and open its link in another tab of this browser.')}</p>
          <Copyable text="angarium web" what={t('command')} />
        </>
      )}
      <Failure error={error} />
      {proofs.includes('passkey') && hasPasskeys() && (
        <button onClick={() => attempt(confirmWithPasskey)}>{t('Confirm with a passkey')}</button>
      )}
      {proofs.includes('provider') && (
        <button onClick={() => open(authenticated(`${API}/session/oidc?proof=true`))}>
          {t('Confirm with single sign-on')}
        </button>
      )}
      {!hasPassword && (
        <div class="buttons">
          {cancel}
          {proofs.includes('link') && (
            <button
              class="primary"
              onClick={() => attempt(() => lookForProof(t('No new link has been opened in this browser.')))}
            >
              {t('Continue')}
            </button>
          )}
        </div>
      )}
    </>
  );
}

/** It opens above any other dialog, whose form keeps what was typed. */
export function ProofDialog() {
  // When the session ends, the waiting requests must not be sent for whoever logs in next.
  useLayoutEffect(() => cancelProof, []);
  if (!wantedProof) return null;

  const cancel = (
    <button type="button" onClick={cancelProof}>
      {t('Cancel')}
    </button>
  );
  return (
    <Modal class="asks-proof" aria-labelledby="proof-title" aria-describedby="proof-reason" onClose={cancelProof}>
      <h1 id="proof-title">{t('Confirm that it is you')}</h1>
      <p id="proof-reason" class="secondary">
        {user.address && `${t('You are logged in as {address}.', { address: user.address })} `}
        {t('To protect your account, please confirm that it is really you.')}
      </p>
      <ProofForm proofs={wantedProof.proofs} cancel={cancel} />
    </Modal>
  );
}
