// Supervision: the tree of actors with live activity, restarts and crashes.
import { useMemo, useState } from 'preact/hooks';
import { Action, change } from '../shared/action';
import { type Answer, path, type Row, withQuery } from '../shared/api';
import type { Texts } from '../shared/form';
import { capital, count, dateTime, duration, plural, quoted, sentence, shortTime } from '../shared/format';
import { Icon } from '../shared/icons';
import { type Updates, useData, useList } from '../shared/live';
import { badge, Choice, Empty, facts, loaded, Notice, Panel, Search, Section } from '../shared/parts';
import { parameter } from '../shared/route';
import type { Columns } from '../shared/table';
import { rateOf, record, SAMPLE_MS, timeline } from './activity';
import { type Actor, type Branch, levelOf, lossOf, purposeOf, treeRows } from './actors';
import { ListPage, type ListPageProps, type Selected } from './list';
import type { PageProps } from './page';

/** What differs between the views of this page. */
type View<T> = Omit<ListPageProps<T>, 'title'>;

const UPDATES: Updates = { on: ['actor'], every: SAMPLE_MS };

const FIGURES: Columns<Branch> = [
  {
    name: (
      <span class="span">
        <span>5 min ago</span> <span>now</span>
      </span>
    ),
    width: 220,
    cell: timeline,
  },
  { name: 'Per s', width: 70, isNumber: true, cell: (row) => (rateOf(row) ? count(Math.ceil(rateOf(row))) : null) },
  { name: 'Queued', width: 76, isNumber: true, cell: (row) => (row.depth ? count(row.depth) : null) },
  {
    name: 'Restarts',
    width: 88,
    isNumber: true,
    isEssential: true,
    cell: (row) => (row.restarts ? <b class="error">{row.restarts}</b> : null),
  },
];

const CRASH_COLUMNS: Columns<Row<'crash_list'>> = [
  { name: 'Actor', cell: (row) => row.path },
  { name: 'Time', width: 140, cell: (row) => shortTime(row.at) },
  { name: 'Error', cell: (row) => row.error },
];

const phaseOf = (actor: Actor) => badge(actor.phase === 'up' ? 'Running' : capital(actor.phase), levelOf(actor));

function Controls({ actor }: { actor: Actor }) {
  const run = (verb: string) => (values: Texts) => change('POST', path`/actors/${actor.path}/${verb}`, values);
  const effect = `${lossOf(actor)} No acknowledged mail is lost.`;

  const suspend = !actor.class.endsWith('supervisor') && (
    <Action
      scope="server:write"
      label="Suspend"
      title={`Suspend ${actor.path}?`}
      run={run('suspend')}
      text="It handles no messages until it is resumed. Whatever depends on it waits or fails."
    />
  );
  return (
    <>
      <Section title="Effect of a restart">
        <p>{effect}</p>
      </Section>
      <div class="buttons">
        <Action
          scope="server:write"
          label="Restart"
          title={`Restart ${actor.path}?`}
          text={effect}
          run={run('restart')}
        />
        {actor.phase === 'suspended' ? <Action scope="server:write" label="Resume" run={run('resume')} /> : suspend}
      </div>
    </>
  );
}

function ActorDetails({ id }: Selected) {
  const show = (actor: Answer<'actor'>) => (
    <>
      {actor.reason && <Notice level="warning">{sentence(actor.reason)}</Notice>}
      {actor.last_failure && (
        <Notice level="error">
          <b>Last failure</b>
          <p>{sentence(actor.last_failure.replace('killed: killed', 'killed'))}</p>
        </Notice>
      )}
      {facts({
        Purpose: capital(purposeOf(actor)),
        State: phaseOf(actor),
        Started: dateTime(actor.since),
        Restarts: actor.restarts,
        Handled: plural(actor.handled, 'message'),
        Latency: actor.handled > 0 && `${duration(actor.mean)}, at most ${duration(actor.longest)}`,
        Queued: actor.depth > 0 && `${count(actor.depth)}, the oldest for ${duration(actor.oldest ?? 0)}`,
        'Working on': actor.subject,
      })}
      {id !== '/' && <Controls actor={actor} />}
      {Object.keys(actor.state ?? {}).length > 0 && (
        <Section title="Its state">
          <pre>{JSON.stringify(actor.state, null, 2)}</pre>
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
        {row.hasChildren ? <b>{row.name}</b> : row.name} <span class="muted">{purposeOf(row)}</span>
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
    const isRight = key === 'ArrowRight';
    if (row.hasChildren && row.isFolded === isRight) {
      fold(row);
      return index;
    }

    if (isRight) return row.hasChildren ? index + 1 : index;
    return row.parent ? rows.indexOf(row.parent) : 0;
  }

  return {
    label: 'Actors',
    line: id ? `actor ${quoted(id)}` : 'tree',
    list: {
      address: `${view} ${search}`,
      data: actors.data && rows,
      error: actors.error,
      hasMore: actors.hasMore,
      show: (from, to) => actors.show(rows.at(from)?.index ?? 0, rows.at(to)?.index ?? Infinity),
    },
    columns: [{ name: 'Actor', cell: (row) => <BranchName row={row} fold={fold} /> }, ...FIGURES],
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
      <Empty title="No actor has a problem">
        <p>None has been restarted, suspended or parked, and none is stuck.</p>
      </Empty>
    ),
  };
}

function CrashDetails({ id }: Selected) {
  const show = (crash: Answer<'crash_show'>) => (
    <>
      <Notice level="error">{sentence(crash.error)}</Notice>
      {facts({
        Actor: <a href={withQuery('/supervision', { id: crash.path })}>{crash.path}</a>,
        Kind: capital(crash.kind),
        Time: dateTime(crash.at),
        'Had run for': duration(crash.uptime),
        'Working on': crash.subject,
      })}
    </>
  );
  return <Panel title={`Crash ${id}`}>{loaded(useData<'crash_show'>(path`/crashes/${id}`), show)}</Panel>;
}

function useCrashes(isShown: boolean): View<Row<'crash_list'>> {
  return {
    label: 'Crashes',
    line: 'crash list',
    list: useList<'crash_list'>(isShown && '/crashes', { on: ['actor'] }),
    columns: CRASH_COLUMNS,
    idOf: (row) => row.crash,
    details: CrashDetails,
    empty: (
      <Empty title="No crashes">
        <p>No actor has crashed since the server started.</p>
      </Empty>
    ),
  };
}

const summaryOf = ({ parked, actors, restarts, uptime }: Answer<'status'>) => (
  <>
    {parked > 0 && (
      <span class="error">{plural(parked, 'actor was', 'actors were')} parked after too many crashes. </span>
    )}
    {`${count(actors)} actors are running, with ${restarts ? plural(restarts, 'restart') : 'no restart'} in ${duration(uptime)}.`}
  </>
);

export default function Supervision() {
  const isCrashes = parameter('show') === 'crashes';
  const status = useData<'status'>('/status', UPDATES).data;
  const crashes = useCrashes(isCrashes);
  const tree = useTree(!isCrashes);

  const page: Omit<PageProps, 'line'> = {
    kind: 'tree',
    title: 'Supervision',
    summary: status && summaryOf(status),
    tools: (
      <>
        {!isCrashes && <Search label="Find an actor" />}
        <Choice options={{ '': 'All', problems: 'Problems', crashes: 'Crashes' }} />
      </>
    ),
  };
  return isCrashes ? <ListPage {...page} {...crashes} /> : <ListPage {...page} {...tree} />;
}
