// The line at the bottom that confirms an action, or says why it failed.
import { useLayoutEffect } from 'preact/hooks';
import { asError, isFromServer, originalOf } from './api';
import { Details } from './details';
import { english } from './english';
import { sentence } from './format';
import { Icon } from './icons';
import { t } from './language';
import { redraw } from './redraw';

const TOAST_MS = 10_000;

interface Message {
  text: string;
  /** What the server has said, in English. It follows the text. */
  serverText?: string;
  /** The server's own words. */
  details?: (string | undefined)[];
  undo?: () => unknown;
  isError?: boolean;
}

let current: Message | null = null;

export function toast(message: Message | null): void {
  current = message;
  redraw();
}

export function showError(error: unknown): void {
  const text = sentence(asError(error).message);
  if (isFromServer(error)) toast({ text: '', serverText: text, isError: true });
  else toast({ text, details: [originalOf(error)], isError: true });
}

/** Calls a function at once, and shows why it failed. */
export function attempt(run: () => unknown): void {
  new Promise((resolve) => resolve(run())).catch(showError);
}

export const offersUndo = (): boolean => Boolean(current?.undo);

/** Does what the Undo button does. */
export function undoToast(): void {
  attempt(() => current?.undo?.());
}

/** An error stays until it is closed, and so does a toast that has the pointer or the focus. */
export function Toast() {
  const shown = current;
  useLayoutEffect(() => {
    if (!shown || shown.isError) return;
    const timer = setInterval(() => {
      if (!document.querySelector('.toast:is(:hover, :focus-within)')) toast(null);
    }, TOAST_MS);
    return () => clearInterval(timer);
  }, [shown]);

  return (
    <div class="toasts" role="status">
      {shown && (
        <div class="toast">
          <Icon name={shown.isError ? 'alert' : 'done'} />
          <div>
            <span>
              {shown.text}
              {shown.text && shown.serverText && ' '}
              {english(shown.serverText)}
            </span>
            <Details lines={shown.details ?? []} />
          </div>
          {shown.undo && <button onClick={undoToast}>{t('Undo')}</button>}
          <button class="icon" aria-label={t('Dismiss')} onClick={() => toast(null)}>
            <Icon name="close" />
          </button>
        </div>
      )}
    </div>
  );
}
