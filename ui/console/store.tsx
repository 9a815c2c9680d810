// Store: disk space, backups, checks, and the progress of these jobs.
import { Action, change } from '../shared/action';
import { type Answer, withQuery } from '../shared/api';
import { ask } from '../shared/dialog';
import { english } from '../shared/english';
import type { Field, Texts } from '../shared/form';
import { capital, dateTime, size } from '../shared/format';
import { t } from '../shared/language';
import { type Updates, useData } from '../shared/live';
import { facts, Item, loaded, Notice, Section } from '../shared/parts';
import { redraw } from '../shared/redraw';
import { attempt } from '../shared/toast';
import { Cluster } from './cluster';
import { duration } from './durations';
import { Page } from './page';
import { DIRECTORY_KEY, Restore } from './restore';
import { rich } from './rich';
import { serverSentence } from './server-text';
import { Shards } from './shards';
import { stateName } from './words';

type Job = NonNullable<Answer<'maintenance'>['now']>;

const UPDATES: Updates = { every: 10_000 };
const CONTENTS: Partial<Record<string, string>> = {
  meta: t('Server data'),
  directory: t('Domains and accounts'),
  spool: t('Queue'),
  mailbox: t('Mailboxes'),
  blob: t('Message texts'),
  trail: t('Trails'),
  once: t('Results of recent commands'),
  summary: t('Message summaries'),
  journals: t('Journal of recent writes'),
};

const JOBS: Partial<Record<string, string>> = {
  check: t('Check of the store'),
  backup: t('Backup'),
  'space reclamation': t('Reclaiming space'),
};

const STAGES: Partial<Record<string, string>> = {
  ...CONTENTS,
  records: t('Records'),
  messages: t('Messages'),
  segments: t('Files'),
};

async function runJob(address: string, values?: object): Promise<void> {
  const { result, findings = [] } = await change<'backup' | 'check_store' | 'space_reclaim'>('POST', address, values);
  if (!findings.length) return;

  ask({
    title: t('Findings'),
    text: serverSentence(result),
    body: (
      <ul class="items">
        {findings.map((finding) => (
          <li>{english(finding)}</li>
        ))}
      </ul>
    ),
  });
}

/** A backup can take hours: the dialog closes at once, and the page shows the progress. */
function startBackup({ directory, keep }: Texts): Promise<void> {
  attempt(async () => {
    await runJob('/store/backups', { directory, keep: keep && Number(keep) });
    localStorage.setItem(DIRECTORY_KEY, directory);
    redraw();
  });
  return Promise.resolve();
}

const backupList = ({ items, damaged }: Answer<'backup_list'>) => (
  <>
    {damaged.map((file) => (
      <Notice level="error">{t('Cannot be read: {file}', { file })}</Notice>
    ))}
    {items.length ? (
      <ul class="items">
        {items.map((it) => (
          <Item
            title={dateTime(it.at)}
            detail={[
              it.name,
              size(it.size),
              t('{count, plural, one {# record} other {# records}}', { count: it.records }),
            ].join(' · ')}
          />
        ))}
      </ul>
    ) : (
      <p class="warning">{t('There are none.')}</p>
    )}
  </>
);

function Backups() {
  const directory = localStorage.getItem(DIRECTORY_KEY);
  const backups = useData<'backup_list'>(directory && withQuery('/store/backups', { directory }), { on: ['backup'] });

  const fields: Field[] = [
    {
      name: 'directory',
      label: t('Directory on the server'),
      value: directory,
      attributes: { placeholder: '/var/backups/angarium' },
    },
    {
      name: 'keep',
      label: t('Backups to keep'),
      type: 'number',
      isOptional: true,
      hint: t('Older ones are deleted.'),
      attributes: { min: 1 },
    },
  ];
  return (
    <Section
      title={t('Backups')}
      action={
        <Action
          scope="server:write"
          kind="primary"
          label={t('Back up')}
          title={t('Back up the store')}
          fields={fields}
          run={startBackup}
        />
      }
    >
      {directory ? (
        <>
          <p class="secondary">{rich(t('In {directory}'), { directory: <code>{directory}</code> })}</p>
          {loaded(backups, backupList)}
        </>
      ) : (
        <p class="secondary">
          {t('A backup is a consistent copy of all mail and accounts. It is taken while mail flows.')}
        </p>
      )}
      <div class="buttons">
        <Restore />
      </div>
    </Section>
  );
}

function RunningJob({ job, stage, done, total, since }: Job) {
  const time = dateTime(since);
  const progress =
    total == null
      ? t('{done, number} done since {time}', { done, time })
      : t('{done, number} of {total, number} done since {time}', { done, total, time });
  return (
    <ul class="items">
      <Item
        title={
          <>
            {JOBS[job] ?? english(job)}: {STAGES[stage] ?? english(stage)}
          </>
        }
        detail={progress}
      >
        <Action
          scope="server:write"
          kind="danger"
          label={t('Stop')}
          run={() => change('DELETE', '/store/maintenance')}
        />
      </Item>
    </ul>
  );
}

