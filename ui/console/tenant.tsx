// One tenant: its tier, limits, state and usage.
import { Action, change, REASON } from '../shared/action';
import { type Answer, API, path, type Row } from '../shared/api';
import type { Field, Texts } from '../shared/form';
import { capital, count, dateTime, day, size } from '../shared/format';
import { t } from '../shared/language';
import { type Updates, useData, useList } from '../shared/live';
import { facts, loaded, meter, Notice, Section } from '../shared/parts';
import { select } from '../shared/route';
import { can } from '../shared/session';
import { exactSize, sizeLimit } from '../shared/size-limit';
import { type Bar, Chart } from './chart';
import { InboundPolicy } from './inbound-policy';
import { deleteSelected } from './list';
import { SecondFactorRule } from './second-factor';
import { SelfService } from './self-service';
import { SessionPolicy } from './session-policy';
import { SignatureTemplate } from './signature';
import { stateName } from './words';

type Tenant = Answer<'tenant_show'>;
type Day = Row<'tenant_usage'>;

const CHART_DAYS = 30;
const KEPT_DAYS = 397;
const DAY_MS = 86_400_000;

export const UPDATES: Updates = { on: ['message', 'limit'] };
export const LEVELS: Partial<Record<string, string>> = { restricted: 'warning', suspended: 'error', deleted: 'error' };

const EFFECTS: Record<string, string> = {
  restricted: t('It cannot send mail or add anything. Its mail is still received and can be read.'),
  suspended: t('None of its users can log in.'),
  deleted: t('None of its users can log in, and its mail is refused.'),
};

/** The limits whose use is counted. */
const LIMITS = [
  ['accounts', t('Accounts')],
  ['domains', t('Domains')],
  ['size', t('Storage')],
  ['messages', t('Stored messages')],
  ['sent', t('Sent per day')],
] as const;

const FEATURES: Partial<Record<string, string>> = {
  api: t('API'),
  webhooks: t('Webhooks'),
  'own-domains': t('Own domains'),
  'virus-filter': t('Virus filter'),
  'spam-filter': t('Spam filter'),
  lists: t('Mailing lists'),
  archive: t('Archive|of a tenant'),
};

/** What can differ from the tier, by its name in the API. */
const ADJUSTABLE: Record<string, string> = {
  ...Object.fromEntries(LIMITS),
  deliveries: t('Deliveries at a time'),
  features: t('Features'),
};

export function used(tenant: Tenant, limit: (typeof LIMITS)[number][0]) {
  if (limit === 'size') return meter(tenant.size, tenant.limit_size, size, sizeLimit);
  return meter(tenant[limit], tenant[`limit_${limit}`]);
}

function tierOf({ tier, adjusted }: Tenant): string {
  const name = tier ? capital(tier) : t('None');
  if (!adjusted.length) return name;
  return t('{tier}; adjusted: {limits}', {
    tier: name,
    limits: adjusted.map((limit) => ADJUSTABLE[limit] ?? limit).join(', '),
  });
}

function tierOption(it: Row<'tier_list'>): string[] {
  const limits = [
    it.accounts && t('{count, plural, one {# account} other {# accounts}}', { count: it.accounts }),
    it.size && sizeLimit(it.size),
    it.sent && t('{count, number} sent a day', { count: it.sent }),
  ];
  return [it.tier, `${capital(it.tier)}: ${limits.filter(Boolean).join(', ') || t('no limits')}`];
}

/** Null until the tiers have been read. */
export function useTierField(value?: string | null): Field | null {
  const tiers = useList<'tier_list'>('/tiers').data;
  return tiers && { name: 'tier', label: t('Tier'), value, options: tiers.map(tierOption) };
}

/** Each is empty, and shows the present value as it would be typed. */
function limitFields(tenant: Tenant): Field[] {
  const field = (name: string, label: string, placeholder: string): Field => ({
    name,
    label,
    isOptional: true,
    attributes: { placeholder },
  });

  const limits = [...LIMITS, ['deliveries', ADJUSTABLE.deliveries] as const].map(([name, label]) => {
    const limit = tenant[`limit_${name}`];
    if (limit == null) return field(name, label, 'none');
    return field(name, label, name === 'size' ? exactSize(limit) : String(limit));
  });
  return [...limits, field('features', t('Features'), tenant.features.join(',') || 'none')];
}

