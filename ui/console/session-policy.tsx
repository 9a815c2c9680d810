// How long a tenant lets devices stay logged in.
import { Action, change, REASON } from '../shared/action';
import { type Answer, withQuery } from '../shared/api';
import type { Field, Texts } from '../shared/form';
import { t } from '../shared/language';
import { useData } from '../shared/live';
import { Item, loaded, Section } from '../shared/parts';

const MAX_DAYS = 90;

const effectOf = (days: number): string =>
  days
    ? t('A device can stay logged in for {days, plural, one {# day} other {# days}} without use.', { days })
    : t('No device can stay logged in.');

export function SessionPolicy({ tenant }: { tenant: string }) {
  const policy = useData<'session_policy_show'>(withQuery('/session-policy', { tenant }));

  function save({ remember_days: text, ...values }: Texts): Promise<unknown> {
    const days = Number(text);
    return change('PUT', '/session-policy', { ...values, remember_days: days, tenant }, { done: effectOf(days) });
  }

  function show({ remember_days: days }: Answer<'session_policy_show'>) {
    const field: Field = {
      name: 'remember_days',
      label: t('Days without use'),
      type: 'number',
      value: String(days),
      hint: t('At most {days, number}. With 0, no device stays logged in.', { days: MAX_DAYS }),
      attributes: { min: 0, max: MAX_DAYS },
    };
    return (
      <ul class="items">
        <Item
          title={effectOf(days)}
          detail={t('Without “Stay logged in”, a session ends with the browser, or after 12 hours without use.')}
        >
          <Action
            scope="accounts:write"
            kind="bare"
            label={t('Change the time')}
            title={t('How long devices stay logged in')}
            text={t('This applies to those who choose “Stay logged in on this device” when they log in.')}
            fields={[field, REASON]}
            run={save}
          />
        </Item>
      </ul>
    );
  }

  return <Section title={t('Staying logged in')}>{loaded(policy, show)}</Section>;
}
