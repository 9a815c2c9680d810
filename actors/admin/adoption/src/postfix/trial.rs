//! Asks the SMTP server of Postfix what it accepts, and shows what its milters do to a message.
//!
//! `smtpd` is run on a pipe, with the options of one port. It uses the maps, milters and queue of the running site. XCLIENT gives it
//! any client and login, so no password is needed. Nothing is delivered: an envelope is reset, and a message is put on hold.

use anyhow::{Context as _, ensure};

use super::{Postfix, listeners::Service, maps::words, senders::with_arguments};
use crate::{
    mta::{Envelope, Mta as _, OUTSIDER, STRANGER, TrialServer, TrialServers},
    plan::Plan,
    program,
};

/// The options for `smtpd` that let one client ask many questions at once, without TLS.
const OPTIONS: [&str; 16] = [
    "syslog_name=angarium-rehearsal",
    "smtpd_authorized_xclient_hosts=static:all",
    "smtpd_client_event_limit_exceptions=static:all",
    "smtpd_delay_open_until_valid_rcpt=yes",
    "smtpd_delay_reject=yes",
    "smtpd_error_sleep_time=0",
    "smtpd_forbid_unauth_pipelining=no",
    "smtpd_hard_error_limit=100000000",
    "smtpd_soft_error_limit=100000000",
    "smtpd_junk_command_limit=100000000",
    "smtpd_proxy_filter=",
    // With `noplaintext` and no TLS, smtpd finds no mechanism and ends.
    "smtpd_sasl_security_options=noanonymous",
    "smtpd_tls_auth_only=no",
    "smtpd_tls_security_level=none",
    "smtpd_tls_wrappermode=no",
    "smtpd_upstream_proxy_protocol=",
];

const STAGES: [&str; 6] = ["client", "helo", "sender", "relay", "recipient", "data"];

/// Parts of the names of restrictions that are left out of a trial, because they judge the made-up client, or ask other servers.
const LEFT_OUT: [&str; 10] = [
    "_rbl_",
    "_rhs",
    "_dnswl_",
    "_unknown_",
    "_unverified_",
    "_mx_",
    "_ns_",
    "_pipelining",
    "_plaintext_",
    "sleep",
];

/// How many envelopes one `smtpd` process answers.
const ASKED_AT_ONCE: usize = 500;
/// The number of SMTP commands that [`Envelope::commands`] writes.
const ENVELOPE_COMMANDS: usize = 4;

impl Envelope {
    fn commands(&self) -> String {
        let login = match &self.login {
            Some(login) => String::from_iter(login.bytes().map(|byte| {
                if byte.is_ascii_alphanumeric() {
                    char::from(byte).to_string()
                } else {
                    format!("+{byte:02X}")
                }
            })),
            None => "[UNAVAILABLE]".to_owned(),
        };
        let extension = if self.from.is_ascii() && self.to.is_ascii() {
            ""
        } else {
            " SMTPUTF8"
        };

        let commands: [String; ENVELOPE_COMMANDS] = [
            format!(
                "XCLIENT ADDR={} NAME=angarium.invalid LOGIN={login}",
                self.client.unwrap_or(STRANGER)
            ),
            "EHLO angarium.invalid".to_owned(),
            format!("MAIL FROM:<{}>{extension}", self.from),
            format!("RCPT TO:<{}>", self.to),
        ];
        // Replace control characters: addresses come from the users of a web panel, and must not end an SMTP command.
        commands
            .map(|command| command.replace(char::is_control, "?") + "\r\n")
            .concat()
    }
}

/// The SMTP server of one port.
struct Smtpd<'p> {
    postfix: &'p Postfix,
    service: Service,
}

impl Postfix {
    /// The SMTP servers for trials, by the port that clients reach. Empty unless Postfix runs.
    pub(super) fn smtp_servers(&self) -> anyhow::Result<TrialServers<'_>> {
        let mut servers = TrialServers::new();
        if !self.is_running() {
            return Ok(servers);
        }

        for service in self.open_services(&mut Plan::default())? {
            if let Some(address) = self.addresses_of(&service).first() {
                servers.entry(address.port()).or_insert_with(|| {
                    Box::new(Smtpd {
                        postfix: self,
                        service,
                    })
                });
            }
        }
        Ok(servers)
    }
}

