// The server refuses a sensitive request unless the user has recently proved who they are. Such a request waits here for the
// dialog of `proof-dialog.tsx`, and is then sent again.
import { redraw } from './redraw';

export type Proof = 'password' | 'passkey' | 'provider' | 'link';

interface WantedProof {
  /** The ways that the server accepts from this session. */
  proofs: Proof[];
  isGiven: Promise<boolean>;
  settle: (isGiven: boolean) => void;
}

/** What the dialog asks for, while requests wait for it. */
export let wantedProof: WantedProof | null = null;

/** How many proofs the user has given on this page. */
export let proofsGiven = 0;

/** Opens the dialog, or joins the one that is open. The answer is false after Cancel. */
export function askForProof(proofs: Proof[]): Promise<boolean> {
  if (!wantedProof) {
    let settle: WantedProof['settle'] = () => {};
    const isGiven = new Promise<boolean>((resolve) => (settle = resolve));
    wantedProof = { proofs, isGiven, settle };
    redraw();
  }
  return wantedProof.isGiven;
}

function closeDialog(isGiven: boolean): void {
  wantedProof?.settle(isGiven);
  wantedProof = null;
  redraw();
}

export function acceptProof(): void {
  proofsGiven++;
  closeDialog(true);
}

export function cancelProof(): void {
  if (wantedProof) closeDialog(false);
}
