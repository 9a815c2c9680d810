// Domains, and those whose ownership is still to be proven.
import { Action, change } from '../shared/action';
import { path, type Row, withQuery } from '../shared/api';
import type { Fields, Texts } from '../shared/form';
import { count, day, quoted } from '../shared/format';
import { t } from '../shared/language';
import { useList } from '../shared/live';
import { Choice, Copyable, Empty, Notice, Panel, Search, Section } from '../shared/parts';
import { parameter, setParameters } from '../shared/route';
import { can } from '../shared/session';
import type { Column, Columns } from '../shared/table';
import { DomainDetails } from './domain';
import { amount, deleteSelected, ListPage, type Selected, tenantColumn, tenantField } from './list';
import { isOperator } from './roles';

type Domain = Row<'domain_list'>;
type Claim = Row<'domain_pending'>;

const NAME: Column<Domain | Claim> = { name: t('Domain'), cell: (row) => row.domain };
const ADDED: Column<Domain | Claim> = { name: t('Added'), width: 130, isNumber: true, cell: (row) => day(row.created) };

/** Several tenants can claim the same domain. */
const claimId = ({ domain, tenant }: Claim): string => (isOperator() && tenant ? `${domain} ${tenant}` : domain);

async function add(values: Texts): Promise<void> {
  const { pending } = await change<'domain_add'>('POST', '/domains', values);
  setParameters(pending ? { show: 'pending', id: claimId(pending) } : { show: null, id: values.domain });
}

function Add({ kind }: { kind?: string }) {
  const fields: Fields = [
    { name: 'domain', label: t('Domain'), attributes: { placeholder: 'example.org' } },
    tenantField(t('Empty for the default tenant.')),
  ];
  return (
    <Action
      scope="domains:write"
      level="tenant"
      kind={kind}
      label={t('Add domain')}
      title={t('Add a domain')}
      fields={fields}
      run={add}
      text={t('Next you will see the DNS records that it needs.')}
    />
  );
}

function ClaimDetails({ row }: Selected<Claim>) {
  if (!row) return null;
  const { domain } = row;
  const tenant = row.tenant ?? undefined;
  const at = path`/pending-domains/${domain}`;

  async function verify(): Promise<void> {
    await change('POST', `${at}/verify`, { tenant });
    setParameters({ show: null, id: domain });
  }

  return (
    <Panel title={domain}>
      <Notice level="warning">
        {t('No mail is accepted for this domain until it is verified. Add this TXT record at its DNS provider.')}
      </Notice>
      <Section title={t('Name')}>
        <Copyable text={row.record_name} what={t('name')} />
      </Section>
      <Section title={t('Value')}>
        <Copyable text={row.record_value} what={t('value')} />
      </Section>
      <div class="buttons">
        <Action scope="domains:write" kind="primary" label={t('Verify now')} run={verify} />
        <Action
          scope="domains:write"
          kind="danger"
          label={t('Remove')}
          run={() => deleteSelected(withQuery(at, { tenant }))}
        />
      </div>
    </Panel>
  );
}

const NoDomains = ({ title }: { title: string }) => (
  <Empty title={title}>
    <p>{t('Add a domain to receive and send its mail.')}</p>
    <Add />
  </Empty>
);

export default function Domains() {
  const search = parameter('q');
  const id = parameter('id');
  const domains = useList<'domain_list'>(withQuery('/domains', { search }));
  const claims = useList<'domain_pending'>(can('domains:read', 'tenant') && '/pending-domains');

  const isPending = parameter('show') === 'pending' && can('domains:read', 'tenant');
  const hasClaims = Boolean(claims.data?.length);
  const summary = domains.data && (
    <>
      {search
        ? t(
            '{more, select, 1 {More than {count, number} domains found.} other {{count, plural, =0 {No domains found.} one {# domain found.} other {# domains found.}}}}',
            amount(domains),
          )
        : t(
            '{more, select, 1 {More than {count, number} domains.} other {{count, plural, =0 {No domains.} one {# domain.} other {# domains.}}}}',
            amount(domains),
          )}{' '}
      {hasClaims && (
        <span class="warning">
          {t(
            '{more, select, 1 {More than {count, number} are waiting for verification.} other {{count, plural, one {# is waiting for verification.} other {# are waiting for verification.}}}}',
            amount(claims),
          )}
        </span>
      )}
    </>
  );
  const tools = (
    <>
      {!isPending && <Search label={t('Find a domain')} />}
      {(hasClaims || isPending) && <Choice options={{ '': t('Active'), pending: t('To verify') }} />}
      <Add kind="primary" />
    </>
  );
  const page = { kind: 'wide', title: t('Domains'), summary, tools };

  if (isPending) {
    return (
      <ListPage<Claim>
        {...page}
        line="domain pending"
        list={claims}
        columns={[NAME, tenantColumn(claims), ADDED]}
        idOf={claimId}
        details={ClaimDetails}
        empty={<NoDomains title={t('No domain waits for verification')} />}
      />
    );
  }

  const columns: Columns<Domain> = [
    NAME,
    { name: t('Addresses'), width: 110, isNumber: true, cell: (row) => count(row.addresses) },
    tenantColumn(domains),
    { name: t('Catch-all'), cell: (row) => row.catch_all },
    ADDED,
  ];
  return (
    <ListPage
      {...page}
      line={id ? `domain dns ${quoted(id)}` : 'domain list'}
      list={domains}
      columns={columns}
      idOf={(row) => row.domain}
      details={DomainDetails}
      empty={<NoDomains title={t('No domains yet')} />}
    />
  );
}
