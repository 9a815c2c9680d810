//! Smart hosts, and the domains whose mail Exim passes on.

use std::collections::BTreeSet;

use anyhow::{Context as _, ensure};

use super::{
    Exim, THREADS,
    addresses::Accounts,
    candidates::Domain,
    options::items,
    parts,
    routing::{Delivery, Effect},
};
use crate::{
    mta::{Destination, Envelope, KnownAddresses, OUTSIDER},
    plan::{ItemId, Plan, Verdict},
    program::in_parallel,
    settings::SettingValue,
};

/// A router with one of these texts in its options may choose another route for one user than for the rest of the domain.
const OF_ONE_SENDER: [&str; 4] = [
    "$sender_address}",
    "$sender_address_local_part",
    "$sender_address ",
    "$authenticated_id}",
];

/// How Exim sends a message on.
#[derive(Clone, PartialEq, Eq)]
enum Way {
    Mx,
    SmartHost(SmartHost),
    /// The route cannot be determined, for this reason.
    Unknown(String),
    /// The message is not sent to another server.
    None,
}

#[derive(Clone, PartialEq, Eq)]
struct SmartHost {
    host: String,
    port: u16,
    /// Whether Exim has further hosts to try.
    has_spares: bool,
    tls: &'static str,
    has_implicit_tls: bool,
    /// The user name and the password for the smart host.
    login: Option<(String, String)>,
}

impl Exim {
    pub(super) fn plan_routes(
        &self,
        plan: &mut Plan,
        domains: &[Domain],
        accounts: &Accounts,
        known: &mut KnownAddresses,
    ) -> anyhow::Result<()> {
        let usual = self.way(OUTSIDER, &self.deliveries(OUTSIDER, OUTSIDER)?);
        if usual != Way::Mx {
            plan_way(
                plan,
                "smart-host".to_owned(),
                "*",
                "mail to other servers",
                &usual,
            );
        }
        self.plan_sender_routes(plan, domains, accounts, &usual)?;

        for domain in domains {
            let name = &domain.name;
            let unknown = domain.unknown_address();
            let own = domain
                .deliveries(&unknown)
                .iter()
                .filter(|delivery| delivery.address == unknown);
            let way = self.way(OUTSIDER, own);
            let is_sent = matches!(way, Way::Mx | Way::SmartHost(_));
            let is_relayed = is_sent && self.takes_from_strangers(&unknown)?;
            if !is_relayed && (!is_sent || way == usual) {
                continue;
            }

            let (item_name, subject) = if is_relayed {
                (
                    format!("relay:{name}"),
                    format!("mail that anybody sends for {name}"),
                )
            } else {
                (format!("transport:{name}"), format!("mail for {name}"))
            };
            let item = plan_way(plan, item_name, name, &subject, &way);
            if is_relayed {
                plan.set(item, &["routes", name, "relay"], true);
            }
            known.insert(unknown);
        }
        Ok(())
    }

    fn plan_sender_routes(
        &self,
        plan: &mut Plan,
        domains: &[Domain],
        accounts: &Accounts,
        usual: &Way,
    ) -> anyhow::Result<()> {
        let way_of = |sender: &String| anyhow::Ok(self.way(sender, &self.deliveries(sender, OUTSIDER)?));
        let asks_each_user = self.routers.values().any(|router| {
            router.get("driver") == "manualroute"
                && (router.has("senders") || router.mentions(&OF_ONE_SENDER))
        });

        let local = Vec::from_iter(
            domains
                .iter()
                .filter(|domain| domain.is_local)
                .map(Domain::unknown_address),
        );
        for (sender, way) in local.iter().zip(in_parallel(&local, THREADS, way_of)) {
            let (_, domain) = parts(sender);
            let of_domain = way?;
            if of_domain != *usual {
                plan_sender_way(plan, domain, &of_domain);
            }

            let users = Vec::from_iter(accounts.in_domain(domain).filter(|_| asks_each_user).cloned());
            for (user, way) in users.iter().zip(in_parallel(&users, THREADS, way_of)) {
                let of_user = way?;
                if of_user != of_domain {
                    plan_sender_way(plan, user, &of_user);
                }
            }
        }
        Ok(())
    }

    fn takes_from_strangers(&self, address: &str) -> anyhow::Result<bool> {
        let envelope = Envelope {
            to: address.to_owned(),
            ..Envelope::default()
        };
        Ok(self.session(25, None, &envelope)?.reply.starts_with('2'))
    }

