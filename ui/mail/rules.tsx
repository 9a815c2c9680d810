// Making rules: from a search with actions, for a sender, and by muting and blocking.
import { useLayoutEffect, useState } from 'preact/hooks';
import { call, pointer, ref, request, set } from '../jmap/client';
import { announce } from '../jmap/push';
import type { Email, MailRule, SearchRule } from '../jmap/types';
import { invalid } from '../shared/api';
import { ask } from '../shared/dialog';
import type { Field, Values } from '../shared/form';
import { t } from '../shared/language';
import { useLoaded } from '../shared/lazy';
import { present } from '../shared/lists';
import { Failure } from '../shared/parts';
import { toast } from '../shared/toast';
import { moveToRole, perform } from './actions';
import { nameOf } from './address';
import { loadContent } from './bodies';
import { labels } from './label-store';
import { fetchEmails, NEWEST_FIRST } from './listing';
import { byRole, createFolder, ensureMailbox, folders, hasRole, isIn } from './mailboxes';
import { parseQuery, term } from './query';
import { type EmailPatch, emailsOf, type Folder, loadThreads, own } from './state';

const TYPING_MS = 300;
const PREVIEWED = 3;

export const RULE_FIELDS: Record<string, string> = {
  from: t('From'),
  to: t('Sent to'),
  subject: t('Subject contains'),
  list: t('Mailing list'),
};
export const RULE_ACTIONS: Record<string, string> = {
  folder: t('Always move to the folder'),
  junk: t('Always junk'),
  'never-junk': t('Never junk'),
};

const folderField = (): Field => ({
  name: 'folder',
  label: t('Folder'),
  hint: t('A new folder is created when its first message arrives.'),
  attributes: { list: 'rule-folders' },
  below: () => (
    <datalist id="rule-folders">
      {folders(own)
        .filter((folder) => hasRole(folder, '', 'archive', 'trash'))
        .map(({ path }) => (
          <option>{path}</option>
        ))}
    </datalist>
  ),
});

/** It takes the place of a rule for the same messages. Returns a function that undoes this. */
async function addSimpleRule(rule: Omit<MailRule, 'id'>): Promise<() => Promise<unknown>> {
  const { list } = await call('MailRule/get', { ids: null });
  const { id, ...replaced } = list.find(
    ({ field, value }) => field === rule.field && value.toLowerCase() === rule.value.toLowerCase(),
  ) ?? { id: null };

  const { created } = await set('MailRule', { destroy: id ? [id] : [], create: { rule } });
  announce(['MailRule']);
  return () => set('MailRule', { destroy: [created.rule.id], create: id ? { replaced } : {} });
}

/** Leads to the form for a search rule, with what has been entered. */
function moreChoices({ field, value, folder }: Values) {
  const rule = { query: value ? term(String(field), String(value)) : '', folder: String(folder ?? '') };
  return (
    <button type="button" class="bare more-choices" onClick={() => askSearchRule(rule)}>
      {t('More conditions and actions')}…
    </button>
  );
}

/** A rule with one condition, which also overrules the spam filter. */
export function askSimpleRule(values: Values = {}): void {
  const fields: Field[] = [
    { name: 'field', label: t('Which messages'), options: Object.entries(RULE_FIELDS), below: moreChoices },
    {
      name: 'value',
      label: t('Address'),
      hint: t('Or a whole domain, such as @shop.example.'),
      when: ({ field }) => field === 'from' || field === 'to',
    },
    { name: 'value', label: t('Text'), when: ({ field }) => field === 'subject' },
    {
      name: 'value',
      label: t('Mailing list'),
      hint: t('The name of the mailing list, or a part of it, such as users.lists.example.'),
      when: ({ field }) => field === 'list',
    },
    { name: 'action', label: t('Where they go'), options: Object.entries(RULE_ACTIONS) },
    { ...folderField(), when: ({ action }) => action === 'folder' },
    { name: 'first', label: t('Before the other rules'), type: 'checkbox' },
  ];

  async function submit(rule: MailRule): Promise<void> {
    const undo = await addSimpleRule(rule);
    toast({
      text: t('Rule saved. It applies to new mail.'),
      undo: () => undo().then(() => toast({ text: t('Rule removed.') })),
    });
  }

  ask({
    title: t('Add rule'),
    action: t('Add rule'),
    submit,
    fields: fields.map((field) => ({ ...field, value: values[field.name] })),
  });
}

/** The search that the fields of the form make together. */
function queryOf({ from, subject, query }: Values): string {
  const text = (value: Values[string]): string => String(value ?? '').trim();
  return present([
    text(from) && term('from', text(from)),
    text(subject) && term('subject', text(subject)),
    text(query),
  ]).join(' ');
}

async function findMatches(query: string): Promise<{ total: number; emails: Email[]; hints: string[] }> {
  const { filter, hints } = await parseQuery(query, own);
  const [{ total = 0 }, { list }] = await request([
    ['Email/query', { filter, sort: NEWEST_FIRST, limit: PREVIEWED, calculateTotal: true }],
    ['Email/get', { '#ids': ref(0, 'Email/query', '/ids'), properties: ['from', 'subject'] }],
  ]);
  return { total, emails: list, hints };
}

