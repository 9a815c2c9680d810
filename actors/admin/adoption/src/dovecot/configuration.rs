//! Reads what `doveconf` prints. The settings of Dovecot 2.4 also get their names of 2.3, so that the plan knows only those.

use std::collections::BTreeMap;

use super::Dovecot;

/// The settings that are lists of words. In Dovecot 2.4 they may be written as blocks, with `word = yes` for each of their words.
const LISTS: [&str; 4] = ["protocols", "mail_plugins", "auth_mechanisms", "listen"];

/// Dovecot's default listeners, each as service, listener, port and `ssl`. Dovecot 2.4 does not print them.
const USUAL_LISTENERS: [(&str, &str, &str, &str); 7] = [
    ("imap", "imap", "143", "no"),
    ("imap", "imaps", "993", "yes"),
    ("pop3", "pop3", "110", "no"),
    ("pop3", "pop3s", "995", "yes"),
    ("managesieve", "sieve", "4190", "no"),
    ("submission", "submission", "587", "no"),
    ("submission", "submissions", "465", "yes"),
];

/// Settings that Dovecot 2.4 has renamed: the new name, then that of 2.3.
const RENAMED: [(&str, &str); 3] = [
    ("auth_default_domain", "auth_default_realm"),
    ("ssl_server_cert_file", "ssl_cert"),
    ("ssl_server_key_file", "ssl_key"),
];

/// A setting as `doveconf` prints it, with the sections around it.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Written {
    /// The outermost section with a name, such as `protocol imap`. In Dovecot 2.3 it may also be a section without a name.
    pub(super) section: String,
    /// The path of all enclosing sections, such as `service/imap-login/inet_listener/imap/`.
    path: String,
    pub(super) name: String,
    pub(super) value: String,
    /// Whether this line begins a section: the name is its kind, and the value its name.
    pub(super) is_section: bool,
}

pub(super) fn parse(text: &str) -> Vec<Written> {
    let mut open: Vec<(&str, String)> = Vec::new();
    let mut found = Vec::new();
    for line in text.lines().map(str::trim).filter(|line| !line.starts_with('#')) {
        if let Some((name, value)) = line.split_once(" =") {
            found.extend(setting(&open, name, unquoted(value.trim())));
        } else if let Some(head) = line.strip_suffix(" {") {
            let (kind, name) = head.split_once(' ').unwrap_or((head, ""));
            let mut name = unquoted(name).replace(' ', "_");
            if name.is_empty() && ["plugin", "passdb", "userdb", "namespace", "dict"].contains(&kind) {
                name = "0".to_owned();
            }
            if !name.is_empty() {
                found.extend(setting(&open, kind, name.clone()).map(|written| Written {
                    is_section: true,
                    ..written
                }));
            }
            open.push((kind, name));
        } else if line == "}" {
            open.pop();
        }
    }
    found
}

/// Builds a setting from a line inside the `open` blocks. A block without a name is either a list, or a prefix for the names of the
/// settings in it. The enclosing section's own kind is left out of those names.
fn setting(open: &[(&str, String)], name: &str, mut value: String) -> Option<Written> {
    let name = match open.last() {
        Some((list, _)) if LISTS.contains(list) => {
            if value != "yes" {
                return None;
            }
            value = unquoted(name);
            list.to_string()
        }
        Some((block, label)) if label.is_empty() => format!("{block}_{name}"),
        Some((kind, _)) => name.strip_prefix(&format!("{kind}_")).unwrap_or(name).to_owned(),
        None => name.to_owned(),
    };

    let mut named = open.iter().filter(|(_, name)| !name.is_empty());
    Some(Written {
        path: named
            .clone()
            .map(|(kind, name)| format!("{kind}/{name}/"))
            .collect(),
        section: named
            .next()
            .map(|(kind, name)| format!("{kind} {name}"))
            .unwrap_or_default(),
        name: RENAMED
            .iter()
            .find(|(new, _)| *new == name)
            .map_or(name, |(_, old)| old.to_string()),
        value,
        is_section: false,
    })
}

