//! The sections `store` and `queue`.

use std::{path::PathBuf, time::Duration};

use crate::{
    section::section,
    values::{
        byte_size::ByteSize,
        duration::{DAY, HOUR, MINUTE, SECOND},
        secret::SecretReference,
        url::BucketUrl,
        window::Window,
    },
};

/// The longest retention.
const MAX_RETENTION: Duration = Duration::from_hours(3_650 * 24);

section! {
    /// The store: mail, accounts and the queue.
    pub struct StoreConfig: Node {
        /// Keeps all mail in PostgreSQL instead of the data directory: `postgresql://USER@HOST/DATABASE`, or for a URL with a
        /// password a reference to a secret, such as "file:/etc/angarium/postgres".
        postgres: Option<String> = None => Restart;

        /// The shards on which new tenants are placed in turn. If it is empty, all are used.
        placement: Vec<String> = Vec::new() => Restart;

        /// The most connections to each database for reads. Writes take one more, and with cluster.address up to three.
        postgres_connections: u32 = 64, 16..=1_024 => Restart;

        /// How long PostgreSQL may take to answer before clients get temporary errors.
        postgres_timeout: Duration = 20 * SECOND, 2 * SECOND..=5 * MINUTE => Restart;

        /// The cache for data read from disk. It grows as it is used.
        cache: ByteSize = ByteSize::mib(32), ByteSize::mib(1)..=ByteSize::gib(1024) => Restart;

        /// Commands that are written with one sync of the disk. A sync never waits for more commands.
        max_group: u32 = 512, 1..=4_096;

        /// Bytes that are written with one sync of the disk.
        max_group_size: ByteSize = ByteSize::mib(8), ByteSize::mib(1)..=ByteSize::gib(1);

        /// Commands that wait for the disk. Further ones fail, and clients get 451 4.3.2.
        max_waiting: u32 = 8_192, 1..=1_000_000;

        /// Bytes that wait for the disk. With more, clients get 451 4.3.2.
        max_waiting_size: ByteSize = ByteSize::mib(64), ByteSize::mib(1)..=ByteSize::gib(64);

        /// Free disk space below which new messages get 452 4.3.1; reading and deleting still work. A 64th of the file
        /// system is added for compactions. Development: "64MiB".
        reserve: ByteSize = ByteSize::mib(256), ByteSize::mib(1)..=ByteSize::gib(1024);

        /// The size of a file that is deleted if the disk is full, so that the store can still be opened. "0B" for none.
        /// Development: "4MiB".
        reserve_file: ByteSize = ByteSize::mib(64), ByteSize::bytes(0)..=ByteSize::gib(64);

        /// The Zstandard level for messages, from 1 (fast) to 19 (small); 0 disables compression.
        compression_level: i32 = 1, 0..=19;

        /// The size of the chunks in which messages are compressed. A message with one chunk needs one write less.
        chunk_size: ByteSize = ByteSize::kib(128), ByteSize::kib(64)..=ByteSize::kib(256);

        /// Threads that read from disk.
        readers: u32 = 8, 1..=1_024;

        /// Whether io_uring starts the reads of downloads, searches, exports and backups. It needs Linux 6.6, and many containers
        /// forbid it; then ordinary system calls are used, and the log says so.
        io_uring: bool = false;

        /// How long the events of a message are kept for "angarium trace", and to recognise repeated deliveries.
        trail_retention: Duration = 14 * DAY, HOUR..=MAX_RETENTION => Shared;

        /// How long the audit log is kept.
        audit_retention: Duration = 400 * DAY, HOUR..=MAX_RETENTION => Shared;

        /// How long results of commands are kept, to recognise repeated commands.
        command_retention: Duration = DAY, HOUR..=MAX_RETENTION => Shared;

        /// How long ids of expunged messages are kept, so that IMAP clients can resynchronise quickly (RFC 7162).
        expunged_retention: Duration = 30 * DAY, HOUR..=MAX_RETENTION => Shared;

        /// How long "angarium account undelete" can bring back a deleted account. With "0s" it is deleted at once.
        undelete_accounts: Duration = 30 * DAY, Duration::ZERO..=MAX_RETENTION => Shared;

        /// How long "angarium mail undelete" can bring back deleted mail. It counts for no quota, and is removed earlier when the
        /// disk is nearly full. With "0s" it is deleted at once.
        undelete_mail: Duration = 14 * DAY, Duration::ZERO..=MAX_RETENTION => Shared;

        /// How long the data of a message stays on the local disk before it moves to the bucket, if bucket.url is set. With
        /// store.postgres: "2m", and large mail goes straight to the bucket unless this is more than "1h".
        tier_after: Duration = 30 * DAY, SECOND..=MAX_RETENTION => Shared;

        /// The time of day in UTC at which disk space of deleted mail is reclaimed. "23:00-01:00" is over midnight,
        /// "00:00-00:00" the whole day.
        maintenance: Window = Window::hours(2, 5);

        /// Commands per second, averaged over a minute, above which disk space is not reclaimed. Receiving and delivering a
        /// message takes two commands.
        maintenance_load: u32 = 50, 1..=1_000_000;

        /// Bytes per second that checks and backups of a running server read, and that are moved to the bucket.
        maintenance_pace: ByteSize = ByteSize::mib(32), ByteSize::kib(64)..=ByteSize::gib(64);
    }
}

