// Where an invitation leads once the password is chosen, and a required second factor is set up.
import { t } from '../shared/language';
import { useLoaded } from '../shared/lazy';
import { readAll } from '../shared/live';
import { Busy, Failure } from '../shared/parts';
import { ofUser } from '../shared/session';

/** The parameter of the account page for this, so that a reload during the setup of the second factor keeps it. */
export const WELCOME = 'welcome';

const FIRST_STEPS = '/settings/start';

/** An invitation also replaces a forgotten password. Such a person has logged in before this session. */
async function isNewcomer(): Promise<boolean> {
  const logins = (await readAll<'account_history'>(ofUser('/history'))).filter(({ by }) => !by);
  return logins.length <= 1 && logins.every(({ first, last }) => first === last);
}

export function Welcome() {
  const { error } = useLoaded(async () => location.replace((await isNewcomer()) ? FIRST_STEPS : '/mail'), []);

  return (
    <main class="login">
      <h1>{t('Welcome')}</h1>
      {error ? (
        <>
          <Failure error={error} />
          <a class="button" href={FIRST_STEPS}>
            {t('Continue')}
          </a>
        </>
      ) : (
        <Busy />
      )}
    </main>
  );
}
