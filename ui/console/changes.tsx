// Entries of the audit log: who made them, and their undo.
import { Action, type Changed, REASON, undo } from '../shared/action';
import { path, request, type Row } from '../shared/api';
import { ask } from '../shared/dialog';
import { userName } from '../shared/format';
import { t } from '../shared/language';
import { serverPlan } from './server-text';

type Entry = Pick<Row<'audit_list'>, 'receipt' | 'what' | 'undo' | 'outcome'>;

/** The audit log has "administrator root (0)" or "operator ann@example.org (token ID from ADDRESS)". */
export function authorOf({ who }: { who: string }): string {
  const parts = /^\S+ (.+) \(([^()]*)\)$/.exec(who);
  if (!parts) return userName(who);

  const [, name, way] = parts;
  if (/^\d+$/.test(way)) return t('{name}, on the command line', { name: userName(name) });
  return way.startsWith('token ') ? t('{name} (token)', { name }) : userName(name);
}

/** Shows a dry run first: undoing "add account" deletes the mail that has arrived since. */
async function confirmUndo(entry: Entry): Promise<void> {
  const { receipt } = await request<Changed>('POST', path`/changes/${entry.receipt}/undo?dry_run=true`);
  if (!receipt) return ask({ title: t('There is nothing left to undo') });

  const effect = (
    <>
      {serverPlan(receipt.what)}
      {/^\w+ delete /.test(entry.undo ?? '') && <b class="error"> {t('This also deletes what it holds by now.')}</b>}
    </>
  );
  ask({
    title: t('Undo this change?'),
    text: effect,
    fields: [REASON],
    action: t('Undo'),
    submit: (values) => undo(entry.receipt, values),
  });
}

export function Undo({ entry, kind }: { entry: Entry; kind?: string }) {
  if (!entry.undo || entry.outcome !== 'done') return null;
  return <Action label={t('Undo…')} kind={kind} run={() => confirmUndo(entry)} />;
}
