// The phones and programs that use an account over ActiveSync. Administrators see them on the person's page.
import { Action, change } from '../shared/action';
import { path, type Row } from '../shared/api';
import { isForUsers } from '../shared/audience';
import { shortTime } from '../shared/format';
import { t } from '../shared/language';
import { useList } from '../shared/live';
import { badge, Item, items } from '../shared/parts';
import { can, user } from '../shared/session';

const STATES: Record<string, string> = {
  blocked: t('Blocked'),
  'wipe requested': t('Wipe requested'),
  wiped: t('Wiped'),
};

function Device({ address, device }: { address: string; device: Row<'device_list'> }) {
  const { id, kind, model, os, version, state } = device;
  const at = path`/accounts/${address}/devices/${id}`;
  const name = device.name || model || kind;
  const detail = [
    model !== name && model,
    os,
    !isForUsers && `ActiveSync ${version}`,
    t('last used {time}', { time: shortTime(device.last_use) }),
  ];

  return (
    <Item
      title={
        <>
          {name} {state !== 'allowed' && badge(STATES[state] ?? state, 'warning')}
        </>
      }
      detail={detail.filter(Boolean).join(' · ')}
    >
      {(address === user.address || can('passwords:write')) && (
        <div class="buttons">
          {state === 'allowed' ? (
            <Action kind="bare" label={t('Block')} run={() => change('POST', `${at}/block`)} />
          ) : (
            <Action kind="bare" label={t('Allow')} run={() => change('POST', `${at}/unblock`)} />
          )}
          {!state.startsWith('wipe') && (
            <Action
              kind="bare danger"
              label={t('Wipe')}
              title={t('Wipe this account from “{name}”?', { name })}
              fields={[]}
              run={() => change('POST', `${at}/wipe`)}
              text={t(
                'At its next connection it deletes the mail, events and contacts of this account, and nothing else. An older device can only be blocked.',
              )}
            />
          )}
          <Action
            kind="bare danger"
            label={t('Remove')}
            title={t('Remove “{name}”?', { name })}
            fields={[]}
            run={() => change('DELETE', at)}
            text={t('If it still has a valid password, it can connect again as a new device, even if it was blocked.')}
          />
        </div>
      )}
    </Item>
  );
}

export function DeviceList({ address }: { address: string }) {
  const list = useList<'device_list'>(path`/accounts/${address}/devices`, { on: ['collection.'] });
  const none =
    address === user.address
      ? t('None. To add a phone, choose the account type Exchange on it and enter your address.')
      : t('None.');
  return (
    <div class="devices">
      {items(list, none, (device) => (
        <Device key={device.id} address={address} device={device} />
      ))}
    </div>
  );
}
