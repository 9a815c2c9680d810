// Who has sent a message, and to whom.
import { call } from '../../jmap/client';
import type { Address, Content, Email } from '../../jmap/types';
import { classes } from '../../shared/classes';
import { dateTime, nameList, shortTime, size, withoutControls } from '../../shared/format';
import { Icon } from '../../shared/icons';
import { t } from '../../shared/language';
import { useLoaded } from '../../shared/lazy';
import { present } from '../../shared/lists';
import { facts } from '../../shared/parts';
import { attempt } from '../../shared/toast';
import { inFull, nameOf } from '../address';
import { addedFields, addressFields, authentication } from '../content';
import { account, isOwnAddress, own } from '../state';

export interface Opened {
  email: Email;
  content: Content;
}

export function showPerson(address: Address): void {
  attempt(async () => (await import('../../contacts/card')).showPerson(address));
}

/** Where room is short, the end of the address stays, because that says who it is. */
export function SenderAddress({ email }: Address) {
  const shown = withoutControls(email);
  const at = Math.max(shown.lastIndexOf('@'), 0);
  return (
    <span class="sender-address" dir="ltr">
      <span class="truncate">{shown.slice(0, at)}</span>
      <span class="truncate domain">
        <bdi dir="ltr">{shown.slice(at)}</bdi>
      </span>
    </span>
  );
}

/** What the server has checked, in sentences. */
function checksOf(content: Content): string | null {
  if (content.authorProof?.by === 'login') return t('Verified sender with an account here');

  const checks = authentication(content);
  if (!checks) return null;

  const { author, signers, sender } = checks;
  return present([
    author
      ? t('The message comes from {domain}.', { domain: author })
      : t('The address of the sender is not verified.'),
    signers.length > 0 && t('Signed by {domains}.', { domains: signers.join(', ') }),
    sender && t('Sent through {domain}.', { domain: sender }),
  ]).join(' ');
}

/** Who has really sent it, in a line. Mail from trusted networks and from imports was not checked, and has none. */
export function Proof({ content }: { content: Content }) {
  const checks = authentication(content);
  const line = (text: string, isProven: boolean) => (
    <p class={classes('proof', isProven && 'proven')}>
      <Icon name={isProven ? 'shield' : 'alert'} size={14} />
      <span>{text}</span>
    </p>
  );

  if (content.authorProof?.by === 'login') return line(t('Verified sender with an account here'), true);
  if (!checks) return null;

  const other = checks.signers[0] ?? checks.sender;
  if (checks.author) return line(t('Verified sender at {domain}', { domain: checks.author }), true);
  return line(
    other
      ? t('Sender not verified. Sent through {domain}.', { domain: other })
      : t('The address of the sender is not verified.'),
    false,
  );
}

export function Recipients({ email, content }: Opened) {
  const names = [...(content.to ?? []), ...(content.cc ?? [])].map((address) =>
    isOwnAddress(address) ? t('me') : nameOf(address),
  );
  const people = Object.entries(addressFields(content)).map(([label, list]) => [
    label,
    list?.length
      ? list.map((address) => (
          <button class="person" dir="auto" onClick={() => showPerson(address)}>
            {inFull([address])}
          </button>
        ))
      : null,
  ]);

  return (
    <details class="recipients">
      <summary>
        <span class="truncate">{names.length ? t('to {names}', { names: nameList(names) }) : t('Details')}</span>
        <time datetime={email.receivedAt}>{shortTime(email.receivedAt)}</time>
        <Icon name="down" size={12} />
      </summary>
      {facts({
        ...Object.fromEntries(people),
        [t('Subject')]: content.subject,
        [t('Date')]: dateTime(content.sentAt),
        [t('Size')]: size(email.size),
        [t('Security')]: checksOf(content),
      })}
    </details>
  );
}

/** Only for mail from outside that is no newsletter. */
export function FirstMessage({ email, content }: Opened) {
  const [signals] = addedFields(content, 'X-Angarium-Signals');
  const from = account === own && signals && !signals.includes('; newsletter') && content.from?.[0]?.email;

  const earlier = {
    operator: 'AND',
    conditions: [{ before: email.receivedAt }, { operator: 'OR', conditions: [{ from }, { to: from }] }],
  };
  const { data } = useLoaded(() => (from ? call('Email/query', { filter: earlier, limit: 1 }) : null), [email.id]);
  return data?.ids.length === 0 && <span class="secondary">{t('First message from this address')}</span>;
}
