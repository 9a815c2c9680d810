//! Reads and changes the record of the members.

use std::net::SocketAddr;

use data_encoding::HEXLOWER;
use message::id::NodeId;
use operation_schema::Problem;
use peers::ClusterAuthority;
use runtime::node::Node;
use store::{
    apply::Rejected,
    command::{Command, Save},
    key::{SYSTEM_TENANT, cluster::ROSTER},
    propose::ProposeError,
    read::{self, ReadError},
    record::cluster::{ClusterMember, MemberMode, Roster},
    store::Store,
};

/// The format level of this build. The leader raises [`Roster::format_level`] to this level when all members report it.
pub(crate) const FORMAT_LEVEL: u32 = runtime::cluster::FORMAT_LEVEL;

/// The cluster format level from which mail is written in the newest format of the store.
pub(crate) const STORE_FORMAT_LEVEL: u32 = 9;

/// The name of the store record that lists the cluster's members.
const RECORD: &str = "roster";
/// The most members of a cluster: five voters, and learners that replace them.
const MAX_MEMBERS: usize = 9;
/// The longest name of a node, which is the maximum length of a host name.
const MAX_NAME: usize = 253;
/// The most attempts to change the roster when the change conflicts with others.
const ATTEMPTS: usize = 8;

/// The roster (the list of members), if the store has ever been in a cluster. Blocks.
pub(crate) fn find(store: &Store) -> Result<Option<Roster>, ReadError> {
    read::record(&store.snapshot(), &ROSTER.named(SYSTEM_TENANT, RECORD))
}

/// Reads the roster, which the store of a cluster member must have. Blocks.
pub(crate) fn read(store: &Store) -> Result<Roster, Problem> {
    find(store)?.ok_or_else(|| Problem::failed("the store has no record of the cluster"))
}

pub(crate) async fn replace(node: &Node, roster: &Roster) -> Result<(), Problem> {
    node.save(ROSTER, SYSTEM_TENANT, RECORD, Some(roster)).await
}

/// Changes the roster by compare and swap. `change` may be called several times.
pub(crate) async fn update<T>(
    node: &Node,
    change: impl Fn(&mut Roster) -> Result<T, Problem>,
) -> Result<T, Problem> {
    for _ in 0..ATTEMPTS {
        let old = node.try_read(read).await?;
        let mut new = old.clone();
        let result = change(&mut new)?;
        let save = Save::new(&ROSTER, SYSTEM_TENANT, RECORD, &new)?.replacing(Some(&old))?;
        match node.propose(Command::Save(save)).await {
            Ok(_) => return Ok(result),
            Err(ProposeError::Rejected(Rejected::Stale(_))) => {}
            Err(why) => return Err(why.into()),
        }
    }
    Err(Problem::unavailable("the members are being changed; try again"))
}

/// Adds a member with the next number.
pub(crate) fn add(roster: &mut Roster, name: &str, address: SocketAddr) -> Result<NodeId, Problem> {
    let is_valid = |b: u8| b.is_ascii_alphanumeric() || b"-._".contains(&b);
    if name.is_empty() || name.len() > MAX_NAME || !name.bytes().all(is_valid) {
        return Err(Problem::usage(
            "the name of a node has only letters, digits, dots, - and _",
        ));
    }
    if let Some(other) = roster
        .members
        .iter()
        .find(|it| it.name == name || it.address == address)
    {
        let (name, address) = (&other.name, other.address);
        return Err(Problem::failed(format!(
            "{name} at {address} is a member already: choose another --name and --address, or run `cluster remove {name}`"
        )));
    }
    if roster.members.len() >= MAX_MEMBERS {
        return Err(Problem::failed(format!(
            "a cluster has at most {MAX_MEMBERS} members"
        )));
    }
    let number = NodeId::new(roster.last_number).next();
    let number = number.ok_or_else(|| Problem::failed("all numbers for nodes have been used"))?;
    roster.last_number = number.get();
    roster.members.push(ClusterMember {
        number,
        name: name.to_owned(),
        address,
        mode: MemberMode::Active,
    });
    Ok(number)
}

/// Refuses a build that could not read what the others write.
pub(crate) fn check_level(roster: &Roster, supported: u32) -> Result<(), Problem> {
    match roster.format_level {
        level if level > supported => Err(Problem::failed(format!(
            "the cluster uses format level {level}, and this version supports only {supported}: install a newer one"
        ))),
        _ => Ok(()),
    }
}

pub(crate) fn authority(roster: &Roster) -> ClusterAuthority {
    ClusterAuthority {
        certificate: roster.authority.clone(),
        key: roster.authority_key.clone(),
    }
}

/// The id of a cluster is the beginning of the fingerprint of its authority.
pub(crate) fn cluster_id(roster: &Roster) -> Result<String, Problem> {
    Ok(HEXLOWER.encode(&peers::fingerprint(&roster.authority)?[..8]))
}
