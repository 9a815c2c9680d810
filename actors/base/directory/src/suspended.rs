//! Asks all nodes to close the connections of suspended or deleted accounts now, and to count those connections.
//!
//! These requests can be lost, and no login depends on them: each node [closes](crate::credentials::connections) the connections of
//! an ended credential by itself. The requests are needed for the count that a command reports, for connections without a
//! credential, such as those of relays, and for nodes that run an earlier version.

use std::{future::ready, time::Duration};

use futures_util::future::join_all;
use message::{AccountId, TenantId};
use runtime::{admin::AdminContext, sessions::end_those_of};
use serde::{Deserialize, Serialize};

use crate::Directory;

const END_SUSPENDED_SERVICE: &str = "end suspended sessions";
const END_CONNECTIONS_SERVICE: &str = "end connections of an account";
const COUNT_CONNECTIONS_SERVICE: &str = "count logged-in connections";
const CATCH_UP_SERVICE: &str = "catch up with the directory";

/// Timeout for another node to catch up with the directory and to tell its sessions to end.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// Timeout for another node to count its connections. It is short, because a suspension waits for the count.
const COUNT_TIMEOUT: Duration = Duration::from_secs(1);

/// The account or tenant whose connections are counted.
#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
#[non_exhaustive]
pub enum Owner {
    /// The connections of one account.
    Account(AccountId),
    /// The connections of all accounts of a tenant.
    Tenant(TenantId),
}

/// Counts the logged-in connections of an account or tenant, on all nodes.
///
/// A command that reports how many sessions it ends must count before its change. Afterwards, the nodes may have closed the
/// connections by themselves before [`end_sessions`] finds them.
pub async fn count_connections(context: &AdminContext, owner: Owner) -> usize {
    let directory = context.service::<Directory>();
    let here = directory.map_or(0, |directory| count_connections_here(directory, owner));
    let elsewhere: Vec<usize> = context
        .ask_others(COUNT_CONNECTIONS_SERVICE, &owner, COUNT_TIMEOUT)
        .await;
    elsewhere.into_iter().fold(here, usize::saturating_add)
}

fn count_connections_here(directory: &Directory, owner: Owner) -> usize {
    let snapshot = directory.snapshot();
    directory.connection_credentials.count(|account| match owner {
        Owner::Account(id) => account == id,
        Owner::Tenant(id) => snapshot.tenant(account) == Some(id),
    })
}

/// Tells the sessions of accounts that were just suspended or deleted to end, on all nodes. `is_meant` selects the accounts on this
/// node. Returns the number of sessions.
pub async fn end_sessions(context: &AdminContext, is_meant: &(dyn Fn(AccountId) -> bool + Sync)) -> usize {
    let here = end_those_of(context, is_meant).await;
    let elsewhere: Vec<usize> = context
        .ask_others(END_SUSPENDED_SERVICE, &(), ANSWER_TIMEOUT)
        .await;
    elsewhere.into_iter().fold(here, usize::saturating_add)
}

/// Tells the connections of an account that is not suspended to end, on all nodes.
pub async fn end_connections(context: &AdminContext, account: AccountId) {
    end_those_of(context, &|other| other == account).await;
    context
        .ask_others::<usize>(END_CONNECTIONS_SERVICE, &account, ANSWER_TIMEOUT)
        .await;
}

/// The names of the other nodes that do not confirm that their directory has caught up with all changes so far.
pub async fn nodes_behind(context: &AdminContext) -> Vec<String> {
    let members = context
        .cluster_state(|state| state.members.clone())
        .unwrap_or_default();
    let others = members
        .into_iter()
        .filter(|(number, _)| *number != context.number());

    let answers = others.map(|(number, name)| async move {
        let has_caught_up = context
            .ask::<bool>(number, CATCH_UP_SERVICE, &(), ANSWER_TIMEOUT)
            .await;
        if has_caught_up.unwrap_or(false) {
            None
        } else {
            Some(name)
        }
    });
    join_all(answers).await.into_iter().flatten().collect()
}

async fn end_connections_here(context: AdminContext, directory: Directory, account: AccountId) -> usize {
    // Wait until this node's directory has the latest changes, or a disconnected client could log in again with the old password. A
    // failure of the wait is ignored, because a node that cannot get the changes ends all its sessions anyway.
    drop(directory.catch_up().await);
    end_those_of(&context, &|other| other == account).await
}

/// Registers the cluster services through which other nodes count and end this node's connections, and make this node's directory catch
/// up with the latest changes.
pub fn serve(context: &AdminContext, directory: &Directory) {
    let own_context = context.clone();
    let own_directory = directory.clone();
    context.serve(END_CONNECTIONS_SERVICE, move |account| {
        end_connections_here(own_context.clone(), own_directory.clone(), account)
    });

    let own_directory = directory.clone();
    context.serve(COUNT_CONNECTIONS_SERVICE, move |owner| {
        ready(count_connections_here(&own_directory, owner))
    });

    let own_directory = directory.clone();
    context.serve(CATCH_UP_SERVICE, move |()| {
        let directory = own_directory.clone();
        async move { directory.catch_up().await.is_ok() }
    });

    let shared = (context.clone(), directory.clone());
    context.serve(END_SUSPENDED_SERVICE, move |()| {
        let (context, directory) = shared.clone();
        async move {
            // Wait for the latest changes of the directory. A failure is ignored, because a node that cannot get them ends all its
            // sessions anyway.
            drop(directory.catch_up().await);
            end_those_of(&context, &|account| {
                let snapshot = directory.snapshot();
                snapshot.is_suspended(account) || snapshot.tenant(account).is_none()
            })
            .await
        }
    });
}
