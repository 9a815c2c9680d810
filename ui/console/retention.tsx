// Personal data: exports, erasures, retention, legal holds and the archive.
import { useState } from 'preact/hooks';
import { Action, type ActionProps, change, REASON } from '../shared/action';
import { type Answer, path, type Row } from '../shared/api';
import { ask } from '../shared/dialog';
import { english } from '../shared/english';
import type { Field } from '../shared/form';
import { capital, dateTime, day } from '../shared/format';
import { t } from '../shared/language';
import { useData, useList } from '../shared/live';
import { badge, facts, Item, items, loaded, Section } from '../shared/parts';
import { can, user } from '../shared/session';
import { ArchiveSearch } from './archive';
import { authorOf } from './changes';
import { period } from './durations';
import { exportAccount } from './mail-access';
import { Page, paragraphs } from './page';
import { rich } from './rich';
import { isOperator } from './roles';
import { serverLines, serverPhrase, serverSentence } from './server-text';
import { stateName } from './words';

interface OfTenant {
  /** The path of the tenant, which is empty for its own administrators. */
  at: string;
}

interface WithPolicy extends OfTenant {
  policy: Answer<'retention_show'>;
}

const SEARCHED_ENTRIES = 200;
const SHOWN_EXPORTS = 10;

const ACCOUNT: Field = { name: 'account', label: t('Account'), attributes: { inputmode: 'email' } };
const KEEP: Field = { name: 'keep', label: t('Keep for'), hint: t('Such as 365d for 365 days.') };

const Edit = (props: ActionProps) => <Action scope="archive:write" {...props} />;

function Exports({ at }: OfTenant) {
  const { data, error } = useData<'audit_list'>(`${at}/audit?limit=${SEARCHED_ENTRIES}`);
  const exports = data?.items.filter((entry) => entry.is_export).slice(0, SHOWN_EXPORTS);

  const start = (
    <Action
      scope="accounts:write"
      label={t('Export account')}
      title={t('Export all data of an account')}
      fields={[ACCOUNT, REASON]}
      run={(values) => exportAccount(values, at)}
      text={t(
        'A ZIP file with its mail, calendars, contacts, files, settings and logins. Its owner can see that you did this.',
      )}
    />
  );
  return (
    <Section title={t('Exports')} action={start}>
      {items(
        { data: exports, error },
        t('No export or search is among the last {count, number} entries of the audit log.', {
          count: SEARCHED_ENTRIES,
        }),
        (row) => (
          <Item title={serverPhrase(row.what)} detail={`${authorOf(row)}, ${dateTime(row.at)}`} />
        ),
      )}
    </Section>
  );
}

function showReceipt({ address, state, requested, finished, gone, stays }: Row<'account_erasures'>): void {
  const body = (
    <>
      <div tabindex={-1} autofocus>
        {facts({
          [t('State')]: stateName(state),
          [t('Requested')]: dateTime(requested),
          [t('Finished')]: dateTime(finished),
        })}
      </div>
      {gone.length > 0 && <Section title={t('Erased data')}>{paragraphs(serverLines(gone))}</Section>}
      <Section title={t('Data that stays')}>
        <ul class="items">
          {stays.map(({ what, why, until }) => (
            <Item
              title={english(capital(what))}
              detail={
                until
                  ? rich(t('Until {day}: {reason}'), { day: day(until), reason: english(why) })
                  : serverSentence(why)
              }
            />
          ))}
        </ul>
      </Section>
    </>
  );
  ask({ title: t('Erasure of {address}', { address }), body });
}

function Erasures({ at }: OfTenant) {
  const erasures = useList<'account_erasures'>(`${at}/account-erasures`, { every: 10_000 });

  const erase = (
    <Action
      scope="accounts:write"
      kind="danger"
      label={t('Erase account')}
      title={t('Erase an account')}
      fields={[ACCOUNT, REASON]}
      text={t(
        'All its data is deleted. This cannot be undone. Under a legal hold it is suspended, and erased when the hold is released.',
      )}
      run={({ account, reason }) => change('POST', at + path`/accounts/${account}/erase`, { reason })}
    />
  );
  return (
    <Section title={t('Erasures')} action={erase}>
      {items(erasures, t('No account has been erased.'), (row) => (
        <Item
          title={row.address}
          detail={t('{count, plural, one {# message} other {# messages}}, requested {day}', {
            count: row.messages,
            day: day(row.requested),
          })}
        >
          {row.state !== 'erased' && badge(stateName(row.state), 'warning')}
          <button onClick={() => showReceipt(row)}>{t('Receipt')}</button>
        </Item>
      ))}
    </Section>
  );
}

