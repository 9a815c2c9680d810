// The side panel of a domain: its DNS records, DKIM keys, reports and addresses.
import { Action, change, REASON } from '../shared/action';
import { type Answer, path, type Row, withQuery } from '../shared/api';
import { english } from '../shared/english';
import { day } from '../shared/format';
import { t } from '../shared/language';
import { useData, useList } from '../shared/live';
import { badge, Copyable, facts, Item, items, loaded, Notice, Panel, Section } from '../shared/parts';
import { Branding } from './branding';
import { DomainSetup } from './domain-setup';
import { deleteSelected, type Selected } from './list';
import { rich } from './rich';
import { serverSentence } from './server-text';
import { stateName } from './words';

type DnsRecord = Row<'domain_check'>;

/** The codes of `result`, the worst first. */
const RESULTS: DnsRecord['result'][] = ['fails', 'not checked', 'works'];

const recordEntry = (record: DnsRecord) => (
  <details key={`${record.name} ${record.value}`} class="entry">
    <summary>
      <b>{record.type}</b>
      <span>{record.name}</span>
      {badge(stateName(record.result), record.result === 'fails' && 'warning')}
    </summary>
    <p class="secondary">{serverSentence(`${record.check}: ${record.reason}`)}</p>
    <Copyable text={record.name} what={t('name')} />
    <Copyable text={record.value} what={t('value')} />
  </details>
);

function recordList(records: DnsRecord[]) {
  const groups = RESULTS.map((result) => records.filter((record) => record.result === result));
  const [failing, unchecked, working] = groups.map((group) => group.length);

  const checks = new Set(records.filter((record) => record.result === 'not checked').map((record) => record.check));

  const result = (
    <>
      {t('{working, number} of {total, number} records work.', { working, total: records.length })}{' '}
      {unchecked > 0 && rich(t('Not checked: {checks}.'), { checks: english([...checks].join(', ')) })}{' '}
      {failing + unchecked > 0 && t('Open a record to see what to do.')}
    </>
  );

  return (
    <>
      <div role="status">
        <Notice level={failing ? 'warning' : undefined}>{result}</Notice>
      </div>
      <div>{groups.flat().map(recordEntry)}</div>
    </>
  );
}

function Dns({ at }: { at: string }) {
  const records = useList<'domain_check'>(`${at}/dns`);
  return (
    <Section
      title={t('DNS records')}
      action={<Action kind="bare" label={t('Check again')} run={() => records.reload()} />}
    >
      {loaded(records, recordList)}
    </Section>
  );
}

function Keys({ at }: { at: string }) {
  const keys = useList<'domain_key_list'>(`${at}/keys`);

  const add = (
    <Action
      scope="domains:write"
      kind="bare"
      label={t('Add keys')}
      title={t('Add new DKIM keys?')}
      run={(values) => change('POST', `${at}/keys`, values)}
      text={t('To rotate keys, add new ones, publish their DNS records, and then retire the old ones.')}
    />
  );
  const importKey = (
    <Action
      scope="domains:write"
      kind="bare"
      label={t('Import key')}
      title={t('Import a DKIM key')}
      text={t('Its DNS record must exist already, because it signs at once.')}
      fields={[
        { name: 'selector', label: t('Selector'), hint: t('What precedes ._domainkey in DNS.') },
        { name: 'key', label: t('Private key in PEM'), type: 'lines', attributes: { spellcheck: false } },
      ]}
      run={(values) => change('POST', `${at}/keys/import`, values)}
    />
  );
  return (
    <Section
      title={t('DKIM keys')}
      action={
        <div class="buttons">
          {importKey}
          {add}
        </div>
      }
    >
      {items(keys, t('None: mail from this domain is not signed.'), ({ selector, algorithm, signs, created }) => (
        <Item
          key={selector}
          title={selector}
          detail={[
            algorithm ?? t('damaged'),
            signs ? t('signs mail') : t('does not sign'),
            t('made {day}', { day: day(created) }),
          ].join(' · ')}
        >
          <Action
            scope="domains:write"
            kind="bare danger"
            label={t('Retire')}
            title={t('Retire {name}?', { name: selector })}
            fields={[{ name: 'force', label: t('Also if the next key is not in DNS yet'), type: 'checkbox' }, REASON]}
            text={t(
              'It no longer signs mail. Keep its DNS record for a week, for mail that is on its way. This cannot be undone.',
            )}
            run={(values) => change('POST', `${at}/keys/retire`, { selectors: [selector], ...values })}
          />
        </Item>
      ))}
    </Section>
  );
}

