//! Our own clients for the most used providers. They read records as the provider spells them, and replace one in a single step.

mod cloudflare;
mod desec;
mod digitalocean;
mod hetzner;
mod http;
mod ovh;
mod proxy;
mod route53;

use std::iter::successors;

use config::DnsProviderKind as Kind;
use operation_schema::{Problem, ProblemKind};

use crate::provider::{Edit, Listed, Provider, RecordSet, wrong_form};

/// The most pages that are read of one list. More pages would mean that the API's pagination loops.
const MAX_PAGES: u32 = 200;

/// Our own client for a kind of provider, or `None` if we have none. If the provider needs several credentials, they are the words
/// of `secret`.
pub(crate) fn client(kind: Option<Kind>, secret: &str) -> Result<Option<Box<dyn Provider>>, Problem> {
    let Some(kind) = kind else { return Ok(None) };
    let words = Vec::from_iter(secret.split_whitespace());
    Ok(Some(match (kind, words.as_slice()) {
        (Kind::Cloudflare, [token]) => Box::new(cloudflare::Cloudflare::new(token)),
        (Kind::Desec, [token]) => Box::new(desec::Desec::new(token)),
        (Kind::DigitalOcean, [token]) => Box::new(digitalocean::DigitalOcean::new(token)),
        (Kind::Hetzner, [token]) => Box::new(hetzner::Hetzner::new(token)),
        (Kind::Ovh, [endpoint, key, secret, consumer]) => {
            Box::new(ovh::Ovh::new(endpoint, key, secret, consumer).ok_or_else(|| wrong_form(kind))?)
        }
        (Kind::Route53, [key, secret]) => Box::new(route53::Route53::new(key, secret)),
        (
            Kind::Cloudflare | Kind::Desec | Kind::DigitalOcean | Kind::Hetzner | Kind::Ovh | Kind::Route53,
            _,
        ) => {
            return Err(wrong_form(kind));
        }
        _ => return Ok(None),
    }))
}

/// The configured zone and its parent domains. A configured zone may be only a part of the provider's zone, so the provider's zone has
/// one of these names.
fn zone_and_parents(zone: &str) -> Vec<&str> {
    let names = successors(Some(zone), |name| Some(name.split_once('.')?.1));
    names.filter(|name| name.contains('.')).collect()
}

fn no_zone(zone: &str) -> Problem {
    Problem::failed(format!("the credentials give access to no zone {zone}"))
}

fn too_many_pages() -> Problem {
    Problem::failed(format!("the list of records has more than {MAX_PAGES} pages"))
}

/// An API in which each record has an id, and is changed by a request of its own.
trait SingleRecords: Sync {
    fn create(
        &self,
        set: &RecordSet<'_>,
        value: &str,
        ttl: u32,
    ) -> impl Future<Output = Result<(), Problem>> + Send;

    /// Gives a record another value. The record keeps its TTL and its remarks.
    fn update(
        &self,
        set: &RecordSet<'_>,
        old: &Listed,
        value: &str,
    ) -> impl Future<Output = Result<(), Problem>> + Send;

    fn delete(&self, set: &RecordSet<'_>, old: &Listed) -> impl Future<Output = Result<(), Problem>> + Send;
}

/// Overwrites old records with the new values, and creates or deletes only the surplus. So a name never has two SPF records, or none.
async fn change_singly(api: &impl SingleRecords, set: &RecordSet<'_>, edit: &Edit) -> Result<(), Problem> {
    // The records of a set must have one TTL. RFC 2181 §5.2
    let ttl = edit.ttl().unwrap_or(set.ttl);

    let mut old_records = edit.delete.iter();
    for value in &edit.add {
        let Some(old) = old_records.next() else {
            api.create(set, value, ttl).await?;
            continue;
        };

        match api.update(set, old, value).await {
            // A token may be allowed to create and delete, but not to update. The old CNAME is deleted first, because a name can
            // have only one.
            Err(problem) if matches!(problem.kind, ProblemKind::NotAllowed) && set.kind == "CNAME" => {
                api.delete(set, old).await?;
                api.create(set, value, ttl).await?;
            }
            Err(problem) if matches!(problem.kind, ProblemKind::NotAllowed) => {
                api.create(set, value, ttl).await?;
                api.delete(set, old).await?;
            }
            updated => updated?,
        }
    }

    for old in old_records {
        api.delete(set, old).await?;
    }
    Ok(())
}

/// The numbers and the last word of a value such as `0 1 587 mail.example.org.`.
fn fields<const N: usize>(value: &str) -> Result<([u16; N], &str), Problem> {
    let malformed = || Problem::failed(format!("{value} is not supported"));
    let (numbers, last) = value.rsplit_once(' ').ok_or_else(malformed)?;
    let numbers = numbers
        .split(' ')
        .map(str::parse)
        .collect::<Result<Vec<u16>, _>>()?;
    Ok((numbers.try_into().map_err(|_| malformed())?, last))
}
