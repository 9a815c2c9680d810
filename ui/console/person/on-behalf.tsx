// What people do themselves in the app, for an administrator who does it for them.
import { Action, type ActionProps, change } from '../../shared/action';
import { path } from '../../shared/api';
import { ask } from '../../shared/dialog';
import type { Field, Texts } from '../../shared/form';
import { GMAIL_LABELS } from '../../shared/gmail-labels';
import { t } from '../../shared/language';
import { Section } from '../../shared/parts';
import { changeWithToken, LONG_TRANSFER, readWithToken } from '../mail-access';
import { evenIfPartial, showCopied, showReport } from '../report';
import { serverLines } from '../server-text';
import { type Account, pathOf } from './account';

const LOGIN: Field[] = [
  {
    name: 'user',
    label: t('User name at the old provider'),
    isOptional: true,
    hint: t('Leave it empty if it is the address.'),
  },
  {
    name: 'password',
    label: t('Password at the old provider'),
    type: 'password',
    attributes: { autocomplete: 'new-password' },
  },
];

const RULE_FIELDS = {
  from: t('The sender is'),
  to: t('A recipient is'),
  subject: t('The subject contains'),
  list: t('The mailing list is'),
};

const RULE_ACTIONS = { folder: t('File it in a folder'), junk: t('It is junk'), 'never-junk': t('It is never junk') };

/** Rules are private, so they are read only on request. */
async function removeRule(at: string): Promise<void> {
  const rules = await readWithToken<'rule_list'>(`${at}/rules?limit=1000`, 'console');
  const senders = await readWithToken<'account_sender_list'>(`${at}/senders?limit=1000`, 'console');
  const scripts = await readWithToken<'sieve_list'>(`${at}/scripts?limit=1000`, 'console');

  const options = [
    ...rules.items.map((it) => [
      path`/rules/${it.rule}`,
      [RULE_FIELDS[it.field], it.value, it.folder ?? RULE_ACTIONS[it.action]].join(' · '),
    ]),
    ...senders.items.map((it) => [
      path`/senders/${it.sender}`,
      it.rule === 'deny'
        ? t('Blocked: {sender}', { sender: it.sender })
        : t('Allowed: {sender}', { sender: it.sender }),
    ]),
    ...scripts.items
      .filter((it) => it.active)
      .map((it) => ['/active-script', t('The script {name}, which is only deactivated', { name: it.name })]),
  ];
  if (!options.length) return ask({ title: t('There is no rule, blocked sender or active script') });

  ask({
    title: t('Remove a rule'),
    fields: [{ name: 'rule', label: t('Rule'), options }],
    action: t('Remove'),
    isDangerous: true,
    submit: ({ rule }) => changeWithToken('DELETE', at + rule),
  });
}

function ruleForms(address: string): ActionProps[] {
  const at = pathOf(address);

  return [
    {
      label: t('Add a rule'),
      title: t('Add a rule for {address}', { address }),
      fields: [
        { name: 'field', label: t('If'), options: Object.entries(RULE_FIELDS) },
        { name: 'value', label: t('Address or text') },
        { name: 'action', label: t('Then'), options: Object.entries(RULE_ACTIONS) },
        { name: 'folder', label: t('Folder'), when: ({ action }) => action === 'folder' },
      ],
      run: (values) => changeWithToken('POST', `${at}/rules`, values),
    },
    {
      label: t('Block a sender'),
      title: t('Block a sender for {address}', { address }),
      fields: [{ name: 'sender', label: t('Sender'), hint: t('An address, or a domain with its subdomains.') }],
      run: ({ sender }) => changeWithToken('POST', at + path`/senders/${sender}/deny`),
    },
    {
      label: t('Save a Sieve script'),
      title: t('Save a Sieve script for {address}', { address }),
      fields: [
        { name: 'name', label: t('Name'), hint: t('A script of this name is replaced.') },
        { name: 'script', label: t('Script'), type: 'lines' },
        { name: 'activate', label: t('Make it the active script'), type: 'checkbox' },
      ],
      run: ({ name, ...values }) => changeWithToken('PUT', at + path`/scripts/${name}`, values),
    },
    { label: t('Remove a rule…'), run: () => removeRule(at) },
  ];
}