section! {
    /// Encryption at rest. "angarium encryption enable" turns it on.
    pub struct EncryptionConfig: Node {
        /// The master key: at least 32 random characters, the same on all nodes of a cluster. If the secret changes, run
        /// "angarium encryption rotate" before the next restart.
        master_key: Option<SecretReference> = None => Restart;
    }
}

section! {
    /// S3-compatible object storage for mail that is older than store.tier_after. All nodes of a cluster need the same bucket.
    pub struct BucketConfig: Node {
        /// The bucket, and optionally a prefix in it: `https://s3.example.org/bucket/prefix` or
        /// `https://bucket.s3.example.org/prefix`. If it is not set, all mail stays on the local disk.
        url: Option<BucketUrl> = None => Restart;

        /// The region for which requests are signed.
        region: String = "us-east-1".to_owned() => Restart;

        /// The id of the access key, or a reference to it as to a secret. Required with url, unless aws_role is set.
        access_key: Option<String> = None;

        /// Where the secret key is (see the section secrets). Required with access_key.
        secret_key: Option<SecretReference> = None;

        /// Whether the keys are those of the machine's role in AWS: of an EC2 instance, an ECS task or an EKS pod.
        aws_role: bool = false => Restart;

        /// A PEM file with the authorities of the bucket's certificate, instead of those that browsers trust.
        ca_file: Option<PathBuf> = None => Restart;

        /// Disk space for mail that was read from the bucket.
        cache: ByteSize = ByteSize::gib(1), ByteSize::mib(32)..=ByteSize::gib(64) => Restart;

        /// How long a request may take, with its retries. An object has at most 32 chunks (store.chunk_size).
        timeout: Duration = 30 * SECOND, SECOND..=5 * MINUTE => Restart;

        /// Reads of clients that wait for the bucket at the same time. Further ones get a temporary error.
        max_reads: u32 = 64, 1..=256 => Restart;

        /// How long the objects of deleted mail are kept. A backup that takes longer can fail, and must be started again.
        delete_after: Duration = DAY, SECOND..=MAX_RETENTION => Shared;
    }
}

section! {
    /// Delivery to mailboxes.
    pub struct QueueConfig: Shared {
        /// Deliveries at the same time.
        workers: u32 = 64, 1..=4_096 => Node;

        /// Due recipients in memory; the others wait on disk.
        active_window: u32 = 10_000, 100..=1_000_000 => Node;

        /// Memory for models of the spam filter, each of 0.1 to 2 MiB. Others are computed again when mail arrives.
        filter_cache: ByteSize = ByteSize::mib(64), ByteSize::mib(1)..=ByteSize::gib(64) => Node;

        /// The waits between delivery attempts, each from "1s" to "1d". The last one is repeated until the message expires
        /// (outbound.expire).
        retry: Vec<Duration> = [1, 5, 15, 60, 240].map(|minutes| minutes * MINUTE).to_vec();
    }
}
