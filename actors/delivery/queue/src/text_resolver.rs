//! Lets the DMARC code of the crate `sender_auth` use the queue's DNS resolver.

use net::Resolver;
use sender_auth::{Dns, DnsFailure, DnsRecord, DnsRecords, RecordType};

/// A DNS resolver for DMARC checks and for finding report addresses. It looks up only TXT records, and whether a name exists.
pub(crate) struct TextResolver<'a>(pub(crate) &'a Resolver);

impl Dns for TextResolver<'_> {
    async fn lookup(&self, name: &str, _: RecordType) -> Result<DnsRecords, DnsFailure> {
        let answer = self.0.txt(name, false).await.or(Err(DnsFailure))?;
        let records = answer
            .records
            .into_iter()
            .map(|text| DnsRecord::Text(text.into()));
        Ok(answer.name_exists.then(|| records.collect()))
    }
}
