// The only page for a user whose organisation requires a second factor, once the period of grace has ended.
import { useLayoutEffect, useState } from 'preact/hooks';
import { request } from './api';
import { Brand, brandName } from './brand';
import { type Field, Form, type Texts } from './form';
import { t } from './language';
import { useLoaded } from './lazy';
import { Copyable, loaded, Notice } from './parts';
import { type Modules, QrCode } from './qr';
import { endOwnSession } from './session';
import { attempt } from './toast';

const FIELDS: Field[] = [
  { name: 'code', label: t('Code'), attributes: { autocomplete: 'one-time-code', inputmode: 'numeric' } },
  {
    name: 'password',
    label: t('Current password'),
    type: 'password',
    attributes: { autocomplete: 'current-password' },
  },
];

function NewFactor({ onAdded }: { onAdded: (recoveryCodes: string[]) => void }) {
  const proposal = useLoaded(() => request<{ secret: string; qr: Modules }>('POST', '/session/totp'), []);

  async function submit(values: Texts): Promise<void> {
    const body = { secret: proposal.data?.secret, ...values };
    const answer = await request<{ recovery_codes: string[] }>('PUT', '/session/totp', body);
    onAdded(answer.recovery_codes);
  }

  return loaded(proposal, ({ secret, qr }) => (
    <>
      <p class="secondary">
        {t('Scan this with an authenticator app, or enter the key there. Then type the code that it shows.')}
      </p>
      <QrCode {...qr} label={t('QR code')} />
      <Copyable text={secret} what={t('secret')} />
      <Form fields={FIELDS} action={t('Turn on')} submit={submit} />
    </>
  ));
}

interface FactorSetupProps {
  address: string;
  /** Called when the user has a second factor. */
  onDone: () => Promise<unknown>;
  onLogOut: () => unknown;
}

export default function FactorSetup({ address, onDone, onLogOut }: FactorSetupProps) {
  const [recoveryCodes, setRecoveryCodes] = useState<string[] | null>(null);
  const title = recoveryCodes ? t('Recovery codes') : t('Set up a second factor');
  useLayoutEffect(() => {
    document.title = `${title} · ${brandName()}`;
    document.querySelector<HTMLElement>('.factor-setup h1')?.focus();
  }, [title]);

  return (
    <main class="login factor-setup">
      <Brand />
      <div class="card">
        <h1 tabindex={-1}>{title}</h1>
        {recoveryCodes ? (
          <>
            <p class="secondary">
              {t('If you lose your device, each code of this list logs you in once.')}{' '}
              {t('Copy it now: it is not shown again.')}
            </p>
            <Copyable text={recoveryCodes.join('\n')} what={t('secret')} />
            <p class="secondary">
              {t('Each mail program now needs an app password. Add these in your security settings.')}
            </p>
            <Form action={t('Done')} submit={onDone} />
          </>
        ) : (
          <>
            <Notice level="warning">{t('Your organisation requires a second factor. Set one up to continue.')}</Notice>
            <NewFactor onAdded={setRecoveryCodes} />
            <button onClick={() => attempt(() => endOwnSession().then(onLogOut))}>{t('Log out')}</button>
          </>
        )}
      </div>
      <p class="secondary">{t('You are logged in as {address}.', { address })}</p>
    </main>
  );
}
