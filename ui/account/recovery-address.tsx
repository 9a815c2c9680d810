// The recovery address in the settings of its owner.
import { useLayoutEffect } from 'preact/hooks';
import { Action } from '../shared/action';
import { request } from '../shared/api';
import type { Field, Texts } from '../shared/form';
import { t } from '../shared/language';
import { refresh, useData } from '../shared/live';
import { Failure, Item, Section } from '../shared/parts';
import { ofUser } from '../shared/session';
import { toast } from '../shared/toast';
import { CURRENT_PASSWORD } from './credentials';

const ADDRESS: Field = {
  name: 'recovery_address',
  label: t('Recovery address'),
  hint: t('Your address at another provider. Choose one that only you can read: its mail can reset your password.'),
  attributes: { inputmode: 'email', dir: 'ltr' },
};

async function setAddress(values: Texts): Promise<void> {
  await request('PUT', '/session/recovery', values);
  refresh();
  toast({ text: t('A link is on its way to {address}.', { address: values.recovery_address }) });
}

async function removeAddress(): Promise<void> {
  await request('DELETE', ofUser('/recovery'));
  refresh();
  toast({ text: t('The recovery address was removed.') });
}

function stateOf(canReset: boolean, isAllowed: boolean): string {
  if (canReset) return t('Confirmed. If you forget your password, a link is sent here.');
  if (isAllowed) return t('This address no longer gets links. Set a recovery address again.');
  return t('Only your administrator can reset your password.');
}

/** `kind` is the class of the button, and `address` what the form begins with. */
export const SetRecoveryAddress = ({ kind, address }: { kind?: string; address?: string | null }) => (
  <Action
    kind={kind}
    label={t('Set address')}
    title={t('Recovery address')}
    action={t('Send link')}
    fields={[{ ...ADDRESS, value: address }, CURRENT_PASSWORD]}
    run={setAddress}
  />
);

export function RecoveryAddress() {
  const recovery = useData<'account_recovery_show'>(ofUser('/recovery'));
  const { recovery_address: confirmed, pending, allowed = false, can_reset: canReset = false } = recovery.data ?? {};

  // The link is confirmed in another tab or on another device.
  useLayoutEffect(() => {
    if (!pending) return;
    addEventListener('focus', refresh);
    return () => removeEventListener('focus', refresh);
  }, [pending]);

  if (!allowed && !confirmed && !pending) return <Failure error={recovery.error} />;

  const set = allowed && <SetRecoveryAddress kind="bare" address={pending ?? confirmed} />;
  const remove = (
    <Action
      kind="bare danger"
      label={t('Remove')}
      title={t('Remove “{name}”?', { name: confirmed ?? pending ?? '' })}
      fields={[]}
      run={removeAddress}
    />
  );
  return (
    <Section title={t('Recovery address')} action={set}>
      <Failure error={recovery.error} />
      {confirmed || pending ? (
        <ul class="items">
          {confirmed && (
            <Item title={confirmed} detail={stateOf(canReset, allowed)}>
              {remove}
            </Item>
          )}
          {pending && (
            <Item title={pending} detail={t('Not confirmed yet. Open the link that was sent there.')}>
              {!confirmed && remove}
            </Item>
          )}
        </ul>
      ) : (
        <p class="muted">{t('None. With one, you can reset a forgotten password yourself.')}</p>
      )}
    </Section>
  );
}
