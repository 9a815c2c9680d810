// Supervision: the tree of actors with live activity, restarts and crashes.
import { useMemo, useState } from 'preact/hooks';
import { Action, change } from '../shared/action';
import { type Answer, path, type Row, withQuery } from '../shared/api';
import { english, IN_ENGLISH } from '../shared/english';
import type { Texts } from '../shared/form';
import { count, dateTime, quoted, shortTime } from '../shared/format';
import { Icon } from '../shared/icons';
import { isRightToLeft, t } from '../shared/language';
import { type Updates, useData, useList } from '../shared/live';
import { badge, Choice, Empty, facts, loaded, Notice, Panel, Search, Section } from '../shared/parts';
import { parameter } from '../shared/route';
import type { Columns } from '../shared/table';
import { rateOf, record, SAMPLE_MS, timeline } from './activity';
import { type Actor, type Branch, levelOf, lossOf, purposeOf, treeRows } from './actors';
import { duration } from './durations';
import { ListPage, type ListPageProps, type Selected } from './list';
import type { PageProps } from './page';
import { serverSentence } from './server-text';
import { stateName } from './words';

/** What differs between the views of this page. */
type View<T> = Omit<ListPageProps<T>, 'title'>;

const UPDATES: Updates = { on: ['actor'], every: SAMPLE_MS };

const FIGURES: Columns<Branch> = [
  {
    name: (
      <span class="span" dir="ltr">
        {' '}
        <bdi>{t('5 min ago')}</bdi> <bdi>{t('now')}</bdi>
      </span>
    ),
    width: 220,
    cell: timeline,
  },
  {
    name: t('Per second'),
    width: 104,
    isNumber: true,
    cell: (row) => (rateOf(row) ? count(Math.ceil(rateOf(row))) : null),
  },
  { name: t('Queued'), width: 96, isNumber: true, cell: (row) => (row.depth ? count(row.depth) : null) },
  {
    name: t('Restarts'),
    width: 108,
    isNumber: true,
    isEssential: true,
    cell: (row) => (row.restarts ? <b class="error">{row.restarts}</b> : null),
  },
];

const CRASH_COLUMNS: Columns<Row<'crash_list'>> = [
  { name: t('Actor'), cell: (row) => row.path },
  { name: t('Time'), width: 140, cell: (row) => shortTime(row.at) },
  { name: t('Error'), isEnglish: true, cell: (row) => row.error },
];

const phaseOf = (actor: Actor) => badge(stateName(actor.phase), levelOf(actor));

function Controls({ actor }: { actor: Actor }) {
  const run = (verb: string) => (values: Texts) => change('POST', path`/actors/${actor.path}/${verb}`, values);
  const effect = [lossOf(actor), t('No acknowledged mail is lost.')].join(' ');

  const suspend = !actor.class.endsWith('supervisor') && (
    <Action
      scope="server:write"
      label={t('Suspend')}
      title={t('Suspend {name}?', { name: actor.path })}
      run={run('suspend')}
      text={t('It handles no messages until it is resumed. Whatever depends on it waits or fails.')}
    />
  );
  return (
    <>
      <Section title={t('Effect of a restart')}>
        <p>{effect}</p>
      </Section>
      <div class="buttons">
        <Action
          scope="server:write"
          label={t('Restart')}
          title={t('Restart {name}?', { name: actor.path })}
          text={effect}
          run={run('restart')}
        />
        {actor.phase === 'suspended' ? (
          <Action scope="server:write" label={t('Resume|after a suspension')} run={run('resume')} />
        ) : (
          suspend
        )}
      </div>
    </>
  );
}

function ActorDetails({ id }: Selected) {
  const show = (actor: Answer<'actor'>) => (
    <>
      {actor.reason && <Notice level="warning">{serverSentence(actor.reason)}</Notice>}
      {actor.last_failure && (
        <Notice level="error">
          <b>{t('Last failure')}</b>
          <p>{serverSentence(actor.last_failure.replace('killed: killed', 'killed'))}</p>
        </Notice>
      )}
      {facts({
        [t('Purpose')]: purposeOf(actor),
        [t('State')]: phaseOf(actor),
        [t('Started')]: dateTime(actor.since),
        [t('Restarts')]: actor.restarts,
        [t('Handled')]: t('{count, plural, one {# message} other {# messages}}', { count: actor.handled }),
        [t('Latency')]:
          actor.handled > 0 &&
          t('{mean}, at most {longest}', { mean: duration(actor.mean), longest: duration(actor.longest) }),
        [t('Queued')]:
          actor.depth > 0 &&
          t('{count, number}, the oldest for {duration}', {
            count: actor.depth,
            duration: duration(actor.oldest ?? 0),
          }),
        [t('Working on')]: english(actor.subject),
      })}
      {id !== '/' && <Controls actor={actor} />}
      {Object.keys(actor.state ?? {}).length > 0 && (
        <Section title={t('Its state')}>
          <pre {...IN_ENGLISH}>{JSON.stringify(actor.state, null, 2)}</pre>
        </Section>
      )}
    </>
  );
  return <Panel title={id}>{loaded(useData<'actor'>(path`/actors/${id}`, UPDATES), show)}</Panel>;
}

