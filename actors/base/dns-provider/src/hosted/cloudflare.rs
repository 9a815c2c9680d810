//! Cloudflare's API v4. Cloudflare keeps the value of a TXT record as it was entered, with quotes or without.

use std::collections::HashMap;

use hyper::Method;
use message::DomainName;
use operation_schema::Problem;
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    MAX_PAGES, SingleRecords, change_singly, fields,
    http::{Api, Token, encoded},
    no_zone, too_many_pages, zone_and_parents,
};
use crate::{
    provider::{Answer, Edit, Listed, Provider, RecordSet, Serving},
    spelling::{Escapes, from_api, to_zone_file},
};

/// The lowest TTL that the API accepts, in seconds.
const MIN_TTL: u32 = 60;
/// The TTL that stands for "automatic".
const AUTOMATIC_TTL: u32 = 1;

pub(super) struct Cloudflare {
    api: Api,
    /// Cloudflare's zones, by the name of the configured zone.
    zones: HashMap<String, Zone>,
}

#[derive(Deserialize)]
struct Page<T> {
    result: Vec<T>,
    result_info: Option<PageInfo>,
}

#[derive(Deserialize)]
struct PageInfo {
    total_pages: Option<u32>,
}

#[derive(Clone, Deserialize)]
struct Zone {
    id: String,
    name: String,
    status: Option<String>,
}

#[derive(Deserialize)]
struct Record {
    id: String,
    name: String,
    #[serde(rename = "type")]
    kind: String,
    content: Option<String>,
    priority: Option<u16>,
    ttl: Option<u32>,
    proxied: Option<bool>,
    /// The structured fields of an SRV or TLSA record.
    #[serde(default)]
    data: Value,
}

impl Cloudflare {
    pub(super) fn new(token: &str) -> Self {
        Self {
            api: Api::new(
                "https://api.cloudflare.com/client/v4",
                Token(format!("Bearer {token}")),
            ),
            zones: HashMap::new(),
        }
    }

    async fn zone(&mut self, configured: &str) -> Result<Zone, Problem> {
        if let Some(zone) = self.zones.get(configured) {
            return Ok(zone.clone());
        }

        for name in zone_and_parents(configured) {
            let page: Page<Zone> = self.api.get(&format!("/zones?name={name}")).await?;
            // While a zone moves between accounts, a token may see the zone twice.
            let matching = page.result.into_iter().filter(|zone| zone.name == name);
            if let Some(zone) = matching.min_by_key(|zone| zone.status.as_deref() != Some("active")) {
                self.zones.insert(configured.to_owned(), zone.clone());
                return Ok(zone);
            }
        }
        Err(no_zone(configured))
    }

    async fn read(&mut self, zone: &str, filter: &str) -> Result<Vec<Listed>, Problem> {
        let zone = self.zone(zone).await?;
        let mut records = Vec::new();
        for number in 1..=MAX_PAGES {
            let path = format!("{}?{filter}per_page=1000&page={number}", zone.records_path());
            let page: Page<Record> = self.api.get(&path).await?;
            records.extend(page.result.into_iter().map(|record| record.listed(&zone.name)));

            if page
                .result_info
                .and_then(|info| info.total_pages)
                .is_none_or(|total| number >= total)
            {
                return Ok(records);
            }
        }
        Err(too_many_pages())
    }
}

impl Zone {
    fn records_path(&self) -> String {
        format!("/zones/{}/dns_records", encoded(&self.id))
    }
}

impl Record {
    fn listed(self, apex: &str) -> Listed {
        let content = self.content.unwrap_or_default();
        let priority = self.priority.unwrap_or_default();
        let spelling = match self.kind.as_str() {
            "MX" => format!("{priority} {content}"),
            "SRV" => joined(&self.data, ["priority", "weight", "port", "target"])
                .unwrap_or_else(|| format!("{priority} {content}")),
            "TLSA" => {
                joined(&self.data, ["usage", "selector", "matching_type", "certificate"]).unwrap_or(content)
            }
            _ => content,
        };

        let mut record = Listed {
            name: self.name.to_ascii_lowercase(),
            value: from_api(&self.kind, &spelling),
            kind: self.kind,
            id: self.id,
            ttl: self.ttl,
            ..Listed::default()
        };
        if record.kind == "CNAME" && record.name == apex {
            // A flattened CNAME is treated as an A record: the name servers answer with the target's addresses, so the name may
            // have MX and TXT records as well.
            record.kind = "A".to_owned();
            record.value = format!("alias {}", record.value);
            record.serving = Serving::Computed("a flattened CNAME");
        } else if self.proxied == Some(true) {
            record.serving = Serving::Proxied;
        }
        record
    }
}

