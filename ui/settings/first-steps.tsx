// The steps of a person's first day. No progress is stored: a step is done if the server has its result.
import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { isProgramLogin } from '../account/history-words';
import { SetRecoveryAddress } from '../account/recovery-address';
import { SetUpFactor } from '../account/security';
import { isPhoneBrowser, sessionsOf } from '../account/sessions';
import type { Answer, Row } from '../shared/api';
import { classes } from '../shared/classes';
import { dateTime } from '../shared/format';
import { Icon } from '../shared/icons';
import { t } from '../shared/language';
import { useData, useWholeList } from '../shared/live';
import { Busy, Failure, type Parent, Section } from '../shared/parts';
import { ofUser, user } from '../shared/session';
import { PhoneSetup } from './phone-setup';

export interface Step {
  title: string;
  isDone: boolean;
  body: ComponentChildren;
}

/** A phone logs in, and a recovery address is confirmed, on another device. */
const UPDATES = { every: 5000 };

const factorStep = (deadline: string): Step => ({
  title: t('Set up a second factor'),
  isDone: false,
  body: (
    <>
      <p class="secondary">
        {t('Your organisation requires a second factor from {time}.', { time: dateTime(deadline) })}
      </p>
      <div class="buttons">
        <SetUpFactor />
      </div>
    </>
  ),
});

/** Opening the invitation on a phone does not set that phone up. */
const isSetUpPhone = ({ client, current, remembered }: Row<'session_list'>): boolean =>
  isPhoneBrowser(client) && (remembered || !current);

function recoveryStep({ can_reset: canReset, pending }: Answer<'account_recovery_show'>): Step {
  let state = t('If you ever forget your password, a link to choose a new one is sent to another address of yours.');
  if (pending) state = t('Open the link that was sent to {address} to finish this step.', { address: pending });

  return {
    title: t('Add a recovery address'),
    isDone: canReset,
    body: (
      <>
        <p class="secondary">{state}</p>
        <div class="buttons">
          <SetRecoveryAddress kind={pending || canReset ? undefined : 'primary'} address={pending} />
        </div>
      </>
    ),
  };
}

/** One step is open: the one that the user has chosen, or else the first that is neither done nor skipped. */
function StepList({ steps }: { steps: Step[] }) {
  const [chosen, setChosen] = useState<string | null>(null);
  const [skipped, setSkipped] = useState<string[]>([]);
  const open = chosen ?? steps.find(({ title, isDone }) => !isDone && !skipped.includes(title))?.title;

  function skip(title: string): void {
    setSkipped([...skipped, title]);
    setChosen(null);
  }

  return (
    <ol class="first-steps">
      {steps.map(({ title, isDone, body }, index) => (
        <li key={title} class={classes(isDone && 'done')}>
          <h3>
            <button aria-expanded={title === open} onClick={() => (title === open ? skip(title) : setChosen(title))}>
              <i aria-hidden="true">{isDone ? <Icon name="done" /> : index + 1}</i>
              {title}
              <span class="muted">{isDone ? t('Done|step') : skipped.includes(title) && t('Skipped')}</span>
            </button>
          </h3>
          {title === open && (
            <div>
              {body}
              {!isDone && (
                <button class="bare" onClick={() => skip(title)}>
                  {t('Skip for now')}
                </button>
              )}
            </div>
          )}
        </li>
      ))}
    </ol>
  );
}

/** The children follow the steps. */
export function FirstSteps({ importStep, children }: Parent & { importStep: Step }) {
  const sessions = useWholeList<'session_list'>(sessionsOf(user.address), UPDATES);
  const history = useWholeList<'account_history'>(ofUser('/history'), UPDATES);
  const recovery = useData<'account_recovery_show'>(ofUser('/recovery'), UPDATES);

  const error = sessions.error ?? history.error ?? recovery.error;
  if (!sessions.data || !history.data || !recovery.data) return error ? <Failure error={error} /> : <Busy />;

  const phoneStep: Step = {
    title: t('Set up your phone or mail program'),
    isDone: sessions.data.some(isSetUpPhone) || history.data.some(({ by, what }) => !by && isProgramLogin(what)),
    body: <PhoneSetup />,
  };
  const steps = [
    user.totp_deadline && factorStep(user.totp_deadline),
    importStep,
    phoneStep,
    recovery.data.allowed && recoveryStep(recovery.data),
  ];

  return (
    <Section title={t('Welcome')}>
      <p class="secondary">{t('These steps help you get started. You can skip any of them.')}</p>
      <Failure error={error} />
      <StepList steps={steps.flatMap((step) => step || [])} />
      {!recovery.data.allowed && <p class="secondary">{t('Only your administrator can reset your password.')}</p>}
      {children}
    </Section>
  );
}
