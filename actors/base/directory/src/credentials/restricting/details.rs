//! Shows a restriction in lists: as fields for programs, and as one line for people.

use std::{collections::BTreeSet, fmt};

use message::{AccountId, EmailAddress, MailboxId, TenantId};
use operation_schema::{Problem, Role, Scope};
use runtime::admin::{AdminContext, Caller};
use schemars::JsonSchema;
use serde::Serialize;
use store::{read::mailbox::names, record::collection::AccessLevel};

use super::CollectionAccess;
use crate::{
    credentials::access::{Access, READ_RIGHTS},
    current_snapshot,
};

/// What a restricted app password or token may do.
#[derive(Default, Serialize, JsonSchema)]
pub struct RestrictionDetails {
    /// Whether the credential may read every folder.
    all_folders: bool,
    /// The folders that the credential may only read. Deleted folders are left out. Callers who may not read the account's mail get
    /// ids, not names.
    read: Vec<String>,
    /// The folders whose messages the credential may also change.
    write: Vec<String>,
    /// Whether the credential may add messages to Drafts.
    drafts: bool,
    /// The addresses from which the credential may send.
    send_from: Vec<String>,
    calendars: Option<CollectionAccess>,
    contacts: Option<CollectionAccess>,
    /// The scopes of a token for MCP, which opens nothing else.
    mcp: Vec<&'static str>,
    /// Whether the record of the restriction is lost. The credential then opens nothing.
    damaged: bool,
    /// How many of the restriction's folders were deleted. A folder that is created again or recovered has a new id, and stays closed
    /// to the credential.
    deleted_folders: usize,
    /// The addresses that the restriction names, but from which the account may no longer send. They are not in `send_from`.
    lost_senders: Vec<String>,
}

impl RestrictionDetails {
    /// Describes the restriction of a credential. Returns `None` for an unrestricted credential. Pass `None` as `access` if the
    /// restriction is missing or damaged.
    ///
    /// # Errors
    /// Fails if the folders of the account cannot be read.
    pub async fn of(
        context: &AdminContext,
        caller: &Caller,
        (tenant, account): (TenantId, AccountId),
        access: Option<Access>,
    ) -> Result<Option<Self>, Problem> {
        let Some(access) = access else {
            return Ok(Some(Self {
                damaged: true,
                ..Self::default()
            }));
        };
        let Some(restriction) = access.restriction() else {
            return Ok(None);
        };

        let folders = context
            .read(move |store| names(&store.snapshot(), tenant, account))
            .await?;
        let reads_mail = caller.role == Role::Administrator && caller.scopes.has(Scope::MailRead);
        let shows_names = reads_mail || caller.account == Some((tenant, account));
        let label = |wanted: MailboxId| {
            let (name, id) = folders.iter().find(|(_, id)| *id == wanted)?;
            Some(if shows_names {
                name.to_string()
            } else {
                id.to_string()
            })
        };

        let named = restriction.folders.iter().map(|(id, _)| *id);
        let named: BTreeSet<MailboxId> = named.chain(restriction.drafts).collect();
        let mut details = Self {
            deleted_folders: named.into_iter().filter(|id| label(*id).is_none()).count(),
            all_folders: restriction.reads_all_folders,
            drafts: restriction.drafts.and_then(label).is_some(),
            calendars: restriction.calendars.map(collection_access),
            contacts: restriction.contacts.map(collection_access),
            mcp: restriction.mcp.iter().map(|scope| scope.word()).collect(),
            ..Self::default()
        };
        for (id, rights) in &restriction.folders {
            if *rights == READ_RIGHTS {
                details.read.extend(label(*id));
            } else {
                details.write.extend(label(*id));
            }
        }
        details
            .add_senders(context, (tenant, account), &restriction.senders)
            .await?;
        Ok(Some(details))
    }

    /// Adds each sender address of a restriction to `send_from` if the account may still send from it, and otherwise to
    /// `lost_senders`.
    async fn add_senders(
        &mut self,
        context: &AdminContext,
        (tenant, account): (TenantId, AccountId),
        senders: &[EmailAddress],
    ) -> Result<(), Problem> {
        if senders.is_empty() {
            return Ok(());
        }

        let snapshot = current_snapshot(context).await?;
        for address in senders {
            let is_allowed =
                snapshot.may_send_as(account, address) || snapshot.tolerates_sender(account, address);
            // While the tenant's records are still being loaded, an address that is not found may nevertheless belong to the account.
            if is_allowed || !snapshot.is_loaded(tenant) {
                self.send_from.push(address.to_string());
            } else {
                self.lost_senders.push(address.to_string());
            }
        }
        Ok(())
    }

    /// Describes the folders and sender addresses that the credential has lost since it was created.
    fn describe_lost_access(&self) -> Vec<String> {
        let mut losses = Vec::new();
        match self.deleted_folders {
            0 => {}
            1 => losses.push("1 of its folders was deleted".to_owned()),
            count => losses.push(format!("{count} of its folders were deleted")),
        }
        if !self.lost_senders.is_empty() {
            losses.push(format!(
                "the account may no longer send from {}",
                self.lost_senders.join(", ")
            ));
        }
        losses
    }
}

fn collection_access(level: AccessLevel) -> CollectionAccess {
    if level >= AccessLevel::Write {
        CollectionAccess::Write
    } else {
        CollectionAccess::Read
    }
}

impl fmt::Display for RestrictionDetails {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.damaged {
            return f.write_str("nothing: its restriction is damaged");
        }

        let mut parts = Vec::new();
        if !self.mcp.is_empty() {
            parts.push(format!("MCP with {}", self.mcp.join(", ")));
        }
        if self.all_folders {
            parts.push("read all folders".to_owned());
        }
        for (verb, objects) in [
            ("read", &self.read),
            ("change", &self.write),
            ("send from", &self.send_from),
        ] {
            if !objects.is_empty() {
                parts.push(format!("{verb} {}", objects.join(", ")));
            }
        }
        if self.drafts {
            parts.push("add drafts".to_owned());
        }
        for (noun, access) in [("calendars", self.calendars), ("contacts", self.contacts)] {
            match access {
                Some(CollectionAccess::Read) => parts.push(format!("read {noun}")),
                Some(CollectionAccess::Write) => parts.push(format!("change {noun}")),
                None => {}
            }
        }

        if parts.is_empty() && self.lost_senders.is_empty() {
            return f.write_str("nothing: its folders were deleted");
        }
        if parts.is_empty() {
            return write!(f, "nothing: {}", self.describe_lost_access().join("; "));
        }
        parts.extend(self.describe_lost_access());
        f.write_str(&parts.join("; "))
    }
}
