//! What adoption needs from the mail transfer agent (MTA) of the old site: the program that takes mail by SMTP and routes it.

mod planning;

use std::{
    collections::{BTreeMap, BTreeSet},
    net::Ipv4Addr,
    process::Command,
};

pub(crate) use self::planning::{
    plan_local_senders, plan_message_size, plan_trusted_networks, plan_unchecked_senders,
};
use crate::{
    dovecot::User,
    history::{History, LogPlaces},
    opendkim::OpenDkim,
    plan::Plan,
    postfix::Postfix,
    server::Server,
};

/// The client address for all SMTP trials, from a range reserved for documentation. RFC 5737
pub(crate) const STRANGER: Ipv4Addr = Ipv4Addr::new(203, 0, 113, 86);
/// A mail address in a domain that no server has. RFC 2606
pub(crate) const OUTSIDER: &str = "rehearsal@angarium.invalid";

/// The addresses whose routing is asked about. Being in this set does not mean that an address exists.
pub(crate) type KnownAddresses = BTreeSet<String>;

/// The SMTP servers of a site, by the port that clients reach.
pub(crate) type TrialServers<'m> = BTreeMap<u16, Box<dyn TrialServer + 'm>>;

/// A question to an SMTP server: does it accept this sender and this recipient?
#[derive(Clone, Default)]
pub(crate) struct Envelope {
    /// The address of the client, if that is not [`STRANGER`].
    pub(crate) client: Option<Ipv4Addr>,
    /// The name with which the client has logged in.
    pub(crate) login: Option<String>,
    /// Empty for the null sender of a bounce.
    pub(crate) from: String,
    pub(crate) to: String,
}

/// A question about routing: once accepted, where would a message with this envelope go?
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Probe {
    pub(crate) from: String,
    /// An address, or a name without a domain as cron uses it.
    pub(crate) to: String,
}

/// Where the MTA would put one copy of a message, after all aliases and forwards.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Destination {
    /// The mailbox of this address or login. The caller works out whose account that is.
    Mailbox(String),
    /// The mailbox of the machine's user with this name, who need not be a user of Dovecot.
    SystemMailbox(String),
    /// Another server: the host and port in `by`, or else the MX hosts of the domain.
    Sent {
        to: String,
        by: Option<(String, u16)>,
    },
    Discarded,
    /// A program or a file, as the MTA names it.
    Command(String),
}

/// The answer to a [`Probe`]: no destination if the mail bounces, and the MTA's reason if it cannot tell now.
pub(crate) type Routed = Result<Vec<Destination>, String>;

pub(crate) trait Mta: Sync {
    /// The name for people, such as "Postfix".
    fn name(&self) -> &'static str;
    /// The name of its unit in systemd.
    fn service(&self) -> &str;
    fn hostname(&self) -> &str;
    /// The domain of logins that have none.
    fn default_domain(&self) -> &str;
    /// This MTA as Postfix, if it is Postfix. Only a site with Postfix can be adopted from containers.
    fn as_postfix(&self) -> Option<&Postfix>;

    /// Adds what the MTA's settings and tables show to a plan. Returns the addresses to ask about, and the local domains.
    fn plan(
        &self,
        plan: &mut Plan,
        users: &[User],
        dkim: Option<&OpenDkim>,
    ) -> anyhow::Result<(KnownAddresses, Vec<String>)>;

    /// Bans those users from sending whose logins the MTA refuses by its own rules.
    fn plan_logins(&self, _plan: &mut Plan, _users: &mut [User]) {}
    /// Stops reporting a rule as lost in the plan if the logs show that the rule is unused.
    fn excuse_unused_rules(&self, _plan: &mut Plan, _history: &History) {}
    /// False if the MTA is known to write all mail into the mailboxes itself, so that no Sieve script runs.
    fn delivers_through_dovecot(&self) -> bool {
        true
    }

    /// Asks the MTA's own programs where mail would go, and delivers nothing. The answers are in the order of the probes.
    fn route(&self, probes: &[Probe]) -> anyhow::Result<Vec<Routed>>;
    /// The address that a name without a domain stands for.
    fn qualify(&self, name: &str) -> String;
    /// Maps the local address of each Unix user to the address of that user's account, where the two differ.
    fn local_names(&self, _users: &[User]) -> anyhow::Result<BTreeMap<String, String>> {
        Ok(BTreeMap::new())
    }
    /// Where the MTA logs the messages that it takes and delivers.
    fn log_places(&self) -> anyhow::Result<LogPlaces>;
    /// The MTA's SMTP servers, for trials. Empty unless the MTA runs.
    fn trial_servers(&self) -> anyhow::Result<TrialServers<'_>>;
    /// Deletes the messages of [`TrialServer::hold`], including those of an interrupted run.
    fn delete_trials(&self) -> anyhow::Result<()>;

    fn is_running(&self) -> bool;
    /// Whether this instance is the one that the system starts.
    fn is_of_system(&self) -> bool;
    /// Waits for running deliveries to end, and lets no more begin. Mail may still be accepted.
    fn pause(&self) -> anyhow::Result<()>;
    /// Fails if [`pause`](Self::pause) could not see running deliveries end. It disturbs nothing.
    fn check_pause(&self) -> anyhow::Result<()> {
        Ok(())
    }
    /// Closes the ports of a paused MTA.
    fn stop(&self) -> anyhow::Result<()>;
    /// Whether programs of the machine can still have mail delivered by the MTA after [`stop`](Self::stop).
    fn delivers_while_stopped(&self) -> bool {
        false
    }
    /// Undoes [`pause`](Self::pause) and [`stop`](Self::stop).
    fn reopen(&self) -> anyhow::Result<()>;
    /// Moves the queue of the stopped MTA to the new server, and returns the number of messages.
    fn hand_over_queue(&self, server: &Server, plan: &mut Plan) -> anyhow::Result<usize>;
    /// The MTA's own `sendmail`, with the options that select this instance. The caller adds `-oi -f SENDER -- RECIPIENTS`.
    fn sendmail(&self) -> Command;
}

/// The SMTP server of one port, for questions that deliver nothing.
pub(crate) trait TrialServer {
    /// For each envelope the first refusal, or else the reply to RCPT. Policy services may decide about senders and recipients, but
    /// they also greylist, so they are only asked with `asks_policy`.
    fn replies(&self, envelopes: &[Envelope], asks_policy: bool) -> anyhow::Result<Vec<String>>;
    /// The reply to a whole message for [`OUTSIDER`]. The caller must [delete](Mta::delete_trials) the message.
    fn hold(&self, login: Option<String>, from: &str, text: &str) -> anyhow::Result<String>;
    /// The header of the message that has got this reply from [`hold`](Self::hold).
    fn header(&self, reply: &str) -> anyhow::Result<String>;
    /// Whether mail also passes through a content filter, whose changes a test message in the hold queue does not show.
    fn has_content_filter(&self) -> bool;
}
