// Messages: the search, and the trail of one message from the connection to the mailbox.
import type { ComponentChild } from 'preact';
import { useState } from 'preact/hooks';
import { type Answer, path, type Row, withQuery } from '../shared/api';
import { english } from '../shared/english';
import { clock, dateTime, quoted, shortTime, size } from '../shared/format';
import { t } from '../shared/language';
import { type Updates, useData, useList } from '../shared/live';
import { badge, Empty, facts, loaded, Notice, Search, Section } from '../shared/parts';
import { go, parameter } from '../shared/route';
import { can, user } from '../shared/session';
import type { Columns } from '../shared/table';
import { duration } from './durations';
import { ListPage } from './list';
import { Page, paragraphs } from './page';
import { QueueActions } from './queue-actions';
import { RefusalNotice } from './refusals';
import { serverPhrase, serverSentence } from './server-text';
import { stateName } from './words';

type Step = Answer<'trail'>['steps'][number];

const UPDATES: Updates = { on: ['message', 'queue'] };
const LEVELS: Partial<Record<string, string>> = {
  deferred: 'warning',
  waiting: 'warning',
  held: 'warning',
  removed: 'warning',
  bounced: 'error',
};
const WAITING_STATES = ['queued', 'deferred', 'held'];

const senderOf = ({ from }: { from: string }): string => from || t('a mail system');

function stateOf({ state, to, junk_for: junkFor }: Row<'find'>): ComponentChild {
  if (state !== 'delivered' || junkFor.length === 0) return badge(stateName(state), LEVELS[state]);
  return badge(junkFor.length < to.length ? t('Partly Junk') : t('In Junk'), 'warning');
}

const COLUMNS: Columns<Row<'find'>> = [
  { name: t('Subject'), cell: (row) => row.subject || <span class="muted">{t('No subject shown')}</span> },
  { name: t('From'), cell: senderOf },
  { name: t('To'), cell: (row) => row.to.join(', ') },
  { name: t('State'), width: 136, isEssential: true, cell: stateOf },
  { name: t('Arrived'), width: 140, isNumber: true, cell: (row) => shortTime(row.at) },
];

function StepLine({ step, before }: { step: Step; before?: Step }) {
  const { at, kind, what, why, actor } = step;
  const elapsed = before ? Date.parse(at) - Date.parse(before.at) : 0;

  return (
    <li class={`step-${LEVELS[kind] ?? kind}`}>
      <time datetime={at} title={dateTime(at)}>
        {clock(at)}
      </time>
      <span class="elapsed muted">{elapsed > 0 && `+${duration(elapsed)}`}</span>
      <div>
        <h2>{serverPhrase(what)}</h2>
        {why && <p class="secondary">{serverSentence(why)}</p>}
      </div>
      <code class="muted truncate" title={actor ?? undefined}>
        {actor}
      </code>
    </li>
  );
}

/** The reasons quote the message, so they are read only on request, and offered only to those who may read its mailbox. */
function Reasons({ id, address }: { id: string; address: string }) {
  const [isShown, setShown] = useState(false);
  const reasons = useData<'mail_explain'>(isShown && path`/accounts/${address}/messages/${id}/verdict`);

  const show = (it: Answer<'mail_explain'>) =>
    facts({
      [t('Verdict')]: serverSentence(it.verdict),
      [t('Folder')]: it.mailbox,
      [t('Signs of junk')]: paragraphs(it.for_junk.map(english)),
      [t('Signs of good mail')]: paragraphs(it.against_junk.map(english)),
      [t('Learned')]: english(it.learned),
      [t('At delivery')]: paragraphs(it.at_delivery.map(english)),
    });
  const toggle = <button onClick={() => setShown(!isShown)}>{isShown ? t('Hide reasons') : t('Show reasons')}</button>;
  return (
    <Section title={t('Spam filter of {address}', { address })} action={toggle}>
      {isShown && loaded(reasons, show)}
    </Section>
  );
}

function readableRecipients(steps: Step[]): string[] {
  const delivered = steps
    .filter(({ kind }) => kind === 'delivered')
    .flatMap(({ recipient }) => recipient?.split(' ')[0] || []);
  return delivered.filter((address) => address === user.address || can('mail:read', 'domain'));
}

function Trail({ id }: { id: string }) {
  const trail = useData<'trail'>(path`/messages/${id}/trail`, UPDATES);
  const { data } = trail;

  const tools = (
    <>
      {data && WAITING_STATES.includes(data.state) && <QueueActions message={id} isHeld={data.state === 'held'} />}
      <a class="button" href="/messages">
        {t('All messages')}
      </a>
    </>
  );
  const show = (it: Answer<'trail'>) => (
    <>
      <div role="status">
        <Notice level={LEVELS[it.state] ?? (it.junk_for.length > 0 ? 'warning' : undefined)}>
          <b>{serverPhrase(it.result)}</b>{' '}
          {it.junk_for.length > 0 &&
            t('It was stored in Junk for {recipients}.', { recipients: it.junk_for.join(', ') })}
        </Notice>
      </div>
      <ol class="trail">
        {it.steps.map((step, index) => (
          <StepLine step={step} before={it.steps[index - 1]} />
        ))}
      </ol>
      {facts({
        [t('Arrived')]: dateTime(it.at),
        [t('Size')]: size(it.size),
        [t('Message-ID')]: it.message_id,
        [t('Queue id')]: it.id,
        [t('Tenant')]: it.tenant,
      })}
      {readableRecipients(it.steps).map((address) => (
        <Reasons id={id} address={address} />
      ))}
    </>
  );

  return (
    <Page
      title={data?.subject || t('Message')}
      summary={data && t('From {sender} to {recipients}', { sender: senderOf(data), recipients: data.to.join(', ') })}
      tools={tools}
      line={`trail ${quoted(id)}`}
    >
      <div class="content" tabindex={0} role="group" aria-label={t('Trail')}>
        {loaded(trail, show)}
      </div>
    </Page>
  );
}

function Results() {
  const search = parameter('q');
  const list = useList<'find'>(withQuery('/messages', { search }), UPDATES);
  const empty = (
    <Empty title={t('No mail yet')}>
      <p>{t('Each message that is received or sent appears here at once, with every step of its delivery.')}</p>
    </Empty>
  );

  return (
    <ListPage
      title={t('Messages')}
      summary={t('Received and sent mail, newest first. Open a message to see what happened to it.')}
      tools={<Search label={t('Address, subject or id')} />}
      line={search ? `find ${quoted(search)}` : 'find'}
      notice={<RefusalNotice search={search} />}
      list={list}
      columns={COLUMNS}
      idOf={(row) => row.id}
      onOpen={(id) => go(path`/messages/${id}`)}
      empty={empty}
    />
  );
}

export default function Messages() {
  const id = location.pathname.split('/')[2];
  return id ? <Trail id={id} /> : <Results />;
}
