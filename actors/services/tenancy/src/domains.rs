//! Adding domains. A domain that an operator adds is local at once. A tenant must prove its ownership with a TXT record; until then the
//! domain is only recorded as pending for this tenant, whoever else has the name.
//!
//! Below the operator's domain a tenant cannot publish a proof, so it gets only the subdomain with its own name. With a
//! free choice it could take `mail.` or the name of the next customer, and refusals would show which tenants exist.

use config::{Config, Feature};
use directory::{
    commit, dkim_keys, find_domain, make,
    tenants::{listed, option, prepare},
};
use message::{address::DomainName, id::TenantId};
use net::{DnsSettings, Resolver};
use operation_schema::{Problem, Spec, Time};
use runtime::admin::{
    AdminContext, Arg, Call, Changed, DEFAULT_TENANT, DEFAULT_TENANT_NAME, Notes, Operation, Reach,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    apply::Rejected,
    command::{Command, CreateDomain, Save},
    key::tenant::PENDING_DOMAINS,
    propose::ProposeError,
    read::{self, ReadError, outbound::all_saved},
    record::tenant::{PendingDomain, Resource, TenantPlan},
};

use crate::find;

/// The most pending (unproven) domains that a tenant can have.
const MAX_PENDING: usize = 20;

/// The tenant that adds a domain.
struct Applicant {
    id: TenantId,
    name: String,
    plan: TenantPlan,
    domains: u32,
    pending: Vec<(String, PendingDomain)>,
}

impl Applicant {
    /// The tenant of this name, else that of the caller, else the default one, which need not exist yet.
    async fn find(context: &AdminContext, name: Option<&str>) -> Result<Self, Problem> {
        let id = match (name, context.store.tenant()) {
            (None | Some(DEFAULT_TENANT_NAME), None) => DEFAULT_TENANT,
            (None, Some(own)) => own,
            (Some(name), _) => find(context, name).await?.id,
        };
        context
            .read(move |store| {
                let view = store.snapshot();
                let name = read::directory::tenant(&view, id)?.map(|tenant| tenant.name);
                Ok::<_, ReadError>(Self {
                    id,
                    name: name.unwrap_or_else(|| DEFAULT_TENANT_NAME.to_owned()),
                    plan: read::tenant::plan(&view, id)?,
                    domains: read::directory::tenant_state(&view, id)?
                        .unwrap_or_default()
                        .domains,
                    pending: all_saved(&view, &PENDING_DOMAINS, id, None, usize::MAX)?.rows,
                })
            })
            .await
    }

    fn pending(&self, name: &DomainName) -> Result<PendingRow, Problem> {
        let found = self.pending.iter().find(|(known, _)| known == name.as_str());
        let (name, pending) =
            found.ok_or_else(|| Problem::not_found(format!("{name} is not a pending domain")))?;
        Ok(PendingRow::new(name, pending, Some(self.name.clone())))
    }

    /// Whether the caller must prove a domain. Fails if the domain cannot be added at all.
    fn needs_proof(&self, name: &DomainName, call: &Call, config: &Config) -> Result<bool, Problem> {
        self.plan
            .check_room(Resource::Domains, self.domains)
            .map_err(ProposeError::Rejected)?;
        // Turn the tenant's name into a single DNS label, so that its subdomain cannot lie below another tenant's subdomain.
        let label = self.name.to_ascii_lowercase().replace(['.', '_'], "-");
        let own = config
            .tenants
            .domain
            .as_ref()
            .map(|domain| format!("{label}.{domain}"));
        let is_own = own
            .as_ref()
            .is_some_and(|own| format!(".{name}").ends_with(&format!(".{own}")));
        if call.caller.reach == Reach::Server || is_own {
            return Ok(false);
        }
        if self.plan.has(Feature::OwnDomains.word()) {
            return Ok(true);
        }
        let instead = own.map_or_else(String::new, |own| format!("use {own} or a name below it, or "));
        let why = format!("your tier does not include own domains: {instead}ask the operator of this server");
        Err(Problem::not_allowed(why).in_field("domain"))
    }
}

