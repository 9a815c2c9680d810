//! Bans offenders, keeps the bans in memory equal to those in the store, and saves the counters.
//!
//! Supervised by the root. If it dies, limits and bans stay in force; new offenders are not banned until it has restarted.

use std::{path::PathBuf, sync::Arc, time::Duration};

use config::Config;
use runtime::node::Node;
use store::{
    apply::{Rejected, rejected::Noun},
    command::{self, BanDuration, Command, Proposal},
    propose::ProposeError,
    read,
    record::ban::{Ban, Network, Origin},
};
use supervision::{Actor, ActorError, Context, Drained, Inspection, Settings, Tasks, Timer};
use telemetry::LIMITS_BANS_BEGUN;
use tokio::time::Instant;

use crate::{Limits, Offence, bans::Bans, file::SavedCounters};

/// How often the counters are saved and expired bans are removed from memory.
const SAVE_EVERY: Duration = Duration::from_secs(60);

/// How far the clock of the node that has made a ban may be ahead.
const MAX_CLOCK_OFFSET: Duration = Duration::from_secs(60);

/// Automatic banning stops when there are this many bans.
const MAX_BANS: usize = 100_000;

/// The name of the file with the counters in the data directory.
pub const FILE: &str = "limits";

/// Messages to the [`LimitsActor`].
pub enum Msg {
    /// A ban was committed or removed.
    BanChanged(Network, Option<Ban>),
    /// Changes of bans may have been missed: read them again.
    ReadBans,
    /// Ban a network for this offence.
    Ban(Network, Offence),
    /// Sent by the actor's timer: save the counters and forget expired bans.
    Save,
}

/// The arguments for starting the [`LimitsActor`].
pub struct Args {
    /// Store, clock, ids and threads.
    pub node: Node,
    /// The rate limits and bans that the actor maintains.
    pub limits: Limits,
    /// The configuration.
    pub config: Arc<Config>,
}

/// The actor that bans offenders and saves the counters of rate limits.
pub struct LimitsActor;

/// The state of the [`LimitsActor`].
pub struct State {
    args: Args,
    timer: Timer,
    _read_again: Timer,
    /// In a cluster, the task that sends counts to the other nodes.
    _sharing: Tasks,
}

impl Actor for LimitsActor {
    const CLASS: &'static str = "limits";
    type Msg = Msg;
    type Args = Args;
    type State = State;

    async fn pre_start(ctx: &Context<Msg>, args: Args) -> Result<State, ActorError> {
        let _ = args.limits.shared.actor.set(ctx.address());
        let mut sharing = ctx.tasks();
        if args.node.cluster.is_some() {
            sharing.spawn("sharing", args.limits.share(args.node.clone()));
        }
        let state = State {
            _sharing: sharing,
            timer: ctx.after(SAVE_EVERY, Msg::Save),
            // Read the bans again after the start, because they may change before this actor can receive messages.
            _read_again: ctx.after(Duration::ZERO, Msg::ReadBans),
            args,
        };
        // The listeners start later, so banned clients are refused from the beginning.
        state.read_bans().await?;
        state.load().await?;
        Ok(state)
    }

    async fn handle(ctx: &Context<Msg>, msg: Msg, state: &mut State) -> Result<(), ActorError> {
        match msg {
            Msg::BanChanged(network, ban) => state.ban_changed(network, ban.as_ref()),
            Msg::ReadBans => state.read_bans().await?,
            Msg::Ban(network, offence) => state.ban(network, offence).await,
            Msg::Save => {
                state.remove_expired();
                state.lift_misdated().await;
                state.save().await?;
                state.timer = ctx.after(SAVE_EVERY, Msg::Save);
            }
        }
        Ok(())
    }

    async fn configure(_: &Context<Msg>, settings: &Settings, state: &mut State) -> Result<(), ActorError> {
        state.args.config = settings.shared_of::<Config>();
        state.args.limits.configure(&state.args.config);
        Ok(())
    }

    async fn drain(_: &Context<Msg>, _: Instant, state: &mut State) -> Result<Drained, ActorError> {
        state.save().await?;
        Ok(Drained::Now)
    }

    fn inspect(state: &State) -> Inspection {
        let limits = &state.args.limits;
        Inspection::default().with("bans", limits.bans().len()).with(
            "refused",
            limits.shared.refused.load(std::sync::atomic::Ordering::Relaxed),
        )
    }
}

impl State {
    fn ban_changed(&self, network: Network, ban: Option<&Ban>) {
        self.args.limits.bans_mut().set(network, ban);
        match ban {
            Some(ban) => {
                if self.args.node.cluster.is_some() {
                    self.args.limits.forget_offences(network.first());
                }
                LIMITS_BANS_BEGUN.count(1);
                tracing::warn!(
                    target: "angarium::security",
                    %network,
                    reason = ban.reason,
                    until = ban.until.map(tracing::field::display),
                    automatic = ban.origin == Origin::Automatic,
                    count = ban.count,
                    "banned"
                );
            }
            None => tracing::warn!(target: "angarium::security", %network, "ban removed"),
        }
    }

