// The page of an invitation, on which a person chooses the password.
import { setUser } from '../admin/session.js';
import { Problem, request } from '../ui/api.js';
import { Brand, brandName } from '../ui/brand.js';
import { Form } from '../ui/form.js';
import { html, useEffect } from '../ui/view.js';

const attributes = { autocomplete: 'new-password' };
const FIELDS = [
  { name: 'password', label: 'Password', type: 'password', attributes, hint: 'Several words that you use nowhere else make a good one.' },
  { name: 'again', label: 'The same again', type: 'password', attributes },
];

export const invitationCode = () => new URLSearchParams(location.hash.slice(1)).get('invitation');

/** @param {{ password: string, again: string }} values */
async function accept({ password, again }) {
  if (password !== again) throw new Problem({ status: 400, detail: 'the two passwords differ', field: 'again' });
  const { address } = await request('POST', '/session/invitation', { invitation: invitationCode(), password });
  history.replaceState(null, '', location.pathname);

  // With a second factor, the usual login follows.
  const answer = await request('POST', '/session', { address, password });
  setUser(answer.code_required ? null : answer);
}

export function Invitation() {
  useEffect(() => (document.title = `Choose your password · ${brandName()}`), []);
  return html`
    <main class="login">
      <${Brand} />
      <div class="card"><h1>Choose your password</h1><${Form} fields=${FIELDS} action="Save and log in" submit=${accept} /></div>
    </main>`;
}
