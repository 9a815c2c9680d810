//! Asks Exim what a port accepts, with `-bh`: a pretended SMTP session from any client, with any login, that stores no message.
//!
//! Each envelope has its own session, because many sites drop a client after a few refusals. Exim counts these sessions for its
//! rate limits like real ones, which could keep a user from sending. So where there are such limits, a session gets an empty
//! directory of hints, in a mount namespace of its own.

use std::{
    collections::BTreeSet,
    net::{IpAddr, Ipv4Addr},
    process::Command,
};

use anyhow::{Context as _, bail};

use super::{Exim, THREADS, routing::Sources};
use crate::{
    mta::{Envelope, OUTSIDER, STRANGER, TrialServer, TrialServers},
    program::{self, in_parallel},
};

/// A shell script that mounts an empty directory over its first argument, and runs the other arguments as a command.
const WITH_EMPTY_DIRECTORY: &str = r#"mount -t tmpfs -o mode=1777 hints "$1" && shift && exec "$@""#;

/// Parts of conditions that judge the made-up client or its lack of TLS. A refusal by one of them says nothing about real clients.
const OF_THE_CLIENT: [&str; 7] = [
    "encrypted",
    "$tls_",
    "dnslists",
    "reverse_host_lookup",
    "verify = helo",
    "verify = csa",
    "sender_host_name",
];

/// What a trial SMTP session with Exim has shown.
pub(super) struct Session {
    /// The first refusal, or else the reply to RCPT.
    pub(super) reply: String,
    /// The lines that Exim has sent.
    replies: String,
    debugging: String,
}

/// What Exim has consulted about the mail of a stranger.
#[derive(Default)]
pub(super) struct Checks {
    pub(super) sources: Sources,
    /// The zones of the DNS lists in which Exim has looked for the client.
    pub(super) dns_lists: BTreeSet<String>,
}

impl Exim {
    pub(super) fn smtp_servers(&self) -> TrialServers<'_> {
        let server = |port| Box::new(Port { exim: self, port }) as Box<dyn TrialServer>;
        self.ports()
            .into_keys()
            .map(|port| (port, server(port)))
            .collect()
    }

    /// The extensions that a client is offered on a port before TLS, in upper case.
    pub(super) fn extensions(&self, port: u16, client: Ipv4Addr) -> anyhow::Result<String> {
        let envelope = Envelope {
            to: OUTSIDER.to_owned(),
            ..Envelope::default()
        };
        let replies = self.session(port, Some(client.into()), &envelope)?.replies;
        let lines = replies.lines().filter_map(|line| line.strip_prefix("250"));
        let names = lines.filter_map(|line| line.get(1..)?.split(' ').next());
        Ok(Vec::from_iter(names).join(" ").to_uppercase())
    }

    /// Finds what Exim consults for a stranger's mail. Lists of senders are only consulted if there is a sender, and later checks only
    /// if that has passed. So both a sender and the null sender are tried.
    pub(super) fn checks_of_strangers(&self, recipient: &str) -> anyhow::Result<Checks> {
        let mut checks = Checks::default();
        for sender in [OUTSIDER, ""] {
            let envelope = Envelope {
                from: sender.to_owned(),
                to: recipient.to_owned(),
                ..Envelope::default()
            };
            let debugging = self.session(25, None, &envelope)?.debugging;
            checks.sources.add(&debugging);

            for (kind, zone) in debugging.lines().filter_map(|line| line.split_once(" check: ")) {
                if matches!(kind.trim(), "dnslists" | "DNS list") {
                    checks.dns_lists.insert(without_account_key(zone).to_owned());
                }
            }
        }
        Ok(checks)
    }

    /// Runs one trial SMTP session. `client`, if given, overrides the client address of the envelope.
    pub(super) fn session(
        &self,
        port: u16,
        client: Option<IpAddr>,
        envelope: &Envelope,
    ) -> anyhow::Result<Session> {
        let client = client
            .unwrap_or(envelope.client.unwrap_or(STRANGER).into())
            .to_string();
        let interface = format!("127.0.0.1.{port}");
        let mut command = self.command(&[
            "-d-all+acl+lookup+dns",
            "-bh",
            &client,
            "-oMs",
            "angarium.invalid",
            "-oMi",
            &interface,
        ]);
        if let Some(login) = &envelope.login {
            command.args([
                "-oMaa",
                self.server_authenticator().unwrap_or("plain"),
                "-oMai",
                login,
            ]);
        }

        let extension = if envelope.from.is_ascii() && envelope.to.is_ascii() {
            ""
        } else {
            " SMTPUTF8"
        };
        let commands = [
            "EHLO angarium.invalid".to_owned(),
            format!("MAIL FROM:<{}>{extension}", envelope.from),
            format!("RCPT TO:<{}>", envelope.to),
            "QUIT".to_owned(),
        ];
        // Replace control characters: addresses come from the users of a web panel, and must not end an SMTP command.
        let input = commands
            .map(|command| command.replace(char::is_control, "?") + "\r\n")
            .concat();
        let output = program::ask(self.without_rate_limits(command), input.into_bytes())?;

        let replies = String::from_utf8_lossy(&output.stdout).into_owned();
        let debugging = String::from_utf8_lossy(&output.stderr).into_owned();
        let mut reply = decisive(&replies).with_context(|| {
            format!(
                "exim -bh has ended early: {}",
                debugging.lines().last().unwrap_or("it gave no reason")
            )
        })?;
        if reply.starts_with('5')
            && let Some(condition) = judgement_of_client(&debugging)
        {
            reply = format!("451 with a refusal that depends on {condition}, which a trial cannot imitate");
        }
        Ok(Session {
            reply,
            replies,
            debugging,
        })
    }

    /// Whether `verify = recipient` passes for a message from an ordinary sender.
    fn verifies(&self, recipient: &str) -> anyhow::Result<bool> {
        let command = self.command(&["-f", OUTSIDER, "-bv", "--", recipient]);
        Ok(program::ask(command, Vec::new())?.status.success())
    }

    fn without_rate_limits(&self, exim: Command) -> Command {
        if !self.uses_condition("ratelimit") {
            return exim;
        }

        // If Exim has no directory for its hints databases yet, hide the whole spool directory, so that the test session cannot create
        // one.
        let hints = Some(self.spool().join("db")).filter(|hints| hints.exists());
        let mut command = program::command("unshare", ["--mount", "sh", "-c", WITH_EMPTY_DIRECTORY, "sh"]);
        command.arg(hints.as_deref().unwrap_or(self.spool()));
        command.arg(exim.get_program()).args(exim.get_args());
        command
    }
}

