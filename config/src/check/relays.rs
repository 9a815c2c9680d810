//! Checks that the networks which send without a login do not make an open relay.

use std::collections::BTreeMap;

use super::Checks;
use crate::{sections::listener::Listener, values::network::Network};

/// The most public IPv4 addresses that all relays together may cover: a /20.
const MAX_IPV4: u128 = 1 << 12;
/// The most public IPv6 addresses that all relays together may cover: a /48, which is what one site gets.
const MAX_IPV6: u128 = 1 << 80;

/// Networks from which nobody on the internet can connect: private, shared, loopback, link-local, and for documentation. RFC 6890
const NOT_PUBLIC: [&str; 13] = [
    "10.0.0.0/8",
    "100.64.0.0/10",
    "127.0.0.0/8",
    "169.254.0.0/16",
    "172.16.0.0/12",
    "192.0.2.0/24",
    "192.168.0.0/16",
    "198.51.100.0/24",
    "203.0.113.0/24",
    "::1",
    "2001:db8::/32",
    "fc00::/7",
    "fe80::/10",
];

/// Small IPv6 networks that can stand for every IPv4 client on the internet: IPv4-mapped addresses (RFC 4291), NAT64 (RFC 6052, RFC
/// 8215) and Teredo (RFC 4380).
const WITH_IPV4: [&str; 4] = ["::/64", "64:ff9b::/96", "64:ff9b:1::/48", "2001::/32"];

impl Checks<'_> {
    pub(super) fn relays(&mut self) {
        let mut seen = BTreeMap::new();
        let mut public = PublicAddresses::default();

        for (name, relay) in &self.draft.config.relays {
            let key = format!("relays.{name}.networks");
            if !self.draft.origins.contains_key(&key) {
                self.error(
                    &[&key],
                    "required: the addresses or networks that send without a login",
                );
            }
            if relay.account.is_none() {
                let account = format!("relays.{name}.account");
                self.error(
                    &[&account],
                    "required: the address of the account as which they send",
                );
            }

            for network in &relay.networks {
                match seen.insert(network, name) {
                    Some(other) if other == name => {}
                    Some(other) => self.error(&[&key], format!("{network} is also in relays.{other}")),
                    None => match public.add(network) {
                        Ok(()) => self.relay_proxies(&key, network),
                        Err(why) => self.error(&[&key], format!("{network} would make an open relay: {why}")),
                    },
                }
            }
        }
    }

    /// Refuses a relay network that contains a proxy: where a proxy does not name its client, the client has the address of the
    /// proxy.
    fn relay_proxies(&mut self, key: &str, network: &Network) {
        let takes_mail = |listener: &Listener| listener.enabled && listener.protocol.has_relays();
        let listeners = self.draft.config.listeners.iter();

        for (name, listener) in listeners.filter(|(_, listener)| takes_mail(listener)) {
            for (setting, proxies) in [
                ("proxy_from", &listener.proxy_from),
                ("xclient_from", &listener.xclient_from),
            ] {
                if let Some(proxy) = proxies.iter().find(|proxy| proxy.overlaps(network)) {
                    let setting = format!("listeners.{name}.{setting}");
                    let message = format!(
                        "{network} would make an open relay: it overlaps with the proxy {proxy} of {setting}; \
                         name only the clients behind the proxy"
                    );
                    self.error(&[key, &setting], message);
                }
            }
        }
    }
}

/// Counts the public addresses of all relay networks, so that splitting a large network does not get around the limit.
#[derive(Default)]
struct PublicAddresses {
    ipv4: u128,
    ipv6: u128,
}

impl PublicAddresses {
    fn add(&mut self, network: &Network) -> Result<(), &'static str> {
        if parsed(&NOT_PUBLIC).any(|known| known.includes(network)) {
            return Ok(());
        }
        if network.size() > MAX_IPV4 && parsed(&WITH_IPV4).any(|known| known.overlaps(network)) {
            return Err("all clients with IPv4 can have addresses in it");
        }

