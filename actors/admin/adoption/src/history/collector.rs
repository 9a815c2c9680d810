//! Joins the log lines about each message, and keeps the distinct logins, senders and recipients that they show, up to limits.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap, HashSet},
    hash::{BuildHasher as _, RandomState},
    net::IpAddr,
};

use jiff::civil::Date;

use super::{History, LocalMail, LoginUse, is_plain};
use crate::{
    mta::{OUTSIDER, STRANGER},
    routing::domain_of,
};

/// The most distinct entries of each kind (logins, senders, recipients) that are kept.
const MAX_THINGS: usize = 100_000;
/// The most client addresses that are kept for each login.
const MAX_CLIENTS: usize = 16;
/// The most messages that are remembered at a time. Beyond that, all are forgotten.
const MAX_MESSAGES: usize = 100_000;
/// The longest queue id that is accepted, in bytes. Real ids are shorter, even in the long format.
const MAX_ID_BYTES: usize = 32;

/// The facts about the old site that are needed to interpret its logs.
#[derive(Default)]
pub(super) struct SiteFacts {
    /// The domains for which the site takes mail.
    pub(super) domains: BTreeSet<String>,
    /// The domain of a recipient that has none, such as `root`.
    pub(super) origin: String,
    /// The ports that take logins, by the `syslog_name` of their Postfix service.
    pub(super) ports: BTreeMap<String, Vec<u16>>,
    /// The names of the machine's users.
    pub(super) users: BTreeMap<u32, String>,
    /// The name of `--try-login`, with which the rehearsal itself logs in.
    pub(super) trial_login: Option<String>,
}

pub(super) enum Submitter {
    /// A client that has logged in with this name.
    Login(String),
    /// A program of the machine's user with this name.
    LocalUser(String),
}

/// A message of a user that is still in the queue.
struct Submission {
    submitter: Submitter,
    sender: Option<String>,
}

pub(super) struct Collector {
    pub(super) history: History,
    /// The day of the line that is being read.
    pub(super) day: Date,
    site: SiteFacts,
    /// The users' messages that are still in the queue, by queue id.
    submissions: HashMap<String, Submission>,
    /// Hashes of the Message-IDs in the log that is being read.
    message_ids: HashSet<u64>,
    hasher: RandomState,
}

impl Collector {
    pub(super) fn new(site: SiteFacts) -> Self {
        Self {
            history: History::default(),
            day: Date::MAX,
            site,
            submissions: HashMap::new(),
            message_ids: HashSet::new(),
            hasher: RandomState::new(),
        }
    }

    /// Forgets the messages of the previous log, because logs are not read in the order of time, and the journal repeats the files.
    pub(super) fn begin_log(&mut self) {
        self.submissions.clear();
        self.message_ids.clear();
    }

    pub(super) fn ports_of(&self, syslog_name: &str) -> Vec<u16> {
        self.site.ports.get(syslog_name).cloned().unwrap_or_default()
    }

    pub(super) fn user_with_id(&self, uid: u32) -> String {
        let name = self.site.users.get(&uid).cloned();
        name.unwrap_or_else(|| format!("uid-{uid}"))
    }

    /// Records a successful login. Returns its name in lower case, unless the login does not count as history, like the rehearsal's own.
    pub(super) fn login(&mut self, mut login: LoginUse, client: Option<IpAddr>) -> Option<String> {
        login.name = login.name.to_lowercase();
        let is_trial =
            self.site.trial_login.as_ref() == Some(&login.name) && client.is_some_and(|it| it.is_loopback());
        if !is_plain(&login.name) || is_trial || client == Some(STRANGER.into()) {
            return None;
        }

        let name = login.name.clone();
        if self.history.logins.contains_key(&login) || self.has_room(self.history.logins.len(), "logins") {
            let clients = self.history.logins.entry(login).or_default();
            if clients.len() < MAX_CLIENTS {
                clients.extend(client.map(|client| client.to_canonical()));
            }
        }
        Some(name)
    }

    /// Records that a message has entered the queue under an id, which an earlier message may have had. `submitter` is `None` for mail
    /// from a stranger.
    pub(super) fn arrival(&mut self, queue_id: &str, submitter: Option<Submitter>) {
        self.submissions.remove(queue_id);
        if self.submissions.len() >= MAX_MESSAGES {
            self.submissions.clear();
        }

        if let Some(submitter) = submitter
            && queue_id.len() <= MAX_ID_BYTES
        {
            let submission = Submission {
                submitter,
                sender: None,
            };
            self.submissions.insert(queue_id.to_owned(), submission);
        }
    }

