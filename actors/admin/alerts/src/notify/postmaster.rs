//! The postmaster of the default tenant as a receiver of alerts, for a server whose configured receivers are missing or fail.
//!
//! The ledger treats the postmaster like any receiver, so only the leader writes, and each alert comes once. A queued alert has no
//! return path, so it causes neither a bounce nor an automatic reply.

use std::{sync::Arc, time::Duration};

use config::{AlertReceiver, Config, ReceiverKind};
use directory::{Directory, Resolution};
use message::Timestamp;
use operation_schema::Problem;
use runtime::{admin::AdminContext, clock::is_due};
use store::command::DEFAULT_TENANT;

use super::{ledger::Notification, mailbox};
use crate::Severity;

/// The name of the receiver in `alert list` and `alert test`.
const NAME: &str = "postmaster";
/// The name of the receiver if a configured receiver is already called [`NAME`].
const SECOND_NAME: &str = "alerts.postmaster";
const HOUR: Duration = Duration::from_secs(60 * 60);
/// The number of messages in an hour after which warnings and resolutions wait. Problems that come and go must not fill the mailbox.
const MAX_PER_HOUR: usize = 10;
/// The number of messages in an hour after which errors wait, too.
const MAX_WITH_ERRORS: usize = 20;

/// The configuration, with the postmaster as a receiver. If there are other receivers, the postmaster gets only the alerts that those
/// receivers fail to take.
pub(super) fn config_with_receiver(context: &AdminContext) -> Arc<Config> {
    let mut config = context.config();
    if config.alerts.postmaster && resolve(context) != Resolution::Unknown {
        let receiver = AlertReceiver {
            kind: ReceiverKind::Email,
            ..AlertReceiver::default()
        };
        let name = if config.notify.contains_key(NAME) {
            SECOND_NAME
        } else {
            NAME
        };
        Arc::make_mut(&mut config)
            .notify
            .insert(name.to_owned(), receiver);
    }
    config
}

/// Whether a receiver is the postmaster. The postmaster is the only receiver of email without an address: the configuration requires
/// one.
pub(super) fn is_postmaster(receiver: &AlertReceiver) -> bool {
    receiver.kind == ReceiverKind::Email && receiver.to.is_none()
}

/// Where mail for the postmaster goes; `Unknown` if the default tenant has no account.
pub(super) fn resolve(context: &AdminContext) -> Resolution {
    match context.service::<Directory>() {
        Ok(directory) => directory.snapshot().postmaster(DEFAULT_TENANT),
        Err(_) => Resolution::Unreadable,
    }
}

pub(super) async fn mail(context: &AdminContext, config: &Config, text: &[u8]) -> Result<(), Problem> {
    match resolve(context) {
        local @ Resolution::Local(..) => mailbox::mail(context, config, local, text).await,
        _ => Err(Problem::failed("the mailbox of the postmaster cannot be found")),
    }
}

/// When the postmaster got the messages of the last hour. A restart forgets these times.
#[derive(Default)]
pub(super) struct RecentMessages(Vec<Timestamp>);

impl RecentMessages {
    /// Removes from `due` the notifications above the hourly limits. The ledger offers them again in each round.
    pub(super) fn limit(&mut self, due: &mut Vec<Notification>, now: Timestamp) {
        self.0.retain(|sent| !is_due(*sent + HOUR, HOUR, now));

        let mut count = self.0.len();
        due.retain(|notification| {
            let is_error = !notification.is_resolved && notification.symptom.level == Severity::Error;
            let is_allowed = count < if is_error { MAX_WITH_ERRORS } else { MAX_PER_HOUR };
            count += usize::from(is_allowed);
            is_allowed
        });
    }

    pub(super) fn add(&mut self, count: usize, now: Timestamp) {
        self.0.extend(std::iter::repeat_n(now, count));
    }
}

#[cfg(test)]
mod tests {
    use super::{super::ledger::Symptom, *};

    /// How many of 100 notifications of a level may be sent in a minute.
    fn allowed(recent: &mut RecentMessages, level: Severity, minute: u64) -> usize {
        let now = Timestamp::from_secs(60 * minute);
        let notification = |_| Notification {
            symptom: Symptom {
                alert: "disk".to_owned(),
                level,
                what: String::new(),
                why: String::new(),
                evidence: String::new(),
                command: String::new(),
                cause: None,
            },
            server: String::new(),
            since: now,
            is_resolved: false,
        };
        let mut due = Vec::from_iter((0..100).map(notification));
        recent.limit(&mut due, now);
        recent.add(due.len(), now);
        due.len()
    }

    #[test]
    fn the_postmaster_gets_no_flood_and_warnings_keep_no_error_waiting() {
        let mut recent = RecentMessages::default();
        assert_eq!(allowed(&mut recent, Severity::Warning, 0), 10);
        assert_eq!(allowed(&mut recent, Severity::Warning, 1), 0);
        assert_eq!(allowed(&mut recent, Severity::Error, 2), 10);
        assert_eq!(allowed(&mut recent, Severity::Error, 59), 0);
        assert_eq!(allowed(&mut recent, Severity::Warning, 62), 10);
    }
}
