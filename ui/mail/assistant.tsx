// A draft that an AI assistant wrote. The assistant may have obeyed a sender, so the person must see where the draft goes.
import type { Address, Content, Email } from '../jmap/types';
import { withoutControls } from '../shared/format';
import { t } from '../shared/language';
import { facts } from '../shared/parts';
import { withAsciiDomain } from './address';
import type { Recipient } from './compose/fields';

export const ASSISTANT_NAME = 'header:Angarium-Assistant:asText';

/** The name of the assistant that wrote a draft. Any sender can write the header field, so it counts only with the keyword. */
export const assistantOf = ({ keywords }: Email, content: Content): string | undefined =>
  keywords.$assistant && keywords.$draft ? (content[ASSISTANT_NAME] ?? '') : undefined;

/** Addresses are shown without their names, and with the domain as it is sent, so that none can pass for another. */
const addressList = (addresses: Address[]) =>
  addresses.length > 0 && (
    <ul>
      {addresses.map(({ email }) => (
        <li>
          <bdi dir="ltr">{withoutControls(withAsciiDomain(email))}</bdi>
        </li>
      ))}
    </ul>
  );

interface AssistantNoticeProps {
  id?: string;
  name: string;
  recipientsIn: (field: Recipient) => Address[];
}

export function AssistantNotice({ id, name, recipientsIn }: AssistantNoticeProps) {
  const author = name
    ? t('The AI assistant “{name}” wrote this draft.', { name: withoutControls(name) })
    : t('An AI assistant wrote this draft.');

  return (
    <div class="banner warning by-assistant" id={id} role="note" tabindex={-1}>
      <p>
        <b>{author}</b> {t('Check the text and every recipient before you send it.')}
      </p>
      {facts({
        [t('To')]: addressList(recipientsIn('to')),
        [t('Cc')]: addressList(recipientsIn('cc')),
        [t('Bcc')]: addressList(recipientsIn('bcc')),
      })}
    </div>
  );
}
