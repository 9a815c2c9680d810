//! Asks the new server where mail goes, with `whatif`.

use serde_json::{Value, json};
use shell::RouteCode;

use super::{Fate, Fates, is_for_root};
use crate::{
    server::{Failure, Server},
    whatif::{Decisions, Recipient, Refusal},
};

/// The longest chain of forwardings that is followed.
const MAX_DEPTH: usize = 10;

#[derive(Clone, Copy)]
pub(super) enum Sender<'s> {
    Stranger,
    /// A user who has logged in, by the address of the account.
    Account(&'s str),
    /// A program of the machine that runs `sendmail` as root.
    Root,
}

pub(super) fn fates(server: &Server, address: &str, sender: Sender<'_>) -> Result<Fates, Failure> {
    let direct = what_if(server, address, sender)?;
    let mut fates = Fates::new();
    for fate in &direct {
        follow_forwarding(server, fate.clone(), &direct, 0, &mut fates)?;
    }
    Ok(fates)
}

/// Follows an account's forwarding, because `whatif` stops at the account. Forwarding makes no second copy for an account that gets the
/// message directly.
fn follow_forwarding(
    server: &Server,
    fate: Fate,
    direct: &Fates,
    depth: usize,
    fates: &mut Fates,
) -> Result<(), Failure> {
    let Fate::Account(account) = &fate else {
        fates.push(fate);
        return Ok(());
    };
    let forwarding = server.ask("forwarding show", json!({"address": account}))?;
    let target = forwarding
        .get("to")
        .and_then(Value::as_str)
        .filter(|_| depth < MAX_DEPTH);

    if let Some(target) = target.filter(|target| !direct.contains(&Fate::Account((*target).to_owned()))) {
        // A target on another server takes no mail from a stranger.
        let mut next = what_if(server, target, Sender::Stranger)?;
        if next.is_empty() {
            next = what_if(server, target, forwarder(server, account)?)?;
        }
        for fate in &next {
            follow_forwarding(server, fate.clone(), &next, depth + 1, fates)?;
        }
    }
    if target.is_none() || forwarding.get("keep").is_some_and(|keep| keep == true) {
        fates.push(fate);
    }
    Ok(())
}

/// The sender with which an account's forwarding is tested. The forwarding of an account goes on during a ban on sending, but `whatif`
/// would refuse the account as a sender.
fn forwarder<'a>(server: &Server, account: &'a str) -> Result<Sender<'a>, Failure> {
    let shown = server
        .look_up("account show", json!({"address": account}))?
        .unwrap_or_default();
    let is_banned = shown.get("sending").is_some_and(|sending| sending == "banned");
    Ok(if is_banned {
        Sender::Root
    } else {
        Sender::Account(account)
    })
}

fn what_if(server: &Server, address: &str, sender: Sender<'_>) -> Result<Fates, Failure> {
    let (account, user) = match sender {
        Sender::Stranger => (None, None),
        Sender::Account(account) => (Some(account), None),
        Sender::Root => (None, Some("root")),
    };
    let fields =
        json!({"from": account, "login": account, "user": user, "to": [address], "no_servers": true});
    let decisions = Decisions::read(server.ask("whatif", fields)?)?;
    if decisions.refusal.as_ref().is_some_and(Refusal::is_mailbox_full) {
        return Ok(vec![Fate::Postponed]);
    }
    Ok(decisions.recipients.into_iter().filter_map(fate).collect())
}

/// What becomes of the mail for one recipient, according to the answer of `whatif`. `None` if a route refuses the mail.
fn fate(recipient: Recipient) -> Option<Fate> {
    let to = recipient.address.to_lowercase();
    Some(match recipient.route {
        RouteCode::Reject => return None,
        RouteCode::Tenant { .. } if is_for_root(&to) => Fate::ReadersOfRoot,
        RouteCode::Discard => Fate::Discarded,
        RouteCode::Account { address } => Fate::Account(address.to_lowercase()),
        RouteCode::SmartHost { host, port } | RouteCode::Lmtp { host, port } => Fate::Sent {
            to,
            by: Some((host, port)),
        },
        RouteCode::Mx | RouteCode::LmtpSocket { .. } => Fate::Sent { to, by: None },
        _ => Fate::Other(format!("{to} ({})", recipient.route_text)),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fate_of(route: &str, code: Option<&Value>) -> Option<Fate> {
        let mut row = json!({"recipient": "Bob@example.net", "route": route});
        if let Some(code) = code {
            row["route_code"] = code.clone();
        }
        let answer = json!({"refused": null, "signed_by": [], "recipients": [row]});
        fate(Decisions::read(answer).unwrap().recipients.remove(0))
    }

    #[test]
    fn a_code_with_any_text_has_the_fate_of_the_released_text() {
        let sent = |by: Option<(&str, u16)>| {
            Some(Fate::Sent {
                to: "bob@example.net".to_owned(),
                by: by.map(|(host, port)| (host.to_owned(), port)),
            })
        };
        for (released, code, expected) in [
            ("refused", json!({"code": "reject"}), None),
            ("discarded", json!({"code": "discard"}), Some(Fate::Discarded)),
            (
                "account Ann@example.org",
                json!({"code": "account", "address": "Ann@example.org"}),
                Some(Fate::Account("ann@example.org".to_owned())),
            ),
            ("mail servers of the domain", json!({"code": "mx"}), sent(None)),
            (
                "smart host relay.example, port 587",
                json!({"code": "smart-host", "host": "relay.example", "port": 587}),
                sent(Some(("relay.example", 587))),
            ),
            (
                "LMTP server store.example, port 24",
                json!({"code": "lmtp", "host": "store.example", "port": 24}),
                sent(Some(("store.example", 24))),
            ),
            (
                "LMTP server at /run/lmtp",
                json!({"code": "lmtp-socket", "path": "/run/lmtp"}),
                sent(None),
            ),
        ] {
            assert_eq!(fate_of(released, None), expected, "{released}");
            for text in ["xyzzy", "refused", "discarded"] {
                assert_eq!(fate_of(text, Some(&code)), expected, "{code}");
            }
        }
    }

    #[test]
    fn other_routes_are_shown_by_their_text() {
        let expected = Some(Fate::Other("bob@example.net (xyzzy)".to_owned()));
        assert_eq!(fate_of("xyzzy", None), expected);
        for code in [
            json!({"code": "webhook"}),
            json!({"code": "of-a-later-version", "number": 1}),
        ] {
            assert_eq!(fate_of("xyzzy", Some(&code)), expected);
        }
    }
}
