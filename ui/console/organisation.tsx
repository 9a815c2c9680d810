// What applies to everybody: the second factor, staying logged in, the signature, directories, public folders, rules about
// senders and recipients, and the Sieve scripts of the server.
import { Senders } from '../account/mail';
import { Action, change } from '../shared/action';
import { get, path, type Row, withQuery } from '../shared/api';
import { ask } from '../shared/dialog';
import type { Field, Texts } from '../shared/form';
import { dateTime, shortTime } from '../shared/format';
import { t } from '../shared/language';
import { useList } from '../shared/live';
import { facts, Item, items, Section } from '../shared/parts';
import { user } from '../shared/session';
import { planAndRun } from './imports';
import { InboundPolicy } from './inbound-policy';
import { addressField, DURATION, tenantField } from './list';
import { Page } from './page';
import { isOperator } from './roles';
import { SecondFactorRule } from './second-factor';
import { SelfService } from './self-service';
import { serverSentence } from './server-text';
import { SessionPolicy } from './session-policy';
import { SignatureTemplate } from './signature';

const STAGES = {
  before: t('Before the scripts of each account'),
  after: t('After the scripts of each account'),
  included: t('Only where a script includes it'),
};

const NEW_FOLDER: Field[] = [
  { name: 'folder', label: t('Name') },
  {
    name: 'rights',
    label: t('Access for everybody'),
    options: [
      ['', t('Read and write')],
      ['read', t('Only read')],
    ],
    isOptional: true,
  },
];

function Suppressions() {
  const list = useList<'suppression_list'>('/suppressions');

  const add = (
    <Action
      scope="queue:write"
      kind="bare"
      label={t('Add recipient')}
      title={t('Refuse mail to an address')}
      fields={[addressField('gone@example.net'), DURATION, tenantField(t('Empty for the default tenant.'))]}
      run={(values) => change('POST', '/suppressions', values)}
    />
  );
  return (
    <Section title={t('Blocked recipients')} action={add}>
      {items(
        list,
        t('None. Addresses that have refused mail or complained appear here.'),
        ({ address, until, reason, tenant }) => (
          <Item
            key={`${tenant} ${address}`}
            title={address}
            detail={[until ? t('Until {time}', { time: dateTime(until) }) : t('For ever'), reason, tenant]
              .filter(Boolean)
              .join(' · ')}
          >
            <Action
              scope="queue:write"
              kind="bare"
              label={t('Allow again')}
              run={() => change('DELETE', withQuery(path`/suppressions/${address}`, { tenant }))}
            />
          </Item>
        ),
      )}
    </Section>
  );
}

async function lookUp(directory: string, person: string): Promise<void> {
  const found = await get<'directory_test'>(withQuery(path`/directory-entries/${person}`, { name: directory }));
  ask({
    title: t('{person} in {directory}', { person, directory }),
    body: facts({
      [t('Entry')]: found.entry,
      [t('Address')]: found.address,
      [t('Name')]: found.name,
      [t('Aliases')]: found.aliases.join(', '),
      [t('Active')]: found.active ? t('Yes') : t('No'),
      [t('Synchronised')]: found.synchronised ? t('Yes') : t('No'),
    }),
  });
}

function Directories() {
  const list = useList<'directory_status'>('/directories');
  return (
    <Section title={t('LDAP directories')}>
      {items(
        list,
        t('None. The section [directory.NAME] of the configuration adds one.'),
        ({ name, url, last, result, problem }) => (
          <Item
            key={name}
            title={`${name}: ${url}`}
            detail={
              last ? (
                <>
                  {shortTime(last)}: {serverSentence(problem ?? result ?? '')}
                </>
              ) : (
                t('Not synchronised yet.')
              )
            }
          >
            <div class="buttons">
              <Action
                scope="server:write"
                kind="bare"
                label={t('Look up')}
                title={t('Look a person up in {name}', { name })}
                fields={[{ name: 'person', label: t('User name or address') }]}
                run={({ person }) => lookUp(name, person)}
              />
              <Action
                scope="server:write"
                kind="bare"
                label={t('Synchronise')}
                action={t('Show the plan')}
                title={t('Synchronise {name}', { name })}
                fields={[
                  { name: 'force', label: t('Force it, also if many accounts would be suspended'), type: 'checkbox' },
                ]}
                run={(values) => planAndRun('/directory-syncs', { name, ...values })}
              />
            </div>
          </Item>
        ),
      )}
    </Section>
  );
}

function PublicFolders() {
  const list = useList<'public_folder_list'>('/public-folders');

  const add = (
    <Action
      scope="accounts:write"
      kind="bare"
      label={t('Add folder')}
      title={t('Add a public folder')}
      fields={NEW_FOLDER}
      run={(values) => change('POST', '/public-folders', values)}
    />
  );
  return (
    <Section title={t('Public folders')} action={add}>
      {items(list, t('None.'), ({ folder, messages }) => (
        <Item
          key={folder}
          title={folder}
          detail={t('{count, plural, one {# message} other {# messages}}', { count: messages })}
        >
          <Action
            scope="accounts:write"
            kind="bare"
            label={t('Delete')}
            title={t('Delete {name}?', { name: folder })}
            text={t('The folders below it are deleted, too.')}
            run={(values) => change('DELETE', path`/public-folders/${folder}`, values)}
          />
        </Item>
      ))}
    </Section>
  );
}

async function editScript(old?: Row<'sieve_global_list'>): Promise<void> {
  const stored = old && (await get<'sieve_global_show'>(path`/global-scripts/${old.name}`));

  ask({
    title: old ? t('Change {name}', { name: old.name }) : t('Add a script'),
    fields: [
      !old && { name: 'name', label: t('Name') },
      { name: 'stage', label: t('Runs'), options: Object.entries(STAGES), value: old?.stage },
      { name: 'script', label: t('Script'), type: 'lines', value: stored?.script },
    ],
    action: t('Save'),
    submit: ({ name, ...values }: Texts) => change('PUT', path`/global-scripts/${old?.name ?? name}`, values),
  });
}

function Scripts() {
  const list = useList<'sieve_global_list'>('/global-scripts');
  return (
    <Section
      title={t('Sieve scripts of the server')}
      action={<Action scope="server:write" kind="bare" label={t('Add script…')} run={() => editScript()} />}
    >
      {items(list, t('None.'), (script) => (
        <Item key={script.name} title={script.name} detail={STAGES[script.stage]}>
          <div class="buttons">
            <Action scope="server:write" kind="bare" label={t('Change…')} run={() => editScript(script)} />
            <Action
              scope="server:write"
              kind="bare"
              label={t('Delete')}
              title={t('Delete {name}?', { name: script.name })}
              run={(values) => change('DELETE', path`/global-scripts/${script.name}`, values)}
            />
          </div>
        </Item>
      ))}
    </Section>
  );
}

export default function Organisation() {
  const tenant = user.tenant ?? 'default';
  return (
    <Page title={t('Organisation')} summary={t('What applies to all accounts.')} line="sender list">
      <div class="content narrow">
        <SecondFactorRule tenant={tenant} />
        <SessionPolicy tenant={tenant} />
        <SelfService tenant={tenant} />
        <SignatureTemplate tenant={tenant} />
        <Senders at="/senders" scope="domains:write" />
        <InboundPolicy tenant={tenant} />
        <Suppressions />
        <PublicFolders />
        {isOperator() && (
          <>
            <Scripts />
            <Directories />
          </>
        )}
      </div>
    </Page>
  );
}
