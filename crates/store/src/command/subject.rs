//! Finds the tenant whose records a command changes. That tenant decides which shard applies the command.

use message::id::TenantId;

use super::{Batch, BulkAction, Command, Erase, Offload, Receivers};
use crate::key::SYSTEM_TENANT;

impl Command {
    /// Returns the tenant of most records that the command changes; `None` if only stored records can tell. The command may also
    /// change records of other tenants.
    #[must_use]
    pub fn tenant(&self) -> Option<TenantId> {
        Some(match self {
            Self::KeepDecoyKey(_)
            | Self::Ban(_)
            | Self::Unban(_)
            | Self::WriteAuditEntry(_)
            | Self::SetMaintenanceJob(_) => SYSTEM_TENANT,

            Self::Batch(Batch(commands)) => return tenant_of_batch(commands),
            Self::IfUnchanged(command) => return command.command.tenant(),
            Self::Save(command) => return command.tenant(),
            Self::RecordUsage(command) => command.tenants.first()?.0,
            Self::Bulk(command) => match &command.action {
                BulkAction::Plan(_) | BulkAction::Forget(_) => SYSTEM_TENANT,
                BulkAction::Copy(_, copy) => copy.to.tenant,
                BulkAction::Run(_) => return None,
            },
            Self::Emit(command) => match &command.to {
                Receivers::Webhook(owner, _) => *owner,
                Receivers::All | Receivers::Streams => command.event.tenant,
            },
            // A delivery attempt may pass a copy of the message to another tenant. In that case the other tenant is returned,
            // because queueing the copy changes that tenant's counters.
            Self::Settle(command) => command
                .accept
                .as_ref()
                .map_or(command.tenant, |copy| copy.spooled.tenant),
            Self::Erase(Erase::Begin(tenant) | Erase::Keys(tenant, _)) => *tenant,
            Self::Offload(Offload::Begin(name) | Offload::Abandon(name) | Offload::Forget(_, name)) => {
                name.tenant
            }
            Self::Offload(Offload::Finish(object) | Offload::Replace(object)) => object.name.tenant,

            Self::Accept(command) => command.spooled.tenant,
            Self::SetWebhook(command) => command.owner,
            Self::Train(command) => command.model.tenant,
            Self::CopyMessages(command) => command.to.tenant,
            Self::MoveItem(command) => command.to.tenant,
            Self::Unexpunge(command) => command.to.tenant,
            Self::RequireEmpty(command) => command.0.tenant,
            Self::ExpungeForGood(command) => command.0.mailbox.tenant,
            Self::ChangeOwnFlags(command) => command.change.mailbox.tenant,

            Self::ChangeFlags(command) => command.mailbox.tenant,
            Self::Expunge(command) => command.mailbox.tenant,
            Self::ImportMessages(command) => command.mailbox.tenant,
            Self::MarkRecent(command) => command.mailbox.tenant,
            Self::SetAcl(command) => command.mailbox.tenant,
            Self::DeleteMailbox(command) => command.mailbox.tenant,
            Self::RequireMessage(command) => command.mailbox.tenant,
            Self::AlignMailbox(command) => command.mailbox.tenant,
            Self::PlaceMessages(command) => command.mailbox.tenant,

            Self::CreateCollection(command) => command.collection.tenant,
            Self::ChangeCollection(command) => command.collection.tenant,
            Self::PutItem(command) => command.collection.tenant,
            Self::RemoveItem(command) => command.collection.tenant,

            Self::CreateTenant(command) => command.tenant,
            Self::DeleteTenant(command) => command.tenant,
            Self::LimitTenant(command) => command.tenant,
            Self::SetPlan(command) => command.tenant,
            Self::CreateDomain(command) => command.tenant,
            Self::SetCatchAll(command) => command.tenant,
            Self::DeleteDomain(command) => command.tenant,
            Self::AddDkimKey(command) => command.tenant,
            Self::RetireDkimKey(command) => command.tenant,
            Self::CreateAlias(command) => command.tenant,
            Self::DeleteAlias(command) => command.tenant,
            Self::CreateAccount(command) => command.tenant,
            Self::DeleteAccount(command) => command.tenant,
            Self::LimitAccount(command) => command.tenant,
            Self::RenameAccount(command) => command.tenant,
            Self::SuspendAccount(command) => command.tenant,
            Self::ResumeAccount(command) => command.tenant,
            Self::SetPassword(command) => command.tenant,
            Self::AddAppPassword(command) => command.tenant,
            Self::RemoveAppPassword(command) => command.tenant,
            Self::AddIdentity(command) => command.tenant,
            Self::RemoveIdentity(command) => command.tenant,
            Self::Remove(command) => command.tenant,
            Self::PauseDomain(command) => command.tenant,
            Self::Append(command) => command.tenant,
            Self::Deliver(command) => command.tenant,
            Self::Subscribe(command) => command.tenant,
            Self::SetMetadata(command) => command.tenant,
            Self::ChangeScripts(command) => command.tenant,
            Self::SetMailRules(command) => command.tenant,
            Self::CreateMailbox(command) => command.tenant,
            Self::RenameMailbox(command) => command.tenant,
            Self::Reap(command) => command.tenant,
            Self::Sweep(command) => command.tenant,
            Self::WakeAccount(command) => command.tenant,
            Self::ChangeOutbox(command) => command.tenant,
            Self::ChangeUploads(command) => command.tenant,
            Self::ExpireArchived(command) => command.tenant,
            Self::SetList(command) => command.tenant,
            Self::SetProfile(command) => command.tenant,
            Self::Rehash(command) => command.tenant,
            Self::RetireAccount(command) => command.tenant,
            Self::UndeleteAccount(command) => command.tenant,
            Self::SetAlias(command) => command.tenant,
            Self::ForgetExpunged(command) => command.tenant,
        })
    }
}

/// Returns the tenant of the first command in a batch that belongs to a real tenant, or else the system tenant (the owner of
/// server-wide records). Real tenants are preferred because their records change far more often.
fn tenant_of_batch(commands: &[Command]) -> Option<TenantId> {
    let mut tenants = commands.iter().filter_map(Command::tenant);
    let first = tenants.clone().next();
    tenants.find(|tenant| *tenant != SYSTEM_TENANT).or(first)
}