pub(super) fn unquoted(value: &str) -> String {
    let Some(inner) = value.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) else {
        return value.to_owned();
    };
    let mut text = String::new();
    let mut characters = inner.chars();
    while let Some(character) = characters.next() {
        text.extend(if character == '\\' {
            characters.next()
        } else {
            Some(character)
        });
    }
    text
}

impl Dovecot {
    /// Reads the output of `doveconf -a` of Dovecot 2.4.
    pub(super) fn read_version_2_4(&mut self, text: &str) {
        for (service, listener, port, ssl) in USUAL_LISTENERS {
            let list = format!("service/{service}-login/inet_listener");
            self.set(&format!("{list}/{listener}/port"), port.to_owned());
            self.set(&format!("{list}/{listener}/ssl"), ssl.to_owned());
            self.add_word(&list, listener);
        }
        for written in parse(text) {
            let path = written.path + &written.name;
            if written.is_section || LISTS.contains(&written.name.as_str()) {
                self.add_word(&path, &written.value.replace(',', " "));
            } else {
                self.set(&path, written.value);
            }
        }

        let mut old = BTreeMap::new();
        let allows_cleartext = self.get("auth_allow_cleartext") == "yes";
        old.insert(
            "disable_plaintext_auth".to_owned(),
            if allows_cleartext { "no" } else { "yes" }.to_owned(),
        );
        for (path, hosts) in &self.values {
            if let Some(listener) = path.strip_suffix("/listen") {
                old.insert(format!("{listener}/address"), hosts.clone());
            }
        }
        for kind in ["passdb", "userdb"] {
            for name in self
                .sections(kind)
                .filter(|name| self.get(&format!("{kind}/{name}/driver")).is_empty())
            {
                old.insert(format!("{kind}/{name}/driver"), name.to_owned());
            }
        }
        self.translate_namespaces(&mut old);
        self.values.append(&mut old);
    }

    fn translate_namespaces(&self, old: &mut BTreeMap<String, String>) {
        for name in self.sections("namespace") {
            let path = format!("namespace/{name}");
            let mut location = format!("{}:", self.inherited(&path, "mail_driver"));
            if !self.inherited(&path, "mail_index_private_path").is_empty() {
                location += "INDEXPVT=";
            }

            let prefix = self
                .inherited(&path, "namespace_prefix")
                .replace("$username", "%n")
                .replace("$user", "%u")
                .replace("$domain", "%d");
            old.insert(format!("{path}/location"), location);
            old.insert(format!("{path}/prefix"), prefix);
            old.insert(
                format!("{path}/type"),
                self.inherited(&path, "namespace_type").to_owned(),
            );
            old.insert(
                format!("{path}/separator"),
                self.inherited(&path, "namespace_separator").to_owned(),
            );
        }
    }

    /// A setting of 2.4 in a section such as `passdb/sql`, or else outside of all sections. Inside the section, the name may lack the
    /// section's kind as a prefix.
    pub(super) fn inherited(&self, section: &str, name: &str) -> &str {
        let kind = section.split('/').next().unwrap_or_default();
        let short = name.strip_prefix(&format!("{kind}_")).unwrap_or(name);
        let shortest = short.trim_start_matches("sql_").trim_start_matches("ldap_");
        let own = self.values.get(&format!("{section}/{short}")).or(self
            .values
            .get(&format!("{section}/{shortest}"))
            .filter(|_| short != name));
        own.map_or(self.get(name), String::as_str)
    }

    pub(super) fn set(&mut self, path: &str, value: String) {
        self.values.insert(path.to_owned(), value);
    }

    fn add_word(&mut self, path: &str, word: &str) {
        if !self.sections(path).any(|known| known == word) {
            self.set(path, format!("{} {word}", self.get(path)).trim().to_owned());
        }
    }
}
