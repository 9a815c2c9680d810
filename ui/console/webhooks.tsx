// Webhooks, with their last attempts, tests and replays.
import { Action, change } from '../shared/action';
import { type Answer, path, type Row } from '../shared/api';
import { showSecret } from '../shared/dialog';
import { english } from '../shared/english';
import type { Field, Fields, Texts } from '../shared/form';
import { day, quoted, shortTime } from '../shared/format';
import { t } from '../shared/language';
import { type Updates, useData, useList } from '../shared/live';
import { badge, Empty, facts, items, loaded, Notice, Panel, Section } from '../shared/parts';
import { parameter, select } from '../shared/route';
import { can } from '../shared/session';
import type { Columns } from '../shared/table';
import { duration } from './durations';
import { amount, deleteSelected, ListPage, type Selected, tenantColumn, tenantField } from './list';
import { isOperator } from './roles';
import { serverSentence } from './server-text';

type Webhook = Answer<'webhook_show'>;

const UPDATES: Updates = { on: ['queue'], every: 5000 };
const EVENTS = [
  'message.received',
  'message.delivered',
  'message.deferred',
  'message.bounced',
  'mailbox.changed',
  'limit.near',
  'audit.written',
];
const SERVER_EVENTS = ['actor.crashed', 'certificate.expiring', 'backup.done'];

/** The webhook whose URL is a setting. */
const CONFIGURED = 'config';

const PERIOD: Field[] = [
  { name: 'since', label: t('Since'), type: 'datetime-local' },
  { name: 'until', label: t('Until'), type: 'datetime-local', isOptional: true },
];

const COLUMNS: Columns<Row<'webhook_list'>> = [
  { name: 'URL', cell: (row) => row.url },
  {
    name: t('State'),
    width: 128,
    isEssential: true,
    cell: (row) => (row.enabled ? t('Enabled') : badge(t('Disabled'), 'warning')),
  },
  {
    name: t('Last attempt'),
    width: 260,
    cell: (row) =>
      row.last_attempt && (
        <>
          {shortTime(row.last_attempt)} · {english(row.last_result)}
        </>
      ),
  },
  { name: t('Events|of webhooks'), cell: (row) => row.events.join(', ') },
];

function fieldsOf(hook: Partial<Webhook>): Fields {
  const hasOwnUrl = hook.id !== CONFIGURED;
  const events = isOperator() ? [...EVENTS, ...SERVER_EVENTS] : EVENTS;

  return [
    hasOwnUrl && {
      name: 'url',
      label: 'URL',
      type: 'url',
      value: hook.url,
      attributes: { placeholder: 'https://example.org/hook' },
    },
    {
      name: 'events',
      label: t('Events|of webhooks'),
      type: 'several',
      value: hook.events,
      options: events.map((event) => [event, event]),
    },
    (hook.text || can('mail:read')) && {
      name: 'text',
      label: t('Include the text of messages'),
      type: 'checkbox',
      value: hook.text,
    },
    hasOwnUrl &&
      isOperator() && {
        name: 'private',
        label: t('Allow http and private addresses'),
        type: 'checkbox',
        value: hook.private,
      },
  ];
}

/** Makes a change that gives a webhook a new secret, and shows that. */
async function makeSecret(address: string, values: Texts): Promise<void> {
  const { id, secret } = await change<'webhook_add' | 'webhook_rotate'>('POST', address, values);
  select(id);
  showSecret(t('Signing secret'), t('Your endpoint checks signatures with it, as in Standard Webhooks.'), secret);
}

const Add = ({ kind }: { kind?: string }) => (
  <Action
    scope="webhooks:write"
    kind={kind}
    label={t('Add webhook')}
    title={t('Add a webhook')}
    run={(values) => makeSecret('/webhooks', values)}
    fields={[...fieldsOf({ events: ['message.received'] }), tenantField(t('Empty for the events of all tenants.'))]}
  />
);

const instant = (local: string): string => local && new Date(local).toISOString();

