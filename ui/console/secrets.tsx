// Secrets of the configuration: whether they can be read. The server never sends their values.
import type { Row } from '../shared/api';
import { dateTime } from '../shared/format';
import { t } from '../shared/language';
import { useList } from '../shared/live';
import { badge, Empty, facts, Notice, Panel } from '../shared/parts';
import type { Columns } from '../shared/table';
import { amount, ListPage, type Selected, withAttention } from './list';
import { serverSentence } from './server-text';
import { stateName } from './words';

type Secret = Row<'secret_list'>;

const LEVELS: Partial<Record<string, string>> = { stale: 'warning', missing: 'error' };
const EFFECTS: Partial<Record<string, string>> = {
  stale: t('The last value stays in use.'),
  missing: t('What needs this secret waits.'),
};

const stateOf = ({ state }: Secret) => badge(stateName(state), LEVELS[state]);

const COLUMNS: Columns<Secret> = [
  { name: t('Setting'), cell: (row) => row.setting },
  { name: t('State'), width: 120, isEssential: true, cell: stateOf },
  { name: t('Reference'), cell: (row) => row.reference },
  { name: t('Last read'), width: 190, cell: (row) => dateTime(row.read) },
];

function Details({ id, row }: Selected<Secret>) {
  if (!row) return null;

  return (
    <Panel title={id}>
      {row.error && (
        <Notice level={LEVELS[row.state]}>
          {serverSentence(row.error)} {EFFECTS[row.state]} {t('The server tries again within a minute.')}
        </Notice>
      )}
      {facts({
        [t('State')]: stateOf(row),
        [t('Reference')]: row.reference,
        [t('Last read')]: dateTime(row.read),
        [t('Same value since')]: dateTime(row.changed),
      })}
    </Panel>
  );
}

export default function Secrets() {
  const list = useList<'secret_list'>('/secrets', { every: 10_000 });

  const problems = list.data?.filter(({ state }) => LEVELS[state]).length;

  const empty = (
    <Empty title={t('No secrets')}>
      <p>{t('Settings that refer to a secret, such as the password of a smart host, appear here.')}</p>
    </Empty>
  );

  return (
    <ListPage
      title={t('Secrets')}
      summary={
        list.data &&
        withAttention(
          t(
            '{more, select, 1 {More than {count, number} secrets.} other {{count, plural, =0 {No secrets.} one {# secret.} other {# secrets.}}}}',
            amount(list),
          ),
          problems,
        )
      }
      line="secret list"
      list={list}
      columns={COLUMNS}
      idOf={(row) => row.setting}
      details={Details}
      empty={empty}
    />
  );
}
