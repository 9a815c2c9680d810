//! What Dovecot's databases say about a user besides the password and the mailbox: networks, barred services, and other fields.

use std::{
    collections::BTreeSet,
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
};

use super::{User, lookup::LOOPBACK};
use crate::{
    known::{Handling::*, Known, find},
    plan::Plan,
    step::Step,
};

/// The known fields of the password and user databases. Any other field overrides a setting of Dovecot, or is ignored by it.
const FIELDS: &[Known] = &[
    (
        "uid gid home mail system_groups_user user acl_groups mail_location mail_path mail_driver mail_inbox_path protocol \
         master_user quota_storage_size quota_message_count quota_rule* sieve* nologin fail allow_nets allow_real_nets userdb_*",
        Elsewhere,
        "",
    ),
    (
        "proxy*",
        NotPossible,
        "Dovecot passed the user's logins on to another server, and Angarium does not; fetch that mail with adopt --imap",
    ),
    (
        "nopassword noauthenticate",
        NotPossible,
        "Dovecot did not check the user's password itself, so the user needs one here; use account invite",
    ),
    (
        "mail_replica",
        NotPossible,
        "the user's mail is no longer replicated to another server; see cluster init",
    ),
];

/// An entry of `allow_nets`.
struct Network {
    /// The address as written, which may have bits beyond the prefix.
    address: IpAddr,
    prefix_bits: u32,
}

impl Network {
    /// Parses an entry of `allow_nets`. `None` for what Dovecot ignores, and for `local`, which stands for a connection without an
    /// address.
    fn parse(entry: &str) -> Option<Self> {
        let (address, bits) = entry.split_once('/').unwrap_or((entry, ""));
        let address: IpAddr = address.trim_matches(['[', ']']).parse().ok()?;
        let all_bits = if address.is_ipv4() { 32 } else { 128 };
        let prefix_bits = if bits.is_empty() {
            all_bits
        } else {
            bits.parse().ok()?
        };
        (prefix_bits <= all_bits).then_some(Self { address, prefix_bits })
    }

    /// The network in CIDR notation, such as `127.0.0.0/24`.
    fn text(&self) -> String {
        let first: IpAddr = match self.address {
            IpAddr::V4(address) => {
                let mask = u32::MAX.checked_shl(32 - self.prefix_bits).unwrap_or(0);
                Ipv4Addr::from_bits(address.to_bits() & mask).into()
            }
            IpAddr::V6(address) => {
                let mask = u128::MAX.checked_shl(128 - self.prefix_bits).unwrap_or(0);
                Ipv6Addr::from_bits(address.to_bits() & mask).into()
            }
        };
        format!("{first}/{}", self.prefix_bits)
    }
}

impl User {
    /// The networks from which the user may log in, if they are restricted. The last field counts.
    fn networks(&self) -> Option<Vec<Network>> {
        let list = ["allow_nets=", "allow_real_nets="].iter().find_map(|start| {
            self.login_fields
                .iter()
                .rev()
                .find_map(|field| field.strip_prefix(start))
        })?;
        Some(list.split([',', ' ']).filter_map(Network::parse).collect())
    }

    /// Whether `allow_nets` admits no client of a network at all.
    pub(super) fn has_no_network(&self) -> bool {
        self.networks().is_some_and(|networks| networks.is_empty())
    }

    /// Plans a ban on sending for a user whom the MTA refuses, although Dovecot does not.
    pub(crate) fn ban_from_sending(&mut self, plan: &mut Plan) {
        self.refused_services.insert("smtp");
        plan_sending_ban(plan, self);
    }

    /// An address from which Dovecot should admit the user.
    pub(super) fn usual_client(&self) -> IpAddr {
        let networks = self.networks().unwrap_or_default();
        networks.first().map_or(LOOPBACK, |network| network.address)
    }
}

pub(super) fn plan_restrictions(plan: &mut Plan, users: &mut [User]) {
    // A site whose MTA checks passwords by itself need not have told Dovecot about the service `smtp`.
    let mut active = users.iter().filter(|user| !user.is_locked()).peekable();
    if active.peek().is_some() && active.all(|user| user.is_barred_from("smtp")) {
        plan.changed(
            "logins:smtp",
            "Dovecot admits no user to the service smtp, so that is not taken for a ban on sending; see account set --sending",
        );
        for user in users.iter_mut() {
            user.refused_services.remove("smtp");
        }
    }

    let mut unknown = BTreeSet::new();
    for user in users.iter() {
        plan_logins(plan, user);

        let of_login = user
            .login_fields
            .iter()
            .filter_map(|field| field.split('=').next());
        for field in of_login.chain(user.fields.keys().map(String::as_str)) {
            match find(field, FIELDS) {
                Some((_, NotPossible, detail)) => {
                    plan.impossible(format!("user:{}/{field}", user.login), *detail);
                }
                None if !field.is_empty() => {
                    unknown.insert(field);
                }
                _ => {}
            }
        }
    }
    for field in unknown {
        plan.changed(
            format!("field:{field}"),
            "Dovecot's databases give users this field; an account has no such setting",
        );
    }
}

/// The networks and services from which a user may log in.
fn plan_logins(plan: &mut Plan, user: &User) {
    let item_name = |what: &str| format!("user:{}/{what}", user.login);
    let address = &user.address;

    if let Some(networks) = user.networks().filter(|networks| !networks.is_empty()) {
        let networks = Vec::from_iter(networks.iter().map(Network::text));
        let item = plan.kept(
            item_name("allow_nets"),
            format!("the password works only from {}", networks.join(", ")),
        );
        plan.step(
            item,
            Step::PasswordNetworks {
                address: address.clone(),
                networks,
            },
        );
    }

    for service in user.refused_services.iter().filter(|_| !user.is_locked()) {
        if *service == "smtp" {
            plan_sending_ban(plan, user);
        } else {
            let protocol = service.to_uppercase();
            let detail = format!(
                "Dovecot refused the user's logins to {protocol}, and Angarium takes them; only account suspend ends logins, and it ends all"
            );
            plan.impossible(item_name(&format!("no-{service}")), detail);
        }
    }
}

fn plan_sending_ban(plan: &mut Plan, user: &User) {
    let item = plan.kept(
        format!("user:{}/no-smtp", user.login),
        "the user may not send; account set --sending allowed lifts the ban",
    );
    let address = user.address.clone();
    plan.step(item, Step::SendingBan { address });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn networks_are_read_as_dovecot_reads_them() {
        let user = User {
            login_fields: vec![
                "allow_nets=[::1],127.0.0.1/24,local,mail=app@example.org,10.1.2.3/0,10.0.0.0/33".to_owned(),
            ],
            ..User::default()
        };

        let networks = Vec::from_iter(user.networks().unwrap().iter().map(Network::text));
        assert_eq!(networks, ["::1/128", "127.0.0.0/24", "0.0.0.0/0"]);
    }
}
