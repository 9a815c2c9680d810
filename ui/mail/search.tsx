// The search field: it searches while the user types, and suggests operators, folders, people and earlier searches.
import { useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import { useKeys } from '../app/keys';
import { keepCopy, readCopy } from '../app/storage';
import type { Address } from '../jmap/types';
import { Icon } from '../shared/icons';
import { t } from '../shared/language';
import { focusOn } from '../shared/redraw';
import { nameOf } from './address';
import { labels } from './label-store';
import { currentListing, type Listing, listingAt } from './listing';
import { folders } from './mailboxes';
import { VALUES } from './operators';
import { folderPlace, open, place } from './place';
import { term } from './query';
import { account } from './state';

const TYPING_MS = 150;
const WAIT_MS = 400;
const MAX_SUGGESTIONS = 10;
const MAX_RECENT = 3;

interface Option {
  label: string;
  hint?: string;
}

/** `text` is the whole new content of the field. */
type Suggestion = Option & { text: string };

const OPERATORS: Option[] = Object.entries({
  'from:': t('Sender'),
  'to:': t('Recipient'),
  'subject:': t('Words in the subject'),
  'in:': t('Folder'),
  'has:attachment': t('With files'),
  'is:unread': t('Not read yet'),
  'newer_than:': t('An age such as 2d, 3m or 1y'),
  'after:': t('A date, or 7d for a week ago'),
  'is:flagged': t('With a flag'),
  'before:': t('A date such as 2026-12-31'),
  'older_than:': t('An age such as 2d, 3m or 1y'),
  'label:': t('Label'),
  'larger:': t('A size such as 5M'),
  'smaller:': t('A size such as 100k'),
  'filename:': t('The name of an attached file'),
  'list:': t('Mailing list'),
}).map(([label, hint]) => ({ label, hint }));

/** Those of the known mail whose name or address has a word that begins so. */
function people(operator: string, start: string): Option[] {
  const all = [...account.emails.values()].flatMap(({ from, to }) => [...(from ?? []), ...(to ?? [])]);
  const matches = ({ name, email }: Address): boolean =>
    ` ${name ?? ''} ${email} ${email.replace(/\W/g, ' ')}`.toLowerCase().includes(` ${start}`);

  const known = [...new Map(all.map((address) => [address.email, address])).values()];
  return known
    .filter(matches)
    .map((address) => ({ label: term(operator, address.email), hint: address.name ? nameOf(address) : undefined }));
}

function optionsFor(word: string): Option[] {
  const [, operator, value] = word.match(/^(from|to|cc|bcc|in|label|is|has):"?(.*)/) ?? [];
  const among = (names: string[]): Option[] =>
    names.filter((name) => name.toLowerCase().includes(value)).map((name) => ({ label: term(operator, name) }));

  if (operator === 'in') return among([...folders().map(({ shownPath }) => shownPath), 'anywhere']);
  if (operator === 'label') return among(labels().map(({ name }) => name));
  if (operator === 'is' || operator === 'has') return among(VALUES[operator]);
  if (operator) return [...among(['me']), ...people(operator, value)];
  return [
    ...OPERATORS.filter(({ label }) => label.startsWith(word)),
    ...(word.length > 1 ? people('from', word).slice(0, 3) : []),
  ];
}

/** What could replace the last word. */
function suggestionsFor(text: string, recent: string[]): Suggestion[] {
  const [, before = '', word = ''] = text.match(/^(.*?-?)([^\s({-][^\s]*|)$/) ?? [];
  if (text && !word) return [];

  const earlier = text ? [] : recent.map((query) => ({ label: query, hint: t('Earlier search'), text: `${query} ` }));
  const options = optionsFor(word.toLowerCase()).filter(({ label }) => label !== word);
  return [
    ...earlier,
    ...options.map((option) => ({
      ...option,
      text: `${before}${option.label}${option.label.endsWith(':') ? '' : ' '}`,
    })),
  ].slice(0, MAX_SUGGESTIONS);
}

const isComplete = (text: string): boolean => !/\w:$/.test(text);

export function Search() {
  const input = useRef<HTMLInputElement>(null);
  const [shown, setShown] = useState<Suggestion[]>([]);
  const [active, setActive] = useState(-1);
  const memory = useMemo(
    () => ({ folder: 'inbox', recent: [] as string[], prepared: null as Listing | null, timer: 0 }),
    [],
  );

  const { folder, query, threadId } = place();
  if (folder !== 'search') memory.folder = folder;

  const typed = (): string => input.current?.value ?? '';
  function type(text: string): void {
    if (input.current) input.current.value = text;
  }

  useLayoutEffect(() => {
    void readCopy<string[]>('searches').then((recent = []) => (memory.recent = recent));
    return () => clearTimeout(memory.timer);
  }, []);
  useLayoutEffect(() => {
    if (typed().trim() !== query) type(query);
  }, [query]);
  useLayoutEffect(() => {
    if (!query || !threadId) return;
    memory.recent = [...new Set([query, ...memory.recent])].slice(0, MAX_RECENT);
    keepCopy('searches', memory.recent);
  }, [threadId]);

  function focus(): void {
    input.current?.focus();
    input.current?.select();
  }
  useKeys(t('Mail'), { '/': [t('Search'), focus] });

  function search(): void {
    clearTimeout(memory.timer);
    const text = typed().trim();
    if (text !== place().query && isComplete(text))
      open({ ...folderPlace(text ? 'search' : memory.folder), query: text }, place().folder === 'search');
  }

  function suggest(): void {
    setShown(suggestionsFor(typed(), memory.recent));
    setActive(-1);
  }

  /** The list on screen stays until the next one is there, if that is soon. */
  async function prepare(): Promise<void> {
    const text = typed().trim();
    const timer = setTimeout(search, WAIT_MS);
    memory.timer = timer;

    if (text && isComplete(text)) {
      memory.prepared = listingAt({ folder: 'search', query: text, show: '', sort: '' });
      await memory.prepared?.whenRead();
    }
    if (memory.timer === timer && document.activeElement === input.current) search();
  }

  function onInput(): void {
    suggest();
    clearTimeout(memory.timer);
    if (memory.prepared !== currentListing()) memory.prepared?.leave();
    memory.timer = setTimeout(prepare, TYPING_MS);
  }

  function accept({ text }: Suggestion): void {
    type(text);
    suggest();
    search();
  }

  function leave(text = typed()): void {
    type(text);
    search();
    focusOn('.conversations');
  }

  function onKeyDown(event: KeyboardEvent): void {
    if (event.isComposing) return;
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];

    if (step && shown.length) setActive(((active + 1 + step + shown.length + 1) % (shown.length + 1)) - 1);
    else if (event.key === 'Enter' && shown[active]) accept(shown[active]);
    else if (event.key === 'Enter' || step === 1) leave();
    else if (event.key === 'Escape' && shown.length && typed()) setShown([]);
    else if (event.key === 'Escape') leave('');
    else return;
    event.preventDefault();
  }

  return (
    <div class="search" role="search">
      <Icon name="find" />
      <input
        ref={input}
        type="text"
        inputMode="search"
        role="combobox"
        aria-label={t('Search mail')}
        placeholder={t('Search mail')}
        autocapitalize="none"
        autocomplete="off"
        spellcheck={false}
        aria-expanded={shown.length > 0}
        aria-controls="suggestions"
        aria-autocomplete="list"
        aria-activedescendant={shown[active] && `suggestion-${active}`}
        onInput={onInput}
        onFocus={suggest}
        onBlur={() => setShown([])}
        onKeyDown={onKeyDown}
      />
      <kbd>/</kbd>
      <ul
        id="suggestions"
        role="listbox"
        aria-label={t('Suggestions')}
        hidden={!shown.length}
        onMouseDown={(event) => event.preventDefault()}
      >
        {shown.map((option, index) => (
          <li id={`suggestion-${index}`} role="option" aria-selected={index === active} onClick={() => accept(option)}>
            <bdi class="truncate">{option.label}</bdi>
            <span class="muted truncate">{option.hint}</span>
          </li>
        ))}
      </ul>
    </div>
  );
}
