//! Whether the clients of `mynetworks` may relay, and as whom. That depends on the restrictions, too.

use super::{NewServer, OldPort};
use crate::{
    mta::{Envelope, OUTSIDER},
    plan::{Plan, Verdict, some_of},
    settings::SettingValue,
    site::Survey,
};

const ITEM: &str = "postfix:mynetworks";
/// The most users whose addresses the relay client tries as senders.
const MAX_SENDERS: usize = 20;

/// Whether the old site has relayed a test message from the first address of its first IPv4 network in `mynetworks`.
pub(super) enum Networks {
    Unknown,
    Relayed {
        port: u16,
        envelope: Envelope,
        /// The envelopes with users' addresses as senders that the old site has refused from this client.
        refused: Vec<Envelope>,
    },
    Refused,
}

impl Networks {
    pub(super) fn ask(smtp: &[OldPort<'_>], survey: &mut Survey) -> Self {
        let networks = survey
            .plan
            .settings
            .iter()
            .find_map(|(_, setting)| match &setting.value {
                SettingValue::Plain(value) if setting.path == ["relays", "mynetworks", "networks"] => {
                    value.as_array()
                }
                _ => None,
            });
        let client = networks
            .into_iter()
            .flatten()
            .find_map(|network| network.as_str()?.split('/').next()?.parse().ok());
        if client.is_none() || smtp.is_empty() {
            return Self::Unknown;
        }

        let envelope = Envelope {
            client,
            to: OUTSIDER.to_owned(),
            ..Envelope::default()
        };
        let mut answer = Self::Refused;
        for old in smtp {
            match old
                .server
                .replies(std::slice::from_ref(&envelope), false)
                .as_deref()
            {
                Ok([reply]) if reply.starts_with('2') => {
                    return Self::Relayed {
                        port: old.port,
                        refused: refused_senders(old, &envelope, survey),
                        envelope,
                    };
                }
                Ok([reply]) if reply.starts_with('5') || reply.starts_with("454") => {}
                _ => answer = Self::Unknown,
            }
        }
        answer
    }

    pub(super) fn correct(&self, plan: &mut Plan) {
        if !matches!(self, Self::Refused) {
            return;
        }

        plan.settings
            .retain(|(_, setting)| setting.path.first().is_none_or(|section| section != "relays"));
        for item in plan.items.iter_mut().filter(|item| item.name == ITEM) {
            item.verdict = Verdict::Changed;
            item.detail =
                "the old site has not let them relay, so they become no relay; see [relays.NAME]".to_owned();
        }
    }

    pub(super) fn compare(&self, new: &NewServer<'_>, plan: &mut Plan) -> anyhow::Result<()> {
        let Self::Relayed {
            port,
            envelope,
            refused,
        } = self
        else {
            return Ok(());
        };

        let answer = new.what_if(*port, None, envelope, None)?;
        if let Some(refusal) = answer.envelope_refusal() {
            plan.impossible(
                ITEM,
                format!(
                    "the old site relays their mail, and Angarium refuses it ({refusal}); see [relays.mynetworks]"
                ),
            );
        }

        // On the new server, a trusted network may use either all sender addresses or only its account's. Programs use many, so the plan
        // allows all.
        let mut now_accepted = Vec::new();
        for envelope in refused {
            if new
                .what_if(*port, None, envelope, None)?
                .envelope_refusal()
                .is_none()
            {
                now_accepted.push(envelope.from.clone());
            }
        }
        if !now_accepted.is_empty() {
            let detail = format!(
                "programs in the trusted networks needed a login to send as a user, such as {}, and now need none; \
                 set relays.mynetworks.any_sender = false, and give its account their senders with account identity add",
                some_of(now_accepted)
            );
            plan.impossible("mynetworks:senders", detail);
        }
        Ok(())
    }
}

/// Repeats the relay test with the addresses of users as senders. Returns the envelopes that the old site has refused.
fn refused_senders(old: &OldPort<'_>, relayed: &Envelope, survey: &mut Survey) -> Vec<Envelope> {
    let users = survey.users.iter().filter(|user| user.can_send());
    let envelopes = Vec::from_iter(users.take(MAX_SENDERS).map(|user| Envelope {
        from: user.address.clone(),
        ..relayed.clone()
    }));

    match old.server.replies(&envelopes, false) {
        Ok(replies) => {
            let refused = envelopes
                .into_iter()
                .zip(replies)
                .filter(|(_, reply)| reply.starts_with('5'));
            refused.map(|(envelope, _)| envelope).collect()
        }
        Err(error) => {
            survey
                .plan
                .not_checked("mynetworks:senders", format!("{error:#}"));
            Vec::new()
        }
    }
}
