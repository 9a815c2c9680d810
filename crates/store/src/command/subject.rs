//! Whose records a command changes, which decides the shard that applies it.

use message::id::TenantId;

use super::{Batch, BulkAction, Command, Erase, Offload, Receivers};
use crate::key::SYSTEM_TENANT;

impl Command {
    /// The tenant of most of its records; `None` if only stored records tell. It may change those of other tenants, too.
    #[must_use]
    pub fn tenant(&self) -> Option<TenantId> {
        Some(match self {
            Self::KeepDecoyKey(_)
            | Self::Ban(_)
            | Self::Unban(_)
            | Self::WriteAuditEntry(_)
            | Self::SetMaintenanceJob(_) => SYSTEM_TENANT,

            Self::Batch(Batch(commands)) => return tenant_of_batch(commands),
            Self::IfUnchanged(it) => return it.command.tenant(),
            Self::Save(it) => return it.tenant(),
            Self::RecordUsage(it) => it.tenants.first()?.0,
            Self::Bulk(it) => match &it.action {
                BulkAction::Plan(_) | BulkAction::Forget(_) => SYSTEM_TENANT,
                BulkAction::Copy(_, copy) => copy.to.tenant,
                BulkAction::Run(_) => return None,
            },
            Self::Emit(it) => match &it.to {
                Receivers::Webhook(owner, _) => *owner,
                Receivers::All | Receivers::Streams => it.event.tenant,
            },
            // A copy for another tenant changes the counters of that one.
            Self::Settle(it) => it.accept.as_ref().map_or(it.tenant, |copy| copy.spooled.tenant),
            Self::Erase(Erase::Begin(tenant) | Erase::Keys(tenant, _)) => *tenant,
            Self::Offload(Offload::Begin(name) | Offload::Abandon(name) | Offload::Forget(_, name)) => {
                name.tenant
            }
            Self::Offload(Offload::Finish(object) | Offload::Replace(object)) => object.name.tenant,

            Self::Accept(it) => it.spooled.tenant,
            Self::SetWebhook(it) => it.owner,
            Self::Train(it) => it.model.tenant,
            Self::CopyMessages(it) => it.to.tenant,
            Self::MoveItem(it) => it.to.tenant,
            Self::Unexpunge(it) => it.to.tenant,
            Self::RequireEmpty(it) => it.0.tenant,
            Self::ExpungeForGood(it) => it.0.mailbox.tenant,
            Self::ChangeOwnFlags(it) => it.change.mailbox.tenant,

            Self::ChangeFlags(it) => it.mailbox.tenant,
            Self::Expunge(it) => it.mailbox.tenant,
            Self::ImportMessages(it) => it.mailbox.tenant,
            Self::MarkRecent(it) => it.mailbox.tenant,
            Self::SetAcl(it) => it.mailbox.tenant,
            Self::DeleteMailbox(it) => it.mailbox.tenant,
            Self::RequireMessage(it) => it.mailbox.tenant,
            Self::AlignMailbox(it) => it.mailbox.tenant,
            Self::PlaceMessages(it) => it.mailbox.tenant,

            Self::CreateCollection(it) => it.collection.tenant,
            Self::ChangeCollection(it) => it.collection.tenant,
            Self::PutItem(it) => it.collection.tenant,
            Self::RemoveItem(it) => it.collection.tenant,

            Self::CreateTenant(it) => it.tenant,
            Self::DeleteTenant(it) => it.tenant,
            Self::LimitTenant(it) => it.tenant,
            Self::SetPlan(it) => it.tenant,
            Self::CreateDomain(it) => it.tenant,
            Self::SetCatchAll(it) => it.tenant,
            Self::DeleteDomain(it) => it.tenant,
            Self::AddDkimKey(it) => it.tenant,
            Self::RetireDkimKey(it) => it.tenant,
            Self::CreateAlias(it) => it.tenant,
            Self::DeleteAlias(it) => it.tenant,
            Self::CreateAccount(it) => it.tenant,
            Self::DeleteAccount(it) => it.tenant,
            Self::LimitAccount(it) => it.tenant,
            Self::RenameAccount(it) => it.tenant,
            Self::SuspendAccount(it) => it.tenant,
            Self::ResumeAccount(it) => it.tenant,
            Self::SetPassword(it) => it.tenant,
            Self::AddAppPassword(it) => it.tenant,
            Self::RemoveAppPassword(it) => it.tenant,
            Self::AddIdentity(it) => it.tenant,
            Self::RemoveIdentity(it) => it.tenant,
            Self::Remove(it) => it.tenant,
            Self::PauseDomain(it) => it.tenant,
            Self::Append(it) => it.tenant,
            Self::Deliver(it) => it.tenant,
            Self::Subscribe(it) => it.tenant,
            Self::SetMetadata(it) => it.tenant,
            Self::ChangeScripts(it) => it.tenant,
            Self::SetMailRules(it) => it.tenant,
            Self::CreateMailbox(it) => it.tenant,
            Self::RenameMailbox(it) => it.tenant,
            Self::Reap(it) => it.tenant,
            Self::Sweep(it) => it.tenant,
            Self::WakeAccount(it) => it.tenant,
            Self::ChangeOutbox(it) => it.tenant,
            Self::ChangeUploads(it) => it.tenant,
            Self::ExpireArchived(it) => it.tenant,
            Self::SetList(it) => it.tenant,
            Self::SetProfile(it) => it.tenant,
            Self::Rehash(it) => it.tenant,
            Self::RetireAccount(it) => it.tenant,
            Self::UndeleteAccount(it) => it.tenant,
            Self::SetAlias(it) => it.tenant,
            Self::ForgetExpunged(it) => it.tenant,
        })
    }
}

/// The first real tenant: its records change often, those of the server seldom.
fn tenant_of_batch(commands: &[Command]) -> Option<TenantId> {
    let mut tenants = commands.iter().filter_map(Command::tenant);
    let first = tenants.clone().next();
    tenants.find(|tenant| *tenant != SYSTEM_TENANT).or(first)
}
