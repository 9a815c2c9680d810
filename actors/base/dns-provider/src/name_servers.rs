//! What the authoritative name servers answer: the one view of a zone that does not pass through the provider's API.

use std::collections::HashMap;

use config::Config;
use futures_util::future::BoxFuture;
use net::{DnsError, DnsSettings, DnsZone};

use crate::{
    provider::RecordSet,
    spelling::{absolute, from_dns},
};

/// The values of one record set, as each name server that has answered serves them.
#[derive(Default)]
pub(crate) struct Served(pub(crate) Vec<Vec<String>>);

impl Served {
    pub(crate) fn is_unknown(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn is_anywhere(&self, value: &String) -> bool {
        self.0.iter().any(|values| values.contains(value))
    }

    pub(crate) fn is_everywhere(&self, value: &String) -> bool {
        !self.is_unknown() && self.0.iter().all(|values| values.contains(value))
    }

    /// The values that all servers have. A value that only some have is just arriving or leaving.
    pub(crate) fn agreed(&self) -> Vec<String> {
        let first = self.0.first().into_iter().flatten();
        first.filter(|value| self.is_everywhere(value)).cloned().collect()
    }
}

/// Finds the name servers of each zone once, and remembers which zones could not be compared.
pub(crate) struct NameServers<'c> {
    config: &'c Config,
    zones: HashMap<String, Result<DnsZone, DnsError>>,
    /// Why a zone was not compared, as sentences for the operator.
    pub(crate) unchecked: Vec<String>,
}

impl<'c> NameServers<'c> {
    pub(crate) fn new(config: &'c Config) -> Self {
        Self {
            config,
            zones: HashMap::new(),
            unchecked: Vec::new(),
        }
    }

    pub(crate) async fn ask(&mut self, set: &RecordSet<'_>) -> Served {
        self.ask_for(set.name, set).await
    }

    /// The values that the name servers have and the API does not list.
    pub(crate) async fn hidden(
        &mut self,
        set: &RecordSet<'_>,
        served: &Served,
        listed: &[String],
    ) -> Vec<String> {
        let mut hidden = served.agreed();
        hidden.retain(|value| !listed.contains(value));
        if hidden.is_empty() || !listed.is_empty() || set.name == set.zone.as_str() {
            return hidden;
        }

        // A name that does not exist is answered from the same wildcard as its sibling `*`. RFC 4592 §3.3.1
        let parent = set.name.split_once('.').map_or("", |(_, parent)| parent);
        let wildcard = self.ask_for(&format!("*.{parent}"), set).await;
        if matches!(set.kind, "A" | "AAAA") && wildcard.0.iter().any(|values| !values.is_empty()) {
            // The addresses of a proxy or a load balancer differ from one answer to the next.
            return Vec::new();
        }
        hidden.retain(|value| !wildcard.is_anywhere(value));
        hidden
    }

    /// Asks each name server for the records of `name`. The future is boxed, because the futures of hickory are large.
    fn ask_for<'a>(&'a mut self, name: &'a str, set: &'a RecordSet<'a>) -> BoxFuture<'a, Served> {
        Box::pin(async move {
            let settings = DnsSettings::of(self.config);
            let zone = set.zone.as_str();
            if !self.zones.contains_key(zone) {
                let found = DnsZone::find(&settings, zone, self.config.outbound.allow_private).await;
                self.zones.insert(zone.to_owned(), found);
            }

            let mut cause = format!("none answers for {name}");
            match (self.zones.get(zone), absolute(name), set.kind.parse()) {
                (Some(Ok(servers)), Ok(name), Ok(kind)) => {
                    let answers = servers.ask_each(&settings, &name, kind).await;
                    if !answers.is_empty() {
                        let values = answers
                            .iter()
                            .map(|records| records.iter().map(|data| from_dns(set.kind, data)).collect());
                        return Served(values.collect());
                    }
                }
                (Some(Err(error)), ..) => cause = error.to_string(),
                _ => {}
            }

            let remark = format!(
                "whether the name servers of {zone} agree with the provider's API: {cause}; look at the zone from outside"
            );
            if !self.unchecked.contains(&remark) {
                self.unchecked.push(remark);
            }
            Served::default()
        })
    }
}
