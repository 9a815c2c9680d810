//! The operations on the DKIM keys of domains, and the lookup of the keys that sign a domain's mail.
//!
//! The first key of each algorithm signs: an imported key, or else the oldest. A new key does not sign until the older one is
//! retired, so that its public part can be published in DNS first.

use std::{sync::Arc, time::Duration};

use config::Config;
use dkim::{Algorithm, SigningKey};
use message::{address::DomainName, id::TenantId, time::Timestamp};
use operation_schema::{Problem, Spec, Time, command::TEXT};
use runtime::{
    admin::{AdminContext, Arg, Call, Changed, Notes, Operation},
    node::Node,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    command::{AddDkimKey, Batch, Command, RetireDkimKey},
    read::directory,
    record::directory::DkimKey,
};

pub use crate::domain_keys::DomainKeys;
use crate::{Directory, commit, dns, find_domain, require_adoption_level};

/// Mail is signed with both RSA and Ed25519, because some verifiers do not support Ed25519.
const ALGORITHMS: [Algorithm; 2] = [Algorithm::Rsa, Algorithm::Ed25519];

impl Directory {
    /// The DKIM keys that sign mail from a local domain. `None` if the domain is not local.
    ///
    /// # Errors
    /// Fails if the record of the domain cannot be read.
    pub async fn dkim_keys(
        &self,
        node: &Node,
        name: &DomainName,
    ) -> Result<Option<Arc<DomainKeys>>, Problem> {
        let Some(cell) = self.snapshot().dkim_key_cache(name) else {
            return Ok(None);
        };
        let read = || async {
            let wanted = name.clone();
            let found = node.read(move |store| directory::find_domain(&store.snapshot(), &wanted));
            let stored = found.await??.map(|(_, domain)| domain.dkim_keys);
            Ok::<_, Problem>(Arc::new(DomainKeys::read(
                name.clone(),
                &stored.unwrap_or_default(),
            )))
        };
        Ok(Some(Arc::clone(cell.get_or_try_init(read).await?)))
    }
}

/// Generates an RSA key and an Ed25519 key, and adds both to a domain.
pub async fn add(
    context: &AdminContext,
    tenant: TenantId,
    name: &DomainName,
    created: Timestamp,
) -> Result<(), Problem> {
    for algorithm in ALGORITHMS {
        add_key(context, tenant, name, algorithm, created).await?;
    }
    Ok(())
}

/// Generates one DKIM key, and adds it to a domain.
pub async fn add_key(
    context: &AdminContext,
    tenant: TenantId,
    name: &DomainName,
    algorithm: Algorithm,
    created: Timestamp,
) -> Result<(), Problem> {
    let private_key = context
        .reads
        .run(move || SigningKey::generate(algorithm))
        .await??;
    let key = DkimKey {
        selector: make_selector(algorithm, created)?,
        private_key: private_key.into(),
        created,
    };
    let name = name.clone();
    commit(context, Command::AddDkimKey(AddDkimKey { tenant, name, key })).await?;
    Ok(())
}

/// Makes a selector from the algorithm and the time to the second, such as `rsa-20261217170455`. The time keeps selectors unique: a
/// selector must not be reused while DNS caches still have its old key.
fn make_selector(algorithm: Algorithm, at: Timestamp) -> Result<DomainName, Problem> {
    let time: String = at
        .rfc3339()
        .chars()
        .filter(char::is_ascii_digit)
        .take(14)
        .collect();
    let name = match algorithm {
        Algorithm::Rsa => "rsa",
        Algorithm::Ed25519 => "ed25519",
    };
    Ok(DomainName::parse(format!("{name}-{time}").as_bytes())?)
}

/// Make new DKIM keys for a domain; they sign its mail when the older ones are retired
#[derive(Deserialize, JsonSchema)]
pub struct DomainKeyAdd {
    /// Name of the domain
    domain: Arg<DomainName>,
}

