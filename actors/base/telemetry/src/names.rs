//! The table of all metrics. `docs/reference/metrics.md` is generated from it.

use crate::label::Label;
use crate::metric::{Counter, CounterFamily, Gauge, GaugeFamily, Histogram, Metric, Unit, Values};

/// Declares a constant for each metric, and the table. The comments are the descriptions in the documentation.
macro_rules! table {
    (@new Histogram $name:literal $unit:ident) => { Histogram::new($name, Unit::$unit, &STATSD_VALUES_DROPPED) };
    (@new CounterFamily $name:literal $unit:ident) => { CounterFamily::new(Label::of($name)) };
    (@new GaugeFamily $name:literal $unit:ident) => { GaugeFamily::new(Label::of($name)) };
    (@new $kind:ident $name:literal $unit:ident) => { $kind::new() };
    ($( $(#[doc = $about:literal])+ $constant:ident: $kind:ident = $name:literal, $unit:ident; )+) => {
        $(
            $(#[doc = $about])+
            pub static $constant: $kind = table!(@new $kind $name $unit);
        )+

        /// All metrics, in the order of the documentation.
        pub static TABLE: &[Metric] = &[$(
            Metric {
                name: $name,
                unit: Unit::$unit,
                about: concat!($($about),+),
                values: Values::$kind(&$constant),
            }
        ),+];
    };
}

table! {
    /// Running actors.
    ACTORS_RUNNING: GaugeFamily = "actors.<class>.running", Count;
    /// Actors that are not restarted any more after too many crashes.
    ACTORS_PARKED: GaugeFamily = "actors.<class>.parked", Count;
    /// Actors suspended by an administrator.
    ACTORS_SUSPENDED: GaugeFamily = "actors.<class>.suspended", Count;
    /// Messages in the mailboxes of these actors.
    ACTORS_DEPTH: GaugeFamily = "actors.<class>.depth", Count;
    /// Starts, including restarts.
    ACTORS_STARTED: CounterFamily = "actors.<class>.started", Count;
    /// Crashes: errors, panics, kills and failed starts.
    ACTORS_CRASHED: CounterFamily = "actors.<class>.crashed", Count;
    /// Restarts.
    ACTORS_RESTARTED: CounterFamily = "actors.<class>.restarted", Count;
    /// Messages handled.
    ACTORS_HANDLED: CounterFamily = "actors.<class>.handled", Count;
    /// Age of the oldest message that is not handled yet.
    ACTORS_OLDEST: GaugeFamily = "actors.<class>.oldest", Seconds;
    /// Mean time to handle a message in the last interval.
    ACTORS_HANDLING_MEAN: GaugeFamily = "actors.<class>.handling_mean", Seconds;
    /// Longest time to handle a message, of the running actors.
    ACTORS_HANDLING_LONGEST: GaugeFamily = "actors.<class>.handling_longest", Seconds;

    /// SMTP, submission and LMTP connections accepted.
    SMTP_CONNECTIONS_OPENED: Counter = "smtp.connections.opened", Count;
    /// Open SMTP, submission and LMTP connections.
    SMTP_CONNECTIONS_OPEN: Gauge = "smtp.connections.open", Count;
    /// Messages accepted.
    SMTP_MESSAGES_ACCEPTED: Counter = "smtp.messages.accepted", Count;
    /// Messages refused at or after DATA.
    SMTP_MESSAGES_REFUSED: Counter = "smtp.messages.refused", Count;
    /// Size of accepted messages.
    SMTP_MESSAGES_SIZE: Histogram = "smtp.messages.size", Bytes;
    /// Time from the end of a message to the reply. Most of it is the sync to disk.
    SMTP_MESSAGES_TIME: Histogram = "smtp.messages.time", Seconds;
    /// Senders refused at MAIL: rate limit, full disk, or an address that does not belong to the account.
    SMTP_SENDERS_REFUSED: Counter = "smtp.senders.refused", Count;
    /// Recipients accepted at RCPT.
    SMTP_RECIPIENTS_ACCEPTED: Counter = "smtp.recipients.accepted", Count;
    /// Recipients refused at RCPT.
    SMTP_RECIPIENTS_REFUSED: Counter = "smtp.recipients.refused", Count;
    /// Recipients deferred at RCPT because their quota is exceeded.
    SMTP_RECIPIENTS_FULL: Counter = "smtp.recipients.full", Count;

    /// Messages that passed SPF.
    INBOUND_SPF_PASSED: Counter = "inbound.spf.passed", Count;
    /// Messages with a valid DKIM signature.
    INBOUND_DKIM_PASSED: Counter = "inbound.dkim.passed", Count;
    /// Messages that passed DMARC.
    INBOUND_DMARC_PASSED: Counter = "inbound.dmarc.passed", Count;
    /// Messages that failed DMARC.
    INBOUND_DMARC_FAILED: Counter = "inbound.dmarc.failed", Count;
    /// Messages for which SPF, DKIM, DMARC and ARC were evaluated.
    INBOUND_MESSAGES_CHECKED: Counter = "inbound.messages.checked", Count;
    /// Messages marked as junk before they were accepted.
    INBOUND_MESSAGES_JUNKED: Counter = "inbound.messages.junked", Count;
    /// Messages put into quarantine.
    INBOUND_MESSAGES_QUARANTINED: Counter = "inbound.messages.quarantined", Count;
    /// Messages refused because of SPF or DMARC.
    INBOUND_MESSAGES_REJECTED: Counter = "inbound.messages.rejected", Count;
    /// Messages that got 451 because DNS failed.
    INBOUND_MESSAGES_DEFERRED: Counter = "inbound.messages.deferred", Count;
    /// Recipients refused because of a DNS list, the reverse name or the name in EHLO.
    INBOUND_RECIPIENTS_REFUSED: Counter = "inbound.recipients.refused", Count;
    /// Recipients deferred by greylisting.
    INBOUND_RECIPIENTS_GREYLISTED: Counter = "inbound.recipients.greylisted", Count;
    /// Greylisted senders that have tried again and passed.
    INBOUND_GREYLIST_PASSED: Counter = "inbound.greylist.passed", Count;
    /// Recipients that were not greylisted because the list is full or the store failed.
    INBOUND_GREYLIST_SKIPPED: Counter = "inbound.greylist.skipped", Count;
    /// Transactions of clients whose score in DNS lists reaches `inbound.block_threshold`.
    INBOUND_CLIENTS_BLOCKED: Counter = "inbound.clients.blocked", Count;
    /// Transactions of clients that failed the check of the reverse name.
    INBOUND_CLIENTS_UNNAMED: Counter = "inbound.clients.unnamed", Count;
    /// Transactions of clients that failed the check of the name in EHLO.
    INBOUND_CLIENTS_BAD_HELO: Counter = "inbound.clients.bad_helo", Count;
    /// Clients that sent data before the greeting.
    INBOUND_CLIENTS_EARLY: Counter = "inbound.clients.early", Count;
    /// Lookups in DNS lists that got no answer or an error code.
    INBOUND_LISTS_FAILED: Counter = "inbound.lists.failed", Count;
    /// DNS lookups that failed or took too long.
    INBOUND_LOOKUPS_FAILED: Counter = "inbound.lookups.failed", Count;
    /// ManageSieve connections accepted.
    MANAGESIEVE_CONNECTIONS_OPENED: Counter = "managesieve.connections.opened", Count;
    /// Open ManageSieve connections.
    MANAGESIEVE_CONNECTIONS_OPEN: Gauge = "managesieve.connections.open", Count;

    /// POP3 connections accepted.
    POP3_CONNECTIONS_OPENED: Counter = "pop3.connections.opened", Count;
    /// Open POP3 connections.
    POP3_CONNECTIONS_OPEN: Gauge = "pop3.connections.open", Count;
    /// Mailboxes opened after a log-in.
    POP3_MAILDROPS_OPENED: Counter = "pop3.maildrops.opened", Count;
    /// Log-ins refused because another session has locked the mailbox.
    POP3_MAILDROPS_IN_USE: Counter = "pop3.maildrops.in_use", Count;
    /// Time to lock a mailbox and list its messages.
    POP3_MAILDROPS_TIME: Histogram = "pop3.maildrops.time", Seconds;
    /// Messages retrieved with RETR or TOP.
    POP3_MESSAGES_SENT: Counter = "pop3.messages.sent", Count;
    /// Messages deleted by clients.
    POP3_MESSAGES_REMOVED: Counter = "pop3.messages.removed", Count;

    /// Scans by other programs that had a result.
    SCANNERS_SCANS_DONE: Counter = "scanners.scans.done", Count;
    /// Scans after which the message was not delivered as usual: junk, quarantined, discarded or refused.
    SCANNERS_SCANS_FLAGGED: Counter = "scanners.scans.flagged", Count;
    /// Scans without a result: the scanner failed, was busy, or its circuit breaker was open.
    SCANNERS_SCANS_FAILED: Counter = "scanners.scans.failed", Count;
    /// Messages that were too large for a scanner.
    SCANNERS_SCANS_OVERSIZED: Counter = "scanners.scans.oversized", Count;
    /// Time of a scan, without the wait for a free connection.
    SCANNERS_SCANS_TIME: Histogram = "scanners.scans.time", Seconds;
    /// Scanners whose circuit breaker is open.
    SCANNERS_BREAKERS_OPEN: Gauge = "scanners.breakers.open", Count;

    /// Messages that the spam filter has taken for good mail.
    FILTER_VERDICTS_HAM: Counter = "filter.verdicts.ham", Count;
    /// Messages that the spam filter has taken for junk.
    FILTER_VERDICTS_JUNK: Counter = "filter.verdicts.junk", Count;
    /// Deliveries that the built-in signals have made junk.
    FILTER_SIGNALS_JUNK: Counter = "filter.signals.junk", Count;
    /// Times that the filter could not judge or learn because of an error.
    FILTER_ERRORS: Counter = "filter.errors", Count;
    /// Models computed from their training events.
    FILTER_MODELS_LOADED: Counter = "filter.models.loaded", Count;
    /// Memory of the cached models of accounts.
    FILTER_MODELS_OCTETS: Gauge = "filter.models.octets", Bytes;

    /// IMAP connections accepted.
    IMAP_CONNECTIONS_OPENED: Counter = "imap.connections.opened", Count;
    /// Open IMAP connections.
    IMAP_CONNECTIONS_OPEN: Gauge = "imap.connections.open", Count;
    /// Messages stored by clients.
    IMAP_MESSAGES_APPENDED: Counter = "imap.messages.appended", Count;
    /// Time to execute a command.
    IMAP_COMMANDS_TIME: Histogram = "imap.commands.time", Seconds;
    /// Memory of the cached message lists of mailboxes.
    IMAP_VIEWS_OCTETS: Gauge = "imap.views.octets", Bytes;

    /// Connections accepted by web listeners.
    WEB_CONNECTIONS_OPENED: Counter = "web.connections.opened", Count;
    /// Open connections of web listeners.
    WEB_CONNECTIONS_OPEN: Gauge = "web.connections.open", Count;
    /// Connections of web listeners that ended with an error, such as a malformed request or a client that does not read.
    WEB_CONNECTIONS_FAILED: Counter = "web.connections.failed", Count;
    /// Requests answered by web listeners.
    WEB_REQUESTS_ANSWERED: Counter = "web.requests.answered", Count;
    /// Web requests answered with a status of 400 to 499.
    WEB_REQUESTS_REFUSED: Counter = "web.requests.refused", Count;
    /// Web requests answered with a status of 500 or more.
    WEB_REQUESTS_FAILED: Counter = "web.requests.failed", Count;
    /// Time from the header of a request to that of its response.
    WEB_REQUESTS_TIME: Histogram = "web.requests.time", Seconds;

    /// Requests for JMAP over HTTP.
    JMAP_REQUESTS: Counter = "jmap.requests.received", Count;
    /// Time of a JMAP method call.
    JMAP_CALLS_TIME: Histogram = "jmap.calls.time", Seconds;
    /// JMAP method calls that were answered with an error.
    JMAP_CALLS_FAILED: Counter = "jmap.calls.failed", Count;
    /// Open event sources and WebSockets of JMAP.
    JMAP_STREAMS_OPEN: Gauge = "jmap.streams.open", Count;
    /// Requests for CalDAV, CardDAV and WebDAV.
    DAV_REQUESTS: Counter = "dav.requests.received", Count;
    /// Requests for ActiveSync.
    ACTIVESYNC_REQUESTS: Counter = "activesync.requests.received", Count;
    /// ActiveSync requests that wait for a change.
    ACTIVESYNC_PINGS_WAITING: Gauge = "activesync.pings.waiting", Count;
    /// Events, tasks, contacts, notes and files that clients have stored.
    GROUPWARE_ITEMS_WRITTEN: Counter = "groupware.items.written", Count;

    /// Certificates obtained by ACME.
    ACME_ORDERS_DONE: Counter = "acme.orders.done", Count;
    /// Orders of certificates that failed.
    ACME_ORDERS_FAILED: Counter = "acme.orders.failed", Count;
    /// Certificates in use that have expired or will soon.
    TLS_CERTIFICATES_EXPIRING: Gauge = "tls.certificates.expiring", Count;
    /// Successful TLS handshakes.
    TLS_HANDSHAKES_MADE: Counter = "tls.handshakes.made", Count;
    /// Failed TLS handshakes, including timeouts and clients that disconnected.
    TLS_HANDSHAKES_FAILED: Counter = "tls.handshakes.failed", Count;
    /// Time of successful TLS handshakes.
    TLS_HANDSHAKES_TIME: Histogram = "tls.handshakes.time", Seconds;

    /// Successful log-ins.
    AUTH_LOGINS_SUCCEEDED: Counter = "auth.logins.succeeded", Count;
    /// Log-ins with a wrong password or an unknown account.
    AUTH_LOGINS_FAILED: Counter = "auth.logins.failed", Count;
    /// Log-ins with a malformed SASL response.
    AUTH_LOGINS_MALFORMED: Counter = "auth.logins.malformed", Count;
    /// Log-ins deferred with a temporary error: too many at once, or too many failures from this address.
    AUTH_LOGINS_DEFERRED: Counter = "auth.logins.deferred", Count;
    /// Time to answer a log-in, including the delay after a wrong password.
    AUTH_LOGINS_TIME: Histogram = "auth.logins.time", Seconds;

    /// Connections refused because the IP address is banned.
    LIMITS_REFUSED_BANNED: Counter = "limits.refused.banned", Count;
    /// Connections refused because the address or its network has too many open connections.
    LIMITS_REFUSED_OPEN: Counter = "limits.refused.open", Count;
    /// Connections refused by a rate limit.
    LIMITS_REFUSED_RATE: Counter = "limits.refused.rate", Count;
    /// Connections refused because the listener or the server has reached its connection limit.
    LIMITS_REFUSED_ROOM: Counter = "limits.refused.room", Count;
    /// Messages refused by a rate limit.
    LIMITS_REFUSED_MESSAGES: Counter = "limits.refused.messages", Count;
    /// Recipients refused by a rate limit.
    LIMITS_REFUSED_RECIPIENTS: Counter = "limits.refused.recipients", Count;
    /// Recipients that were held because their sender has written to too many new ones.
    LIMITS_HELD_RECIPIENTS: Counter = "limits.held.recipients", Count;
    /// Bans, automatic and manual.
    LIMITS_BANS_BEGUN: Counter = "limits.bans.begun", Count;

    /// Failed log-ins that count towards a ban.
    SECURITY_OFFENCES_PASSWORDS: Counter = "security.offences.passwords", Count;
    /// Unknown commands.
    SECURITY_OFFENCES_UNKNOWN_COMMANDS: Counter = "security.offences.unknown_commands", Count;
    /// Other commands answered with a permanent error.
    SECURITY_OFFENCES_ERRORS: Counter = "security.offences.errors", Count;
    /// Unknown recipients.
    SECURITY_OFFENCES_UNKNOWN_RECIPIENTS: Counter = "security.offences.unknown_recipients", Count;
    /// Clients that sent data before the greeting.
    SECURITY_OFFENCES_EARLY_TALKERS: Counter = "security.offences.early_talkers", Count;
    /// XCLIENT commands from clients that are not trusted proxies.
    SECURITY_STRANGERS_XCLIENT: Counter = "security.strangers.xclient", Count;
    /// PROXY protocol headers from clients that are not trusted proxies.
    SECURITY_STRANGERS_PROXY: Counter = "security.strangers.proxy", Count;
    /// Connections of trusted proxies closed because of a missing or malformed PROXY header.
    SECURITY_PROXIES_CLOSED: Counter = "security.proxies.closed", Count;
    /// Messages refused because From or Sender does not belong to the account.
    SECURITY_SENDERS_FORGED: Counter = "security.senders.forged", Count;

    /// Recipients delivered.
    QUEUE_RECIPIENTS_DELIVERED: Counter = "queue.recipients.delivered", Count;
    /// Deliveries in which a Sieve script failed; the message was kept.
    QUEUE_SCRIPTS_FAILED: Counter = "queue.scripts.failed", Count;
    /// Delivery attempts that failed for this reason and will be repeated.
    QUEUE_DEFERRED: CounterFamily = "queue.deferred.<reason>", Count;
    /// Recipients that could not be delivered for this reason.
    QUEUE_BOUNCED: CounterFamily = "queue.bounced.<reason>", Count;
    /// Recipients held for this reason until an administrator releases them.
    QUEUE_HELD: CounterFamily = "queue.held.<reason>", Count;
    /// Domains whose mail waits because no server takes it, for this reason: pauses that have begun or were prolonged.
    QUEUE_PAUSED: CounterFamily = "queue.paused.<reason>", Count;
    /// Time of a delivery attempt.
    QUEUE_ATTEMPTS_TIME: Histogram = "queue.attempts.time", Seconds;
    /// Time from the arrival of a message, or the time until which its sender held it, to its delivery.
    QUEUE_DELIVERIES_TIME: Histogram = "queue.deliveries.time", Seconds;
    /// Events that a webhook has taken.
    QUEUE_WEBHOOKS_DELIVERED: Counter = "queue.webhooks.delivered", Count;
    /// Deliveries that crashed.
    QUEUE_DELIVERIES_DIED: Counter = "queue.deliveries.died", Count;
    /// Due recipients in memory that wait for a free delivery actor.
    QUEUE_WINDOW_WAITING: Gauge = "queue.window.waiting", Count;
    /// Recipients being delivered.
    QUEUE_WINDOW_ASSIGNED: Gauge = "queue.window.assigned", Count;
    /// Recipients in the queue that are due, up to 10,000.
    QUEUE_SPOOL_DUE: Gauge = "queue.spool.due", Count;
    /// Messages in the queue, up to 10,000.
    QUEUE_SPOOL_MESSAGES: Gauge = "queue.spool.messages", Count;
    /// Held recipients of the messages in the queue, counted in up to 10,000 messages.
    QUEUE_SPOOL_HELD: Gauge = "queue.spool.held", Count;
    /// Age of the oldest message in the queue, among up to 10,000 messages.
    QUEUE_SPOOL_OLDEST: Gauge = "queue.spool.oldest", Seconds;

    /// Commands committed.
    STORE_COMMANDS_COMMITTED: Counter = "store.commands.committed", Count;
    /// Commands rejected by their preconditions.
    STORE_COMMANDS_REJECTED: Counter = "store.commands.rejected", Count;
    /// Commands with an id that was committed before. They get the first result.
    STORE_COMMANDS_REPEATED: Counter = "store.commands.repeated", Count;
    /// Syncs to disk. Commands that wait together share one.
    STORE_SYNCS_MADE: Counter = "store.syncs.made", Count;
    /// Median time to write and sync, in the last interval.
    STORE_SYNCS_P50: Gauge = "store.syncs.p50", Seconds;
    /// 99th percentile of the time to write and sync, in the last interval.
    STORE_SYNCS_P99: Gauge = "store.syncs.p99", Seconds;
    /// Longest time to write and sync since the start.
    STORE_SYNCS_LONGEST: Gauge = "store.syncs.longest", Seconds;
    /// Median number of commands per sync in the last interval, rounded up to a power of two.
    STORE_GROUPS_P50: Gauge = "store.groups.p50", Count;
    /// 99th percentile of the number of commands per sync.
    STORE_GROUPS_P99: Gauge = "store.groups.p99", Count;
    /// Keys and values written.
    STORE_WRITES_SIZE: Counter = "store.writes.size", Bytes;
    /// Requests that wait for the committer.
    STORE_QUEUE_WAITING: Gauge = "store.queue.waiting", Count;
    /// Size of the requests that wait for the committer.
    STORE_QUEUE_SIZE: Gauge = "store.queue.size", Bytes;
    /// Free space of the file system.
    STORE_DISK_FREE: Gauge = "store.disk.free", Bytes;
    /// Disk space used by the store, including journals.
    STORE_DISK_USED: Gauge = "store.disk.used", Bytes;
    /// Disk space that a compaction would free.
    STORE_DISK_GARBAGE: Gauge = "store.disk.garbage", Bytes;
    /// Size of the journals.
    STORE_JOURNALS_SIZE: Gauge = "store.journals.size", Bytes;
    /// Compactions to reclaim disk space.
    STORE_COMPACTIONS_MADE: Counter = "store.compactions.made", Count;
    /// Disk space reclaimed by compactions.
    STORE_COMPACTIONS_FREED: Counter = "store.compactions.freed", Bytes;
    /// Time of compactions that reclaim disk space.
    STORE_COMPACTIONS_TIME: Histogram = "store.compactions.time", Seconds;
    /// Background compactions of the storage engine, including those that found nothing to do.
    STORE_MERGES_MADE: Counter = "store.merges.made", Count;
    /// Milliseconds spent in background compactions. 1,000 per second is one busy thread.
    STORE_MERGES_MILLISECONDS: Counter = "store.merges.milliseconds", Count;
    /// Maintenance jobs that succeeded: checks, backups and space reclamation.
    STORE_MAINTENANCE_DONE: Counter = "store.maintenance.done", Count;
    /// Maintenance jobs that failed or were stopped.
    STORE_MAINTENANCE_FAILED: Counter = "store.maintenance.failed", Count;
    /// Damaged records found while reading.
    STORE_RECORDS_DAMAGED: Counter = "store.records.damaged", Count;
    /// Objects in the bucket that are in use.
    BUCKET_OBJECTS_STORED: Gauge = "bucket.objects.stored", Count;
    /// Size of the objects in the bucket that are in use.
    BUCKET_OBJECTS_SIZE: Gauge = "bucket.objects.size", Bytes;
    /// Objects uploaded to the bucket.
    BUCKET_OBJECTS_UPLOADED: Counter = "bucket.objects.uploaded", Count;
    /// Objects downloaded from the bucket, including those that are read back after an upload.
    BUCKET_OBJECTS_DOWNLOADED: Counter = "bucket.objects.downloaded", Count;
    /// Objects deleted from the bucket.
    BUCKET_OBJECTS_DELETED: Counter = "bucket.objects.deleted", Count;
    /// Requests to the bucket that failed or returned wrong data.
    BUCKET_REQUESTS_FAILED: Counter = "bucket.requests.failed", Count;
    /// Answers in which the bucket asked for fewer requests.
    BUCKET_REQUESTS_THROTTLED: Counter = "bucket.requests.throttled", Count;
    /// Large messages that went straight to the bucket.
    BUCKET_DIRECT_UPLOADS: Counter = "bucket.direct.uploads", Count;
    /// Large messages that went through the database instead, because the bucket failed or too many arrived at once.
    BUCKET_DIRECT_FALLBACKS: Counter = "bucket.direct.fallbacks", Count;
    /// Reads that were refused because `bucket.max_reads` others waited.
    BUCKET_READS_REFUSED: Counter = "bucket.reads.refused", Count;
    /// Chunks that were read from the cache instead of the bucket.
    BUCKET_CACHE_HITS: Counter = "bucket.cache.hits", Count;
    /// Disk space used by the local cache of the bucket.
    BUCKET_CACHE_SIZE: Gauge = "bucket.cache.size", Bytes;

    /// Resident memory.
    PROCESS_MEMORY_RESIDENT: Gauge = "process.memory.resident", Bytes;
    /// Open file descriptors.
    PROCESS_DESCRIPTORS_OPEN: Gauge = "process.descriptors.open", Count;
    /// Limit of open file descriptors.
    PROCESS_DESCRIPTORS_LIMIT: Gauge = "process.descriptors.limit", Count;
    /// Threads.
    PROCESS_THREADS_RUNNING: Gauge = "process.threads.running", Count;
    /// CPU time in milliseconds.
    PROCESS_CPU_MILLISECONDS: Counter = "process.cpu.milliseconds", Count;
    /// Time since the start.
    PROCESS_CLOCK_UPTIME: Gauge = "process.clock.uptime", Seconds;

    /// Edges that have joined.
    EDGE_LINKS_WANTED: Gauge = "edge.links.wanted", Count;
    /// Edges that are connected.
    EDGE_LINKS_OPEN: Gauge = "edge.links.open", Count;
    /// Links to edges that were lost.
    EDGE_LINKS_LOST: Counter = "edge.links.lost", Count;
    /// Open connections that have come through an edge.
    EDGE_CONNECTIONS_OPEN: Gauge = "edge.connections.open", Count;
    /// Connections of an edge that were refused: the client has no public address, or the listener is not open there.
    EDGE_CONNECTIONS_REFUSED: Counter = "edge.connections.refused", Count;
    /// Connections to other mail servers that an edge has opened.
    EDGE_CONNECTIONS_OUTGOING: Counter = "edge.connections.outgoing", Count;

    /// Members of the cluster. All metrics of the cluster are 0 on a node alone.
    CLUSTER_NODES_MEMBERS: Gauge = "cluster.nodes.members", Count;
    /// Members from which this node has not heard for five seconds.
    CLUSTER_NODES_UNREACHABLE: Gauge = "cluster.nodes.unreachable", Count;
    /// How many more voters can fail before the cluster stops.
    CLUSTER_NODES_SPARE: Gauge = "cluster.nodes.spare", Count;
    /// 1 if this node is the leader.
    CLUSTER_NODE_LEADING: Gauge = "cluster.node.leading", Count;
    /// 1 if this node takes new sessions.
    CLUSTER_NODE_READY: Gauge = "cluster.node.ready", Count;
    /// How far the clock of this node is from those of a majority.
    CLUSTER_CLOCK_ERROR: Gauge = "cluster.clock.error", Seconds;
    /// The Raft term, which rises with each election.
    CLUSTER_LOG_TERM: Gauge = "cluster.log.term", Count;
    /// The index of the last log entry that this node has applied.
    CLUSTER_LOG_APPLIED: Gauge = "cluster.log.applied", Count;
    /// Committed log entries that this node has not applied yet.
    CLUSTER_LOG_BEHIND: Gauge = "cluster.log.behind", Count;
    /// 99th percentile of the time to sync the log.
    CLUSTER_SYNCS_P99: Gauge = "cluster.syncs.p99", Seconds;

    /// Successful administration requests.
    SHELL_REQUESTS_DONE: Counter = "shell.requests.done", Count;
    /// Administration requests that were refused or failed.
    SHELL_REQUESTS_FAILED: Counter = "shell.requests.failed", Count;
    /// Time of administration requests. Commands such as `trace smtp` run until they are interrupted.
    SHELL_REQUESTS_TIME: Histogram = "shell.requests.time", Seconds;

    /// Successful reloads of the configuration.
    RELOAD_REQUESTS_DONE: Counter = "reload.requests.done", Count;
    /// Reloads with `--plan`, which change nothing.
    RELOAD_REQUESTS_PLANNED: Counter = "reload.requests.planned", Count;
    /// Failed reloads. The previous configuration stays in use.
    RELOAD_REQUESTS_FAILED: Counter = "reload.requests.failed", Count;
    /// Time of reloads.
    RELOAD_REQUESTS_TIME: Histogram = "reload.requests.time", Seconds;

    /// The worst problem that the last check of this node has found for a rule of `alert rules`: 0 none, 1 a warning, 2 an error.
    ALERTS_LEVEL: GaugeFamily = "alerts.level.<rule>", Count;

    /// HTTP requests answered.
    HTTP_REQUESTS_ANSWERED: Counter = "http.requests.answered", Count;
    /// HTTP connections closed because of the connection limit.
    HTTP_CONNECTIONS_REFUSED: Counter = "http.connections.refused", Count;
    /// HTTP connections closed because of a timeout or a malformed request.
    HTTP_CONNECTIONS_CUT: Counter = "http.connections.cut", Count;
    /// Test commits for `/readyz` that failed.
    HTTP_READINESS_FAILED: Counter = "http.readiness.failed", Count;
    /// Time of test commits for `/readyz`.
    HTTP_READINESS_TIME: Histogram = "http.readiness.time", Seconds;

    /// Spans that the collector of traces has accepted.
    OTLP_SPANS_SENT: Counter = "otlp.spans.sent", Count;
    /// Spans that the collector of traces has refused; they are not sent again.
    OTLP_SPANS_REFUSED: Counter = "otlp.spans.refused", Count;
    /// Steps of messages that got no spans, because otlp.backlog was full or their trail could not be read.
    OTLP_STEPS_DROPPED: Counter = "otlp.steps.dropped", Count;
    /// Requests to the collector that have failed and are repeated.
    OTLP_REQUESTS_FAILED: Counter = "otlp.requests.failed", Count;

    /// Lines sent to StatsD.
    STATSD_LINES_SENT: Counter = "statsd.lines.sent", Count;
    /// Lines that could not be sent to StatsD.
    STATSD_LINES_DROPPED: Counter = "statsd.lines.dropped", Count;
    /// Values of histograms dropped because they were recorded faster than they can be sent.
    STATSD_VALUES_DROPPED: Counter = "statsd.values.dropped", Count;
}