function Matches({ query }: { query: string }) {
  const [settled, setSettled] = useState(query);
  useLayoutEffect(() => {
    const timer = setTimeout(() => setSettled(query), TYPING_MS);
    return () => clearTimeout(timer);
  }, [query]);

  const { data, error } = useLoaded(() => settled && findMatches(settled), [settled]);

  return (
    <div role="status" class="rule-matches">
      <Failure error={error} />
      {data?.hints.map((hint) => (
        <p class="warning">{hint}</p>
      ))}
      {data && (
        <p>
          {t(
            '{count, plural, =0 {No message matches now.} one {# message matches now.} other {# messages match now.}}',
            { count: data.total },
          )}
        </p>
      )}
      {data?.emails.map(({ from, subject }) => (
        <p class="truncate muted">
          <bdi>{nameOf(from?.[0])}</bdi>: <bdi>{subject}</bdi>
        </p>
      ))}
    </div>
  );
}

/** Creates the folders of a path that are missing. */
async function folderAt(path: string): Promise<Folder | undefined> {
  let folder: Folder | undefined;
  for (const name of path.split('/')) {
    const parentId = folder?.id ?? null;
    folder =
      folders(own).find((other) => other.parentId === parentId && other.name === name) ??
      (await createFolder(name, parentId, own));
  }
  return folder;
}

/** Like new mail, it concerns what the user has received. */
async function applyToExisting({ query, folder, keywords }: Omit<SearchRule, 'id' | 'name'>): Promise<void> {
  const found = await fetchEmails(own, (await parseQuery(query, own)).filter);
  const received = found.filter(
    (email) => !['sent', 'drafts', 'scheduled', 'snoozed'].some((role) => isIn(email, byRole(role, own))),
  );
  const target = folder && received.length ? await folderAt(folder) : undefined;

  const patch: EmailPatch = Object.fromEntries(keywords.map((keyword) => [`keywords/${pointer(keyword)}`, true]));
  if (target) patch.mailboxIds = { [target.id]: true };

  const text = t('Rule saved, and applied to {count, plural, one {# message} other {# messages}}.', {
    count: received.length,
  });
  toast({ text });
  perform(received, () => patch, { text, accountId: own.id });
}

/** Adds a rule, or with an `id` changes one. */
export function askSearchRule({ id, query = '', folder, keywords = [] }: Partial<SearchRule>): void {
  const marks = [
    ['$seen', t('Mark as read')],
    ['$flagged', t('Flag')],
    ...labels(own).map(({ keyword, name }) => [keyword, name]),
  ];
  const fields: Field[] = [
    { name: 'from', label: t('From'), isOptional: true, isHalf: true },
    { name: 'subject', label: t('Subject contains'), isOptional: true, isHalf: true },
    {
      name: 'query',
      label: t('Search'),
      isOptional: true,
      value: query,
      hint: t('As in the search field, such as: invoice has:attachment -from:boss'),
      below: (values) => <Matches query={queryOf(values)} />,
    },
    { ...folderField(), label: t('Move to'), isOptional: true, value: folder },
    { name: 'keywords', label: t('Marks and labels'), type: 'several', options: marks, value: keywords },
    { name: 'isApplied', label: t('Apply to existing mail'), type: 'checkbox' },
  ];

  async function submit(values: Values & { folder?: string; keywords: string[] }): Promise<void> {
    const text = queryOf(values);
    if (!text) throw invalid('query', t('Say which messages the rule is for.'));
    if (!values.folder && !values.keywords.length) throw invalid('folder', t('Choose a folder, a mark or a label.'));

    // A rule works unseen, and a mistyped "-form:boss" would match all mail.
    const { conditions, hints } = await parseQuery(text, own);
    if (hints.length) throw invalid('query', t('Correct the search. Put text with a colon in quotes.'));

    const rule = { query: text, filter: conditions, folder: values.folder ?? null, keywords: values.keywords };
    await set('SearchRule', id ? { update: { [id]: rule } } : { create: { rule } });
    announce(['SearchRule']);

    if (values.isApplied) await applyToExisting(rule);
    else toast({ text: t('Rule saved. It applies to new mail.') });
  }

  ask({ title: id ? t('Change rule') : t('Create a rule'), action: t('Save'), fields, submit });
}

const inInbox = ({ threadId }: Email): Email[] =>
  emailsOf(own, threadId).filter((email) => isIn(email, byRole('inbox', own)));

/** Later messages of the conversation go to the archive, read. Each of them names the first in its References. */
export async function mute(email: Email): Promise<void> {
  const { references, messageId, subject } = await loadContent(email, own);
  const first = references?.[0] ?? messageId?.[0];
  if (!first) throw new Error(t('This conversation cannot be muted, because replies to it cannot be recognised.'));

  // With conversations turned off, the other messages are not known yet.
  await loadThreads(own, [email.threadId]);

  const query = term('references', `<${first}>`);
  const { path } = await ensureMailbox('archive', 'Archive', own);
  const rule = {
    name: t('Muted: {subject}', { subject: (subject ?? '').slice(0, 60) }),
    query,
    filter: { header: ['References', `<${first}>`] },
    folder: path,
    keywords: ['$seen'],
  };
  const { created } = await set('SearchRule', { create: { rule } });

  const alsoUndo = (): Promise<unknown> => set('SearchRule', { destroy: [created.rule.id] });
  await moveToRole(inInbox(email), 'archive', 'Archive', {
    text: t('Conversation muted. New messages go to the archive.'),
    alsoUndo,
  });
}

export async function block(email: Email, address: string): Promise<void> {
  const rule = { field: 'from', value: address, action: 'junk', first: true };
  const alsoUndo = await addSimpleRule(rule);
  await moveToRole([email], 'junk', 'Junk', {
    text: t('{address} is blocked. New mail goes to Junk.', { address }),
    alsoUndo,
  });
}
