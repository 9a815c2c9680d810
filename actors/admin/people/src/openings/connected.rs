//! Connected accounts. An intruder's server could put mail into the account, and would get the replies to that mail.

use directory::{accounts::FoundAccount, argument};
use operation_schema::Problem;
use store::{
    command::{ChangeOutbox, Command, OutboxChange, Save},
    key::fetching::CONNECTED_ACCOUNTS,
    read::fetching::connected_accounts,
    record::fetching::{ConnectedAccounts, SourceState},
};

use super::Search;

/// Finds the connected accounts. They are paused rather than deleted, so that the owner can resume their own without getting old mail
/// again.
pub(super) fn accounts(search: &mut Search<'_>) -> Result<(), Problem> {
    let &FoundAccount { tenant, id, .. } = search.account;
    let before = connected_accounts(search.view, tenant, id)?;

    let mut after = before.clone();
    for source in &mut after {
        let what = format!("{} at {}", source.address, source.server);
        if let Some(server) = source.send_through.take() {
            search.ended(
                "sending through a provider",
                format!("as {} through {server}", source.address),
            );
        }
        // Turn off deletion at the provider. Otherwise the provider's copies would be deleted as soon as the owner resumes the source.
        if source.delete_after.take().is_some() {
            search.ended(
                "deletion at a provider",
                format!("of the mail that is fetched from {what}"),
            );
        }
        if source.state == SourceState::Active {
            source.state = SourceState::Paused;
            search.ended("connected account", what);
        } else {
            let command = format!("fetch delete {} {}", search.address, argument(&source.address));
            search.by_hand(
                "connected account",
                format!("{what}, which is not fetched"),
                command,
            );
        }
    }

    if after != before {
        let save = Save::new(
            &CONNECTED_ACCOUNTS,
            tenant,
            &id.to_string(),
            &ConnectedAccounts(after),
        )?;
        search.found.endings.push(Command::Save(save));
        search
            .found
            .endings
            .push(Command::ChangeOutbox(Box::new(ChangeOutbox {
                tenant,
                account: id,
                change: OutboxChange::Notify,
            })));
    }
    Ok(())
}