    fn way<'d>(&self, sender: &str, deliveries: impl IntoIterator<Item = &'d Delivery>) -> Way {
        for delivery in deliveries {
            match self.effect(delivery) {
                Effect::Reaches(Destination::Sent { by: None, .. }) => return Way::Mx,
                Effect::Reaches(Destination::Sent {
                    by: Some((host, port)),
                    ..
                }) => {
                    return match self.smart_host(sender, delivery, host, port) {
                        Ok(smart_host) => Way::SmartHost(smart_host),
                        Err(error) => Way::Unknown(format!("{error:#}")),
                    };
                }
                Effect::Unknown(reason) => return Way::Unknown(reason),
                _ => {}
            }
        }
        Way::None
    }

    fn smart_host(
        &self,
        sender: &str,
        delivery: &Delivery,
        host: String,
        port: u16,
    ) -> anyhow::Result<SmartHost> {
        let transport = self
            .transports
            .get(&delivery.transport)
            .context("it has no transport")?;
        let variables = self.variables(delivery);
        let is_set = |name: &str| {
            let hosts = self.expand_one(variables.write_into(transport.get(name)), sender)?;
            anyhow::Ok(!hosts.map_err(anyhow::Error::msg)?.trim().is_empty())
        };

        let needs_login = is_set("hosts_require_auth")?;
        let login = if needs_login || is_set("hosts_try_auth")? {
            self.client_login(sender, delivery)?
        } else {
            None
        };
        ensure!(
            login.is_some() || !needs_login,
            "the login at {host} cannot be read"
        );

        let has_implicit_tls = transport.get("protocol") == "smtps";
        let tls = if is_set("tls_verify_hosts")? {
            "verified"
        } else if login.is_some() || has_implicit_tls || is_set("hosts_require_tls")? {
            "encrypted"
        } else {
            "optional"
        };
        let names = BTreeSet::from_iter(delivery.hosts.iter().map(|(name, _)| name));
        Ok(SmartHost {
            host,
            port,
            has_spares: names.len() > 1,
            tls,
            has_implicit_tls,
            login,
        })
    }

    /// The user and the password that an authenticator for PLAIN or LOGIN would send.
    fn client_login(&self, sender: &str, delivery: &Delivery) -> anyhow::Result<Option<(String, String)>> {
        let variables = self.variables(delivery);
        for authenticator in self.authenticators.values() {
            let responses = items(authenticator.get("client_send"));
            let options = Vec::from_iter(responses.iter().map(|response| variables.write_into(response)));
            let Ok(responses) = Result::<Vec<_>, _>::from_iter(self.expand(&options, sender)?) else {
                continue;
            };

            // A single ^ stands for the zero byte that separates the parts of PLAIN, and a doubled one for itself.
            let sent = responses
                .join("\0")
                .replace("^^", "\u{1}")
                .replace('^', "\0")
                .replace('\u{1}', "^");
            if let [.., user, password] = Vec::from_iter(sent.split('\0'))[..]
                && !user.is_empty()
                && !password.is_empty()
            {
                return Ok(Some((user.to_owned(), password.to_owned())));
            }
        }
        Ok(None)
    }
}

fn plan_sender_way(plan: &mut Plan, sender: &str, way: &Way) {
    let subject = format!("mail from {sender} to other servers");
    plan_way(
        plan,
        format!("smart-host:{sender}"),
        &format!("from:{sender}"),
        &subject,
        way,
    );
}

fn plan_way(plan: &mut Plan, name: String, route: &str, subject: &str, way: &Way) -> ItemId {
    match way {
        Way::Mx => {
            let item = plan.kept(name, format!("{subject} goes to the recipient's servers"));
            plan.set(item, &["routes", route, "kind"], "mx");
            item
        }
        Way::SmartHost(smart_host) => {
            let item = plan.kept(name, format!("{subject} goes by {}, port {}", smart_host.host, smart_host.port));
            plan_smart_host(plan, item, route, smart_host);
            item
        }
        Way::Unknown(reason) => {
            plan.impossible(name, format!("{subject} may have gone by a smart host, but Exim cannot tell now ({reason}); see [routes.NAME]"))
        }
        Way::None => plan.impossible(name, format!("Exim has not sent {subject}, and Angarium does; see [routes.NAME]")),
    }
}

fn plan_smart_host(plan: &mut Plan, item: ItemId, route: &str, smart_host: &SmartHost) {
    plan.set(item, &["routes", route, "host"], smart_host.host.as_str());
    plan.set(item, &["routes", route, "port"], i64::from(smart_host.port));
    plan.set(item, &["routes", route, "tls"], smart_host.tls);
    if smart_host.has_implicit_tls {
        plan.set(item, &["routes", route, "implicit_tls"], true);
    }
    if smart_host.has_spares {
        plan.amend(item, Verdict::Changed, "Exim's further hosts are not tried");
    }

    if let Some((user, password)) = &smart_host.login {
        plan.set(item, &["routes", route, "user"], user.as_str());
        plan.set(
            item,
            &["routes", route, "password"],
            SettingValue::Secret(password.clone()),
        );
        plan.amend(
            item,
            Verdict::Kept,
            &format!("it logs in as {user}, and only with TLS"),
        );
    }
}