/// Removes a long first label from a DNSBL zone. The first label of a zone may be the key of an account, which the plan must not show.
fn without_account_key(zone: &str) -> &str {
    let labels = zone.split_once('.').filter(|(first, _)| first.len() > 20);
    labels.map_or(zone, |(_, rest)| rest)
}

/// The first refusal, or else the fourth reply: those before it answer the connection, EHLO and MAIL.
fn decisive(replies: &str) -> Option<String> {
    let is_last_line =
        |line: &&str| line.get(3..4) == Some(" ") && line.starts_with(|it: char| it.is_ascii_digit());
    let replies = Vec::from_iter(replies.lines().filter(is_last_line).take(4));
    let refusal = replies.iter().find(|reply| reply.starts_with(['4', '5']));
    refusal
        .or(replies.get(3))
        .map(|reply| reply.trim_end().to_owned())
}

/// The conditions that Exim has checked in the statement that has refused the client.
fn refusing_conditions(debugging: &str) -> Vec<&str> {
    let has_refused = |statement: &&str| {
        let mut ends = statement.lines().filter(|line| line.contains("end of ACL "));
        ends.any(|end| !end.ends_with("ACCEPT"))
    };
    let statement = debugging.rsplit("processing \"").find(has_refused);
    let lines = statement.unwrap_or_default().lines();
    lines
        .filter(|line| line.trim_start().starts_with("check "))
        .collect()
}

/// If the ACL statement that has refused the test session has a condition about the made-up client, returns that condition.
fn judgement_of_client(debugging: &str) -> Option<&'static str> {
    let conditions = refusing_conditions(debugging);
    OF_THE_CLIENT
        .into_iter()
        .find(|part| conditions.iter().any(|condition| condition.contains(part)))
}

struct Port<'e> {
    exim: &'e Exim,
    port: u16,
}

impl Port<'_> {
    /// The reply to one envelope. Many sites refuse each made-up sender, so strangers are tried with the null sender. But a router may
    /// take an address from every sender except that one. So if only routing has refused it, routing is asked again.
    fn reply(&self, envelope: &Envelope) -> anyhow::Result<String> {
        let session = self.exim.session(self.port, None, envelope)?;
        let is_unroutable = session.reply.starts_with('5')
            && refusing_conditions(&session.debugging)
                .last()
                .is_some_and(|condition| condition.contains("verify = recipient"));

        if is_unroutable && envelope.from.is_empty() && self.exim.verifies(&envelope.to)? {
            return Ok("250 for any sender but the null sender".to_owned());
        }
        Ok(session.reply)
    }
}

impl TrialServer for Port<'_> {
    fn replies(&self, envelopes: &[Envelope], _: bool) -> anyhow::Result<Vec<String>> {
        let replies = in_parallel(envelopes, THREADS, |envelope| self.reply(envelope));
        replies.into_iter().collect()
    }

    fn hold(&self, login: Option<String>, _: &str, _: &str) -> anyhow::Result<String> {
        if login.is_some() {
            bail!("Exim signs a message only while it sends it, so no signature of Exim was seen");
        }
        bail!("Exim's checks of a message's text were not tried");
    }

    fn header(&self, _: &str) -> anyhow::Result<String> {
        bail!("Exim holds no test message");
    }

    fn has_content_filter(&self) -> bool {
        false
    }
}