impl Operation for DomainKeyAdd {
    const SPEC: Spec = Spec::change("domain key add", "domain key retire");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let name = self.domain.0;
        let (tenant, domain) = find_domain(context, &name).await?;
        // A selector contains the creation time, so the new keys must be at least one second newer than all others.
        let earliest = domain
            .dkim_keys
            .iter()
            .map(|key| key.created + Duration::from_secs(1));
        let created = earliest.fold(context.clock.steady(), Timestamp::max);

        let mut undo = format!("domain key retire {name}");
        for algorithm in ALGORITHMS {
            undo += &format!(" {}", make_selector(algorithm, created)?);
        }

        let change = call
            .change(format!("make new DKIM keys for {name}"))
            .undone_by(undo);
        let work_context = context.clone();
        let work = async move {
            add(&work_context, tenant, &name, created).await?;
            let note =
                format!("publish their DNS records (`domain dns {name}`) before you retire older keys");
            Ok(vec![note].into())
        };
        change.make(context, work).await
    }
}

/// Add a DKIM key that is in DNS already; it signs from now on, in place of another key of its algorithm
#[derive(Deserialize, JsonSchema)]
pub struct DomainKeyImport {
    /// Name of the domain
    domain: Arg<DomainName>,
    /// The key's selector, which precedes ._domainkey in DNS
    #[schemars(extend("format" = "name"))]
    selector: Arg<DomainName>,
    /// The private key in PEM, of RSA or Ed25519
    #[schemars(extend("format" = TEXT))]
    key: String,
}

impl Operation for DomainKeyImport {
    const SPEC: Spec = Spec::change("domain key import", "domain key retire").input("key");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        require_adoption_level(context).await?;
        let name = self.domain.0;
        let selector = self.selector.0;
        let (tenant, domain) = find_domain(context, &name).await?;
        let stored = SigningKey::import(&self.key)
            .map_err(|error| Problem::usage(error.to_string()).in_field("key"))?;
        let key = SigningKey::parse(&stored)?;

        if let Some(known) = domain.dkim_keys.iter().find(|known| known.selector == selector) {
            if SigningKey::parse(&known.private_key).is_ok_and(|known| known.record() == key.record()) {
                return Ok(Changed {
                    receipt: None,
                    answer: Some(Notes::default()),
                });
            }
            return Err(Problem::failed(format!(
                "{name} has another key with the selector {selector}; retire that first"
            )));
        }

        // Mail is signed with the first key of each algorithm in the domain's list. To put the imported key first, remove (retire)
        // all existing keys, and add them again after the imported key.
        let retire = |key: &DkimKey| {
            Command::RetireDkimKey(RetireDkimKey {
                tenant,
                name: name.clone(),
                selector: key.selector.clone(),
            })
        };
        let add = |key| {
            Command::AddDkimKey(AddDkimKey {
                tenant,
                name: name.clone(),
                key,
            })
        };
        let mut commands = Vec::from_iter(domain.dkim_keys.iter().map(retire));
        commands.push(add(DkimKey {
            selector: selector.clone(),
            private_key: stored.into(),
            created: context.clock.steady(),
        }));
        commands.extend(domain.dkim_keys.into_iter().map(add));

        let note = key
            .short_bits()
            .map(|bits| format!("the key has only {bits} bits; add a stronger one (`domain key add`)"));
        let work_context = context.clone();
        let work = async move {
            commit(&work_context, Command::Batch(Batch(commands))).await?;
            Ok(Notes::from(Vec::from_iter(note)))
        };
        call.change(format!("sign the mail of {name} with the key {selector}"))
            .undone_by(format!("domain key retire {name} {selector}"))
            .make(context, work)
            .await
    }
}

/// List the DKIM keys of a domain
#[derive(Deserialize, JsonSchema)]
pub struct DomainKeyList {
    /// Name of the domain
    domain: Arg<DomainName>,
}

/// A DKIM key in a list.
#[derive(Serialize, JsonSchema)]
pub struct DkimKeyRow {
    selector: String,
    /// The algorithm of the key; null if the key is damaged.
    algorithm: Option<String>,
    /// Whether the key signs mail now.
    signs: bool,
    created: Time,
}

