//! Checks that each DNS provider has the settings that its kind needs.

use std::collections::BTreeMap;

use super::Checks;
use crate::sections::zones::DnsProviderKind;

impl Checks<'_> {
    pub(super) fn dns_providers(&mut self) {
        let mut seen = BTreeMap::new();
        for (name, provider) in &self.draft.config.dns_providers {
            let zones = format!("dns_providers.{name}.zones");
            if provider.zones.is_empty() {
                self.error(&[&zones], "required: the zones that this provider has");
            }
            for zone in &provider.zones {
                if let Some(other) = seen.insert(zone, name) {
                    self.error(&[&zones], format!("{zone} is also in dns_providers.{other}"));
                }
            }

            let Some(kind) = provider.kind else {
                self.error(
                    &[&format!("dns_providers.{name}.kind")],
                    "required: \"rfc2136\", \"command\" or the name of a provider",
                );
                continue;
            };
            for (setting, is_set, is_needed) in [
                (
                    "secret",
                    provider.secret.is_some(),
                    kind != DnsProviderKind::Command,
                ),
                (
                    "server",
                    provider.server.is_some(),
                    kind == DnsProviderKind::Rfc2136,
                ),
                ("url", provider.url.is_some(), kind == DnsProviderKind::PowerDns),
                (
                    "command",
                    provider.command.is_some(),
                    kind == DnsProviderKind::Command,
                ),
            ] {
                if is_set != is_needed {
                    let fault = if is_needed { "required" } else { "is not" };
                    self.error(
                        &[&format!("dns_providers.{name}.{setting}")],
                        format!("{fault} for kind = \"{kind}\""),
                    );
                }
            }
        }
    }
}
