// Where an invitation leads once the password is chosen, and a required second factor is set up.
import { useLayoutEffect, useState } from 'preact/hooks';
import { asError } from '../shared/api';
import { readAll } from '../shared/live';
import { Busy, Failure, type Parent } from '../shared/parts';
import { ofUser } from '../shared/session';
import { FirstSteps } from './first-steps';

/** The parameter of the account page for this, so that a reload during the setup of the second factor keeps it. */
export const WELCOME = 'welcome';

/** An invitation also replaces a forgotten password. Such a person has logged in before this session. */
async function isNewcomer(): Promise<boolean> {
  const logins = (await readAll<'account_history'>(ofUser('/history'))).filter(({ by }) => !by);
  return logins.length <= 1 && logins.every(({ first, last }) => first === last);
}

const mayUseApp = async (): Promise<boolean> => (await fetch('/jmap/session')).status !== 403;

/** Leaves for the app. A newcomer who may not use the app gets the first steps here, before the children. */
export function Welcome({ children }: Parent) {
  const [state, setState] = useState<{ hasSteps?: boolean; error?: Error } | null>(null);

  async function lead(): Promise<void> {
    const [isNew, hasApp] = await Promise.all([isNewcomer(), mayUseApp()]);
    if (hasApp) location.replace(isNew ? '/settings/start' : '/mail');
    else setState({ hasSteps: isNew });
  }

  useLayoutEffect(() => {
    lead().catch((error: unknown) => setState({ error: asError(error) }));
  }, []);

  if (!state) return <Busy />;
  return (
    <>
      <Failure error={state.error} />
      {state.hasSteps && <FirstSteps />}
      {children}
    </>
  );
}
