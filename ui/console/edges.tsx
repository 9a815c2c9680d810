// Edges: whether their links work. They are added and removed on the command line, because an edge can read mail without TLS.
import type { Row } from '../shared/api';
import { count, dateTime } from '../shared/format';
import { t } from '../shared/language';
import { useList } from '../shared/live';
import { badge, Copyable, Empty, facts, Notice, Panel, Section } from '../shared/parts';
import type { Columns } from '../shared/table';
import { duration } from './durations';
import { amount, ListPage, type Selected, withAttention } from './list';
import { rich } from './rich';
import { serverSentence } from './server-text';
import { stateName } from './words';

type Edge = Row<'edge_list'>;

const LEVELS: Partial<Record<string, string>> = { expired: 'warning', disconnected: 'error' };

const levelOf = ({ state, error }: Edge) => (state === 'connected' && error ? 'error' : LEVELS[state]);
const stateOf = (row: Edge) => badge(stateName(row.state), levelOf(row));

const COLUMNS: Columns<Edge> = [
  { name: t('Edge'), cell: (row) => row.edge },
  { name: t('State'), width: 140, isEssential: true, cell: stateOf },
  { name: t('Since'), width: 190, cell: (row) => dateTime(row.since) },
  { name: t('Open ports'), cell: (row) => row.ports.join(', ') },
  { name: t('Clients'), width: 100, cell: (row) => count(row.clients) },
];

function Details({ id, row }: Selected<Edge>) {
  if (!row) return null;

  return (
    <Panel title={id}>
      {row.state === 'invited' && <Notice>{t('Waiting for the command with the token to be run there.')}</Notice>}
      {row.state === 'expired' && (
        <Notice level="warning">{t('The token was not used in time. Add the edge again.')}</Notice>
      )}
      {row.error && row.state !== 'expired' && <Notice level={levelOf(row)}>{serverSentence(row.error)}</Notice>}
      {facts({
        [t('State')]: stateOf(row),
        [t('Since')]: dateTime(row.since),
        [t('Addresses for DNS')]: row.addresses.join(', '),
        [t('Open ports')]: row.ports.join(', '),
        [t('Round trip')]: typeof row.round_trip_ms === 'number' && duration(row.round_trip_ms),
      })}
      <Section title={t('To cut it off, run on this server')}>
        <Copyable text={`angarium edge remove ${id}`} what={t('command')} />
      </Section>
    </Panel>
  );
}

export default function Edges() {
  const list = useList<'edge_list'>('/edges', { every: 5000 });

  const problems = list.data?.filter(levelOf).length;

  const empty = (
    <Empty title={t('No edges')}>
      <p>
        {rich(
          t(
            'A server at home can use the public address of a small rented one, its edge. To add one, run {command} on this server.',
          ),
          { command: <code>angarium edge add ADDRESS</code> },
        )}
      </p>
    </Empty>
  );

  return (
    <ListPage
      title={t('Edges')}
      summary={
        list.data &&
        withAttention(
          t(
            '{more, select, 1 {More than {count, number} edges.} other {{count, plural, =0 {No edges.} one {# edge.} other {# edges.}}}}',
            amount(list),
          ),
          problems,
        )
      }
      line="edge list"
      list={list}
      columns={COLUMNS}
      idOf={(row) => row.edge}
      details={Details}
      empty={empty}
    />
  );
}