function Folders({ at, policy }: WithPolicy) {
  const addressOf = (folder: string): string => at + path`/retention/folders/${folder}`;

  const set = (
    <Edit
      label={t('Set retention')}
      title={t('Set the retention of a folder')}
      text={t(
        'Messages that have been in it or its subfolders for longer are deleted from all accounts. This cannot be undone.',
      )}
      fields={[
        { name: 'folder', label: t('Folder'), hint: t('Its name, or * for all others, also the inbox.') },
        { ...KEEP, hint: t('Such as 30d for 30 days; 0s is for ever.') },
      ]}
      run={({ folder, keep }) => change('PUT', addressOf(folder), { keep })}
    />
  );
  return (
    <Section title={t('Retention')} action={set}>
      {items(
        { data: policy.folders },
        t('Only the server’s settings for Junk and Trash apply.'),
        ({ folder, keep }) => (
          <Item
            key={folder}
            title={folder === '*' ? t('All other folders') : folder}
            detail={keep === '0s' ? t('For ever') : period(keep)}
          >
            <Edit
              kind="danger"
              label={t('Remove')}
              title={t('Remove the retention of {name}?', { name: folder })}
              text={t('If a shorter one applies then, older messages are deleted.')}
              run={(values) => change('DELETE', addressOf(folder), values)}
            />
          </Item>
        ),
      )}
    </Section>
  );
}

function archivingOf({ archiving, archive }: WithPolicy['policy']): string {
  if (!archive) return archiving ? t('On') : t('Off');
  return archiving
    ? t('On; mail stays for {period}', { period: period(archive) })
    : t('Off; mail stays for {period}', { period: period(archive) });
}

const Archives = ({ at, policy }: WithPolicy) => (
  <Section title={t('Archive|of a tenant')}>
    <ul class="items">
      <Item title={t('Internal archive')} detail={archivingOf(policy)}>
        <Edit
          label={t('Keep mail')}
          title={t('Keep all mail in the archive')}
          text={t('The time applies to what is in the archive already, too.')}
          fields={[{ ...KEEP, value: policy.archive }]}
          run={(values) => change('PUT', `${at}/retention/archive`, values)}
        />
        {policy.archiving && <Edit label={t('Stop')} run={() => change('DELETE', `${at}/retention/archive`)} />}
      </Item>
      <Item title={t('External archive')} detail={policy.copy_to ?? t('Off')}>
        <Edit
          label={t('Send copies')}
          title={t('Send copies of all mail')}
          run={(values) => change('PUT', `${at}/retention/copies`, values)}
          fields={[
            {
              name: 'to',
              label: t('Address'),
              value: policy.copy_to,
              isOptional: true,
              hint: t('Without one, no copies are sent.'),
            },
          ]}
        />
      </Item>
    </ul>
  </Section>
);

function Holds({ at }: OfTenant) {
  const holds = useList<'hold_list'>(`${at}/holds`);

  const add = (
    <Edit
      label={t('Add hold')}
      title={t('Add a legal hold')}
      text={t('Nothing expires or is erased until it is released.')}
      run={(values) => change('POST', `${at}/holds`, values)}
      fields={[
        { name: 'name', label: t('Case') },
        { ...ACCOUNT, isOptional: true, hint: t('Without one, the whole tenant.') },
      ]}
    />
  );
  return (
    <Section title={t('Legal holds')} action={add}>
      {items(holds, t('Nothing is held.'), ({ name, account, since }) => (
        <Item
          title={name}
          detail={
            account
              ? t('{account}, since {day}', { account, day: day(since) })
              : t('The whole tenant, since {day}', { day: day(since) })
          }
        >
          <Edit
            kind="danger"
            label={t('Release|a legal hold')}
            title={t('Release all holds of {name}?', { name })}
            text={t('What has expired meanwhile is deleted, and waiting erasures continue.')}
            run={(values) => change('DELETE', at + path`/holds/${name}`, values)}
          />
        </Item>
      ))}
    </Section>
  );
}

function TenantChoice({ tenant, choose }: { tenant: string; choose: (tenant: string) => void }) {
  const tenants = useList<'tenant_list'>('/tenants').data ?? [];
  if (tenants.length < 2) return null;

  return (
    <select aria-label={t('Tenant')} value={tenant} onChange={(event) => choose(event.currentTarget.value)}>
      {tenants.map((row) => (
        <option value={row.tenant}>{row.tenant}</option>
      ))}
    </select>
  );
}

export default function Retention() {
  const [tenant, choose] = useState('default');
  const at = isOperator() ? path`/tenants/${tenant}` : '';
  const retention = useData<'retention_show'>(`${at}/retention`);

  return (
    <Page
      title={t('Personal data')}
      line="retention show"
      summary={t('Exports, erasures, retention and archives of the tenant {tenant}.', {
        tenant: isOperator() ? tenant : (user.tenant ?? ''),
      })}
      tools={isOperator() && <TenantChoice tenant={tenant} choose={choose} />}
    >
      <div class="content">
        {can('archive:read') && <ArchiveSearch />}
        <div class="columns">
          <div>
            <Exports at={at} />
            <Erasures at={at} />
          </div>
          <div>
            {loaded(retention, (policy) => (
              <>
                <Folders at={at} policy={policy} />
                <Archives at={at} policy={policy} />
              </>
            ))}
            <Holds at={at} />
          </div>
        </div>
      </div>
    </Page>
  );
}
