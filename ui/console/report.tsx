// The results of work that has more to tell than fits into a toast.
import type { ComponentChildren } from 'preact';
import { type Answer, Problem } from '../shared/api';
import { ask } from '../shared/dialog';
import { t } from '../shared/language';
import { refresh } from '../shared/live';
import { Item } from '../shared/parts';
import { serverLines } from './server-text';

export const reportLines = (lines: ComponentChildren[]) =>
  lines.length > 0 && (
    <ul class="items">
      {lines.map((line) => (
        <Item title={line} />
      ))}
    </ul>
  );

export function showReport(title: string, lines: ComponentChildren[]): void {
  ask({ title, body: reportLines(lines) });
  refresh();
}

/** Work that has partly failed is an error of the API, which still has the report. */
export async function evenIfPartial<T>(work: Promise<T>): Promise<T> {
  try {
    return await work;
  } catch (error) {
    if (error instanceof Problem && error.answer) return error.answer as T;
    throw error;
  }
}

export async function showCopied(work: Promise<Required<Answer<'mail_import'>>>): Promise<void> {
  const { copied, failed, not_copied: problems, notes } = await evenIfPartial(work);
  const title = failed
    ? t('{copied, plural, one {# message} other {# messages}} copied, {failed, number} failed', { copied, failed })
    : t('{copied, plural, one {# message} other {# messages}} copied', { copied });
  showReport(title, serverLines([...problems, ...notes]));
}
