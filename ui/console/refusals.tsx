// Refusals: the senders, recipients and messages that were refused, with the reasons.
import { type Row, withQuery } from '../shared/api';
import { count, dateTime, quoted, sentence, shortTime } from '../shared/format';
import { type Updates, useData, useList } from '../shared/live';
import { Empty, facts, Notice, Panel, Search } from '../shared/parts';
import { parameter } from '../shared/route';
import type { Columns } from '../shared/table';
import { ListPage, type Selected, tenantColumn } from './list';

type Refusal = Row<'refusals'>;

/** Refusals have no events, because anybody can cause them. */
const UPDATES: Updates = { every: 5000 };

const senderOf = ({ from }: Refusal): Refusal['from'] => (from === '' ? 'a mail system' : from);

const COLUMNS: Columns<Refusal> = [
  { name: 'Reason', cell: (row) => row.reason },
  { name: 'To', width: 220, cell: (row) => row.to },
  { name: 'From', width: 220, cell: senderOf },
  { name: 'Last', width: 110, isNumber: true, isEssential: true, cell: (row) => shortTime(row.at) },
  { name: 'Times', width: 72, isNumber: true, cell: (row) => count(row.count) },
  { name: 'Client', width: 140, cell: (row) => row.client },
];

function Details({ row }: Selected<Refusal>) {
  if (!row) return null;

  const isTemporary = row.reason.startsWith('4');
  return (
    <Panel title={`Refused ${row.refused}`}>
      <Notice level={isTemporary ? 'warning' : 'error'}>{row.reason}</Notice>
      {facts({
        Result: isTemporary && 'The client may try again',
        From: senderOf(row),
        To: row.to,
        Command: row.command && <code>{row.command}</code>,
        Client: row.client,
        'Its name': row.helo,
        Account: row.login,
        Times: count(row.count),
        First: row.count > 1 && dateTime(row.first),
        Last: dateTime(row.at),
        Tenant: row.tenant,
      })}
    </Panel>
  );
}

/** For a search among accepted messages: the newest refusal that matches, too. */
export function RefusalNotice({ search }: { search: string }) {
  const { data } = useData<'refusals'>(search && withQuery('/refusals', { search, limit: 1 }), UPDATES);
  const newest = data?.items.at(0);
  if (!newest) return null;

  return (
    <Notice level="warning">
      Mail that matches was refused on {dateTime(newest.at)}: <b>{newest.reason}</b>{' '}
      <a href={withQuery('/refusals', { q: search })}>Show refusals</a>
    </Notice>
  );
}

export default function Refusals() {
  const search = parameter('q');
  const list = useList<'refusals'>(withQuery('/refusals', { search }), UPDATES);
  const notes = useData<'refusals'>('/refusals?limit=1', UPDATES).data?.notes ?? [];
  const empty = (
    <Empty title="Nothing was refused">
      <p>Each sender, recipient or message that this server refuses appears here, with the reason.</p>
    </Empty>
  );

  return (
    <ListPage
      title="Refusals"
      summary="Senders, recipients and messages that this server has refused, newest first. Repeats are counted."
      tools={<Search label="Address, client or reason" />}
      line={search ? `refusals ${quoted(search)}` : 'refusals'}
      notice={notes.map((note) => (
        <Notice level="warning">{sentence(note)}</Notice>
      ))}
      list={list}
      columns={[...COLUMNS, tenantColumn(list)]}
      idOf={(row) => row.id}
      details={Details}
      empty={empty}
    />
  );
}
