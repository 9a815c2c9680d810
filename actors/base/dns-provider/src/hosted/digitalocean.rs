//! DigitalOcean's API v2. The API wants host names with a final dot, and lists them without. TXT values have no quotes.

use hyper::Method;
use message::DomainName;
use operation_schema::Problem;
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    MAX_PAGES, SingleRecords, change_singly, fields,
    http::{Api, Token, encoded},
    too_many_pages,
};
use crate::{
    provider::{Answer, Edit, Listed, Provider, RecordSet},
    spelling::{from_api, full_name, relative_name},
};

/// The lowest TTL that the API accepts, in seconds.
const MIN_TTL: u32 = 30;

pub(super) struct DigitalOcean(Api);

#[derive(Deserialize)]
struct Page {
    domain_records: Vec<Record>,
    #[serde(default)]
    links: Value,
}

#[derive(Deserialize)]
struct Record {
    id: u64,
    name: String,
    #[serde(rename = "type")]
    kind: String,
    data: Option<String>,
    priority: Option<u16>,
    weight: Option<u16>,
    port: Option<u16>,
    ttl: Option<u32>,
}

impl DigitalOcean {
    pub(super) fn new(token: &str) -> Self {
        Self(Api::new(
            "https://api.digitalocean.com/v2",
            Token(format!("Bearer {token}")),
        ))
    }

    async fn read(&self, zone: &str, filter: &str) -> Result<Vec<Listed>, Problem> {
        let mut records = Vec::new();
        for number in 1..=MAX_PAGES {
            let path = format!("/domains/{zone}/records?{filter}per_page=200&page={number}");
            let page: Page = self.0.get(&path).await?;
            records.extend(page.domain_records.into_iter().map(|record| record.listed(zone)));

            if page.links.pointer("/pages/next").is_none_or(Value::is_null) {
                return Ok(records);
            }
        }
        Err(too_many_pages())
    }
}

impl Record {
    fn listed(self, zone: &str) -> Listed {
        let data = self.data.unwrap_or_default();
        let host = if data == "@" { zone } else { &data };
        let [priority, weight, port] = [self.priority, self.weight, self.port].map(Option::unwrap_or_default);
        let spelling = match self.kind.as_str() {
            "MX" => format!("{priority} {host}"),
            "SRV" => format!("{priority} {weight} {port} {host}"),
            "CNAME" => host.to_owned(),
            _ => data.clone(),
        };

        Listed {
            name: full_name(&self.name, zone),
            value: from_api(&self.kind, &spelling),
            kind: self.kind,
            id: self.id.to_string(),
            ttl: self.ttl,
            ..Listed::default()
        }
    }
}

impl Provider for DigitalOcean {
    fn list<'a>(&'a mut self, set: &'a RecordSet<'a>) -> Answer<'a, Vec<Listed>> {
        Box::pin(async move {
            let filter = format!("name={}&type={}&", encoded(set.name), set.kind);
            self.read(set.zone.as_str(), &filter).await
        })
    }

    fn list_zone<'a>(&'a mut self, zone: &'a DomainName) -> Answer<'a, Option<Vec<Listed>>> {
        Box::pin(async move { Ok(Some(self.read(zone.as_str(), "").await?)) })
    }

    fn change<'a>(&'a mut self, set: &'a RecordSet<'a>, edit: &'a Edit) -> Answer<'a, ()> {
        Box::pin(change_singly(&*self, set, edit))
    }
}

impl SingleRecords for DigitalOcean {
    async fn create(&self, set: &RecordSet<'_>, value: &str, ttl: u32) -> Result<(), Problem> {
        let path = format!("/domains/{}/records", set.zone);
        self.0
            .send_json(Method::POST, &path, Some(body(set, value, ttl)?))
            .await?;
        Ok(())
    }

    async fn update(&self, set: &RecordSet<'_>, old: &Listed, value: &str) -> Result<(), Problem> {
        let path = format!("/domains/{}/records/{}", set.zone, old.id);
        let body = body(set, value, old.ttl.unwrap_or(set.ttl))?;
        self.0.send_json(Method::PUT, &path, Some(body)).await?;
        Ok(())
    }

    async fn delete(&self, set: &RecordSet<'_>, old: &Listed) -> Result<(), Problem> {
        let path = format!("/domains/{}/records/{}", set.zone, old.id);
        self.0.send_json(Method::DELETE, &path, None).await?;
        Ok(())
    }
}

/// The JSON body for a record. The API's documentation requires `flags` and `tag` also for types that do not use them.
fn body(set: &RecordSet<'_>, value: &str, ttl: u32) -> Result<Value, Problem> {
    let (data, [priority, weight, port]) = match set.kind {
        "MX" => {
            let ([priority], host) = fields(value)?;
            (host, [Some(priority), None, None])
        }
        "SRV" => {
            let (numbers, host) = fields::<3>(value)?;
            (host, numbers.map(Some))
        }
        _ => (value, [None; 3]),
    };

    Ok(json!({
        "name": relative_name(set.name, set.zone.as_str(), "@"),
        "type": set.kind,
        "data": data,
        "priority": priority,
        "weight": weight,
        "port": port,
        "ttl": ttl.max(MIN_TTL),
        "flags": null,
        "tag": null,
    }))
}
