//! The role that a request names, and how a role is shown.

pub use directory::credentials::roles::RoleName;
use directory::{DirectorySnapshot, tenants::listed};
use message::{
    address::DomainName,
    id::{AccountId, TenantId},
};
use operation_schema::Problem;
use runtime::admin::{AdminContext, DEFAULT_TENANT};
use schemars::JsonSchema;
use serde::Serialize;
use store::{read::directory::tenant_of_domain, record::access::Grant};

/// The most domains that one domain administrator can have.
const MAX_DOMAINS: usize = 100;

/// Returns the context limited to the tenant with this name, or unchanged if no name is given.
pub(crate) async fn in_tenant(context: &AdminContext, name: Option<String>) -> Result<AdminContext, Problem> {
    let Some(name) = name else {
        return Ok(context.clone());
    };
    let found = context
        .read(move |store| listed(&store.snapshot(), Some(&name)))
        .await?;
    let (tenant, _) = found
        .first()
        .ok_or_else(|| Problem::not_found("there is no such tenant"))?;
    Ok(context.of_tenant(Some(*tenant)))
}

/// Builds the grant of a role. Its tenant is the tenant of the context, or else the tenant of the domains, or else the default tenant.
pub(crate) async fn grant(
    context: &AdminContext,
    role: RoleName,
    domains: Vec<DomainName>,
    account: Option<(TenantId, AccountId)>,
) -> Result<Grant, Problem> {
    if domains.is_empty() == (role == RoleName::DomainAdmin) || domains.len() > MAX_DOMAINS {
        let why =
            format!("the role domain-admin needs 1 to {MAX_DOMAINS} domains, and other roles have none");
        return Err(Problem::usage(why).in_field("domain"));
    }
    let mut tenant = context.store.tenant();
    for domain in &domains {
        let name = domain.clone();
        let found = context.read(move |store| tenant_of_domain(&store.of_tenant(tenant).snapshot(), &name));
        tenant = Some(found.await?.ok_or_else(|| unknown_domain(domain))?);
    }
    let tenant = tenant.unwrap_or(DEFAULT_TENANT);
    Ok(match (role, account) {
        (RoleName::Operator, None) => Grant::Operator,
        (RoleName::TenantAdmin, None) => Grant::TenantAdmin(tenant),
        (RoleName::DomainAdmin, None) => Grant::DomainAdmin(tenant, domains),
        (RoleName::HelpDesk, None) => Grant::HelpDesk(tenant),
        (RoleName::Auditor, None) => Grant::Auditor(tenant),
        (RoleName::Owner, Some((tenant, account))) => Grant::Owner(tenant, account),
        _ => {
            return Err(
                Problem::usage("the role owner needs an account, and other roles have none")
                    .in_field("account"),
            );
        }
    })
}

pub(crate) fn unknown_domain(domain: &DomainName) -> Problem {
    Problem::not_found(format!("{domain} is not a domain of the tenant"))
}

/// A role, and what it applies to.
#[derive(Serialize, JsonSchema)]
pub struct GrantDetails {
    /// The role.
    pub role: RoleName,
    /// Its tenant; null for an operator.
    pub tenant: Option<String>,
    /// The domains of a domain administrator.
    pub domains: Vec<String>,
}

impl GrantDetails {
    pub(crate) fn of(snapshot: &DirectorySnapshot, grant: &Grant) -> Self {
        let tenant = grant.tenant().and_then(|tenant| snapshot.tenants().get(&tenant));
        Self {
            role: RoleName::of(grant),
            tenant: tenant.map(|tenant| tenant.name.clone()),
            domains: grant.domains().iter().map(ToString::to_string).collect(),
        }
    }
}
