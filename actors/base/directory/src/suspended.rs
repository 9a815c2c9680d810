//! Ends the idle sessions of suspended accounts on all nodes. Busy ones end at their next command anyway.

use std::time::Duration;

use message::AccountId;
use runtime::{admin::AdminContext, sessions::end_those_of};

use crate::Directory;

const SERVICE: &str = "end suspended sessions";

/// How long another node may take to catch up and to ask its sessions.
const ANSWER_LIMIT: Duration = Duration::from_secs(10);

/// Tells the sessions of accounts that were just suspended or deleted to end. Returns how many there were.
pub async fn end_sessions(context: &AdminContext, is_meant: &(dyn Fn(AccountId) -> bool + Sync)) -> usize {
    let here = end_those_of(context, is_meant).await;
    let elsewhere: Vec<usize> = context.ask_others(SERVICE, &(), ANSWER_LIMIT).await;
    elsewhere.into_iter().fold(here, usize::saturating_add)
}

/// Lets other nodes end such sessions of this one.
pub fn serve(context: &AdminContext, directory: &Directory) {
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
