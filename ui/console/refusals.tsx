// Refusals: the senders, recipients and messages that were refused, with the reasons.
import { type Row, withQuery } from '../shared/api';
import { english } from '../shared/english';
import { count, dateTime, quoted, shortTime } from '../shared/format';
import { t } from '../shared/language';
import { type Updates, useData, useList } from '../shared/live';
import { Empty, facts, Notice, Panel, Search } from '../shared/parts';
import { parameter } from '../shared/route';
import type { Columns } from '../shared/table';
import { ListPage, type Selected, tenantColumn } from './list';
import { rich } from './rich';
import { serverSentence } from './server-text';

type Refusal = Row<'refusals'>;

/** Refusals have no events, because anybody can cause them. */
const UPDATES: Updates = { every: 5000 };

const TITLES = {
  client: t('Refused client'),
  sender: t('Refused sender'),
  recipient: t('Refused recipient'),
  message: t('Refused message'),
};

const senderOf = ({ from }: Refusal): Refusal['from'] => (from === '' ? t('a mail system') : from);

const COLUMNS: Columns<Refusal> = [
  { name: t('Reason'), isEnglish: true, cell: (row) => row.reason },
  { name: t('To'), width: 220, cell: (row) => row.to },
  { name: t('From'), width: 220, cell: senderOf },
  { name: t('Last time'), width: 110, isNumber: true, isEssential: true, cell: (row) => shortTime(row.at) },
  { name: t('Count'), width: 88, isNumber: true, cell: (row) => count(row.count) },
  { name: t('Client'), width: 140, cell: (row) => row.client },
];

function Details({ row }: Selected<Refusal>) {
  if (!row) return null;

  const isTemporary = row.reason.startsWith('4');
  return (
    <Panel title={TITLES[row.refused]}>
      <Notice level={isTemporary ? 'warning' : 'error'}>{english(row.reason)}</Notice>
      {facts({
        [t('Result')]: isTemporary && t('The client may try again'),
        [t('From')]: senderOf(row),
        [t('To')]: row.to,
        [t('Command')]: row.command && <code>{row.command}</code>,
        [t('Client')]: row.client,
        [t('Name of the client')]: row.helo,
        [t('Account')]: row.login,
        [t('Count')]: count(row.count),
        [t('First time')]: row.count > 1 && dateTime(row.first),
        [t('Last time')]: dateTime(row.at),
        [t('Tenant')]: row.tenant,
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
      {rich(t('Mail that matches was refused on {time}: {reason}'), {
        time: dateTime(newest.at),
        reason: <b>{english(newest.reason)}</b>,
      })}{' '}
      <a href={withQuery('/refusals', { q: search })}>{t('Show refusals')}</a>
    </Notice>
  );
}

export default function Refusals() {
  const search = parameter('q');
  const list = useList<'refusals'>(withQuery('/refusals', { search }), UPDATES);
  const notes = useData<'refusals'>('/refusals?limit=1', UPDATES).data?.notes ?? [];
  const empty = (
    <Empty title={t('Nothing was refused')}>
      <p>{t('Each sender, recipient or message that this server refuses appears here, with the reason.')}</p>
    </Empty>
  );

  return (
    <ListPage
      title={t('Refusals')}
      summary={t('Senders, recipients and messages that this server has refused, newest first. Repeats are counted.')}
      tools={<Search label={t('Address, client or reason')} />}
      line={search ? `refusals ${quoted(search)}` : 'refusals'}
      notice={notes.map((note) => (
        <Notice level="warning">{serverSentence(note)}</Notice>
      ))}
      list={list}
      columns={[...COLUMNS, tenantColumn(list)]}
      idOf={(row) => row.id}
      details={Details}
      empty={empty}
    />
  );
}
