// What is checked before a draft is sent.
import { session } from '../../jmap/client';
import { ask } from '../../shared/dialog';
import { t } from '../../shared/language';
import { redraw } from '../../shared/redraw';
import { isValid } from '../address';
import { own } from '../state';
import type { Draft } from './draft';
import {
  attachmentsInUse,
  type Fields,
  mentionsAttachment,
  type Recipient,
  RECIPIENTS,
  recipients,
  typedAddress,
} from './fields';
import { isNote } from './marks';

/** The id of an input of a draft's form. */
export const fieldId = ({ key }: Draft, name: Recipient | 'from' | 'subject' | 'assistant'): string =>
  `${name}-${key.split(' ').at(-1)}`;

export const maxDelay = (): number =>
  session.accounts[own.id].accountCapabilities['urn:ietf:params:jmap:submission']?.maxDelayedSend ?? 0;

function obstacleOf(fields: Fields): { text: string; field?: Recipient | 'from' } | null {
  const sender = fields.typedFrom?.trim();
  if (sender === '') return { text: t('Enter the address to send from.'), field: 'from' };
  if (sender && !typedAddress(sender))
    return { text: t('“{email}” is not an email address.', { email: sender }), field: 'from' };

  for (const field of RECIPIENTS) {
    const wrong = recipients(fields, field).find((address) => !isValid(address));
    if (wrong)
      return { text: t('“{address}” is not an email address. Correct or remove it.', { address: wrong.email }), field };
  }

  if (!RECIPIENTS.some((name) => recipients(fields, name).length)) return { text: t('Add a recipient.'), field: 'to' };

  const note = fields.attachments.find(isNote);
  if (note)
    return {
      text: t(
        'A mail program has saved this draft without its attachments. Remove “{name}”, and attach the files again.',
        { name: note.name },
      ),
    };
  return null;
}

/** Whether it can be sent; if not, the form says why. */
export function isSendable(draft: Draft): boolean {
  const obstacle = obstacleOf(draft.fields);
  if (!obstacle) return true;

  // Leaving a field changes the draft, which would remove the message.
  if (obstacle.field) document.getElementById(fieldId(draft, obstacle.field))?.focus();
  queueMicrotask(() => {
    draft.refusal = new Error(obstacle.text);
    redraw();
  });
  return false;
}

function doubtOf(fields: Fields): { title: string; text?: string } | null {
  if (mentionsAttachment(fields) && !attachmentsInUse(fields).length)
    return { title: t('Send without an attachment?'), text: t('Your text mentions one, but no file is attached.') };
  return fields.subject.trim() ? null : { title: t('Send without a subject?') };
}

export function send(draft: Draft, time?: Date): void {
  if (!isSendable(draft)) return;

  function submit(): void {
    // The logo of a signature is still part of the HTML.
    if (draft.fields.html.includes(' src="data:')) draft.change({ html: draft.uploads.withoutData(draft.fields.html) });
    void draft.send(time);
  }

  // The dialog for an own time is still closing.
  const doubt = doubtOf(draft.fields);
  if (doubt) setTimeout(() => ask({ ...doubt, action: t('Send anyway'), submit }));
  else submit();
}
