//! Parts of a plan that are the same for each MTA.

use toml_edit::Value;

use crate::{plan::Plan, step::Step};

/// The message size limit if the old MTA has none, or a higher one. The next constant is the lowest limit for messages that IMAP clients
/// store.
const UNLIMITED_BYTES: u64 = 1 << 30;
const USUAL_IMAP_BYTES: u64 = 64 << 20;

/// The local part of the account as which the trusted networks send.
const RELAY_ACCOUNT: &str = "trusted-networks";

/// Plans the limit on the size of messages. A limit of 0 means no limit.
pub(crate) fn plan_message_size(plan: &mut Plan, name: &str, limit: Option<u64>) {
    let bytes = limit
        .filter(|bytes| *bytes > 0)
        .unwrap_or(UNLIMITED_BYTES)
        .min(UNLIMITED_BYTES);
    let of_imap = (bytes + (1 << 20)).max(USUAL_IMAP_BYTES);

    let item = plan.kept(name, format!("{bytes} bytes"));
    plan.set(item, &["smtp", "max_message_size"], format!("{bytes}B"));
    plan.set(item, &["imap", "max_message_size"], format!("{of_imap}B"));
}

/// Lets users send from any address. The rehearsal withdraws this if the old site refuses a user another's address.
pub(crate) fn plan_unchecked_senders(plan: &mut Plan) {
    let detail = "as before, users may send from any address; those that are not their own are logged, until smtp.check_senders is true";
    let item = plan.kept("sender_login:check", detail);
    plan.set(item, &["smtp", "check_senders"], false);
}

pub(crate) fn plan_local_senders(plan: &mut Plan) {
    let detail = "programs of this machine may send from any address of the site, until smtp.check_local_senders is true";
    let item = plan.kept("sendmail:senders", detail);
    plan.set(item, &["smtp", "check_local_senders"], false);
}

/// Lets networks send without a login, as a new account in this domain.
pub(crate) fn plan_trusted_networks(plan: &mut Plan, name: &str, networks: Vec<String>, domain: &str) {
    let address = format!("{RELAY_ACCOUNT}@{domain}");
    let detail = format!(
        "{} send without a login, from any address, with the limits of the new account {address}",
        networks.join(", ")
    );
    let item = plan.kept(name, detail);

    plan.step(
        item,
        Step::Domain {
            domain: domain.to_owned(),
        },
    );
    plan.step(
        item,
        Step::Account {
            address: address.clone(),
            name: Some("Trusted networks".to_owned()),
        },
    );
    plan.set(
        item,
        &["relays", "mynetworks", "networks"],
        Value::from_iter(networks),
    );
    plan.set(item, &["relays", "mynetworks", "account"], address);
    plan.set(item, &["relays", "mynetworks", "any_sender"], true);
}
