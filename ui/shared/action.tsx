// Buttons that change something through the REST API.
import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { type Answer, type Operation, path, request, withQuery } from './api';
import { isForUsers } from './audience';
import { ask } from './dialog';
import type { Field, Fields, Texts } from './form';
import { sentence } from './format';
import { isConsole, t } from './language';
import { refresh } from './live';
import { outcomeOf, type Receipt } from './outcomes';
import { can, type Level } from './session';
import { showError, toast } from './toast';

export interface Changed {
  receipt?: Receipt | null;
  notes?: string[];
}

export const REASON: Field = {
  name: 'reason',
  label: t('Reason'),
  isOptional: true,
  hint: t('Recorded in the audit log.'),
};

export interface Wording {
  /** Stands in place of the sentence in `outcomes.ts`. */
  done?: string;
  /** Whether a note of the server means a probable mistake. The toast then has no tick, and stays. */
  warnsOfNotes?: boolean;
}

/** The texts of the toast for a change. For administrators, the notes of the server follow in English. */
export function confirmation({ receipt, notes = [] }: Changed, done?: string): { text: string; serverText: string } {
  let outcome = t('Nothing had to be changed.');
  if (receipt) outcome = done ?? outcomeOf(receipt);
  return { text: sentence(outcome), serverText: isForUsers ? '' : notes.map(sentence).join(' ') };
}

/** Makes a change, confirms it with a toast that can undo it, and reads the page again. A `reason` among the values goes to the audit log. */
export async function change<K extends Operation = 'undo'>(
  method: string,
  address: string,
  values: object = {},
  { done, warnsOfNotes }: Wording = {},
): Promise<Required<Answer<K>>> {
  const { reason, ...body } = values as { reason?: string };
  const answer = await request<Changed>(method, withQuery(address, { reason }), body);

  const { receipt } = answer;
  toast({
    ...confirmation(answer, done),
    details: isForUsers ? answer.notes : [],
    isError: warnsOfNotes && Boolean(answer.notes?.length),
    undo: receipt?.undo ? () => undo(receipt.id) : undefined,
  });
  refresh();
  return answer as Required<Answer<K>>;
}

export const undo = (receipt: string, values?: Texts): Promise<unknown> =>
  change('POST', path`/changes/${receipt}/undo`, values);

export interface ActionProps<V = Texts> {
  label: string;
  run: (values: V) => Promise<unknown>;
  scope?: string;
  level?: Level;
  /** The class of the button. */
  kind?: string;
  /** With it a dialog opens first, whose text states the effect. In the console it asks for a reason, unless there are other fields. */
  title?: string;
  text?: ComponentChildren;
  fields?: Fields;
  action?: string;
}

/** A button, for users with its scope. */
export function Action<V = Texts>({
  label,
  run,
  scope,
  level,
  kind,
  title,
  text,
  fields = isConsole ? [REASON] : [],
  action = label,
}: ActionProps<V>) {
  const [isBusy, setBusy] = useState(false);

  async function onClick(): Promise<void> {
    if (title) return ask({ title, text, fields, action, isDangerous: kind?.includes('danger'), submit: run });
    if (isBusy) return;

    setBusy(true);
    await run({} as V).catch(showError);
    setBusy(false);
  }

  return (
    can(scope, level) && (
      <button class={kind} aria-disabled={isBusy} onClick={onClick}>
        {label}
        {title && '…'}
      </button>
    )
  );
}
