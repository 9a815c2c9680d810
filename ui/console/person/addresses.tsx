// The addresses by which a person gets and sends mail, and who else reads it.
import { Action, change } from '../../shared/action';
import { path, type Row, withQuery } from '../../shared/api';
import type { Field, Texts } from '../../shared/form';
import { t } from '../../shared/language';
import { useList } from '../../shared/live';
import { Item, items, Section } from '../../shared/parts';
import type { Account } from './account';

const NEW_ALIAS: Field[] = [
  { name: 'alias', label: t('Alias'), attributes: { placeholder: 'sales@example.org', inputmode: 'email' } },
  { name: 'exists', label: t('It exists already; add this person to it'), type: 'checkbox' },
];

const IDENTITY: Field = {
  name: 'identity',
  label: t('Sender address'),
  hint: t('Or @example.org for all addresses of the domain.'),
};

const SHARE: Field[] = [
  {
    name: 'with',
    label: t('Share with'),
    hint: t('The address of an account or a group, or “anyone” in the organisation.'),
  },
  {
    name: 'rights',
    label: t('Access|rights'),
    options: [
      ['read', t('Read|a right')],
      ['write', t('Read, change and delete')],
    ],
    value: 'read',
  },
  { name: 'folder', label: t('Only the folder'), isOptional: true },
];

const RIGHTS: Record<string, string> = { read: t('Read|a right'), write: t('Read, change and delete') };

function sharingOutcome(address: string, { with: person, rights, folder }: Texts): string {
  if (folder) {
    const values = { person, folder, address };
    if (rights === 'read') return t('{person} can now read {folder} of {address}.', values);
    if (rights === 'write') return t('{person} can now read and change {folder} of {address}.', values);
    return t('{person} was removed from {folder} of {address}.', values);
  }

  if (rights === 'read') return t('{person} can now read all folders of {address}.', { person, address });
  return t('{person} can now read and change all folders of {address}.', { person, address });
}

const link = (page: string, id: string) => <a href={withQuery(page, { id })}>{id}</a>;

const Remove = ({ run }: { run: () => Promise<unknown> }) => (
  <Action scope="accounts:write" kind="bare" label={t('Remove')} run={run} />
);

export function Aliases({ address, tenant }: Account) {
  const list = useList<'alias_list'>(withQuery('/aliases', { member: address, tenant }));
  const targets = [address];

  function add({ alias, exists }: Texts): Promise<unknown> {
    if (exists) return change('POST', path`/aliases/${alias}/add-members`, { targets });
    return change('POST', '/aliases', { address: alias, targets });
  }

  function remove(alias: Row<'alias_list'>): Promise<unknown> {
    const at = path`/aliases/${alias.address}`;
    return alias.targets.length > 1 ? change('POST', `${at}/remove-members`, { targets }) : change('DELETE', at);
  }

  const button = (
    <Action
      scope="accounts:write"
      kind="bare"
      label={t('Add alias')}
      title={t('Another address for {address}', { address })}
      fields={NEW_ALIAS}
      run={add}
    />
  );
  return (
    <Section title={t('Aliases')} action={button}>
      {items(list, t('None.'), (alias) => (
        <Item
          key={alias.address}
          title={link('/aliases', alias.address)}
          detail={
            alias.targets.length > 1 &&
            t('Shared with {count, plural, one {# other} other {# others}}', { count: alias.targets.length - 1 })
          }
        >
          <Remove run={() => remove(alias)} />
        </Item>
      ))}
    </Section>
  );
}

export function Groups({ address, groups }: Account) {
  const members = [address];

  const add = (
    <Action
      scope="accounts:write"
      kind="bare"
      label={t('Add to group')}
      title={t('Add {address} to a group', { address })}
      fields={[{ name: 'group', label: t('Address of the group') }]}
      run={({ group }) => change('POST', path`/groups/${group}/add-members`, { members })}
    />
  );
  return (
    <Section title={t('Groups')} action={add}>
      {items({ data: groups }, t('None.'), (group) => (
        <Item key={group} title={link('/groups', group)}>
          <Remove run={() => change('POST', path`/groups/${group}/remove-members`, { members })} />
        </Item>
      ))}
    </Section>
  );
}

export function Lists({ address, tenant }: Account) {
  const lists = useList<'mailing_list_list'>(withQuery('/lists', { member: address, tenant }));

  const add = (
    <Action
      scope="accounts:write"
      kind="bare"
      label={t('Add to list')}
      title={t('Add {address} to a mailing list', { address })}
      fields={[{ name: 'list', label: t('Address of the list') }]}
      run={({ list }) => change('POST', path`/lists/${list}/members`, { members: [address] })}
    />
  );
  return (
    <Section title={t('Mailing lists')} action={add}>
      {items(lists, t('None.'), (list) => (
        <Item key={list.address} title={link('/lists', list.address)} detail={list.name}>
          <Remove run={() => change('DELETE', path`/lists/${list.address}/members/${address}`)} />
        </Item>
      ))}
    </Section>
  );
}

export function Identities({ address }: Account) {
  const at = path`/accounts/${address}/identities`;
  const list = useList<'account_identity_list'>(at);

  const add = (
    <Action
      scope="accounts:write"
      kind="bare"
      label={t('Add sender')}
      title={t('Another sender address for {address}', { address })}
      fields={[IDENTITY]}
      run={(values) => change('POST', at, values)}
    />
  );
  return (
    <Section title={t('Other sender addresses')} action={add}>
      {items(list, t('None besides the aliases, and the groups that let their members send.'), (identity) => (
        <Item key={identity} title={identity}>
          <Remove run={() => change('DELETE', at + path`/${identity}`)} />
        </Item>
      ))}
    </Section>
  );
}

export function Shares({ address }: Account) {
  const at = path`/accounts/${address}/shares`;
  const list = useList<'mailbox_rights'>(at);

  function share(values: Texts): Promise<unknown> {
    return change('POST', at, values, { done: sharingOutcome(address, values) });
  }

  const add = (
    <Action
      scope="accounts:write"
      kind="bare"
      label={t('Share')}
      title={t('Share the mail of {address}', { address })}
      fields={SHARE}
      run={share}
    />
  );
  return (
    <Section title={t('Shared folders')} action={add}>
      {items(list, t('None.'), (row) => (
        <Item
          key={`${row.folder} ${row.with}`}
          title={row.folder}
          detail={`${row.with}: ${RIGHTS[row.rights] ?? row.rights}`}
        >
          <Remove run={() => share({ with: row.with, folder: row.folder, rights: 'none' })} />
        </Item>
      ))}
    </Section>
  );
}
