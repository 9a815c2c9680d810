// The pages for a forgotten password, which need no login. Opening a link changes nothing, because mail scanners open links too.
import type { ComponentChildren } from 'preact';
import { useLayoutEffect, useState } from 'preact/hooks';
import { asError, invalid, request, statusOf } from '../shared/api';
import { Brand, brandName } from '../shared/brand';
import { type Fields, Form, type Texts } from '../shared/form';
import { t } from '../shared/language';
import { ADDRESS, CODE, FORGOT_PAGE } from '../shared/login';
import { loaded, type Loading, Notice, type Parent } from '../shared/parts';
import { proveWithPasskey } from '../shared/passkeys';

import { NEW_PASSWORD } from './credentials';

interface ResetLink {
  address: string;
  totp: boolean;
  passkey: boolean;
}

interface ConfirmationLink {
  address: string;
  recovery_address: string;
}

function Card({ title, children }: Parent & { title: string }) {
  useLayoutEffect(() => {
    document.title = `${title} · ${brandName()}`;
    document.querySelector<HTMLElement>('.login input')?.focus();
  }, [title]);

  return (
    <main class="login">
      <Brand />
      <div class="card" aria-live="polite">
        <h1>{title}</h1>
        {children}
      </div>
    </main>
  );
}

const Ended = () => <Notice level="warning">{t('This link has been used or has expired.')}</Notice>;

/** What the server says about the code of a link. */
function useLink<T>(path: string, link: string): Loading<T> {
  const [state, setState] = useState<Loading<T>>({});
  useLayoutEffect(() => {
    request<T>('POST', path, { link }).then(
      (data) => setState({ data }),
      (error: unknown) => setState({ error: asError(error) }),
    );
  }, [path, link]);
  return state;
}

function ForgotPage() {
  const [minutes, setMinutes] = useState<number | null>(null);

  async function submit(values: Texts): Promise<void> {
    const answer = await request<{ valid_seconds: number }>('POST', '/session/reset-request', values);
    setMinutes(Math.ceil(answer.valid_seconds / 60));
  }

  return (
    <Card title={t('Forgot your password?')}>
      {minutes === null ? (
        <>
          <p>{t('Enter the address that you log in with. A link is sent to your recovery address.')}</p>
          <Form fields={[ADDRESS]} action={t('Send link')} submit={submit} />
        </>
      ) : (
        <>
          <Notice>
            {t('If this account has a recovery address, a link is on its way there. It works for {minutes} min.', {
              minutes,
            })}
          </Notice>
          <p class="secondary">{t('If nothing arrives, look in the spam folder there, or ask your administrator.')}</p>
        </>
      )}
      <a href="/mail">{t('Back to the login')}</a>
    </Card>
  );
}

function ResetForm({ link, address, totp, passkey }: ResetLink & { link: string }) {
  const [isDone, setDone] = useState(false);

  async function submit({ password, again, code }: Texts): Promise<void> {
    if (password !== again) throw invalid('again', t('The two passwords are not the same.'));

    const credential = passkey && !code ? await proveWithPasskey() : undefined;
    await request('PUT', '/session/reset', { link, password, code, credential });
    setDone(true);
  }

  if (isDone) {
    return (
      <>
        <Notice>{t('Your password was changed, and you are logged out on all devices.')}</Notice>
        <a class="button primary" href="/mail">
          {t('Log in')}
        </a>
      </>
    );
  }

  const fields: Fields = [
    // The address tells a password manager which entry to update.
    { ...ADDRESS, value: address, attributes: { ...ADDRESS.attributes, readOnly: true } },
    { ...NEW_PASSWORD, hint: t('A good password is several words that you use nowhere else.') },
    { ...NEW_PASSWORD, name: 'again', label: t('Repeat the password') },
    totp && { ...CODE, isOptional: passkey },
  ];
  return (
    <>
      {passkey && (
        <p>
          {totp ? t('Without a code, you will be asked for your passkey.') : t('You will be asked for your passkey.')}
        </p>
      )}
      <Form fields={fields} action={t('Change password')} submit={submit} />
      {(totp || passkey) && (
        <p class="secondary">{t('If you have lost your second factor too, ask your administrator.')}</p>
      )}
    </>
  );
}

function ResetPage({ link }: { link: string }) {
  const found = useLink<ResetLink>('/session/reset', link);
  return (
    <Card title={t('Password')}>
      {statusOf(found.error) === 401 ? (
        <>
          <Ended />
          <a class="button" href={FORGOT_PAGE}>
            {t('Ask for a new link')}
          </a>
        </>
      ) : (
        loaded(found, (details) => <ResetForm link={link} {...details} />)
      )}
    </Card>
  );
}

function ConfirmationForm({ link, address, recovery_address: recovery }: ConfirmationLink & { link: string }) {
  const [isDone, setDone] = useState(false);

  async function submit(): Promise<void> {
    await request('PUT', '/session/recovery-confirmation', { link });
    setDone(true);
  }

  if (isDone) return <Notice>{t('Your recovery address is confirmed. You can close this page.')}</Notice>;
  return (
    <>
      <p>{t('Should links that reset the password of {address} go to {recovery}?', { address, recovery })}</p>
      <Form action={t('Confirm address')} submit={submit} />
    </>
  );
}

function ConfirmationPage({ link }: { link: string }) {
  const found = useLink<ConfirmationLink>('/session/recovery-confirmation', link);
  return (
    <Card title={t('Recovery address')}>
      {statusOf(found.error) === 401 ? (
        <Ended />
      ) : (
        loaded(found, (details) => <ConfirmationForm link={link} {...details} />)
      )}
    </Card>
  );
}

/** The page that the fragment of the address names, if any. */
export function recoveryPage(): ComponentChildren {
  const fragment = new URLSearchParams(location.hash.slice(1));
  const reset = fragment.get('reset');
  const confirmation = fragment.get('recovery');

  if (reset) return <ResetPage key={reset} link={reset} />;
  if (confirmation) return <ConfirmationPage key={confirmation} link={confirmation} />;
  return fragment.has('forgot') ? <ForgotPage /> : null;
}
