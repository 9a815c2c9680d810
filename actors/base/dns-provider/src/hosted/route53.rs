//! Amazon Route 53. A change deletes the set as it was read and creates the new set in one transaction, so it fails if somebody
//! else has changed the set meanwhile.
//!
//! A set with an alias has neither TTL nor values, and a set with a routing policy shares its name and type with other sets.

use std::{collections::HashMap, mem};

use bytes::Bytes;
use hyper::{Method, Request};
use message::DomainName;
use net::AwsCredentials;
use operation_schema::Problem;
use runtime::clock::Clock;

use super::{
    MAX_PAGES,
    http::{Api, Credentials, encoded},
    too_many_pages, zone_and_parents,
};
use crate::{
    provider::{Answer, Edit, Listed, Provider, RecordSet, Serving},
    spelling::{Escapes, from_api, to_zone_file, unquoted},
};

pub(super) struct Route53 {
    api: Api,
    /// The id of the hosted zone, by the name of the configured zone.
    zones: HashMap<String, String>,
}

struct Key {
    id: String,
    secret: String,
}

impl Credentials for Key {
    fn authorise(&self, _: &str, request: &mut Request<Bytes>) -> Result<(), Problem> {
        let credentials = AwsCredentials {
            access_key: &self.id,
            secret_key: &self.secret,
            region: "us-east-1",
            service: "route53",
        };
        Ok(credentials.sign(request, Clock::system().timestamp())?)
    }
}

impl Route53 {
    pub(super) fn new(id: &str, secret: &str) -> Self {
        let key = Key {
            id: id.to_owned(),
            secret: secret.to_owned(),
        };
        Self {
            api: Api::new("https://route53.amazonaws.com/2013-04-01", key),
            zones: HashMap::new(),
        }
    }

    /// Sends a GET request, and returns the body. The query parameters in `path` must be sorted, as the AWS signature requires.
    async fn get(&self, path: &str) -> Result<String, Problem> {
        let response = self.api.send(Method::GET, path, None).await?;
        Ok(String::from_utf8_lossy(response.body()).into_owned())
    }

    async fn zone_id(&mut self, configured: &str) -> Result<String, Problem> {
        if let Some(id) = self.zones.get(configured) {
            return Ok(id.clone());
        }

        for name in zone_and_parents(configured) {
            let xml = self
                .get(&format!("/hostedzonesbyname?dnsname={name}&maxitems=100"))
                .await?;
            match public_zones(&xml, name).ok_or_else(not_understood)?.as_slice() {
                [] => {}
                [id] => {
                    self.zones.insert(configured.to_owned(), id.clone());
                    return Ok(id.clone());
                }
                several => {
                    return Err(Problem::failed(format!(
                        "the public hosted zones {} all have the name {name}: delete those that the domain does not use",
                        several.join(", ")
                    )));
                }
            }
        }
        Err(Problem::failed(format!(
            "the key gives access to no public hosted zone {configured}"
        )))
    }

    async fn page(&mut self, zone: &str, query: &str) -> Result<Page, Problem> {
        let id = self.zone_id(zone).await?;
        let xml = self.get(&format!("/hostedzone/{id}/rrset?{query}")).await?;
        Page::parse(&xml).ok_or_else(not_understood)
    }
}

impl Provider for Route53 {
    fn list<'a>(&'a mut self, set: &'a RecordSet<'a>) -> Answer<'a, Vec<Listed>> {
        Box::pin(async move {
            // The list begins at this set. A routing policy has at most 100 sets.
            let query = format!("maxitems=100&name={}.&type={}", encoded(set.name), set.kind);
            Ok(self.page(set.zone.as_str(), &query).await?.records)
        })
    }

    fn list_zone<'a>(&'a mut self, zone: &'a DomainName) -> Answer<'a, Option<Vec<Listed>>> {
        Box::pin(async move {
            let mut records = Vec::new();
            let mut query = "maxitems=300".to_owned();
            for _ in 0..MAX_PAGES {
                let page = self.page(zone.as_str(), &query).await?;
                records.extend(page.records);
                if !page.is_truncated {
                    return Ok(Some(records));
                }

                query = format!("maxitems=300&name={}&type={}", page.next_name, page.next_kind);
                if let Some(identifier) = page.next_identifier {
                    query = format!("identifier={identifier}&{query}");
                }
            }
            Err(too_many_pages())
        })
    }

    fn change<'a>(&'a mut self, set: &'a RecordSet<'a>, edit: &'a Edit) -> Answer<'a, ()> {
        Box::pin(async move {
            let old = Vec::from_iter(edit.present.iter().map(|record| record.spelling.clone()));
            let kept = edit.keep.iter().map(|record| record.spelling.clone());
            let added = edit
                .add
                .iter()
                .map(|value| to_zone_file(set.kind, value, Escapes::Octal));
            let new = Vec::from_iter(kept.chain(added));

            let ttl = edit.ttl().unwrap_or(set.ttl);
            let body = format!(
                "<ChangeResourceRecordSetsRequest xmlns=\"https://route53.amazonaws.com/doc/2013-04-01/\">\
                 <ChangeBatch><Changes>{}{}</Changes></ChangeBatch></ChangeResourceRecordSetsRequest>",
                change("DELETE", set, ttl, &old),
                change("CREATE", set, ttl, &new),
            );
            let path = format!("/hostedzone/{}/rrset/", self.zone_id(set.zone.as_str()).await?);
            self.api
                .send(Method::POST, &path, Some(("application/xml", body)))
                .await?;
            Ok(())
        })
    }
}

