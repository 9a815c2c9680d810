//! Signed updates at the primary name server (RFC 2136).
//!
//! `dns-update` has them too, but it cannot replace a record in one update, or delete a text that was split elsewhere than after 255
//! bytes. It also takes the answer of a wildcard for a record, and leaves queries unsigned, so that they may reach another view.

use std::time::Duration;

use config::Endpoint;
use hickory_resolver::proto::{
    op::{Message, OpCode, Query, ResponseCode, UpdateMessage as _},
    rr::{DNSClass, RData, Record, RecordType, TSigner, rdata::TXT},
};
use operation_schema::Problem;
use runtime::clock::Clock;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    time::timeout,
};

use crate::{
    provider::{Answer, Edit, Listed, Provider, RecordSet},
    spelling::{MAX_STRING, absolute, from_dns},
};

const EXCHANGE_TIME: Duration = Duration::from_secs(20);

pub(crate) struct NameServer {
    pub(crate) address: Endpoint,
    pub(crate) key: TSigner,
}

impl Provider for NameServer {
    fn list<'a>(&'a mut self, set: &'a RecordSet<'a>) -> Answer<'a, Vec<Listed>> {
        Box::pin(async move {
            let records = self.query(set).await?;
            if records.is_empty() || self.is_of_wildcard(set).await? {
                return Ok(Vec::new());
            }
            Ok(records
                .iter()
                .map(|record| set.record(from_dns(set.kind, &record.data)))
                .collect())
        })
    }

    fn change<'a>(&'a mut self, set: &'a RecordSet<'a>, edit: &'a Edit) -> Answer<'a, ()> {
        Box::pin(async move {
            let mut update = empty_update(set)?;
            for mut record in self.query(set).await? {
                if edit.deletes(&from_dns(set.kind, &record.data)) {
                    // The class NONE with TTL 0 deletes this one record. RFC 2136 §2.5.4
                    record.dns_class = DNSClass::NONE;
                    record.ttl = 0;
                    update.add_update(record);
                }
            }

            for value in &edit.add {
                let data = match set.kind.parse()? {
                    RecordType::TXT => RData::TXT(TXT::try_new(value.as_bytes().chunks(MAX_STRING))?),
                    kind => RData::try_from_str(kind, value)?,
                };
                update.add_update(Record::from_rdata(absolute(set.name)?, set.ttl, data));
            }

            self.ask(update, ResponseCode::NoError).await?;
            Ok(())
        })
    }
}

impl NameServer {
    async fn query(&self, set: &RecordSet<'_>) -> Result<Vec<Record>, Problem> {
        let name = absolute(set.name)?;
        let kind = set.kind.parse()?;
        let mut query = Message::query();
        query.add_query(Query::query(name.clone(), kind));

        let mut answer = self.ask(query, ResponseCode::NXDomain).await?;
        if !answer.authoritative {
            return Err(Problem::failed(format!(
                "{} is not the name server of that name",
                self.address
            )));
        }
        answer
            .answers
            .retain(|record| record.name == name && record.record_type() == kind);
        Ok(answer.answers)
    }

    /// Whether the answers for a set come from a wildcard. A wildcard answers queries, but meets no prerequisite of an update. RFC
    /// 2136 §1.1.3, §2.4.1
    async fn is_of_wildcard(&self, set: &RecordSet<'_>) -> Result<bool, Problem> {
        let mut exists = Record::update0(absolute(set.name)?, 0, set.kind.parse()?);
        exists.dns_class = DNSClass::ANY;
        let mut update = empty_update(set)?;
        update.add_pre_requisite(exists);

        let answer = self.ask(update, ResponseCode::NXRRSet).await?;
        Ok(answer.response_code == ResponseCode::NXRRSet)
    }

    /// Sends a signed request. Fails unless the answer has a valid signature, and has no error code other than `expected`.
    async fn ask(&self, mut request: Message, expected: ResponseCode) -> Result<Message, Problem> {
        let server = &self.address;
        request.metadata.recursion_desired = false;
        let verifier = request.finalize(&self.key, Clock::system().timestamp().as_secs())?;
        let bytes = match timeout(EXCHANGE_TIME, self.exchange(&request.to_vec()?)).await {
            Ok(Ok(bytes)) => bytes,
            Ok(Err(error)) => return Err(Problem::failed(format!("{server}: {error}"))),
            Err(_) => return Err(Problem::failed(format!("{server} does not answer"))),
        };

        let answer = Message::from_vec(&bytes)?;
        let code = answer.response_code;
        if code != ResponseCode::NoError && code != expected {
            let advice = match code {
                ResponseCode::NotAuth => "compare the key, the name of the zone and the clocks",
                ResponseCode::Refused => "this key may not change the record, or its log names another cause",
                _ => "see its log",
            };
            return Err(Problem::failed(format!("{server} answers \"{code}\": {advice}")));
        }
        if verifier.is_none_or(|mut verifier| verifier.verify(&bytes).is_err()) {
            return Err(Problem::failed(format!(
                "the answer of {server} is not signed with the key"
            )));
        }
        Ok(answer)
    }

    /// Sends a DNS message over TCP with its length prefix, and reads the answer. RFC 1035 §4.2.2
    async fn exchange(&self, request: &[u8]) -> Result<Vec<u8>, Problem> {
        let mut stream = TcpStream::connect(self.address.to_string()).await?;
        let length = u16::try_from(request.len())?.to_be_bytes();
        stream.write_all(&[&length, request].concat()).await?;

        let mut answer = vec![0; stream.read_u16().await?.into()];
        stream.read_exact(&mut answer).await?;
        Ok(answer)
    }
}

fn empty_update(set: &RecordSet<'_>) -> Result<Message, Problem> {
    let mut update = Message::query();
    update.metadata.op_code = OpCode::Update;
    update.add_zone(Query::query(absolute(set.zone.as_str())?, RecordType::SOA));
    Ok(update)
}
