// The messages that the user has sent, and that wait in this browser for a connection.
import type { ComponentChildren } from 'preact';
import { isOnline } from '../../jmap/client';
import { statusOf } from '../../shared/api';
import { nameList, sentence, timeText } from '../../shared/format';
import { t } from '../../shared/language';
import { attempt, toast } from '../../shared/toast';
import { nameOf } from '../address';
import { type Draft, drafts } from './draft';
import { RECIPIENTS, recipients } from './fields';
import type { Kept } from './kept';
import { foreignOutbox } from './recovery';

function Line({ fields, state, children }: Pick<Kept, 'fields' | 'state'> & { children: ComponentChildren }) {
  const names = RECIPIENTS.flatMap((field) => recipients({ ...fields, quote: '' }, field)).map(nameOf);
  const at = state.outgoing?.at;

  return (
    <li>
      <div>
        <bdi class="truncate">{fields.subject || t('(No subject)')}</bdi>
        <bdi class="truncate secondary">{nameList(names)}</bdi>
      </div>
      {children}
      {at && <p class="secondary">{t('It will be sent on {time}.', { time: timeText(at) })}</p>}
    </li>
  );
}

function edit(draft: Draft): void {
  draft.takeBack();
  draft.wantsFocus = true;
  draft.show();
}

function cancel(draft: Draft): void {
  draft.takeBack();
  void draft.update();
  toast({ text: t('The message will not be sent. It is a draft again.') });
}

function Waiting({ draft }: { draft: Draft }) {
  const { fields, state, error, isKept } = draft;

  return (
    <Line fields={fields} state={state}>
      {state.isSubmitted ? (
        <p class="secondary">{t('It may have left already, and will not be sent twice.')}</p>
      ) : (
        <>
          <button class="bare" onClick={() => attempt(() => edit(draft))}>
            {t('Edit')}
          </button>
          <button class="bare" onClick={() => attempt(() => cancel(draft))}>
            {t('Do not send')}
          </button>
        </>
      )}
      {isOnline && error && statusOf(error) === 500 && <p class="warning">{sentence(error.message)}</p>}
      {!isKept && <p class="warning">{t('The browser has no room for it. Keep this page open until it is sent.')}</p>}
    </Line>
  );
}

export function Outbox() {
  const waiting = [...drafts].filter(({ isWaiting }) => isWaiting);
  const foreign = isOnline ? [] : foreignOutbox();
  if (!waiting.length && !foreign.length) return null;

  return (
    <section class="outbox" aria-label={t('Outbox')} tabindex={0}>
      <h2>{t('Outbox')}</h2>
      <p class="secondary">
        {isOnline ? t('Sending…') : t('Will be sent when you are back online with this app open.')}
      </p>
      <ul>
        {waiting.map((draft) => (
          <Waiting key={draft.key} draft={draft} />
        ))}
        {foreign.map(([key, { fields, state }]) => (
          <Line key={key} fields={fields} state={state}>
            <p class="secondary">{t('To change it, go to the tab in which you wrote it.')}</p>
          </Line>
        ))}
      </ul>
    </section>
  );
}
