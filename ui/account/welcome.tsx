// Where an invitation leads once the password is chosen, and a required second factor is set up.
import { t } from '../shared/language';
import { useLoaded } from '../shared/lazy';
import { readAll } from '../shared/live';
import { MAY_NOT_STAY } from '../shared/login';
import { Busy, Failure, Notice } from '../shared/parts';
import { parameter } from '../shared/route';
import { ofUser, user } from '../shared/session';

/** The parameter of the account page for this, so that a reload during the setup of the second factor keeps it. */
export const WELCOME = 'welcome';

/** The value of `WELCOME` if the person has chosen to stay logged in. */
export const WANTS_TO_STAY = 'stay';

const FIRST_STEPS = '/settings/start';

/** An invitation also replaces a forgotten password. Such a person has logged in before this session. */
async function isNewcomer(): Promise<boolean> {
  const logins = (await readAll<'account_history'>(ofUser('/history'))).filter(({ by }) => !by);
  return logins.length <= 1 && logins.every(({ first, last }) => first === last);
}

export function Welcome() {
  // A toast would vanish with this page, so the page waits until the person has read the refusal.
  const mayNotStay = parameter(WELCOME) === WANTS_TO_STAY && !user.remembered;

  const { data: nextPage, error } = useLoaded(async () => {
    const page = (await isNewcomer()) ? FIRST_STEPS : '/mail';
    if (!mayNotStay) location.replace(page);
    return page;
  }, []);

  return (
    <main class="login">
      <h1>{t('Welcome')}</h1>
      {mayNotStay && <Notice level="warning">{MAY_NOT_STAY}</Notice>}
      <Failure error={error} />
      {error || (mayNotStay && nextPage) ? (
        <a class="button" href={nextPage ?? FIRST_STEPS}>
          {t('Continue')}
        </a>
      ) : (
        <Busy />
      )}
    </main>
  );
}
