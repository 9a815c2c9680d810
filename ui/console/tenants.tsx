// Tenants, and those that were erased. A tenant's administrator sees only that tenant.
import { Action, change } from '../shared/action';
import type { Row } from '../shared/api';
import type { Texts } from '../shared/form';
import { capital, count, dateTime, quoted, size } from '../shared/format';
import { t } from '../shared/language';
import { useList } from '../shared/live';
import { badge, Choice, Empty, facts, Panel } from '../shared/parts';
import { parameter, select } from '../shared/route';
import { user } from '../shared/session';
import type { Columns } from '../shared/table';
import { amount, ListPage, type Selected } from './list';
import { Page } from './page';
import { isOperator } from './roles';
import { LEVELS, TenantOverview, UPDATES, used, useTierField } from './tenant';
import { stateName } from './words';

type Erasure = Row<'tenant_erasures'>;

const LIST_UPDATES = { ...UPDATES, every: 10_000 };

const COLUMNS: Columns<Row<'tenant_list'>> = [
  { name: t('Tenant'), cell: (row) => row.tenant },
  { name: t('State'), width: 132, isEssential: true, cell: (row) => badge(stateName(row.status), LEVELS[row.status]) },
  { name: t('Tier'), width: 120, cell: (row) => row.tier && capital(row.tier) },
  { name: t('Accounts'), width: 170, isNumber: true, cell: (row) => used(row, 'accounts') },
  { name: t('Storage'), width: 240, isNumber: true, cell: (row) => used(row, 'size') },
  { name: t('Sent today'), width: 210, isNumber: true, cell: (row) => used(row, 'sent') },
];

const erasedAt = ({ finished }: Erasure): string => dateTime(finished) || t('In progress');

const ERASURE_COLUMNS: Columns<Erasure> = [
  { name: t('Tenant'), cell: (row) => row.tenant },
  { name: t('Erased'), cell: erasedAt },
];

async function add(values: Texts): Promise<void> {
  await change('POST', '/tenants', values);
  select(values.tenant);
}

function Tools() {
  const tier = useTierField();
  return (
    <>
      <Choice options={{ '': t('Current'), erased: t('Erased') }} />
      {tier && (
        <Action
          scope="tenants:write"
          kind="primary"
          label={t('Add tenant')}
          title={t('Add a tenant')}
          text={t('An organisation with its own domains, accounts and administrators.')}
          fields={[{ name: 'tenant', label: t('Name') }, tier]}
          run={add}
        />
      )}
    </>
  );
}

const Details = ({ id }: Selected) => (
  <Panel title={id}>
    <TenantOverview name={id} />
  </Panel>
);

function ErasureDetails({ row }: Selected<Erasure>) {
  if (!row) return null;

  return (
    <Panel title={row.tenant}>
      {facts({
        [t('Deleted')]: dateTime(row.deleted),
        [t('Erased')]: erasedAt(row),
        [t('Accounts')]: count(row.accounts),
        [t('Domains')]: count(row.domains),
        [t('Stored messages')]: count(row.messages),
        [t('Storage')]: size(row.size),
      })}
    </Panel>
  );
}

function AllTenants() {
  const isErased = parameter('show') === 'erased';
  const tenants = useList<'tenant_list'>(!isErased && '/tenants', LIST_UPDATES);
  const erasures = useList<'tenant_erasures'>(isErased && '/erasures', LIST_UPDATES);

  if (isErased) {
    return (
      <ListPage
        title={t('Tenants')}
        summary={
          erasures.data &&
          t(
            '{more, select, 1 {More than {count, number} erased tenants.} other {{count, plural, =0 {No erased tenants.} one {# erased tenant.} other {# erased tenants.}}}}',
            amount(erasures),
          )
        }
        tools={<Tools />}
        line="tenant erasures"
        list={erasures}
        columns={ERASURE_COLUMNS}
        idOf={(row) => `${row.tenant} ${row.begun}`}
        details={ErasureDetails}
        empty={
          <Empty title={t('No tenant has been erased')}>
            <p>{t('A tenant is erased 30 days after it was deleted. The report stays here.')}</p>
          </Empty>
        }
      />
    );
  }

  return (
    <ListPage
      title={t('Tenants')}
      summary={
        tenants.data &&
        t(
          '{more, select, 1 {More than {count, number} tenants.} other {{count, plural, =0 {No tenants.} one {# tenant.} other {# tenants.}}}}',
          amount(tenants),
        )
      }
      tools={<Tools />}
      line="tenant list"
      list={tenants}
      columns={COLUMNS}
      idOf={(row) => row.tenant}
      details={Details}
      empty={
        <Empty title={t('No tenants yet')}>
          <p>{t('Tenants keep organisations apart. If you serve only one, just add its domain.')}</p>
        </Empty>
      }
    />
  );
}

export default function Tenants() {
  if (isOperator()) return <AllTenants />;

  const name = user.tenant ?? '';
  return (
    <Page
      title={t('Tenant {name}', { name })}
      summary={t('Your limits and usage. The operator of this server can raise the limits.')}
      line={`tenant show ${quoted(name)}`}
    >
      <div class="content narrow">
        <TenantOverview name={name} />
      </div>
    </Page>
  );
}
