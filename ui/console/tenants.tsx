// Tenants, and those that were erased. A tenant's administrator sees only that tenant.
import { Action, change } from '../shared/action';
import type { Row } from '../shared/api';
import type { Texts } from '../shared/form';
import { capital, count, dateTime, quoted, size } from '../shared/format';
import { useList } from '../shared/live';
import { badge, Choice, Empty, facts, Panel } from '../shared/parts';
import { parameter, select } from '../shared/route';
import { user } from '../shared/session';
import type { Columns } from '../shared/table';
import { amount, ListPage, type Selected } from './list';
import { Page } from './page';
import { isOperator } from './roles';
import { LEVELS, TenantOverview, UPDATES, used, useTierField } from './tenant';

type Erasure = Row<'tenant_erasures'>;

const LIST_UPDATES = { ...UPDATES, every: 10_000 };

const COLUMNS: Columns<Row<'tenant_list'>> = [
  { name: 'Tenant', cell: (row) => row.tenant },
  { name: 'State', width: 132, isEssential: true, cell: (row) => badge(capital(row.status), LEVELS[row.status]) },
  { name: 'Tier', width: 120, cell: (row) => row.tier && capital(row.tier) },
  { name: 'Accounts', width: 170, isNumber: true, cell: (row) => used(row, 'accounts') },
  { name: 'Storage', width: 230, isNumber: true, cell: (row) => used(row, 'size') },
  { name: 'Sent today', width: 210, isNumber: true, cell: (row) => used(row, 'sent') },
];

const erasedAt = ({ finished }: Erasure): string => dateTime(finished) || 'In progress';

const ERASURE_COLUMNS: Columns<Erasure> = [
  { name: 'Tenant', cell: (row) => row.tenant },
  { name: 'Erased', cell: erasedAt },
];

async function add(values: Texts): Promise<void> {
  await change('POST', '/tenants', values);
  select(values.tenant);
}

function Tools() {
  const tier = useTierField();
  return (
    <>
      <Choice options={{ '': 'Current', erased: 'Erased' }} />
      {tier && (
        <Action
          scope="tenants:write"
          kind="primary"
          label="Add tenant"
          title="Add a tenant"
          text="An organisation with its own domains, accounts and administrators."
          fields={[{ name: 'tenant', label: 'Name' }, tier]}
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
        Deleted: dateTime(row.deleted),
        Erased: erasedAt(row),
        Accounts: count(row.accounts),
        Domains: count(row.domains),
        'Stored messages': count(row.messages),
        Storage: size(row.size),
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
        title="Tenants"
        summary={erasures.data && `${amount(erasures, 'erased tenant')}.`}
        tools={<Tools />}
        line="tenant erasures"
        list={erasures}
        columns={ERASURE_COLUMNS}
        idOf={(row) => `${row.tenant} ${row.begun}`}
        details={ErasureDetails}
        empty={
          <Empty title="No tenant has been erased">
            <p>A tenant is erased 30 days after it was deleted. The report stays here.</p>
          </Empty>
        }
      />
    );
  }

  return (
    <ListPage
      title="Tenants"
      summary={tenants.data && `${amount(tenants, 'tenant')}.`}
      tools={<Tools />}
      line="tenant list"
      list={tenants}
      columns={COLUMNS}
      idOf={(row) => row.tenant}
      details={Details}
      empty={
        <Empty title="No tenants yet">
          <p>Tenants keep organisations apart. If you serve only one, just add its domain.</p>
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
      title={`Tenant ${name}`}
      summary="Your limits and usage. The operator of this server can raise the limits."
      line={`tenant show ${quoted(name)}`}
    >
      <div class="content narrow">
        <TenantOverview name={name} />
      </div>
    </Page>
  );
}
