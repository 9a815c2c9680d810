//! What each kind of provider implements, and how a provider is opened and called.

use std::time::Duration;

use config::{DnsProviderConfig, DnsProviderKind as Kind};
use futures_util::future::BoxFuture;
use message::DomainName;
use operation_schema::{Problem, ProblemKind};
use runtime::secret::read_secret;
use tokio::time::timeout;

use crate::{api, command, hosted, rfc2136, tsig_key};

/// The time limit for one call of a provider, including the pauses that the provider asks for.
const TIME_LIMIT: Duration = Duration::from_secs(150);
/// The most characters of a provider's error message that are passed on.
const MAX_ERROR: usize = 400;
/// The shortest word of a secret that is redacted from errors. Shorter words are keywords, such as `key`.
const MIN_SECRET: usize = 8;

/// The records with one name and type.
pub(crate) struct RecordSet<'s> {
    pub(crate) zone: &'s DomainName,
    pub(crate) name: &'s str,
    pub(crate) kind: &'s str,
    /// The TTL of new records, in seconds.
    pub(crate) ttl: u32,
    pub(crate) settings: &'s DnsProviderConfig,
}

impl RecordSet<'_> {
    /// Makes a record of this record set from a value alone, for a provider that lists nothing else about its records.
    pub(crate) fn record(&self, value: String) -> Listed {
        Listed {
            name: self.name.to_owned(),
            kind: self.kind.to_owned(),
            value,
            ..Listed::default()
        }
    }

    /// One record for each distinct value, for a provider that deletes by value
    /// and so cannot tell two copies of a record apart.
    pub(crate) fn distinct_records(&self, values: impl Iterator<Item = String>) -> Vec<Listed> {
        let mut records: Vec<Listed> = Vec::new();
        for value in values {
            if !records.iter().any(|record| record.value == value) {
                records.push(self.record(value));
            }
        }
        records
    }

    pub(crate) fn contains(&self, record: &Listed) -> bool {
        record.name == self.name && record.kind == self.kind
    }
}

/// A record as the API of its provider shows it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Listed {
    /// The fully qualified name, in lower case and without the final dot.
    pub(crate) name: String,
    /// The type under which name servers answer with this record.
    pub(crate) kind: String,
    /// The value in our canonical form, for comparisons.
    pub(crate) value: String,
    /// The value in the provider's spelling, which goes back to the provider unchanged.
    pub(crate) spelling: String,
    /// Empty if the provider has no ids for single records.
    pub(crate) id: String,
    /// The TTL in seconds; `None` for the default of the zone.
    pub(crate) ttl: Option<u32>,
    pub(crate) comment: Option<String>,
    pub(crate) serving: Serving,
}

/// How the name servers answer queries for a record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Serving {
    /// The name servers answer with the record's value.
    #[default]
    Plain,
    /// The name servers answer with the addresses of the provider's web proxy.
    Proxied,
    /// The name servers compute the answer by a feature of the provider, which is named here. We could not put such a record
    /// back, so we never change such a record.
    Computed(&'static str),
}

/// A change to one record set.
#[derive(Debug, Default)]
pub(crate) struct Edit {
    /// The records before the change, in the order of the provider.
    pub(crate) present: Vec<Listed>,
    pub(crate) keep: Vec<Listed>,
    pub(crate) delete: Vec<Listed>,
    pub(crate) add: Vec<String>,
}

impl Edit {
    /// Each entry of `delete` stands for one copy of a record. Additions and deletions that would change nothing are left out.
    pub(crate) fn new(present: &[Listed], add: &[String], delete: &[String]) -> Self {
        let mut edit = Self {
            present: present.to_vec(),
            keep: present.to_vec(),
            ..Self::default()
        };
        for value in delete {
            if let Some(index) = edit.keep.iter().rposition(|record| record.value == *value) {
                edit.delete.push(edit.keep.remove(index));
            }
        }
        for value in add {
            if !edit.result().contains(value) {
                edit.add.push(value.clone());
            }
        }
        edit
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.add.is_empty() && self.delete.is_empty()
    }

    pub(crate) fn deletes(&self, value: &str) -> bool {
        self.delete.iter().any(|record| record.value == value)
    }

    /// The values after the change.
    pub(crate) fn result(&self) -> Vec<String> {
        let kept = self.keep.iter().map(|record| &record.value);
        kept.chain(&self.add).cloned().collect()
    }

