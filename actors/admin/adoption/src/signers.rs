//! The DKIM keys of rspamd and amavis.

mod redis;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

use anyhow::{Context as _, ensure};
use serde_json::Value;

use self::redis::Redis;
use crate::{host::Host, plan::Plan, program, step::Step};

const USUAL_RSPAMD_KEY: &str = "/var/lib/rspamd/dkim/$domain.$selector.key";

struct Key {
    domain: String,
    selector: String,
    /// The private key as PEM, or why it cannot be read.
    text: anyhow::Result<String>,
}

/// Plans rspamd's DKIM keys. If they cannot be read, the rehearsal shows whether a signature is lost.
pub(crate) fn plan_rspamd(plan: &mut Plan, host: &Host, domains: &BTreeSet<String>) {
    match rspamd_keys(host, domains) {
        Ok(keys) => {
            // The switch stops the containers, but on the machine rspamd stays as a milter.
            if !keys.is_empty() && !host.is_container() {
                plan.changed(
                    "dkim:twice",
                    "rspamd goes on signing, so users' mail gets the same signature twice; after the switch, disable its dkim_signing",
                );
            }
            plan_keys(plan, keys, "it is the key of rspamd");
        }
        Err(error) => {
            plan.changed(
                "dkim:rspamd",
                format!("{error:#}; use domain key import before you remove rspamd"),
            );
        }
    }
}

pub(crate) fn plan_amavis(plan: &mut Plan, host: &Host, domains: &BTreeSet<String>) {
    let name = if host.exists("/usr/sbin/amavisd-new") {
        "amavisd-new"
    } else {
        "amavisd"
    };
    let mut keys = match program::text(host.command(name, ["showkeys"])) {
        Ok(text) => Vec::from_iter(text.lines().filter_map(|line| amavis_key(host, line))),
        Err(error) => {
            plan.impossible(
                "dkim:amavis",
                format!("{error:#}; add its keys with domain key import"),
            );
            return;
        }
    };

    let without = Vec::from_iter(
        domains
            .iter()
            .filter(|domain| keys.iter().all(|key| key.domain != **domain))
            .cloned(),
    );
    if !keys.is_empty() && !without.is_empty() {
        plan.changed(
            "dkim:amavis",
            format!(
                "a key signs only for its own domain; use domain key add for {}",
                without.join(", ")
            ),
        );
    }
    keys.retain(|key| domains.contains(&key.domain));
    plan_keys(plan, keys, "it is the key of amavis");
}

/// Reads a key of amavis from a line such as `; key#1 2048 bits, i=dkim, d=example.org, /var/lib/dkim/example.org.pem`.
fn amavis_key(host: &Host, line: &str) -> Option<Key> {
    let parts = Vec::from_iter(line.strip_prefix("; key#")?.split(", "));
    Some(Key {
        domain: parts
            .iter()
            .find_map(|part| part.strip_prefix("d="))?
            .to_lowercase(),
        selector: parts
            .iter()
            .find_map(|part| part.strip_prefix("i=").or(part.strip_prefix("s=")))?
            .to_owned(),
        text: host.text(parts.last()?),
    })
}

fn rspamd_section(host: &Host, name: &str) -> anyhow::Result<Value> {
    let dump = program::text(host.command("rspamadm", ["configdump", "-j", name]))?;
    serde_json::from_str(&dump).context("rspamadm has printed no JSON")
}

fn keys_in_redis(host: &Host, settings: &Value, domains: &BTreeSet<String>) -> anyhow::Result<Vec<Key>> {
    let mut redis = if settings.get("servers").or(settings.get("read_servers")).is_some() {
        Redis::connect(host, settings)?
    } else {
        Redis::connect(host, &rspamd_section(host, "redis")?)?
    };

    let mut keys = Vec::new();
    for domain in domains {
        let stored = match text(settings, "selector_prefix") {
            Some(hash) => redis.ask(&["HGET", hash, domain])?,
            None => None,
        };
        let selector = stored.unwrap_or(text(settings, "selector").unwrap_or("dkim").to_owned());
        let hash = text(settings, "key_prefix").unwrap_or("DKIM_KEYS");
        if let Some(key) = redis.ask(&["HGET", hash, &format!("{selector}.{domain}")])? {
            keys.push(Key {
                domain: domain.clone(),
                selector,
                text: Ok(key),
            });
        }
    }
    Ok(keys)
}

fn rspamd_keys(host: &Host, domains: &BTreeSet<String>) -> anyhow::Result<Vec<Key>> {
    let settings = rspamd_section(host, "dkim_signing")?;
    let mut keys = Vec::new();
    if settings.get("enabled") == Some(&Value::Bool(false)) {
        return Ok(keys);
    }
    if settings.get("use_redis") == Some(&Value::Bool(true)) {
        return keys_in_redis(host, &settings, domains).context("its keys in Redis cannot be read");
    }
    for source in ["use_vault", "signing_table"] {
        ensure!(
            settings.get(source).is_none_or(|value| value == false),
            "keys are not read with {source}"
        );
    }

    let selectors = rspamd_map(host, text(&settings, "selector_map"))?;
    let paths = rspamd_map(host, text(&settings, "path_map"))?;
    for domain in domains {
        let own = settings
            .pointer(&format!("/domain/{domain}"))
            .unwrap_or(&Value::Null);
        let is_named = !own.is_null() || selectors.contains_key(domain) || paths.contains_key(domain);
        if !is_named && settings.get("try_fallback") == Some(&Value::Bool(false)) {
            continue;
        }

        for entry in own
            .get("selectors")
            .and_then(Value::as_array)
            .map_or(std::slice::from_ref(own), Vec::as_slice)
        {
            let selector = text(entry, "selector")
                .or(selectors.get(domain).map(String::as_str))
                .or(text(&settings, "selector"))
                .unwrap_or("dkim");
            let path = text(entry, "path")
                .or(paths.get(domain).map(String::as_str))
                .or(text(&settings, "path"))
                .unwrap_or(USUAL_RSPAMD_KEY);
            let path = path.replace("$domain", domain).replace("$selector", selector);
            if host.exists(&path) {
                keys.push(Key {
                    domain: domain.clone(),
                    selector: selector.to_owned(),
                    text: host.text(path),
                });
            }
        }
    }
    Ok(keys)
}

fn text<'v>(settings: &'v Value, name: &str) -> Option<&'v str> {
    settings.get(name)?.as_str()
}

fn rspamd_map(host: &Host, path: Option<&str>) -> anyhow::Result<BTreeMap<String, String>> {
    let Some(path) = path else {
        return Ok(BTreeMap::new());
    };
    Ok(
        crate::opendkim::rows(host, Path::new(path.trim_start_matches("file://")))?
            .into_iter()
            .collect(),
    )
}

fn plan_keys(plan: &mut Plan, keys: Vec<Key>, remark: &str) {
    // Of several keys for a domain, the first is the one that has signed on the old site.
    let mut signing = BTreeSet::new();
    for Key {
        domain,
        selector,
        text,
    } in keys
    {
        let name = format!("dkim:{selector}._domainkey.{domain}");
        if !signing.insert(domain.clone()) {
            plan.changed(
                name,
                "only the first key of a domain is taken; use domain key import",
            );
            continue;
        }

        match text {
            Ok(key) => {
                let item = plan.kept(name, format!("signs the mail of {domain}; {remark}"));
                plan.step(
                    item,
                    Step::DkimKey {
                        domain,
                        selector,
                        key,
                    },
                );
            }
            Err(error) => {
                plan.impossible(name, format!("{error:#}"));
            }
        }
    }
}
