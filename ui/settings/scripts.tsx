// The Sieve scripts of the account, and their editor.
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { Action, change } from '../shared/action';
import { asError, get, invalid, originalOf, path, request, type Row } from '../shared/api';
import type { Texts } from '../shared/form';
import { t } from '../shared/language';
import { useList } from '../shared/live';
import { Failure, Item, items, Notice, Section } from '../shared/parts';
import { ofUser } from '../shared/session';

const EXAMPLE =
  'require ["fileinto", "mailbox"];\n\nif header :contains "subject" "invoice" {\n    fileinto :create "Invoices";\n}\n';

interface Script {
  name: string;
  script: string;
}

const at = (name: string): string => ofUser(path`/scripts/${name}`);

/** The line that an error of the server names, from 1; or 0. Whoever writes a script needs such an error word for word. */
const lineOf = (error?: Error): number => Number(originalOf(error)?.match(/^line (\d+):/)?.[1] ?? 0);

function goToLine(area: HTMLTextAreaElement | null, line: number): void {
  if (!area) return;

  const start = area.value.split('\n', line - 1).reduce((sum, text) => sum + text.length + 1, 0);
  area.setSelectionRange(start, start);
  area.focus();
}

/** The numbers are three texts and not an element each, because a script may have thousands of lines. */
function LineNumbers({ count, wrong }: { count: number; wrong: number }) {
  const numbers = Array.from({ length: count }, (_, index) => `${index + 1}\n`);
  return (
    <pre aria-hidden="true">
      {wrong > 0 && (
        <>
          {numbers.slice(0, wrong - 1).join('')}
          <b class="error">{numbers[wrong - 1]}</b>
        </>
      )}
      {numbers.slice(wrong).join('')}
    </pre>
  );
}

function Editor({ name, script, onClose }: Script & { onClose: () => void }) {
  const area = useRef<HTMLTextAreaElement>(null);
  const [text, setText] = useState(script.replaceAll('\r\n', '\n'));
  const [result, setResult] = useState<{ error?: Error } | null>(null);
  const count = text.split('\n').length;
  const wrong = lineOf(result?.error);
  useLayoutEffect(() => goToLine(area.current, 1), []);

  function fail(cause: unknown): void {
    const error = asError(cause);
    setResult({ error });
    if (lineOf(error)) goToLine(area.current, lineOf(error));
  }

  function edit(value: string): void {
    setText(value);
    setResult(null);
  }

  return (
    <>
      <label for="script">{t('Script {name}', { name })}</label>
      <div class="script-editor">
        <LineNumbers count={count} wrong={wrong} />
        <textarea
          id="script"
          ref={area}
          rows={count + 1}
          wrap="off"
          spellcheck={false}
          autocapitalize="none"
          aria-invalid={wrong > 0}
          value={text}
          onInput={({ currentTarget }) => edit(currentTarget.value)}
        />
      </div>
      <Failure error={wrong ? new Error(originalOf(result?.error)) : result?.error} />
      <div role="status">{result && !result.error && <Notice>{t('The script has no errors.')}</Notice>}</div>
      <div class="buttons">
        <Action
          kind="primary"
          label={t('Save')}
          run={() => change('PUT', at(name), { script: text }).then(onClose, fail)}
        />
        <Action
          label={t('Check')}
          run={() => request('PUT', at(name), { script: text, dry_run: true }).then(() => setResult({}), fail)}
        />
        <button onClick={onClose}>{t('Discard changes')}</button>
      </div>
    </>
  );
}

export function Scripts() {
  const list = useList<'sieve_list'>(ofUser('/scripts'));
  const [open, setOpen] = useState<Script | null>(null);
  const [isWanted, setWanted] = useState(false);

  // Few people write scripts. One that exists is always shown, because it may be why mail is missing.
  if (!isWanted && !list.data?.length && !list.error) {
    return (
      list.data && (
        <button class="bare more-choices" onClick={() => setWanted(true)}>
          {t('For experts: mail scripts')}
        </button>
      )
    );
  }

  async function add({ name }: Texts): Promise<void> {
    if (list.data?.some((row) => row.name === name)) throw invalid('name', t('Another script has this name.'));

    await request('PUT', at(name), { script: EXAMPLE, dry_run: true });
    setOpen({ name, script: EXAMPLE });
  }

  const line = ({ name, active }: Row<'sieve_list'>) => (
    <Item key={name} title={name} detail={active ? t('Active: it runs for mail that no rule moves') : t('Not active')}>
      <div class="buttons">
        <Action
          kind="bare"
          label={t('Edit')}
          run={async () => setOpen({ name, ...(await get<'sieve_show'>(at(name))) })}
        />
        {active && (
          <Action kind="bare" label={t('Deactivate')} run={() => change('DELETE', ofUser('/active-script'))} />
        )}
        {!active && (
          <Action kind="bare" label={t('Activate')} run={() => change('PUT', ofUser('/active-script'), { name })} />
        )}
        {!active && (
          <Action
            kind="bare danger"
            label={t('Delete')}
            title={t('Delete “{name}”?', { name })}
            text={t('This cannot be undone.')}
            run={() => change('DELETE', at(name))}
          />
        )}
      </div>
    </Item>
  );

  const action = !open && list.data && (
    <Action
      kind="bare"
      label={t('Add script')}
      title={t('Add script')}
      action={t('Open the editor')}
      fields={[{ name: 'name', label: t('Name') }]}
      run={add}
    />
  );
  return (
    <Section title={t('Sieve scripts')} action={action}>
      {open ? (
        <Editor {...open} onClose={() => setOpen(null)} />
      ) : (
        items(list, t('None. A script can do more than rules, such as forward or refuse mail.'), line)
      )}
    </Section>
  );
}
