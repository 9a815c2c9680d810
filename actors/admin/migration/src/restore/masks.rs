//! The masked addresses of an account that is created again from a backup.

use std::sync::Arc;

use directory::{accounts::FoundAccount, masks};
use operation_schema::Problem;
use runtime::admin::AdminContext;
use store::{
    command::{Batch, Command, Save},
    key::masks::{MASK_OWNERS, MASKS, MASKS_MADE},
    record::masks::{MaskOwner, MasksMade},
};

use super::extract::Extract;

/// Restores the masked addresses. Each is a command of its own, because all may not fit into one. A repetition skips the masks that the
/// account has got, so it undoes no later block or deletion.
pub(super) async fn add(
    context: &AdminContext,
    extract: &Arc<Extract>,
    old: FoundAccount,
    new: &FoundAccount,
) -> Result<(), Problem> {
    let extract = Arc::clone(extract);
    let in_backup = context.read(move |_| masks::of_account(&extract.store.snapshot(), old.tenant, old.id));

    let tenant = new.tenant;
    let account = new.id.to_string();
    let owner = MaskOwner(new.id);
    for mask in in_backup.await? {
        let id = masks::id(&mask.address);
        if context.read_saved(MASK_OWNERS, tenant, &id).await?.as_ref() == Some(&owner) {
            continue;
        }

        let before = context.read_saved(MASKS_MADE, tenant, &account).await?;
        let made = MasksMade(before.as_ref().map_or(0, |made| made.0) + 1);
        let saves = [
            Save::new(&MASKS_MADE, tenant, &account, &made)?.replacing(before.as_ref())?,
            Save::new(&MASK_OWNERS, tenant, &id, &owner)?,
            Save::new(&MASKS, tenant, &format!("{account}/{id}"), &mask)?,
        ];
        let batch = Batch(saves.map(Command::Save).into());
        context.propose(Command::Batch(batch)).await?;
    }
    Ok(())
}
