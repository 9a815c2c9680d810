// Accounts at other providers, whose mail the server fetches. The console shows the same list.
import { Action, change } from '../shared/action';
import { path } from '../shared/api';
import { Details } from '../shared/details';
import type { Values } from '../shared/form';
import { shortTime } from '../shared/format';
import { t } from '../shared/language';
import { useList } from '../shared/live';
import { items, Section } from '../shared/parts';
import { ofUser } from '../shared/session';
import { addFields, editFields, requestOf, type Source } from './connected-forms';
import { useTurnedOff } from './turned-off';

/** Makes a change at a path below the connected accounts of a user. */
type Send = (method: string, below: string, values?: object) => Promise<unknown>;

interface Props {
  send: Send;
  /** What the organisation has turned off for the user. */
  turnedOff: string[];
}

const STATES: Record<Source['state'], { text: string; tone?: string }> = {
  'catching-up': { text: t('Fetching earlier mail…') },
  working: { text: t('Connected') },
  paused: { text: t('Paused') },
  suspended: { text: t('Paused') },
  'turned-off': { text: t('Paused') },
  failing: { text: t('Mail cannot be fetched. The server keeps trying.'), tone: 'warning' },
  'over-quota': { text: t('This account is full, so mail waits at the provider.'), tone: 'warning' },
  'wrong-password': { text: t('Stopped: the provider has refused the password.'), tone: 'error' },
};

export function TurnedOffNotice({ turnedOff }: { turnedOff: string[] }) {
  if (turnedOff.includes('connected_accounts'))
    return <p class="muted">{t('Your organisation has turned off connected accounts.')}</p>;
  if (turnedOff.includes('provider_sending'))
    return <p class="muted">{t('Your organisation has turned off sending through other providers.')}</p>;
  return null;
}

export const ConnectButton = ({ send, turnedOff }: Props) =>
  turnedOff.includes('connected_accounts') ? null : (
    <Action<Values>
      kind="bare"
      label={t('Connect an account')}
      title={t('Connect an account')}
      text={t('The mail in the inbox of your other account is copied here, and so is new mail as it arrives.')}
      fields={addFields(!turnedOff.includes('provider_sending'))}
      action={t('Connect')}
      run={(values) => send('POST', '', requestOf(values))}
    />
  );

function Status({ source }: { source: Source }) {
  const { text, tone } = STATES[source.state];
  return (
    <>
      <p class={tone ?? 'muted'}>{text}</p>
      {source.state !== 'over-quota' && source.state !== 'turned-off' && <Details lines={[source.error]} />}
      {source.last_message && (
        <p class="muted">
          {t('Fetched: {count, number} · latest: {time}', {
            count: source.fetched,
            time: shortTime(source.last_message),
          })}
        </p>
      )}
      {source.left_behind > 0 && (
        <p class="warning">
          {t('Not fetched, because they are too large, damaged or infected: {count, number}', {
            count: source.left_behind,
          })}
        </p>
      )}
      {source.send_through && !source.send_error && (
        <p class="muted">{t('Sends through {server}', { server: source.send_through })}</p>
      )}
    </>
  );
}

export function SourceItem({ source, send, turnedOff }: Props & { source: Source }) {
  const at = path`/${source.source}`;
  const isWrong = source.state === 'wrong-password';
  const isPaused = source.state === 'paused';
  const isTurnedOff = turnedOff.includes('connected_accounts');

  return (
    <li class="source">
      <div>
        <bdi>{source.source}</bdi>
        <Status source={source} />
      </div>
      <div class="buttons">
        {!isTurnedOff && (
          <Action<Values>
            kind="bare"
            label={isWrong ? t('Enter password') : t('Configure')}
            title={source.source}
            fields={editFields(source, !turnedOff.includes('provider_sending'))}
            action={t('Save')}
            run={(values) => send('PATCH', at, requestOf(values))}
          />
        )}
        {!isWrong && !isTurnedOff && (
          <Action
            kind="bare"
            label={isPaused ? t('Resume') : t('Pause')}
            run={() => send('POST', at + (isPaused ? '/resume' : '/pause'))}
          />
        )}
        <Action
          kind="bare danger"
          label={t('Disconnect')}
          title={t('Disconnect {address}?', { address: source.source })}
          text={t('The stored password is deleted. The mail that was fetched stays here.')}
          run={(values) => send('DELETE', at, values)}
        />
      </div>
    </li>
  );
}

const sendAsOwner: Send = (method, below, values) => change(method, ofUser(`/connected-accounts${below}`), values);

export function ConnectedAccounts() {
  const list = useList<'fetch_list'>(ofUser('/connected-accounts'), { every: 3000 });
  const turnedOff = useTurnedOff();
  const none = turnedOff.includes('provider_sending')
    ? t('None.')
    : t('Read and answer your mail from other providers here.');

  return (
    <Section title={t('Connected accounts')} action={<ConnectButton send={sendAsOwner} turnedOff={turnedOff} />}>
      <TurnedOffNotice turnedOff={turnedOff} />
      {items(list, none, (source) => (
        <SourceItem key={source.source} source={source} send={sendAsOwner} turnedOff={turnedOff} />
      ))}
    </Section>
  );
}
