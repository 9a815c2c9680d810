// What the console shows when the session has lost its administrative role with time. A proof brings the role back.
import { useLayoutEffect } from 'preact/hooks';
import { Action } from '../shared/action';
import { Brand } from '../shared/brand';
import { userName } from '../shared/format';
import { t } from '../shared/language';
import { wantedProof } from '../shared/proof';
import { ProofForm } from '../shared/proof-dialog';
import { logOut, user } from '../shared/session';
import { ROLES } from './roles';

export function LapsedRole({ role }: { role: string }) {
  useLayoutEffect(() => document.querySelector<HTMLElement>('.login input')?.focus(), []);

  return (
    <main class="login asks-proof">
      <Brand />
      <div class="card">
        <h1>{t('Confirm that it is you')}</h1>
        <p class="secondary">
          {t('The role “{role}” needs a confirmation after an hour without administration, and every 12 hours.', {
            role: ROLES[role],
          })}
        </p>
        {!wantedProof && <ProofForm proofs={user.proofs} />}
        {user.address && <a href="/mail">{t('Your mail and calendar')}</a>}
        <Action kind="bare" label={t('Log out')} run={() => logOut('/')} />
      </div>
      <p class="secondary">{t('You are logged in as {address}.', { address: userName(user.name) })}</p>
    </main>
  );
}
