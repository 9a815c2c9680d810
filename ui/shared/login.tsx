// Login with a password and perhaps a second factor, with a passkey, or through the identity provider.
import type { ComponentChildren } from 'preact';
import { useLayoutEffect, useState } from 'preact/hooks';
import { API, asError, request } from './api';
import { Brand, brandName } from './brand';
import { Check, type Field, Form, type Texts } from './form';
import { t } from './language';
import { useJson } from './live';
import { Failure, Notice, type Parent } from './parts';
import { hasPasskeys, logInWithPasskey } from './passkeys';
import { parameter } from './route';
import type { User } from './session';
import { toast } from './toast';

export const ENDED = t('Your session has ended. Log in to continue.');

export const STAY_LOGGED_IN = t('Stay logged in on this device');
export const MAY_NOT_STAY = t('Your organisation does not let devices stay logged in.');

export interface LoginMethods {
  oidc: boolean;
  oidc_for_accounts: boolean;
  password_reset: boolean;
}

export type LoginAnswer = User | { code_required: true };

export const FORGOT_PAGE = '/account#forgot';

export const ADDRESS: Field = {
  name: 'address',
  label: t('Email address'),
  attributes: { autocomplete: 'username', inputmode: 'email', dir: 'ltr' },
};
export const CODE: Field = {
  name: 'code',
  label: t('Code'),
  hint: t('The six digits from your authenticator app, or a recovery code.'),
  attributes: { autocomplete: 'one-time-code' },
};

const PASSWORD: Field = {
  name: 'password',
  label: t('Password'),
  type: 'password',
  attributes: { autocomplete: 'current-password' },
};

export const ForgotLink = () => <a href={FORGOT_PAGE}>{t('Forgot your password?')}</a>;

export interface LoginProps extends Parent {
  /** What the field for the address begins with. */
  address?: string;
  notice?: string | false;
  footer?: ComponentChildren;
  onLogIn: (user: User) => unknown;
}

function PasskeyButton({ remember, onLogIn }: Pick<LoginProps, 'onLogIn'> & { remember: boolean }) {
  const [error, setError] = useState<Error | null>(null);
  const logIn = (): Promise<unknown> =>
    logInWithPasskey(remember)
      .then(onLogIn)
      .catch((cause: unknown) => setError(asError(cause)));
  return (
    <>
      <Failure error={error} />
      <button onClick={logIn}>{t('Log in with a passkey')}</button>
    </>
  );
}

/** The children are other ways to log in. */
export function Login({ address, notice, footer, onLogIn, children }: LoginProps) {
  const [credentials, setCredentials] = useState<Texts | null>(null);
  const [remember, setRemember] = useState(false);
  useLayoutEffect(() => {
    document.title = `${t('Log in')} · ${brandName()}`;
    const first = address && !credentials ? '.login input[type="password"]' : '.login input';
    document.querySelector<HTMLElement>(first)?.focus();
  }, [credentials]);

  async function finish(user: User): Promise<void> {
    await onLogIn(user);
    if (remember && !user.remembered) toast({ text: MAY_NOT_STAY, isError: true });
  }

  async function submit(values: Texts): Promise<void> {
    const answer = await request<LoginAnswer>('POST', '/session', { ...credentials, ...values, remember });
    if ('code_required' in answer) setCredentials(values);
    else await finish(answer);
  }

  // The choice is no value of the form, because the passkey needs it too.
  const choice = <Check label={STAY_LOGGED_IN} isOn={remember} set={setRemember} />;
  const credentialFields = [
    { ...ADDRESS, value: address },
    { ...PASSWORD, below: () => choice },
  ];

  return (
    <main class="login">
      <Brand />
      <div class="card">
        <h1>{credentials ? t('Enter your code') : t('Log in')}</h1>
        {notice && !credentials && <Notice level="warning">{notice}</Notice>}
        <Form fields={credentials ? [CODE] : credentialFields} action={t('Log in')} submit={submit}>
          {credentials && (
            <button type="button" onClick={() => setCredentials(null)}>
              {t('Back')}
            </button>
          )}
        </Form>
        {!credentials && hasPasskeys() && <PasskeyButton remember={remember} onLogIn={finish} />}
        {!credentials && children}
      </div>
      {footer && <p class="secondary">{footer}</p>}
    </main>
  );
}

/** The login of users, who may also have the identity provider. */
export default function UserLogin({ page, children, ...props }: LoginProps & { page: 'mail' | 'account' }) {
  const methods = useJson<LoginMethods>('/session/methods');
  return (
    <Login {...props}>
      {methods.data?.oidc_for_accounts && (
        <>
          {parameter('login') === 'failed' && (
            <Notice level="warning">{t('Single sign-on did not work, or you have no account here.')}</Notice>
          )}
          <a class="button" href={`${API}/session/oidc?page=${page}`}>
            {t('Log in with single sign-on')}
          </a>
        </>
      )}
      {methods.data?.password_reset && <ForgotLink />}
      {children}
    </Login>
  );
}