impl Operation for DomainKeyList {
    const SPEC: Spec = Spec::read("domain key list");
    type Answer = Vec<DkimKeyRow>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Self::Answer, Problem> {
        let (_, domain) = find_domain(context, &self.domain).await?;
        let signing = DomainKeys::read(domain.name, &domain.dkim_keys).keys;
        let row = |key: DkimKey| DkimKeyRow {
            algorithm: SigningKey::parse(&key.private_key)
                .ok()
                .map(|key| key.algorithm().to_string()),
            signs: signing.iter().any(|(selector, _)| *selector == key.selector),
            selector: key.selector.to_string(),
            created: key.created.into(),
        };
        Ok(domain.dkim_keys.into_iter().map(row).collect())
    }
}

/// Delete DKIM keys; the next ones of their algorithms sign from then on
#[derive(Deserialize, JsonSchema)]
pub struct DomainKeyRetire {
    /// Name of the domain
    domain: Arg<DomainName>,
    /// Selectors of the keys, as in domain key list
    #[schemars(extend("format" = "name"))]
    selectors: Vec<Arg<DomainName>>,
    /// Retire the keys even if the keys that sign next are not in DNS, as after a theft
    #[serde(default)]
    force: bool,
}

impl Operation for DomainKeyRetire {
    const SPEC: Spec = Spec::permanent("domain key retire", "the private keys are deleted");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let name = self.domain.0;
        let selectors: Vec<DomainName> = self.selectors.into_iter().map(|selector| selector.0).collect();
        let (tenant, mut domain) = find_domain(context, &name).await?;
        let before = DomainKeys::read(name.clone(), &domain.dkim_keys);
        for selector in &selectors {
            let place = domain.dkim_keys.iter().position(|key| key.selector == *selector);
            let place =
                place.ok_or_else(|| Problem::not_found(format!("{name} has no DKIM key {selector}")))?;
            domain.dkim_keys.remove(place);
        }
        if !self.force {
            require_published_successors(&context.config(), &before, &domain.dkim_keys).await?;
        }

        let shown: Vec<&str> = selectors.iter().map(DomainName::as_str).collect();
        let change = call
            .change(format!("delete the DKIM keys {} of {name}", shown.join(" ")))
            .touching(selectors.len());
        let work_context = context.clone();
        let work = async move {
            let mut notes = Vec::new();
            for selector in selectors {
                notes.push(format!(
                    "leave {selector}._domainkey.{name} in DNS for a week: mail on its way is signed with this key"
                ));
                let name = name.clone();
                let retire = RetireDkimKey {
                    tenant,
                    name,
                    selector,
                };
                commit(&work_context, Command::RetireDkimKey(retire)).await?;
            }
            if domain.dkim_keys.is_empty() {
                notes.push(format!("mail from {name} is not signed any more"));
            }
            Ok(Notes::from(notes))
        };
        change.make(context, work).await
    }
}

/// Before DKIM keys are retired, checks that all name servers publish each key that would sign in their place. Otherwise the
/// signatures of that key would fail.
async fn require_published_successors(
    config: &Config,
    before: &DomainKeys,
    remaining: &[DkimKey],
) -> Result<(), Problem> {
    let name = &before.domain;
    let after = DomainKeys::read(name.clone(), remaining);
    let successors = Vec::from_iter(
        remaining
            .iter()
            .filter(|key| after.signs_with(&key.selector) && !before.signs_with(&key.selector)),
    );
    if successors.is_empty() || !dns::has_records(config) {
        return Ok(());
    }

    let lookups = dns::Lookups::new(name, config).await;
    for key in successors {
        if let Some(row) = dns::check_key(name, key, &lookups).await
            && row.state_code != dns::DnsState::Published
        {
            let detail = row
                .detail
                .map(|detail| format!(" ({detail})"))
                .unwrap_or_default();
            return Err(Problem::failed(format!(
                "the key {} would sign next, but its DNS record is {}{detail}; publish it (`domain dns {name}`), or retire the old key anyway (`--force`)",
                key.selector, row.state
            )));
        }
    }
    Ok(())
}
