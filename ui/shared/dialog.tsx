// The one dialog that asks a question or shows a form.
import type { ComponentChildren, HTMLAttributes } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import { classes } from './classes';
import { Form, type FormProps, type Texts, type Values } from './form';
import { t } from './language';
import { Copyable } from './parts';
import { redraw } from './redraw';

/** Without `submit` it is only read. */
export interface Question<V = Texts> extends Partial<FormProps<V>> {
  title: string;
  text?: ComponentChildren;
  body?: ComponentChildren;
  /** Whether closing the dialog or the page asks first, once something in the form was changed. */
  guardsChanges?: boolean;
  /** Is called when the dialog is closed or replaced, for whatever reason. */
  onEnd?: () => void;
}

let question: Question<never> | null = null;
let asked = 0;

/** What was entered in a form that guards its changes. It is kept here, because a login in between takes the form out of the page. */
let unsaved: Values | undefined;
let asksToDiscard = false;

addEventListener('beforeunload', (event) => unsaved && event.preventDefault());

/** Opens the dialog, replaces its content, or closes it. */
export function ask<V = Texts>(next: Question<V> | null): void {
  question?.onEnd?.();
  question = next;
  asked++;
  unsaved = undefined;
  asksToDiscard = false;
  redraw();
}

/** Asks a question without fields. Returns whether the user has chosen its action. */
export const confirmed = (question: Pick<Question, 'title' | 'text' | 'action'>): Promise<boolean> =>
  new Promise((resolve) => ask({ ...question, submit: () => resolve(true), onEnd: () => resolve(false) }));

export function showSecret(title: string, text: string, secret: string, below?: ComponentChildren): void {
  ask({
    title,
    text: `${text} ${t('Copy it now: it is not shown again.')}`,
    body: (
      <>
        <Copyable text={secret} what={t('secret')} />
        {below}
      </>
    ),
  });
}

/** A button that opens the dialog. */
export const AskButton = <V = Texts,>({ label, question }: { label: string; question: Question<V> }) => (
  <button class={classes('bare', question.isDangerous && 'danger')} onClick={() => ask({ action: label, ...question })}>
    {label}…
  </button>
);

interface ModalProps extends HTMLAttributes<HTMLDialogElement> {
  onClose: () => void;
  /** Whether `onClose` may leave the dialog open. */
  mayStay?: boolean;
}

/** A dialog that is open as long as it is in the view. The browser keeps the focus in it, and gives it back afterwards. */
export function Modal({ onClose, mayStay, ...props }: ModalProps) {
  const ref = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => {
    const dialog = ref.current;
    dialog?.showModal();
    return () => dialog?.close();
  }, []);

  function onCancel(event: Event): void {
    // The choice of a file has this event too.
    const dialog = ref.current;
    if (!dialog || event.target !== dialog) return;

    if (!mayStay || event.cancelable) {
      if (mayStay) event.preventDefault();
      return onClose();
    }

    // A page cannot refuse Android's Back button twice in a row, so the dialog is opened again.
    const reopen = (): void => {
      if (!dialog.isConnected) return;
      dialog.showModal();
      onClose();
    };
    dialog.addEventListener('close', reopen, { once: true });
  }

  // Left to the browser, a second Escape would close all open dialogs at once.
  function onKeyDown(event: KeyboardEvent): void {
    if (event.key !== 'Escape' || event.isComposing || event.defaultPrevented) return;
    event.preventDefault();
    onClose();
  }

  return <dialog {...(mayStay && { onKeyDown })} {...(props as object)} ref={ref} onCancel={onCancel} />;
}

function setAsksToDiscard(isAsking: boolean): void {
  asksToDiscard = isAsking;
  redraw();
}

function DiscardQuestion() {
  const keepEditing = (): void => setAsksToDiscard(false);

  return (
    <Modal role="alertdialog" aria-labelledby="discard" class="discard" mayStay onClose={keepEditing}>
      <h1 id="discard">{t('Discard your changes?')}</h1>
      <div class="buttons">
        <button onClick={keepEditing}>{t('Keep editing')}</button>
        <button class="danger" onClick={() => ask(null)}>
          {t('Discard')}
        </button>
      </div>
    </Modal>
  );
}

export function Dialog() {
  const shown = question;
  if (!shown) return null;

  const close = (): void => {
    if (question === shown) ask(null);
  };
  const submit = async (values: never): Promise<void> => {
    await shown.submit?.(values);
    close();
  };

  const cancel = (): void => (unsaved ? setAsksToDiscard(true) : close());
  const onEdit = (edits: Values, isChanged: boolean): void => {
    if (shown.guardsChanges && question === shown) unsaved = isChanged ? edits : undefined;
  };

  return (
    <>
      <Modal
        key={asked}
        aria-labelledby="question"
        aria-describedby={shown.text ? 'effect' : undefined}
        mayStay={shown.guardsChanges}
        onClose={cancel}
      >
        <h1 id="question">{shown.title}</h1>
        {shown.text && (
          <p id="effect" class="secondary">
            {shown.text}
          </p>
        )}
        {shown.body}
        <Form
          fields={shown.fields}
          action={shown.action ?? t('Done')}
          isDangerous={shown.isDangerous}
          submit={submit}
          firstEdits={unsaved}
          onEdit={onEdit}
        >
          {shown.submit && (
            <button type="button" onClick={cancel}>
              {t('Cancel')}
            </button>
          )}
        </Form>
      </Modal>
      {asksToDiscard && <DiscardQuestion />}
    </>
  );
}
