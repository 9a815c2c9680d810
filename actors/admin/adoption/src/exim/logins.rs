//! Who may log in to send, where Exim checks passwords by itself. Its rules can bar users whom Dovecot admits.
//!
//! No password is known here. So the comparison in an authenticator's condition is replaced by the question whether Exim has
//! anything to compare the password with, and Exim expands the rest as it would at a login.

use anyhow::{Context as _, bail};

use super::{Exim, expansion::Variables, options::Options};
use crate::{
    dovecot::User,
    mta::OUTSIDER,
    plan::{Plan, Verdict, some_of},
};

const ITEM: &str = "exim:logins";

/// What a lookup gives in place of the hash of a user who may not log in.
const NO_HASHES: [&str; 2] = ["", "*"];

impl Exim {
    pub(super) fn plan_own_logins(&self, plan: &mut Plan, users: &mut [User]) {
        let asks_only_dovecot =
            |options: &Options| options.get("driver") == "dovecot" && !options.has("server_condition");
        let checks_itself = |options: &&Options| {
            ["server_condition", "server_secret", "server_password"]
                .iter()
                .any(|check| options.has(check))
        };
        let authenticators = Vec::from_iter(self.authenticators.values().filter(checks_itself));
        let mut senders = Vec::from_iter(users.iter_mut().filter(|user| user.can_send()));
        if authenticators.is_empty()
            || senders.is_empty()
            || self.authenticators.values().any(asks_only_dovecot)
        {
            return;
        }

        let admitted = match self.admitted(&authenticators, &senders) {
            Ok(admitted) => admitted,
            Err(error) => {
                let people = some_of(senders.iter().map(|user| user.address.clone()));
                let detail = format!(
                    "Exim's own rules for logins were not asked ({error:#}), so {people} can now send with their passwords for IMAP, also those whom Exim refused; use account set --sending banned for them"
                );
                plan.impossible(ITEM, detail);
                return;
            }
        };

        let mut barred = Vec::new();
        for (user, is_admitted) in senders.iter_mut().zip(admitted) {
            if !is_admitted {
                user.ban_from_sending(plan);
                barred.push(user.address.clone());
            }
        }
        let item = plan.changed(
            ITEM,
            "Exim checked passwords by itself; users now send with their passwords for IMAP",
        );
        if !barred.is_empty() {
            let detail = format!(
                "it refused the logins of {}, who may still not send",
                some_of(barred)
            );
            plan.amend(item, Verdict::Changed, &detail);
        }
    }

    /// For each user, whether any of the authenticators has a password for any of the user's names.
    fn admitted(&self, authenticators: &[&Options], users: &[&mut User]) -> anyhow::Result<Vec<bool>> {
        let mut owners = Vec::new();
        let mut questions = Vec::new();
        for authenticator in authenticators {
            for (index, user) in users.iter().enumerate() {
                for name in user.names() {
                    for no_hash in NO_HASHES {
                        let question = question(authenticator, name, no_hash);
                        questions.push(question.context("they need the password")?);
                    }
                    owners.push(index);
                }
            }
        }

        let answers = self.expand(&questions, OUTSIDER)?;
        let mut admitted = vec![false; users.len()];
        for (index, answers) in owners.into_iter().zip(answers.chunks(NO_HASHES.len())) {
            let mut has_hash = true;
            for answer in answers {
                match answer {
                    Ok(value) => has_hash &= matches!(value.to_lowercase().trim(), "1" | "yes" | "true"),
                    Err(reason) => bail!("{reason}"),
                }
            }
            if let Some(is_admitted) = admitted.get_mut(index) {
                *is_admitted |= has_hash;
            }
        }

        if !admitted.contains(&true) {
            bail!("without a password they admit nobody");
        }
        Ok(admitted)
    }
}

/// The condition of an authenticator for this name, which is true if the stored password differs from `no_hash`. `None` if the
/// condition uses the password for more than a comparison.
fn question(authenticator: &Options, name: &str, no_hash: &str) -> Option<String> {
    if authenticator.get("driver") != "plaintext" {
        return None;
    }
    let (of_name, of_password) = match authenticator.get("public_name").to_uppercase().as_str() {
        "PLAIN" => ("auth2", "auth3"),
        "LOGIN" => ("auth1", "auth2"),
        _ => return None,
    };

    // A condition may first refuse an empty password.
    let password = format!("{{${of_password}}}");
    let condition = authenticator
        .get("server_condition")
        .replace(&format!("!eq{password}{{}}"), "!eq{x}{}");
    let (before, after) = condition.split_once(&password)?;
    let before = before.trim_end();
    let before = before.strip_suffix("crypteq").or(before.strip_suffix("eq"))?;
    if before.contains(of_password) || after.contains(of_password) {
        return None;
    }

    let variables = Variables::default().with(of_name, name);
    Some(variables.write_into(&format!("{before}!eq{{{no_hash}}}{after}")))
}
