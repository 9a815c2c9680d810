//! Whether the clients of `mynetworks` may relay. That depends on the restrictions, too.

use super::{NewServer, OldPort};
use crate::{
    mta::{Envelope, OUTSIDER},
    plan::{Plan, Verdict},
    settings::SettingValue,
    site::Survey,
};

const ITEM: &str = "postfix:mynetworks";

/// What the old site has done with the mail of the first address of the first network of IPv4.
pub(super) enum Networks {
    Unknown,
    Relayed { port: u16, envelope: Envelope },
    Refused,
}

impl Networks {
    pub(super) fn ask(smtp: &[OldPort<'_>], survey: &Survey) -> Self {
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
        let Self::Relayed { port, envelope } = self else {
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
        Ok(())
    }
}