function Attempts({ at }: { at: string }) {
  const attempts = useList<'webhook_attempts'>(`${at}/attempts`, UPDATES);

  const replay = (
    <Action
      scope="webhooks:write"
      kind="bare"
      label={t('Send a period again')}
      title={t('Send events again')}
      action={t('Send again')}
      fields={PERIOD}
      run={({ since, until }) => change('POST', `${at}/replay`, { since: instant(since), until: instant(until) })}
    />
  );
  const entry = (it: Row<'webhook_attempts'>) => (
    <li key={it.id}>
      <details class="entry">
        <summary>
          <time>{shortTime(it.at)}</time>
          <span>{it.type}</span>
          {it.delivered ? t('Delivered') : badge(t('Failed'), 'error')}
        </summary>
        {facts({
          [t('Status')]: it.status ?? t('No answer'),
          [t('Took')]: duration(it.took),
          [t('Event|of a webhook')]: it.event,
          [t('Response')]: it.response && <code>{it.response}</code>,
        })}
        <Action
          scope="webhooks:write"
          label={t('Send again')}
          run={() => change('POST', `${at}/replay`, { attempt: it.id })}
        />
      </details>
    </li>
  );
  return (
    <Section title={t('Last attempts')} action={replay}>
      {items(attempts, t('None yet. Send a test to see what your endpoint answers.'), entry)}
    </Section>
  );
}

function Details({ id }: Selected) {
  const at = path`/webhooks/${id}`;
  const webhook = useData<'webhook_show'>(at, UPDATES);

  const show = (hook: Webhook) => (
    <>
      {!hook.enabled && (
        <Notice level="warning">
          <b>{t('Disabled.')}</b> {hook.disabled_reason && serverSentence(hook.disabled_reason)}
        </Notice>
      )}
      {facts({
        [t('Events|of webhooks')]: hook.events.join(', '),
        [t('Message text')]: hook.text ? t('Included') : t('Not included'),
        [t('Tenant')]: hook.tenant ?? t('All'),
        [t('Created')]: day(hook.created),
      })}
      <div class="buttons">
        <Action scope="webhooks:write" label={t('Send a test')} run={() => change('POST', `${at}/test`)} />
        <Action
          scope="webhooks:write"
          label={t('Edit')}
          title={t('Edit the webhook')}
          action={t('Save')}
          fields={fieldsOf(hook)}
          run={(values) => change('PATCH', at, values)}
        />
        <Action
          scope="webhooks:write"
          label={hook.enabled ? t('Disable') : t('Enable')}
          run={() => change('PATCH', at, { enabled: !hook.enabled })}
        />
        <Action
          scope="webhooks:write"
          label={t('Replace secret')}
          title={t('Replace the secret?')}
          text={t('For a day, requests are signed with both the old and the new one.')}
          run={(values) => makeSecret(`${at}/rotate`, values)}
        />
        {id !== CONFIGURED && (
          <Action
            scope="webhooks:write"
            kind="danger"
            label={t('Delete')}
            title={t('Delete this webhook?')}
            text={t('No more events are sent to {url}.', { url: hook.url })}
            run={(values) => deleteSelected(at, values)}
          />
        )}
      </div>
      <Attempts at={at} />
    </>
  );
  return <Panel title={webhook.data?.url ?? t('Webhook')}>{loaded(webhook, show)}</Panel>;
}

export default function Webhooks() {
  const id = parameter('id');
  const list = useList<'webhook_list'>('/webhooks', UPDATES);
  const empty = (
    <Empty title={t('No webhooks yet')}>
      <p>{t('A webhook tells your application when mail arrives, is delivered or bounces.')}</p>
      <Add />
    </Empty>
  );

  return (
    <ListPage
      title={t('Webhooks')}
      summary={
        list.data &&
        [
          t(
            '{more, select, 1 {More than {count, number} webhooks.} other {{count, plural, =0 {No webhooks.} one {# webhook.} other {# webhooks.}}}}',
            amount(list),
          ),
          t('Requests are signed, and retried for three days.'),
        ].join(' ')
      }
      tools={<Add kind="primary" />}
      line={id ? `webhook show ${quoted(id)}` : 'webhook list'}
      list={list}
      columns={[...COLUMNS, tenantColumn(list)]}
      idOf={(row) => row.id}
      details={Details}
      empty={empty}
    />
  );
}
