// What the console shows when the session has lost its administrative role with time. A proof brings the role back.
import { useLayoutEffect } from 'preact/hooks';
import { Action } from '../shared/action';
import { Brand } from '../shared/brand';
import { userName } from '../shared/format';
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
        <h1>Confirm that it is you</h1>
        <p class="secondary">
          The role “{ROLES[role]}” needs a confirmation after an hour without administration, and every 12 hours.
        </p>
        {!wantedProof && <ProofForm proofs={user.proofs} />}
        {user.address && <a href="/mail">Your mail and calendar</a>}
        <Action kind="bare" label="Log out" run={() => logOut('/')} />
      </div>
      <p class="secondary">You are logged in as {userName(user.name)}.</p>
    </main>
  );
}
