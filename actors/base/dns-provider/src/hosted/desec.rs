//! deSEC's API v1. The API replaces whole record sets, has the syntax of a zone file, and allows an account 2,000 requests a day.

use std::collections::HashMap;

use hyper::{HeaderMap, Method, header};
use message::DomainName;
use operation_schema::{Problem, ProblemKind};
use serde::Deserialize;
use serde_json::json;

use super::{
    MAX_PAGES,
    http::{Api, Token, encoded, parse},
    no_zone, too_many_pages, zone_and_parents,
};
use crate::{
    provider::{Answer, Edit, Listed, Provider, RecordSet},
    spelling::{Escapes, from_api, full_name, relative_name, to_zone_file},
};

/// The lowest TTL that the API accepts, in seconds, unless the domain has an exception.
const MIN_TTL: u32 = 3600;

pub(super) struct Desec {
    api: Api,
    /// The domain at deSEC that contains each configured zone that was read.
    domains: HashMap<String, String>,
}

#[derive(Deserialize)]
struct RrSet {
    subname: String,
    #[serde(rename = "type")]
    kind: String,
    ttl: u32,
    records: Vec<String>,
}

impl Desec {
    pub(super) fn new(token: &str) -> Self {
        Self {
            api: Api::new("https://desec.io/api/v1", Token(format!("Token {token}"))),
            domains: HashMap::new(),
        }
    }

    /// Reads one set, or the whole zone. The first answer also tells which domain has the zone, which saves a request.
    async fn read(&mut self, zone: &str, only: Option<&RecordSet<'_>>) -> Result<Vec<Listed>, Problem> {
        if let Some(domain) = self.domains.get(zone) {
            return self.read_domain(domain, only).await;
        }

        for domain in zone_and_parents(zone) {
            match self.read_domain(domain, only).await {
                Err(problem) if matches!(problem.kind, ProblemKind::NotFound) => {}
                Err(problem) => return Err(problem),
                Ok(records) => {
                    self.domains.insert(zone.to_owned(), domain.to_owned());
                    return Ok(records);
                }
            }
        }
        Err(no_zone(zone))
    }

    async fn read_domain(&self, domain: &str, only: Option<&RecordSet<'_>>) -> Result<Vec<Listed>, Problem> {
        let filter = only.map_or_else(String::new, |set| {
            let subname = encoded(relative_name(set.name, domain, ""));
            format!("subname={subname}&type={}&", set.kind)
        });

        let mut records = Vec::new();
        let mut cursor = String::new();
        for _ in 0..MAX_PAGES {
            let path = format!("/domains/{domain}/rrsets/?{filter}cursor={cursor}");
            let response = self.api.send_json(Method::GET, &path, None).await?;
            for set in parse::<Vec<RrSet>>(&response)? {
                records.extend(set.records.into_iter().map(|spelling| Listed {
                    name: full_name(&set.subname, domain),
                    kind: set.kind.clone(),
                    value: from_api(&set.kind, &spelling),
                    spelling,
                    ttl: Some(set.ttl),
                    ..Listed::default()
                }));
            }

            match next_cursor(response.headers()) {
                Some(next) => cursor = next.to_owned(),
                None => return Ok(records),
            }
        }
        Err(too_many_pages())
    }
}

/// The cursor of the next page, from `Link: <…?cursor=…>; rel="next"`, still encoded. The URL itself is not followed, so the token
/// goes nowhere else.
fn next_cursor(fields: &HeaderMap) -> Option<&str> {
    let mut links = fields.get(header::LINK)?.to_str().ok()?.split(',');
    let next = links.find(|link| link.contains("rel=\"next\""))?;
    next.split_once("cursor=")?.1.split(['&', '>']).next()
}

impl Provider for Desec {
    fn list<'a>(&'a mut self, set: &'a RecordSet<'a>) -> Answer<'a, Vec<Listed>> {
        Box::pin(self.read(set.zone.as_str(), Some(set)))
    }

    fn list_zone<'a>(&'a mut self, zone: &'a DomainName) -> Answer<'a, Option<Vec<Listed>>> {
        Box::pin(async move { Ok(Some(self.read(zone.as_str(), None).await?)) })
    }

    fn change<'a>(&'a mut self, set: &'a RecordSet<'a>, edit: &'a Edit) -> Answer<'a, ()> {
        Box::pin(async move {
            let zone = set.zone.as_str();
            let domain = self.domains.get(zone).map_or(zone, String::as_str);
            let kept = edit.keep.iter().map(|record| record.spelling.clone());
            let added = edit
                .add
                .iter()
                .map(|value| to_zone_file(set.kind, value, Escapes::Decimal));

            // The bulk endpoint creates, replaces and deletes record sets with the same request.
            let body = json!([{
                "subname": relative_name(set.name, domain, ""),
                "type": set.kind,
                "ttl": edit.ttl().unwrap_or(set.ttl.max(MIN_TTL)),
                "records": Vec::from_iter(kept.chain(added)),
            }]);
            let path = format!("/domains/{domain}/rrsets/");
            self.api.send_json(Method::PATCH, &path, Some(body)).await?;
            Ok(())
        })
    }
}
