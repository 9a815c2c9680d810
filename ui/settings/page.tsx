// The settings, in sections.
import type { FunctionComponent } from 'preact';
import { MailAccess } from '../account/credentials';
import { DeletedMail, Exports, Forwarding, Quarantine, Senders } from '../account/mail';
import { Programs } from '../account/programs';
import { History, LogIn } from '../account/security';
import { Sessions } from '../account/sessions';
import { AccountsButton } from '../app/accounts';
import { logOut } from '../app/log-out';
import { classes } from '../shared/classes';
import { Icon, type IconName } from '../shared/icons';
import { t } from '../shared/language';
import { isPhone } from '../shared/route';
import { ofUser, user } from '../shared/session';
import { attempt } from '../shared/toast';
import { CategorySettings } from './categories';
import { ConnectedAccounts } from './connected';
import { Devices } from './devices';
import { General } from './general';
import { Identities } from './identities';
import { Import } from './import';
import { LabelSettings, SavedSearches } from './labels';
import { MaskSettings } from './masks';
import { OpenPgpKeys } from './openpgp';
import { Rules } from './rules';
import { Scripts } from './scripts';
import { Sharing } from './sharing';
import { Start } from './start';
import { Vacation } from './vacation';

/** The id is the second segment of the path. */
const SECTIONS: { id: string; name: string; icon: IconName; View: FunctionComponent }[] = [
  { id: 'start', name: t('Get started'), icon: 'done', View: Start },
  { id: 'general', name: t('General'), icon: 'settings', View: General },
  {
    id: 'mail',
    name: t('Mail'),
    icon: 'unread',
    View: () => (
      <>
        <Identities />
        <Vacation />
        <CategorySettings />
        <LabelSettings />
        <SavedSearches />
        <Sharing />
      </>
    ),
  },
  { id: 'masks', name: t('Masked addresses'), icon: 'shield', View: MaskSettings },
  { id: 'connected', name: t('Connected accounts'), icon: 'link', View: ConnectedAccounts },
  {
    id: 'rules',
    name: t('Rules'),
    icon: 'funnel',
    View: () => (
      <>
        <Rules />
        <Forwarding />
        <Scripts />
      </>
    ),
  },
  {
    id: 'junk',
    name: t('Junk'),
    icon: 'junk',
    View: () => (
      <>
        <Quarantine />
        <Senders at={ofUser('/senders')} />
      </>
    ),
  },
  {
    id: 'security',
    name: t('Security'),
    icon: 'lock',
    View: () => (
      <>
        <LogIn />
        <Programs />
        <Sessions />
        <History />
        <MailAccess address={user.address ?? ''} />
        <OpenPgpKeys address={user.address ?? ''} />
      </>
    ),
  },
  { id: 'devices', name: t('Devices'), icon: 'phone', View: Devices },
  {
    id: 'data',
    name: t('Import and export'),
    icon: 'download',
    View: () => (
      <>
        <Import />
        <Exports />
        <DeletedMail />
      </>
    ),
  },
];

const sectionOf = (wanted: string) => SECTIONS.find(({ id }) => id === wanted);

/** A phone shows either the list of the sections or the chosen one. A wider screen shows both, and begins with General. */
export default function Settings() {
  const chosen = sectionOf(location.pathname.split('/')[2]);
  const current = chosen ?? (isPhone() ? undefined : sectionOf('general'));

  return (
    <main class={classes('view settings', current && 'in-section')}>
      {current && (
        <div class="section-bar">
          <a class="button bare icon" href="/settings" aria-label={t('Settings')}>
            <Icon name="back" />
          </a>
          <h1>{current.name}</h1>
        </div>
      )}
      <header>
        <div>
          <h1>{t('Settings')}</h1>
          <p class="secondary truncate">{user.address}</p>
        </div>
        <AccountsButton />
        <button onClick={() => attempt(logOut)}>{t('Log out')}</button>
      </header>
      <div class="split">
        <nav class="side" aria-label={t('Settings')}>
          {SECTIONS.map(({ id, name, icon }) => (
            <a href={`/settings/${id}`} aria-current={id === current?.id ? 'page' : undefined}>
              <Icon name={icon} />
              {name}
              <Icon name="open" />
            </a>
          ))}
        </nav>
        {current && (
          <div key={current.id} class="sections">
            <current.View />
          </div>
        )}
      </div>
    </main>
  );
}
