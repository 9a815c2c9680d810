//! The sections `inbound` and `dns_lists`.

use std::time::Duration;

use message::DomainName;

use crate::{
    section::section,
    setting::choices,
    values::{
        duration::{DAY, HOUR, MINUTE, SECOND},
        network::{Network, loopback},
    },
};

choices! {
    /// What happens to mail that fails a check, from the mildest to the strictest.
    pub enum InboundAction {
        /// The message is delivered, and the result is recorded.
        Note = "note",
        /// The message is delivered into Junk.
        Junk = "junk",
        /// The message is held in the queue until an administrator releases it, or it expires.
        Quarantine = "quarantine",
        /// The message is refused.
        Reject = "reject",
    }
}

section! {
    /// Checks of mail from other servers. An action is "note" (deliver it and record the result), "junk", "quarantine" (hold it
    /// in the queue) or "reject".
    pub struct InboundConfig: Shared {
        /// Networks whose mail is not checked: your own relays, gateways and secondary mail servers.
        trusted: Vec<Network> = loopback();

        /// Whether a client that has not logged in and is not trusted gets 550 5.7.1 for MAIL FROM an address in a domain of this
        /// server. That also refuses your own mail that another server forwards to you, or sends in your name.
        refuse_local_senders: bool = false;

        /// Whether SPF, DKIM, DMARC and ARC are verified. The DNS servers are those of outbound.dns.
        authentication: bool = true;

        /// Whether the built-in spam signals file mail in Junk. They need no training, and never refuse a message. With
        /// authentication, the reverse DNS name of each client is looked up for them.
        signals: bool = true;

        /// The action if DMARC fails and the domain of the author has p=reject.
        dmarc_reject: InboundAction = InboundAction::Reject;

        /// The action if DMARC fails and the domain of the author has p=quarantine.
        dmarc_quarantine: InboundAction = InboundAction::Junk;

        /// The action if SPF fails ("-all") and neither DMARC nor a signature of the sender's domain passes. Forwarded mail
        /// often fails SPF.
        spf_fail: InboundAction = InboundAction::Note;

        /// The time limit for all lookups about a client and its sender, and again for those about a message (RFC 7208
        /// §4.6.4: at least 20 seconds).
        dns_timeout: Duration = 20 * SECOND, SECOND..=2 * MINUTE;

        /// Whether a message gets 451 4.4.3 if DMARC has no result because DNS fails. With false it is delivered, although it
        /// may be forged.
        defer_on_dns_failure: bool = true;

        /// The sum of the weights in dns_lists at which a client is blocked.
        block_threshold: i32 = 1, 1..=1_000;

        /// The action for blocked clients.
        blocked: InboundAction = InboundAction::Reject;

        /// The action for clients without a reverse DNS name (PTR) that resolves back to their address. Without it this is not
        /// checked.
        reverse_name: Option<InboundAction> = None;

        /// The action for clients whose name in EHLO is ours, is not fully qualified, or does not exist. Without it this is
        /// not checked.
        helo: Option<InboundAction> = None;

        /// Whether unknown senders get 451 4.7.1 at first, unless they pass SPF or are on an allow list (RFC 6647).
        greylisting: bool = false;

        /// How long a greylisted sender must wait.
        greylisting_delay: Duration = MINUTE, SECOND..=HOUR;

        /// How long mail stays in quarantine. Then it is deleted; its sender is not told. Keep it below store.trail_retention,
        /// so that the trail still tells why.
        quarantine_retention: Duration = 10 * DAY, SECOND..=365 * DAY;

        /// Whether users get a daily digest of their mail in quarantine, and may release it on their account page. They never see
        /// what a virus scanner has caught.
        self_release: bool = false;
    }
}

section! {
    /// A DNS block list or allow list of client addresses, or a list of domains (RFC 5782). Replies and trails show its name, not its zone.
    pub struct DnsList: Shared {
        /// The zone. Required.
        zone: Option<DomainName> = None;

        /// What a listing adds to the score of a client; negative for an allow list. See inbound.block_threshold.
        weight: i32 = 1, -1_000..=1_000;

        /// If above 0, a listing adds this many points to the built-in spam signals, of which 5 mean Junk, and weight is not used.
        points: u32 = 0, 0..=10;

        /// Whether the list contains domains, which are taken from the links in a message. Needs points.
        links: bool = false;

        /// A name below the zone that the list always has, if it is not "2.0.0.127", or "test" for a list of domains.
        test_entry: Option<String> = None;

        /// The answers that count, such as `["127.0.0.2", "127.0.0.4/30"]`; without any, all that are not error codes.
        codes: Vec<Network> = Vec::new();

        /// The time limit for a lookup.
        timeout: Duration = 3 * SECOND, Duration::from_millis(100)..=2 * MINUTE;
    }
}
