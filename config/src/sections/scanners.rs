//! The section `scanners`.

use std::{fmt, path::PathBuf, time::Duration};

use crate::{
    section::section,
    sections::inbound::InboundAction,
    setting::{choices, text_setting},
    values::{
        byte_size::ByteSize,
        duration::{MINUTE, SECOND},
        endpoint::Endpoint,
    },
};

section! {
    /// Another program that checks messages before they are accepted. It is used by the listeners that name it in their
    /// setting "scanners".
    pub struct Scanner: Node {
        /// "rspamd" (HTTP), "spamd" (SpamAssassin), "clamd" (ClamAV) or "milter". Required.
        protocol: ScannerProtocol = ScannerProtocol::Rspamd;

        /// The host and port of the scanner, or the absolute path of its Unix socket. Required.
        address: Option<ScannerAddress> = None;

        /// What happens to spam or a virus: "note", "junk", "quarantine" or "reject". Without it, rspamd decides itself,
        /// spamd means "junk" and clamd "reject". A milter always decides itself.
        action: Option<InboundAction> = None;

        /// What happens to a message if the scanner fails: "defer" (451), or "accept" with a mark in its header.
        on_failure: OnScanFailure = OnScanFailure::Defer;

        /// The time limit for a scan, and for the wait for a free connection before it.
        timeout: Duration = 30 * SECOND, SECOND..=4 * MINUTE;

        /// Scans at the same time.
        max_connections: u32 = 8, 1..=1_024;

        /// Larger messages are not scanned, and get a mark in their header.
        max_size: ByteSize = ByteSize::mib(25);

        /// Whether messages larger than max_size are refused (552) instead of being accepted without a scan.
        reject_larger: bool = false;
    }
}

choices! {
    /// The protocol of a scanner.
    pub enum ScannerProtocol {
        /// The HTTP protocol of rspamd.
        Rspamd = "rspamd",
        /// The protocol of SpamAssassin.
        Spamd = "spamd",
        /// The protocol of ClamAV.
        Clamd = "clamd",
        /// The protocol of filters for Sendmail and Postfix.
        Milter = "milter",
    }
}

choices! {
    /// What happens to a message when its scan fails.
    pub enum OnScanFailure {
        /// The client is told to try again.
        Defer = "defer",
        /// The message is accepted, and gets a mark in its header.
        Accept = "accept",
    }
}

/// Where a scanner listens.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ScannerAddress {
    /// A host and a port.
    Tcp(Endpoint),
    /// A Unix socket.
    Unix(PathBuf),
}

text_setting!(ScannerAddress: "a host and port, or a path", "\"127.0.0.1:11333\" or \"/run/clamav/clamd.ctl\"", Self::new);

impl ScannerAddress {
    pub(crate) fn new(text: &str) -> Option<Self> {
        match text.starts_with('/') {
            true => Some(Self::Unix(text.into())),
            false => Endpoint::new(text).map(Self::Tcp),
        }
    }
}

impl fmt::Display for ScannerAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp(endpoint) => endpoint.fmt(f),
            Self::Unix(path) => path.display().fmt(f),
        }
    }
}