function Actions({ tenant }: { tenant: Tenant }) {
  const { tenant: name, status } = tenant;
  const tier = useTierField(tenant.tier);

  const at = path`/tenants/${name}`;
  const post = (verb: string) => (values: Texts) => change('POST', `${at}/${verb}`, values);
  const patch = (values: Texts): Promise<unknown> => change('PATCH', at, values);

  if (status === 'deleted') {
    return (
      <>
        <Action kind="primary" label={t('Restore')} run={post('restore')} />
        <Action
          kind="danger"
          label={t('Erase now')}
          title={t('Erase {name}?', { name })}
          run={(values) => change('POST', `${at}/erase`, values).then(() => select(null))}
          text={t(
            'Its {accounts, plural, one {# account} other {# accounts}} and {messages, plural, one {# message} other {# messages}} are erased. This cannot be undone.',
            { accounts: tenant.accounts, messages: tenant.messages },
          )}
        />
      </>
    );
  }

  const deletion = tenant.domains
    ? [EFFECTS.deleted, t('Its data can be restored for 30 days, and is then erased.')].join(' ')
    : t('It has no domains, so it is erased at once, unless it has mail in the queue.');
  return (
    <>
      {tier && (
        <Action
          label={t('Change tier')}
          title={t('Tier of {name}', { name })}
          text={t('Existing accounts, domains and mail stay.')}
          fields={[tier, REASON]}
          run={patch}
        />
      )}
      <Action
        label={t('Adjust limits')}
        title={t('Limits of {name}', { name })}
        fields={limitFields(tenant)}
        run={patch}
        text={t(
          'Enter a value such as 25 or 5 GB, “none”, or “tier” to follow the tier again. Empty fields stay as they are.',
        )}
      />
      {status === 'active' ? (
        <Action
          label={t('Restrict')}
          title={t('Restrict {name}?', { name })}
          text={EFFECTS.restricted}
          run={post('restrict')}
        />
      ) : (
        <Action label={t('Resume|after a suspension')} run={post('resume')} />
      )}
      {status !== 'suspended' && (
        <Action
          label={t('Suspend')}
          title={t('Suspend {name}?', { name })}
          text={EFFECTS.suspended}
          run={post('suspend')}
          fields={[{ name: 'refuse_mail', label: t('Also refuse new mail'), type: 'checkbox' }, REASON]}
        />
      )}
      <Action
        kind="danger"
        label={t('Delete')}
        title={t('Delete {name}?', { name })}
        text={deletion}
        run={(values) => deleteSelected(at, values)}
      />
    </>
  );
}

function DailyChart({ days }: { days: Day[] }) {
  const bars = Array.from({ length: CHART_DAYS }, (_, index): Bar => {
    const name = new Date(Date.now() - (CHART_DAYS - 1 - index) * DAY_MS).toISOString().slice(0, 10);
    const usage = days.find((row) => row.day === name);
    return { name, received: usage?.messages_in ?? 0, sent: usage?.messages_out ?? 0 };
  });

  const ticks = bars.filter((_, index) => index % 10 === 0).map((bar) => bar.name);
  return <Chart bars={bars} ticks={ticks} label={t('Mail by day; the table below has the figures')} />;
}

const DailyFigures = ({ days }: { days: Day[] }) => (
  <table class="plain figures">
    <thead>
      <tr>
        <th>{t('Day (UTC)')}</th>
        <th>{t('Received|mail')}</th> <th>{t('Sent|mail')}</th>
        <th>{t('API calls')}</th>
        <th>{t('Storage')}</th>
      </tr>
    </thead>
    <tbody>
      {days.map((row) => (
        <tr>
          <td>{row.day}</td>
          <td>{count(row.messages_in)}</td>
          <td>{count(row.messages_out)}</td>
          <td>{count(row.api_calls)}</td>
          <td>{size(row.size)}</td>
        </tr>
      ))}
    </tbody>
  </table>
);

function Usage({ name }: { name: string }) {
  const at = path`/tenants/${name}/usage`;
  const usage = useList<'tenant_usage'>(`${at}?days=${CHART_DAYS}`, UPDATES);

  const download = (
    <a class="button bare" href={`${API}${at}.csv?days=${KEPT_DAYS}`} download={`${name}-usage.csv`}>
      {t('Download CSV')}
    </a>
  );
  return (
    <Section title={t('Last {days, number} days', { days: CHART_DAYS })} action={download}>
      {loaded(usage, (days) => (
        <>
          <DailyChart days={days} />
          {days.length > 0 && <DailyFigures days={days} />}
        </>
      ))}
    </Section>
  );
}

export function TenantOverview({ name }: { name: string }) {
  const show = (tenant: Tenant) => (
    <>
      {LEVELS[tenant.status] && (
        <Notice level={LEVELS[tenant.status]}>
          <b>{stateName(tenant.status)}:</b> {EFFECTS[tenant.status]}{' '}
          {tenant.erased_after && t('It is erased after {time}.', { time: dateTime(tenant.erased_after) })}
        </Notice>
      )}
      {facts({
        [t('Tier')]: tierOf(tenant),
        ...Object.fromEntries(LIMITS.map(([limit, label]) => [label, used(tenant, limit)])),
        [t('Features')]: tenant.features.map((feature) => FEATURES[feature] ?? feature).join(', ') || t('None'),
        [t('Created')]: day(tenant.created),
      })}
      {can('tenants:write', 'server') && (
        <div class="buttons">
          <Actions tenant={tenant} />
        </div>
      )}
      {tenant.status !== 'deleted' && (
        <>
          <InboundPolicy tenant={name} />
          <SecondFactorRule tenant={name} />
          <SessionPolicy tenant={name} />
          <SelfService tenant={name} />
          <SignatureTemplate tenant={name} />
        </>
      )}
      <Usage name={name} />
    </>
  );
  return loaded(useData<'tenant_show'>(path`/tenants/${name}`, UPDATES), show);
}
