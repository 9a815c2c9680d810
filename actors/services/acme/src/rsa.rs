//! The second certificate of a name, with an RSA key, for clients that cannot use ECDSA.
//!
//! Ordering the RSA certificate must never delay or endanger the ECDSA certificate:
//!
//! - It has a record and a schedule of its own, and is ordered only while the ECDSA certificate needs no order.
//! - The names below domains get none, because they can be thousands and the authority limits orders.
//! - Other mail servers get it only if DANE accepts it. Each node finds that out by itself, at each check of the certificates.

use directory::dns::{Lookups, has_records};
use operation_schema::Problem;
use runtime::admin::AdminContext;
use store::key::{SYSTEM_TENANT, acme::ACME_CERTIFICATES};

use crate::{
    inventory::{self, KeyKind, ManagedName, Origin},
    renewal::{SMTP_PORT, tlsa_of_certificate},
};

/// The RSA certificates that belong to these names. A name gets one after its ECDSA certificate.
pub(crate) async fn managed(
    context: &AdminContext,
    names: &[ManagedName],
) -> Result<Vec<ManagedName>, Problem> {
    let mut found = Vec::new();
    for ManagedName { name, origin, .. } in names {
        if *origin == Origin::Domain || inventory::installed(context, name).is_none() {
            continue;
        }
        let record_key = KeyKind::Rsa.record_key(name);
        let record = context.read_saved(ACME_CERTIFICATES, SYSTEM_TENANT, &record_key);
        found.push(ManagedName {
            name: name.clone(),
            kind: KeyKind::Rsa,
            origin: *origin,
            record: record.await?,
        });
    }
    Ok(found)
}

/// Whether the ECDSA certificate of a name is being ordered. Orders of both kinds count against the same limits of the authority.
pub(crate) async fn must_give_way(context: &AdminContext, name: &str) -> Result<bool, Problem> {
    let ecdsa = context.read_saved(ACME_CERTIFICATES, SYSTEM_TENANT, name).await?;
    let now = context.clock.timestamp();
    Ok(ecdsa.is_none_or(|record| record.attempts > 0 || record.renew_at <= Some(now)))
}

/// Tells the listeners which RSA certificates other mail servers may get. If DNS does not answer, the last result stays.
pub(crate) async fn check_dane(context: &AdminContext) -> Result<(), Problem> {
    let issued = inventory::issued(context)?;
    for name in inventory::wanted(context).await?.keys() {
        let Some(certificate) = issued.get_rsa(name) else {
            continue;
        };
        let record = tlsa_of_certificate(&certificate).unwrap_or_default();
        match passes_dane(context, name, &record).await {
            Ok(passes) => issued.set_rsa_passes_dane(&certificate, passes),
            Err(why) => {
                tracing::warn!(target: "angarium::tls", name, %why, "cannot look up the TLSA records for the RSA certificate");
            }
        }
    }
    Ok(())
}

/// Whether each name server has either no TLSA records for a name, or this record among them.
async fn passes_dane(context: &AdminContext, name: &str, record: &str) -> Result<bool, Problem> {
    let config = context.config();
    if !has_records(&config) {
        return Ok(true);
    }

    let lookups = Lookups::new(&name.parse()?, &config).await?;
    for resolver in lookups.resolvers() {
        let published = resolver.tlsa(name, SMTP_PORT).await?.records;
        let has_key = published
            .iter()
            .any(|it| it.to_string().eq_ignore_ascii_case(record));
        if !published.is_empty() && !has_key {
            return Ok(false);
        }
    }
    Ok(true)
}
