//! The sections `smtp`, `pop3`, `imap` and `groupware`.

use std::time::Duration;

use message::mailbox::{Naming, OTHER_USERS, PUBLIC_FOLDERS};

use crate::{
    section::section,
    setting::choices,
    values::{
        byte_size::ByteSize,
        duration::{DAY, MINUTE, SECOND},
        prefix::Prefix,
    },
};

choices! {
    /// The reply to clients that send data before the greeting.
    pub enum EarlyTalkers {
        /// 554 5.5.1, permanent.
        Reject = "reject",
        /// 421 4.7.0, temporary.
        Defer = "defer",
    }
}

section! {
    /// SMTP, submission and LMTP sessions.
    pub struct SmtpConfig: Shared {
        /// The largest message. Larger ones get 552 5.3.4.
        max_message_size: ByteSize = ByteSize::mib(50), ByteSize::kib(64)..=ByteSize::gib(2);

        /// Recipients of a message. Further ones get 452 4.5.3, and the client sends them in another transaction.
        max_recipients: u32 = 1_000, 100..=1_000;

        /// Commands with errors since the last accepted message. One more ends the session with 421 4.7.0.
        max_errors: u32 = 20, 1..=100_000;

        /// Unknown commands since the last accepted message. One more ends the session with 421 4.7.0.
        max_unknown_commands: u32 = 10, 1..=100_000;

        /// Rejected recipients since the last accepted message. One more ends the session with 421 4.7.0. Higher than
        /// max_errors, because mailing lists have outdated addresses.
        max_refused_recipients: u32 = 100, 1..=100_000;

        /// Commands since the last accepted message, without accepted recipients. One more ends the session with 421 4.7.0.
        max_commands_without_mail: u32 = 100, 10..=1_000_000;

        /// Messages in a session. A client that sends more gets 421 4.7.0 and connects again.
        max_transactions: u32 = 10_000, 1..=999_999;

        /// How long users can have a message held before it is sent: "send later" (HOLDFOR and HOLDUNTIL, RFC 4865). With 0
        /// they cannot. Until it is sent, "angarium queue delete" cancels it.
        max_hold: Duration = 90 * DAY, Duration::ZERO..=365 * DAY;

        /// Received fields at which a message is assumed to be in a mail loop and gets 554 5.4.6 (RFC 5321 §6.3: at least
        /// 100).
        max_hops: u32 = 100, 100..=1_000;

        /// The largest header of a message. Larger ones get 552 5.3.4. Usual headers have less than 64 KiB.
        max_header_size: ByteSize = ByteSize::mib(1), ByteSize::kib(64)..=ByteSize::mib(16);

        /// The largest header field. Larger ones get 552 5.3.4. The default is enough for a To field with 5,000 addresses.
        max_header_field_size: ByteSize = ByteSize::kib(256), ByteSize::kib(16)..=ByteSize::mib(16);

        /// Header fields of a message. With more it gets 552 5.3.4. Usual messages have less than 200.
        max_header_fields: u32 = 2_000, 200..=100_000;

        /// Refuse what RFC 5321 and RFC 5322 forbid instead of repairing it: bare CR and LF, MAIL before EHLO, odd names in EHLO,
        /// paths without angle brackets or domain, parameters that are not offered, and submitted headers with a line that is no
        /// field. It loses mail of printers and scripts. SMTP smuggling is prevented without it.
        strict: bool = false;

        /// The characters that begin the tag of an address, such as "+-". Mail for alice+shop reaches alice, unless that address
        /// exists itself.
        tag_separators: String = "+".to_owned();

        /// Whether users may send only from their own addresses and identities. With false, any address that is not another
        /// tenant's is accepted and logged, as by a Postfix without reject_sender_login_mismatch.
        check_senders: bool = true;

        /// Whether users of sendmail may send only from their own addresses and identities. With false, each user of this machine may
        /// write as anybody of its tenant, as with Postfix.
        check_local_senders: bool = true;

        /// Whether the Received field of submitted mail tells its recipients the sender's IP address and computer name. The trail
        /// of the message has them in any case.
        reveal_clients: bool = false;

        /// How long clients of "smtp" listeners wait for the greeting. Spammers often do not wait; see early_talkers.
        greeting_delay: Duration = Duration::ZERO, Duration::ZERO..=MINUTE;

        /// The reply to clients that send data before the greeting: "reject" (554 5.5.1) or "defer" (421 4.7.0).
        early_talkers: EarlyTalkers = EarlyTalkers::Reject;

        /// The longest wait for a command (RFC 5321 §4.5.3.2.7: at least 5 minutes).
        command_timeout: Duration = 5 * MINUTE, SECOND..=DAY;

        /// The longest wait for the next part of a message (RFC 5321 §4.5.3.2.5: 3 minutes).
        data_block_timeout: Duration = 3 * MINUTE, SECOND..=DAY;

        /// The time limit for receiving a message.
        data_timeout: Duration = 60 * MINUTE, SECOND..=DAY;

        /// The time limit for a session. A message in transfer is still received.
        session_timeout: Duration = 240 * MINUTE, SECOND..=DAY;
    }
}

