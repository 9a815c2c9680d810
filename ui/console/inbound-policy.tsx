// What a tenant does with mail that fails DMARC or another check of its sender.
import { Action, change } from '../shared/action';
import { type Answer, path } from '../shared/api';
import { t } from '../shared/language';
import { useData } from '../shared/live';
import { Item, loaded, Section } from '../shared/parts';

const POLICIES: Record<string, string> = {
  default: t('It is treated as the settings of the server say.'),
  note: t('It is delivered.'),
  junk: t('It is filed in Junk.'),
  quarantine: t('It is held in quarantine.'),
  reject: t('It is refused.'),
};

export function InboundPolicy({ tenant }: { tenant: string }) {
  const at = path`/tenants/${tenant}/inbound-policy`;

  const show = ({ policy }: Answer<'tenant_policy_show'>) => (
    <ul class="items">
      <Item title={POLICIES[policy]}>
        <Action
          scope="domains:write"
          kind="bare"
          label={t('Change policy')}
          title={t('Mail that fails a check of its sender')}
          fields={[
            { name: 'policy', label: t('What happens to it'), options: Object.entries(POLICIES), value: policy },
          ]}
          run={(values) =>
            change('PUT', at, values, {
              done: t('Saved the policy for mail that fails a check. {effect}', { effect: POLICIES[values.policy] }),
            })
          }
        />
      </Item>
    </ul>
  );
  return (
    <Section title={t('Mail that fails a check of its sender')}>
      {loaded(useData<'tenant_policy_show'>(at), show)}
    </Section>
  );
}
