// Alerts: those that are open, silences, and the receivers.
import { Action, change } from '../shared/action';
import { type Answer, path } from '../shared/api';
import { english } from '../shared/english';
import type { Field } from '../shared/form';
import { capital, dateTime } from '../shared/format';
import { t } from '../shared/language';
import { type Updates, useData } from '../shared/live';
import { badge, facts, Item, items, loaded, Section } from '../shared/parts';
import { authorOf } from './changes';
import { period } from './durations';
import { NotChecked } from './not-checked';
import { Page } from './page';
import { rich } from './rich';
import { serverSentence } from './server-text';
import { stateName } from './words';

type Overview = Answer<'alert_list'>;

const UPDATES: Updates = { every: 10_000 };

const SILENCE: Field[] = [
  {
    name: 'for',
    label: t('Duration'),
    options: [...['1h', '8h', '1d', '7d', '30d'].map((length) => [length, period(length)])],
  },
  { name: 'reason', label: t('Reason'), hint: t('Shown with the silence, and recorded in the audit log.') },
];

const Silence = ({ alert, kind }: { alert: string; kind?: string }) => (
  <Action
    scope="server:write"
    kind={kind}
    label={t('Silence')}
    title={t('Silence {name}', { name: alert })}
    text={t('No receiver is told of it during this time.')}
    fields={SILENCE}
    run={(values) =>
      change(
        'POST',
        '/alerts/silences',
        { alert, ...values },
        { done: t('No receiver is told of this alert for {period}.', { period: period(values.for) }) },
      )
    }
  />
);

function alertItem({
  alert,
  level,
  what,
  why,
  evidence,
  state,
  since,
  sent_to: receivers,
}: Overview['alerts'][number]) {
  const time = dateTime(since);
  const history = receivers.length
    ? t('Since {time}; sent to {receivers}.', { time, receivers: receivers.join(', ') })
    : t('Since {time}; not sent.', { time });
  return (
    <Item
      key={alert}
      title={
        <>
          {badge(stateName(state), state === 'firing' && level)} · {english(capital(what))}
        </>
      }
      detail={
        <>
          {serverSentence(why)} {since && history}{' '}
          {rich(t('See {command}'), { command: <code>angarium {evidence}</code> })}
        </>
      }
    >
      {state !== 'silenced' && <Silence alert={alert} />}
    </Item>
  );
}

const silenceItem = ({ alert, until, reason, who }: Overview['silences'][number]) => (
  <Item
    key={alert}
    title={`${alert}: ${reason}`}
    detail={[t('Until {time}', { time: dateTime(until) }), authorOf({ who })].join(' · ')}
  >
    <Action
      scope="server:write"
      label={t('End silence')}
      run={() => change('DELETE', path`/alerts/silences/${alert}`)}
    />
  </Item>
);

const receiverItem = ({ name, kind, error }: Overview['receivers'][number]) => (
  <Item key={name} title={`${name} (${kind})`} detail={error && <span class="error">{serverSentence(error)}</span>}>
    {kind !== 'heartbeat' && (
      <Action
        scope="server:write"
        label={t('Send a test')}
        run={() => change('POST', path`/alerts/receivers/${name}/test`)}
      />
    )}
  </Item>
);

function Rules() {
  const { data, error } = useData<'alert_rules'>('/alerts/rules');
  return (
    <Section title={t('Rules')}>
      {items({ data: data?.rules, error }, t('There are none.'), ({ rule, when }) => (
        <Item key={rule} title={rule} detail={english(when)}>
          <Silence alert={rule} kind="bare" />
        </Item>
      ))}
    </Section>
  );
}

function exporterFacts(it: Answer<'otlp_status'>) {
  if (it.state === 'off')
    return (
      <p class="secondary">
        {rich(t('No traces are sent. Set {setting} to send them to an OpenTelemetry collector.'), {
          setting: <code>otlp.url</code>,
        })}
      </p>
    );

  return facts({
    [t('State')]: badge(stateName(it.state), it.state === 'failing' && 'error'),
    [t('Last sent')]: dateTime(it.last_sent),
    [t('Spans')]: t('{sent, number} sent, {pending, number} pending, {refused, number} refused', {
      sent: it.sent,
      pending: it.pending,
      refused: it.refused,
    }),
    [t('Steps')]: t('{waiting, number} waiting, {dropped, number} dropped', {
      waiting: it.backlog,
      dropped: it.dropped,
    }),
    [t('Last error')]: it.last_error && (
      <>
        {serverSentence(it.last_error)} {dateTime(it.last_error_at)}
      </>
    ),
  });
}

const Traces = () => (
  <Section title={t('Traces')}>{loaded(useData<'otlp_status'>('/otlp', UPDATES), exporterFacts)}</Section>
);

export default function Alerts() {
  const overview = useData<'alert_list'>('/alerts', UPDATES);
  const open = overview.data?.alerts.length ?? 0;
  // During an upgrade, the answer can come from a leader of version 1.1, which lacks this field.
  const gaps = overview.data?.not_checked ?? [];

  const mayBeOpen = open === 0 && gaps.length > 0;
  const summary = mayBeOpen
    ? t('No open alert is known, but not all nodes have answered.')
    : t('{open, plural, =0 {No alert is open.} one {# alert is open.} other {# alerts are open.}}', { open });

  const show = ({ alerts, silences, receivers }: Overview) => (
    <div class="columns">
      <div>
        {!mayBeOpen && (
          <Section title={t('Open alerts')}>{items({ data: alerts }, t('There are none.'), alertItem)}</Section>
        )}
        {gaps.length > 0 && <NotChecked gaps={gaps} />}
        <Section title={t('Silences')}>{items({ data: silences }, t('There are none.'), silenceItem)}</Section>
        <Section title={t('Receivers')}>
          {items(
            { data: receivers },
            t('Nobody is told of alerts. Add a section [notify.NAME] to the configuration.'),
            receiverItem,
          )}
        </Section>
        <Traces />
      </div>
      <div>
        <Rules />
      </div>
    </div>
  );
  return (
    <Page title={t('Alerts')} summary={overview.data && summary} line="alert list">
      <div class="content">{loaded(overview, show)}</div>
    </Page>
  );
}
