//! The DKIM keys of rspamd and amavis.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::Path,
};

use anyhow::{Context as _, ensure};
use serde_json::Value;

use crate::{plan::Plan, program, step::Step};

const USUAL_RSPAMD_KEY: &str = "/var/lib/rspamd/dkim/$domain.$selector.key";

struct KeyFile {
    domain: String,
    selector: String,
    path: String,
}

/// rspamd stays a scanner, and goes on signing, so nothing is lost if its keys cannot be read.
pub(crate) fn plan_rspamd(plan: &mut Plan, domains: &BTreeSet<String>) {
    match rspamd_keys(domains) {
        Ok(keys) => plan_keys(
            plan,
            keys,
            "rspamd signs it too, until you disable its dkim_signing",
        ),
        Err(error) => {
            plan.changed(
                "dkim:rspamd",
                format!("{error:#}; use domain key import before you remove rspamd"),
            );
        }
    }
}

pub(crate) fn plan_amavis(plan: &mut Plan, domains: &BTreeSet<String>) {
    let name = if program::find("amavisd").is_some() {
        "amavisd"
    } else {
        "amavisd-new"
    };
    let mut keys = match program::text(program::command(name, ["showkeys"])) {
        Ok(text) => Vec::from_iter(text.lines().filter_map(amavis_key)),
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

/// From a line such as `; key#1 2048 bits, i=dkim, d=example.org, /var/lib/dkim/example.org.pem`.
fn amavis_key(line: &str) -> Option<KeyFile> {
    let parts = Vec::from_iter(line.strip_prefix("; key#")?.split(", "));
    Some(KeyFile {
        domain: parts
            .iter()
            .find_map(|part| part.strip_prefix("d="))?
            .to_lowercase(),
        selector: parts
            .iter()
            .find_map(|part| part.strip_prefix("i=").or(part.strip_prefix("s=")))?
            .to_owned(),
        path: parts.last()?.to_string(),
    })
}

fn rspamd_keys(domains: &BTreeSet<String>) -> anyhow::Result<Vec<KeyFile>> {
    let dump = program::text(program::command("rspamadm", ["configdump", "-j", "dkim_signing"]))?;
    let settings: Value = serde_json::from_str(&dump).context("rspamadm has printed no JSON")?;
    let mut keys = Vec::new();
    if settings.get("enabled") == Some(&Value::Bool(false)) {
        return Ok(keys);
    }
    for source in ["use_redis", "use_vault", "signing_table"] {
        ensure!(
            settings.get(source).is_none_or(|value| value == false),
            "keys are not read with {source}"
        );
    }

    let selectors = rspamd_map(text(&settings, "selector_map"))?;
    let paths = rspamd_map(text(&settings, "path_map"))?;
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
            if Path::new(&path).exists() {
                keys.push(KeyFile {
                    domain: domain.clone(),
                    selector: selector.to_owned(),
                    path,
                });
            }
        }
    }
    Ok(keys)
}

fn text<'v>(settings: &'v Value, name: &str) -> Option<&'v str> {
    settings.get(name)?.as_str()
}

fn rspamd_map(path: Option<&str>) -> anyhow::Result<BTreeMap<String, String>> {
    let Some(path) = path else {
        return Ok(BTreeMap::new());
    };
    Ok(
        crate::opendkim::rows(Path::new(path.trim_start_matches("file://")))?
            .into_iter()
            .collect(),
    )
}

fn plan_keys(plan: &mut Plan, keys: Vec<KeyFile>, remark: &str) {
    // The first key has signed there.
    let mut signing = BTreeSet::new();
    for KeyFile {
        domain,
        selector,
        path,
    } in keys
    {
        let name = format!("dkim:{selector}._domainkey.{domain}");
        if !signing.insert(domain.clone()) {
            plan.changed(
                name,
                format!("only the first key of a domain is taken; domain key import adds {path}"),
            );
            continue;
        }

        match fs::read_to_string(&path) {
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
                plan.impossible(name, format!("cannot read {path}: {error}"));
            }
        }
    }
}
