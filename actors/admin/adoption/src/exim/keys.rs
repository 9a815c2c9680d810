//! The DKIM keys with which the SMTP transports of Exim sign.

use super::{
    Exim, THREADS,
    expansion::Variables,
    options::{Options, items},
};
use crate::{host::Host, plan::Plan, program::in_parallel, step::Step};

struct Key {
    /// The domain of the signature.
    domain: String,
    selector: String,
    /// The private key, as PEM.
    text: String,
}

impl Exim {
    pub(super) fn plan_keys(&self, plan: &mut Plan, domains: &[String]) {
        let keys = in_parallel(domains, THREADS, |domain| self.keys_for(domain));
        for (domain, keys) in domains.iter().zip(keys) {
            match keys {
                Ok(keys) => plan_keys_of(plan, domain, keys),
                Err(error) => {
                    let detail = format!(
                        "mail from {domain} may no longer be signed, because its key cannot be read ({error:#}); use domain key import"
                    );
                    plan.impossible(format!("dkim:{domain}"), detail);
                }
            }
        }
    }

    /// The DKIM keys of the first transport that signs a message from this domain.
    fn keys_for(&self, domain: &str) -> anyhow::Result<Vec<Key>> {
        for transport in self.transports.values().filter(|it| it.has("dkim_private_key")) {
            let keys = self.keys_of_transport(transport, &format!("postmaster@{domain}"))?;
            if !keys.is_empty() {
                return Ok(keys);
            }
        }
        Ok(Vec::new())
    }

    fn keys_of_transport(&self, transport: &Options, sender: &str) -> anyhow::Result<Vec<Key>> {
        let expand = |name: &str, variables: &Variables| {
            let expanded = self.expand_one(variables.write_into(transport.get(name)), sender)?;
            expanded.map_err(anyhow::Error::msg)
        };

        let mut keys = Vec::new();
        for domain in items(&expand("dkim_domain", &Variables::default())?) {
            let of_domain = || Variables::default().with("dkim_domain", &domain);
            for selector in items(&expand("dkim_selector", &of_domain())?) {
                let key = expand("dkim_private_key", &of_domain().with("dkim_selector", &selector))?;
                let text = match key.trim() {
                    "" | "0" | "false" => continue,
                    file if file.starts_with('/') && !Host::default().exists(file) => continue,
                    file if file.starts_with('/') => Host::default().text(file)?,
                    _ => key,
                };
                let domain = domain.to_lowercase();
                keys.push(Key {
                    domain,
                    selector,
                    text,
                });
            }
        }
        Ok(keys)
    }
}

fn plan_keys_of(plan: &mut Plan, domain: &str, keys: Vec<Key>) {
    let (own, foreign): (Vec<_>, Vec<_>) = keys.into_iter().partition(|key| key.domain == domain);
    if let Some(key) = foreign.first().filter(|_| own.is_empty()) {
        let detail = format!(
            "mail from {domain} was signed in the name of {}, and now leaves unsigned; use domain key add",
            key.domain
        );
        plan.impossible(format!("dkim:{domain}"), detail);
    }

    for Key {
        domain,
        selector,
        text,
    } in own
    {
        let name = format!("dkim:{selector}._domainkey.{domain}");
        let item = plan.kept(
            name,
            format!("signs the mail of {domain}; it is the key that Exim names for it"),
        );
        plan.step(
            item,
            Step::DkimKey {
                domain,
                selector,
                key: text,
            },
        );
    }
}
