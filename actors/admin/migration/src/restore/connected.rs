//! The connected accounts of an account that is created again from a backup.

use directory::accounts::FoundAccount;
use message::id::{AccountId, TenantId};
use operation_schema::Problem;
use store::{
    command::{Command, Save},
    key::fetching::{CONNECTED_ACCOUNTS, FETCH_PROGRESS, source_name},
    read::fetching::connected_accounts,
    record::fetching::{ConnectedAccounts, FetchProgress, SourceState},
    view::View,
};

/// The commands that restore the connected accounts. They are restored as paused, because they can recognise the account's mail only
/// when all of it is back. Blocks.
pub(super) fn commands(
    backup: &View,
    old: &FoundAccount,
    tenant: TenantId,
    account: AccountId,
) -> Result<Vec<Command>, Problem> {
    let mut sources = connected_accounts(backup, old.tenant, old.id)?;
    if sources.is_empty() {
        return Ok(Vec::new());
    }

    let mut commands = Vec::new();
    for source in &mut sources {
        if source.state == SourceState::Active {
            source.state = SourceState::Paused;
        }
        let name = source_name(account, source.id);
        let progress = Save::new(&FETCH_PROGRESS, tenant, &name, &FetchProgress::default())?;
        commands.push(Command::Save(progress));
    }

    let list = Save::new(
        &CONNECTED_ACCOUNTS,
        tenant,
        &account.to_string(),
        &ConnectedAccounts(sources),
    )?;
    commands.push(Command::Save(list));
    Ok(commands)
}
