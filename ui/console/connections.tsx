// Connections: who is connected now, and who is banned.
import { Action, change, REASON } from '../shared/action';
import { path } from '../shared/api';
import type { Field } from '../shared/form';
import { dateTime, shortTime } from '../shared/format';
import { t } from '../shared/language';
import { type Updates, useList } from '../shared/live';
import { Item, items, Section } from '../shared/parts';
import { DURATION } from './list';
import { Page } from './page';

const UPDATES: Updates = { every: 5000 };

const NETWORK: Field = {
  name: 'network',
  label: t('IP address or network'),
  hint: t('Such as 192.0.2.7 or 2001:db8::/64.'),
};

function Open() {
  const list = useList<'who'>('/connections', UPDATES);

  const endMany = (
    <Action
      scope="server:write"
      kind="bare"
      label={t('Disconnect a client')}
      action={t('Disconnect')}
      title={t('End all connections of a client')}
      text={t('It may connect again, unless it is banned.')}
      fields={[{ name: 'client', label: t('Account or IP address') }]}
      run={({ client }) => change('DELETE', path`/connections/${client}`)}
    />
  );
  return (
    <Section title={t('Connected now')} action={endMany}>
      {items(list, t('No mail program or server is connected.'), ({ session, account, listener, peer, since }) => (
        <Item
          key={session}
          title={account ?? t('Not logged in')}
          detail={[listener, peer, since && t('since {time}', { time: shortTime(since) })].filter(Boolean).join(' · ')}
        >
          <Action
            scope="server:write"
            kind="bare"
            label={t('Disconnect')}
            run={() => change('DELETE', path`/connections/${session}`, {}, { done: t('The connection was ended.') })}
          />
        </Item>
      ))}
    </Section>
  );
}

function Bans() {
  const list = useList<'ban_list'>('/bans', UPDATES);

  const add = (
    <Action
      scope="server:write"
      kind="bare"
      label={t('Add ban')}
      title={t('Ban an address or a network')}
      text={t('Its connections are refused. Take care not to ban your own.')}
      fields={[NETWORK, DURATION, REASON]}
      run={(values) => change('POST', '/bans', values)}
    />
  );
  return (
    <Section title={t('Bans')} action={add}>
      {items(list, t('Nobody is banned.'), ({ network, active, until, reason }) => {
        const time = dateTime(until);
        const limitedEnd = active ? t('Until {time}', { time }) : t('Ended {time}', { time });
        const end = until ? limitedEnd : t('For ever');
        return (
          <Item key={network} title={network} detail={[end, reason].filter(Boolean).join(' · ')}>
            <Action
              scope="server:write"
              kind="bare"
              label={t('Remove')}
              run={() => change('DELETE', path`/bans/${network}`)}
            />
          </Item>
        );
      })}
    </Section>
  );
}

export default function Connections() {
  return (
    <Page
      title={t('Connections')}
      summary={t('Mail programs and servers that are connected, and those that are kept out.')}
      line="who"
    >
      <div class="content">
        <div class="columns">
          <div>
            <Open />
          </div>
          <div>
            <Bans />
          </div>
        </div>
      </div>
    </Page>
  );
}