    async fn read_bans(&self) -> Result<(), ActorError> {
        let now = self.args.node.clock.steady();
        let read = move |view: &store::view::View| {
            let mut bans = Bans::default();
            let read = read::directory::bans(view, |network, ban| {
                if ban.holds(now) {
                    bans.set(network, Some(&ban));
                }
            });
            read.map(|()| bans)
        };
        let bans = self.args.node.read_until_available(read).await?;
        *self.args.limits.bans_mut() = bans.map_err(ActorError::because)?;
        Ok(())
    }

    fn remove_expired(&self) {
        let now = self.args.node.clock.steady();
        for network in self.args.limits.bans_mut().remove_expired(now) {
            tracing::info!(target: "angarium::security", %network, "ban expired");
        }
    }

    /// Lifts the automatic bans that were made while the clock was ahead. If this fails, the next tick tries again.
    async fn lift_misdated(&self) {
        let node = &self.args.node;
        if !node.is_leading() {
            return;
        }

        let misdated = self
            .args
            .limits
            .bans()
            .automatic_after(node.clock.latest() + MAX_CLOCK_OFFSET);
        for network in misdated {
            if let Err(error) = node.propose(Command::Unban(command::Unban { network })).await {
                tracing::warn!(target: "angarium::security", %network, %error, "cannot lift a ban that begins in the future");
                return;
            }
        }
    }

    /// Bans a network automatically. If the ban cannot be stored, further offences cause another attempt.
    async fn ban(&self, network: Network, offence: Offence) {
        let (limits, reason) = (&self.args.config.limits, offence.name());
        if !limits.ban {
            tracing::warn!(target: "angarium::security", %network, reason, "not banned because limits.ban is off");
            return;
        }
        if self.args.limits.bans().len() >= MAX_BANS {
            tracing::error!(target: "angarium::security", %network, reason, "not banned because there are too many bans");
            return;
        }
        let command = Command::Ban(command::Ban {
            network,
            reason: reason.to_owned(),
            term: BanDuration::Growing {
                first: limits.ban_first,
                longest: limits.ban_longest,
            },
        });
        // The store counts the ban's duration from the time of the proposal.
        let node = &self.args.node;
        let proposal = Proposal::new(node.ids.id(), node.clock.steady(), command);
        match node.store.propose(proposal).await {
            Ok(_) | Err(ProposeError::Rejected(Rejected::Exists(Noun::Ban))) => {}
            Err(why) => {
                tracing::error!(target: "angarium::security", %network, reason, %why, "cannot ban");
            }
        }
    }

    fn file(&self) -> PathBuf {
        self.args.config.server.data.join(FILE)
    }

    async fn load(&self) -> Result<(), ActorError> {
        let (file, limits) = (self.file(), self.args.limits.clone());
        let now = self.args.node.clock.steady();
        let load = move || match SavedCounters::read(&file) {
            Ok(None) => {}
            Ok(Some(saved)) => limits.restore(&saved, now),
            Err(why) => {
                tracing::warn!(target: "angarium::limits", file = %file.display(), %why, "cannot read the counters of rate limits; they start at zero");
            }
        };
        self.args.node.reads.run(load).await
    }

    async fn save(&self) -> Result<(), ActorError> {
        let (file, limits) = (self.file(), self.args.limits.clone());
        let now = self.args.node.clock.steady();
        let save = move || {
            if let Err(why) = limits.save(now).write(&file) {
                tracing::warn!(target: "angarium::limits", file = %file.display(), %why, "cannot save the counters of rate limits");
            }
        };
        self.args.node.reads.run(save).await
    }
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use fixture::Fixture;
    use message::time::Timestamp;
    use store::{apply::Change, feed::Feed};
    use supervision::{Address, alone};

    use super::*;
    use crate::MailSender;

    const PEER: &str = "192.0.2.7";

    /// An actor with a store and a data directory.
    struct Bench {
        fixture: Fixture,
        limits: Limits,
        actor: Address<Msg>,
        changes: store::feed::Changes,
        _directory: tempfile::TempDir,
    }

    impl Bench {
        async fn new(change: impl FnOnce(&mut config::LimitsConfig)) -> Self {
            let mut fixture = Fixture::new().await;
            let directory = tempfile::tempdir().unwrap();
            let config = Arc::make_mut(&mut fixture.config);
            config.server.data = directory.path().to_owned();
            change(&mut config.limits);
            let limits = Limits::new(&fixture.config, fixture.clock);
            let changes = fixture.store.changes();
            let actor = start(&fixture, &limits).await;
            Self {
                fixture,
                limits,
                actor,
                changes,
                _directory: directory,
            }
        }