const LastJob = ({ job, since, findings, error, result }: Job) => (
  <Notice level={error || findings ? 'error' : undefined}>
    <b>{t('Last job: {job}, {time}', { job: JOBS[job] ?? job, time: dateTime(since) })}</b>
    <p>{serverSentence(error ?? result ?? '')}</p>
  </Notice>
);

function Maintenance() {
  const jobs = useData<'maintenance'>('/store/maintenance', { every: 2000 });
  return (
    <Section title={t('Maintenance')}>
      {loaded(jobs, ({ now, last }) => (
        <>
          {now && <RunningJob {...now} />}
          {last && <LastJob {...last} />}
        </>
      ))}
      <ul class="items">
        <Item title={t('Consistency')} detail={t('Reads every record and message, and reports damage.')}>
          <Action scope="server:write" label={t('Check the store')} run={() => runJob('/store/check')} />
        </Item>
        <Item title={t('Deleted data')} detail={t('Gives its space back to the file system.')}>
          <Action scope="server:write" label={t('Reclaim space')} run={() => runJob('/store/reclaim')} />
        </Item>
        <Item title={t('Spam filter of the server')} detail={t('Deletes the word counts that it has learned.')}>
          <Action
            scope="server:write"
            label={t('Forget training')}
            title={t('Reset the spam filter of the server?')}
            text={t('It has to learn again. This cannot be undone.')}
            run={(values) => change('DELETE', '/filter', values)}
          />
        </Item>
      </ul>
    </Section>
  );
}

const spaceTable = ({ keyspaces }: Answer<'space'>) => (
  <table class="plain figures">
    <thead>
      <tr>
        <th>{t('Content')}</th>
        <th>{t('Used')}</th>
        <th>{t('Deleted')}</th>
      </tr>
    </thead>
    <tbody>
      {keyspaces.map(({ keyspace, used, garbage }) => (
        <tr>
          <td>{CONTENTS[keyspace] ?? capital(keyspace)}</td>
          <td>{size(used)}</td>
          <td>{garbage ? size(garbage) : '–'}</td>
        </tr>
      ))}
    </tbody>
  </table>
);

const encryptionFacts = (it: Answer<'encryption_status'>) => (
  <>
    {it.problem && <Notice level="error">{serverSentence(it.problem)}</Notice>}
    {it.state === 'off' ? (
      <p class="secondary">
        {rich(t('Mail is not encrypted on disk. {command} turns that on.'), {
          command: <code>angarium encryption enable</code>,
        })}
      </p>
    ) : (
      facts({
        [t('State')]: stateName(it.state),
        [t('Since')]: dateTime(it.since),
        [t('Not encrypted')]: english(capital(it.not_encrypted ?? '')),
        [t('Master key')]: it.master_key && <code>{it.master_key}</code>,
        [t('Key changed')]: dateTime(it.master_key_since),
      })
    )}
  </>
);

const serverFacts = (it: Answer<'status'>) =>
  facts({
    [t('Version')]: it.version,
    [t('Running for')]: duration(it.uptime),
    [t('Data directory')]: <code>{it.data}</code>,
    [t('Writes')]: t('{done, number}, and {waiting, number} waiting', {
      done: it.commands,
      waiting: it.waiting_commands,
    }),
    [t('Longest write')]: duration(it.longest_write),
  });

function summaryOf({ used, free_on_disk: free }: Answer<'space'>): string {
  if (free == null) return t('The store uses {used}.', { used: size(used) });
  return t('The store uses {used}. {free} are free on its disk.', { used: size(used), free: size(free) });
}

export default function Store() {
  const space = useData<'space'>('/store', UPDATES);
  const status = useData<'status'>('/status', UPDATES);
  const encryption = useData<'encryption_status'>('/store/encryption', UPDATES);
  const damaged = status.data?.damaged_records ?? 0;

  return (
    <Page title={t('Store')} line="space" summary={space.data && summaryOf(space.data)}>
      <div class="content">
        {damaged > 0 && (
          <Notice level="error">
            {t(
              '{damaged, plural, one {# record} other {# records}} could not be read. Check the store to learn which.',
              { damaged },
            )}
          </Notice>
        )}
        <Shards />
        <Cluster />
        <div class="columns">
          <div>
            <Backups />
            <Maintenance />
          </div>
          <div>
            <Section title={t('Space')}>{loaded(space, spaceTable)}</Section>
            <Section title={t('Encryption')}>{loaded(encryption, encryptionFacts)}</Section>
            <Section title={t('Server')}>{loaded(status, serverFacts)}</Section>
          </div>
        </div>
      </div>
    </Page>
  );
}
