// Queue: recipients that wait, why they wait, and the mail in quarantine.
import { previewOf } from '../account/mail';
import { Action, change } from '../shared/action';
import { type Answer, path, type Row, statusOf, withQuery } from '../shared/api';
import { ask } from '../shared/dialog';
import { english } from '../shared/english';
import { dateTime, quoted, shortTime, size } from '../shared/format';
import { t } from '../shared/language';
import { type Updates, useData, useList } from '../shared/live';
import { badge, Choice, Empty, facts, loaded, Notice, Panel, Search, Section } from '../shared/parts';
import { parameter } from '../shared/route';
import { can } from '../shared/session';
import type { Columns } from '../shared/table';
import { amount, ListPage, type Selected, tenantColumn } from './list';
import { readWithToken } from './mail-access';
import { ChangeMany, QueueActions } from './queue-actions';
import { serverSentence } from './server-text';
import { stateName } from './words';

type Queued = Answer<'queue_show'>;

/** As the operations of the queue take it. */
type Filter = { held: boolean; why?: string; recipient?: string };

const UPDATES: Updates = { on: ['queue'] };
const VIEWS = { '': t('All'), held: t('Held'), quarantined: t('Quarantine') };
const EMPTY_TITLES = new Map([
  ['held', t('No mail is held')],
  ['quarantined', t('No mail is in quarantine')],
]);

const COLUMNS: Columns<Row<'queue_list'>> = [
  { name: t('Recipient'), cell: (row) => row.address },
  {
    name: t('State'),
    width: 132,
    isEssential: true,
    cell: (row) => badge(stateName(row.state), ['held', 'paused'].includes(row.state) && 'warning'),
  },
  { name: t('Reason'), isEnglish: true, cell: (row) => row.last_error ?? row.why },
  {
    name: t('Next attempt'),
    width: 140,
    isNumber: true,
    cell: (row) => (row.state === 'held' ? null : shortTime(row.when)),
  },
  { name: t('Arrived'), width: 140, isNumber: true, cell: (row) => shortTime(row.arrived) },
  { name: t('Attempts'), width: 90, isNumber: true, cell: (row) => row.attempts },
];

const QUARANTINE_COLUMNS: Columns<Row<'quarantine_list'>> = [
  { name: t('From'), cell: (row) => row.from },
  { name: t('Subject'), isEssential: true, cell: (row) => row.subject },
  { name: t('To'), cell: (row) => row.to.join(', ') },
  { name: t('Arrived'), width: 140, isNumber: true, cell: (row) => shortTime(row.arrived) },
];

function Recipient({ pending }: { pending: Queued['pending'][number] }) {
  const { address, others, state, why, advice, attempts, route, setting } = pending;
  return (
    <Section
      title={
        others > 0 ? t('To {address} and {others, number} more', { address, others }) : t('To {address}', { address })
      }
    >
      <Notice level={state === 'due' ? undefined : 'warning'}>{serverSentence(why)}</Notice>
      {facts({
        [t('Route')]: english(route),
        [t('Attempts')]: attempts,
        [t('Next attempt')]: dateTime(pending.next_attempt),
        [t('Tried until')]: dateTime(pending.expires),
        [t('Setting')]: english(setting),
      })}
      <details class="entry">
        <summary>{t('Advice, with commands for the shell')}</summary>
        <p>{english(advice)}</p>
      </details>
    </Section>
  );
}

function Details({ id, row }: Selected<Row<'queue_list'>>) {
  const [message] = id.split('-');
  const queued = useData<'queue_show'>(path`/queue/${message}`, UPDATES);

  const show = (it: Queued) => (
    <>
      <div class="buttons">
        <QueueActions message={message} isHeld={(row ?? it.pending.at(0))?.state === 'held'} />
      </div>
      {facts({
        [t('From')]: it.from.replace(/^<|>$/g, '') || t('A mail system'),
        [t('Arrived')]: dateTime(it.arrived),
        [t('Size')]: size(it.size),
        [t('Client')]: it.peer,
      })}
      {it.pending.map((pending) => (
        <Recipient key={pending.recipient} pending={pending} />
      ))}
    </>
  );
  return (
    <Panel title={t('Queued message')}>
      {statusOf(queued.error) === 404 ? <Notice>{t('It is no longer in the queue.')}</Notice> : loaded(queued, show)}
      <a href={path`/messages/${message}`}>{t('Show its trail')}</a>
    </Panel>
  );
}

function currentFilter(): Filter {
  const view = parameter('show');
  const filter: Filter = { held: view === 'held' || view === 'quarantined' };
  if (view === 'quarantined') filter.why = view;

  // While it is typed, an address or domain ends with characters that the server refuses.
  const search = parameter('q').replace(/[@.-]+$/, '');
  if (search) filter.recipient = search.includes('@') ? search : `@${search}`;
  return filter;
}

