// The login of the app, with the ways to the other accounts of this browser.
import { useState } from 'preact/hooks';
import { hasUnsavedMessages } from '../mail/compose/unsaved';
import { t } from '../shared/language';
import UserLogin, { type LoginProps } from '../shared/login';
import { Notice } from '../shared/parts';
import { slot } from '../shared/slot';
import { attempt } from '../shared/toast';
import { accountIn, otherAccounts, switchTo } from './known-accounts';
import { endThis } from './log-out';

export default function AppLogin({ address, notice, ...props }: LoginProps) {
  const others = otherAccounts();
  const ended = others.length ? accountIn(slot) : undefined;
  const warning =
    hasUnsavedMessages() &&
    t(
      'A message that was written in this browser has not reached the server yet. Log in to the same account to keep it.',
    );

  return (
    <UserLogin
      page="mail"
      address={address ?? ended?.address}
      notice={[notice, warning].filter(Boolean).join(' ')}
      {...props}
    >
      {others.map((other) => (
        <button key={other.slot} onClick={() => switchTo(other.slot)}>
          <span class="truncate">{t('Continue as {address}', { address: other.address })}</span>
        </button>
      ))}
      {ended && <RemoveButton />}
    </UserLogin>
  );
}

/** It asks in place: the app's dialog may hold something of the account, and stays hidden until the login. */
function RemoveButton() {
  const [isAsking, setAsking] = useState(false);
  return (
    <>
      {isAsking && (
        <Notice level="warning">{t('Drafts and changes that have not reached the server are lost.')}</Notice>
      )}
      <button class="bare danger" onClick={() => (isAsking ? attempt(endThis) : setAsking(true))}>
        {isAsking ? t('Remove') : t('Remove this account from the browser')}
      </button>
    </>
  );
}
