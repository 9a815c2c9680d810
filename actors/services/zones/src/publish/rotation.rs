//! Replaces DKIM keys: a successor is made, published, seen at each name server for `dkim.delay`, and only then signs.
//!
//! Each step follows from the stored keys, so a crash between two steps only delays the next.

use std::mem;

use config::Config;
use directory::{
    commit,
    dkim_keys::add_key,
    dns::{DnsState, Lookups, check_key},
};
use dkim::{Algorithm, SigningKey};
use message::TenantId;
use operation_schema::Problem;
use runtime::admin::AdminContext;
use store::{
    command::{Command, RetireDkimKey},
    record::directory::{DkimKey, Domain},
};

use super::{read, save};

/// Takes the next step for each key that is too old.
pub(crate) async fn advance(
    context: &AdminContext,
    config: &Config,
    tenant: TenantId,
    domain: &Domain,
) -> Result<(), Problem> {
    let name = &domain.name;
    let (earliest, latest) = (context.clock.earliest(), context.clock.latest());
    let Some(mut publication) = read(context, name.as_str()).await? else {
        return Ok(());
    };
    let seen_before = mem::take(&mut publication.keys_seen);

    for algorithm in [Algorithm::Rsa, Algorithm::Ed25519] {
        let mut keys =
            Vec::from_iter(domain.dkim_keys.iter().filter(|key| {
                SigningKey::parse(&key.private_key).is_ok_and(|key| key.algorithm() == algorithm)
            }));
        let Some(&signing) = keys.first() else { continue };
        if config.dkim.rotate.is_zero() || earliest < signing.created + config.dkim.rotate {
            continue;
        }

        let Some(successor) = keys.pop().filter(|last| last.created > signing.created) else {
            add_key(context, tenant, name, algorithm, latest).await?;
            continue;
        };
        let record = check_key(name, successor, &Lookups::new(name, config).await).await;
        if record.is_none_or(|record| record.state_code != DnsState::Published) {
            continue;
        }

        let selector = successor.selector.to_string();
        // A time in the future at which the record was first seen was dated by a clock that was ahead, so the delay begins anew.
        let since = seen_before
            .get(&selector)
            .map_or(latest, |seen| latest.min(*seen));
        if earliest < since + config.dkim.delay {
            publication.keys_seen.insert(selector, since);
        } else {
            retire(context, tenant, domain, &keys).await?;
            tracing::info!(target: "angarium::directory", domain = %name, selector, "a new DKIM key signs");
        }
    }
    save(context, name.as_str(), Some(&publication)).await
}

/// Retires the keys that a successor replaces. The signing key goes last, so that no key between it and its successor ever signs.
async fn retire(
    context: &AdminContext,
    tenant: TenantId,
    domain: &Domain,
    keys: &[&DkimKey],
) -> Result<(), Problem> {
    for key in keys.iter().rev() {
        let retire = RetireDkimKey {
            tenant,
            name: domain.name.clone(),
            selector: key.selector.clone(),
        };
        commit(context, Command::RetireDkimKey(retire)).await?;
    }
    Ok(())
}
