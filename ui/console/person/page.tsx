// One page with everything about a person.
import { useLayoutEffect } from 'preact/hooks';
import { AppPasswords, MailAccess } from '../../account/credentials';
import { DeviceList } from '../../account/devices';
import { Masks } from '../../account/masks';
import { History } from '../../account/security';
import { Sessions } from '../../account/sessions';
import { Action, change } from '../../shared/action';
import { withQuery } from '../../shared/api';
import type { Field, Texts } from '../../shared/form';
import { dateTime, day, quoted, size } from '../../shared/format';
import { t } from '../../shared/language';
import { useData, useWholeList } from '../../shared/live';
import { facts, Item, loaded, meter, Notice, Section } from '../../shared/parts';
import { select } from '../../shared/route';
import { can } from '../../shared/session';
import { sizeLimit } from '../../shared/size-limit';
import { addressField } from '../list';
import { Page } from '../page';
import { ROLES } from '../roles';
import { type Account, pathOf } from './account';
import { Aliases, Groups, Identities, Lists, Shares } from './addresses';
import { Chores } from './chores';
import { Login, stateOf } from './login';
import { Recovery } from './recovery';
import { NewMail, SpamFilter } from './mail';
import { ConnectedAccounts } from './connected';
import { OnTheirBehalf } from './on-behalf';
import { Profile } from './profile';
import { LoginNames, Restrictions } from './restrictions';

export const ADDRESS = addressField('alice@example.org');
export const NAME: Field = { name: 'name', label: t('Full name'), isOptional: true };

const LIMITS: Field[] = [
  { name: 'size', label: t('Storage'), isOptional: true, hint: t('Such as 5 GB, or “none” for no limit.') },
  { name: 'messages', label: t('Messages'), isOptional: true, hint: t('A number, or “none” for no limit.') },
];
const RENAME: Field[] = [
  { ...ADDRESS, name: 'new_address', label: t('New address') },
  { name: 'keep_alias', label: t('Keep the old address as an alias'), type: 'checkbox', value: true },
];
const BOOKINGS = { none: t('No'), room: t('As a room'), resource: t('As a resource, such as a car') };

function Overview(account: Account) {
  const { address, name } = account;
  const at = pathOf(address);

  async function rename(values: Texts): Promise<void> {
    await change('POST', `${at}/rename`, values);
    select(values.new_address);
  }

  return (
    <Section title={t('Account')}>
      {facts({
        [t('Name')]: name,
        [t('State')]: stateOf(account),
        [t('Storage')]: meter(account.size, account.limit_size, size, sizeLimit),
        [t('Messages')]: meter(account.messages, account.limit_messages),
        [t('Managed by')]: account.directory,
        [t('Tenant')]: account.tenant !== 'default' && account.tenant,
        [t('Created')]: day(account.created),
        [t('Mail')]: can('trails:read') && (
          <a href={withQuery('/messages', { q: address })}>{t('Recent deliveries')}</a>
        ),
      })}
      <div class="buttons">
        <Action
          scope="accounts:write"
          label={t('Set limits')}
          title={t('Limits of {address}', { address })}
          text={t('Empty fields stay as they are.')}
          fields={LIMITS}
          run={(values) => change('PATCH', at, values)}
        />
        <Action
          scope="accounts:write"
          label={t('Set name')}
          title={t('Full name of {address}', { address })}
          fields={[{ ...NAME, value: name }]}
          run={(values) => change('PUT', `${at}/name`, values)}
        />
        <Action
          scope="accounts:write"
          label={t('Change address')}
          title={t('Change the address {address}', { address })}
          text={t('It keeps its mail, and logs in with the new address.')}
          fields={RENAME}
          run={rename}
        />

        {account.directory && (
          <Action
            scope="accounts:write"
            level="tenant"
            label={t('Make local')}
            title={t('Make {address} a local account?', { address })}
            text={t(
              'Its directory no longer manages it. An entry with its address takes it over at the next synchronisation.',
            )}
            run={(values) => change('POST', `${at}/release`, values)}
          />
        )}
      </div>
      <details class="entry">
        <summary>{t('Storage by folder')}</summary>
        <ul class="items">
          {account.mailboxes
            .toSorted((a, b) => b.size - a.size)
            .map((folder) => (
              <Item key={folder.id} title={folder.mailbox}>
                <span class="muted">
                  {t('{count, plural, one {# message} other {# messages}}', { count: folder.messages })} ·{' '}
                  {size(folder.size)}
                </span>
              </Item>
            ))}
        </ul>
      </details>
    </Section>
  );
}

