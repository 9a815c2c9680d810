// The further names by which a person logs in, and what an administrator has forbidden the account.
import { Action, change } from '../../shared/action';
import { path } from '../../shared/api';
import type { Field, Texts } from '../../shared/form';
import { t } from '../../shared/language';
import { facts, Item, items, Section } from '../../shared/parts';
import { type Account, pathOf } from './account';

const LOGIN_NAME: Field = {
  name: 'name',
  label: t('Login name'),
  hint: t('It logs in like the address, and receives no mail.'),
};

export function LoginNames({ address, login_names: names }: Account) {
  const at = `${pathOf(address)}/login-names`;

  const add = (
    <Action
      scope="accounts:write"
      kind="bare"
      label={t('Add login name')}
      title={t('Another login name for {address}', { address })}
      fields={[LOGIN_NAME]}
      run={(values) => change('POST', at, values)}
    />
  );
  return (
    <Section title={t('Other login names')} action={add}>
      {items({ data: names }, t('None.'), (name) => (
        <Item key={name} title={name}>
          <Action
            scope="accounts:write"
            kind="bare"
            label={t('Remove login name')}
            run={() => change('DELETE', at + path`/${name}`)}
          />
        </Item>
      ))}
    </Section>
  );
}

export function Restrictions({ address, sending, password_networks: networks }: Account) {
  const states = { allowed: t('May send mail'), banned: t('Banned from sending') };
  const fields: Field[] = [
    { name: 'sending', label: t('Outgoing mail'), options: Object.entries(states), value: sending },
    {
      name: 'password_networks',
      label: t('Networks for the password'),
      hint: t('Separate them with commas. Without any, the password works everywhere.'),
      attributes: { placeholder: '192.0.2.0/24, ::1', dir: 'ltr' },
      value: networks.join(', '),
      isOptional: true,
    },
  ];

  // A form leaves out an empty field, and the server would then keep the networks.
  const save = (values: Texts) =>
    change('PATCH', `${pathOf(address)}/restrictions`, { password_networks: '', ...values });

  const edit = (
    <Action
      scope="accounts:write"
      kind="bare"
      label={t('Set restrictions')}
      title={t('Restrictions of {address}', { address })}
      fields={fields}
      run={save}
    />
  );
  return (
    <Section title={t('Restrictions')} action={edit}>
      {facts({
        [t('Outgoing mail')]: states[sending],
        [t('Networks for the password')]: networks.join(', ') || t('All networks'),
      })}
    </Section>
  );
}
