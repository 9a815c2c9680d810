// A tenant's requirement of a second factor, and who lacks one.
import { Action, change, REASON } from '../shared/action';
import { type Answer, type Row, withQuery } from '../shared/api';
import type { Field, Texts } from '../shared/form';
import { dateTime, period, plural } from '../shared/format';
import { useData, useList } from '../shared/live';
import { badge, facts, Item, items, loaded, Section } from '../shared/parts';
import { pathOf } from './person/account';

const EXEMPTION: Field[] = [
  { name: 'for', label: 'For how long', isOptional: true, hint: 'Such as 3d. Empty for no end.' },
  REASON,
];

function stateOf({ state, deadline }: Row<'second_factor_list'>): string {
  if (state === 'exempt') return deadline ? `Exempt until ${dateTime(deadline)}` : 'Exempt';
  if (state === 'overdue') return `Overdue since ${dateTime(deadline)}`;
  return deadline ? `Due on ${dateTime(deadline)}` : 'No second factor';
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
        <Action scope="accounts:write" kind="bare" label="End exemption" run={() => change('DELETE', at)} />
      ) : (
        <Action
          scope="accounts:write"
          kind="bare"
          label="Exempt"
          title={`Exempt ${address}?`}
          text="The password alone will log in. For a printer or a script, an app password is safer and needs no exemption."
          fields={EXEMPTION}
          run={(values) => change('PUT', at, values, { done: `${address} is exempt from the second factor` })}
        />
      )}
    </Item>
  );
}

function Requirement({ tenant, rule }: { tenant: string; rule: Answer<'second_factor_show'> }) {
  const grace: Field = {
    name: 'grace',
    label: 'Period of grace',
    value: rule.grace ?? '14d',
    hint: 'Such as 14d, or 0s for none. It counts from when the rule was made, or from when a later account is added.',
  };
  const save = (values: Texts): Promise<unknown> =>
    change('PUT', '/second-factor', { ...values, tenant }, { done: 'A second factor is now required' });

  return (
    <>
      {facts({
        Required: rule.required ? `From ${dateTime(rule.deadline)}` : 'No',
        Grace: rule.grace && period(rule.grace),
        'Without one': plural(rule.lacking, 'account'),
        Overdue: rule.overdue > 0 && badge(plural(rule.overdue, 'account'), 'warning'),
        Exempt: rule.exempt > 0 && plural(rule.exempt, 'account'),
      })}
      <div class="buttons">
        <Action
          scope="accounts:write"
          label={rule.required ? 'Change the grace' : 'Require a second factor'}
          title="Require a second factor"
          text="After the grace, a password alone only opens the page that sets up a second factor, and mail programs need app passwords. This holds for administrators, too."
          fields={[grace, REASON]}
          run={save}
        />
        {rule.required && rule.lacking > 0 && (
          <Action
            scope="accounts:write"
            label="Send a reminder"
            title="Remind everybody who lacks a second factor?"
            text="Each person gets a message with their deadline and the steps."
            run={(values) =>
              change('POST', '/second-factor/reminders', { ...values, tenant }, { done: 'The reminders are queued' })
            }
          />
        )}
        {rule.required && (
          <Action
            scope="accounts:write"
            label="Stop requiring"
            title="Stop requiring a second factor?"
            text="People keep their second factors, and can turn them off."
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
    <Section title="Second factor">
      {loaded(rule, (data) => (
        <Requirement tenant={tenant} rule={data} />
      ))}
      <details class="entry">
        <summary>Who lacks one</summary>
        {items(people, 'Nobody: every account with a password has a second factor.', (row) => (
          <Person key={row.address} row={row} />
        ))}
      </details>
    </Section>
  );
}