function Booking({ address }: { address: string }) {
  const resources = useWholeList<'resource_list'>('/resources');
  const kind = resources.data?.find((row) => row.address === address)?.kind ?? 'none';

  const edit = resources.data && (
    <Action
      scope="accounts:write"
      kind="bare"
      label={t('Change booking')}
      title={t('Booking of {address}', { address })}
      run={(values) => change('PUT', `${pathOf(address)}/resource`, values)}
      text={t('A room or a resource accepts invitations from its tenant when it is free, and declines them otherwise.')}
      fields={[{ name: 'kind', label: t('Can be booked'), options: Object.entries(BOOKINGS), value: kind }]}
    />
  );
  return (
    <Section title={t('Booking')} action={edit}>
      {loaded(resources, () => facts({ [t('Can be booked')]: BOOKINGS[kind] }))}
    </Section>
  );
}

function Sections(account: Account) {
  const { address, suspended } = account;
  return (
    <>
      {suspended && (
        <Notice level="warning">
          {account.incoming_mail === 'refused'
            ? t('Suspended since {time}. New mail is refused.', { time: dateTime(suspended) })
            : t('Suspended since {time}. New mail is accepted.', { time: dateTime(suspended) })}
        </Notice>
      )}
      <div class="columns">
        <div>
          <Overview {...account} />
        </div>
        <div>
          <Login {...account} />
          <Recovery address={account.address} />
        </div>
      </div>
      {can('passwords:write') && <Chores {...account} />}
      <div class="columns">
        <div>
          <NewMail {...account} />
          <Profile {...account} />
          <Aliases {...account} />
          <Masks address={address} scope="accounts:write" isTurnedOff={account.turned_off.includes('masks')} />
          <Groups {...account} />
          <Lists {...account} />
          <Identities {...account} />
          <LoginNames {...account} />
          <Restrictions {...account} />
          {can('passwords:write') && <Shares {...account} />}
          <SpamFilter {...account} />
          <Booking address={address} />
        </div>
        <div>
          <Section title={t('Devices')}>
            <DeviceList address={address} />
          </Section>
          <AppPasswords address={address} scope="accounts:write" />
          <Sessions roles={ROLES} account={address} />
          <MailAccess address={address} />
          {can('accounts:write') && (
            <ConnectedAccounts key={address} address={address} turnedOff={account.turned_off} />
          )}
          {can('accounts:write') && <OnTheirBehalf {...account} />}
          <History address={address} />
        </div>
      </div>
    </>
  );
}

export function Person({ address }: { address: string }) {
  const account = useData<'account_show'>(pathOf(address), { on: ['mailbox', 'message.delivered'] });
  const name = account.data?.name;

  // The page takes the place of the list, so the element with the focus disappears both ways.
  useLayoutEffect(() => {
    focusHeading();
    return () => queueMicrotask(focusHeading);
  }, []);

  return (
    <Page
      kind="person"
      title={name ?? address}
      summary={name && address}
      tools={<button onClick={() => select(null)}>{t('All accounts')}</button>}
      line={`account show ${quoted(address)}`}
    >
      <div class="content">
        {loaded(account, (data) => (
          <Sections {...data} />
        ))}
      </div>
    </Page>
  );
}

function focusHeading(): void {
  if (document.activeElement === document.body) document.getElementById('content')?.focus();
}
