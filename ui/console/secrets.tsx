// Secrets of the configuration: whether they can be read. The server never sends their values.
import type { Row } from '../shared/api';
import { capital, dateTime, plural, sentence } from '../shared/format';
import { useList } from '../shared/live';
import { badge, Empty, facts, Notice, Panel } from '../shared/parts';
import type { Columns } from '../shared/table';
import { amount, ListPage, type Selected } from './list';

type Secret = Row<'secret_list'>;

const LEVELS: Partial<Record<string, string>> = { stale: 'warning', missing: 'error' };
const EFFECTS: Partial<Record<string, string>> = {
  stale: 'The last value stays in use.',
  missing: 'What needs this secret waits.',
};

const stateOf = ({ state }: Secret) => badge(state === 'ok' ? 'OK' : capital(state), LEVELS[state]);

const COLUMNS: Columns<Secret> = [
  { name: 'Setting', cell: (row) => row.setting },
  { name: 'State', width: 120, isEssential: true, cell: stateOf },
  { name: 'Reference', cell: (row) => row.reference },
  { name: 'Last read', width: 190, cell: (row) => dateTime(row.read) },
];

function Details({ id, row }: Selected<Secret>) {
  if (!row) return null;

  return (
    <Panel title={id}>
      {row.error && (
        <Notice level={LEVELS[row.state]}>
          {sentence(row.error)} {EFFECTS[row.state]} The server tries again within a minute.
        </Notice>
      )}
      {facts({
        State: stateOf(row),
        Reference: row.reference,
        'Last read': dateTime(row.read),
        'Same value since': dateTime(row.changed),
      })}
    </Panel>
  );
}

export default function Secrets() {
  const list = useList<'secret_list'>('/secrets', { every: 10_000 });

  const problems = list.data?.filter(({ state }) => LEVELS[state]).length;
  const attention = problems ? ` ${plural(problems, 'needs', 'need')} attention.` : '';
  const empty = (
    <Empty title="No secrets">
      <p>Settings that refer to a secret, such as the password of a smart host, appear here.</p>
    </Empty>
  );

  return (
    <ListPage
      title="Secrets"
      summary={list.data && `${amount(list, 'secret')}.${attention}`}
      line="secret list"
      list={list}
      columns={COLUMNS}
      idOf={(row) => row.setting}
      details={Details}
      empty={empty}
    />
  );
}
