// What the Supervision page knows about actors: their purpose, and their place in the tree.
import type { Row } from '../shared/api';
import { capital } from '../shared/format';
import { t } from '../shared/language';

export type Actor = Row<'tree'>;

export interface Branch extends Actor {
  /** Its place among all actors, also those that are not shown. */
  index: number;
  parent?: Branch;
  level: number;
  /** With which the paths below it begin. */
  prefix: string;
  name: string;
  isFolded: boolean;
  isHidden: boolean;
  isMatch: boolean;
  /** Whether an actor below it matches. */
  hasChildren: boolean;
}

const STUCK_MS = 5000;

const CHILDREN = t('All actors below it end with it, and so do their connections.');
const SESSION = t('The connection stays open. The command that is running may fail.');

/** By class: the purpose, and what a restart loses besides the messages in the actor's mailbox. */
const CLASSES: Partial<Record<string, [purpose: string, loss?: string]>> = {
  acceptor: [t('Accepts connections'), t('New clients wait a moment; open connections continue.')],
  acme: [t('Orders and renews certificates')],
  dns_publisher: [t('Keeps DNS records right, and replaces DKIM keys')],
  authenticator: [t('Verifies passwords'), t('Failed logins are forgotten.')],
  clock_keeper: [t('Notices jumps of the clock')],
  connection_pool: [t('Connections to other servers')],
  directory: [t('Index of domains and accounts'), t('The index is read again from the store.')],
  dynamic_supervisor: [t('Started on demand'), CHILDREN],
  edge: [t('Keeps the link to this edge'), t('All connections through the edge are closed.')],
  edge_keeper: [t('Starts the actors of edges')],
  event_hub: [t('Passes events to streams')],
  imap_session: [t('IMAP session'), SESSION],
  indexer: [t('Writes the search index')],
  limits: [t('Rate limits and bans'), t('At most a minute of counting is lost.')],
  local_delivery: [t('Delivers to mailboxes'), t('Its message is delivered again, but not twice.')],
  local_queue: [t('Schedules local deliveries'), t('It reads from the store what is due.')],
  mailbox: [t('Lock and listing'), t('The lock of a POP3 session is lost.')],
  memory_guard: [t('Admits as many connections as the memory has room for')],
  otlp_exporter: [t('Sends traces'), t('The spans of the last seconds are sent again.')],
  pop3_session: [t('POP3 session'), SESSION],
  managesieve_session: [t('ManageSieve session'), SESSION],
  readiness: [t('Tests whether the store commits')],
  reminders: [t('Sends the reminders of events'), t('A push message that is being sent is sent again.')],
  calendar_feeds: [t('Refreshes subscribed calendars')],
  fetcher: [t('Starts the actors of connected accounts'), t('All of them log in at their providers again.')],
  fetch_source: [t('Fetches the mail of a connected account'), t('It logs in again; no message arrives twice.')],
  reloader: [t('Reloads the configuration')],
  remote_queue: [t('Sends to this domain'), t('A message that is being sent is sent again, and may arrive twice.')],
  sampler: [t('Samples gauges')],
  scheduler: [t('Finds domains with due mail'), t('It reads from the store what is due.')],
  secrets: [
    t('Reads the secrets of the configuration'),
    t('The values stay; the server logs in to secret managers again.'),
  ],
  shell: [t('Socket for administrators')],
  smtp_session: [t('SMTP session'), SESSION],
  statsd_sender: [t('Sends metrics to StatsD')],
  store_feed: [t('Notifies actors of changes')],
  store_finisher: [t('Ends interrupted copies and moves')],
  store_maintenance: [t('Checks and backups'), t('A job that is running ends.')],
  store_sweeper: [t('Removes expired data')],
  supervisor: [t('Supervisor'), CHILDREN],
  tenant_keeper: [t('Usage, notices and erasure')],
  dmarc_reporter: [t('Sends DMARC reports')],
  tls_reporter: [t('Sends TLS reports')],
  cluster_acceptor: [t('Accepts connections')],
  edge_acceptor: [t('Accepts connections')],
  cluster_gateway: [t('Connections to other nodes')],
  cluster_keeper: [t('Renews the node’s certificate, and cleans up')],
  shard_keeper: [t('Renews the node’s certificate, and cleans up')],
  cluster_monitor: [t('Reports the state of this node')],
  shard_monitor: [t('Reports the state of this node')],
  cluster_peer: [t('Watches another node')],
  cluster_settings: [t('Applies the settings of the cluster')],
  dav_push: [t('Sends push messages')],
  jmap_push: [t('Sends push messages')],
  edge_link: [t('Keeps the link to the server at home')],
  event_stream: [t('Sends events to a client')],
  jmap_websocket: [t('Web connection')],
  web_connection: [t('Web connection')],
  outbox_timer: [t('Sends scheduled mail, and ends snoozes')],
  refusals: [t('Records refusals')],
  renamed_meetings: [t('Updates the meetings of renamed accounts')],
  replica_check: [t('Compares the store with other nodes')],
  route_watcher: [t('Retries mail whose route has changed')],
  routine_checks: [t('Routine checks')],
  scanner: [t('Passes mail to a scanner')],
  sendmail: [t('Accepts mail from local programs')],
  shard: [t('Shard')],
  store_offloader: [t('Moves old messages to object storage')],
  synchroniser: [t('Reads the LDAP directories')],
};

export const purposeOf = (actor: Actor): string =>
  CLASSES[actor.class]?.[0] ?? capital(actor.class.replaceAll('_', ' '));

export const lossOf = (actor: Actor): string =>
  CLASSES[actor.class]?.[1] ?? t('It loses the state that it has in memory.');

export function levelOf({ phase, oldest }: Actor): string | undefined {
  if (phase === 'parked') return 'error';

  const isStuck = (oldest ?? 0) > STUCK_MS;
  return phase === 'suspended' || phase === 'waiting' || isStuck ? 'warning' : undefined;
}

/** The actors that match and their ancestors, without those below a folded one. Each actor must come before its descendants. */
export function treeRows(actors: Actor[], matches: (actor: Actor) => boolean, folded: Set<string>): Branch[] {
  let ancestors: Branch[] = [];

  const rows = actors.map((actor, index) => {
    ancestors = ancestors.filter(({ prefix }) => actor.path.startsWith(prefix));
    const parent = ancestors.at(-1);

    const row: Branch = {
      ...actor,
      index,
      parent,
      level: ancestors.length,
      prefix: actor.path.replace(/\/?$/, '/'),
      name: actor.path.slice(parent?.prefix.length),
      isFolded: folded.has(actor.path),
      isHidden: Boolean(parent?.isHidden || parent?.isFolded),
      isMatch: matches(actor),
      hasChildren: false,
    };
    if (row.isMatch) for (const ancestor of ancestors) ancestor.hasChildren = true;

    ancestors.push(row);
    return row;
  });
  return rows.filter((row) => !row.isHidden && (row.isMatch || row.hasChildren));
}
