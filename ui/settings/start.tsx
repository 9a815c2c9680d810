// The first steps in the app, which begin with the import of old mail.
import { useLayoutEffect, useState } from 'preact/hooks';
import { importServer } from '../calendar/collections';
import { call } from '../jmap/client';
import { onChange } from '../jmap/push';
import { asError } from '../shared/api';
import { utcDate } from '../shared/days';
import { t } from '../shared/language';
import { useData, useList } from '../shared/live';
import { Busy, Failure, type Loading } from '../shared/parts';
import { ofUser } from '../shared/session';
import { FirstSteps } from './first-steps';
import { askImport } from './import';

/** Whether the account has mail from before a time. Imported mail keeps the time at which it first arrived. */
function useHasMailBefore(time?: string): Loading<boolean> {
  const [state, setState] = useState<Loading<boolean>>({});

  useLayoutEffect(() => {
    if (!time || state.data) return;

    const query = { filter: { before: utcDate(new Date(time)) }, limit: 1 };
    const read = (): Promise<void> =>
      call('Email/query', query, { isBackground: true }).then(
        ({ ids }) => setState({ data: ids.length > 0 }),
        (error: unknown) => setState({ error: asError(error) }),
      );
    void read();
    return onChange('Email', read);
  }, [time, state.data === true]);
  return state;
}

const ImportChoices = ({ mayConnect }: { mayConnect: boolean }) => (
  <>
    <p class="secondary">
      {t('Copy your mail, calendars and contacts from your old provider. Nothing is deleted there.')}
    </p>
    <div class="buttons">
      <button class="primary" onClick={askImport}>
        {t('Import mail')}…
      </button>
      <button onClick={importServer}>{t('Calendars and contacts')}…</button>
    </div>
    {mayConnect && (
      <p>
        <a href="/settings/connected">{t('Keep getting the mail that arrives at your old address')}</a>
      </p>
    )}
  </>
);

export function Start() {
  const account = useData<'account_show'>(ofUser());
  const connected = useList<'fetch_list'>(ofUser('/connected-accounts'));
  const oldMail = useHasMailBefore(account.data?.created);

  const error = account.error ?? connected.error ?? oldMail.error;
  if (!account.data || !connected.data || oldMail.data === undefined)
    return error ? <Failure error={error} /> : <Busy />;

  const importStep = {
    title: t('Bring your old mail'),
    isDone: Boolean(oldMail.data) || connected.data.some(({ fetched }) => fetched > 0),
    body: <ImportChoices mayConnect={!account.data.turned_off.includes('connected_accounts')} />,
  };
  return (
    <FirstSteps importStep={importStep}>
      <p class="secondary">{t('You find these steps again under Settings, “Get started”.')}</p>
      <a class="button to-inbox" href="/mail">
        {t('Go to the inbox')}
      </a>
    </FirstSteps>
  );
}
