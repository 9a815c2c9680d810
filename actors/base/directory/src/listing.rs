//! Pages through accounts, aliases and domains for the `list` operations. Rows are sorted by tenant and then by name, and include
//! only what the caller administers.

mod source;

use message::{
    address::{DomainName, EmailAddress},
    id::TenantId,
};
use operation_schema::Problem;
use runtime::admin::{Reach, Word};
use schemars::JsonSchema;
use serde::Deserialize;
use store::{
    read::{ReadError, directory},
    record::directory::{Address, Domain},
    view::View,
};

pub(crate) use self::source::AddressSource;
use super::tenants::listed;

/// The options that filter and page the result of a list command.
#[derive(Deserialize, JsonSchema)]
pub(super) struct Listing {
    /// Only of this tenant
    #[schemars(extend("format" = "tenant"))]
    tenant: Option<String>,
    /// Only entries whose name contains this text
    search: Option<String>,
    /// Continue after this name
    after: Option<String>,
    /// The maximum number of entries
    limit: Option<usize>,
}

impl Listing {
    /// Lists one page of addresses. `row` converts each address to a row, or skips it. `row` gets the name of the tenant only if
    /// the server has several tenants. Does blocking I/O.
    pub(super) fn addresses<R>(
        &self,
        source: &AddressSource,
        view: &View,
        reach: &Reach,
        row: impl Fn(TenantId, Option<String>, Address) -> Result<Option<R>, ReadError>,
    ) -> Result<Vec<R>, Problem> {
        let after: Option<EmailAddress> = self.parse_after_option()?;
        let tenants = self.tenants_to_list(view, after.as_ref().and_then(|after| after.domain().name()))?;
        let mut rows = Vec::new();
        let mut after = after.map(|after| after.lookup_key());
        let text = self.search.as_deref().unwrap_or_default();
        let domains: &[DomainName] = match reach {
            Reach::Domains(_, domains) => domains,
            _ => &[],
        };

        for (tenant, name) in tenants {
            for known in source.read(view, tenant, domains, text, after.take().as_deref()) {
                let known = known?;
                if Some(rows.len()) == self.limit {
                    return Ok(rows);
                }
                if reach.has_address(&known.address) && self.matches_search(known.address.shown()) {
                    rows.extend(row(tenant, name.clone(), known)?);
                }
            }
        }
        Ok(rows)
    }

    /// Lists one page of domains. `row` converts each domain to a row, and gets the name of the tenant only if the server has
    /// several tenants. Does blocking I/O.
    pub(super) fn domains<R>(
        &self,
        view: &View,
        reach: &Reach,
        row: impl Fn(Option<String>, Domain) -> R,
    ) -> Result<Vec<R>, Problem> {
        let mut rows = Vec::new();
        let mut after = self.parse_after_option()?;
        for (tenant, name) in self.tenants_to_list(view, after.as_ref())? {
            for domain in directory::domains_after(view, tenant, after.take().as_ref()) {
                let domain = domain?;
                if Some(rows.len()) == self.limit {
                    return Ok(rows);
                }
                if reach.has_domain(&domain.name) && self.matches_search(domain.name.shown()) {
                    rows.push(row(name.clone(), domain));
                }
            }
        }
        Ok(rows)
    }

    fn parse_after_option<T: Word>(&self) -> Result<Option<T>, Problem> {
        self.after
            .as_deref()
            .map(T::parse)
            .transpose()
            .map_err(Problem::usage)
    }

    /// The tenants to list. The list starts with the tenant that owns the domain `from`, because the previous page ended in that
    /// domain.
    fn tenants_to_list(
        &self,
        view: &View,
        from: Option<&DomainName>,
    ) -> Result<Vec<(TenantId, Option<String>)>, Problem> {
        let mut tenants = listed(view, self.tenant.as_deref())?;
        if let Some(domain) = from.filter(|_| tenants.len() > 1) {
            let first = directory::tenant_of_domain(view, domain)?;
            let first = first.ok_or_else(|| {
                Problem::failed(format!("{domain} is not a local domain; list from the beginning"))
            })?;
            tenants.retain(|(tenant, _)| *tenant >= first);
        }
        Ok(tenants)
    }

    fn matches_search(&self, name: impl ToString) -> bool {
        let search = self.search.as_ref();
        search.is_none_or(|text| name.to_string().to_lowercase().contains(&text.to_lowercase()))
    }
}
