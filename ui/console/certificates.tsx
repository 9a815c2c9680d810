// Certificates: when they expire, and why one could not be renewed.
import { Action, change } from '../shared/action';
import { path, type Row } from '../shared/api';
import { dateTime, day } from '../shared/format';
import { t } from '../shared/language';
import { useList } from '../shared/live';
import { badge, Copyable, Empty, facts, Notice, Panel, Section } from '../shared/parts';
import type { Columns } from '../shared/table';
import { amount, ListPage, type Selected, withAttention } from './list';
import { rich } from './rich';
import { serverSentence } from './server-text';
import { stateName } from './words';

type Certificate = Row<'certificate_list'>;

const LEVELS: Partial<Record<string, string>> = {
  'self-signed': 'warning',
  expiring: 'warning',
  expired: 'error',
  'not yet valid': 'error',
  failed: 'error',
};
const SOURCES: Record<string, string> = {
  acme: t('ACME, renewed automatically'),
  'acme-rsa': t('ACME, with RSA for older clients'),
  file: t('A file'),
  'self-signed': t('Self-signed'),
  'self-signed-rsa': t('Self-signed, with RSA for older clients'),
};

/** A name can have an RSA certificate beside its usual one. */
const idOf = ({ name, source }: Certificate) => (source.endsWith('-rsa') ? `${name} (RSA)` : name);

const stateOf = ({ state }: Certificate) => badge(stateName(state), LEVELS[state]);

const COLUMNS: Columns<Certificate> = [
  { name: t('Name'), cell: (row) => row.name },
  { name: t('State'), width: 140, isEssential: true, cell: stateOf },
  { name: t('Expires'), width: 130, cell: (row) => row.expires && day(row.expires) },
  { name: t('Source|origin'), cell: (row) => SOURCES[row.source] },
];

function Details({ id, row }: Selected<Certificate>) {
  if (!row) return null;

  const at = path`/certificates/${row.name}`;
  return (
    <Panel title={id}>
      {row.error && <Notice level="error">{serverSentence(row.error)}</Notice>}
      {(row.state === 'self-signed' || row.source === 'self-signed') && (
        <Notice level="warning">
          {rich(
            t('Mail programs and browsers warn about it. For a trusted one, set up {section} in the configuration.'),
            { section: <code>[acme]</code> },
          )}
        </Notice>
      )}
      {facts({
        [t('State')]: stateOf(row),
        [t('Source|origin')]: SOURCES[row.source],
        [t('Expires')]: dateTime(row.expires),
        [t('Next attempt')]: dateTime(row.next_attempt),
      })}
      {row.source.startsWith('acme') && (
        <div class="buttons">
          <Action
            scope="server:write"
            kind="primary"
            label={t('Renew now')}
            run={() => change('POST', `${at}/renew`)}
          />
          <Action
            scope="server:write"
            label={t('Replace key')}
            title={t('Replace the key of {name}?', { name: row.name })}
            run={(values) => change('POST', `${at}/roll-key`, values)}
            text={t('If you use DANE, it is replaced only after the TLSA record of the next key has been published.')}
          />
        </div>
      )}
      {row.tlsa && (
        <Section title={t('TLSA record for DANE')}>
          <Copyable text={row.tlsa} what={t('record')} />
        </Section>
      )}
      {row.next_tlsa && (
        <Section title={t('TLSA record of the next key')}>
          <Copyable text={row.next_tlsa} what={t('next record')} />
        </Section>
      )}
    </Panel>
  );
}

export default function Certificates() {
  const list = useList<'certificate_list'>('/certificates', { every: 10_000 });

  const problems = list.data?.filter(({ state }) => LEVELS[state]).length;

  const empty = (
    <Empty title={t('No certificates')}>
      <p>
        {rich(t('Set up {section} in the configuration, and the server gets and renews them.'), {
          section: <code>[acme]</code>,
        })}
      </p>
    </Empty>
  );

  return (
    <ListPage
      title={t('Certificates')}
      summary={
        list.data &&
        withAttention(
          t(
            '{more, select, 1 {More than {count, number} certificates.} other {{count, plural, =0 {No certificates.} one {# certificate.} other {# certificates.}}}}',
            amount(list),
          ),
          problems,
        )
      }
      line="certificate list"
      list={list}
      columns={COLUMNS}
      idOf={idOf}
      details={Details}
      empty={empty}
    />
  );
}
