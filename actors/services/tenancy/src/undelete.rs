//! How long deletions can be undone: turns the keeping of deleted mail on and off, and deletes accounts for good.

use config::Config;
use directory::{Directory, deleted};
use maintenance::sweeper::remove_leftovers;
use message::Timestamp;
use operation_schema::Problem;
use runtime::admin::AdminContext;
use store::{
    command::Command,
    key::{SYSTEM_TENANT, expunged::KEEPS_EXPUNGED, tenant::ONLY},
    read::retention::holds,
    record::expunged::KeepsExpunged,
    space::Space,
    view::View,
};

/// Writes or removes the flag in the store that says that deleted mail is kept for undeleting. On a full disk no deleted mail is kept, so
/// that deleting makes room.
pub(crate) async fn follow_settings(context: &AdminContext, directory: &Directory) -> Result<(), Problem> {
    let config = context.config();
    let is_off = config.store.undelete_mail.is_zero();
    let is_wanted =
        !is_off && context.store.space(0) != Space::Low && directory::has_format_level(context).await?;
    if context
        .read_saved(KEEPS_EXPUNGED, SYSTEM_TENANT, ONLY)
        .await?
        .is_some()
        == is_wanted
    {
        return Ok(());
    }

    let mark = is_wanted.then_some(&KeepsExpunged);
    context.save(KEEPS_EXPUNGED, SYSTEM_TENANT, ONLY, mark).await?;
    if is_off {
        for &tenant in directory.snapshot().tenants().keys() {
            remove_leftovers(context, context.config(), tenant).await?;
        }
    } else if !is_wanted {
        tracing::warn!(target: "angarium::store", "the disk is full, so mail that is deleted now cannot come back");
    }
    Ok(())
}

/// The commands that delete for good the accounts which have waited long enough, unless they are under a legal hold. Blocks.
pub(crate) fn expired_accounts(
    view: &View,
    directory: &Directory,
    config: &Config,
    now: Timestamp,
) -> Result<Vec<Command>, Problem> {
    let mut commands = Vec::new();
    for found in deleted::all(view)? {
        if found.deleted.at + config.store.undelete_accounts <= now
            && directory.snapshot().is_loaded(found.tenant)
            && holds(view, found.tenant)?.on(&[found.id]).is_none()
        {
            commands.extend(found.vacate(view, &directory.snapshot())?);
            commands.push(found.purge(view)?);
        }
    }
    Ok(commands)
}