impl TrialServer for Smtpd<'_> {
    fn replies(&self, envelopes: &[Envelope], asks_policy: bool) -> anyhow::Result<Vec<String>> {
        // With a proxy filter, Postfix begins no queue file before DATA. Each begun message would count for `in_flow_delay`, and slow
        // the real mail down.
        let mut options = vec![
            "smtpd_proxy_filter=unix:never-connected".to_owned(),
            "smtpd_proxy_options=speed_adjust".to_owned(),
            "smtpd_milters=".to_owned(),
        ];
        for stage in STAGES {
            let parameter = format!("smtpd_{stage}_restrictions");
            let mut restrictions = with_arguments(&words(self.service.get(self.postfix, &parameter)));
            restrictions.retain(|(name, argument)| match name.as_str() {
                "check_policy_service" => asks_policy && !self.postfix.is_policy_built_in(argument),
                map if map.contains(':') => true,
                _ => !LEFT_OUT.iter().any(|part| name.contains(part)),
            });
            let list = String::from_iter(
                restrictions
                    .iter()
                    .map(|(name, argument)| format!("{name} {argument} ")),
            );
            options.push(format!("{parameter}={list}"));
        }

        let mut replies = Vec::new();
        for part in envelopes.chunks(ASKED_AT_ONCE) {
            let input = String::from_iter(part.iter().map(|envelope| envelope.commands() + "RSET\r\n"));
            let all = self.talk(&options, input, part.len() * (ENVELOPE_COMMANDS + 1))?;
            for of_envelope in all.chunks(ENVELOPE_COMMANDS + 1) {
                replies.push(decisive(of_envelope.split_last().context("no reply")?.1)?);
            }
        }
        Ok(replies)
    }

    fn hold(&self, login: Option<String>, from: &str, text: &str) -> anyhow::Result<String> {
        let mut options = Vec::from(
            STAGES.map(|stage| format!("smtpd_{stage}_restrictions=check_client_access static:OK reject")),
        );
        options.push("smtpd_end_of_data_restrictions=check_client_access static:HOLD".to_owned());

        let envelope = Envelope {
            client: None,
            login,
            from: from.to_owned(),
            to: OUTSIDER.to_owned(),
        };
        decisive(&self.talk(
            &options,
            format!("{}DATA\r\n{text}.\r\n", envelope.commands()),
            ENVELOPE_COMMANDS + 2,
        )?)
    }

    fn header(&self, reply: &str) -> anyhow::Result<String> {
        let (_, id) = reply
            .split_once("queued as ")
            .with_context(|| format!("Postfix has answered {reply}"))?;
        program::text(self.postfix.command("postcat", &["-h", "-q", id]))
    }

    fn has_content_filter(&self) -> bool {
        ["content_filter", "smtpd_proxy_filter"]
            .iter()
            .any(|name| !self.service.get(self.postfix, name).is_empty())
    }
}

impl Smtpd<'_> {
    /// Runs `smtpd` with some input, and returns the last line of each of the `expected` replies after the greeting.
    fn talk(&self, options: &[String], input: String, expected: usize) -> anyhow::Result<Vec<String>> {
        let postfix = self.postfix;
        let mut command = postfix.host.command_with(
            &[("MAIL_CONFIG", &postfix.directory)],
            &format!("{}/smtpd", postfix.get("daemon_directory")),
        );
        // Run `smtpd` as Postfix's own user, because only then does it apply all restrictions.
        command.args(["-S", "-u"]);
        if self.service.is_chrooted {
            command.arg("-c");
        }
        let own = self
            .service
            .overrides
            .iter()
            .map(|(name, value)| format!("{name}={value}"));
        for option in own
            .chain(OPTIONS.map(str::to_owned))
            .chain(options.iter().cloned())
        {
            command.args(["-o", &option]);
        }

        let output = program::ask(command, (input + "QUIT\r\n").into_bytes())?;
        let text = String::from_utf8_lossy(&output.stdout);
        let replies = Vec::from_iter(
            text.lines()
                .filter(|line| line.get(3..4) == Some(" "))
                .skip(1)
                .take(expected)
                .map(str::to_owned),
        );
        ensure!(
            replies.len() == expected,
            "smtpd has ended early; see angarium-rehearsal in the log of Postfix"
        );
        Ok(replies)
    }
}

/// The first refusal after XCLIENT, or else the last reply.
fn decisive(replies: &[String]) -> anyhow::Result<String> {
    let (first, others) = replies.split_first().context("no reply")?;
    ensure!(first.starts_with('2'), "Postfix has answered {first}");
    others
        .iter()
        .find(|reply| reply.starts_with(['4', '5']))
        .or(others.last())
        .cloned()
        .context("no reply")
}