function BranchName({ row, fold }: { row: Branch; fold: (row: Branch) => void }) {
  function onClick(event: Event): void {
    if (!row.hasChildren) return;
    event.stopPropagation();
    fold(row);
  }

  return (
    <div class="branch">
      <i style={{ '--level': row.level }} />
      <span class="fold" onClick={onClick}>
        {row.hasChildren && <Icon name="open" size={12} />}
      </span>
      <span class="truncate">
        <bdi>{row.hasChildren ? <b>{row.name}</b> : row.name}</bdi> <span class="muted">{purposeOf(row)}</span>
      </span>
      {(row.phase !== 'up' || levelOf(row)) && <span class="muted">{phaseOf(row)}</span>}
    </div>
  );
}

function useTree(isShown: boolean): View<Branch> {
  const search = parameter('q');
  const view = parameter('show');
  const id = parameter('id');
  const actors = useList<'tree'>(isShown && '/actors', UPDATES);
  const [folded, setFolded] = useState(new Set<string>());

  const matches = (actor: Actor): boolean =>
    actor.path.includes(search) && (view !== 'problems' || Boolean(actor.restarts || levelOf(actor)));
  useMemo(() => actors.data && record(actors.data), [actors.data]);
  const rows = useMemo(() => treeRows(actors.data ?? [], matches, folded), [actors.data, search, view, folded]);

  const fold = (row: Branch): void => setFolded(folded.symmetricDifference(new Set([row.path])));

  function onKey(key: string, index: number): number | undefined {
    if (key !== 'ArrowLeft' && key !== 'ArrowRight') return undefined;

    const row = rows[index];
    const isInward = key === (isRightToLeft ? 'ArrowLeft' : 'ArrowRight');
    if (row.hasChildren && row.isFolded === isInward) {
      fold(row);
      return index;
    }

    if (isInward) return row.hasChildren ? index + 1 : index;
    return row.parent ? rows.indexOf(row.parent) : 0;
  }

  return {
    label: t('Actors'),
    line: id ? `actor ${quoted(id)}` : 'tree',
    list: {
      address: `${view} ${search}`,
      data: actors.data && rows,
      error: actors.error,
      hasMore: actors.hasMore,
      show: (from, to) => actors.show(rows.at(from)?.index ?? 0, rows.at(to)?.index ?? Infinity),
    },
    columns: [{ name: t('Actor'), cell: (row) => <BranchName row={row} fold={fold} /> }, ...FIGURES],
    tree: {
      onKey,
      attributes: (row) => ({
        'aria-level': row.level + 1,
        'aria-expanded': row.hasChildren ? !row.isFolded : undefined,
      }),
    },
    idOf: (row) => row.path,
    details: ActorDetails,
    empty: (
      <Empty title={t('No actor has a problem')}>
        <p>{t('None has been restarted, suspended or parked, and none is stuck.')}</p>
      </Empty>
    ),
  };
}

function CrashDetails({ id }: Selected) {
  const show = (crash: Answer<'crash_show'>) => (
    <>
      <Notice level="error">{serverSentence(crash.error)}</Notice>
      {facts({
        [t('Actor')]: <a href={withQuery('/supervision', { id: crash.path })}>{crash.path}</a>,
        [t('Kind')]: stateName(crash.kind),
        [t('Time')]: dateTime(crash.at),
        [t('Had run for')]: duration(crash.uptime),
        [t('Working on')]: english(crash.subject),
      })}
    </>
  );
  return <Panel title={t('Crash {id}', { id })}>{loaded(useData<'crash_show'>(path`/crashes/${id}`), show)}</Panel>;
}

function useCrashes(isShown: boolean): View<Row<'crash_list'>> {
  return {
    label: t('Crashes'),
    line: 'crash list',
    list: useList<'crash_list'>(isShown && '/crashes', { on: ['actor'] }),
    columns: CRASH_COLUMNS,
    idOf: (row) => row.crash,
    details: CrashDetails,
    empty: (
      <Empty title={t('No crashes')}>
        <p>{t('No actor has crashed since the server started.')}</p>
      </Empty>
    ),
  };
}

const summaryOf = ({ parked, actors, restarts, uptime }: Answer<'status'>) => (
  <>
    {parked > 0 && (
      <span class="error">
        {t('{parked, plural, one {# actor was} other {# actors were}} parked after too many crashes.', { parked })}{' '}
      </span>
    )}
    {t(
      '{actors, plural, one {# actor is} other {# actors are}} running, with {restarts, plural, =0 {no restart} one {# restart} other {# restarts}} in {duration}.',
      { actors, restarts, duration: duration(uptime) },
    )}
  </>
);

export default function Supervision() {
  const isCrashes = parameter('show') === 'crashes';
  const status = useData<'status'>('/status', UPDATES).data;
  const crashes = useCrashes(isCrashes);
  const tree = useTree(!isCrashes);

  const page: Omit<PageProps, 'line'> = {
    kind: 'tree',
    title: t('Supervision'),
    summary: status && summaryOf(status),
    tools: (
      <>
        {!isCrashes && <Search label={t('Find an actor')} />}
        <Choice options={{ '': t('All'), problems: t('Problems'), crashes: t('Crashes') }} />
      </>
    ),
  };
  return isCrashes ? <ListPage {...page} {...crashes} /> : <ListPage {...page} {...tree} />;
}
