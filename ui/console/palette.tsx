// The command palette (Ctrl+K). A change is shown as a dry run first.
import { useMemo, useRef, useState } from 'preact/hooks';
import { type Answer, asError, request, withQuery } from '../shared/api';
import { Modal } from '../shared/dialog';
import { IN_ENGLISH } from '../shared/english';
import { t } from '../shared/language';
import { refresh, useJson } from '../shared/live';
import type { Description } from '../shared/openapi';
import { Failure } from '../shared/parts';
import { go } from '../shared/route';
import { commandsOf, entryOfPage, type Match, matching } from './commands';
import type { PageEntry } from './pages';

interface Result {
  line: string;
  text?: string;
  error?: Error;
  isPreview?: boolean;
  isBusy?: boolean;
}

async function execute(line: string, isPreview?: boolean): Promise<Result> {
  try {
    const { text } = await request<Answer<'command'>>('POST', withQuery('/commands', { dry_run: isPreview }), { line });
    return { line, text, isPreview };
  } catch (error) {
    return { line, error: asError(error) };
  }
}

const Label = ({ match }: { match: Match }) => (
  <>
    {match.page ? (
      <span>{match.name}</span>
    ) : (
      <code class="truncate">
        {match.name} <span class="muted">{match.needs.join(' ')}</span>
      </code>
    )}
    <span class="secondary truncate" {...(!match.page && IN_ENGLISH)}>
      {match.summary}
    </span>
  </>
);

export function Palette({ pages, onClose }: { pages: PageEntry[]; onClose: () => void }) {
  const api = useJson<Description>('/openapi.json', { isConstant: true });
  const commands = useMemo(() => (api.data ? commandsOf(api.data) : []), [api.data]);
  const [line, setLine] = useState('');
  const [selected, setSelected] = useState(0);
  const [lastResult, setResult] = useState<Result | null>(null);
  const input = useRef<HTMLInputElement>(null);

  const result = lastResult?.line === line ? lastResult : null;
  const found = matching([...pages.map(entryOfPage), ...commands], line);
  const hasList = !result && found.length > 0;

  function type(text: string): void {
    setLine(text);
    setSelected(0);
    input.current?.focus();
  }

  async function run(command: string, isPreview?: boolean): Promise<void> {
    type(command);
    setResult({ line: command, isBusy: true });
    setResult(await execute(command, isPreview));
    refresh();
  }

  function choose({ page, name, rest, needs, isChange }: Match): void {
    if (page) {
      onClose();
      go(page);
    } else if (needs.length && !rest) {
      type(`${name} `);
    } else {
      void run(`${name} ${rest}`.trim(), isChange);
    }
  }

  function onKeyDown(event: KeyboardEvent): void {
    const step = { ArrowDown: 1, ArrowUp: -1, Enter: 0 }[event.key];
    if (step === undefined) return;

    event.preventDefault();
    if (step) return setSelected(Math.max(0, Math.min(selected + step, found.length - 1)));
    if (event.repeat || result?.isBusy) return;

    if (result?.isPreview) void run(line);
    else if (found[selected]) choose(found[selected]);
  }

  function closeOnBackdrop({ target }: Event): void {
    if (target instanceof HTMLDialogElement) onClose();
  }

  return (
    <Modal
      class="palette"
      aria-label={t('Commands')}
      aria-busy={!api.data && !api.error}
      onClose={onClose}
      onClick={closeOnBackdrop}
    >
      <input
        ref={input}
        type="text"
        role="combobox"
        aria-label={t('Page or command')}
        aria-expanded={hasList}
        aria-controls="commands"
        autocapitalize="none"
        spellcheck={false}
        aria-activedescendant={hasList ? `command-${selected}` : undefined}
        placeholder={t('Type a page or a command')}
        value={line}
        onInput={(event) => type(event.currentTarget.value)}
        onKeyDown={onKeyDown}
      />
      <ul id="commands" role="listbox" aria-label={t('Matches')} hidden={!hasList}>
        {found.map((match, index) => (
          <li id={`command-${index}`} role="option" aria-selected={index === selected} onClick={() => choose(match)}>
            <Label match={match} />
          </li>
        ))}
      </ul>
      <Failure error={result?.error ?? api.error} />
      <div role="status">
        {result?.isBusy && <p>{t('Running…')}</p>}
        {result?.text === '' && <p>{t('Nothing to show.')}</p>}
        {result?.text && (
          <pre tabindex={0} {...IN_ENGLISH}>
            {result.text}
          </pre>
        )}
        {result?.isPreview && <p>{t('Nothing has been changed yet. Press Enter again to do it.')}</p>}
        {api.data && !found.length && <p class="secondary">{t('No page or command matches “{line}”.', { line })}</p>}
      </div>
    </Modal>
  );
}