section! {
    /// POP3 sessions.
    pub struct Pop3Config: Shared {
        /// The longest wait for a command (RFC 1939 §3: at least 10 minutes). The session then ends without deleting
        /// messages.
        idle_timeout: Duration = 10 * MINUTE, 10 * MINUTE..=DAY;

        /// The time limit for the log-in.
        login_timeout: Duration = 3 * MINUTE, SECOND..=DAY;

        /// The time limit for a session.
        session_timeout: Duration = DAY, 10 * MINUTE..=DAY;

        /// Commands with errors after which a session is closed.
        max_errors: u32 = 20, 1..=100_000;

        /// Failed log-ins after which a session is closed.
        max_failed_logins: u32 = 5, 1..=1_000;

        /// The longest command line (RFC 2449 §4: at least 255 bytes).
        max_line_size: ByteSize = ByteSize::bytes(255), ByteSize::bytes(255)..=ByteSize::kib(8);
    }
}

section! {
    /// IMAP sessions.
    pub struct ImapConfig: Shared {
        /// The largest message that a client can store (APPENDLIMIT). Keep it above smtp.max_message_size, so that every
        /// message that was sent or delivered can be stored.
        max_message_size: ByteSize = ByteSize::mib(64), ByteSize::kib(64)..=ByteSize::gib(2);

        /// The longest command, without the messages of APPEND (RFC 7162 §4: at least 8 KiB).
        max_line_size: ByteSize = ByteSize::kib(64), ByteSize::kib(8)..=ByteSize::mib(1);

        /// The time limit for the log-in.
        login_timeout: Duration = 3 * MINUTE, SECOND..=DAY;

        /// The longest wait for a command after the log-in (RFC 9051 §5.4: at least 30 minutes).
        idle_timeout: Duration = 60 * MINUTE, 30 * MINUTE..=DAY;

        /// The interval of "* OK" during IDLE. It keeps connections through NAT open, and detects clients that are gone.
        keepalive: Duration = 2 * MINUTE, SECOND..=DAY;

        /// Malformed commands in a row after which a client that has not logged in is disconnected.
        max_errors: u32 = 20, 1..=100_000;

        /// Failed log-ins after which a session is closed.
        max_failed_logins: u32 = 5, 1..=1_000;

        /// Memory for message lists. Each message takes about 40 bytes in an open mailbox, and 100 for JMAP.
        view_cache: ByteSize = ByteSize::mib(128), ByteSize::mib(1)..=ByteSize::gib(64) => Node;

        /// How long messages stay in Junk before they are deleted. With "0s" they are never deleted.
        junk_retention: Duration = Duration::ZERO, Duration::ZERO..=3_650 * DAY;

        /// How long messages stay in Trash before they are deleted. With "0s" they are never deleted.
        trash_retention: Duration = Duration::ZERO, Duration::ZERO..=3_650 * DAY;

        /// Whether users get a message when they have used 80 and 95 % of their quota.
        quota_warnings: bool = true;

        /// What stands between the levels of a folder's name in IMAP and Sieve: "/" or ".". Mail clients have names stored, so
        /// change this and the next five settings only to match a server that this one replaces. "angarium adopt" does that.
        separator: String = "/".to_owned();

        /// What precedes the names of a user's own folders, such as "INBOX.".
        personal_prefix: Prefix = Prefix::default();

        /// What precedes the owners of shared folders.
        shared_prefix: String = OTHER_USERS.to_owned();

        /// Whether an owner in the user's own domain is named without that domain.
        short_owners: bool = false;

        /// Whether a shared INBOX is named OWNER/INBOX. With false it has the name of its owner alone, as in Dovecot.
        shared_inbox_level: bool = true;

        /// What precedes the names of public folders. It may be empty if personal_prefix is not.
        public_prefix: Prefix = Prefix(PUBLIC_FOLDERS.to_owned());
    }
}

impl ImapConfig {
    /// How clients write the names of mailboxes.
    pub fn naming(&self) -> Naming {
        let plain = Naming {
            separator: self.separator.chars().next().unwrap_or('/'),
            has_short_owners: self.short_owners,
            has_inbox_level: self.shared_inbox_level,
            ..Naming::default()
        };
        Naming {
            personal: plain.prefix(&self.personal_prefix),
            shared: plain.prefix(&self.shared_prefix),
            public: plain.prefix(&self.public_prefix),
            ..plain
        }
    }
}

section! {
    /// Calendars, contacts, files and ActiveSync.
    pub struct GroupwareConfig: Shared {
        /// Whether web listeners offer CalDAV, CardDAV and WebDAV, and public links to calendars.
        dav: bool = true;

        /// Whether web listeners offer Exchange ActiveSync.
        activesync: bool = true;

        /// The largest file that WebDAV accepts. Files also count for the quota of their account.
        max_file_size: ByteSize = ByteSize::gib(1), ByteSize::kib(64)..=ByteSize::gib(64);
    }
}
