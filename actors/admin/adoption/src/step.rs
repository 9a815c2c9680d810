//! The changes of the directory that an adoption makes. Each is done with the ordinary operations, so it is checked and recorded
//! like any other, and each may be repeated.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::server::{Failure, Server, strings};

/// A state that the server is to have. Steps are brought about in the order of the variants.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(crate) enum Step {
    Domain {
        domain: String,
    },
    Account {
        address: String,
        name: Option<String>,
    },
    Password {
        address: String,
        password: Password,
    },
    Quota {
        address: String,
        bytes: Option<u64>,
        messages: Option<u64>,
    },
    Suspension {
        address: String,
    },
    /// The account logs in and receives mail, but sends none.
    SendingBan {
        address: String,
    },
    /// The only networks from which the account's password works.
    PasswordNetworks {
        address: String,
        networks: Vec<String>,
    },
    /// A further name by which the account logs in, in lower case.
    LoginName {
        address: String,
        name: String,
    },
    AliasDomain {
        domain: String,
        of: String,
    },
    /// An alias with its targets. Without targets, its mail is discarded.
    Alias {
        address: String,
        targets: Vec<String>,
    },
    CatchAll {
        domain: String,
        address: String,
    },
    Recipients {
        domain: String,
        addresses: Vec<String>,
    },
    Forwarding {
        address: String,
        to: String,
        keeps_copy: bool,
    },
    Identity {
        address: String,
        identity: String,
    },
    DeniedSender {
        sender: String,
    },
    AllowedSender {
        sender: String,
    },
    ArchiveCopy {
        address: String,
    },
    DkimKey {
        domain: String,
        selector: String,
        key: String,
    },
    GlobalScript {
        name: String,
        stage: &'static str,
        script: String,
    },
    Script {
        address: String,
        name: String,
        script: String,
    },
    ActiveScript {
        address: String,
        name: String,
    },
    Vacation {
        address: String,
        reply: Vacation,
    },
}

/// An automatic reply. The days are those of UTC, such as 2027-07-01.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(crate) struct Vacation {
    pub(crate) text: String,
    pub(crate) subject: Option<String>,
    pub(crate) first_day: Option<String>,
    pub(crate) last_day: Option<String>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(crate) enum Password {
    /// A password hash as Dovecot's files have it, with its scheme.
    Hash(String),
    Clear(String),
}

/// The operation that undoes a step, when the old site no longer has its cause.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Withdrawal {
    pub(crate) operation: String,
    pub(crate) fields: Value,
}

impl Step {
    /// A key that says what the step is about. A later step with the same key replaces this one.
    pub(crate) fn key(&self) -> String {
        match self {
            Self::Domain { domain } => format!("domain {domain}"),
            Self::Account { address, .. } => format!("account {address}"),
            Self::Password { address, .. } => format!("password {address}"),
            Self::Quota { address, .. } => format!("quota {address}"),
            Self::Suspension { address } => format!("suspension {address}"),
            Self::SendingBan { address } => format!("sending ban {address}"),
            Self::PasswordNetworks { address, .. } => format!("password networks {address}"),
            Self::LoginName { address, name } => format!("login name {address} {name}"),
            Self::AliasDomain { domain, .. } => format!("alias domain {domain}"),
            Self::Alias { address, .. } => format!("alias {address}"),
            Self::CatchAll { domain, .. } => format!("catch-all {domain}"),
            Self::Recipients { domain, .. } => format!("recipients {domain}"),
            Self::Forwarding { address, .. } => format!("forwarding {address}"),
            Self::Identity { address, identity } => format!("identity {address} {identity}"),
            Self::DeniedSender { sender } | Self::AllowedSender { sender } => format!("sender {sender}"),
            Self::ArchiveCopy { .. } => "archive copy".to_owned(),
            Self::DkimKey { domain, selector, .. } => format!("key {domain} {selector}"),
            Self::GlobalScript { name, .. } => format!("global script {name}"),
            Self::Script { address, name, .. } => format!("script {address} {name}"),
            Self::ActiveScript { address, .. } => format!("active script {address}"),
            Self::Vacation { address, .. } => format!("vacation {address}"),
        }
    }

    /// The key of a later step that this step undoes, so that it must be made again. Suspending an account stops a forwarding that was
    /// set up before.
    pub(crate) fn undoes(&self) -> Option<String> {
        match self {
            Self::Suspension { address } => Some(format!("forwarding {address}")),
            _ => None,
        }
    }

