// A tenant's requirement of a second factor, and who lacks one.
import { Action, change, REASON } from '../shared/action';
import { type Answer, type Row, withQuery } from '../shared/api';
import type { Field, Texts } from '../shared/form';
import { dateTime } from '../shared/format';
import { t } from '../shared/language';
import { useData, useList } from '../shared/live';
import { badge, facts, Item, items, loaded, Section } from '../shared/parts';
import { period } from './durations';
import { pathOf } from './person/account';

const EXEMPTION: Field[] = [
  { name: 'for', label: t('For how long'), isOptional: true, hint: t('Such as 3d. Empty for no end.') },
  REASON,
];

function stateOf({ state, deadline }: Row<'second_factor_list'>): string {
  if (state === 'exempt') return deadline ? t('Exempt until {time}', { time: dateTime(deadline) }) : t('Exempt');
  if (state === 'overdue') return t('Overdue since {time}', { time: dateTime(deadline) });
  return deadline ? t('Due on {time}', { time: dateTime(deadline) }) : t('No second factor');
}

function Person({ row }: { row: Row<'second_factor_list'> }) {
  const { address, name, state } = row;
  const at = `${pathOf(address)}/second-factor-exemption`;

  return (
    <Item
      title={<a href={withQuery('/accounts', { id: address })}>{address}</a>}
      detail={[name, stateOf(row)].filter(Boolean).join(' · ')}
    >
      {state === 'exempt' ? (
        <Action scope="accounts:write" kind="bare" label={t('End exemption')} run={() => change('DELETE', at)} />
      ) : (
        <Action
          scope="accounts:write"
          kind="bare"
          label={t('Exempt|verb')}
          title={t('Exempt {address}?', { address })}
          text={t(
            'The password alone will log in. For a printer or a script, an app password is safer and needs no exemption.',
          )}
          fields={EXEMPTION}
          run={(values) =>
            change('PUT', at, values, { done: t('{address} is exempt from the second factor.', { address }) })
          }
        />
      )}
    </Item>
  );
}

function Requirement({ tenant, rule }: { tenant: string; rule: Answer<'second_factor_show'> }) {
  const grace: Field = {
    name: 'grace',
    label: t('Grace period'),
    value: rule.grace ?? '14d',
    hint: t(
      'Such as 14d, or 0s for none. It counts from when the rule was made, or from when a later account is added.',
    ),
  };
  const save = (values: Texts): Promise<unknown> =>
    change('PUT', '/second-factor', { ...values, tenant }, { done: t('A second factor is now required.') });

  return (
    <>
      {facts({
        [t('Required')]: rule.required ? t('From {time}', { time: dateTime(rule.deadline) }) : t('No'),
        [t('Grace period')]: rule.grace && period(rule.grace),
        [t('No second factor')]: t('{count, plural, one {# account} other {# accounts}}', { count: rule.lacking }),
        [t('Overdue')]:
          rule.overdue > 0 &&
          badge(t('{count, plural, one {# account} other {# accounts}}', { count: rule.overdue }), 'warning'),
        [t('Exempt')]:
          rule.exempt > 0 && t('{count, plural, one {# account} other {# accounts}}', { count: rule.exempt }),
      })}
      <div class="buttons">
        <Action
          scope="accounts:write"
          label={rule.required ? t('Change grace period') : t('Require a second factor')}
          title={t('Require a second factor')}
          text={t(
            'After the grace period, a password alone only opens the page that sets up a second factor, and mail programs need app passwords. This holds for administrators, too.',
          )}
          fields={[grace, REASON]}
          run={save}
        />
        {rule.required && rule.lacking > 0 && (
          <Action
            scope="accounts:write"
            label={t('Send a reminder')}
            title={t('Remind everybody who lacks a second factor?')}
            text={t('Each person gets a message with their deadline and the steps.')}
            run={(values) =>
              change(
                'POST',
                '/second-factor/reminders',
                { ...values, tenant },
                { done: t('The reminders are queued.') },
              )
            }
          />
        )}
        {rule.required && (
          <Action
            scope="accounts:write"
            label={t('Stop requiring')}
            title={t('Stop requiring a second factor?')}
            text={t('People keep their second factors, and can turn them off.')}
            run={(values) => change('DELETE', withQuery('/second-factor', { tenant }), values)}
          />
        )}
      </div>
    </>
  );
}

export function SecondFactorRule({ tenant }: { tenant: string }) {
  const rule = useData<'second_factor_show'>(withQuery('/second-factor', { tenant }));
  const people = useList<'second_factor_list'>(withQuery('/second-factor/accounts', { tenant }));

  return (
    <Section title={t('Second factor')}>
      {loaded(rule, (data) => (
        <Requirement tenant={tenant} rule={data} />
      ))}
      <details class="entry">
        <summary>{t('Who has no second factor')}</summary>
        {items(people, t('Nobody: every account with a password has a second factor.'), (row) => (
          <Person key={row.address} row={row} />
        ))}
      </details>
    </Section>
  );
}
