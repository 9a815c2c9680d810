//! The signature template of a tenant: which addresses get it, and the operations on it.

use directory::{DirectorySnapshot, accounts, current_snapshot};
use message::{AccountId, EmailAddress, TenantId};
use operation_schema::{Problem, Spec, command::TEXT};
use runtime::admin::{AdminContext, Arg, Call, Changed, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    key::{
        organisation::{PROFILE_DETAILS, SIGNATURE_TEMPLATES},
        tenant::ONLY,
    },
    read::outbound::saved,
    record::organisation::{ProfileDetails, SignatureTemplate},
    view::View,
};

pub use super::template::Signature;
use super::{
    check_available, refresh_open_apps,
    template::{self, Person},
};
use crate::retention::{Edited, TenantChoice};

/// The template of a tenant, with the profile of one account.
pub struct OrganisationSignature {
    account: AccountId,
    template: SignatureTemplate,
    details: ProfileDetails,
}

impl OrganisationSignature {
    /// Reads the tenant's template and the account's profile. `None` if the tenant has no template. Blocks.
    ///
    /// # Errors
    /// Fails when the store cannot be read.
    pub fn read(view: &View, tenant: TenantId, account: AccountId) -> Result<Option<Self>, Problem> {
        let template = saved(view, &SIGNATURE_TEMPLATES, tenant, ONLY)?.unwrap_or_default();
        if template.source.is_empty() {
            return Ok(None);
        }
        Ok(Some(Self {
            account,
            template,
            details: saved(view, &PROFILE_DETAILS, tenant, &account.to_string())?.unwrap_or_default(),
        }))
    }

    /// Whether a person's own signature takes the place of the organisation's.
    #[must_use]
    pub const fn allows_own(&self) -> bool {
        self.template.allows_own
    }

    /// The signature of mail from an address. `None` unless the account writes for the organisation with that address: the
    /// signature would give away who is behind a mask, and does not belong under mail of a connected account.
    #[must_use]
    pub fn for_address(&self, directory: &DirectorySnapshot, from: &EmailAddress) -> Option<Signature> {
        // An account that may send as a whole domain may also send as its masked addresses in that domain, so masks need a check of
        // their own.
        if !directory.may_send_as(self.account, from) || directory.tenant_of_mask(from).is_some() {
            return None;
        }

        let person = Person {
            name: directory.name(self.account).unwrap_or_default(),
            email: &from.shown().to_string(),
            details: &self.details,
        };
        Some(template::fill(&self.template, &person))
    }
}

/// Set the signature of everybody in a tenant, for the app and other JMAP clients
#[derive(Deserialize, JsonSchema)]
pub struct SignatureSet {
    /// Text with any of {name}, {email}, {title}, {department}, {company}, {office}, {phone}, {mobile} and {pronouns}
    #[schemars(extend("format" = TEXT))]
    template: String,
    /// The template is HTML
    #[serde(default)]
    html: bool,
    /// People who have a signature of their own use that instead
    #[serde(default)]
    allow_own: bool,
    #[serde(flatten)]
    tenant: TenantChoice,
}

impl Operation for SignatureSet {
    const SPEC: Spec = Spec::permanent("signature set", "an earlier template is not kept").input("template");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let tenant = self.tenant.find(context).await?;
        check_available(context, tenant).await?;
        template::check(&self.template, self.html)?;

        let mut edited = Edited::read(context, tenant, &SIGNATURE_TEMPLATES).await?;
        edited.after = SignatureTemplate {
            source: self.template,
            is_html: self.html,
            allows_own: self.allow_own,
        };
        let changed = edited.save(call.change("set the signature template")).await?;
        refresh_open_apps(context, call, tenant).await?;
        Ok(changed)
    }
}

/// Remove the signature template of a tenant; people get their own signatures back
#[derive(Deserialize, JsonSchema)]
pub struct SignatureRemove {
    #[serde(flatten)]
    tenant: TenantChoice,
}

