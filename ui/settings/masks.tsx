// The user's masked addresses, and the keys with which password managers make them.
import { MASKS_SCOPE } from '../account/credentials';
import { type Mask, Masks, traffic } from '../account/masks';
import { write } from '../mail/write';
import { Action, change } from '../shared/action';
import { path } from '../shared/api';
import { AskButton, showSecret } from '../shared/dialog';
import type { Texts } from '../shared/form';
import { shortTime } from '../shared/format';
import { t } from '../shared/language';
import { useList, useWholeList } from '../shared/live';
import { badge, Copyable, Item, items, Section } from '../shared/parts';
import { ofUser, user } from '../shared/session';
import { useTurnedOff } from './turned-off';

function Senders({ mask }: { mask: string }) {
  const list = useList<'mask_senders'>(ofUser(path`/masks/${mask}/senders`));
  return items(list, t('None.'), (row) => (
    <Item key={row.sender} title={<bdi>{row.sender}</bdi>} detail={traffic(row)}>
      {row.stranger && badge(t('Other domain'), 'warning')}
    </Item>
  ));
}

const sendersButton = ({ mask }: Mask) => (
  <AskButton label={t('Senders')} question={{ title: mask, body: <Senders mask={mask} /> }} />
);

const ownActions = (row: Mask) => (
  <>
    {sendersButton(row)}
    <button class="bare" onClick={() => write({ mask: row.mask })}>
      {t('Write')}
    </button>
  </>
);

async function addKey({ name }: Texts): Promise<void> {
  const { token } = await change<'token_add'>('POST', '/tokens', { name, account: user.address, scope: [MASKS_SCOPE] });
  showSecret(t('New API key'), t('It manages your masked addresses, and cannot read your mail.'), token);
}

function PasswordManagers({ isTurnedOff }: { isTurnedOff: boolean }) {
  const { data, error } = useWholeList<'token_list'>('/tokens');
  const keys = data?.filter(({ account, scopes }) => account === user.address && scopes.includes(MASKS_SCOPE));
  // Keys that exist stay visible, so that they can be removed.
  if (isTurnedOff && !keys?.length) return null;

  const button = (
    <Action
      kind="bare"
      label={t('Create API key')}
      title={t('New API key')}
      fields={[{ name: 'name', label: t('Name'), value: 'Bitwarden' }]}
      run={addKey}
    />
  );
  return (
    <Section title={t('Password managers')} action={!isTurnedOff && button}>
      {!isTurnedOff && (
        <>
          <p class="muted">
            {t(
              'In Bitwarden’s username generator, choose a forwarded email alias and the service SimpleLogin. Enter an API key and this server URL:',
            )}
          </p>
          <Copyable text={location.origin} what="URL" />
        </>
      )}
      {items({ data: keys, error }, t('No API keys.'), ({ id, name, last_used: used }) => (
        <Item key={id} title={name} detail={used ? t('last used {time}', { time: shortTime(used) }) : t('never used')}>
          <Action
            kind="bare danger"
            label={t('Remove')}
            title={t('Remove “{name}”?', { name })}
            run={() => change('DELETE', path`/tokens/${id}`)}
          />
        </Item>
      ))}
    </Section>
  );
}

export function MaskSettings() {
  const isTurnedOff = useTurnedOff().includes('masks');
  return (
    <>
      <Masks
        address={user.address ?? ''}
        isTurnedOff={isTurnedOff}
        actions={isTurnedOff ? sendersButton : ownActions}
      />
      <PasswordManagers isTurnedOff={isTurnedOff} />
    </>
  );
}
