//! OVHcloud's API 1.0. Each record takes a request of its own, and a change reaches the name servers only when the zone is refreshed.
//!
//! The API quotes TXT values, and lists those from OVH's web forms under the types SPF, DKIM and DMARC, which the name
//! servers answer as TXT.

use aws_lc_rs::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use bytes::Bytes;
use data_encoding::HEXLOWER;
use hyper::{Method, Request};
use message::DomainName;
use operation_schema::Problem;
use runtime::clock::Clock;
use serde::Deserialize;
use serde_json::json;

use super::{
    SingleRecords, change_singly,
    http::{Api, Credentials, encoded},
};
use crate::{
    provider::{Answer, Edit, Listed, Provider, RecordSet},
    spelling::{Escapes, MAX_STRING, from_zone_file, full_name, relative_name, to_zone_file},
};

const TEXT_TYPES: [&str; 4] = ["TXT", "SPF", "DKIM", "DMARC"];
/// The lowest TTL that the API accepts, in seconds.
const MIN_TTL: u32 = 60;
/// The TTL that stands for the default of the zone.
const DEFAULT_TTL: u32 = 0;

pub(super) struct Ovh(Api);

struct Keys {
    application: String,
    secret: String,
    consumer: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Record {
    sub_domain: Option<String>,
    field_type: String,
    target: String,
    ttl: Option<u32>,
}

impl Credentials for Keys {
    fn authorise(&self, url: &str, request: &mut Request<Bytes>) -> Result<(), Problem> {
        let time = Clock::system().timestamp().as_secs().to_string();
        let body = String::from_utf8_lossy(request.body());
        let signed = format!(
            "{}+{}+{}+{url}+{body}+{time}",
            self.secret,
            self.consumer,
            request.method()
        );
        let hash = digest(&SHA1_FOR_LEGACY_USE_ONLY, signed.as_bytes());

        let fields = request.headers_mut();
        fields.insert("x-ovh-application", self.application.parse()?);
        fields.insert("x-ovh-consumer", self.consumer.parse()?);
        fields.insert("x-ovh-timestamp", time.parse()?);
        fields.insert(
            "x-ovh-signature",
            format!("$1${}", HEXLOWER.encode(hash.as_ref())).parse()?,
        );
        Ok(())
    }
}

impl Ovh {
    /// Makes a client for OVH's API; `None` if the endpoint is unknown.
    pub(super) fn new(endpoint: &str, application: &str, secret: &str, consumer: &str) -> Option<Self> {
        let base = match endpoint {
            "ovh-eu" => "https://eu.api.ovh.com/1.0",
            "ovh-ca" => "https://ca.api.ovh.com/1.0",
            "ovh-us" => "https://api.us.ovhcloud.com/1.0",
            "kimsufi-eu" => "https://eu.api.kimsufi.com/1.0",
            "kimsufi-ca" => "https://ca.api.kimsufi.com/1.0",
            "soyoustart-eu" => "https://eu.api.soyoustart.com/1.0",
            "soyoustart-ca" => "https://ca.api.soyoustart.com/1.0",
            _ => return None,
        };
        let keys = Keys {
            application: application.to_owned(),
            secret: secret.to_owned(),
            consumer: consumer.to_owned(),
        };
        Some(Self(Api::new(base, keys)))
    }

    /// Lists the records of one type in a set. The API matches names by patterns, so records of other names may be in its answer.
    async fn read(&self, set: &RecordSet<'_>, field_type: &str) -> Result<Vec<Listed>, Problem> {
        let zone = set.zone.as_str();
        let name = encoded(relative_name(set.name, zone, ""));
        let path = format!("/domain/zone/{zone}/record");
        let ids: Vec<u64> = self
            .0
            .get(&format!("{path}?fieldType={field_type}&subDomain={name}"))
            .await?;

        let mut records = Vec::new();
        for id in ids {
            let record: Record = self.0.get(&format!("{path}/{id}")).await?;
            if record.field_type == field_type {
                records.push(Listed {
                    name: full_name(&record.sub_domain.unwrap_or_default(), zone),
                    kind: set.kind.to_owned(),
                    value: from_zone_file(set.kind, &record.target, zone),
                    spelling: record.target,
                    id: id.to_string(),
                    ttl: record.ttl,
                    ..Listed::default()
                });
            }
        }
        Ok(records)
    }

    async fn refresh(&self, zone: &DomainName) -> Result<(), Problem> {
        self.0
            .send_json(Method::POST, &format!("/domain/zone/{zone}/refresh"), None)
            .await?;
        Ok(())
    }
}

impl Provider for Ovh {
    fn list<'a>(&'a mut self, set: &'a RecordSet<'a>) -> Answer<'a, Vec<Listed>> {
        Box::pin(async move {
            if set.kind != "TXT" {
                return self.read(set, set.kind).await;
            }

            let mut records = Vec::new();
            for field_type in TEXT_TYPES {
                records.extend(self.read(set, field_type).await?);
            }
            Ok(records)
        })
    }

    fn change<'a>(&'a mut self, set: &'a RecordSet<'a>, edit: &'a Edit) -> Answer<'a, ()> {
        Box::pin(async move {
            change_singly(&*self, set, edit).await?;
            self.refresh(set.zone).await
        })
    }

    fn deploy<'a>(&'a mut self, zone: &'a DomainName) -> Answer<'a, ()> {
        Box::pin(self.refresh(zone))
    }
}

impl SingleRecords for Ovh {
    /// The API itself quotes a TXT value, and splits a long value into strings.
    async fn create(&self, set: &RecordSet<'_>, value: &str, ttl: u32) -> Result<(), Problem> {
        let body = json!({
            "subDomain": relative_name(set.name, set.zone.as_str(), ""),
            "fieldType": set.kind,
            "target": value,
            "ttl": if ttl == DEFAULT_TTL { ttl } else { ttl.max(MIN_TTL) },
        });
        let path = format!("/domain/zone/{}/record", set.zone);
        self.0.send_json(Method::POST, &path, Some(body)).await?;
        Ok(())
    }

    async fn update(&self, set: &RecordSet<'_>, old: &Listed, value: &str) -> Result<(), Problem> {
        // The record keeps its type, and some of OVH's own types refuse quotes. So the new value is quoted only if the old value was.
        let target = if old.spelling.starts_with('"') && value.len() <= MAX_STRING {
            to_zone_file(set.kind, value, Escapes::Decimal)
        } else {
            value.to_owned()
        };

        let name = relative_name(set.name, set.zone.as_str(), "");
        let body = json!({"subDomain": name, "target": target, "ttl": old.ttl.unwrap_or(DEFAULT_TTL)});
        let path = format!("/domain/zone/{}/record/{}", set.zone, old.id);
        self.0.send_json(Method::PUT, &path, Some(body)).await?;
        Ok(())
    }

    async fn delete(&self, set: &RecordSet<'_>, old: &Listed) -> Result<(), Problem> {
        let path = format!("/domain/zone/{}/record/{}", set.zone, old.id);
        self.0.send_json(Method::DELETE, &path, None).await?;
        Ok(())
    }
}
