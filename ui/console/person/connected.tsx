// A person's accounts at other providers. They are private, so they are read only on request.
import { useState } from 'preact/hooks';
import { ConnectButton, SourceItem, TurnedOffNotice } from '../../settings/connected';
import type { Source } from '../../settings/connected-forms';
import { Action } from '../../shared/action';
import { t } from '../../shared/language';
import { Section } from '../../shared/parts';
import { changeWithToken, readWithToken } from '../mail-access';
import { pathOf } from './account';

export function ConnectedAccounts({ address, turnedOff }: { address: string; turnedOff: string[] }) {
  const at = `${pathOf(address)}/connected-accounts`;
  const [sources, setSources] = useState<Source[] | null>(null);

  async function read(): Promise<void> {
    setSources((await readWithToken<'fetch_list'>(at, 'console')).items);
  }

  async function send(method: string, below: string, values?: object): Promise<void> {
    await changeWithToken(method, at + below, values);
    await read();
  }

  return (
    <Section title={t('Connected accounts')} action={<ConnectButton send={send} turnedOff={turnedOff} />}>
      <TurnedOffNotice turnedOff={turnedOff} />
      {sources?.length === 0 && <p class="muted">{t('No mail is fetched from other providers.')}</p>}
      {sources && sources.length > 0 && (
        <ul class="items">
          {sources.map((source) => (
            <SourceItem key={source.source} source={source} send={send} turnedOff={turnedOff} />
          ))}
        </ul>
      )}
      <div class="buttons">
        <Action label={sources ? t('Refresh the list') : t('Show connected accounts')} run={read} />
      </div>
    </Section>
  );
}
