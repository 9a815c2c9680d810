//! The zones of Hetzner's Cloud API. The API replaces whole record sets, and each change is an action that may end later, or fail
//! later.

use std::time::Duration;

use hyper::Method;
use message::DomainName;
use operation_schema::Problem;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{
    MAX_PAGES,
    http::{Api, Token, encoded, parse},
    too_many_pages,
};
use crate::{
    provider::{Answer, Edit, Listed, Provider, RecordSet},
    spelling::{Escapes, from_zone_file, full_name, relative_name, to_zone_file},
};

/// The lowest TTL that the API accepts, in seconds.
const MIN_TTL: u32 = 60;
/// The first pause when polling an action. Pauses double up to the longest, because each poll counts against the rate limit.
const FIRST_PAUSE: Duration = Duration::from_millis(250);
const LONGEST_PAUSE: Duration = Duration::from_secs(4);

pub(super) struct Hetzner(Api);

#[derive(Deserialize)]
struct Page {
    rrsets: Vec<RrSet>,
    #[serde(default)]
    meta: Value,
}

#[derive(Deserialize)]
struct RrSet {
    name: String,
    #[serde(rename = "type")]
    kind: String,
    ttl: Option<u32>,
    records: Vec<Record>,
}

#[derive(Deserialize)]
struct Record {
    value: String,
    comment: Option<String>,
}

#[derive(Deserialize)]
struct WithAction {
    action: Action,
}

#[derive(Deserialize)]
struct Action {
    id: u64,
    status: Status,
    #[serde(default)]
    error: Value,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Status {
    Running,
    Success,
    Error,
}

impl Hetzner {
    pub(super) fn new(token: &str) -> Self {
        Self(Api::new(
            "https://api.hetzner.cloud/v1",
            Token(format!("Bearer {token}")),
        ))
    }

    async fn read(&self, zone: &str, filter: &str) -> Result<Vec<Listed>, Problem> {
        let mut records = Vec::new();
        for number in 1..=MAX_PAGES {
            let path = format!("/zones/{zone}/rrsets?{filter}per_page=100&page={number}");
            let page: Page = self.0.get(&path).await?;
            for set in page.rrsets {
                records.extend(set.records.into_iter().map(|record| Listed {
                    name: full_name(&set.name, zone),
                    kind: set.kind.clone(),
                    value: from_zone_file(&set.kind, &record.value, zone),
                    spelling: record.value,
                    ttl: set.ttl,
                    comment: record.comment,
                    ..Listed::default()
                }));
            }

            if page
                .meta
                .pointer("/pagination/next_page")
                .is_none_or(Value::is_null)
            {
                return Ok(records);
            }
        }
        Err(too_many_pages())
    }

    /// Waits until an action has succeeded or failed. The caller limits the time.
    async fn await_action(&self, mut action: Action) -> Result<(), Problem> {
        let mut pause = FIRST_PAUSE;
        loop {
            match action.status {
                Status::Success => return Ok(()),
                Status::Error => {
                    return Err(Problem::failed(format!(
                        "the action has failed: {}",
                        action.error
                    )));
                }
                Status::Running => sleep(pause).await,
            }

            pause = LONGEST_PAUSE.min(pause * 2);
            let answer: WithAction = self.0.get(&format!("/zones/actions/{}", action.id)).await?;
            action = answer.action;
        }
    }
}

impl Provider for Hetzner {
    fn list<'a>(&'a mut self, set: &'a RecordSet<'a>) -> Answer<'a, Vec<Listed>> {
        Box::pin(async move {
            let zone = set.zone.as_str();
            let name = encoded(relative_name(set.name, zone, "@"));
            self.read(zone, &format!("name={name}&type={}&", set.kind)).await
        })
    }

    fn list_zone<'a>(&'a mut self, zone: &'a DomainName) -> Answer<'a, Option<Vec<Listed>>> {
        Box::pin(async move { Ok(Some(self.read(zone.as_str(), "").await?)) })
    }

    fn change<'a>(&'a mut self, set: &'a RecordSet<'a>, edit: &'a Edit) -> Answer<'a, ()> {
        Box::pin(async move {
            let name = relative_name(set.name, set.zone.as_str(), "@");
            let sets = format!("/zones/{}/rrsets", set.zone);
            let this_set = format!("{sets}/{name}/{}", set.kind);
            let records = records(set, edit);

            let (method, path, body) = if edit.present.is_empty() {
                let body =
                    json!({"name": name, "type": set.kind, "ttl": set.ttl.max(MIN_TTL), "records": records});
                (Method::POST, sets, Some(body))
            } else if records.is_empty() {
                (Method::DELETE, this_set, None)
            } else {
                let body = json!({"records": records});
                (
                    Method::POST,
                    format!("{this_set}/actions/set_records"),
                    Some(body),
                )
            };

            let answer: WithAction = parse(&self.0.send_json(method, &path, body).await?)?;
            self.await_action(answer.action).await
        })
    }
}

/// The records after the edit. A new record inherits the comment of the record that it replaces.
fn records(set: &RecordSet<'_>, edit: &Edit) -> Vec<Value> {
    let mut records = Vec::from_iter(edit.keep.iter().map(|old| record(&old.spelling, Some(old))));
    for (index, value) in edit.add.iter().enumerate() {
        let spelling = to_zone_file(set.kind, value, Escapes::Decimal);
        records.push(record(&spelling, edit.delete.get(index)));
    }
    records
}

fn record(spelling: &str, old: Option<&Listed>) -> Value {
    match old.and_then(|old| old.comment.as_deref()) {
        Some(comment) => json!({"value": spelling, "comment": comment}),
        None => json!({"value": spelling}),
    }
}
