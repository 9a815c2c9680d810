//! `angarium bench`: a load generator.

use std::{path::PathBuf, process::ExitCode, time::Duration};

use anyhow::{Context as _, ensure};
use auth::Secret;
use clap::{Args, Subcommand};
use config::{ByteSize, parse_duration};

use super::{password, printer::print};
use crate::{
    bench::{self, Load, MAX_SESSIONS, MAX_SIZE, Message, TlsStart, Work},
    client::Trust,
    limits,
};

#[derive(Subcommand)]
pub(super) enum Bench {
    /// Send messages
    Smtp {
        #[command(flatten)]
        common: Common,
        /// The recipient
        #[arg(long, value_name = "ADDRESS")]
        to: String,
        /// The sender
        #[arg(long, value_name = "ADDRESS", default_value = "load@bench.example")]
        from: String,
        /// The size of a message
        #[arg(long, value_name = "SIZE", default_value = "4KiB", value_parser = size)]
        size: u64,
        /// Log in as this user; the password is read from standard input
        #[arg(long, value_name = "NAME")]
        user: Option<String>,
    },
    /// Read the messages of a mailbox
    Pop3 {
        #[command(flatten)]
        common: Common,
        /// The user; the password is read from standard input
        #[arg(long, value_name = "NAME")]
        user: String,
    },
}

#[derive(Args)]
pub(super) struct Common {
    /// The server, such as 127.0.0.1:2525 or mx.example.org:25
    server: String,
    /// The number of simultaneous sessions
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=i64::from(MAX_SESSIONS)))]
    sessions: u32,
    /// How long to run
    #[arg(long = "for", value_name = "DURATION", default_value = "10s", value_parser = duration)]
    duration: Duration,
    /// Connect again after this number of messages
    #[arg(long, value_name = "MESSAGES", value_parser = clap::value_parser!(u32).range(1..))]
    per_connection: Option<u32>,
    /// Use TLS
    #[arg(long, value_enum, requires = "trust")]
    tls: Option<TlsStart>,
    /// The certificate of the server, or of its authority (PEM)
    #[arg(long, value_name = "FILE", requires = "tls")]
    trust: Option<PathBuf>,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

impl Bench {
    pub(super) fn run(&self) -> anyhow::Result<ExitCode> {
        let (common, user, work) = match self {
            Self::Smtp {
                common,
                to,
                from,
                size,
                user,
            } => (common, user.as_ref(), Work::Smtp(Message::new(from, to, *size))),
            Self::Pop3 { common, user } => (common, Some(user), Work::Pop3),
        };
        let login = |user: &String| anyhow::Ok((user.clone(), Secret::new(password::ask("password")?)));
        let login = user.map(login).transpose()?;
        let server = &common.server;
        let (host, _) = server
            .rsplit_once(':')
            .context("the server needs a port, such as 127.0.0.1:2525")?;
        let host = host.trim_start_matches('[').trim_end_matches(']');
        let trust = common
            .trust
            .as_ref()
            .map(|file| Trust::read(file, host))
            .transpose()?;
        let tls = common.tls.zip(trust);
        limits::raise_descriptors();
        let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
        let report = runtime.block_on(async {
            let mut found = tokio::net::lookup_host(server)
                .await
                .with_context(|| format!("cannot resolve {server}"))?;
            let load = Load {
                to: found.next().with_context(|| format!("{server} has no address"))?,
                sessions: common.sessions,
                duration: common.duration,
                per_connection: common.per_connection,
                tls,
                login,
                work,
            };
            bench::run(load)
                .await
                .with_context(|| format!("cannot measure {server}"))
        })?;
        match common.json {
            true => print(&format!("{}\n", serde_json::to_string(&report)?))?,
            false => print(&format!("{report}\n"))?,
        }
        ensure!(report.messages > 0, "no message was transferred");
        Ok(ExitCode::SUCCESS)
    }
}

fn duration(text: &str) -> Result<Duration, String> {
    let duration = parse_duration(text).filter(|duration| !duration.is_zero());
    duration.ok_or_else(|| "expected a duration such as 30s or 5m".to_owned())
}

fn size(text: &str) -> Result<u64, String> {
    match text.parse::<ByteSize>() {
        Ok(size) if size.as_bytes() <= MAX_SIZE => Ok(size.as_bytes()),
        _ => Err(format!("expected a size up to {}", ByteSize::bytes(MAX_SIZE))),
    }
}
