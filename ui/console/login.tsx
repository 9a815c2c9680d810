// The login of the console: also through the identity provider, or with a link.
import { useLayoutEffect } from 'preact/hooks';
import { wipeCopies } from '../app/storage';
import { API } from '../shared/api';
import { t } from '../shared/language';
import { useJson } from '../shared/live';
import { ENDED, ForgotLink, Login, type LoginMethods } from '../shared/login';
import { Failure } from '../shared/parts';
import { parameter, setParameters } from '../shared/route';
import { hasEnded, lastAddress, setUser, type User } from '../shared/session';
import { rich } from './rich';

const FAILURES = new Map([
  ['expired', t('This link has been used or has expired.')],
  ['failed', t('The login through your identity provider failed, or you have no role on this server.')],
]);

function onLogIn(user: User): void {
  setParameters({ login: null });
  setUser(user);
}

export default function ConsoleLogin() {
  useLayoutEffect(wipeCopies, []);

  const methods = useJson<LoginMethods>('/session/methods');
  const footer = rich(t('Do you run this server? {command} prints a link that logs you in.'), {
    command: <code>angarium web</code>,
  });

  return (
    <Login
      address={lastAddress}
      notice={hasEnded ? ENDED : FAILURES.get(parameter('login'))}
      footer={footer}
      onLogIn={onLogIn}
    >
      <Failure error={methods.error} />
      {methods.data?.oidc && (
        <a class="button" href={`${API}/session/oidc`}>
          {t('Log in with single sign-on')}
        </a>
      )}
      {methods.data?.password_reset && <ForgotLink />}
    </Login>
  );
}