    /// Whether steps of this kind can run concurrently. Steps of other kinds may write the same record.
    pub(crate) const fn is_independent(&self) -> bool {
        matches!(
            self,
            Self::Account { .. }
                | Self::Password { .. }
                | Self::Quota { .. }
                | Self::Alias { .. }
                | Self::Script { .. }
                | Self::ActiveScript { .. }
        )
    }

    /// Whether the step contains a cleartext password, so that a hash of the step would help to guess the password.
    pub(crate) fn has_clear_password(&self) -> bool {
        match self {
            Self::Password {
                password: Password::Hash(hash),
                ..
            } => ["{PLAIN", "{CLEAR"]
                .iter()
                .any(|scheme| hash.to_uppercase().starts_with(scheme)),
            step => matches!(step, Self::Password { .. }),
        }
    }

    /// The operation that undoes this step. Domains, keys and mail are never deleted: an account that has gone is only suspended.
    pub(crate) fn withdrawal(&self) -> Option<Withdrawal> {
        let (operation, fields) = match self {
            Self::Account { address, .. } => (
                "account suspend",
                json!({"address": address, "refuse_mail": true}),
            ),
            Self::Quota { address, .. } => (
                "account limit",
                json!({"address": address, "size": "none", "messages": "none"}),
            ),
            Self::Suspension { address } => ("account resume", json!({"address": address})),
            Self::SendingBan { address } => {
                ("account set", json!({"address": address, "sending": "allowed"}))
            }
            Self::PasswordNetworks { address, .. } => (
                "account set",
                json!({"address": address, "password_networks": ""}),
            ),
            Self::LoginName { address, name } => (
                "account login-name remove",
                json!({"address": address, "name": name}),
            ),
            Self::AliasDomain { domain, .. } => ("domain alias", json!({"domain": domain})),
            Self::Alias { address, .. } => ("alias delete", json!({"address": address})),
            Self::CatchAll { domain, .. } => ("domain catch-all", json!({"domain": domain, "none": true})),
            Self::Forwarding { address, .. } => ("forwarding off", json!({"address": address})),
            Self::Identity { address, identity } => (
                "account identity remove",
                json!({"address": address, "identity": identity}),
            ),
            Self::DeniedSender { sender } | Self::AllowedSender { sender } => {
                ("sender remove", json!({"sender": sender}))
            }
            Self::ArchiveCopy { .. } => ("archive copy", json!({})),
            Self::GlobalScript { name, .. } => ("sieve global delete", json!({"name": name})),
            Self::Script { address, name, .. } => ("sieve delete", json!({"address": address, "name": name})),
            Self::ActiveScript { address, .. } => ("sieve deactivate", json!({"address": address})),
            Self::Vacation { address, .. } => ("vacation off", json!({"address": address})),
            Self::Domain { .. } | Self::Password { .. } | Self::Recipients { .. } | Self::DkimKey { .. } => {
                return None;
            }
        };
        Some(Withdrawal {
            operation: operation.to_owned(),
            fields,
        })
    }

