// Buttons that change something through the REST API.
import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { type Answer, type Operation, path, request, withQuery } from './api';
import { ask } from './dialog';
import type { Field, Fields, Texts } from './form';
import { sentence } from './format';
import { isTranslated, language, t } from './language';
import { refresh } from './live';
import { can, type Level } from './session';
import { showError, toast } from './toast';

interface Changed {
  receipt?: { id: string; what: string; undo?: string | null } | null;
  notes?: string[];
}

export const REASON: Field = { name: 'reason', label: 'Reason', isOptional: true, hint: 'Recorded in the audit log.' };

/** The server says in English what it has done. */
function confirmation({ receipt, notes = [] }: Changed): string {
  const done = language === 'en' ? `Done: ${receipt?.what}` : t('Done.');
  return [receipt ? done : t('Nothing had to be changed.'), ...notes].map(sentence).join(' ');
}

/** Makes a change, confirms it with a toast that can undo it, and reads the page again. A `reason` among the values goes to the audit log. */
export async function change<K extends Operation = 'undo'>(
  method: string,
  address: string,
  values: object = {},
): Promise<Required<Answer<K>>> {
  const { reason, ...body } = values as { reason?: string };
  const answer = await request<Changed>(method, withQuery(address, { reason }), body);

  const { receipt } = answer;
  toast({ text: confirmation(answer), undo: receipt?.undo ? () => undo(receipt.id) : undefined });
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
  fields = isTranslated ? [] : [REASON],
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
