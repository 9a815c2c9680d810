// The pages of the console, in the order of the sidebar. Each is loaded when it is opened.
import type { IconName } from '../shared/icons';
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
  { group: '', id: 'today', name: 'Today', icon: 'today', needs: ['trails:read', 'tenant'],
    view: lazy(() => Promise.resolve({ default: Today })) },
  { group: '', id: 'messages', name: 'Messages', icon: 'find', needs: ['trails:read', 'domain'],
    view: lazy(() => import('./messages')), topics: 'Find lost mail, and see its trail' },
  { group: '', id: 'refusals', name: 'Refusals', icon: 'junk', needs: ['trails:read', 'domain'],
    view: lazy(() => import('./refusals')), topics: 'Refused and rejected mail' },
  { group: '', id: 'queue', name: 'Queue', icon: 'queue', needs: ['queue:read', 'tenant'],
    view: lazy(() => import('./queue')), topics: 'Waiting and held mail, and the quarantine' },

  { group: 'Directory', id: 'accounts', name: 'Accounts', icon: 'people', needs: ['accounts:read', 'domain'],
    view: lazy(() => import('./accounts')), topics: 'Invite people, import and export CSV, handle leavers' },
  { group: 'Directory', id: 'groups', name: 'Groups', icon: 'people', needs: ['accounts:read', 'domain'],
    view: lazy(() => import('./groups')), topics: 'Shared mailboxes and calendars' },
  { group: 'Directory', id: 'aliases', name: 'Aliases', icon: 'forward', needs: ['accounts:read', 'domain'],
    view: lazy(() => import('./aliases')) },
  { group: 'Directory', id: 'lists', name: 'Lists', icon: 'bullets', needs: ['accounts:read', 'domain'],
    view: lazy(() => import('./lists')), topics: 'Mailing lists' },
  { group: 'Directory', id: 'domains', name: 'Domains', icon: 'domain', needs: ['domains:read', 'domain'],
    view: lazy(() => import('./domains')), topics: 'DNS, DKIM, DMARC and branding' },
  { group: 'Directory', id: 'organisation', name: 'Organisation', icon: 'funnel', needs: ['accounts:write', 'tenant'],
    view: lazy(() => import('./organisation')), topics: 'Required second factor, staying logged in, signature, blocked senders and recipients, public folders, Sieve and LDAP' },
  { group: 'Directory', id: 'tenants', name: 'Tenants', icon: 'tenant', needs: ['tenants:read', 'tenant'],
    view: lazy(() => import('./tenants')) },

  { group: 'Server', id: 'alerts', name: 'Alerts', icon: 'alert', needs: ['server:read', 'server'],
    view: lazy(() => import('./alerts')) },
  { group: 'Server', id: 'connections', name: 'Connections', icon: 'link', needs: ['server:read', 'server'],
    view: lazy(() => import('./connections')), topics: 'Who is connected, and bans' },
  { group: 'Server', id: 'supervision', name: 'Supervision', icon: 'tree', needs: ['server:read', 'server'],
    view: lazy(() => import('./supervision')), topics: 'Actors and crashes' },
  { group: 'Server', id: 'store', name: 'Store', icon: 'store', needs: ['server:read', 'server'],
    view: lazy(() => import('./store')), topics: 'Backups, restoring, disk space, encryption and the cluster' },
  { group: 'Server', id: 'certificates', name: 'Certificates', icon: 'shield', needs: ['server:read', 'server'],
    view: lazy(() => import('./certificates')) },
  { group: 'Server', id: 'edges', name: 'Edges', icon: 'domain', needs: ['server:read', 'server'],
    view: lazy(() => import('./edges')), topics: 'Rented servers that lend their address to a server at home' },
  { group: 'Server', id: 'secrets', name: 'Secrets', icon: 'key', needs: ['server:read', 'server'],
    view: lazy(() => import('./secrets')) },
  { group: 'Server', id: 'configuration', name: 'Settings', icon: 'settings', needs: ['server:read', 'server'],
    view: lazy(() => import('./configuration')), topics: 'Configuration: message size, spam, greylisting, limits, reload' },

  { group: 'Access', id: 'webhooks', name: 'Webhooks', icon: 'hook', needs: ['webhooks:read', 'tenant'],
    view: lazy(() => import('./webhooks')) },
  { group: 'Access', id: 'audit', name: 'Audit', icon: 'audit', needs: ['audit:read', 'tenant'],
    view: lazy(() => import('./audit')), topics: 'Who changed what, with undo' },
  { group: 'Access', id: 'retention', name: 'Personal data', icon: 'archive', needs: ['audit:read', 'tenant'],
    view: lazy(() => import('./retention')), topics: 'Exports, erasures, retention, holds and the archive' },
  { group: 'Access', id: 'security', name: 'Security', icon: 'lock', needs: [],
    view: lazy(() => import('./security')), topics: 'Your password, passkeys and sessions' },
  { group: 'Access', id: 'tokens', name: 'Tokens', icon: 'key', needs: ['tokens:read'],
    view: lazy(() => import('./tokens')) },
];