    /// Runs the operation that carries out this step, unless the server is in the wanted state already.
    pub(crate) fn make(&self, server: &Server) -> Result<(), Failure> {
        let (operation, fields) = match self {
            Self::Domain { domain }
                if server
                    .look_up("domain key list", json!({"domain": domain}))?
                    .is_some() =>
            {
                return Ok(());
            }
            Self::Domain { domain } => ("domain add", json!({"domain": domain, "no_keys": true})),
            Self::Account { address, name } => return make_account(server, address, name.as_deref()),
            Self::Password {
                address,
                password: Password::Hash(hash),
            } => ("account password", json!({"address": address, "hash": hash})),
            Self::Password {
                address,
                password: Password::Clear(password),
            } => (
                "account password",
                json!({"address": address, "password": password}),
            ),
            Self::Quota {
                address,
                bytes,
                messages,
            } => return make_quota(server, address, *bytes, *messages),
            Self::Suspension { address } if !shown(server, address, "suspended")?.is_null() => return Ok(()),
            Self::Suspension { address } => ("account suspend", json!({"address": address})),
            Self::SendingBan { address } => ("account set", json!({"address": address, "sending": "banned"})),
            Self::PasswordNetworks { address, networks } => (
                "account set",
                json!({"address": address, "password_networks": networks.join(",")}),
            ),
            Self::LoginName { address, name } => return make_login_name(server, address, name),
            Self::AliasDomain { domain, of } => ("domain alias", json!({"domain": domain, "of": of})),
            Self::Alias { address, targets } => {
                let exists = server
                    .look_up("alias show", json!({"address": address}))?
                    .is_some();
                let operation = if exists { "alias set" } else { "alias add" };
                (
                    operation,
                    json!({"address": address, "targets": targets, "discard": targets.is_empty()}),
                )
            }
            Self::CatchAll { domain, address } => {
                ("domain catch-all", json!({"domain": domain, "address": address}))
            }
            Self::Recipients { domain, addresses } => (
                "domain recipients",
                json!({"domain": domain, "recipients": addresses.join("\n")}),
            ),
            Self::Forwarding {
                address,
                to,
                keeps_copy,
            } => (
                "forwarding set",
                json!({"address": address, "to": to, "no_copy": !keeps_copy}),
            ),
            Self::Identity { address, identity } => {
                let known = server.ask("account identity list", json!({"address": address}))?;
                if strings(Some(&known))
                    .iter()
                    .any(|known| known.eq_ignore_ascii_case(identity))
                {
                    return Ok(());
                }
                (
                    "account identity add",
                    json!({"address": address, "identity": identity}),
                )
            }
            Self::DeniedSender { sender } => return make_sender_rule(server, "sender deny", sender),
            Self::AllowedSender { sender } => return make_sender_rule(server, "sender allow", sender),
            Self::ArchiveCopy { address } => ("archive copy", json!({"address": address})),
            Self::DkimKey {
                domain,
                selector,
                key,
            } => (
                "domain key import",
                json!({"domain": domain, "selector": selector, "key": key}),
            ),
            Self::GlobalScript { name, stage, script } => (
                "sieve global put",
                json!({"name": name, "stage": stage, "script": script}),
            ),
            Self::Script {
                address,
                name,
                script,
            } => (
                "sieve put",
                json!({"address": address, "name": name, "script": script}),
            ),
            Self::ActiveScript { address, name } => {
                ("sieve activate", json!({"address": address, "name": name}))
            }
            Self::Vacation { address, reply } => (
                "vacation set",
                json!({"address": address, "text": reply.text, "subject": reply.subject, "first_day": reply.first_day, "last_day": reply.last_day}),
            ),
        };
        server.ask(operation, fields).map(drop)
    }
}

/// A field of `account show`.
fn shown(server: &Server, address: &str, field: &str) -> Result<Value, Failure> {
    let account = server.ask("account show", json!({"address": address}))?;
    Ok(account.get(field).cloned().unwrap_or_default())
}

fn make_account(server: &Server, address: &str, name: Option<&str>) -> Result<(), Failure> {
    let Some(known) = server.look_up("account show", json!({"address": address}))? else {
        return server
            .ask(
                "account add",
                json!({"address": address, "name": name, "no_password": true}),
            )
            .map(drop);
    };

    // An account that refuses mail was suspended by the withdrawal of this step, so resume it.
    if known.get("incoming_mail").is_some_and(|mail| mail == "refused") {
        server.ask("account resume", json!({"address": address}))?;
    }
    if name.is_some() && known.get("name").and_then(Value::as_str) != name {
        server.ask("account name", json!({"address": address, "name": name}))?;
    }
    Ok(())
}

/// Adds a login name unless the account has it already, because the server refuses to add it twice.
fn make_login_name(server: &Server, address: &str, name: &str) -> Result<(), Failure> {
    let known = shown(server, address, "login_names")?;
    if strings(Some(&known)).contains(&name) {
        return Ok(());
    }
    server
        .ask(
            "account login-name add",
            json!({"address": address, "name": name}),
        )
        .map(drop)
}

fn make_quota(
    server: &Server,
    address: &str,
    bytes: Option<u64>,
    messages: Option<u64>,
) -> Result<(), Failure> {
    let account = server.ask("account show", json!({"address": address}))?;
    let limit = |field| account.get(field).and_then(Value::as_u64);
    if limit("limit_size") == bytes && limit("limit_messages") == messages {
        return Ok(());
    }

    let size = bytes.map_or_else(|| "none".to_owned(), |bytes| format!("{bytes}B"));
    let messages = messages.map_or_else(|| "none".to_owned(), |messages| messages.to_string());
    server
        .ask(
            "account limit",
            json!({"address": address, "size": size, "messages": messages}),
        )
        .map(drop)
}

/// Sets the rule for a sender. Any earlier rule is removed first, because the server refuses to set a rule that the sender has already.
fn make_sender_rule(server: &Server, operation: &str, sender: &str) -> Result<(), Failure> {
    server.look_up("sender remove", json!({"sender": sender}))?;
    server.ask(operation, json!({"sender": sender})).map(drop)
}
