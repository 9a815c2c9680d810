//! Splits a connection string of libpq into its parameters: a URL, or words such as `host=db dbname=mail`.
//!
//! No error repeats a value, because that could be a part of the password.

use std::{collections::BTreeMap, str::FromStr};

use percent_encoding::percent_decode_str;

use crate::DatabaseError;

const MALFORMED: &str = "expected a URL such as postgresql://USER:PASSWORD@HOST/DATABASE";

/// The parameters of a connection string. Each parameter is taken out when it is read, so that [`Self::finish`] can refuse those
/// that nothing has read.
#[derive(Default)]
pub(crate) struct Parameters {
    values: BTreeMap<String, Vec<u8>>,
    /// Whether an unknown name may be the rest of a password with an unescaped `&`, `?` or space.
    hides_names: bool,
}

impl Parameters {
    pub(super) fn parse(text: &str) -> Result<Self, DatabaseError> {
        let parameters = match text.split_once("://") {
            Some(("postgres" | "postgresql", rest)) => Self::from_url(rest),
            _ => Self::from_words(text),
        };
        parameters.ok_or_else(|| DatabaseError::unusable(MALFORMED))
    }

    fn from_url(url: &str) -> Option<Self> {
        let (credentials, rest) = split_credentials(url);
        let (user, password) = credentials.split_once(':').unwrap_or((credentials, ""));
        let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (servers, database) = rest.split_once('/').unwrap_or((rest, ""));

        let mut hosts = Vec::new();
        let mut ports = Vec::new();
        for server in servers.split(',') {
            let (host, port) = split_port(server)?;
            hosts.push(host);
            ports.push(port);
        }

        let mut parameters = Self::default();
        for pair in query.split_terminator('&') {
            let (name, value) = pair.split_once('=')?;
            parameters.set(
                &percent_decode_str(name).decode_utf8().ok()?,
                percent_decode_str(value).collect(),
            )?;
        }

        // The query overrides the other parts of the URL.
        let hosts = hosts.join(",");
        let ports = ports.join(",");
        for (name, value) in [
            ("user", user),
            ("password", password),
            ("host", hosts.as_str()),
            ("port", ports.as_str()),
            ("dbname", database),
        ] {
            parameters
                .values
                .entry(name.to_owned())
                .or_insert_with(|| percent_decode_str(value).collect());
        }
        Some(parameters)
    }

    fn from_words(mut text: &str) -> Option<Self> {
        let mut parameters = Self::default();
        loop {
            let (name, rest) = text.split_once('=')?;
            let (value, rest) = split_value(rest.trim_start())?;
            parameters.set(name.trim(), value.into_bytes())?;

            if rest.trim().is_empty() {
                return Some(parameters);
            }
            text = rest;
        }
    }

    /// Sets a parameter. Returns `None` for a name that no parameter could have.
    fn set(&mut self, name: &str, value: Vec<u8>) -> Option<()> {
        if !name
            .bytes()
            .all(|byte| byte.is_ascii_alphabetic() || byte == b'_')
        {
            return None;
        }

        self.hides_names |= name == "password" || value.contains(&b'@');
        match (name, value.as_slice()) {
            ("ssl", b"true") | ("requiressl", b"1") => return self.set("sslmode", b"require".to_vec()),
            ("requiressl", b"0") => return self.set("sslmode", b"prefer".to_vec()),
            ("keepalives_retries", _) => return self.set("keepalives_count", value),
            _ => {}
        }

        // Other drivers name several hosts by repeating the parameter.
        if matches!(name, "host" | "hostaddr" | "port")
            && let Some(list) = self.values.get_mut(name)
        {
            list.push(b',');
            list.extend(value);
        } else {
            self.values.insert(name.to_owned(), value);
        }
        Some(())
    }

    /// Takes a parameter's raw value. An empty value stands for the default, and gives `None`.
    pub(crate) fn take_bytes(&mut self, name: &str) -> Option<Vec<u8>> {
        self.values.remove(name).filter(|value| !value.is_empty())
    }

    pub(crate) fn take<T: FromStr>(&mut self, name: &str) -> Result<Option<T>, DatabaseError> {
        let Some(bytes) = self.take_bytes(name) else {
            return Ok(None);
        };
        let text = String::from_utf8(bytes).map_err(|_| invalid(name))?;
        text.parse().map(Some).map_err(|_| invalid(name))
    }

    /// Takes a list with commas, in which an empty item stands for the default.
    pub(crate) fn take_list<T: FromStr>(&mut self, name: &str) -> Result<Vec<Option<T>>, DatabaseError> {
        let Some(list) = self.take::<String>(name)? else {
            return Ok(Vec::new());
        };

        let mut items = Vec::new();
        for item in list.split(',') {
            if item.is_empty() {
                items.push(None);
            } else {
                items.push(Some(item.parse().map_err(|_| invalid(name))?));
            }
        }
        Ok(items)
    }

    pub(crate) fn take_one_of(
        &mut self,
        name: &str,
        choices: &[&'static str],
    ) -> Result<Option<&'static str>, DatabaseError> {
        let Some(value) = self.take::<String>(name)? else {
            return Ok(None);
        };
        match choices.iter().find(|choice| choice.eq_ignore_ascii_case(&value)) {
            Some(choice) => Ok(Some(*choice)),
            None => Err(DatabaseError::Unusable(format!(
                "{name}: only these values are supported: {}",
                choices.join(", ")
            ))),
        }
    }

    /// Refuses what is left: an ignored parameter could be one that the operator relies on for security.
    pub(super) fn finish(self) -> Result<(), DatabaseError> {
        match self.values.into_iter().find(|(_, value)| !value.is_empty()) {
            Some(_) if self.hides_names => Err(DatabaseError::unusable(
                "a parameter is not supported, or the password has a character that must be escaped",
            )),
            Some((name, _)) => Err(DatabaseError::Unusable(format!(
                "the parameter {name} is not supported"
            ))),
            None => Ok(()),
        }
    }
}

fn invalid(name: &str) -> DatabaseError {
    DatabaseError::Unusable(format!("{name}: the value is not valid"))
}

/// Splits a URL into its credentials and the rest. For libpq, an `@` after a slash belongs to the database or the query. But
/// generated passwords often have a slash.
fn split_credentials(url: &str) -> (&str, &str) {
    let Some((credentials, rest)) = url.split_once('@') else {
        return ("", url);
    };

    if let Some((before_slash, path)) = credentials.split_once('/') {
        let is_in_query = path.split_once('?').is_some_and(|(_, query)| query.contains('='));
        if is_in_query || !before_slash.contains(':') {
            return ("", url);
        }
    }
    (credentials, rest)
}

fn split_port(server: &str) -> Option<(&str, &str)> {
    let Some(bracketed) = server.strip_prefix('[') else {
        return Some(server.split_once(':').unwrap_or((server, "")));
    };
    match bracketed.split_once(']')? {
        (address, "") => Some((address, "")),
        (address, rest) => Some((address, rest.strip_prefix(':')?)),
    }
}

/// Splits off the first word, which may be in single quotes, and removes its escapes.
fn split_value(text: &str) -> Option<(String, &str)> {
    let is_quoted = text.starts_with('\'');
    let mut characters = text.strip_prefix('\'').unwrap_or(text).chars();

    let mut value = String::new();
    loop {
        match characters.next() {
            None if is_quoted => return None,
            None => break,
            Some('\'') if is_quoted => break,
            Some(space) if space.is_ascii_whitespace() && !is_quoted => break,
            Some('\\') => value.extend(characters.next()),
            Some(other) => value.push(other),
        }
    }
    Some((value, characters.as_str()))
}
