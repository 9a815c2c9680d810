// The pages of the console, in the order of the sidebar. Each is loaded when it is opened.
import type { IconName } from '../shared/icons';
import { t } from '../shared/language';
import { lazy, type LazyComponent } from '../shared/lazy';
import type { can } from '../shared/session';
// Comes with the first script: nearly every visit begins with it.
import Today from './today';

export interface PageEntry {
  /** The first segment of its path. */
  id: string;
  name: string;
  group: string;
  icon: IconName;
  needs: Parameters<typeof can>;
  /** What the palette finds it by, besides its name. */
  topics?: string;
  view: LazyComponent<object>;
}

// prettier-ignore
export const PAGES: PageEntry[] = [
  { group: '', id: 'today', name: t('Today'), icon: 'today', needs: ['trails:read', 'tenant'],
    view: lazy(() => Promise.resolve({ default: Today })) },
  { group: '', id: 'messages', name: t('Messages'), icon: 'find', needs: ['trails:read', 'domain'],
    view: lazy(() => import('./messages')), topics: t('Find lost mail, and see its trail') },
  { group: '', id: 'refusals', name: t('Refusals'), icon: 'junk', needs: ['trails:read', 'domain'],
    view: lazy(() => import('./refusals')), topics: t('Refused and rejected mail') },
  { group: '', id: 'queue', name: t('Queue'), icon: 'queue', needs: ['queue:read', 'tenant'],
    view: lazy(() => import('./queue')), topics: t('Waiting and held mail, and the quarantine') },

  { group: t('Directory|of people'), id: 'accounts', name: t('Accounts'), icon: 'people', needs: ['accounts:read', 'domain'],
    view: lazy(() => import('./accounts')), topics: t('Invite people, import and export CSV, handle leavers') },
  { group: t('Directory|of people'), id: 'groups', name: t('Groups'), icon: 'people', needs: ['accounts:read', 'domain'],
    view: lazy(() => import('./groups')), topics: t('Shared mailboxes and calendars') },
  { group: t('Directory|of people'), id: 'aliases', name: t('Aliases'), icon: 'forward', needs: ['accounts:read', 'domain'],
    view: lazy(() => import('./aliases')) },
  { group: t('Directory|of people'), id: 'lists', name: t('Lists'), icon: 'bullets', needs: ['accounts:read', 'domain'],
    view: lazy(() => import('./lists')), topics: t('Mailing lists') },
  { group: t('Directory|of people'), id: 'domains', name: t('Domains'), icon: 'domain', needs: ['domains:read', 'domain'],
    view: lazy(() => import('./domains')), topics: 'DNS, DKIM, DMARC and branding' },
  { group: t('Directory|of people'), id: 'organisation', name: t('Organisation'), icon: 'funnel', needs: ['accounts:write', 'tenant'],
    view: lazy(() => import('./organisation')), topics: t('Required second factor, staying logged in, signature, blocked senders and recipients, public folders, Sieve and LDAP') },
  { group: t('Directory|of people'), id: 'tenants', name: t('Tenants'), icon: 'tenant', needs: ['tenants:read', 'tenant'],
    view: lazy(() => import('./tenants')) },

  { group: t('Server'), id: 'alerts', name: t('Alerts'), icon: 'alert', needs: ['server:read', 'server'],
    view: lazy(() => import('./alerts')) },
  { group: t('Server'), id: 'connections', name: t('Connections'), icon: 'link', needs: ['server:read', 'server'],
    view: lazy(() => import('./connections')), topics: t('Who is connected, and bans') },
  { group: t('Server'), id: 'supervision', name: t('Supervision'), icon: 'tree', needs: ['server:read', 'server'],
    view: lazy(() => import('./supervision')), topics: t('Actors and crashes') },
  { group: t('Server'), id: 'store', name: t('Store'), icon: 'store', needs: ['server:read', 'server'],
    view: lazy(() => import('./store')), topics: t('Backups, restoring, disk space, encryption and the cluster') },
  { group: t('Server'), id: 'certificates', name: t('Certificates'), icon: 'shield', needs: ['server:read', 'server'],
    view: lazy(() => import('./certificates')) },
  { group: t('Server'), id: 'edges', name: t('Edges'), icon: 'domain', needs: ['server:read', 'server'],
    view: lazy(() => import('./edges')), topics: t('Rented servers that lend their address to a server at home') },
  { group: t('Server'), id: 'secrets', name: t('Secrets'), icon: 'key', needs: ['server:read', 'server'],
    view: lazy(() => import('./secrets')) },
  { group: t('Server'), id: 'configuration', name: t('Settings'), icon: 'settings', needs: ['server:read', 'server'],
    view: lazy(() => import('./configuration')), topics: t('Configuration: message size, spam, greylisting, limits, reload') },

  { group: t('Access'), id: 'webhooks', name: t('Webhooks'), icon: 'hook', needs: ['webhooks:read', 'tenant'],
    view: lazy(() => import('./webhooks')) },
  { group: t('Access'), id: 'audit', name: t('Audit'), icon: 'audit', needs: ['audit:read', 'tenant'],
    view: lazy(() => import('./audit')), topics: t('Who changed what, with undo') },
  { group: t('Access'), id: 'retention', name: t('Personal data'), icon: 'archive', needs: ['audit:read', 'tenant'],
    view: lazy(() => import('./retention')), topics: t('Exports, erasures, retention, holds and the archive') },
  { group: t('Access'), id: 'security', name: t('Security'), icon: 'lock', needs: [],
    view: lazy(() => import('./security')), topics: t('Your password, passkeys and sessions') },
  { group: t('Access'), id: 'tokens', name: t('Tokens'), icon: 'key', needs: ['tokens:read'],
    view: lazy(() => import('./tokens')) },
];
