// The search field: it searches while the user types, and suggests operators, folders, people and earlier searches.
import { Icon } from '../ui/icons.js';
import { html, useEffect, useMemo, useRef, useState } from '../ui/view.js';
import { nameOf } from './content.js';
import { focusOn, useKeys } from './keys.js';
import { currentListing, listingAt } from './listing.js';
import { folderPlace, open, place } from './place.js';
import { account, folders } from './state.js';
import { keepCopy, readCopy } from './storage.js';

const [TYPING_MS, WAIT_MS] = [150, 400];
const [MAX_SUGGESTIONS, MAX_RECENT] = [10, 3];
const OPERATORS = {
  'from:': 'Sender', 'to:': 'Recipient', 'subject:': 'Words in the subject', 'in:': 'Folder', 'has:attachment': 'With files', 'is:unread': 'Not read yet',
  'after:': 'A date, or 7d for a week ago', 'is:flagged': 'With a flag', 'before:': 'A date such as 2026-12-31', 'larger:': 'A size such as 5M', 'smaller:': 'A size such as 100k',
  'filename:': 'The name of an attached file',
};

/** Those of the known mail whose name or address has a word that begins so. */
function people(start) {
  const known = new Map([...account.emails.values()].flatMap(({ from, to }) => [...(from ?? []), ...(to ?? [])]).map((address) => [address.email, address]));
  return [...known.values()].filter(({ name, email }) => ` ${name ?? ''} ${email} ${email.replace(/\W/g, ' ')}`.toLowerCase().includes(` ${start}`));
}

/** What could replace the last word. @param {string} text @param {string[]} recent */
function suggestionsFor(text, recent) {
  const [, before = '', word = ''] = text.match(/^(.*?-?)([^\s(-][^\s]*|)$/) ?? [];
  const [, name, value] = word.toLowerCase().match(/^(from|to|cc|in):"?(.*)/) ?? [];
  const term = (name, value) => `${name}:${/[\s()]/.test(value) ? `"${value}"` : value}`;
  const person = (name) => (address) => [term(name, address.email), address.name && nameOf(address)];
  const options = name === 'in' ? [...folders().map(({ path }) => path), 'anywhere'].filter((path) => path.toLowerCase().includes(value)).map((path) => [term('in', path)])
    : name ? people(value).map(person(name))
    : [...Object.entries(OPERATORS).filter(([operator]) => (word || !text) && operator.startsWith(word.toLowerCase())), ...(word.length > 1 ? people(word.toLowerCase()).slice(0, 3).map(person('from')) : [])];
  return [
    ...(text ? [] : recent.map((query) => ({ label: query, hint: 'Earlier search', text: `${query} ` }))),
    ...options.filter(([label]) => label !== word).map(([label, hint]) => ({ label, hint, text: `${before}${label}${label.endsWith(':') ? '' : ' '}` })),
  ].slice(0, MAX_SUGGESTIONS);
}

export function Search() {
  const [input, timer, { folder, query, threadId }] = [useRef(), useRef(), place()];
  const [shown, setShown] = useState(/** @type {ReturnType<typeof suggestionsFor>} */ ([]));
  const [active, setActive] = useState(-1);
  const memory = useMemo(() => ({ folder: 'inbox', recent: /** @type {string[]} */ ([]), prepared: /** @type {any} */ (null) }), []);
  if (folder !== 'search') memory.folder = folder;
  useEffect(() => (readCopy('searches').then((recent = []) => (memory.recent = recent)), () => clearTimeout(timer.current)), []);
  useEffect(() => input.current.value.trim() !== query && (input.current.value = query), [query]);
  useEffect(() => query && threadId && keepCopy('searches', (memory.recent = [...new Set([query, ...memory.recent])].slice(0, MAX_RECENT))), [threadId]);
  useKeys('Everywhere', { '/': ['Search', () => (input.current.focus(), input.current.select())] });
  const search = () => {
    clearTimeout(timer.current);
    const text = input.current.value.trim();
    if (text !== place().query && !/\w:$/.test(text)) open({ ...folderPlace(text ? 'search' : memory.folder), query: text }, place().folder === 'search');
  };
  const suggest = () => (setShown(suggestionsFor(input.current.value, memory.recent)), setActive(-1));
  // The list on screen stays until the next one is there, if that is soon.
  const prepare = async () => {
    const query = input.current.value.trim();
    const [next, mine] = [query && !/\w:$/.test(query) && listingAt({ folder: 'search', query, show: '' }), (timer.current = setTimeout(search, WAIT_MS))];
    if (next) await (memory.prepared = next).whenRead();
    if (timer.current === mine && document.activeElement === input.current) search();
  };
  const onInput = () => {
    suggest();
    clearTimeout(timer.current);
    if (memory.prepared !== currentListing()) memory.prepared?.leave();
    timer.current = setTimeout(prepare, TYPING_MS);
  };
  const accept = ({ text }) => ((input.current.value = text), suggest(), search());
  const leave = () => (search(), focusOn('.conversations'));
  const onKeyDown = (event) => {
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (event.isComposing) return;
    if (step && shown.length) setActive(((active + 1 + step + shown.length + 1) % (shown.length + 1)) - 1);
    else if (event.key === 'Enter' && shown[active]) accept(shown[active]);
    else if (event.key === 'Enter' || step === 1) leave();
    else if (event.key === 'Escape' && shown.length && input.current.value) setShown([]);
    else if (event.key === 'Escape') ((input.current.value = ''), leave());
    else return;
    event.preventDefault();
  };
  return html`
    <div class="search" role="search"><${Icon} name="find" />
      <input ref=${input} type="search" role="combobox" aria-label="Search mail" placeholder="Search mail" autocapitalize="none" autocomplete="off" spellcheck="false"
        aria-expanded=${shown.length > 0} aria-controls="suggestions" aria-autocomplete="list" aria-activedescendant=${shown[active] ? `suggestion-${active}` : null}
        onInput=${onInput} onFocus=${suggest} onBlur=${() => setShown([])} onKeyDown=${onKeyDown} /><kbd>/</kbd>
      <ul id="suggestions" role="listbox" aria-label="Suggestions" hidden=${!shown.length} onMouseDown=${(event) => event.preventDefault()}>${shown.map((option, i) => html`
        <li id="suggestion-${i}" role="option" aria-selected=${i === active} onClick=${() => accept(option)}>
          <span class="truncate">${option.label}</span><span class="muted truncate">${option.hint}</span>
        </li>`)}
      </ul>
    </div>`;
}
