// The page of an invitation, on which a person chooses the password.
import { useLayoutEffect } from 'preact/hooks';
import { invalid, request } from '../shared/api';
import { Brand, brandName } from '../shared/brand';
import { type Field, Form, type Values } from '../shared/form';
import { t } from '../shared/language';
import { type LoginAnswer, STAY_LOGGED_IN } from '../shared/login';
import { setUser } from '../shared/session';
import { WANTS_TO_STAY, WELCOME } from './welcome';

const attributes = { autocomplete: 'new-password' };
const FIELDS: Field[] = [
  {
    name: 'password',
    label: t('Password'),
    type: 'password',
    attributes,
    hint: t('A good password is several words that you use nowhere else.'),
  },
  { name: 'again', label: t('Repeat the password'), type: 'password', attributes },
  { name: 'remember', label: STAY_LOGGED_IN, type: 'checkbox' },
];

export const invitationCode = (): string | null => new URLSearchParams(location.hash.slice(1)).get('invitation');

async function accept({ password, again, remember }: Values): Promise<void> {
  if (password !== again) throw invalid('again', t('The two passwords are not the same.'));

  const { address } = await request<{ address: string }>('POST', '/session/invitation', {
    invitation: invitationCode(),
    password,
  });
  history.replaceState(null, '', `${location.pathname}?${WELCOME}=${remember ? WANTS_TO_STAY : 1}`);

  // With a second factor, the usual login follows.
  const answer = await request<LoginAnswer>('POST', '/session', { address, password, remember: Boolean(remember) });
  setUser('code_required' in answer ? null : answer);
}

export function Invitation() {
  useLayoutEffect(() => {
    document.title = `${t('Choose your password')} · ${brandName()}`;
  }, []);

  return (
    <main class="login">
      <Brand />
      <div class="card">
        <h1>{t('Choose your password')}</h1>
        <Form fields={FIELDS} action={t('Save and log in')} submit={accept} />
      </div>
    </main>
  );
}
