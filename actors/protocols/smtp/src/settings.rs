//! The settings of SMTP sessions, from the configuration.

use std::time::Duration;

use config::{Config, Listener, Protocol};
use connection::{Security, SessionSettings};
use smtp::{Mode, SmtpSettings, Timeouts, reply::table};

/// The settings of the sessions of a listener.
#[must_use]
pub fn settings(config: &Config, listener: &Listener, security: &Security) -> SessionSettings<SmtpSettings> {
    let smtp = &config.smtp;
    let is_submission = listener.protocol == Protocol::Submission;
    let hostname = &config.server.hostname;
    let default_domain = config.auth.default_domain.as_ref().unwrap_or(hostname);
    SessionSettings::new(config, listener, |mechanisms| SmtpSettings {
        mode: match listener.protocol {
            Protocol::Submission => Mode::Submission,
            Protocol::Lmtp => Mode::Lmtp,
            _ => Mode::Relay,
        },
        strict: smtp.strict,
        // Except on submission, a sender without a domain gets the host name, so that an outsider's `root` does not pass for the
        // local user of that name.
        sender_domain: Some(if is_submission { default_domain } else { hostname }.clone()),
        recipient_domain: Some(default_domain.clone()),
        max_message_size: smtp.max_message_size.as_bytes(),
        max_recipients: smtp.max_recipients as usize,
        max_errors: smtp.max_errors,
        max_unknown_commands: smtp.max_unknown_commands,
        max_refused_recipients: smtp.max_refused_recipients,
        max_commands_without_mail: smtp.max_commands_without_mail,
        max_transactions: smtp.max_transactions,
        starttls: security.is_starttls(),
        mechanisms,
        early_talker: match smtp.early_talkers {
            config::EarlyTalkers::Reject => table::EARLY_TALKER,
            config::EarlyTalkers::Defer => table::EARLY_TALKER_DEFERRED,
        },
        timeouts: Timeouts {
            // Only the port for other servers delays its greeting to catch early talkers. Submission and LMTP clients are greeted
            // at once.
            greeting: match listener.protocol {
                Protocol::Smtp => smtp.greeting_delay,
                _ => Duration::ZERO,
            },
            command: smtp.command_timeout,
            data_block: smtp.data_block_timeout,
            data_total: smtp.data_timeout,
            session_total: smtp.session_timeout,
        },
        utf8: true,
        binary_mime: true,
        // DSN is offered only on submission. Sender addresses from other servers can be forged, so reports would become
        // backscatter.
        dsn: is_submission,
        require_tls: is_submission,
        ..SmtpSettings::new(config.server.hostname.as_str())
    })
}
