//! What each port offers: its protocol, TLS with which certificate, and logins.

use std::{
    net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream},
    time::Duration,
};

use anyhow::Context as _;

use super::{
    NewServer, OldAnswer,
    dialogue::{Client, Offer, Protocol},
};
use crate::{
    plan::{Plan, Verdict},
    program::in_parallel,
    settings::PROBER,
    site::Site,
};

pub(super) struct Ports {
    ports: Vec<Port>,
    /// Whether the MTA and Dovecot have different certificates, which has its own item.
    has_two_certificates: bool,
}

struct Port {
    address: SocketAddr,
    /// Whether the port is for other mail servers. The loss of logins on such a port has its own item in the plan.
    is_for_servers: bool,
    client: Client,
    /// What the old site has offered on this port; `None` if it has not answered.
    old: Option<Offer>,
}

impl Ports {
    pub(super) fn ask(site: &Site, plan: &mut Plan) -> Self {
        let mut ports = Vec::new();
        for (_, listener) in &plan.listeners {
            let Some(address) = listener.addresses.first() else {
                continue;
            };
            let is_for_servers = listener.protocol == "smtp";
            let client = Client {
                protocol: match listener.protocol {
                    "imap" => Protocol::Imap,
                    "pop3" => Protocol::Pop3,
                    "managesieve" => Protocol::Sieve,
                    _ => Protocol::Smtp,
                },
                has_implicit_tls: listener.tls == "implicit",
                hostname: site.mta.hostname().to_owned(),
                login: site.options.trial_login.clone().filter(|_| !is_for_servers),
            };
            ports.push(Port {
                address: reachable(*address),
                is_for_servers,
                client,
                old: None,
            });
        }

        let offers = in_parallel(&ports, ports.len(), |port| port.client.visit(port.address, None));
        for (port, offer) in ports.iter_mut().zip(offers) {
            let name = format!("offers:{}", port.address.port());
            match offer {
                Ok(offer) => port.old = Some(offer),
                Err(error) if site.options.containers.is_some() => {
                    plan.impossible(
                        name,
                        format!("the old site cannot be reached there ({error:#}); correct --publish"),
                    );
                }
                Err(error) => {
                    plan.not_checked(name, format!("the old site cannot be reached there: {error:#}"))
                }
            }
        }

        match &site.options.trial_login {
            None => plan.not_checked("password", "no password was tried; give --try-login NAME"),
            Some((name, _))
                if !ports
                    .iter()
                    .flat_map(|port| &port.old)
                    .any(|old| old.has_logged_in) =>
            {
                plan.impossible(
                    "password",
                    format!("the old site refuses this password of {name}"),
                );
                // Stop trying the login, because more failures would lock the account on the new server.
                ports.iter_mut().for_each(|port| port.client.login = None);
            }
            Some(_) => {}
        }

        let mta = site.mta.name().to_lowercase();
        let of_mta = format!("certificate:{mta}");
        let is_replaced = plan
            .items
            .iter()
            .any(|item| item.name == of_mta && item.verdict == Verdict::Changed);
        Self {
            ports,
            has_two_certificates: is_replaced
                || plan.content_of(&["certificates", &mta, "certificate"]).is_some(),
        }
    }

    pub(super) fn compare(&self, new: &NewServer<'_>, plan: &mut Plan) {
        let mut logged_in = Vec::new();
        let mut certificates = Vec::new();
        for port in &self.ports {
            let number = port.address.port();
            let name = format!("offers:{number}");
            if new.twin(number).is_some_and(|twin| twin.is_restricted) {
                plan.impossible(
                    format!("{name}/allow_from"),
                    "its listener serves only some networks; waive this if that is meant",
                );
            }

            let twin = new.twin(number).context("it has no listener");
            let offer = match twin.and_then(|twin| port.client.visit(reachable(twin.address), Some(PROBER))) {
                Ok(offer) => offer,
                Err(error) => {
                    plan.impossible(
                        name,
                        format!("a client of the old site fails here: {error:#}; correct its listener"),
                    );
                    continue;
                }
            };
            let Some(old) = &port.old else { continue };

            match self.difference(port, old, &offer) {
                Some(difference) => {
                    plan.impossible(name, difference);
                }
                None => plan.observe(name),
            }
            if old.has_logged_in && offer.has_logged_in {
                logged_in.push(number.to_string());
            }
            if old.certificate.is_some() {
                certificates.push(old.certificate == offer.certificate);
            }
        }

        if !logged_in.is_empty() {
            plan.agreed(
                "password",
                format!("that of --try-login works on the ports {}", logged_in.join(", ")),
            );
        }
        if !certificates.is_empty() && !certificates.contains(&false) {
            plan.observe("certificate:dovecot");
            plan.observe("certificate:postfix");
            plan.observe("certificate:exim");
        }
    }

    pub(super) fn old_answer(&self, number: u16) -> OldAnswer {
        let has_answered = |port: &Port| port.address.port() == number && port.old.is_some();
        if self.ports.iter().any(has_answered) {
            OldAnswer::does(format!("offers:{number}"))
        } else {
            OldAnswer::Unknown
        }
    }

    fn difference(&self, port: &Port, old: &Offer, new: &Offer) -> Option<&'static str> {
        if old.certificate.is_some() && new.certificate.is_none() {
            Some("it had TLS, and has none here; set tls of its listener")
        } else if old.certificate.is_some()
            && old.certificate != new.certificate
            && !self.has_two_certificates
        {
            Some(
                "it has another certificate here; see tls.certificate, or reload the old site after a renewal",
            )
        } else if old.takes_passwords && !new.takes_passwords && !port.is_for_servers {
            Some("it took passwords, and takes none here; see protocol and plaintext_auth of its listener")
        } else if old.has_logged_in && !new.has_logged_in {
            Some("the user of --try-login cannot log in here; see account show")
        } else if new.has_logged_in && !old.has_logged_in {
            Some("the user of --try-login could not log in on it, and can here; see account suspend")
        } else {
            None
        }
    }
}

/// Whether anything listens at this address.
pub(crate) fn answers(address: &SocketAddr) -> bool {
    TcpStream::connect_timeout(&reachable(*address), Duration::from_secs(1)).is_ok()
}

fn reachable(address: SocketAddr) -> SocketAddr {
    match address {
        _ if !address.ip().is_unspecified() => address,
        SocketAddr::V4(_) => (Ipv4Addr::LOCALHOST, address.port()).into(),
        SocketAddr::V6(_) => (Ipv6Addr::LOCALHOST, address.port()).into(),
    }
}