    /// The TTL that the set has now.
    pub(crate) fn ttl(&self) -> Option<u32> {
        self.present.iter().find_map(|record| record.ttl)
    }
}

pub(crate) type Answer<'a, T> = BoxFuture<'a, Result<T, Problem>>;

pub(crate) trait Provider: Send + Sync {
    /// The records of a set, without those that a wildcard or an alias would supply. The answer may also have records of other sets.
    fn list<'a>(&'a mut self, set: &'a RecordSet<'a>) -> Answer<'a, Vec<Listed>>;

    /// All records of a zone, if reading the whole zone takes fewer requests than reading some twenty sets.
    fn list_zone<'a>(&'a mut self, _zone: &'a DomainName) -> Answer<'a, Option<Vec<Listed>>> {
        Box::pin(async { Ok(None) })
    }

    fn change<'a>(&'a mut self, set: &'a RecordSet<'a>, edit: &'a Edit) -> Answer<'a, ()>;

    /// Whether the provider replaces a record in one step. If not, only an edit of a CNAME both adds and deletes.
    fn can_replace(&self) -> bool {
        true
    }

    /// Publishes the zone's changed records to the name servers, if the provider does not do that by itself.
    fn deploy<'a>(&'a mut self, _zone: &'a DomainName) -> Answer<'a, ()> {
        Box::pin(async { Ok(()) })
    }
}

/// Opens the DNS provider that a section of the configuration describes. The section was checked: it has the settings of its kind of
/// provider, and no others.
pub(crate) fn open(settings: &DnsProviderConfig) -> Result<Box<dyn Provider>, Problem> {
    if let Some(program) = &settings.command {
        return Ok(Box::new(command::Program(program.clone())));
    }

    let reference = settings
        .secret
        .as_ref()
        .ok_or_else(|| Problem::failed("it has no secret"))?;
    let secret = read_secret(reference)
        .map_err(|error| Problem::failed(format!("cannot read {reference}: {error}")))?;
    if let (Some(Kind::Rfc2136), Some(server)) = (settings.kind, &settings.server) {
        return Ok(Box::new(rfc2136::NameServer {
            address: server.clone(),
            key: tsig_key::parse(&secret)?,
        }));
    }

    match hosted::client(settings.kind, &secret)? {
        Some(client) => Ok(client),
        None => Ok(Box::new(api::client(settings, &secret)?)),
    }
}

pub(crate) fn wrong_form(kind: Kind) -> Problem {
    let form = match kind {
        Kind::GoDaddy | Kind::Porkbun | Kind::Route53 => "KEY SECRET",
        Kind::Netcup => "CUSTOMER KEY PASSWORD",
        Kind::Ovh => "ovh-eu|ovh-ca|ovh-us APPLICATION-KEY APPLICATION-SECRET CONSUMER-KEY",
        _ => "the token alone",
    };
    Problem::failed(format!("the secret for {kind} must be {form}"))
}

/// Awaits a call of a provider within the time limit. An error names the set, and never the secret.
pub(crate) async fn limited<T>(work: Answer<'_, T>, verb: &str, set: &RecordSet<'_>) -> Result<T, Problem> {
    let problem = match timeout(TIME_LIMIT, work).await {
        Ok(Ok(answer)) => return Ok(answer),
        Ok(Err(problem)) => problem,
        Err(_) => Problem::failed("the provider takes too long"),
    };

    // Some providers echo the request in their error, so the secret is redacted.
    let mut error = problem.message.replace(char::is_control, " ");
    if let Some(secret) = set
        .settings
        .secret
        .as_ref()
        .and_then(|reference| read_secret(reference).ok())
    {
        for word in secret.split_whitespace().filter(|word| word.len() >= MIN_SECRET) {
            error = error.replace(word, "…");
        }
    }

    let kind = match problem.kind {
        ProblemKind::TooMany(seconds) => ProblemKind::TooMany(seconds),
        _ => ProblemKind::Failed,
    };
    let message = format!("cannot {verb} {} of {}: {error:.MAX_ERROR$}", set.kind, set.name);
    Err(Problem::new(kind, message))
}

/// Asks the provider for exactly the records of a set.
pub(crate) async fn read(provider: &mut dyn Provider, set: &RecordSet<'_>) -> Result<Vec<Listed>, Problem> {
    let mut records = limited(provider.list(set), "read", set).await?;
    records.retain(|record| set.contains(record));
    Ok(records)
}
