// Today: what needs attention, the search for a message, mail volume, routine checks and recent changes.
import { useRef } from 'preact/hooks';
import { Action, change } from '../shared/action';
import { type Answer, request, type Row, withQuery } from '../shared/api';
import { classes } from '../shared/classes';
import { day, hour, shortTime } from '../shared/format';
import { Icon } from '../shared/icons';
import { t } from '../shared/language';
import { type List, refresh, type Updates, useData, useList } from '../shared/live';
import { Failure, Item, items, loaded, type Loading, Section } from '../shared/parts';
import { go } from '../shared/route';
import { can, user } from '../shared/session';
import { authorOf, Undo } from './changes';
import { Chart } from './chart';
import { amount } from './list';
import { NotChecked } from './not-checked';
import { Page } from './page';
import { translatedHeadline } from './problem-headlines';
import { serverPhrase, serverSentence } from './server-text';
import { checkName, stateName } from './words';

type Report = Answer<'today'>;
type Problem = Report['problems'][number];
type Quarantined = List<Row<'quarantine_list'>>;

/** The button that helps with a problem. */
interface Remedy {
  label: string;
  page: string;
  /** The parameter of the page for the object of the problem. */
  parameter?: string;
  /** For pages that the help desk, which also sees Today, cannot open. */
  scope?: string;
}

const UPDATES: Updates = { on: ['message', 'queue', 'actor', 'limit', 'certificate', 'backup'], every: 60_000 };

const REMEDIES: Partial<Record<Problem['kind'], Remedy>> = {
  held: { label: t('Show held mail'), page: '/queue?show=held', scope: 'queue:read' },
  waiting: { label: t('Show queue'), page: '/queue', parameter: 'q', scope: 'queue:read' },
  paused: { label: t('Show queue'), page: '/queue', parameter: 'q', scope: 'queue:read' },
  blocked: { label: t('Show queue'), page: '/queue', scope: 'queue:read' },
  crash: { label: t('Show crash'), page: '/supervision?show=crashes', parameter: 'id' },
  parked: { label: t('Show actors'), page: '/supervision?show=problems' },
  scanner: { label: t('Show actors'), page: '/supervision' },
  certificate: { label: t('Show certificate'), page: '/certificates', parameter: 'id' },
  secret: { label: t('Show secret'), page: '/secrets', parameter: 'id' },
  edge: { label: t('Show edge'), page: '/edges', parameter: 'id' },
  disk: { label: t('Reclaim space'), page: '/store' },
  store: { label: t('Check the store'), page: '/store' },
  bucket: { label: t('Show store'), page: '/store' },
  encryption: { label: t('Show store'), page: '/store' },
  backup: { label: t('Back up'), page: '/store' },
  dns: { label: t('Show records'), page: '/domains', parameter: 'id' },
  dns_provider: { label: t('Show records'), page: '/domains', parameter: 'id' },
  authentication: { label: t('Show domains'), page: '/domains' },
  tls_report: { label: t('Show records'), page: '/domains', parameter: 'id' },
  pending_domain: { label: t('Verify domain'), page: '/domains?show=pending' },
  tenant: { label: t('Show limits'), page: '/tenants', parameter: 'id', scope: 'tenants:read' },
  mailbox: { label: t('Show account'), page: '/accounts', parameter: 'id' },
  password: { label: t('Show account'), page: '/accounts', parameter: 'id' },
  notify: { label: t('Show receivers'), page: '/alerts' },
  webhook: { label: t('Show webhook'), page: '/webhooks', parameter: 'id', scope: 'webhooks:read' },
};

const AcceptTime = () => (
  <Action
    scope="server:write"
    label={t('Accept the time')}
    title={t('Accept the time of the system')}
    text={t('Do this only if the clock is right. Mail that is due by this time is then sent, returned or deleted.')}
    run={(values) => change('POST', '/clock/accept', values)}
  />
);

