// Why the calendar does not have what a message says, and the offer to enter it all the same.
import type { Content, Invitation } from '../../jmap/types';
import { t } from '../../shared/language';
import { Notice } from '../../shared/parts';
import { attempt } from '../../shared/toast';
import { authentication } from '../content';
import type { Opened } from './origin';

interface Props extends Opened {
  event: Invitation;
  enter: () => Promise<void>;
}

/** For the calendar, SPF or DKIM of the sender's own domain is enough, also without DMARC. */
function isVerified(content: Content): boolean {
  const checks = authentication(content);
  if (content.authorProof?.by === 'login' || checks?.author) return true;

  const domain = content.from?.[0]?.email.split('@').at(-1)?.toLowerCase();
  const passed = checks ? [...checks.signers, checks.sender?.split('@').at(-1)] : [];
  return Boolean(domain) && passed.includes(domain);
}

/** Why a new invitation was not entered. The user may also have deleted it. */
function newInvitation({ event, email, content }: Props): string {
  const sender = email.from?.[0]?.email ?? '';

  if (event.obstacle === 'otherSender')
    return t('This invitation comes from {sender}, not from its organizer.', { sender });
  if (event.obstacle === 'unknownSender') return t('{sender} is not in your contacts.', { sender });
  if (event.obstacle === 'notInvited') return t('This invitation does not name you as an attendee.');
  if (event.obstacle === 'notNewer') return t('This meeting has been changed or cancelled since.');
  return isVerified(content)
    ? t('This event is not in your calendar.')
    : t('The address of the sender is not verified.');
}

/** Why a change was not entered. The sentences have addresses, because the sender chooses the names. */
function explanation({ event, email, content }: Props): string {
  const sender = email.from?.[0]?.email ?? '';

  switch (event.obstacle) {
    case 'unconfirmed':
      return isVerified(content)
        ? t('This is not in your calendar. Update your calendar only if you trust the message.')
        : t(
            'This is not in your calendar, because its sender is not verified. Update your calendar only if you trust the message.',
          );
    case 'otherSender':
      return t(
        'This is not in your calendar, because it comes from {sender}. Update your calendar only if this sender may change the event.',
        { sender },
      );
    case 'newOrganizer':
      return t(
        'This is not in your calendar, because it names another organizer: {organizer}. If you update your calendar or answer, your answers go there, and {sender} may change the event.',
        { organizer: event.organizer?.email ?? '', sender },
      );
    case 'notNewer':
      return t(
        'Your calendar differs from this message, which is not newer. Update your calendar only if it is wrong.',
      );
    case 'notInvited':
      return t('This is not in your calendar, because it does not name you as an attendee.');
    case 'range':
      return t('This cancels all events of the series from this one on. Your calendar changes only if you confirm it.');
    case 'ownMeeting':
      return t(
        'This cannot change your calendar, because it names you as the organizer. Edit the event there yourself.',
      );
    case 'otherAddress':
      return t(
        'This cannot change your calendar, because you have this meeting under another address, and one of the two is masked.',
      );
    default:
      return t('This does not apply to the event in your calendar.');
  }
}

export function Standing(props: Props) {
  const { calendar, kind, obstacle, proposal, canEnter } = props.event;

  // A proposal that was accepted is older than the moved meeting.
  if (calendar === 'entered' || (proposal === 'accepted' && obstacle === 'notNewer')) return null;
  if (!obstacle) return <p class="muted">{t('This event is not in your calendar.')}</p>;

  // A new invitation changes nothing that the user relies on, unless it takes over a deleted meeting.
  const isNew = calendar === 'absent' && kind === 'request' && obstacle !== 'newOrganizer';
  return (
    <>
      {isNew && canEnter ? (
        <p class="muted">
          {newInvitation(props)} {t('It will be in your calendar when you answer.')}
        </p>
      ) : (
        <Notice level="warning">
          <span>{explanation(props)}</span>
        </Notice>
      )}
      {canEnter && <button onClick={() => attempt(props.enter)}>{t('Update my calendar')}</button>}
    </>
  );
}
