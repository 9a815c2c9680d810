// What people do themselves in the app, for an administrator who does it for them.
import { Action, type ActionProps, change } from '../../shared/action';
import { path } from '../../shared/api';
import { ask } from '../../shared/dialog';
import type { Field, Texts } from '../../shared/form';
import { capital, plural } from '../../shared/format';
import { Section } from '../../shared/parts';
import { changeWithToken, LONG_TRANSFER, readWithToken } from '../mail-access';
import { evenIfPartial, showCopied, showReport } from '../report';
import { type Account, pathOf } from './account';

const LOGIN: Field[] = [
  { name: 'user', label: 'User name there', isOptional: true, hint: 'Empty for the address.' },
  { name: 'password', label: 'Password there', type: 'password', attributes: { autocomplete: 'new-password' } },
];

/** Rules are private, so they are read only on request. */
async function removeRule(at: string): Promise<void> {
  const rules = await readWithToken<'rule_list'>(`${at}/rules?limit=1000`, 'console');
  const senders = await readWithToken<'account_sender_list'>(`${at}/senders?limit=1000`, 'console');
  const scripts = await readWithToken<'sieve_list'>(`${at}/scripts?limit=1000`, 'console');

  const options = [
    ...rules.items.map((it) => [
      path`/rules/${it.rule}`,
      `${capital(it.field)} ${it.value}: ${it.folder ?? it.action}`,
    ]),
    ...senders.items.map((it) => [
      path`/senders/${it.sender}`,
      `${it.rule === 'deny' ? 'Blocked' : 'Allowed'}: ${it.sender}`,
    ]),
    ...scripts.items
      .filter((it) => it.active)
      .map((it) => ['/active-script', `The script ${it.name}, which is only deactivated`]),
  ];
  if (!options.length) return ask({ title: 'There is no rule, blocked sender or active script' });

  ask({
    title: 'Remove a rule',
    fields: [{ name: 'rule', label: 'Rule', options }],
    action: 'Remove',
    isDangerous: true,
    submit: ({ rule }) => changeWithToken('DELETE', at + rule),
  });
}

function ruleForms(at: string): ActionProps[] {
  return [
    {
      label: 'Add a rule',
      fields: [
        {
          name: 'field',
          label: 'If',
          options: Object.entries({
            from: 'The sender is',
            to: 'A recipient is',
            subject: 'The subject contains',
            list: 'The mailing list is',
          }),
        },
        { name: 'value', label: 'Address or text' },
        {
          name: 'action',
          label: 'Then',
          options: Object.entries({
            folder: 'File it in a folder',
            junk: 'It is junk',
            'never-junk': 'It is never junk',
          }),
        },
        { name: 'folder', label: 'Folder', when: ({ action }) => action === 'folder' },
      ],
      run: (values) => changeWithToken('POST', `${at}/rules`, values),
    },
    {
      label: 'Block a sender',
      fields: [{ name: 'sender', label: 'Sender', hint: 'An address, or a domain with its subdomains.' }],
      run: ({ sender }) => changeWithToken('POST', at + path`/senders/${sender}/deny`),
    },
    {
      label: 'Save a Sieve script',
      fields: [
        { name: 'name', label: 'Name', hint: 'A script of this name is replaced.' },
        { name: 'script', label: 'Script', type: 'lines' },
        { name: 'activate', label: 'Make it the active script', type: 'checkbox' },
      ],
      run: ({ name, ...values }) => changeWithToken('PUT', at + path`/scripts/${name}`, values),
    },
    { label: 'Remove a rule…', title: undefined, run: () => removeRule(at) },
  ];
}

async function shareCollection(at: string): Promise<void> {
  const { items } = await readWithToken<'collection_list'>(`${at}/collections?limit=1000`, 'console');
  const own = items.filter(({ access }) => access === 'owner');

  ask({
    title: 'Share a calendar, a task list or an address book',
    fields: [
      { name: 'collection', label: 'Share', options: own.map(({ id, name }) => [id, name]) },
      { name: 'user', label: 'With the account' },
      {
        name: 'access',
        label: 'Who may',
        options: Object.entries({ read: 'Read', write: 'Read and change', none: 'No longer use it' }),
      },
    ],
    action: 'Save',
    submit: ({ collection, user, access }) =>
      changeWithToken('PUT', at + path`/collections/${collection}/shares/${user}`, { access }),
  });
}

function calendarForms(at: string): ActionProps[] {
  return [
    { label: 'Share a calendar…', title: undefined, run: () => shareCollection(at) },
    {
      label: 'Subscribe to a calendar',
      fields: [
        { name: 'url', label: 'URL', type: 'url' },
        { name: 'name', label: 'Name', isOptional: true },
      ],
      run: (values) => changeWithToken('POST', `${at}/calendar-subscriptions`, values),
    },
  ];
}

function importForms(at: string): ActionProps[] {
  const text = 'Keep this page open until it has finished. Running it again adds what is missing.';

  async function importCollections(values: Texts): Promise<void> {
    const { imported, refused, reasons, notes } = await evenIfPartial(
      changeWithToken<'collection_import_dav'>('POST', `${at}/dav-import`, values, LONG_TRANSFER),
    );
    showReport(`${plural(imported, 'item')} imported, ${refused} refused`, [...reasons, ...notes]);
  }

  return [
    {
      label: 'Import mail',
      text,
      fields: [{ name: 'host', label: 'IMAP server', attributes: { placeholder: 'imap.example.net' } }, ...LOGIN],
      run: (values) => showCopied(changeWithToken<'mail_import'>('POST', `${at}/imap-import`, values, LONG_TRANSFER)),
    },
    {
      label: 'Import calendars and contacts',
      text,
      fields: [{ name: 'url', label: 'URL of the CalDAV or CardDAV server', type: 'url' }, ...LOGIN],
      run: importCollections,
    },
  ];
}

export function OnTheirBehalf({ address }: Account) {
  const at = pathOf(address);
  const forms: ActionProps[] = [
    ...ruleForms(at),
    ...calendarForms(at),
    ...importForms(at),
    {
      label: 'Rebuild the search index',
      scope: 'server:write',
      text: 'Searches are slower until it is complete.',
      run: (values) => change('POST', `${at}/reindex`, values),
    },
    {
      label: 'Purge deleted mail',
      kind: 'danger',
      text: 'This frees its space. It can no longer be brought back.',
      run: (values) => changeWithToken('DELETE', `${at}/deleted-messages`, values),
    },
  ];

  return (
    <Section title="On their behalf">
      <div class="buttons">
        {forms.map((form) => (
          <Action key={form.label} title={`${form.label} for ${address}`} {...form} />
        ))}
      </div>
    </Section>
  );
}
