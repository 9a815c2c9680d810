// The sender, the recipients and the subject of a draft.
import { useLayoutEffect, useMemo, useState } from 'preact/hooks';
import { t } from '../../shared/language';
import { AssistantNotice } from '../assistant';
import { AddressField } from './addresses';
import type { Draft } from './draft';
import { type Recipient, RECIPIENTS, recipients } from './fields';
import { From } from './from';
import { replyToAll } from './open';
import { fieldId } from './sending';

const LABELS = { to: t('To'), cc: t('Cc'), bcc: t('Bcc') };

export function Envelope({ draft }: { draft: Draft }) {
  const { fields } = draft;
  const [added, setAdded] = useState<Recipient | null>(null);
  useLayoutEffect(() => {
    if (added) document.getElementById(fieldId(draft, added))?.focus();
  }, [added]);

  // A field stays when its last address is removed.
  const shown = useMemo(() => new Set<Recipient>(['to']), []);
  RECIPIENTS.filter((name) => name === added || recipients(fields, name).length).forEach((name) => shown.add(name));

  const buttons = (
    <>
      {fields.others.to.length + fields.others.cc.length > 0 && (
        <button type="button" class="bare" onClick={() => draft.change(replyToAll(draft.fields))}>
          {t('Reply to all')}
        </button>
      )}
      {RECIPIENTS.map(
        (name) =>
          !shown.has(name) && (
            <button
              type="button"
              class="bare"
              tabindex={-1}
              title={`Ctrl+Shift+${name[0].toUpperCase()}`}
              onClick={() => setAdded(name)}
            >
              {LABELS[name]}
            </button>
          ),
      )}
    </>
  );

  return (
    <>
      {fields.assistant !== undefined && (
        <AssistantNotice
          id={fieldId(draft, 'assistant')}
          name={fields.assistant}
          recipientsIn={(field) => recipients(fields, field)}
        />
      )}
      <From draft={draft} />
      {RECIPIENTS.map(
        (name) =>
          shown.has(name) && (
            <AddressField
              key={name}
              id={fieldId(draft, name)}
              label={LABELS[name]}
              list={fields[name]}
              text={fields.typed[name]}
              onChange={(list, text) => draft.change({ [name]: list, typed: { ...draft.fields.typed, [name]: text } })}
            >
              {name === 'to' && buttons}
            </AddressField>
          ),
      )}
      <div class="line">
        <label for={fieldId(draft, 'subject')}>{t('Subject')}</label>
        <input
          id={fieldId(draft, 'subject')}
          autocomplete="off"
          dir="auto"
          value={fields.subject}
          onInput={({ currentTarget }) => draft.change({ subject: currentTarget.value })}
        />
      </div>
    </>
  );
}