    /// Records the Message-ID of a message. Content filters and Sieve's `redirect` give messages of others to `sendmail`. They are known
    /// by their repeated Message-ID.
    pub(super) fn message_id(&mut self, queue_id: &str, message_id: &str) {
        if self.message_ids.len() >= MAX_MESSAGES {
            self.message_ids.clear();
        }

        let is_repeated = !self.message_ids.insert(self.hasher.hash_one(message_id));
        let submitter = self.submissions.get(queue_id).map(|it| &it.submitter);
        if is_repeated && matches!(submitter, Some(Submitter::LocalUser(_))) {
            self.submissions.remove(queue_id);
        }
    }

    pub(super) fn sender(&mut self, queue_id: &str, sender: &str) {
        let Some(submission) = self.submissions.get_mut(queue_id) else {
            return;
        };
        let sender = sender.to_lowercase();
        if !is_lasting(&sender) || !sender.contains('@') {
            return;
        }

        submission.sender = Some(sender.clone());
        if let Submitter::Login(name) = &submission.submitter {
            let pair = (name.clone(), sender);
            if self.history.senders.contains(&pair) || self.has_room(self.history.senders.len(), "senders") {
                self.history.senders.insert(pair);
            }
        }
    }

    /// Records a successful delivery for a recipient as the client has named it. With `is_of_site`, the line shows that the site has a
    /// mailbox or an alias for it, even if its domain is in no table.
    pub(super) fn delivery(&mut self, queue_id: &str, recipient: &str, is_of_site: bool) {
        if !is_lasting(recipient) {
            return;
        }
        let mut to = self.qualified(&recipient.to_lowercase());

        if is_of_site || self.site.domains.contains(domain_of(&to)) {
            let recipients = &self.history.recipients;
            if recipients.contains_key(&to) || self.has_room(recipients.len(), "recipients") {
                *self.history.recipients.entry(to.clone()).or_default() += 1;
            }
        } else {
            OUTSIDER.clone_into(&mut to);
        }

        if let Some(Submission {
            submitter: Submitter::LocalUser(user),
            sender: Some(from),
        }) = self.submissions.get(queue_id)
            && is_plain(user)
        {
            let mail = LocalMail {
                user: user.clone(),
                from: from.clone(),
                to,
            };
            let known = &self.history.local_mail;
            if known.contains(&mail) || self.has_room(known.len(), "messages of programs") {
                self.history.local_mail.insert(mail);
            }
        }
    }

    pub(super) fn router(&mut self, name: &str) {
        if is_plain(name) && self.history.routers.len() < MAX_THINGS {
            self.history.routers.insert(name.to_owned());
        }
    }

    pub(super) fn end(&mut self, queue_id: &str) {
        self.submissions.remove(queue_id);
    }

    /// Programs write `root`, `root@localhost`, or `root@` and the short name of the machine.
    fn qualified(&self, address: &str) -> String {
        let (local, domain) = address.split_once('@').unwrap_or((address, ""));
        if domain.contains('.') && !domain.starts_with("localhost.") {
            return address.to_owned();
        }
        format!("{local}@{}", self.site.origin)
    }

    /// Whether another entry can be kept for a kind that has `count` entries already. A kept entry is dated with the day of its log
    /// line.
    fn has_room(&mut self, count: usize, kind: &str) -> bool {
        if count >= MAX_THINGS {
            self.history
                .gaps
                .insert(format!("there are more than {MAX_THINGS} different {kind}"));
            return false;
        }
        self.history.since = Some(self.history.since.map_or(self.day, |since| since.min(self.day)));
        true
    }
}

/// Whether an address is worth testing. An address of the Sender Rewriting Scheme (SRS) is made for a single forwarded message.
fn is_lasting(address: &str) -> bool {
    let lower = address.to_lowercase();
    let is_rewritten = ["srs0", "srs1"].iter().any(|start| {
        lower
            .strip_prefix(start)
            .is_some_and(|rest| rest.starts_with(['=', '+', '-']))
    });

    is_plain(address) && !is_rewritten && !lower.ends_with("angarium.invalid")
}
