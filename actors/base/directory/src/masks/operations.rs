//! The operations on masked addresses: `mask add`, `mask list`, `mask block` and others.

use message::{DomainName, EmailAddress};
use operation_schema::{Problem, Spec, Time};
use runtime::admin::{AdminContext, Arg, Call, Changed, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::record::masks::{Mask, MaskState};

use super::{
    changes::{self, MaskPatch},
    find, id, is_sender_outside_site, of_account,
};
use crate::account_lookup;

/// A masked address that was made.
#[derive(Serialize, JsonSchema)]
pub struct AddedMask {
    mask: String,
}

/// Make a masked address, which an account gives away in place of its own
#[derive(Deserialize, JsonSchema)]
pub struct MaskAdd {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// The web site that gets the address, such as shop.example
    #[serde(rename = "for")]
    site: Option<String>,
    /// A note on what the address is for
    description: Option<String>,
    /// The beginning of the address (default: the name of the site)
    prefix: Option<String>,
    /// A domain of the tenant for the address (default: that of the account)
    domain: Option<Arg<DomainName>>,
}

impl Operation for MaskAdd {
    const SPEC: Spec = Spec::change("mask add", "mask block");
    type Answer = Changed<AddedMask>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let account = account_lookup::find(context, &self.address).await?;
        let patch = MaskPatch {
            site: self.site,
            description: self.description,
            ..MaskPatch::default()
        };
        let added = changes::add(
            context,
            call,
            &account,
            &patch,
            self.prefix.as_deref(),
            self.domain.as_deref(),
        )
        .await?;
        Ok(Changed {
            receipt: added.receipt,
            answer: added.answer.map(|mask| AddedMask {
                mask: mask.address.to_string(),
            }),
        })
    }
}

/// A masked address.
#[derive(Serialize, JsonSchema)]
pub struct MaskRow {
    mask: String,
    #[serde(rename = "for")]
    site: String,
    description: String,
    blocked: bool,
    messages: u64,
    /// How many of the latest senders do not belong to the site that the mask was made for.
    strangers: usize,
    last_message: Option<Time>,
    created: Time,
}

impl MaskRow {
    fn new(mask: Mask) -> Self {
        Self {
            mask: mask.address.to_string(),
            blocked: mask.settings.state.is_blocked(),
            messages: mask.messages,
            strangers: mask
                .senders
                .iter()
                .filter(|sender| is_sender_outside_site(&mask, &sender.address))
                .count(),
            last_message: mask.senders.first().map(|sender| Time(sender.last)),
            created: Time(mask.created),
            site: mask.settings.site,
            description: mask.settings.description,
        }
    }
}

/// List the masked addresses of an account, the newest first
#[derive(Deserialize, JsonSchema)]
pub struct MaskList {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Only this masked address
    mask: Option<Arg<EmailAddress>>,
}

impl Operation for MaskList {
    const SPEC: Spec = Spec::read("mask list");
    type Answer = Vec<MaskRow>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Self::Answer, Problem> {
        let account = account_lookup::find(context, &self.address).await?;
        let masks = context.read(move |store| match self.mask {
            Some(mask) => Ok(Vec::from_iter(find(
                &store.snapshot(),
                account.tenant,
                account.id,
                &id(&mask),
            )?)),
            None => of_account(&store.snapshot(), account.tenant, account.id),
        });
        Ok(masks.await?.into_iter().map(MaskRow::new).collect())
    }
}

/// Show a masked address
#[derive(Deserialize, JsonSchema)]
pub struct MaskShow {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// The masked address
    mask: Arg<EmailAddress>,
}

impl Operation for MaskShow {
    const SPEC: Spec = Spec::read("mask show");
    type Answer = MaskRow;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Self::Answer, Problem> {
        let account = account_lookup::find(context, &self.address).await?;
        changes::require(context, &account, &id(&self.mask))
            .await
            .map(MaskRow::new)
    }
}

/// Somebody who has written to a masked address.
#[derive(Serialize, JsonSchema)]
pub struct MaskSenderRow {
    sender: String,
    /// Whether the sender does not belong to the site that got the address.
    stranger: bool,
    messages: u64,
    last_message: Time,
}

/// List who has written to a masked address, the latest first
#[derive(Deserialize, JsonSchema)]
pub struct MaskSenders {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// The masked address
    mask: Arg<EmailAddress>,
}

impl Operation for MaskSenders {
    const SPEC: Spec = Spec::read("mask senders");
    type Answer = Vec<MaskSenderRow>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Self::Answer, Problem> {
        let account = account_lookup::find(context, &self.address).await?;
        let mask = changes::require(context, &account, &id(&self.mask)).await?;
        let rows = mask.senders.iter().map(|sender| MaskSenderRow {
            sender: sender.address.to_string(),
            stranger: is_sender_outside_site(&mask, &sender.address),
            messages: sender.messages,
            last_message: Time(sender.last),
        });
        Ok(rows.collect())
    }
}

/// Change the site or the note of a masked address
#[derive(Deserialize, JsonSchema)]
pub struct MaskSet {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// The masked address
    mask: Arg<EmailAddress>,
    /// The web site that gets the address, such as shop.example
    #[serde(rename = "for")]
    site: Option<String>,
    /// A note on what the address is for
    description: Option<String>,
}

impl Operation for MaskSet {
    const SPEC: Spec = Spec::change("mask set", "mask set");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let account = account_lookup::find(context, &self.address).await?;
        let patch = MaskPatch {
            site: self.site,
            description: self.description,
            ..MaskPatch::default()
        };
        changes::update(context, call, &account, &id(&self.mask), patch).await
    }
}

/// Refuse all mail for a masked address
#[derive(Deserialize, JsonSchema)]
pub struct MaskBlock {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// The masked address
    mask: Arg<EmailAddress>,
}

impl Operation for MaskBlock {
    const SPEC: Spec = Spec::change("mask block", "mask unblock");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let account = account_lookup::find(context, &self.address).await?;
        let patch = MaskPatch {
            state: Some(MaskState::Disabled),
            ..MaskPatch::default()
        };
        changes::update(context, call, &account, &id(&self.mask), patch).await
    }
}

/// Accept mail for a masked address again
#[derive(Deserialize, JsonSchema)]
pub struct MaskUnblock {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// The masked address
    mask: Arg<EmailAddress>,
}

impl Operation for MaskUnblock {
    const SPEC: Spec = Spec::change("mask unblock", "mask block");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let account = account_lookup::find(context, &self.address).await?;
        let patch = MaskPatch {
            state: Some(MaskState::Enabled),
            ..MaskPatch::default()
        };
        changes::update(context, call, &account, &id(&self.mask), patch).await
    }
}

/// Delete a masked address; its mail is refused for good
#[derive(Deserialize, JsonSchema)]
pub struct MaskDelete {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// The masked address
    mask: Arg<EmailAddress>,
}

impl Operation for MaskDelete {
    const SPEC: Spec = Spec::permanent("mask delete", "an address is never given out again");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let account = account_lookup::find(context, &self.address).await?;
        changes::delete(context, call, &account, &id(&self.mask)).await
    }
}
