//! Announces what the new server does in its own way, although no setting or table of the old site is the cause.
//!
//! Each line is added only if the plan has what it is about, such as an automatic reply or a port for POP3.

use std::collections::BTreeSet;

use crate::{
    dovecot::Dovecot,
    plan::{Plan, some_of},
    routing::domain_of,
    step::Step,
};

/// Adds the lines about the new server's own behaviour. The plan must have all its steps and listeners.
pub(crate) fn plan_side_effects(plan: &mut Plan, dovecot: &Dovecot) {
    plan_replies(plan);
    plan_return_paths(plan);
    plan_full_mailboxes(plan);

    let has_pop3 = plan
        .listeners
        .iter()
        .any(|(_, listener)| listener.protocol == "pop3");
    if plan
        .listeners
        .iter()
        .any(|(_, listener)| listener.protocol == "smtp")
    {
        let of_pop3 = if has_pop3 {
            ", which users of POP3 do not see"
        } else {
            ""
        };
        plan.changed(
            "inbound:junk",
            format!("strangers' mail that fails the checks of its sender, or looks like spam, now goes to the folder Junk{of_pop3}; see the section inbound"),
        );
    }
    if has_pop3 && !dovecot.locks_pop3_sessions() {
        plan.changed(
            "pop3:sessions",
            "a mailbox has one POP3 session at a time, so a second device is refused while the first is connected",
        );
    }
}

fn plan_replies(plan: &mut Plan) {
    // A script that the plan only stores answers nobody, unless a running script of its account includes it.
    let mut with_running_script = BTreeSet::new();
    let mut has_global_script = false;
    for (_, step) in &plan.steps {
        match step {
            Step::ActiveScript { address, .. } => {
                with_running_script.insert(address);
            }
            Step::GlobalScript { .. } => has_global_script = true,
            _ => {}
        }
    }

    let mut accounts = Vec::new();
    for (_, step) in &plan.steps {
        match step {
            Step::Script { address, .. } if !has_global_script && !with_running_script.contains(address) => {}
            Step::Vacation { address, .. } => accounts.push(address.clone()),
            Step::Script { address, script, .. } if has_command(script, "vacation") => {
                accounts.push(address.clone())
            }
            _ => {}
        }
    }

    if !accounts.is_empty() {
        let detail = format!(
            "the automatic replies of {} also answer mail that came by an alias or with a tag, and come from that address unless they name a sender. A stranger whom neither SPF nor DKIM proves gets none",
            some_of(accounts)
        );
        plan.changed("replies", detail);
    }
}

fn plan_return_paths(plan: &mut Plan) {
    // The item `exim:srs` already says what changes for a site that has rewritten return paths itself.
    if plan.items.iter().any(|item| item.name == "exim:srs") {
        return;
    }

    let mut domains = BTreeSet::new();
    for (_, step) in &plan.steps {
        if let Step::Domain { domain } = step {
            domains.insert(domain.as_str());
        }
    }
    // An address of root does not count as outside: the aliases that adoption adds lead to root at the host name, which need not be a
    // local domain.
    let is_outside =
        |address: &String| !domains.contains(domain_of(address)) && !address.starts_with("root@");

    let mut forwarding = Vec::new();
    for (_, step) in &plan.steps {
        match step {
            Step::Alias { address, targets } if targets.iter().any(is_outside) => {
                forwarding.push(address.clone())
            }
            Step::Forwarding { address, to, .. } if is_outside(to) => forwarding.push(address.clone()),
            Step::CatchAll { domain, address } if is_outside(address) => {
                forwarding.push(format!("@{domain}"))
            }
            Step::Script { address, script, .. } if has_command(script, "redirect") => {
                forwarding.push(address.clone())
            }
            _ => {}
        }
    }

    if !forwarding.is_empty() {
        let detail = format!(
            "mail for {} that is forwarded to other servers gets a return path of this site (SRS), so that it passes SPF there",
            some_of(forwarding)
        );
        plan.changed("forwarding:srs", detail);
    }
}

fn plan_full_mailboxes(plan: &mut Plan) {
    let has_limit = plan.steps.iter().any(|(_, step)| {
        matches!(step, Step::Quota { bytes, messages, .. } if bytes.is_some() || messages.is_some())
    });
    if has_limit {
        plan.changed(
            "quota:full",
            "mail for a full mailbox gets the reply 452, so its sender's server tries again for days before it reports a failure",
        );
    }
}

/// Whether a Sieve script has this word outside its comment lines. The word may also stand in a text, which only costs a needless line.
fn has_command(script: &str, command: &str) -> bool {
    let lines = script.lines().filter(|line| !line.trim_start().starts_with('#'));
    let mut words = lines.flat_map(|line| line.split([' ', '\t', '{', '}', ';']));
    words.any(|word| word.eq_ignore_ascii_case(command))
}