/// Makes a domain local, with DKIM keys.
async fn create(context: AdminContext, tenant: TenantId, name: DomainName) -> Result<Notes, Problem> {
    create_without_keys(&context, tenant, &name).await?;
    dkim_keys::add(&context, tenant, &name, context.clock.steady()).await?;
    Ok(Notes::default())
}

async fn create_without_keys(
    context: &AdminContext,
    tenant: TenantId,
    name: &DomainName,
) -> Result<(), Problem> {
    // The store of a server that never ran has no tenant yet.
    prepare(context).await?;
    let create = CreateDomain {
        tenant,
        name: name.clone(),
        catch_all: None,
    };
    commit(context, Command::CreateDomain(create))
        .await
        .map_err(|why| match why {
            ProposeError::Rejected(Rejected::Exists(_)) => Problem::failed(format!(
                "{name} is already in use: ask the operator of this server"
            )),
            why => why.into(),
        })?;
    Ok(())
}

/// Accept mail for a domain; administrators of a tenant must prove it first
#[derive(Deserialize, JsonSchema)]
pub struct DomainAdd {
    /// Name of the domain, such as example.org
    #[schemars(extend("format" = "name"))]
    domain: Arg<DomainName>,
    /// The tenant that it belongs to (default: the tenant named default)
    #[schemars(extend("format" = "tenant"))]
    tenant: Option<String>,
    /// Make no DKIM keys, because domain key import follows
    #[serde(default)]
    no_keys: bool,
}

/// What is left to do for a new domain.
#[derive(Default, Serialize, JsonSchema)]
pub struct DomainAdded {
    notes: Vec<String>,
    /// The record that proves the domain; absent if it is local already.
    #[serde(skip_serializing_if = "Option::is_none")]
    pending: Option<PendingRow>,
}

impl Operation for DomainAdd {
    const SPEC: Spec = Spec::change("domain add", "domain delete");
    type Answer = Changed<DomainAdded>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let (name, at) = (self.domain.0, context.clone());
        let tenant = Applicant::find(context, self.tenant.as_deref()).await?;
        // For a tenant, this lookup finds only the tenant's own domains.
        if find_domain(context, &name).await.is_ok() {
            return Err(Problem::failed(format!("{name} is already a local domain")));
        }
        if !tenant.needs_proof(&name, call, &context.config())? {
            let change = call
                .change(format!("accept mail for {name}"))
                .undone_by(format!("domain delete {name}"));
            let work = async move {
                if self.no_keys {
                    create_without_keys(&at, tenant.id, &name).await?;
                } else {
                    create(at, tenant.id, name).await?;
                }
                Ok(DomainAdded::default())
            };
            return change.make(context, work).await;
        }
        if self.no_keys {
            return Err(
                Problem::usage("a domain that must be proven gets keys; retire them afterwards")
                    .in_field("no_keys"),
            );
        }
        if let Ok(pending) = tenant.pending(&name) {
            return Err(Problem::failed(format!(
                "{name} is already pending: {}",
                pending.advice()
            )));
        }
        if tenant.pending.len() >= MAX_PENDING {
            return Err(Problem::failed(format!(
                "{MAX_PENDING} domains are pending: verify or withdraw one first"
            )));
        }
        let pending = PendingDomain {
            token: rand::random(),
            created: context.clock.timestamp(),
        };
        let save = Save::new(&PENDING_DOMAINS, tenant.id, name.as_str(), &pending)?;
        let row = PendingRow::new(name.as_str(), &pending, Some(tenant.name));
        let work = async move {
            at.propose(Command::Save(save)).await?;
            Ok(DomainAdded {
                notes: vec![row.advice()],
                pending: Some(row),
            })
        };
        let undo = format!("domain withdraw {name}{}", option(context, tenant.id).await?);
        call.change(format!("add {name} as a pending domain"))
            .with("is_pending", true)
            .undone_by(undo)
            .make(context, work)
            .await
    }
}