function ProblemLine({ level, kind, what, why, command, object }: Problem) {
  const remedy = REMEDIES[kind];
  const query = remedy?.parameter ? { [remedy.parameter]: object } : {};
  const headline = translatedHeadline(kind);

  return (
    <li>
      <span class={level}>
        <Icon name="alert" label={level === 'error' ? t('Error') : t('Warning')} />
      </span>
      <div>
        <h2>{headline ?? serverPhrase(what)}</h2>
        {headline && <p>{serverSentence(what)}</p>}
        <p class="secondary">{why && serverSentence(why)}</p>
        {kind === 'adoption' && (
          <p>
            <code dir="ltr">angarium {command}</code>
          </p>
        )}
      </div>
      {remedy && can(remedy.scope) && (
        <a class="button" href={withQuery(remedy.page, query)}>
          {remedy.label}
        </a>
      )}
      {kind === 'clock' && <AcceptTime />}
    </li>
  );
}

const Problems = ({ problems, more_problems: more }: Report) => (
  <ul class="problems" aria-label={t('Problems')}>
    {problems.map((problem) => (
      <ProblemLine key={`${problem.kind} ${problem.tenant} ${problem.object}`} {...problem} />
    ))}
    {more > 0 && (
      <li class="secondary">
        <span />
        {t('And {more, number} more of these kinds.', { more })}
      </li>
    )}
  </ul>
);

/** The server does not count it as a problem, because it expires by itself. */
function Quarantine({ list }: { list: Quarantined }) {
  if (!list.data?.length) return <Failure error={list.error} />;

  return (
    <Section title={t('Quarantine')}>
      <ul class="items">
        <Item
          title={t(
            '{more, select, 1 {More than {count, number} messages are in quarantine.} other {{count, plural, =0 {No messages are in quarantine.} one {# message is in quarantine.} other {# messages are in quarantine.}}}}',
            amount(list),
          )}
          detail={t('What nobody releases is deleted when it expires.')}
        >
          <a class="button" href="/queue?show=quarantined">
            {t('Show quarantine')}
          </a>
        </Item>
      </ul>
    </Section>
  );
}

/** Shown until there is an address besides the postmaster of a new server. */
function FirstSteps() {
  const { data } = useData<'domain_list'>('/domains?limit=20');
  const domains = data?.items.filter((row) => row.domain !== user.hostname || row.addresses > 1);
  if (!domains || domains.some(({ addresses }) => addresses > 0)) return null;

  const domain = domains.at(0)?.domain;
  return (
    <Section title={t('First steps')}>
      <ol class="items">
        <Item title={t('1. Add your domain')} detail={t('The part of your addresses after the @.')}>
          {domain ? (
            <Icon name="done" label={t('Done')} />
          ) : (
            <a class="button primary" href="/domains">
              {t('Add a domain')}
            </a>
          )}
        </Item>
        <Item
          title={t('2. Publish its DNS records')}
          detail={t('They tell other servers where its mail goes, and that yours is genuine.')}
        >
          {domain && (
            <a class="button" href={withQuery('/domains', { id: domain })}>
              {t('Show records')}
            </a>
          )}
        </Item>
        <Item title={t('3. Add an account')} detail={t('A mail program then needs only its address and password.')}>
          {domain && (
            <a class="button primary" href="/accounts">
              {t('Add an account')}
            </a>
          )}
        </Item>
      </ol>
    </Section>
  );
}

function Find() {
  const input = useRef<HTMLInputElement>(null);

  function onSubmit(event: Event): void {
    event.preventDefault();
    go(withQuery('/messages', { q: input.current?.value.trim() }));
  }

  return (
    <Section title={t('Find a message')}>
      <form class="search large" role="search" onSubmit={onSubmit}>
        <Icon name="find" />
        <input
          ref={input}
          name="q"
          type="search"
          aria-label={t('Find a message')}
          placeholder={t('Address, subject or message id')}
        />
        <kbd>/</kbd>
      </form>
    </Section>
  );
}

