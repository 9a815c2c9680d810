// Entries of the audit log: who made them, and their undo.
import { Action, undo } from '../shared/action';
import type { Row } from '../shared/api';
import { sentence } from '../shared/format';

/** Without ids and addresses. */
export const authorOf = ({ who }: { who: string }): string =>
  who.replace(/ \((token )?[^()]*\)$/, (_, token?: string) => (token ? ' (token)' : ''));

/** Shows the command first: undoing "add account" deletes the mail that has arrived since. */
export function Undo({ entry, kind }: { entry: Row<'audit_list'>; kind?: string }) {
  if (!entry.undo || entry.outcome !== 'done') return null;

  const effect = (
    <>
      {sentence(entry.what)} Undoing it runs <code>{entry.undo}</code>.
      {/^\w+ delete /.test(entry.undo) && <b class="error"> This also deletes what it holds by now.</b>}
    </>
  );
  return (
    <Action
      label="Undo"
      kind={kind}
      title="Undo this change?"
      text={effect}
      run={(values) => undo(entry.receipt, values)}
    />
  );
}