        /// Waits for the next change of a ban and tells the actor, as the feed does.
        async fn next_change(&mut self) -> (Network, Option<Ban>) {
            loop {
                let Some(Feed::Committed(group)) = self.changes.next().await else {
                    continue;
                };
                for change in group.iter().flat_map(|committed| &committed.changes) {
                    if let Change::Ban(network, ban) = change {
                        let _ = self.actor.cast(Msg::BanChanged(*network, ban.clone()));
                        return (*network, ban.clone());
                    }
                }
            }
        }

        async fn propose(&self, command: Command) {
            let proposal = self.fixture.proposal(command);
            self.fixture.store.propose(proposal).await.unwrap();
        }

        async fn ban(&mut self, network: Network) {
            let ban = command::Ban {
                network,
                reason: "spam".to_owned(),
                term: BanDuration::Operator(None),
            };
            self.propose(Command::Ban(ban)).await;
            assert_eq!(self.next_change().await.0, network);
        }
    }

    async fn start(fixture: &Fixture, limits: &Limits) -> Address<Msg> {
        let args = Args {
            limits: limits.clone(),
            node: fixture.node.clone(),
            config: Arc::clone(&fixture.config),
        };
        let actor = alone::<LimitsActor>(Settings::default(), args);
        until(|| actor.cast(Msg::ReadBans).is_ok()).await;
        actor
    }

    async fn until(mut holds: impl FnMut() -> bool) {
        let waits = async {
            while !holds() {
                tokio::task::yield_now().await;
            }
        };
        tokio::time::timeout(Duration::from_secs(30), waits)
            .await
            .unwrap();
    }

    fn peer() -> IpAddr {
        PEER.parse().unwrap()
    }

    fn is_banned(limits: &Limits, peer: IpAddr) -> bool {
        limits.listener("mx").admit(peer).err() == Some(crate::Exceeded::Banned)
    }

    #[tokio::test]
    async fn bans_offenders_once() {
        let mut bench = Bench::new(|limits| limits.auth_failures = 3).await;
        bench.limits.offences(peer(), Offence::AuthFailure, 2);
        assert!(!is_banned(&bench.limits, peer()));
        bench.limits.offence(peer(), Offence::AuthFailure);
        let (network, ban) = bench.next_change().await;
        let ban = ban.unwrap();
        assert_eq!(network.to_string(), PEER);
        assert_eq!((ban.origin, &*ban.reason), (Origin::Automatic, "failed log-ins"));
        assert_eq!(
            ban.until.map(|until| until - ban.since),
            Some(bench.fixture.config.limits.ban_first)
        );
        until(|| is_banned(&bench.limits, peer())).await;
        // An open session can cause further offences.
        bench.limits.offences(peer(), Offence::AuthFailure, 3);
        let other = "192.0.2.8".parse().unwrap();
        bench.limits.offences(other, Offence::AuthFailure, 3);
        assert_eq!(bench.next_change().await.0.to_string(), "192.0.2.8");
    }

    #[tokio::test]
    async fn automatic_bans_can_be_turned_off() {
        let mut bench = Bench::new(|limits| limits.ban = false).await;
        bench.limits.offences(peer(), Offence::AuthFailure, 10_000);
        until(|| bench.actor.depth() == 0).await;
        bench.ban("198.51.100.0/24".parse().unwrap()).await;
    }

    #[tokio::test]
    async fn bans_and_counters_survive_a_restart() {
        let mut bench = Bench::new(|limits| limits.messages_per_address = 2).await;
        let network = "192.0.2.0/24".parse().unwrap();
        bench.ban(network).await;
        until(|| is_banned(&bench.limits, peer())).await;
        let source = MailSender {
            peer: "198.51.100.1".parse().unwrap(),
            account: None,
            tenant: None,
            domain: None,
        };
        assert!(bench.limits.message(source).is_ok());
        assert!(bench.limits.message(source).is_ok());
        bench.actor.cast(Msg::Save).unwrap();
        let file = bench.fixture.config.server.data.join(FILE);
        until(|| file.exists()).await;
        let limits = Limits::new(&bench.fixture.config, bench.fixture.clock);
        let _next = start(&bench.fixture, &limits).await;
        assert!(is_banned(&limits, peer()));
        assert!(limits.message(source).is_err());
        bench.propose(Command::Unban(command::Unban { network })).await;
        bench.next_change().await;
        until(|| !is_banned(&bench.limits, peer())).await;
    }

    #[tokio::test]
    async fn a_damaged_file_is_replaced() {
        let bench = Bench::new(|_| {}).await;
        let file = bench.fixture.config.server.data.join(FILE);
        std::fs::write(&file, b"damaged").unwrap();
        let limits = Limits::new(&bench.fixture.config, bench.fixture.clock);
        let next = start(&bench.fixture, &limits).await;
        next.cast(Msg::Save).unwrap();
        until(|| matches!(SavedCounters::read(&file), Ok(Some(saved)) if saved.at > Timestamp::default()))
            .await;
    }
}