/// A domain that is not proven yet, with the TXT record that proves it.
#[derive(Serialize, JsonSchema)]
pub struct PendingRow {
    domain: String,
    record_name: String,
    record_value: String,
    created: Time,
    /// Its tenant; may be null if the caller sees no other tenant.
    tenant: Option<String>,
}

impl PendingRow {
    fn new(domain: &str, pending: &PendingDomain, tenant: Option<String>) -> Self {
        Self {
            domain: domain.to_owned(),
            record_name: format!("_angarium-challenge.{domain}"),
            record_value: format!("angarium-verification={:032x}", pending.token),
            created: pending.created.into(),
            tenant,
        }
    }

    fn advice(&self) -> String {
        let (name, value) = (&self.record_name, &self.record_value);
        format!("publish the TXT record {name} with the text {value}, then verify the domain")
    }

    async fn check_published(&self, config: &Config) -> Result<(), Problem> {
        let resolver = Resolver::new(&DnsSettings::of(config), false)?;
        match resolver.txt(&self.record_name, true).await {
            Ok(found) if found.records.contains(&self.record_value) => Ok(()),
            Ok(_) => Err(Problem::failed(format!(
                "the record was not found: {}",
                self.advice()
            ))),
            Err(why) => Err(Problem::failed(format!(
                "the record was not found ({why}): {}",
                self.advice()
            ))),
        }
    }
}

/// List the domains that tenants have yet to prove, with their TXT records
#[derive(Deserialize, JsonSchema)]
pub struct DomainPending {
    /// Only of this tenant
    #[schemars(extend("format" = "tenant"))]
    tenant: Option<String>,
}

impl Operation for DomainPending {
    const SPEC: Spec = Spec::read("domain pending");
    type Answer = Vec<PendingRow>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Self::Answer, Problem> {
        context
            .read(move |store| {
                let (view, mut rows) = (store.snapshot(), Vec::new());
                for (tenant, name) in listed(&view, self.tenant.as_deref())? {
                    for (domain, pending) in
                        all_saved(&view, &PENDING_DOMAINS, tenant, None, usize::MAX)?.rows
                    {
                        rows.push(PendingRow::new(&domain, &pending, name.clone()));
                    }
                }
                Ok::<_, Problem>(rows)
            })
            .await
    }
}

/// Accept mail for a pending domain if its TXT record is published
#[derive(Deserialize, JsonSchema)]
pub struct DomainVerify {
    /// Name of the domain
    domain: Arg<DomainName>,
    /// The tenant that has added it (default: the tenant named default)
    #[schemars(extend("format" = "tenant"))]
    tenant: Option<String>,
}

impl Operation for DomainVerify {
    const SPEC: Spec = Spec::change("domain verify", "domain delete");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let (name, config) = (self.domain.0, context.config());
        let tenant = Applicant::find(context, self.tenant.as_deref()).await?;
        let pending = tenant.pending(&name)?;
        // Check again that the tenant may add the domain: its tier may have changed since the domain became pending.
        tenant.needs_proof(&name, call, &config)?;
        pending.check_published(&config).await?;
        call.change(format!(
            "accept mail for {name}, which is proven by its TXT record"
        ))
        .undone_by(format!("domain delete {name}"))
        .make(context, create(context.clone(), tenant.id, name))
        .await
    }
}

/// Forget a pending domain
#[derive(Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct DomainWithdraw(DomainVerify);

impl Operation for DomainWithdraw {
    const SPEC: Spec = Spec::permanent("domain withdraw", "adding it again needs another TXT record");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let tenant = Applicant::find(context, self.0.tenant.as_deref()).await?;
        let name = tenant.pending(&self.0.domain)?.domain;
        let delete = Save::delete(&PENDING_DOMAINS, tenant.id, &name);
        make(
            call.change(format!("forget the pending domain {name}")),
            context,
            Command::Save(delete),
        )
        .await
    }
}
