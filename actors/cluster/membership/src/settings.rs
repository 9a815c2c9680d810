//! The settings and certificates that all nodes share.
//!
//! The shared settings are one record in the store. A reload on any node prepares the new configuration, saves the record and only
//! then switches. The `follower` of each other node gives the record to its own reloader. Every reload and start calls `combine`.
//!
//! Other nodes are not asked first, because one that is down would block every reload. A start never changes the
//! record, or a node that returns with an old file would undo changes. The record has no defaults, so two versions can
//! run together until a new setting is used.

mod certificates;
mod follower;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use config::difference;
use operation_schema::Problem;
use parking_lot::{Mutex, MutexGuard};
use runtime::{
    cluster::Cluster as _,
    node::Node,
    reload::{Loaded, Loader},
};
use store::{
    command::{Command, Save},
    key::{SYSTEM_TENANT, cluster::SHARED_SETTINGS},
    propose::ProposeError,
    read::outbound::saved,
    record::cluster::SharedSettings,
};
use tokio::{runtime::Handle, time::timeout};

pub use self::follower::SettingsFollower;
use crate::member::ClusterNode;

/// How long a reload waits for the latest record. Without a leader it continues, and can change this node's own settings.
const CATCH_UP_LIMIT: Duration = Duration::from_secs(3);

/// The number of differing settings that a report names.
const MAX_NAMED: usize = 5;

/// The configuration of a member, and the [`Loader`] of its reloads.
pub struct MemberSettings {
    cluster: ClusterNode,
    /// This node's file, environment and command line.
    sources: Arc<dyn Loader>,
    runtime: Handle,
    state: Mutex<State>,
}

struct State {
    /// The configuration from this node's own file, environment and command line, as of the start or the latest reload.
    own: Loaded,
    /// The record of shared settings that is in use.
    applied: Option<SharedSettings>,
    /// The configuration that the reloader is preparing.
    candidate: Option<Candidate>,
}

struct Candidate {
    own: Loaded,
    /// The shared settings in the store when this configuration was loaded.
    stored: Option<SharedSettings>,
    shared: SharedSettings,
    combined: Loaded,
}

impl MemberSettings {
    /// Replaces the shared part of `loaded` with what the store has. If that cannot be applied, the node starts with its own
    /// configuration, so that it can vote, and its follower reports why. Blocks for a moment.
    pub fn start(cluster: ClusterNode, sources: Arc<dyn Loader>, loaded: &mut Loaded) -> Arc<Self> {
        let state = Mutex::new(State {
            own: loaded.clone(),
            applied: None,
            candidate: None,
        });
        let runtime = Handle::current();
        let settings = Self {
            cluster,
            sources,
            runtime,
            state,
        };
        if let Ok(Some(shared)) = settings.stored()
            && let Ok(combined) = combine(loaded, &shared)
        {
            *loaded = combined;
            settings.state().applied = Some(shared);
        }
        Arc::new(settings)
    }

    /// The settings in this node's own sources at the start or the latest reload, with the hashes of the files that those settings name.
    #[must_use]
    pub fn own(&self) -> Loaded {
        self.state().own.clone()
    }

