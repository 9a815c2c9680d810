// Accounts: all of them, the administrators, and those that were deleted.
import { NEW_PASSWORD } from '../account/credentials';
import { Action, change } from '../shared/action';
import { path, type Row, withQuery } from '../shared/api';
import type { Field, Texts } from '../shared/form';
import { count, dateTime, day, shortTime, size } from '../shared/format';
import { t } from '../shared/language';
import { useList } from '../shared/live';
import { badge, Choice, Empty, facts, meter, Panel, Search } from '../shared/parts';
import { parameter, select } from '../shared/route';
import { sizeLimit } from '../shared/size-limit';
import type { Columns } from '../shared/table';
import { ExportAccounts, ImportAccounts } from './imports';
import { amount, deleteSelected, ListPage, type Selected, tenantColumn } from './list';
import { invite, secondFactorOf, stateOf } from './person/login';
import { ADDRESS, NAME, Person } from './person/page';
import { ROLES } from './roles';

interface NewAccount {
  address: string;
  is_invited?: boolean;
}

const VIEWS = { '': t('All'), roles: t('Administrators'), deleted: t('Deleted') };

const NEW_ACCOUNT: Field[] = [
  ADDRESS,
  NAME,
  { name: 'is_invited', label: t('Let them choose the password, with a link'), type: 'checkbox' },
  { ...NEW_PASSWORD, label: t('Password'), when: (values) => !values.is_invited },
];

async function add({ is_invited: isInvited = false, ...values }: NewAccount): Promise<void> {
  await change('POST', '/accounts', { ...values, no_password: isInvited, check_strength: true });
  if (isInvited) await invite(values.address);
  select(values.address);
}

const Add = ({ kind }: { kind?: string }) => (
  <Action
    scope="accounts:write"
    kind={kind}
    label={t('Add account')}
    title={t('Add an account')}
    fields={NEW_ACCOUNT}
    run={add}
  />
);

const Tools = () => (
  <>
    <Choice options={VIEWS} />
    <ImportAccounts />
    <ExportAccounts />
    <Add kind="primary" />
  </>
);

function AllAccounts() {
  const search = parameter('q');
  const list = useList<'account_list'>(withQuery('/accounts', { search }), { on: ['message.delivered'] });

  const columns: Columns<Row<'account_list'>> = [
    { name: t('Address'), cell: (row) => row.address },
    { name: t('Name'), width: 170, cell: (row) => row.name },
    { name: t('State'), width: 140, isEssential: true, cell: stateOf },
    { name: t('Last login'), width: 140, cell: (row) => shortTime(row.last_login) },
    { name: t('Second factor'), width: 120, cell: secondFactorOf },
    { name: t('Storage'), width: 240, isNumber: true, cell: (row) => meter(row.size, row.limit_size, size, sizeLimit) },
    tenantColumn(list, 130),
    { name: t('Messages'), width: 110, isNumber: true, cell: (row) => count(row.messages) },
  ];
  const empty = (
    <Empty title={t('No accounts yet')}>
      <p>{t('An account has an address, a password and mailboxes.')}</p>
      <Add />
    </Empty>
  );

  return (
    <ListPage
      title={t('Accounts')}
      summary={
        list.data &&
        (search
          ? t(
              '{more, select, 1 {More than {count, number} accounts found.} other {{count, plural, =0 {No accounts found.} one {# account found.} other {# accounts found.}}}}',
              amount(list),
            )
          : t(
              '{more, select, 1 {More than {count, number} accounts.} other {{count, plural, =0 {No accounts.} one {# account.} other {# accounts.}}}}',
              amount(list),
            ))
      }
      tools={
        <>
          <Search label={t('Find an account')} />
          <Tools />
        </>
      }
      line="account list"
      list={list}
      columns={columns}
      idOf={(row) => row.address}
      empty={empty}
    />
  );
}

function Administrators() {
  const list = useList<'role_list'>('/roles');

  const columns: Columns<Row<'role_list'>> = [
    { name: t('Address'), cell: (row) => row.address },
    { name: t('Role'), width: 180, cell: (row) => ROLES[row.role] },
    { name: t('Second factor'), width: 130, cell: (row) => (row.totp ? t('On') : badge(t('Off'), 'warning')) },
    { name: t('Domains'), cell: (row) => row.domains.join(', ') || t('All') },
    tenantColumn(list),
  ];
  const empty = (
    <Empty title={t('No administrators yet')}>
      <p>{t('Open an account and change its role. It can then log in here with its password.')}</p>
    </Empty>
  );

  return (
    <ListPage
      title={t('Accounts')}
      summary={
        list.data &&
        t(
          '{more, select, 1 {More than {count, number} administrators.} other {{count, plural, =0 {No administrators.} one {# administrator.} other {# administrators.}}}}',
          amount(list),
        )
      }
      tools={<Tools />}
      line="role list"
      list={list}
      columns={columns}
      idOf={(row) => row.address}
      empty={empty}
    />
  );
}

function DeletedDetails({ row }: Selected<Row<'account_deleted'>>) {
  if (!row) return null;
  const { id, address } = row;
  const at = path`/deleted-accounts/${address}`;

  async function bringBack(values: Texts): Promise<void> {
    await change('POST', `${at}/undelete`, { ...values, id });
    select(null);
  }

  return (
    <Panel title={address}>
      {facts({
        [t('Deleted')]: dateTime(row.deleted),
        [t('Kept until')]: day(row.until),
        [t('Messages')]: count(row.messages),
        [t('Storage')]: size(row.size),
      })}
      <div class="buttons">
        <Action
          scope="accounts:write"
          label={t('Bring back')}
          title={t('Bring back {address}?', { address })}
          run={bringBack}
          fields={[{ ...ADDRESS, name: 'new_address', label: t('Under another address'), isOptional: true }]}
        />
        <Action
          scope="accounts:write"
          kind="danger"
          label={t('Delete for good')}
          title={t('Delete {address} for good?', { address })}
          text={t('This cannot be undone.')}
          run={(values) => deleteSelected(at, { ...values, id })}
        />
      </div>
    </Panel>
  );
}

function DeletedAccounts() {
  const list = useList<'account_deleted'>('/deleted-accounts');

  const columns: Columns<Row<'account_deleted'>> = [
    { name: t('Address'), cell: (row) => row.address },
    { name: t('Kept until'), width: 160, cell: (row) => day(row.until) },
    { name: t('Messages'), width: 110, isNumber: true, cell: (row) => count(row.messages) },
  ];
  const empty = (
    <Empty title={t('No deleted accounts')}>
      <p>{t('A deleted account waits here before it is deleted for good.')}</p>
    </Empty>
  );

  return (
    <ListPage
      title={t('Accounts')}
      summary={
        list.data &&
        t(
          '{more, select, 1 {More than {count, number} deleted accounts.} other {{count, plural, =0 {No deleted accounts.} one {# deleted account.} other {# deleted accounts.}}}}',
          amount(list),
        )
      }
      tools={<Choice options={VIEWS} />}
      line="account deleted"
      list={list}
      columns={columns}
      idOf={(row) => row.id}
      details={DeletedDetails}
      empty={empty}
    />
  );
}

export default function Accounts() {
  const view = parameter('show');
  if (view === 'deleted') return <DeletedAccounts />;

  const address = parameter('id');
  if (address) return <Person key={address} address={address} />;
  return view === 'roles' ? <Administrators /> : <AllAccounts />;
}
