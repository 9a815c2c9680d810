//! Whether a stranger may write as one of the site's users.

use super::{NewServer, OldPort, THREADS};
use crate::{
    mta::{Envelope, OUTSIDER},
    plan::{Plan, some_of},
    program::in_parallel,
};

const ITEM: &str = "senders:forged";

/// A site that looks senders up in DNS refuses the made-up outside address, but not the empty sender of a bounce.
const HONEST_SENDERS: [&str; 2] = [OUTSIDER, ""];

/// What the port for other servers has answered to a client without a login.
#[derive(Default)]
pub(super) struct Forgeries {
    port: u16,
    /// An envelope from each user, and whether the old site has accepted it.
    answers: Vec<(Envelope, bool)>,
}

impl Forgeries {
    /// Asks the old site whether a stranger may send as each user. `recipient` is an address that takes mail.
    pub(super) fn ask(
        smtp: &[OldPort<'_>],
        users: &[&str],
        recipient: Option<&str>,
        plan: &mut Plan,
    ) -> Self {
        let (Some(old), Some(recipient)) = (smtp.iter().find(|old| !old.is_for_users), recipient) else {
            return Self::default();
        };
        let senders = HONEST_SENDERS.into_iter().chain(users.iter().copied());
        let envelopes = Vec::from_iter(senders.map(|from| Envelope {
            from: from.to_owned(),
            to: recipient.to_owned(),
            ..Envelope::default()
        }));
        let replies = match old.server.replies(&envelopes, false) {
            Ok(replies) => replies,
            Err(error) => {
                plan.not_checked(ITEM, format!("{error:#}"));
                return Self::default();
            }
        };

        // A refusal says nothing about the sender unless the same mail from an outside address is accepted.
        let mut honest = replies.iter().take(HONEST_SENDERS.len());
        if let Some(reply) = replies
            .first()
            .filter(|_| !honest.any(|reply| reply.starts_with('2')))
        {
            plan.not_checked(
                ITEM,
                format!("the old site has answered an honest stranger with {reply}"),
            );
            return Self::default();
        }
        let answers = envelopes
            .into_iter()
            .zip(replies)
            .skip(HONEST_SENDERS.len())
            .filter(|(_, reply)| !reply.starts_with('4'))
            .map(|(envelope, reply)| (envelope, reply.starts_with('2')));
        Self {
            port: old.port,
            answers: answers.collect(),
        }
    }

    /// Plans `inbound.refuse_local_senders` if the old site refuses strangers who forge the addresses of most users. If it refuses only a
    /// few, it has rules for those senders, and none against forgery.
    pub(super) fn correct(&self, plan: &mut Plan) {
        let refused = self.answers.iter().filter(|(_, is_accepted)| !is_accepted);
        if refused.count() * 2 > self.answers.len() {
            let item = plan.changed(
                "senders:strangers",
                "as before, a stranger who writes as a user is refused; inbound.refuse_local_senders also refuses the other addresses of the site's domains, except from inbound.trusted",
            );
            plan.set(item, &["inbound", "refuse_local_senders"], true);
        }
    }

    pub(super) fn compare(&self, new: &NewServer<'_>, plan: &mut Plan) -> anyhow::Result<()> {
        let due = new.due(self.answers.iter());
        let decisions = in_parallel(&due, THREADS, |(envelope, _)| {
            new.what_if(self.port, None, envelope, None)
        });

        let mut now_accepted = Vec::new();
        let mut now_refused = Vec::new();
        for ((envelope, was_accepted), decision) in due.iter().zip(decisions) {
            let is_accepted = decision?.envelope_refusal().is_none();
            if is_accepted && !was_accepted {
                now_accepted.push(envelope.from.clone());
            } else if !is_accepted && *was_accepted {
                now_refused.push(envelope.from.clone());
            }
        }

        if now_accepted.is_empty() && now_refused.is_empty() && !due.is_empty() {
            plan.agreed(
                ITEM,
                "strangers who write as a user are accepted or refused as they were",
            );
        }
        if !now_accepted.is_empty() {
            let people = some_of(now_accepted);
            plan.impossible(
                ITEM,
                format!("the old site refuses strangers who write as {people}, and Angarium takes such mail; set inbound.refuse_local_senders, or use sender deny"),
            );
        }
        if !now_refused.is_empty() {
            let people = some_of(now_refused);
            plan.changed(
                "senders:outside",
                format!("other servers, such as that of a shop, can no longer send mail from {people} to this site; see inbound.trusted"),
            );
        }
        Ok(())
    }
}