fn joined(data: &Value, keys: [&str; 4]) -> Option<String> {
    let mut words = Vec::new();
    for key in keys {
        let field = data.get(key)?;
        words.push(field.as_str().map_or_else(|| field.to_string(), str::to_owned));
    }
    Some(words.join(" "))
}

impl Provider for Cloudflare {
    fn list<'a>(&'a mut self, set: &'a RecordSet<'a>) -> Answer<'a, Vec<Listed>> {
        // The query names no record type, because a flattened CNAME counts as an address.
        Box::pin(async move {
            self.read(set.zone.as_str(), &format!("name={}&", encoded(set.name)))
                .await
        })
    }

    fn list_zone<'a>(&'a mut self, zone: &'a DomainName) -> Answer<'a, Option<Vec<Listed>>> {
        Box::pin(async move { Ok(Some(self.read(zone.as_str(), "").await?)) })
    }

    fn change<'a>(&'a mut self, set: &'a RecordSet<'a>, edit: &'a Edit) -> Answer<'a, ()> {
        Box::pin(async move {
            let path = self.zone(set.zone.as_str()).await?.records_path();
            change_singly(&ZoneRecords { api: &self.api, path }, set, edit).await
        })
    }
}

struct ZoneRecords<'a> {
    api: &'a Api,
    path: String,
}

impl SingleRecords for ZoneRecords<'_> {
    async fn create(&self, set: &RecordSet<'_>, value: &str, ttl: u32) -> Result<(), Problem> {
        let body = body(set, value, ttl)?;
        self.api.send_json(Method::POST, &self.path, Some(body)).await?;
        Ok(())
    }

    async fn update(&self, set: &RecordSet<'_>, old: &Listed, value: &str) -> Result<(), Problem> {
        let path = format!("{}/{}", self.path, encoded(&old.id));
        let body = body(set, value, old.ttl.unwrap_or(set.ttl))?;
        self.api.send_json(Method::PATCH, &path, Some(body)).await?;
        Ok(())
    }

    async fn delete(&self, _: &RecordSet<'_>, old: &Listed) -> Result<(), Problem> {
        let path = format!("{}/{}", self.path, encoded(&old.id));
        self.api.send_json(Method::DELETE, &path, None).await?;
        Ok(())
    }
}

/// The JSON body for a record. Records that point to this server are never proxied, because Cloudflare's proxy passes no mail.
fn body(set: &RecordSet<'_>, value: &str, ttl: u32) -> Result<Value, Problem> {
    let RecordSet { name, kind, .. } = *set;
    let ttl = if ttl == AUTOMATIC_TTL {
        ttl
    } else {
        ttl.max(MIN_TTL)
    };
    Ok(match kind {
        "TXT" => {
            let content = to_zone_file(kind, value, Escapes::Decimal);
            json!({"name": name, "type": kind, "ttl": ttl, "content": content})
        }
        "MX" => {
            let ([priority], target) = fields(value)?;
            json!({"name": name, "type": kind, "ttl": ttl, "priority": priority, "content": host(target)})
        }
        "SRV" => {
            let ([priority, weight, port], target) = fields(value)?;
            let data = json!({"priority": priority, "weight": weight, "port": port, "target": host(target)});
            json!({"name": name, "type": kind, "ttl": ttl, "data": data})
        }
        "TLSA" => {
            let ([usage, selector, matching], digest) = fields(value)?;
            let data = json!({"usage": usage, "selector": selector, "matching_type": matching, "certificate": digest});
            json!({"name": name, "type": kind, "ttl": ttl, "data": data})
        }
        _ => json!({"name": name, "type": kind, "ttl": ttl, "content": host(value), "proxied": false}),
    })
}

/// A host name without its final dot. The root stays a dot.
fn host(name: &str) -> &str {
    name.strip_suffix('.')
        .filter(|rest| !rest.is_empty())
        .unwrap_or(name)
}
