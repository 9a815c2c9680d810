// The From line of a draft: a list of the identities, or a field for any address.
import { useLayoutEffect, useMemo, useRef } from 'preact/hooks';
import { Tool } from '../../app/menu';
import type { Identity } from '../../jmap/types';
import { t } from '../../shared/language';
import { isPhone } from '../../shared/route';
import { addressKey, written } from '../address';
import { isMask } from '../masks';
import { own } from '../state';
import { BlockedMask } from './blocked-mask';
import type { Draft } from './draft';
import { type Fields, leavesMask, typedAddress, withSender } from './fields';
import { identities } from './identities';
import { typedSender } from './senders';
import { fieldId } from './sending';

/** The server sends a reply to masked mail from the mask, whichever sender is chosen. */
const isLocked = ({ originalMask, inReplyTo, original }: Fields): boolean =>
  Boolean(originalMask && (inReplyTo || original?.keyword === '$answered'));

/** Senders that are not listed share their ids. */
const keyOf = ({ id, email }: Identity): string => `${id} ${addressKey(email)}`;

/** A phone cuts off the end of the line, so there the address comes before the name. */
const labelOf = (sender: Identity): string =>
  isPhone() && sender.name ? `${sender.email} (${sender.name})` : written(sender);

/** `first` is the sender with which the form was opened, which stays on offer. */
function Choice({ draft, first }: { draft: Draft; first: Identity }) {
  const { identity } = draft.fields;
  const offered = isLocked(draft.fields) ? [identity] : [...identities, first, identity];
  const senders = offered.filter((sender, index) => offered.findIndex((it) => keyOf(it) === keyOf(sender)) === index);

  function choose(key: string): void {
    const chosen = senders.find((sender) => keyOf(sender) === key);
    if (chosen) draft.change(withSender(draft.fields, chosen));
  }

  return (
    <select
      id={fieldId(draft, 'from')}
      dir="ltr"
      value={keyOf(identity)}
      onChange={({ currentTarget }) => choose(currentTarget.value)}
    >
      {senders.map((sender) => (
        <option key={keyOf(sender)} value={keyOf(sender)}>
          {labelOf(sender)}
        </option>
      ))}
    </select>
  );
}

/** The sender follows each key, because a phone can send or close the draft while the field keeps the focus. */
function Typed({ draft }: { draft: Draft }) {
  function type(typedFrom: string): void {
    const email = typedAddress(typedFrom);
    draft.change({ typedFrom, ...(email && withSender(draft.fields, typedSender(email, identities))) });
  }

  return (
    <input
      id={fieldId(draft, 'from')}
      inputMode="email"
      autocomplete="off"
      autocapitalize="none"
      spellcheck={false}
      dir="ltr"
      value={draft.fields.typedFrom}
      onInput={({ currentTarget }) => type(currentTarget.value)}
    />
  );
}

export function From({ draft }: { draft: Draft }) {
  const { fields } = draft;
  const { identity, originalMask } = fields;
  const isTyping = fields.typedFrom !== undefined;
  const first = useMemo(() => identity, [draft]);
  // The mask of a shared mailbox is not among the user's own.
  const isForOthers = Boolean(fields.answered && fields.answered.accountId !== own.id);

  const wantsFocus = useRef(false);
  useLayoutEffect(() => {
    if (!wantsFocus.current) return;
    wantsFocus.current = false;

    const field = document.getElementById(fieldId(draft, 'from'));
    field?.focus();
    if (field instanceof HTMLInputElement) field.select();
  });

  function toggleTyping(): void {
    wantsFocus.current = true;
    draft.change({ typedFrom: isTyping ? undefined : identity.email });
  }

  return (
    <>
      <div class="line from">
        <label for={fieldId(draft, 'from')}>{t('From')}</label>
        {isTyping ? <Typed draft={draft} /> : <Choice draft={draft} first={first} />}
        {!isLocked(fields) && (
          <Tool icon="drafts" label={t('Type another address')} isOn={isTyping} onClick={toggleTyping} />
        )}
      </div>
      {originalMask && leavesMask(fields) && (
        <div class="banner warning" role="alert">
          <p>
            {t(
              'The original names your masked address {mask}. The recipient will see both that and this sender, and can tell that they belong together.',
              { mask: originalMask },
            )}
          </p>
        </div>
      )}
      {isMask(identity) && <BlockedMask address={identity.email} isKnown={identity === first && !isForOthers} />}
    </>
  );
}