function lineOf({ held, why, recipient }: Filter): string {
  const words = [
    'queue list',
    held && '--held',
    why && `--why ${why}`,
    recipient && `--recipient ${quoted(recipient)}`,
  ];
  return words.filter(Boolean).join(' ');
}

function Recipients() {
  const filter = currentFilter();
  const list = useList<'queue_list'>(withQuery('/queue', filter), UPDATES);

  const verb = filter.held ? 'release' : 'retry';
  const tools = (
    <>
      <Search label={t('Recipient or domain')} />
      <Choice options={VIEWS} />
      {(filter.held || filter.recipient) && Boolean(list.data?.length) && (
        <Action
          scope="queue:write"
          label={filter.held ? t('Release all') : t('Retry all')}
          title={filter.held ? t('Release all of these?') : t('Retry all of these?')}
          text={t('Delivery is attempted now for every recipient that matches the filter.')}
          run={(values) => change('POST', `/queue/${verb}`, { ...filter, ...values })}
        />
      )}
      {Boolean(list.data?.length) && <ChangeMany recipient={filter.recipient} />}
    </>
  );
  const empty = (
    <Empty title={EMPTY_TITLES.get(parameter('show')) ?? t('The queue is empty')}>
      <p>{t('Mail that cannot be delivered at once waits here, with the reason.')}</p>
      <a class="button" href="/messages">
        {t('Find a message')}
      </a>
    </Empty>
  );

  return (
    <ListPage
      title={t('Queue')}
      summary={
        list.data &&
        (filter.held
          ? t(
              '{more, select, 1 {More than {count, number} recipients are held.} other {{count, plural, =0 {No recipients are held.} one {# recipient is held.} other {# recipients are held.}}}}',
              amount(list),
            )
          : t(
              '{more, select, 1 {More than {count, number} recipients are waiting for delivery.} other {{count, plural, =0 {No recipients are waiting for delivery.} one {# recipient is waiting for delivery.} other {# recipients are waiting for delivery.}}}}',
              amount(list),
            ))
      }
      tools={tools}
      line={lineOf(filter)}
      list={list}
      columns={[...COLUMNS, tenantColumn(list)]}
      idOf={(row) => `${row.message}-${row.recipient}`}
      details={Details}
      empty={empty}
    />
  );
}

async function preview(id: string): Promise<void> {
  const message = await readWithToken<'quarantine_show'>(path`/quarantine/${id}`, 'quarantine preview');
  ask({
    title: t('Message in quarantine'),
    text: t('The audit log records that you have read it.'),
    body: previewOf(message),
  });
}

const QuarantineDetails = ({ id, row }: Selected<Row<'quarantine_list'>>) => (
  <Panel title={t('Message in quarantine')}>
    {row ? (
      <>
        <div class="buttons">
          <QueueActions message={id} isHeld mayBounce={false} />
          <Action scope="tokens:write" label={t('Preview')} run={() => preview(id)} />
        </div>
        {facts({
          [t('From')]: row.from,
          [t('Subject')]: row.subject,
          [t('Held because')]: serverSentence(row.why),
          [t('To')]: row.to.join(', '),
          [t('Arrived')]: dateTime(row.arrived),
        })}
      </>
    ) : (
      <Notice>{t('It is no longer in quarantine.')}</Notice>
    )}
    <a href={path`/messages/${id}`}>{t('Show its trail')}</a>
  </Panel>
);

function Quarantine() {
  const list = useList<'quarantine_list'>('/quarantine', UPDATES);

  const releaseAll = Boolean(list.data?.length) && (
    <Action
      scope="queue:write"
      label={t('Release all')}
      title={t('Release all mail in quarantine?')}
      text={t('It may be forged or harmful.')}
      run={(values) => change('POST', '/queue/release', { why: 'quarantined', ...values })}
    />
  );
  const empty = (
    <Empty title={t('No mail is in quarantine')}>
      <p>{t('Mail that fails a check waits here, if your policy says so.')}</p>
    </Empty>
  );

  return (
    <ListPage
      title={t('Queue')}
      summary={
        list.data &&
        t(
          '{more, select, 1 {More than {count, number} messages are in quarantine.} other {{count, plural, =0 {No messages are in quarantine.} one {# message is in quarantine.} other {# messages are in quarantine.}}}}',
          amount(list),
        )
      }
      tools={
        <>
          <Choice options={VIEWS} />
          <Action
            scope="server:write"
            label={t('Send digests')}
            title={t('Send the digests now?')}
            text={t('Each user is told of their new mail in quarantine, as otherwise once a day.')}
            run={(values) => change('POST', '/quarantine-digests', values)}
          />
          {releaseAll}
        </>
      }
      line="quarantine list"
      list={list}
      columns={QUARANTINE_COLUMNS}
      idOf={(row) => row.id}
      details={QuarantineDetails}
      empty={empty}
    />
  );
}

/** Senders and subjects are for those who may see trails. */
export default function Queue() {
  return parameter('show') === 'quarantined' && can('trails:read', 'tenant') ? <Quarantine /> : <Recipients />;
}