async function shareCollection(at: string): Promise<void> {
  const { items } = await readWithToken<'collection_list'>(`${at}/collections?limit=1000`, 'console');
  const own = items.filter(({ access }) => access === 'owner');

  ask({
    title: t('Share a calendar, a task list or an address book'),
    fields: [
      { name: 'collection', label: t('What to share'), options: own.map(({ id, name }) => [id, name]) },
      { name: 'user', label: t('With the account') },
      {
        name: 'access',
        label: t('Access|rights'),
        options: Object.entries({ read: t('Read|a right'), write: t('Read and change'), none: t('No access') }),
      },
    ],
    action: t('Save'),
    submit: ({ collection, user, access }) =>
      changeWithToken('PUT', at + path`/collections/${collection}/shares/${user}`, { access }),
  });
}

function calendarForms(address: string): ActionProps[] {
  const at = pathOf(address);

  return [
    { label: t('Share a calendar…'), run: () => shareCollection(at) },
    {
      label: t('Subscribe to a calendar'),
      title: t('Subscribe to a calendar for {address}', { address }),
      fields: [
        { name: 'url', label: 'URL', type: 'url' },
        { name: 'name', label: t('Name'), isOptional: true },
      ],
      run: (values) => changeWithToken('POST', `${at}/calendar-subscriptions`, values),
    },
  ];
}

function importForms(address: string): ActionProps[] {
  const at = pathOf(address);

  const text = t('Keep this page open until it has finished. Running it again adds what is missing.');

  async function importCollections(values: Texts): Promise<void> {
    const { imported, refused, reasons, notes } = await evenIfPartial(
      changeWithToken<'collection_import_dav'>('POST', `${at}/dav-import`, values, LONG_TRANSFER),
    );
    showReport(
      t('{imported, plural, one {# item} other {# items}} imported, {refused, number} refused', { imported, refused }),
      serverLines([...reasons, ...notes]),
    );
  }

  return [
    {
      label: t('Import mail'),
      title: t('Import mail for {address}', { address }),
      text,
      fields: [
        { name: 'host', label: t('IMAP server'), attributes: { placeholder: 'imap.example.net' } },
        ...LOGIN,
        GMAIL_LABELS,
      ],
      run: (values) => showCopied(changeWithToken<'mail_import'>('POST', `${at}/imap-import`, values, LONG_TRANSFER)),
    },
    {
      label: t('Import calendars and contacts'),
      title: t('Import calendars and contacts for {address}', { address }),
      text,
      fields: [{ name: 'url', label: t('URL of the CalDAV or CardDAV server'), type: 'url' }, ...LOGIN],
      run: importCollections,
    },
  ];
}

export function OnTheirBehalf({ address }: Account) {
  const at = pathOf(address);
  const forms: ActionProps[] = [
    ...ruleForms(address),
    ...calendarForms(address),
    ...importForms(address),
    {
      label: t('Rebuild the search index'),
      title: t('Rebuild the search index for {address}', { address }),
      scope: 'server:write',
      text: t('Searches are slower until it is complete.'),
      run: (values) => change('POST', `${at}/reindex`, values),
    },
    {
      label: t('Purge deleted mail'),
      title: t('Purge deleted mail for {address}', { address }),
      kind: 'danger',
      text: t('This frees its space. It can no longer be brought back.'),
      run: (values) => changeWithToken('DELETE', `${at}/deleted-messages`, values),
    },
  ];

  return (
    <Section title={t('On their behalf')}>
      <div class="buttons">
        {forms.map((form) => (
          <Action key={form.label} {...form} />
        ))}
      </div>
    </Section>
  );
}
