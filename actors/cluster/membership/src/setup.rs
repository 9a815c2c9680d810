//! Turns a single server's store into the store of a new cluster: at `cluster init`, and after the loss of a majority.

use std::{collections::BTreeMap, net::SocketAddr, path::Path, time::Duration};

use consensus::{log::Log, make_sole_voter, snapshot_position};
use operation_schema::Problem;
use peers::ClusterAuthority;
use runtime::admin::AdminContext;
use store::{
    blob::MasterKeySource,
    key::{KeyRange, Keyspace},
    options::Options,
    read::{
        directory::{DirectoryRecord, everything, tenant_state},
        spool,
    },
    record::cluster::{ClusterMember, Roster},
    store::Store,
};

use crate::{
    files::{ClusterDir, IdentityFile, Marker},
    roster::{self, FORMAT_LEVEL},
};

/// The number of records for a first account: the account, its address, its domain, and the domain's name.
const FIRST_ACCOUNT_RECORDS: usize = 4;

/// Makes a standalone server the only member of a new cluster, from its next start on. Returns the id of the cluster.
///
/// # Errors
/// When the store or the data directory cannot be written. The node is still alone then.
pub async fn init(context: &AdminContext, name: &str, address: SocketAddr) -> Result<String, Problem> {
    // Prepare the tenants now: cluster members do not write at their start, because they may have no leader.
    directory::tenants::prepare(context).await?;
    let (config, authority) = (context.config(), ClusterAuthority::generate()?);
    // A restored or recovered store has ids with the numbers of earlier members.
    let earlier = context.read(roster::find).await?.unwrap_or_default();
    let mut roster = Roster {
        authority: authority.certificate.clone(),
        authority_key: authority.key.clone(),
        format_level: FORMAT_LEVEL,
        last_number: earlier.last_number.max(config.server.node.get()),
        ..Roster::default()
    };
    let number = roster::add(&mut roster, name, address)?;
    let mut file = IdentityFile {
        identity: authority.issue(number, context.clock.timestamp())?,
        address,
        others: BTreeMap::new(),
    };
    if let Some(sealer) = context.store.sealer()? {
        context.read(Store::save_key_file).await?;
        file.seal(sealer);
    }
    roster::replace(context, &roster).await?;
    context
        .read(move |_| ClusterDir::of(&config.server.data).create(&file, Marker::Init))
        .await?;
    roster::cluster_id(&roster)
}

/// Refuses to replace a store that has been used. Blocks.
///
/// In the development profile even a start that fails creates the account `postmaster` with its domain. With
/// `allows_postmaster` these do not count while they are empty.
pub(crate) fn require_unused(store: &Store, allows_postmaster: bool) -> Result<(), Problem> {
    let view = store.snapshot();
    let mut records = 0;
    let mut postmaster = None;
    let unreadable = everything(&view, |record| {
        records += usize::from(!matches!(record, DirectoryRecord::Tenant(..)));
        if let DirectoryRecord::Account(tenant, _, account) = record
            && account.address.to_string().starts_with("postmaster@")
        {
            postmaster = Some(tenant);
        }
    });

    let is_unused = match postmaster {
        Some(tenant) if allows_postmaster && records == FIRST_ACCOUNT_RECORDS => {
            // Deleted mail that is retained still has its chunks.
            let has_chunks = view.keys(KeyRange::all(Keyspace::Blob)).next().is_some();
            !has_chunks && tenant_state(&view, tenant)?.is_some_and(|state| state.usage.octets == 0)
        }
        _ => records == 0,
    };
    if !is_unused || unreadable > 0 || !spool::tenants(&view)?.is_empty() {
        return Err(Problem::failed(
            "this store has domains, accounts or mail, which joining would delete: use an empty data directory",
        ));
    }
    Ok(())
}

/// A node that was taken out of its cluster without the consent of a majority.
pub struct Survivor {
    /// The node's entry in the roster of its old cluster.
    pub member: ClusterMember,
    /// The names of the other members.
    pub others: Vec<String>,
    /// The index of the last log entry that the node had.
    pub last_index: u64,
}

/// Applies all log entries of a stopped member, committed or not, and turns the member into a standalone server. UIDs are skipped as
/// after a restore, because clients may have seen later ones on the lost nodes. Blocks.
///
/// # Errors
/// Fails if the node is not a cluster member, or its store or log cannot be used. The call can then be repeated.
pub fn detach(data: &Path, options: Options, is_dry_run: bool) -> Result<Survivor, Problem> {
    detach_with_key(data, options, is_dry_run, None)
}

/// Opens a store, unless it is locked. Blocks.
pub(crate) fn open_with_key(
    data: &Path,
    options: Options,
    master_key: Option<&MasterKeySource>,
) -> Result<Store, Problem> {
    let (store, _) = Store::open(data, options)?;
    if let Some(source) = master_key {
        store.set_master_key(MasterKeySource::clone(source));
    }
    store.sealer()?;
    Ok(store)
}

/// [`detach`] for a store that may be encrypted.
///
/// # Errors
/// Fails for the same reasons as [`detach`].
pub fn detach_with_key(
    data: &Path,
    options: Options,
    is_dry_run: bool,
    master_key: Option<&MasterKeySource>,
) -> Result<Survivor, Problem> {
    let dir = ClusterDir::of(data);
    if !dir.exists() {
        return Err(Problem::failed("this node is not in a cluster"));
    }
    let number = dir.identity()?.identity.node()?;
    let store = open_with_key(data, options.clone(), master_key)?;
    let roster = roster::read(&store)?;
    roster::check_level(&roster, FORMAT_LEVEL)?;
    let member = roster.member(number).cloned();
    let member = member.ok_or_else(|| Problem::failed("this node was removed from its cluster"))?;
    let others = roster.members.into_iter().filter(|it| it.number != number);
    let log = Log::open(&dir.log()).map_err(|why| {
        let log = dir.log();
        Problem::failed(format!(
            "cannot open {}: {why}; move it away to recover from the store alone",
            log.display()
        ))
    })?;
    let (applied, _) = snapshot_position(&store.snapshot())?;
    let survivor = Survivor {
        member,
        others: others.map(|it| it.name).collect(),
        last_index: log.last().map_or(applied, |last| last.index.max(applied)),
    };
    if is_dry_run {
        return Ok(survivor);
    }
    // From here on the node must never contact the old members again, because it would be a second leader.
    dir.mark(Marker::Recover)?;
    make_sole_voter(number, &store, &log)?;
    store.close()?;
    drop((store, log));
    let (store, _) = Store::open(
        data,
        Options {
            backup_age: Some(Duration::ZERO),
            ..options
        },
    )?;
    dir.remove()?;
    store.close()?;
    Ok(survivor)
}
