// What the server knows or can do about a message: why it is junk, until when it is snoozed, and unsubscribing.
import { useState } from 'preact/hooks';
import { call } from '../../jmap/client';
import { useObjects } from '../../jmap/push';
import type { Content, Email } from '../../jmap/types';
import { Details } from '../../shared/details';
import { ask } from '../../shared/dialog';
import { dateTime } from '../../shared/format';
import { t } from '../../shared/language';
import { useLoaded } from '../../shared/lazy';
import { Notice } from '../../shared/parts';
import { attempt, toast } from '../../shared/toast';
import { toInbox } from '../actions';
import { nameOf } from '../address';
import { addedFields, mayBeForged } from '../content';
import { byRole, isIn } from '../mailboxes';
import { account, may, own } from '../state';
import { isJunk } from './images';
import type { Opened } from './origin';
import { junkWords, warningWords } from './server-findings';

export function JunkReasons({ email }: { email: Email }) {
  const { data, error } = useLoaded(() => account === own && call('Email/explainJunk', { id: email.id }), [email.id]);
  return (
    <div class="banner warning">
      <div>
        <b>{data ? t('Why this message is in Junk') : t('This message is in Junk.')}</b>
        {junkWords(data?.causes ?? []).map((cause) => (
          <p>{cause}</p>
        ))}
        <Details lines={data?.reasons ?? []} />
        {error && <p>{t('The reason cannot be loaded: {reason}', { reason: error.message })}</p>}
      </div>
      {byRole('inbox') && may(email, 'mayRemoveItems') && (
        <button onClick={() => attempt(() => toInbox([email]))}>{t('Not junk')}</button>
      )}
    </div>
  );
}

/** In Junk they are among the reasons. */
export function Warnings({ content }: { content: Content }) {
  const warnings = addedFields(content, 'X-Angarium-Warning');
  return (
    <>
      {mayBeForged(content) && (
        <Notice level="warning">
          {t(
            'This message may be forged: it may not come from the address shown. Be careful with its links and attachments.',
          )}
        </Notice>
      )}
      {warnings.length > 0 && <Notice level="warning">{warnings.map(warningWords).join(' ')}</Notice>}
    </>
  );
}

function SnoozedUntil({ email }: { email: Email }) {
  const until = useObjects('Snooze').data?.find(({ emailId }) => emailId === email.id)?.until;
  return (
    until && (
      <div class="banner">
        <p>{t('Snoozed until {time}.', { time: dateTime(until) })}</p>
        <button class="bare" onClick={() => attempt(() => toInbox([email]))}>
          {t('Move to Inbox now')}
        </button>
      </div>
    )
  );
}

export const Snoozed = ({ email }: { email: Email }) =>
  account === own && isIn(email, byRole('snoozed')) && <SnoozedUntil email={email} />;

/** Returns whether the server has done it. If not, the user is offered the sender's page. */
async function unsubscribe({ email, content }: Opened): Promise<boolean> {
  const sender = nameOf(content.from?.[0]);
  const { method, url } = await call('Email/unsubscribe', { id: email.id });
  if (method) {
    toast({ text: t('{sender} was asked to unsubscribe you.', { sender }) });
    return true;
  }

  const page = URL.parse(url ?? '');
  if (page?.protocol !== 'https:') throw new Error(t('This sender offers no safe way to unsubscribe.'));

  const text = t('{sender} does not offer unsubscribing in one click. Its page is at {host}.', {
    sender,
    host: page.hostname,
  });
  ask({
    title: t('Unsubscribe on the sender’s page'),
    text,
    action: t('Open link'),
    submit: () => open(page, '_blank', 'noopener,noreferrer'),
  });
  return false;
}

/** Not offered for junk, where it would only confirm the address. */
export function Unsubscribe(opened: Opened) {
  const [isBusy, setBusy] = useState(false);
  const [isDone, setDone] = useState(false);
  if (!opened.content['header:List-Unsubscribe:asURLs']?.length || isJunk(opened.email) || account !== own) return null;

  async function run(): Promise<void> {
    setBusy(true);
    setDone(await unsubscribe(opened).finally(() => setBusy(false)));
  }

  if (isDone) return <span class="secondary">{t('Unsubscribed')}</span>;
  return (
    <button class="bare" aria-disabled={isBusy} onClick={() => isBusy || attempt(run)}>
      {t('Unsubscribe')}
    </button>
  );
}
