// The details of a person from which the organisation's signature is filled.
import { Action, change } from '../../shared/action';
import type { Texts } from '../../shared/form';
import { t } from '../../shared/language';
import { useData } from '../../shared/live';
import { facts, loaded, Section } from '../../shared/parts';
import { type Account, pathOf } from './account';

const FIELDS = [
  { name: 'title', label: t('Job title') },
  { name: 'department', label: t('Department') },
  { name: 'company', label: t('Company') },
  { name: 'office', label: t('Office') },
  { name: 'phone', label: t('Phone') },
  { name: 'mobile', label: t('Mobile') },
  { name: 'pronouns', label: t('Pronouns') },
] as const;

export function Profile({ address, directory }: Account) {
  const at = `${pathOf(address)}/profile`;
  const profile = useData<'account_profile_show'>(at);

  // A form leaves out empty fields, which the server would leave as they are.
  const save = (values: Texts): Promise<unknown> =>
    change('PATCH', at, Object.fromEntries(FIELDS.map(({ name }) => [name, values[name] ?? ''])));

  const edit = profile.data && (
    <Action
      scope="accounts:write"
      kind="bare"
      label={t('Change profile')}
      title={t('Profile of {address}', { address })}
      text={directory && t('Values from an LDAP directory come back at the next synchronisation.')}
      fields={FIELDS.map((field) => ({ ...field, isOptional: true, isHalf: true, value: profile.data?.[field.name] }))}
      run={save}
    />
  );
  return (
    <Section title={t('Profile')} action={edit}>
      {loaded(profile, (data) =>
        FIELDS.some(({ name }) => data[name]) ? (
          facts(Object.fromEntries(FIELDS.map(({ name, label }) => [label, data[name]])))
        ) : (
          <p class="muted">{t('Empty. The organisation’s signature can show a job title and phone numbers.')}</p>
        ),
      )}
    </Section>
  );
}