function reportSummary({ reports, reporters, passed, failed, sources }: Answer<'dmarc_reports'>) {
  if (!reports)
    return (
      <p class="muted">{t('None in the last 30 days. Other servers send them to the address in the DMARC record.')}</p>
    );

  return (
    <>
      {facts({
        [t('Last 30 days')]: t(
          '{reports, plural, one {# report} other {# reports}} from {count, plural, one {# receiver} other {# receivers}}',
          { reports, count: reporters.length },
        ),
        [t('Passed')]: t('{count, plural, one {# message} other {# messages}}', { count: passed }),
        [t('Failed')]: t('{count, plural, one {# message} other {# messages}}', { count: failed }),
      })}
      <details class="entry">
        <summary>
          <span>{t('Who sent them')}</span>
        </summary>
        {sources.map((it) => (
          <p key={it.source}>
            {it.source}{' '}
            <span class="secondary">
              {t('{passed, number} passed, {failed, number} failed', { passed: it.passed, failed: it.failed })}
            </span>
          </p>
        ))}
      </details>
    </>
  );
}

const Reports = ({ at }: { at: string }) => (
  <Section title={t('DMARC reports')}>{loaded(useData<'dmarc_reports'>(`${at}/dmarc-reports`), reportSummary)}</Section>
);

function tlsSummary({ reports, reporters, passed, failed, failures }: Answer<'tls_reports'>) {
  if (!reports) return <p class="muted">{t('None in the last 30 days.')}</p>;

  return (
    <>
      {facts({
        [t('Last 30 days')]: t(
          '{reports, plural, one {# report} other {# reports}} from {count, plural, one {# sender} other {# senders}}',
          { reports, count: reporters.length },
        ),
        [t('Passed')]: t('{count, plural, one {# session} other {# sessions}}', { count: passed }),
        [t('Failed')]: t('{count, plural, one {# session} other {# sessions}}', { count: failed }),
      })}
      {failures.map(({ reporter, result, host, sessions }) => (
        <Item
          key={`${reporter} ${result} ${host}`}
          title={english(`${result} ${host}`)}
          detail={t('{sessions, plural, one {# session} other {# sessions}} from {reporter}', { sessions, reporter })}
        />
      ))}
    </>
  );
}

const TlsReports = ({ at }: { at: string }) => (
  <Section title={t('TLS reports')}>{loaded(useData<'tls_reports'>(`${at}/tls-reports`), tlsSummary)}</Section>
);

const Addresses = ({ at, domain }: { at: string; domain: Answer<'domain_show'> }) => (
  <Section title={t('Addresses')}>
    {facts({
      [t('In use')]: (
        <a href={withQuery('/accounts', { q: `@${domain.domain}` })}>
          {t('{count, plural, one {# address} other {# addresses}}', { count: domain.address_count })}
        </a>
      ),
      [t('Mail for other addresses')]: domain.catch_all
        ? t('Delivered to {address}', { address: domain.catch_all })
        : t('Refused'),
    })}
    <div class="buttons">
      <Action
        scope="domains:write"
        label={t('Set catch-all')}
        title={t('Mail for unknown addresses')}
        fields={[
          {
            name: 'address',
            label: t('Goes to'),
            value: domain.catch_all,
            isOptional: true,
            hint: t('Empty to refuse such mail.'),
          },
        ]}
        run={({ address }) => change('PUT', `${at}/catch-all`, { address, none: !address })}
      />
      <Action
        scope="domains:write"
        level="tenant"
        kind="danger"
        label={t('Delete domain')}
        title={t('Delete {name}?', { name: domain.domain })}
        text={t('Its mail is refused, and its DKIM keys are lost. Its accounts and aliases must be deleted first.')}
        run={(values) => deleteSelected(at, values)}
      />
    </div>
  </Section>
);

export function DomainDetails({ id }: Selected) {
  const at = path`/domains/${id}`;
  const domain = useData<'domain_show'>(at);

  return (
    <Panel title={id}>
      {loaded(domain, (data) => (
        <>
          <Dns at={at} />
          <Keys at={at} />
          <Reports at={at} />
          <TlsReports at={at} />
          <DomainSetup at={at} domain={data} />
          <Branding at={at} />
          <Addresses at={at} domain={data} />
        </>
      ))}
    </Panel>
  );
}
