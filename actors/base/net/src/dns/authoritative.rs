//! Queries the authoritative name servers of a zone directly. A resolver shows a change only after the TTL, and once it was asked
//! for a record that is not published yet, it remembers the absence.

use std::{net::SocketAddr, sync::Arc};

use futures_util::{
    StreamExt as _,
    future::join_all,
    stream::{self, BoxStream},
};
use hickory_resolver::{
    caching_client::CachingClient,
    net::{DnsError as Refusal, DnsHandle, NetError, runtime::TokioRuntimeProvider},
    proto::{
        op::{DnsRequest, DnsRequestOptions, DnsResponse, Query, ResponseCode},
        rr::{Name, RData, RecordType},
    },
};

use super::{
    Client, DnsError, DnsSettings, Resolver,
    servers::{DNS_PORT, NameServers},
    shown, unanswered,
};
use crate::is_public;

/// The most name servers of a zone that are asked.
const MAX_SERVERS: usize = 8;
/// The most addresses of one name server that are tried.
const MAX_ADDRESSES: usize = 4;

/// A zone, with those of its name servers that answer for it: at least one.
#[derive(Clone, Debug)]
pub struct DnsZone {
    apex: Name,
    servers: Vec<(Box<str>, SocketAddr)>,
}

impl DnsZone {
    /// Finds the zone that a name belongs to. Without `allow_private`, only public addresses are asked.
    ///
    /// # Errors
    /// Fails if the zone has no name server that answers this machine.
    pub async fn find(settings: &DnsSettings, name: &str, allow_private: bool) -> Result<Self, DnsError> {
        let resolver = Resolver::new(settings, false)?;
        let (apex, hosts) = delegation(&resolver, name).await?;

        let tests = hosts
            .iter()
            .take(MAX_SERVERS)
            .map(|host| answering_address(&resolver, settings, &apex, host, allow_private));
        let addresses = join_all(tests).await;
        let servers = Vec::from_iter(
            hosts
                .into_iter()
                .zip(addresses)
                .filter_map(|(host, address)| Some((host, address?))),
        );

        if servers.is_empty() {
            return Err(unanswered(name, "none of its name servers answers this machine"));
        }
        Ok(Self { apex, servers })
    }

    /// The records with a name and a type, as each server has them now. An alias is not followed. A server that fails, or refers
    /// to other servers, is left out.
    pub async fn ask_each(&self, settings: &DnsSettings, name: &Name, kind: RecordType) -> Vec<Vec<RData>> {
        let request = DnsRequest::from_query(Query::query(name.clone(), kind), DnsRequestOptions::default());
        let answers = self.servers.iter().map(|(_, address)| {
            let request = &request;
            async move {
                let server = NameServers::new(&DnsSettings {
                    servers: vec![*address],
                    ..settings.clone()
                })
                .ok()?;
                let (_, response) = server.ask(request).await.ok()?;

                let records = response
                    .answers
                    .iter()
                    .filter(|record| record.name == *name && record.record_type() == kind);
                Some(Vec::from_iter(records.map(|record| record.data.clone())))
            }
        });
        join_all(answers).await.into_iter().flatten().collect()
    }

    /// Yields the name of each name server, with a copy of the zone that asks only that server.
    pub fn each_server(&self) -> impl Iterator<Item = (&str, Self)> {
        self.servers.iter().map(|server| {
            (
                &*server.0,
                Self {
                    apex: self.apex.clone(),
                    servers: vec![server.clone()],
                },
            )
        })
    }
}

/// The closest name with NS records below the top-level domain, and their hosts.
async fn delegation(resolver: &Resolver, name: &str) -> Result<(Name, Vec<Box<str>>), DnsError> {
    let mut apex = Name::from_ascii(format!("{name}.")).map_err(|error| unanswered(name, error))?;
    while apex.num_labels() > 1 {
        let mut answer = resolver
            .records(apex.clone(), RecordType::NS, false, |data| match data {
                RData::NS(host) => Some(shown(&host.0)),
                _ => None,
            })
            .await?;

        if answer.alias_of.is_none() && !answer.records.is_empty() {
            answer.records.sort();
            return Ok((apex, answer.records));
        }
        apex = apex.base_name();
    }
    Err(unanswered(name, "it has no name servers"))
}

async fn answering_address(
    resolver: &Resolver,
    settings: &DnsSettings,
    apex: &Name,
    host: &str,
    allow_private: bool,
) -> Option<SocketAddr> {
    let mut addresses = resolver.addresses(host).await.ok()?.records;
    addresses.retain(|address| allow_private || is_public(*address));

    let request = DnsRequest::from_query(
        Query::query(apex.clone(), RecordType::SOA),
        DnsRequestOptions::default(),
    );
    let tests = addresses.into_iter().take(MAX_ADDRESSES).map(|address| {
        let request = &request;
        async move {
            let address = SocketAddr::new(address, DNS_PORT);
            let server = NameServers::new(&DnsSettings {
                servers: vec![address],
                ..settings.clone()
            })
            .ok()?;
            // Require the AA (authoritative answer) bit. A network that diverts port 53 to its own resolver does not set it.
            server.ask(request).await.ok()?.1.authoritative.then_some(address)
        }
    });
    join_all(tests).await.into_iter().flatten().next()
}

impl Resolver {
    /// Makes a resolver that asks the authoritative servers of these zones for names within them, and the servers of `settings` for
    /// all other names. It does not validate DNSSEC.
    ///
    /// # Errors
    /// Fails for the same reason as [`Self::new`].
    pub fn of_zones(settings: &DnsSettings, zones: &[DnsZone]) -> Result<Self, DnsError> {
        let mut by_apex = Vec::new();
        for zone in zones {
            let servers = zone.servers.iter().map(|(_, address)| *address).collect();
            by_apex.push((
                zone.apex.clone(),
                NameServers::new(&DnsSettings {
                    servers,
                    ..settings.clone()
                })?,
            ));
        }

        let servers = ZoneServers {
            by_apex: by_apex.into(),
            recursive: NameServers::new(settings)?,
        };
        Ok(Self {
            client: Client::Authoritative(CachingClient::new(0, servers, true)),
            ..Self::new(settings, false)?
        })
    }
}

#[derive(Clone)]
pub(super) struct ZoneServers {
    by_apex: Arc<[(Name, NameServers)]>,
    recursive: NameServers,
}

impl ZoneServers {
    async fn ask(self, request: DnsRequest) -> Result<DnsResponse, NetError> {
        let zones = self
            .by_apex
            .iter()
            .filter(|(apex, _)| request.queries.iter().all(|query| apex.zone_of(query.name())));
        if let Some((_, servers)) = zones.max_by_key(|(apex, _)| apex.num_labels()) {
            match servers.ask(&request).await {
                // The name is delegated to other servers.
                Err(NetError::Dns(Refusal::ResponseCode(ResponseCode::Refused))) => {}
                answer => return Ok(answer?.1),
            }
        }
        Ok(self.recursive.ask(&request).await?.1)
    }
}

impl DnsHandle for ZoneServers {
    type Response = BoxStream<'static, Result<DnsResponse, NetError>>;
    type Runtime = TokioRuntimeProvider;

    fn send(&self, request: DnsRequest) -> Self::Response {
        stream::once(self.clone().ask(request)).boxed()
    }
}
