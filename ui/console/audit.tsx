// Audit: who changed what and why, with undo.
import { type Answer, path, type Row } from '../shared/api';
import { english } from '../shared/english';
import { dateTime, phrase, quoted, shortTime } from '../shared/format';
import { t } from '../shared/language';
import { useData, useList } from '../shared/live';
import { badge, Copyable, Empty, facts, loaded, Notice, Panel, Section } from '../shared/parts';
import { parameter } from '../shared/route';
import type { Columns } from '../shared/table';
import { authorOf, Undo } from './changes';
import { duration } from './durations';
import { ListPage, type Selected } from './list';
import { paragraphs } from './page';
import { rich } from './rich';
import { serverSentence } from './server-text';
import { stateName } from './words';

type Entry = Row<'audit_list'>;

const outcomeOf = ({ outcome }: Pick<Entry, 'outcome'>) =>
  badge(stateName(outcome), outcome === 'failed' ? 'error' : outcome !== 'done' && 'warning');

const COLUMNS: Columns<Entry> = [
  { name: t('Change|noun'), isEnglish: true, cell: (row) => phrase(row.what) },
  { name: t('Result'), width: 140, isEssential: true, cell: outcomeOf },
  { name: t('Time'), width: 140, cell: (row) => shortTime(row.at) },
  { name: t('By'), width: 270, cell: authorOf },
  { name: t('Reason'), width: 180, cell: (row) => row.reason },
];

function Details({ id }: Selected) {
  const show = (entry: Answer<'audit_show'>) => (
    <>
      <p>{serverSentence(entry.what)}</p>
      {entry.why && <Notice level="error">{serverSentence(entry.why)}</Notice>}
      {facts({
        [t('Result')]: outcomeOf(entry),
        [t('By')]: authorOf(entry),
        [t('Time')]: dateTime(entry.at),
        [t('Reason')]: entry.reason,
        [t('Items')]: entry.touches,
        [t('Took')]: entry.took != null && duration(entry.took),
        [t('Receipt')]: <code>{entry.receipt}</code>,
      })}
      {entry.undo ? (
        <div class="buttons">
          <Undo entry={entry} kind="primary" />
        </div>
      ) : (
        <p class="muted">{t('It cannot be undone.')}</p>
      )}
      <Section title={t('Command')}>
        <Copyable text={entry.line} what={t('this command')} />
        <p class="muted">{rich(t('Recorded for {who}.'), { who: english(entry.who) })}</p>
        {paragraphs(entry.details.map(english))}
      </Section>
    </>
  );
  return <Panel title={t('Change|noun')}>{loaded(useData<'audit_show'>(path`/audit/${id}`), show)}</Panel>;
}

export default function Audit() {
  const id = parameter('id');
  const list = useList<'audit_list'>('/audit');
  const empty = (
    <Empty title={t('Nothing has been changed yet')}>
      <p>{t('Changes are recorded here, and many can be undone.')}</p>
    </Empty>
  );

  return (
    <ListPage
      title={t('Audit')}
      summary={t('Every change from the console, the API and the shell, newest first.')}
      line={id ? `audit show ${quoted(id)}` : 'audit list'}
      list={list}
      columns={COLUMNS}
      idOf={(row) => row.receipt}
      details={Details}
      empty={empty}
    />
  );
}
