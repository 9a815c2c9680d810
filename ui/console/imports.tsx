// Many accounts at once: from and to CSV, and from a directory.
import { Action } from '../shared/action';
import { type Answer, get, report } from '../shared/api';
import { ask, type Question } from '../shared/dialog';
import { english } from '../shared/english';
import { t } from '../shared/language';
import { refresh } from '../shared/live';
import { saveAs } from '../shared/parts';
import { reportLines } from './report';
import { rich } from './rich';
import { serverLines } from './server-text';

type Import = 'account_import' | 'directory_sync';

/** Lines of a plan that a dialog shows. */
const MAX_LINES = 50;

/** Spreadsheets save UTF-8, UTF-16, or the usual character set of Windows. */
async function textOf(file: File): Promise<string> {
  const bytes = new Uint8Array(await file.arrayBuffer());
  const label = { 0xff: 'utf-16le', 0xfe: 'utf-16be' }[bytes[0]] ?? 'utf-8';
  try {
    return new TextDecoder(label, { fatal: true }).decode(bytes);
  } catch {
    return new TextDecoder('windows-1252').decode(bytes);
  }
}

function describe(title: string, answer: Required<Answer<Import>>): Question {
  const { added, changed, suspended, unchanged, problems, notes, changes } = answer;
  const lines = [
    ...problems.map((line) => rich(t('Left out: {reason}'), { reason: english(line) })),
    ...serverLines([...notes, ...changes]),
  ];

  return {
    title,
    text: t(
      'Added {added, number}, changed {changed, number}, suspended {suspended, number}, unchanged {unchanged, number}; {problems, plural, one {# problem} other {# problems}}.',
      { added, changed, suspended, unchanged, problems: problems.length },
    ),
    body: reportLines(lines.slice(0, MAX_LINES)),
  };
}

/** Shows the plan, and runs it if that is wanted. */
export async function planAndRun(address: string, body: object): Promise<void> {
  async function submit(): Promise<void> {
    ask(describe(t('Done'), await report<Import>(address, body)));
    refresh();
  }

  const plan = await report<Import>(address, { ...body, dry_run: true });
  ask({ ...describe(t('Planned changes'), plan), action: t('Apply'), submit });
}

async function importAccounts({ file }: { file: File }): Promise<void> {
  await planAndRun('/account-imports', { file: await textOf(file), check_strength: true });
}

export const ImportAccounts = () => (
  <Action
    scope="accounts:write"
    level="tenant"
    label={t('Import')}
    action={t('Show the plan')}
    title={t('Import accounts')}
    text={t('Columns: {required}, and any of {optional}. Passwords that are set stay as they are.', {
      required: 'address',
      optional: 'name, password, hash, quota, aliases, groups',
    })}
    fields={[{ name: 'file', label: t('CSV file'), type: 'file' }]}
    run={importAccounts}
  />
);

async function exportAccounts(): Promise<void> {
  const { csv } = await get<'account_csv'>('/account-csv');

  // The byte order mark tells Excel that it is UTF-8.
  saveAs(new Blob(['\ufeff', csv], { type: 'text/csv' }), 'accounts.csv');
}

export const ExportAccounts = () => <Action level="tenant" label={t('Export')} run={exportAccounts} />;