/// The XML of one change in a batch; empty for a set without values.
fn change(action: &str, set: &RecordSet<'_>, ttl: u32, spellings: &[String]) -> String {
    if spellings.is_empty() {
        return String::new();
    }

    let mut records = String::new();
    for spelling in spellings {
        let text = spelling
            .replace('&', "&amp;")
            .replace('<', "&lt;")
            .replace('>', "&gt;");
        records += &format!("<ResourceRecord><Value>{text}</Value></ResourceRecord>");
    }
    format!(
        "<Change><Action>{action}</Action><ResourceRecordSet><Name>{}.</Name><Type>{}</Type><TTL>{ttl}</TTL>\
         <ResourceRecords>{records}</ResourceRecords></ResourceRecordSet></Change>",
        set.name, set.kind
    )
}

fn not_understood() -> Problem {
    Problem::failed("the provider's answer is not understood")
}

/// The ids of the zones with this name. A private zone answers only inside a network at AWS.
fn public_zones(xml: &str, wanted: &str) -> Option<Vec<String>> {
    let mut ids = Vec::new();
    let mut id = String::new();
    let mut has_name = false;
    let mut is_private = false;
    xml_text::read(xml, |path, text| {
        match path.split_once("/HostedZones/HostedZone").map(|(_, rest)| rest) {
            Some("/Id") => id = encoded(text.trim_start_matches("/hostedzone/")),
            Some("/Name") => has_name = text.trim_end_matches('.').eq_ignore_ascii_case(wanted),
            Some("/Config/PrivateZone") => is_private = text.eq_ignore_ascii_case("true"),
            Some("") => {
                if has_name && !is_private {
                    ids.push(mem::take(&mut id));
                }
                is_private = false;
            }
            _ => {}
        }
        Some(())
    })?;
    Some(ids)
}

/// An answer to `ListResourceRecordSets`. The fields that lead to the next page are encoded for a query.
#[derive(Default)]
struct Page {
    records: Vec<Listed>,
    is_truncated: bool,
    next_name: String,
    next_kind: String,
    next_identifier: Option<String>,
}

impl Page {
    fn parse(xml: &str) -> Option<Self> {
        let mut page = Self::default();
        // The fields that all records of the current record set have in common, and the values of these records.
        let mut shared = Listed::default();
        let mut spellings = Vec::new();

        xml_text::read(xml, |path, text| {
            let path = path.strip_prefix("/ListResourceRecordSetsResponse")?;
            match path
                .strip_prefix("/ResourceRecordSets/ResourceRecordSet")
                .unwrap_or(path)
            {
                "/IsTruncated" => page.is_truncated = text.eq_ignore_ascii_case("true"),
                "/NextRecordName" => page.next_name = encoded(text),
                "/NextRecordType" => page.next_kind = encoded(text),
                "/NextRecordIdentifier" => page.next_identifier = Some(encoded(text)),
                "/Name" => shared.name = text.trim_end_matches('.').to_ascii_lowercase(),
                "/Type" => shared.kind = text.to_owned(),
                "/TTL" => shared.ttl = text.parse().ok(),
                "/SetIdentifier" | "/TrafficPolicyInstanceId" => {
                    shared.serving = Serving::Computed("part of a routing policy");
                }
                "/AliasTarget/DNSName" => {
                    shared.serving = Serving::Computed("an alias record");
                    spellings.push(format!("alias {text}"));
                }
                "/ResourceRecords/ResourceRecord/Value" => spellings.push(text.to_owned()),
                "" => {
                    let shared = mem::take(&mut shared);
                    let records = spellings.drain(..).map(|spelling| listed(&shared, spelling));
                    page.records.extend(records);
                }
                _ => {}
            }
            Some(())
        })?;
        Some(page)
    }
}

fn listed(shared: &Listed, spelling: String) -> Listed {
    let value = match shared.kind.as_str() {
        "TXT" => unquoted(&spelling, Escapes::Octal),
        kind => from_api(kind, &spelling),
    };
    Listed {
        value,
        spelling,
        ..shared.clone()
    }
}