impl Operation for SignatureRemove {
    const SPEC: Spec = Spec::permanent("signature remove", "the template is not kept");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let tenant = self.tenant.find(context).await?;
        let mut edited = Edited::read(context, tenant, &SIGNATURE_TEMPLATES).await?;
        if edited.after.source.is_empty() {
            return Err(Problem::failed("there is no signature template"));
        }

        edited.after = SignatureTemplate::default();
        let changed = edited.save(call.change("remove the signature template")).await?;
        refresh_open_apps(context, call, tenant).await?;
        Ok(changed)
    }
}

/// Print the signature template of a tenant; --json also has its options
#[derive(Deserialize, JsonSchema)]
pub struct SignatureShow {
    #[serde(flatten)]
    tenant: TenantChoice,
}

/// The signature template of a tenant.
#[derive(Serialize, JsonSchema)]
#[schemars(extend("x-document" = "template"))]
pub struct TemplateDetails {
    html: bool,
    allow_own: bool,
    /// Null if there is none.
    template: Option<String>,
}

impl Operation for SignatureShow {
    const SPEC: Spec = Spec::read("signature show");
    type Answer = TemplateDetails;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<TemplateDetails, Problem> {
        let tenant = self.tenant.find(context).await?;
        let template = Edited::read(context, tenant, &SIGNATURE_TEMPLATES).await?.after;
        Ok(TemplateDetails {
            html: template.is_html,
            allow_own: template.allows_own,
            template: (!template.source.is_empty()).then_some(template.source),
        })
    }
}

/// Fill a template with the profile of an account, without saving anything
#[derive(Deserialize, JsonSchema)]
pub struct SignaturePreview {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// The template, as for signature set
    #[schemars(extend("format" = TEXT))]
    template: String,
    /// The template is HTML
    #[serde(default)]
    html: bool,
}

impl Operation for SignaturePreview {
    const SPEC: Spec = Spec::read("signature preview").input("template");
    type Answer = Signature;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Signature, Problem> {
        let account = accounts::find(context, &self.address).await?;
        template::check(&self.template, self.html)?;
        let template = SignatureTemplate {
            source: self.template,
            is_html: self.html,
            allows_own: false,
        };

        let directory = current_snapshot(context).await?;
        let filling = context.read(move |store| {
            let details = saved(
                &store.snapshot(),
                &PROFILE_DETAILS,
                account.tenant,
                &account.id.to_string(),
            )?;
            let person = Person {
                name: directory.name(account.id).unwrap_or_default(),
                email: &account.record.address.shown().to_string(),
                details: &details.unwrap_or_default(),
            };
            Ok::<_, Problem>(template::fill(&template, &person))
        });
        filling.await
    }
}

/// Show the organisation's signature of an account, to copy it into a mail program
#[derive(Deserialize, JsonSchema)]
pub struct AccountSignature {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Another address that the account sends as
    from: Option<Arg<EmailAddress>>,
}

/// What the organisation prescribes for one address.
#[derive(Serialize, JsonSchema)]
pub struct AccountSignatureDetails {
    /// Whether the person may use a signature of their own.
    #[schemars(extend("x-json-only" = true))]
    allow_own: bool,
    /// Null if there is no template, or it is not for this address.
    signature: Option<Signature>,
}

impl Operation for AccountSignature {
    const SPEC: Spec = Spec::read("account signature");
    type Answer = AccountSignatureDetails;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Self::Answer, Problem> {
        let account = accounts::find(context, &self.address).await?;
        let from = self
            .from
            .map_or_else(|| account.record.address.clone(), |from| from.0);
        let directory = current_snapshot(context).await?;

        let reading = context.read(move |store| {
            let view = store.snapshot();
            let mut details = AccountSignatureDetails {
                allow_own: true,
                signature: None,
            };
            if let Some(organisation) = OrganisationSignature::read(&view, account.tenant, account.id)? {
                details.signature = organisation.for_address(&directory, &from);
                details.allow_own = details.signature.is_none() || organisation.allows_own();
            }
            Ok::<_, Problem>(details)
        });
        reading.await
    }
}
