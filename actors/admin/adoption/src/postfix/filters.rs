//! The programs behind milters, content filters, policy services and the transport to the mailboxes.

use std::{collections::BTreeSet, path::Path};

use super::{Postfix, listeners::Service, maps::words, routes::NextHop};
use crate::{plan::Plan, program, signers, sockets};

const LMTP_PORT: u16 = 24;
const INTERPRETERS: [&str; 3] = ["perl", "python", "php"];

impl Postfix {
    /// The name of the program that answers at an address such as `inet:localhost:8893`, if it runs on this machine.
    pub(super) fn program_at(&self, address: &str) -> Option<String> {
        // In braces, options follow the address.
        let address = words(address.trim_matches(['{', '}'])).into_iter().next()?;
        let commands = match address.split_once(':') {
            Some(("unix" | "local", path)) => {
                let in_queue = Path::new(self.get("queue_directory")).join(path.trim_start_matches('/'));
                [
                    Vec::from_iter(self.spawned(path)),
                    sockets::at_path(&self.host, &in_queue),
                    sockets::at_path(&self.host, Path::new(path)),
                ]
                .concat()
            }
            _ => {
                let hop = NextHop::parse(address.trim_start_matches("inet:"), LMTP_PORT)?;
                sockets::on_port(&self.host, &hop.host, hop.port)
            }
        };
        commands
            .iter()
            .filter_map(|command| program_name(command))
            .find(|name| name != "systemd" && name != "init")
    }

    /// The command that Postfix itself starts for one of its sockets.
    fn spawned(&self, path: &str) -> Option<String> {
        let service = format!("{}/unix", path.strip_prefix("private/")?);
        let line = program::text(self.command("postconf", &["-M", &service])).ok()?;
        Some(line.split_once("argv=")?.1.to_owned())
    }

    /// Whether postsrsd answers for all these maps, which are like `tcp:localhost:10001` or `socketmap:unix:srs:forward`.
    pub(super) fn are_of_postsrsd(&self, maps: &str) -> bool {
        words(maps).iter().all(|map| {
            let address = match map.split_once(':') {
                Some(("tcp", address)) => Some(address),
                Some(("socketmap", named)) => named.rsplit_once(':').map(|(address, _)| address),
                _ => None,
            };
            address.and_then(|address| self.program_at(address)).as_deref() == Some("postsrsd")
        })
    }

    /// Whether a policy service only checks quotas or SPF, or greylists.
    pub(super) fn is_policy_built_in(&self, address: &str) -> bool {
        self.program_at(address).is_some_and(|program| {
            matches!(program.as_str(), "dovecot" | "postgrey" | "sqlgrey") || program.contains("spf")
        })
    }

    pub(super) fn plan_policy_service(&self, plan: &mut Plan, address: &str) {
        let name = "restriction:check_policy_service";
        match self.program_at(address).as_deref() {
            Some("dovecot") => plan.not_needed(name, "quotas are checked without Dovecot"),
            Some(program) if program.contains("spf") => plan.changed(name, format!("SPF is checked without {program}; see the section inbound")),
            Some(program @ ("postgrey" | "sqlgrey")) => {
                let item = plan.changed(name, format!("inbound.greylisting replaces {program}, without its lists"));
                plan.set(item, &["inbound", "greylisting"], true);
                item
            }
            program => plan.impossible(name, format!("{} at {address} is no longer asked, so its rules end, such as lists only for members; see list add, inbound.greylisting and the section limits", program.unwrap_or("the program"))),
        };
    }

    /// `transport` is written like `smtp-amavis:[127.0.0.1]:10024`.
    fn program_of_transport(&self, transport: &str) -> Option<String> {
        self.program_at(transport.split_once(':')?.1)
    }

    pub(super) fn plan_content_filter(&self, plan: &mut Plan, name: String, transport: &str) {
        let program = self
            .program_of_transport(transport)
            .unwrap_or_else(|| transport.to_owned());
        plan.impossible(name, format!("mail no longer passes through {program}. There is a spam filter; add ClamAV or SpamAssassin as [scanners.NAME]"));
    }

    /// Whether Dovecot is at a transport's next hop. If no program answers at the next hop now, its name decides.
    pub(super) fn is_dovecot_at(&self, next_hop: &str) -> bool {
        self.program_at(next_hop)
            .map_or(next_hop.contains("dovecot"), |program| program == "dovecot")
    }

    /// Plans the transport that delivers to the mailboxes. A filter may stand between Postfix and Dovecot.
    pub(super) fn plan_delivery_transport(&self, plan: &mut Plan, name: String, transport: &str) {
        let (service, next_hop) = transport.split_once(':').unwrap_or((transport, ""));
        let is_direct = match self.spawned(&format!("private/{service}")) {
            Some(command) => command.contains("dovecot"),
            None if matches!(service, "virtual" | "local" | "error") => true,
            None => self.is_dovecot_at(next_hop),
        };
        if is_direct {
            plan.not_needed(name, "one server receives and delivers");
        } else {
            self.plan_content_filter(plan, name, transport);
        }
    }

    /// Whether Postfix gives the tag of an address to Dovecot's delivery program as the folder, as in `deliver -m ${extension}`.
    pub(crate) fn names_folder_by_tag(&self) -> bool {
        let mut commands = vec![self.get("mailbox_command").to_owned()];
        for parameter in ["virtual_transport", "mailbox_transport", "local_transport"] {
            let service = self
                .get(parameter)
                .split(':')
                .next()
                .filter(|service| !service.is_empty());
            commands.extend(service.and_then(|service| self.spawned(&format!("private/{service}"))));
        }

        commands
            .iter()
            .filter(|command| command.contains("dovecot"))
            .any(|command| {
                let folder = command.split_whitespace().skip_while(|word| *word != "-m").nth(1);
                folder.is_some_and(|folder| {
                    let variable = folder.trim_matches(['"', '$', '{', '}', '(', ')']);
                    variable.eq_ignore_ascii_case("extension")
                })
            })
    }

    /// The DKIM keys of the filters that Postfix uses.
    pub(super) fn plan_signers(&self, plan: &mut Plan, services: &[Service], domains: &BTreeSet<String>) {
        let mut programs = BTreeSet::new();
        for service in services {
            programs.extend(
                words(service.get(self, "smtpd_milters"))
                    .iter()
                    .filter_map(|milter| self.program_at(milter)),
            );
            programs.extend(self.program_of_transport(service.get(self, "content_filter")));
        }

        if programs.contains("rspamd") {
            match self
                .containers
                .as_ref()
                .map(|containers| containers.host("rspamd"))
                .transpose()
            {
                Ok(host) => signers::plan_rspamd(plan, &host.unwrap_or_default(), domains),
                Err(error) => {
                    plan.impossible(
                        "dkim:rspamd",
                        format!("{error:#}; add its keys with domain key import"),
                    );
                }
            }
        }
        if programs.iter().any(|program| program.starts_with("amavis")) {
            signers::plan_amavis(plan, &self.host, domains);
        }
    }
}

/// The name of the program in a process's command line. Daemons rewrite their command lines, as in `rspamd: main process` and
/// `dovecot/lmtp`.
fn program_name(command: &str) -> Option<String> {
    if command.starts_with("dovecot/") {
        return Some("dovecot".to_owned());
    }

    let mut names = command
        .split_whitespace()
        .filter(|word| !word.starts_with('-'))
        .filter_map(|word| word.rsplit('/').next());
    let name = names.find(|name| {
        !INTERPRETERS
            .iter()
            .any(|interpreter| name.starts_with(interpreter))
    })?;
    Some(name.trim_end_matches(':').to_owned())
}
