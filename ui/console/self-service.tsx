// Whether the users of a tenant can have masked addresses, connected accounts and AI assistants, and send through other providers.
import { Action, change } from '../shared/action';
import { type Row, withQuery } from '../shared/api';
import { t } from '../shared/language';
import { useList } from '../shared/live';
import { badge, Item, items, Section } from '../shared/parts';

type Feature = Row<'self_service_show'>;

const WORDS: Record<string, { name: string; ifOn: string; ifOff: string; askOn: string; askOff: string }> = {
  masks: {
    name: t('Masked addresses'),
    ifOn: t('People can make addresses that hide their own, and send from them.'),
    ifOff: t('Nobody can make one or send from one. Those that exist still receive mail.'),
    askOn: t('Turn on masked addresses?'),
    askOff: t('Turn off masked addresses?'),
  },
  connected_accounts: {
    name: t('Connected accounts'),
    ifOn: t('People can have their mail fetched from other providers.'),
    ifOff: t('Nobody can connect an account. Those that exist are kept, but neither fetch nor send.'),
    askOn: t('Turn on connected accounts?'),
    askOff: t('Turn off connected accounts?'),
  },
  provider_sending: {
    name: t('Sending through other providers'),
    ifOn: t('Mail from the address of a connected account leaves through its provider.'),
    ifOff: t('Nobody can send from the address of a connected account. Queued mail waits until it expires.'),
    askOn: t('Turn on sending through other providers?'),
    askOff: t('Turn off sending through other providers?'),
  },
  assistants: {
    name: t('AI assistants'),
    ifOn: t('People can let an assistant read chosen folders and write drafts, if the setting web.mcp is on.'),
    ifOff: t('No assistant can connect. Their tokens are kept.'),
    askOn: t('Turn on AI assistants?'),
    askOff: t('Turn off AI assistants?'),
  },
};

function causeOf({ tier, tenant }: Feature): string {
  if (tier === 'off') return t('The tier does not allow this.');
  return tenant === 'on' ? t('This needs connected accounts.') : '';
}

function FeatureItem({ feature, tenant }: { feature: Feature; tenant: string }) {
  const { name, ifOn, ifOff, askOn, askOff } = WORDS[feature.feature];
  const isOn = feature.state === 'on';
  const wanted = isOn ? 'off' : 'on';
  const canSwitch = feature.tier === 'on' && feature.tenant === feature.state;

  return (
    <Item
      title={
        <>
          {name} {!isOn && badge(t('Off'), 'warning')}
        </>
      }
      detail={isOn ? ifOn : `${causeOf(feature)} ${ifOff}`}
    >
      {canSwitch && (
        <Action
          scope="accounts:write"
          kind="bare"
          label={isOn ? t('Turn off') : t('Turn on')}
          title={isOn ? askOff : askOn}
          text={isOn ? ifOff : ifOn}
          run={(values) => change('PATCH', '/self-service', { ...values, [feature.feature]: wanted, tenant })}
        />
      )}
    </Item>
  );
}

export function SelfService({ tenant }: { tenant: string }) {
  const features = useList<'self_service_show'>(withQuery('/self-service', { tenant }));
  return (
    <Section title={t('What people can set up')}>
      {items(features, '', (feature) => (
        <FeatureItem key={feature.feature} feature={feature} tenant={tenant} />
      ))}
    </Section>
  );
}