    /// A loader that shares this node's certificate files again, with their new hashes. The loader changes no setting.
    #[must_use]
    pub fn with_renewed_files(self: Arc<Self>, contents: BTreeMap<String, [u8; 32]>) -> Arc<dyn Loader> {
        Arc::new(RenewedFiles {
            settings: self,
            contents,
        })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    fn stored(&self) -> Result<Option<SharedSettings>, Vec<String>> {
        let stored = saved(
            &self.cluster.node.store.snapshot(),
            &SHARED_SETTINGS,
            SYSTEM_TENANT,
            "",
        );
        stored.map_err(|why| vec![format!("cannot read the shared settings: {why}")])
    }

    /// Builds the record of shared settings and certificates that a reload of this configuration would save.
    fn proposal(&self, own: &Loaded, stored: Option<&SharedSettings>) -> Result<SharedSettings, Vec<String>> {
        let (this, members) = (
            self.cluster.number(),
            self.cluster.state().borrow().members.clone(),
        );
        let mut of_others = stored.map(|it| it.certificates.clone()).unwrap_or_default();
        of_others.retain(|_, it| it.node != this && members.iter().any(|(node, _)| *node == it.node));
        Ok(SharedSettings {
            values: own.sourced.shared(),
            certificates: certificates::propose(&own.sourced.config, this, of_others)
                .map_err(|why| vec![why])?,
        })
    }

    /// Combines this node's own settings with the shared ones for the reloader, and remembers both for [`Loader::commit`].
    fn offer(
        &self,
        own: Loaded,
        stored: Option<SharedSettings>,
        shared: SharedSettings,
    ) -> Result<Loaded, Vec<String>> {
        let combined = combine(&own, &shared)?;
        self.state().candidate = Some(Candidate {
            own,
            stored,
            shared,
            combined: combined.clone(),
        });
        Ok(combined)
    }

    async fn has_leader(&self) -> bool {
        matches!(timeout(CATCH_UP_LIMIT, self.cluster.catch_up()).await, Ok(Ok(())))
    }

    async fn save(&self, candidate: &Candidate) -> Result<(), Problem> {
        // A write without a leader would have an unknown outcome.
        if !self.has_leader().await {
            return Err(Problem::failed("the cluster has no leader"));
        }
        let save = Save::new(&SHARED_SETTINGS, SYSTEM_TENANT, "", &candidate.shared)?;
        let save = save.replacing(candidate.stored.as_ref())?;
        match self.cluster.node.propose(Command::Save(save)).await {
            Ok(_) => Ok(()),
            Err(ProposeError::Unknown) => Err(Problem::failed(
                "the leader did not answer; if it has saved them, all nodes will use them",
            )),
            Err(why) => Err(why.into()),
        }
    }

    /// Reads this node's sources, and names the shared settings that a reload here would change. Blocks.
    fn compare(&self) -> Option<String> {
        let Ok(own) = self.sources.load() else {
            return Some("has a configuration with errors, which `check config` lists".to_owned());
        };
        let values = self.state().applied.as_ref()?.values.clone();
        let Ok(combined) = own.sourced.with_shared(&values) else {
            return Some("has a configuration that conflicts with the shared settings".to_owned());
        };
        let differences = difference(&own.sourced, &combined);
        let keys: Vec<_> = differences
            .iter()
            .take(MAX_NAMED)
            .map(|it| it.key.as_str())
            .collect();
        let more = if differences.len() > MAX_NAMED {
            " and more"
        } else {
            ""
        };
        (!keys.is_empty()).then(|| {
            format!(
                "has a configuration that differs from the shared settings in {}{more}",
                keys.join(", ")
            )
        })
    }
}

impl Loader for MemberSettings {
    fn load(&self) -> Result<Loaded, Vec<String>> {
        let mut own = self.sources.load()?;
        if !self.runtime.block_on(self.has_leader()) {
            own.warnings
                .push("the leader does not answer; the cluster may have newer shared settings".to_owned());
        }
        let stored = self.stored()?;
        let shared = self.proposal(&own, stored.as_ref())?;
        self.offer(own, stored, shared)
    }

    fn commit(&self, loaded: &Loaded) -> Result<(), Vec<String>> {
        // A reloader that was killed may have left a thread that is still loading.
        let candidate = self
            .state()
            .candidate
            .take_if(|it| it.combined.sourced == loaded.sourced);
        let candidate = candidate.ok_or_else(|| vec!["another reload is in progress".to_owned()])?;
        if candidate.stored.as_ref() != Some(&candidate.shared) {
            let saved = self.runtime.block_on(self.save(&candidate));
            saved.map_err(|why| vec![format!("cannot save the shared settings: {why}")])?;
        }
        if let Err(why) = certificates::remove_unused(&loaded.sourced.config) {
            tracing::warn!(target: "angarium::reload", %why, "cannot remove the copy of a certificate");
        }
        let mut state = self.state();
        state.own = candidate.own;
        state.applied = Some(candidate.shared);
        Ok(())
    }
}

/// The loader that shares renewed certificate files; see [`MemberSettings::with_renewed_files`].
struct RenewedFiles {
    settings: Arc<MemberSettings>,
    contents: BTreeMap<String, [u8; 32]>,
}

impl Loader for RenewedFiles {
    fn load(&self) -> Result<Loaded, Vec<String>> {
        let mut own = self.settings.own();
        own.warnings.clear();
        own.contents.clone_from(&self.contents);

        // This node's file may be older than the shared settings, and must not revert the shared settings.
        let stored = self.settings.stored()?;
        let mut shared = self.settings.proposal(&own, stored.as_ref())?;
        if let Some(stored) = &stored {
            shared.values.clone_from(&stored.values);
        }
        self.settings.offer(own, stored, shared)
    }

    fn commit(&self, loaded: &Loaded) -> Result<(), Vec<String>> {
        self.settings.commit(loaded)
    }
}

/// Deletes the record that a store has if it was restored from the backup of a cluster, so that a new cluster does not take it.
pub(crate) async fn forget(node: &Node) -> Result<(), Problem> {
    node.save(SHARED_SETTINGS, SYSTEM_TENANT, "", None).await
}

/// The configuration of a node with these shared settings and certificates. Blocks.
fn combine(own: &Loaded, shared: &SharedSettings) -> Result<Loaded, Vec<String>> {
    let (mut combined, mut values) = (own.clone(), shared.values.clone());
    let files = certificates::install(&own.sourced.config, &shared.certificates);
    values.extend(files.map_err(|why| vec![why])?);
    // Apply the shared values only if they differ, so that equal settings keep their origins in this node's file.
    if values != own.sourced.shared() {
        let sourced = own.sourced.with_shared(&values);
        combined.sourced =
            sourced.map_err(|errors| Vec::from_iter(errors.iter().map(ToString::to_string)))?;
    }
    Ok(combined)
}