        let (sum, limit, why) = if network.is_ipv4() {
            let why = "all relays together may have at most 4,096 public IPv4 addresses (a /20)";
            (&mut self.ipv4, MAX_IPV4, why)
        } else {
            let why = "all relays together may have at most a /48 of public IPv6 addresses";
            (&mut self.ipv6, MAX_IPV6, why)
        };
        if sum.saturating_add(network.size()) > limit {
            return Err(why);
        }
        *sum += network.size();
        Ok(())
    }
}

fn parsed(networks: &[&str]) -> impl Iterator<Item = Network> {
    networks.iter().filter_map(|network| network.parse().ok())
}

#[cfg(test)]
mod tests {
    use crate::{Profile, Source, parse};

    fn errors(text: &str) -> String {
        let errors = parse(&[Source::file("a.toml", text)], Profile::Development).err();
        errors
            .iter()
            .flatten()
            .map(|error| format!("{error}\n"))
            .collect()
    }

    fn relay(name: &str, networks: &str) -> String {
        let networks: Vec<&str> = networks.split(' ').collect();
        format!("[relays.{name}]\nnetworks = {networks:?}\naccount = \"{name}@example.org\"\n")
    }

    #[test]
    fn private_and_small_networks_are_allowed() {
        for networks in [
            "10.0.0.0/8 172.16.0.0/12 192.168.0.0/16 100.64.0.0/10 127.0.0.0/8 ::1 fd00::/8 fe80::/64",
            "11.0.0.0/20 2a00:1:2::/48",
            "11.0.0.7 11.0.0.7 ::ffff:10.0.0.0/104 64:ff9b::b00:7",
        ] {
            assert_eq!(errors(&relay("a", networks)), "", "{networks}");
        }
    }

    #[test]
    fn an_open_relay_is_an_error() {
        for networks in [
            "0.0.0.0/0",
            "::/0",
            "0.0.0.0/1 128.0.0.0/1",
            "::/1",
            "2000::/3",
            "::ffff:0.0.0.0/96",
            "::ffff:11.0.0.0/104",
            "::/80",
            "64:ff9b::/96",
            "10.0.0.0/7",
            "172.0.0.0/8",
            "192.0.0.0/8",
            "11.0.0.0/19",
            "11.0.0.0/20 11.0.16.1",
            "2a00:1::/32",
            "2a00:1:2::/48 2a00:1:3::/64",
        ] {
            let found = errors(&relay("a", networks));
            assert!(found.contains("would make an open relay"), "{networks}: {found}");
        }

        let in_parts = relay("a", "11.0.0.0/20") + &relay("b", "11.0.16.0/20");
        assert!(errors(&in_parts).contains("relays.b.networks: 11.0.16.0/20 would make an open relay"));
    }

    #[test]
    fn a_proxy_is_no_relay() {
        for setting in ["proxy_from", "xclient_from"] {
            let proxy = format!("[listeners.mx]\n{setting} = [\"10.0.0.4/30\"]\n");
            for networks in ["10.0.0.0/8", "10.0.0.5"] {
                let found = errors(&(relay("a", networks) + &proxy));
                assert!(found.contains(&format!("listeners.mx.{setting}")), "{found}");
            }
            assert_eq!(errors(&(relay("a", "10.0.1.0/24") + &proxy)), "");
        }
    }

    #[test]
    fn a_client_has_one_account() {
        let found = errors("[relays.a]\n");
        assert!(
            found.contains("relays.a.networks: required") && found.contains("relays.a.account: required")
        );
        let twice = relay("a", "10.0.0.0/8") + &relay("b", "10.0.0.0/8");
        assert!(errors(&twice).contains("is also in relays.a"));

        let nested = relay("a", "10.0.0.0/8") + &relay("b", "10.1.0.0/16") + &relay("c", "10.0.0.0/9");
        let config = parse(&[Source::file("a.toml", nested)], Profile::Development).unwrap();
        for (client, expected) in [
            ("10.1.0.1", Some("b")),
            ("::ffff:10.2.0.1", Some("c")),
            ("10.200.0.1", Some("a")),
            ("11.0.0.1", None),
        ] {
            let found = crate::RelayConfig::find(&config.relays, client.parse().unwrap());
            assert_eq!(found.map(|(name, _)| name), expected, "{client}");
        }
    }
}
