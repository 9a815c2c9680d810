//! Operations on bans.

use std::time::Duration;

use message::time::Timestamp;
use operation_schema::{Problem, Spec, Time, words::quoted};
use runtime::admin::{AdminContext, Arg, Call, Changed, Notes, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    command::{self, BanDuration, Command, Unban},
    engine::StoreError,
    read,
    record::ban::{Ban, MAX_REASON_OCTETS, Network, Origin},
    store::Store,
};

/// All bans, also those that have ended.
fn all(store: &Store) -> Result<Vec<(Network, Ban)>, StoreError> {
    let mut bans = Vec::new();
    read::directory::bans(&store.snapshot(), |network, ban| bans.push((network, ban)))?;
    Ok(bans)
}

async fn find(context: &AdminContext, network: &Network) -> Result<Option<Ban>, Problem> {
    let mut bans = context.read(all).await?.into_iter();
    Ok(bans.find(|(known, _)| known == network).map(|(_, ban)| ban))
}

/// Ban an IP address or a network
#[derive(Deserialize, JsonSchema)]
pub struct BanAdd {
    /// An address or a network, such as 192.0.2.7 or 2001:db8::/64
    network: Arg<Network>,
    /// How long, such as 12h or 7d; without end unless given
    r#for: Option<Arg<Duration>>,
}

impl Operation for BanAdd {
    const SPEC: Spec = Spec::change("ban add", "ban remove");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let (network, term) = (self.network.0, self.r#for.map(|term| term.0));
        let reason = call.reason.clone().unwrap_or_else(|| "by hand".to_owned());
        if reason.is_empty() || reason.len() > MAX_REASON_OCTETS {
            return Err(Problem::usage(format!(
                "--reason: expected 1 to {MAX_REASON_OCTETS} octets"
            )));
        }
        let what = match term {
            Some(term) => format!("ban {network} for {}", config::print_duration(term)),
            None => format!("ban {network}"),
        };
        // Undoing this restores the previous ban.
        let before = find(context, &network).await?;
        let undo = before.and_then(|ban| line_of(&network, &ban, context.clock.steady()));
        let change = call
            .change(what)
            .with("seconds", term.map(|term| term.as_secs()))
            .undone_by(undo.unwrap_or_else(|| format!("ban remove {network}")));
        let at = context.clone();
        let work = async move {
            let ban = command::Ban {
                network,
                reason,
                term: BanDuration::Operator(term.map(|term| at.clock.steady() + term)),
            };
            at.propose(Command::Ban(ban)).await?;
            Ok(Notes::default())
        };
        change.make(context, work).await
    }
}

/// List the bans, also those that have ended
#[derive(Deserialize, JsonSchema)]
pub struct BanList {}

/// A ban.
#[derive(Serialize, JsonSchema)]
pub struct BanRow {
    network: String,
    active: bool,
    since: Time,
    until: Option<Time>,
    origin: &'static str,
    /// Automatic bans of this network in a row; each is longer than the one before.
    in_a_row: u32,
    reason: String,
}

impl Operation for BanList {
    const SPEC: Spec = Spec::read("ban list");
    type Answer = Vec<BanRow>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Self::Answer, Problem> {
        let now = context.clock.steady();
        let row = |(network, ban): (Network, Ban)| BanRow {
            network: network.to_string(),
            active: ban.holds(now),
            since: ban.since.into(),
            until: ban.until.map(Into::into),
            origin: match ban.origin {
                Origin::Operator => "administrator",
                Origin::Automatic => "automatic",
            },
            in_a_row: ban.count,
            reason: ban.reason,
        };
        Ok(context.read(all).await?.into_iter().map(row).collect())
    }
}

/// Remove a ban
#[derive(Deserialize, JsonSchema)]
pub struct BanRemove {
    /// The address or network, as ban list shows it
    network: Arg<Network>,
}

impl Operation for BanRemove {
    const SPEC: Spec = Spec::change("ban remove", "ban add");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let network = self.network.0;
        let Some(ban) = find(context, &network).await? else {
            return Err(Problem::not_found(format!("{network} is not banned")));
        };
        let mut change = call.change(format!("remove the ban of {network}"));
        if let Some(line) = line_of(&network, &ban, context.clock.steady()) {
            change = change.undone_by(line);
        }
        let at = context.clone();
        let work = async move {
            at.propose(Command::Unban(Unban { network })).await?;
            Ok(Notes::default())
        };
        change.make(context, work).await
    }
}

/// The command line that restores a ban for its remaining time; `None` if the ban has ended.
fn line_of(network: &Network, ban: &Ban, now: Timestamp) -> Option<String> {
    let term = match ban.until {
        None => String::new(),
        Some(until) if until <= now => return None,
        Some(until) => {
            let seconds = until.since(now).as_secs().max(1);
            format!(" --for {}", config::print_duration(Duration::from_secs(seconds)))
        }
    };
    Some(format!(
        "ban add {network}{term} --reason {}",
        quoted(&ban.reason)
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_removed_ban_can_be_made_again_for_the_rest_of_its_time() {
        for (until, expected) in [
            (None, Some("ban add 192.0.2.0/24 --reason 'spam \"run\"'")),
            (
                Some(8_200),
                Some("ban add 192.0.2.0/24 --for 2h --reason 'spam \"run\"'"),
            ),
            (Some(1_000), None),
        ] {
            let ban = Ban {
                since: Timestamp::EPOCH,
                until: until.map(Timestamp::from_secs),
                reason: "spam \"run\"".to_owned(),
                origin: Origin::Operator,
                count: 0,
            };
            let line = line_of(
                &"192.0.2.0/24".parse().unwrap(),
                &ban,
                Timestamp::from_secs(1_000),
            );
            assert_eq!(line.as_deref(), expected);
        }
    }
}
