//! Reads strings from the Redis server of rspamd.

use std::{
    io::{BufRead as _, BufReader, Read as _, Write as _},
    net::TcpStream,
    time::Duration,
};

use anyhow::{Context as _, bail, ensure};
use serde_json::Value;

use super::text;
use crate::host::Host;

const TIMEOUT: Duration = Duration::from_secs(10);
const MAX_REPLY_BYTES: u64 = 64 << 10;

pub(super) struct Redis(BufReader<TcpStream>);

impl Redis {
    /// Connects to Redis. `settings` is a section of rspamd's configuration.
    pub(super) fn connect(host: &Host, settings: &Value) -> anyhow::Result<Self> {
        let servers = text(settings, "read_servers")
            .or(text(settings, "servers"))
            .context("no server is named")?;
        let server = servers.split(',').next().unwrap_or_default().trim();
        let (name, port) = server.rsplit_once(':').unwrap_or((server, "6379"));
        let port = port.parse()?;

        let addresses = host.resolve(name.trim_matches(['[', ']']));
        ensure!(
            !host.is_container() || !addresses.iter().any(|address| address.is_loopback()),
            "{server} can only be reached in its container"
        );
        let stream = addresses
            .into_iter()
            .find_map(|address| TcpStream::connect_timeout(&(address, port).into(), TIMEOUT).ok());
        let stream = stream.with_context(|| format!("cannot connect to {server}"))?;
        stream.set_read_timeout(Some(TIMEOUT))?;

        let mut redis = Self(BufReader::new(stream));
        if let Some(password) = text(settings, "password") {
            redis.ask(&[&["AUTH"], text(settings, "username").as_slice(), &[password]].concat())?;
        }
        if let Some(number) = settings.get("db").or(settings.get("dbname")) {
            redis.ask(&["SELECT", number.to_string().trim_matches('"')])?;
        }
        Ok(redis)
    }

    /// Sends a command to Redis, and returns the reply; `None` if the reply has no string.
    pub(super) fn ask(&mut self, words: &[&str]) -> anyhow::Result<Option<String>> {
        let mut request = format!("*{}\r\n", words.len());
        for word in words {
            request += &format!("${}\r\n{word}\r\n", word.len());
        }
        self.0.get_mut().write_all(request.as_bytes())?;

        let mut line = String::new();
        (&mut self.0).take(MAX_REPLY_BYTES).read_line(&mut line)?;
        let length: u64 = match line.trim_end().split_at_checked(1) {
            Some(("+", _) | ("$", "-1")) => return Ok(None),
            Some(("$", length)) => length.parse()?,
            _ => bail!("Redis has answered {:.100}", line.trim_end()),
        };
        ensure!(length <= MAX_REPLY_BYTES, "a value has {length} bytes");

        let mut value = String::new();
        (&mut self.0).take(length + 2).read_to_string(&mut value)?;
        Ok(Some(value.trim_end().to_owned()))
    }
}