function volumeOf({ last_hours: hours }: Report): string {
  const received = hours.reduce((sum, row) => sum + row.received, 0);
  const sent = hours.reduce((sum, row) => sum + row.sent, 0);
  return t(
    '{received, plural, one {# message} other {# messages}} received and {sent, number} sent in the last 24 hours.',
    { received, sent },
  );
}

function Hours(report: Report) {
  const bars = report.last_hours.map((row) => ({ ...row, name: hour(row.start) }));
  const ticks = bars.filter((_, index) => index % 6 === 0).map((bar) => bar.name);
  return (
    <Section title={t('Mail by hour')}>
      <Chart bars={bars} ticks={ticks} label={volumeOf(report)} />
    </Section>
  );
}

function Checks({ checks }: Report) {
  const checkNow = (
    <Action
      label={t('Check now')}
      kind="bare"
      scope="server:write"
      run={() => request('POST', '/today/checks').then(refresh)}
    />
  );
  return (
    <Section title={t('Routine checks')} action={checkNow}>
      <table class="plain">
        <tbody>
          {checks.map(({ name, result, at, is_problem: isProblem }) => (
            <tr>
              <th scope="row">{checkName(name)}</th>
              <td class={classes(isProblem && 'warning')}>{serverPhrase(result)}</td>
              <td class="muted number">{shortTime(at)}</td>
            </tr>
          ))}
        </tbody>
      </table>
    </Section>
  );
}

function Changes({ data, error }: Loading<Answer<'audit_list'>>) {
  const line = (entry: Row<'audit_list'>) => (
    <Item
      key={entry.receipt}
      title={
        <>
          {serverPhrase(entry.what)}
          {entry.outcome !== 'done' && ` (${stateName(entry.outcome)})`}
        </>
      }
      detail={`${shortTime(entry.at)} · ${authorOf(entry)}`}
    >
      <Undo entry={entry} kind="bare" />
    </Item>
  );
  return (
    <Section
      title={t('Recent changes')}
      action={
        <a class="button bare" href="/audit">
          {t('All changes')}
        </a>
      }
    >
      {items({ data: data?.items, error }, t('Nothing has been changed yet.'), line)}
    </Section>
  );
}

function titleOf(report: Report | null | undefined, quarantined: Quarantined): string {
  if (!report) return t('Today');
  if (report.problems.length === 0 && quarantined.data?.length) return t('Mail waits in quarantine.');

  // The server's own summary is in English, and lists what was not checked, which has its own section.
  const problems = report.problems.length + report.more_problems;
  if (problems > 0)
    return t('{problems, plural, one {# problem needs} other {# problems need}} attention.', { problems });
  return report.not_checked.length
    ? t('No problem was found, but not all was checked.')
    : t('Nothing needs attention.');
}

export default function Today() {
  const today = useData<'today'>('/today', UPDATES);
  const changes = useData<'audit_list'>(can('audit:read') && '/audit?limit=4');
  const seesQuarantine = can('queue:read') && can('trails:read');
  const quarantined = useList<'quarantine_list'>(seesQuarantine && '/quarantine', { on: ['queue'] });

  const { data } = today;
  const summary = data && `${day(data.at)} · ${volumeOf(data)}`;

  const show = (report: Report) => (
    <>
      {report.problems.length > 0 && <Problems {...report} />}
      <div class="columns">
        <div>
          <Quarantine list={quarantined} />
          {can('domains:write') && <FirstSteps />}
          {can('trails:read') && <Find />}
          <Hours {...report} />
        </div>
        <div>
          {report.not_checked.length > 0 && <NotChecked gaps={report.not_checked} />}
          <Checks {...report} />
          {can('audit:read') && <Changes data={changes.data} error={changes.error} />}
        </div>
      </div>
    </>
  );
  return (
    <Page kind="today" title={titleOf(data, quarantined)} summary={summary} line="today">
      <div class="content">{loaded(today, show)}</div>
    </Page>
  );
}
