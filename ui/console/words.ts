// The words for codes of the server. A code that only a newer node knows is shown as it is.
import { capital } from '../shared/format';
import { t } from '../shared/language';

type Words = Partial<Record<string, string>>;

const STATES: Words = {
  // Mail
  queued: t('Queued'),
  due: t('Due|for delivery'),
  waiting: t('Waiting'),
  deferred: t('Deferred'),
  paused: t('Paused'),
  held: t('Held'),
  delivered: t('Delivered'),
  bounced: t('Bounced'),
  removed: t('Removed'),

  // Alerts, traces and secrets
  pending: t('Pending'),
  firing: t('Firing'),
  silenced: t('Silenced'),
  recovering: t('Recovering'),
  resolved: t('Resolved'),
  ok: t('OK'),
  failing: t('Failing'),
  stale: t('Stale'),
  missing: t('Missing'),

  // Certificates and DNS records
  valid: t('Valid'),
  'self-signed': t('Self-signed'),
  expiring: t('Expiring'),
  expired: t('Expired'),
  'not yet valid': t('Not yet valid'),
  'not in DNS': t('Not in DNS'),
  works: t('Works'),
  fails: t('Fails'),
  'not checked': t('Not checked'),

  // Tenants, erasures and the audit log
  active: t('Active'),
  restricted: t('Restricted'),
  suspended: t('Suspended'),
  deleted: t('Deleted'),
  erasing: t('Erasing'),
  erased: t('Erased'),
  begun: t('Begun'),
  done: t('Done'),
  failed: t('Failed'),
  unknown: t('Unknown'),

  // Edges and encryption
  invited: t('Invited'),
  connected: t('Connected'),
  disconnected: t('Disconnected'),
  on: t('On'),
  off: t('Off'),
  locked: t('Locked'),

  // Actors and their crashes
  up: t('Running'),
  idle: t('Idle'),
  starting: t('Starting'),
  draining: t('Draining'),
  passivating: t('Going idle'),
  parked: t('Parked'),
  closed: t('Closed'),
  panic: t('Panic'),
  'failed start': t('Failed start'),
  killed: t('Killed'),

  // Nodes and shards
  leader: t('Leader'),
  follower: t('Follower'),
  learner: t('Learner'),
  ready: t('Ready'),
  running: t('Running'),
  stopping: t('Stopping'),
  leaving: t('Leaving'),
  unreachable: t('Unreachable'),
  unavailable: t('Unavailable'),
  silent: t('Silent'),
  'no leader': t('No leader'),
  'no owner': t('No node'),
  'no standby': t('No standby'),
  'refuses changes': t('Refuses changes'),
  'catching up': t('Catching up'),
  'clock wrong': t('Clock wrong'),
  'disk low': t('Disk nearly full'),
  'disk full': t('Disk full'),
};

/** The routine checks of Today, by the name that the server gives them. */
const CHECKS: Words = {
  Adoption: t('Adoption'),
  Alerts: t('Alerts'),
  Backup: t('Backup'),
  'Block lists': t('Block lists'),
  Certificates: t('Certificates'),
  Cluster: t('Cluster'),
  'Connected accounts': t('Connected accounts'),
  Disk: t('Disk'),
  Edges: t('Edges'),
  Heartbeat: t('Heartbeat'),
  Mailboxes: t('Mailboxes'),
  Memory: t('Memory'),
  'Object storage': t('Object storage'),
  Passwords: t('Passwords'),
  Placeholders: t('Placeholders'),
  Queue: t('Queue'),
  Reports: t('Reports'),
  'RSA certificate': t('RSA certificate'),
  'Synchronous standby': t('Synchronous standby'),
  Tenants: t('Tenants'),
};

/** The ways into an account, or out for its mail. */
const OPENINGS: Words = {
  'always Bcc': t('Always Bcc'),
  'app password': t('App password'),
  'blocked masks': t('Blocked masked addresses'),
  'changes as an administrator': t('Changes as an administrator'),
  'client certificate': t('Client certificate'),
  'connected account': t('Connected account'),
  'deletion at a provider': t('Deletion at a provider'),
  device: t('Device'),
  exemption: t('Exemption'),
  forwarding: t('Forwarding'),
  invitation: t('Invitation'),
  'invitation of another account': t('Invitation of another account'),
  'masked addresses': t('Masked addresses'),
  'OpenPGP key': t('OpenPGP key'),
  passkey: t('Passkey'),
  profile: t('Profile'),
  'public link': t('Public link'),
  'public links': t('Public links'),
  'public links of others': t('Public links of others'),
  push: t('Notifications'),
  'queued mail': t('Queued mail'),
  'recovery address': t('Recovery address'),
  'recovery address of another account': t('Recovery address of another account'),
  'rights that it has granted': t('Granted rights'),
  rules: t('Rules'),
  'scheduled mail': t('Scheduled mail'),
  script: t('Script'),
  'search rules': t('Search rules'),
  'second factor': t('Second factor'),
  'sender rules': t('Sender rules'),
  'sending through a provider': t('Sending through a provider'),
  session: t('Session'),
  'shared calendar, contacts or files': t('Shared calendar, contacts or files'),
  'shared mail': t('Shared mail'),
  signature: t('Signature'),
  'single sign-on': t('Single sign-on'),
  'subscribed calendar': t('Subscribed calendar'),
  token: t('Token'),
  'vacation reply': t('Vacation reply'),
};

export const stateName = (code: string): string => STATES[code] ?? capital(code);

export const checkName = (name: string): string => CHECKS[name] ?? name;

export const openingName = (kind: string): string => OPENINGS[kind] ?? capital(kind);
