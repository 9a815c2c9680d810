//! Ends the idle sessions of suspended accounts on all nodes. Busy ones end at their next command anyway.
//! The reset of a password ends connections in the same way.

use std::time::Duration;

use message::AccountId;
use runtime::{admin::AdminContext, sessions::end_those_of};

use crate::Directory;

const SERVICE: &str = "end suspended sessions";
const ACCOUNT_SERVICE: &str = "end connections of an account";

/// How long another node may take to catch up and to ask its sessions.
const ANSWER_LIMIT: Duration = Duration::from_secs(10);

/// Tells the sessions of accounts that were just suspended or deleted to end. Returns how many there were.
pub async fn end_sessions(context: &AdminContext, is_meant: &(dyn Fn(AccountId) -> bool + Sync)) -> usize {
    let here = end_those_of(context, is_meant).await;
    let elsewhere: Vec<usize> = context.ask_others(SERVICE, &(), ANSWER_LIMIT).await;
    elsewhere.into_iter().fold(here, usize::saturating_add)
}

/// Tells the connections of an account that is not suspended to end, on all nodes.
pub async fn end_connections(context: &AdminContext, account: AccountId) {
    end_those_of(context, &|other| other == account).await;
    context
        .ask_others::<usize>(ACCOUNT_SERVICE, &account, ANSWER_LIMIT)
        .await;
}

async fn end_connections_here(context: AdminContext, directory: Directory, account: AccountId) -> usize {
    // Otherwise a client could log in again with the old password. A node that cannot catch up ends all its sessions.
    drop(directory.catch_up().await);
    end_those_of(&context, &|other| other == account).await
}

/// Lets other nodes end such sessions of this one.
pub fn serve(context: &AdminContext, directory: &Directory) {
    let own_context = context.clone();
    let own_directory = directory.clone();
    context.serve(ACCOUNT_SERVICE, move |account| {
        end_connections_here(own_context.clone(), own_directory.clone(), account)
    });

    let shared = (context.clone(), directory.clone());
    context.serve(SERVICE, move |()| {
        let (context, directory) = shared.clone();
        async move {
            // A node that cannot catch up ends all its sessions.
            drop(directory.catch_up().await);
            end_those_of(&context, &|account| {
                let snapshot = directory.snapshot();
                snapshot.is_suspended(account) || snapshot.tenant(account).is_none()
            })
            .await
        }
    });
}
