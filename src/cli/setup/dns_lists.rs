//! The part of `angarium setup` that offers DNS blocklists (DNSBLs). No list is enabled by default, because each has terms of use that
//! the operator must accept.

use std::io::{self, IsTerminal as _};

use anyhow::anyhow;
use clap::ValueEnum as _;
use config::Config;

use super::parsed_answer;

/// The lists of one provider.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
pub(super) enum Preset {
    Spamhaus,
    Surbl,
    Sem,
}

impl Preset {
    /// The name of the preset's first section in the configuration.
    const fn name(self) -> &'static str {
        match self {
            Self::Spamhaus => "spamhaus",
            Self::Surbl => "surbl",
            Self::Sem => "sem",
        }
    }

    /// What the provider's lists cover, and a summary of its terms of use.
    const fn about(self) -> &'static str {
        match self {
            Self::Spamhaus => {
                "spamhaus: servers and links. Free only for non-commercial use, under 100,000 messages a day, and not through a\n  \
                 public DNS server. https://www.spamhaus.org/blocklists/dnsbl-fair-use-policy/"
            }
            Self::Surbl => {
                "surbl: links. Free under 1,000 users or 250,000 messages a day, and not in a paid product.\n  \
                 https://surbl.org/usage-policy"
            }
            Self::Sem => "sem: servers. Free under 100,000 queries a day. https://spameatingmonkey.com/",
        }
    }

    const fn sections(self) -> &'static str {
        match self {
            Self::Spamhaus => {
                r#"[dns_lists.spamhaus]
zone = "zen.spamhaus.org"
codes = ["127.0.0.0/28", "127.0.0.30"]
points = 5

[dns_lists.spamhaus-links]
zone = "dbl.spamhaus.org"
links = true
test_entry = "dbltest.com"
# Without good sites that were abused.
codes = ["127.0.1.0/28"]
points = 4
"#
            }
            Self::Surbl => {
                r#"[dns_lists.surbl]
zone = "multi.surbl.org"
links = true
test_entry = "test.surbl.org"
points = 4
"#
            }
            Self::Sem => {
                r#"[dns_lists.sem]
zone = "bl.spameatingmonkey.net"
points = 3
"#
            }
        }
    }
}

/// The `[dns_lists]` sections for the given presets. If no preset is given, asks on a terminal.
pub(super) fn sections(given: &[Preset]) -> anyhow::Result<String> {
    let mut chosen = given.to_vec();
    if chosen.is_empty() && io::stdin().is_terminal() {
        chosen = ask()?;
    }
    Ok(sections_of(chosen))
}

/// The `[dns_lists]` sections for the given presets that are not in the configuration yet.
pub(super) fn missing_sections(given: &[Preset], config: &Config) -> String {
    let mut missing = given.to_vec();
    missing.retain(|preset| !config.dns_lists.contains_key(preset.name()));
    sections_of(missing)
}

fn sections_of(mut chosen: Vec<Preset>) -> String {
    chosen.sort_unstable();
    chosen.dedup();

    let section = |preset: Preset| {
        format!(
            "\n# {}\n{}",
            preset.about().replace("\n  ", "\n# "),
            preset.sections()
        )
    };
    chosen.into_iter().map(section).collect()
}

fn ask() -> anyhow::Result<Vec<Preset>> {
    eprintln!(
        "DNS lists catch more spam. Their providers learn who writes to you, and which sites are linked. Read their terms:"
    );
    for preset in Preset::value_variants() {
        eprintln!("- {}", preset.about());
    }

    parsed_answer(None, "dns-list", "DNS lists to use", Some("none"), parse)
}

fn parse(line: &str) -> anyhow::Result<Vec<Preset>> {
    let names = line
        .split([' ', ','])
        .filter(|name| !["", "no", "none"].contains(name));
    let parse = |name| {
        Preset::from_str(name, true).map_err(|_| anyhow!("{name:?} is none of spamhaus, surbl, sem and none"))
    };
    names.map(parse).collect()
}

#[cfg(test)]
mod tests {
    use config::{Profile, Source, parse_sourced};

    use super::*;

    #[test]
    fn the_presets_are_valid_and_refuse_nothing() {
        let text = super::super::TEMPLATE.to_owned() + &sections(Preset::value_variants()).unwrap();
        let config = parse_sourced(&[Source::file("a.toml", text)], Profile::Production)
            .unwrap()
            .config;

        assert_eq!(config.dns_lists.len(), 4);
        assert!(config.dns_lists.values().all(|list| list.points > 0));
    }
}
