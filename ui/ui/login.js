// Log-in with a password and perhaps a second factor.
import { API, request } from './api.js';
import { Brand, brandName } from './brand.js';
import { Form } from './form.js';
import { useData } from './live.js';
import { Notice } from './parts.js';
import { html, useEffect, useState } from './view.js';

export const ENDED = 'Your session has ended. Log in to continue.';

const CREDENTIALS = [
  { name: 'address', label: 'Email address', attributes: { autocomplete: 'username', inputmode: 'email' } },
  { name: 'password', label: 'Password', type: 'password', attributes: { autocomplete: 'current-password' } },
];
const CODE = [
  { name: 'code', label: 'Code', hint: 'The six digits from your authenticator app, or a recovery code.', attributes: { autocomplete: 'one-time-code' } },
];

/** @param {{ notice?: string, footer?: unknown, onLogIn: (user: any) => unknown, children?: unknown }} props  Children are other ways to log in. */
export function Login({ notice, footer, onLogIn, children }) {
  const [credentials, setCredentials] = useState(/** @type {object | null} */ (null));
  useEffect(() => {
    document.title = `Log in · ${brandName()}`;
    /** @type {HTMLElement | null} */ (document.querySelector('.login input'))?.focus();
  }, [credentials]);
  const submit = async (values) => {
    const answer = await request('POST', '/session', { ...credentials, ...values });
    await (answer.code_required ? setCredentials(values) : onLogIn(answer));
  };
  return html`
    <main class="login">
      <${Brand} />
      <div class="card">
        <h1>${credentials ? 'Enter your code' : 'Log in'}</h1>
        ${notice && !credentials && html`<${Notice} level="warning">${notice}<//>`}
        <${Form} fields=${credentials ? CODE : CREDENTIALS} action="Log in" submit=${submit}>
          ${credentials && html`<button type="button" onClick=${() => setCredentials(null)}>Back</button>`}
        <//>
        ${!credentials && children}
      </div>
      ${footer && html`<p class="secondary">${footer}</p>`}
    </main>`;
}

/** The way in through the identity provider, if users have it. @param {{ page: 'mail' | 'account' }} props */
export function SingleSignOn({ page }) {
  const hasFailed = new URLSearchParams(location.search).get('login') === 'failed';
  return useData('/session/methods').data?.oidc_for_accounts && html`
    ${hasFailed && html`<${Notice} level="warning">The login through your identity provider failed, or you have no account here.<//>`}
    <a class="button" href="${API}/session/oidc?page=${page}">Log in with single sign-on</a>`;
}
