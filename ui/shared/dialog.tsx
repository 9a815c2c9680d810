// The one dialog that asks a question or shows a form.
import type { ComponentChildren, HTMLAttributes } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import { classes } from './classes';
import { Form, type FormProps, type Texts } from './form';
import { t } from './language';
import { Copyable } from './parts';
import { redraw } from './redraw';

/** Without `submit` it is only read. */
export interface Question<V = Texts> extends Partial<FormProps<V>> {
  title: string;
  text?: ComponentChildren;
  body?: ComponentChildren;
}

let question: Question<never> | null = null;
let asked = 0;

/** Opens the dialog, replaces its content, or closes it. */
export function ask<V = Texts>(next: Question<V> | null): void {
  question = next;
  asked++;
  redraw();
}

export function showSecret(title: string, text: string, secret: string): void {
  ask({
    title,
    text: `${text} ${t('Copy it now: it is not shown again.')}`,
    body: <Copyable text={secret} what={t('secret')} />,
  });
}

/** A button that opens the dialog. */
export const AskButton = <V = Texts,>({ label, question }: { label: string; question: Question<V> }) => (
  <button class={classes('bare', question.isDangerous && 'danger')} onClick={() => ask({ action: label, ...question })}>
    {label}…
  </button>
);

/** A dialog that is open as long as it is in the view. The browser keeps the focus in it, and gives it back afterwards. */
export function Modal({ onClose, ...props }: HTMLAttributes<HTMLDialogElement> & { onClose: () => void }) {
  const ref = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => {
    const dialog = ref.current;
    dialog?.showModal();
    return () => dialog?.close();
  }, []);

  // The choice of a file has this event too.
  const onCancel = (event: Event): void => {
    if (event.target === ref.current) onClose();
  };
  return <dialog {...(props as object)} ref={ref} onCancel={onCancel} />;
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

  return (
    <Modal key={asked} aria-labelledby="question" aria-describedby={shown.text ? 'effect' : undefined} onClose={close}>
      <h1 id="question">{shown.title}</h1>
      {shown.text && (
        <p id="effect" class="secondary">
          {shown.text}
        </p>
      )}
      {shown.body}
      <Form fields={shown.fields} action={shown.action ?? t('Done')} isDangerous={shown.isDangerous} submit={submit}>
        {shown.submit && (
          <button type="button" onClick={close}>
            {t('Cancel')}
          </button>
        )}
      </Form>
    </Modal>
  );
}
