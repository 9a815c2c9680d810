// Edges: whether their links work. They are added and removed on the command line, because an edge can read mail without TLS.
import type { Row } from '../shared/api';
import { capital, count, dateTime, plural, sentence } from '../shared/format';
import { useList } from '../shared/live';
import { badge, Copyable, Empty, facts, Notice, Panel, Section } from '../shared/parts';
import type { Columns } from '../shared/table';
import { amount, ListPage, type Selected } from './list';

type Edge = Row<'edge_list'>;

const LEVELS: Partial<Record<string, string>> = { expired: 'warning', disconnected: 'error' };

const levelOf = ({ state, error }: Edge) => (state === 'connected' && error ? 'error' : LEVELS[state]);
const stateOf = (row: Edge) => badge(capital(row.state), levelOf(row));

const COLUMNS: Columns<Edge> = [
  { name: 'Edge', cell: (row) => row.edge },
  { name: 'State', width: 140, isEssential: true, cell: stateOf },
  { name: 'Since', width: 190, cell: (row) => dateTime(row.since) },
  { name: 'Open ports', cell: (row) => row.ports.join(', ') },
  { name: 'Clients', width: 100, cell: (row) => count(row.clients) },
];

function Details({ id, row }: Selected<Edge>) {
  if (!row) return null;

  return (
    <Panel title={id}>
      {row.state === 'invited' && <Notice>Waiting for the command with the token to be run there.</Notice>}
      {row.state === 'expired' && <Notice level="warning">The token was not used in time. Add the edge again.</Notice>}
      {row.error && row.state !== 'expired' && <Notice level={levelOf(row)}>{sentence(row.error)}</Notice>}
      {facts({
        State: stateOf(row),
        Since: dateTime(row.since),
        'Addresses for DNS': row.addresses.join(', '),
        'Open ports': row.ports.join(', '),
        'Round trip': typeof row.round_trip_ms === 'number' && `${count(row.round_trip_ms)} ms`,
      })}
      <Section title="To cut it off, run on this server">
        <Copyable text={`angarium edge remove ${id}`} what="command" />
      </Section>
    </Panel>
  );
}

export default function Edges() {
  const list = useList<'edge_list'>('/edges', { every: 5000 });

  const problems = list.data?.filter(levelOf).length;
  const attention = problems ? ` ${plural(problems, 'needs', 'need')} attention.` : '';
  const empty = (
    <Empty title="No edges">
      <p>
        A server at home can use the public address of a small rented one, its edge. To add one, run{' '}
        <code>angarium edge add ADDRESS</code> on this server.
      </p>
    </Empty>
  );

  return (
    <ListPage
      title="Edges"
      summary={list.data && `${amount(list, 'edge')}.${attention}`}
      line="edge list"
      list={list}
      columns={COLUMNS}
      idOf={(row) => row.edge}
      details={Details}
      empty={empty}
    />
  );
}
