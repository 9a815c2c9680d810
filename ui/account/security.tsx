// What opens an account: its password, second factor and passkeys. The app, the account page and the console show these.
import { Action } from '../shared/action';
import { invalid, path, request, type Row } from '../shared/api';
import { Details } from '../shared/details';
import { ask, showSecret } from '../shared/dialog';
import type { Field, Texts } from '../shared/form';
import { day, shortTime, userName } from '../shared/format';
import { t } from '../shared/language';
import { refresh, useJson, useList } from '../shared/live';
import { Copyable, Item, items, Section } from '../shared/parts';
import { addPasskey, hasPasskeys } from '../shared/passkeys';
import { type Modules, QrCode } from '../shared/qr';
import { ofUser, renewSession, user } from '../shared/session';
import { toast } from '../shared/toast';
import { AppPasswords, CURRENT_PASSWORD, NEW_PASSWORD } from './credentials';
import { deedWords, loginWords } from './history-words';
import { RecoveryAddress } from './recovery-address';
import { browserOf } from './sessions';

interface Passkey {
  id: string;
  name: string;
  created: string;
  last_used: string | null;
}

const CODE: Field = { name: 'code', label: t('Code'), attributes: { autocomplete: 'one-time-code' } };
const OLD_CODE: Field = { ...CODE, name: 'old_code', label: t('Code of the old device, or a recovery code') };
const PASSWORDS: Field[] = [
  { ...CURRENT_PASSWORD, name: 'old_password' },
  NEW_PASSWORD,
  { ...NEW_PASSWORD, name: 'repeated', label: t('Repeat the password') },
];

/** How the history names whoever has reset the password. */
const RECOVERY_LINK = 'recovery link';

async function changePassword({ repeated, ...values }: Texts): Promise<void> {
  if (repeated !== values.password) throw invalid('repeated', t('The two passwords are not the same.'));

  await renewSession(request('PUT', '/session/password', values));
  toast({ text: t('Your password was changed.') });
}

/** A user who has a second factor moves it to another device. */
async function turnOn(): Promise<void> {
  const { secret, qr } = await request<{ secret: string; qr: Modules }>('POST', '/session/totp');

  async function submit(values: Texts): Promise<void> {
    const answer = await renewSession(
      request<{ recovery_codes: string[] }>('PUT', '/session/totp', { secret, ...values }),
    );
    showSecret(
      t('Recovery codes'),
      t('If you lose your device, each code of this list logs you in once.'),
      answer.recovery_codes.join('\n'),
    );
  }

  ask({
    title: t('Set up a second factor'),
    text: t('Scan this with an authenticator app, or enter the key there. Then type the code that it shows.'),
    body: (
      <>
        <QrCode {...qr} label={t('QR code')} />
        <Copyable text={secret} what={t('secret')} />
      </>
    ),
    fields: [CODE, user.totp && OLD_CODE, CURRENT_PASSWORD],
    action: t('Turn on'),
    submit,
  });
}

export const SetUpFactor = () => <Action kind="primary" label={`${t('Set up')}…`} run={turnOn} />;

async function turnOff(values: Texts): Promise<void> {
  await renewSession(request('DELETE', '/session/totp', values));
  toast({ text: t('The second factor was turned off.') });
}

const lastUse = (at?: string | null): string => (at ? t('last used {time}', { time: shortTime(at) }) : t('never used'));

function Passkeys() {
  const { data, error } = useJson<{ items: Passkey[] }>('/session/passkeys');
  const done = (text: string) => () => {
    refresh();
    toast({ text });
  };

  const add = hasPasskeys() && (
    <Action
      kind="bare"
      label={t('Add passkey')}
      title={t('Add passkey')}
      fields={[{ name: 'name', label: t('Name'), value: browserOf(navigator.userAgent) }, CURRENT_PASSWORD]}
      run={(values) => addPasskey(values).then(done(t('Passkey added.')))}
    />
  );
  return (
    <Section title={t('Passkeys')} action={add}>
      {items(
        { data: data?.items, error },
        hasPasskeys()
          ? t('A passkey logs you in with your fingerprint, face or PIN.')
          : t('Passkeys do not work in this browser, or at this address.'),
        ({ id, name, last_used }) => (
          <Item key={id} title={name} detail={lastUse(last_used)}>
            <Action
              kind="bare danger"
              label={t('Remove')}
              title={t('Remove “{name}”?', { name })}
              fields={[]}
              run={() => request('DELETE', '/session/passkeys', { id }).then(done(t('Passkey removed.')))}
            />
          </Item>
        ),
      )}
    </Section>
  );
}

export const LogIn = () => (
  <>
    <Section title={t('Logging in')}>
      <ul class="items">
        <Item title={t('Password')} detail={t('Changing it logs you out on your other devices.')}>
          <Action label={t('Change password')} title={t('Change password')} fields={PASSWORDS} run={changePassword} />
        </Item>
        <Item
          title={t('Second factor')}
          detail={
            user.totp
              ? t('On: logging in here needs a code from your app.')
              : t('Off. With it, logging in also needs a code from your phone.')
          }
        >
          {user.totp ? (
            <div class="buttons">
              <Action label={`${t('Change device')}…`} run={turnOn} />
              {!user.totp_required && (
                <Action
                  kind="danger"
                  label={t('Turn off')}
                  title={t('Turn off the second factor?')}
                  fields={[CODE, CURRENT_PASSWORD]}
                  run={turnOff}
                />
              )}
            </div>
          ) : (
            <SetUpFactor />
          )}
        </Item>
      </ul>
    </Section>
    <RecoveryAddress />
    <Passkeys />
    <AppPasswords address={user.address ?? ''} />
  </>
);

function Access({ by, what, peer, first, last }: Row<'account_history'>) {
  const { text, rest } = by ? deedWords(what) : loginWords(what);
  const isLink = by === RECOVERY_LINK;
  const detail = [
    by && !isLink ? t('An administrator, or a program with access') : peer,
    day(first) !== day(last) && t('since {day}', { day: day(first) }),
  ];

  const title = (
    <>
      {by && <b>{isLink ? t('Link for a forgotten password') : userName(by)}: </b>}
      {text}
      <Details lines={[rest]} />
    </>
  );
  return (
    <Item title={title} detail={detail.filter(Boolean).join(' · ')}>
      <span class="muted">{shortTime(last)}</span>
    </Item>
  );
}

/** Of the user, or with an address of the account that an administrator looks at. */
export function History({ address }: { address?: string }) {
  const list = useList<'account_history'>(address ? path`/accounts/${address}/history` : ofUser('/history'));

  return (
    <Section title={t('Who had access')}>
      {!address && (
        <p class="secondary">
          {t(
            'If you do not recognise a login, change your password and remove the app passwords and passkeys that you do not need.',
          )}
        </p>
      )}
      {items(list, t('Nobody in the last 90 days.'), (entry) => (
        <Access {...entry} />
      ))}
    </Section>
  );
}
