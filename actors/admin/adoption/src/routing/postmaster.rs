//! Keeps the mail for a postmaster, and the server's alerts, away from people who were not named for them.
//!
//! The new server refuses no mail for a postmaster (RFC 5321 §4.5.1). If the address leads nowhere, that mail goes to the postmaster of
//! another domain or to the oldest account, and so do the alerts. On a host for customers, either is a customer. So whatever the old
//! site gave to nobody goes to the readers of root's mail, which waits in the queue while there are none.

use std::collections::BTreeSet;

use super::{
    Fate, Fates, OldRouting,
    aliases::PlannedAliases,
    domain_of, in_words, is_name_of_machine,
    learn::remove_steps,
    new::{Sender, fates},
};
use crate::{
    plan::{Plan, some_of},
    server::Server,
    step::Step,
};

/// The postmaster's address without a domain, as local programs write it. It is also the name of the plan's item about that mail.
pub(super) const POSTMASTER: &str = "postmaster";
/// The name of both the plan's item and the receiver in the section `notify` that send the server's alerts to the readers of root's mail.
pub(crate) const ALERTS_ITEM: &str = "alerts";
pub(crate) const ALERT_RECEIVER: &str = "root";

/// What the old site does with the mail for its postmasters.
#[derive(Default)]
pub(super) struct Postmasters {
    /// The addresses in local domains whose mail reaches nobody.
    pub(super) unread: BTreeSet<String>,
    /// Whether some postmaster may be a customer: that mail does not go only to readers of root's mail, nor to the named postmaster of the
    /// machine's own domain.
    has_customer: bool,
    /// Those who are named as the postmaster of the domain of the machine.
    of_site: BTreeSet<String>,
    /// What becomes of the mail that root sends to [`POSTMASTER`]. `None` if the old site could not tell.
    of_programs: Option<Fates>,
}

pub(super) fn postmaster_of(domain: &str) -> String {
    format!("{POSTMASTER}@{domain}")
}

impl OldRouting {
    /// Classifies the postmaster address of each local domain by who gets its mail on the old site.
    pub(super) fn sort_postmasters(
        &self,
        tables: &PlannedAliases,
        of_programs: Option<Fates>,
    ) -> Postmasters {
        let mut postmasters = Postmasters {
            of_programs,
            ..Postmasters::default()
        };
        let reachable = self.reachable();
        let of_root = self
            .of_root
            .as_ref()
            .filter(|_| !self.has_root_by_catch_all(tables));
        let root_readers = of_root.map(|(_, fates)| readers(fates)).unwrap_or_default();

        for domain in tables.domains() {
            let address = postmaster_of(domain);
            let old = reachable
                .get(address.as_str())
                .map_or(&[][..], |fates| fates.as_slice());
            let planned = tables.receivers(&address).unwrap_or_default();
            // A refusal, a program or a mailbox without an account leaves nobody who could read the mail here.
            let is_unread = readers(old).is_empty() && !old.contains(&Fate::Discarded);
            let is_answered = self.of_strangers.contains_key(&address);
            if is_unread && (planned.is_empty() || is_answered && !tables.has(&address)) {
                postmasters.unread.insert(address);
                continue;
            }

            let people = if is_unread { planned } else { readers(old) };
            let of_unknown = self.of_strangers.get(&format!("no-such-address@{domain}"));
            let is_by_catch_all = !tables.has(&address) && of_unknown.is_some_and(|fates| fates == old);
            let is_of_machine = format!(".{}", self.host()).ends_with(&format!(".{domain}"));
            if is_of_machine && !is_by_catch_all {
                postmasters.of_site.extend(people);
            } else if people.is_empty() || !people.is_subset(&root_readers) {
                postmasters.has_customer = true;
            }
        }
        postmasters
    }

    pub(super) fn plan_postmasters(&self, plan: &mut Plan, aliases: &mut PlannedAliases) {
        let root = &self.root_of_host;
        let mut unread = self.postmasters.unread.clone();
        // Leave out an address that has got an alias since the test, and an address in an alias domain, which follows its main domain.
        unread.retain(|address| {
            let is_named =
                aliases.has(address) && aliases.receivers(address).is_some_and(|all| !all.is_empty());
            !is_named && !aliases.is_in_alias_domain(address)
        });

        // The server takes mail for the postmaster at its host name even if that is no domain, and only a domain can have an alias.
        let of_host = postmaster_of(self.host());
        let needs_domain =
            self.postmasters.has_customer && !aliases.is_local(&of_host) && self.may_host_be_local();
        if needs_domain && !aliases.has(&of_host) {
            unread.insert(of_host);
        }

        if !unread.is_empty() {
            let mut detail = format!(
                "{} gave the mail for {} to nobody; a server must take it, so it now goes to whoever gets root's mail, by an alias to {root}",
                self.mta,
                some_of(unread.iter().cloned())
            );
            if needs_domain {
                detail = format!("{detail}. For that, {} becomes a local domain", self.host());
            }
            let item = plan.changed(POSTMASTER, detail);
            for address in unread {
                remove_steps(plan, aliases, &address, false);
                let domain = domain_of(&address).to_owned();
                let targets = vec![root.clone()];
                plan.step(item, Step::Domain { domain });
                plan.step(item, Step::Alias { address, targets });
            }
        }

        if self.postmasters.has_customer {
            let item = plan.changed(
                ALERTS_ITEM,
                "a postmaster of this site may be a customer, so the server's alerts go to whoever gets root's mail; see the section notify",
            );
            plan.set(item, &["alerts", "postmaster"], false);
            plan.set(item, &["notify", ALERT_RECEIVER, "kind"], "email");
            plan.set(item, &["notify", ALERT_RECEIVER, "to"], root.as_str());
        }
    }

    /// Whether the host name may become a local domain. A local domain would swallow the mail for a host name that has mail servers of
    /// its own.
    fn may_host_be_local(&self) -> bool {
        let mut of_root = self.of_root.iter().flat_map(|(_, fates)| fates);
        let leaves_by_mx =
            of_root.any(|fate| matches!(fate, Fate::Sent { to, by: None } if *to == self.root_of_host));
        is_name_of_machine(self.host()) && !leaves_by_mx
    }

    /// Whether the new server's routing `now` gives mail only to the readers of root's mail. `of_root` is the routing of root's mail.
    pub(super) fn leads_to_root(&self, now: &[Fate], of_root: &[Fate]) -> bool {
        // `whatif` ends at root's address if the queue is to look up its readers.
        let is_left_to_queue = now == [Fate::ReadersOfRoot];
        is_left_to_queue || !now.is_empty() && now == of_root
    }

    /// Asks where the mail goes that a program sends to [`POSTMASTER`].
    pub(super) fn compare_postmaster(
        &self,
        server: &Server,
        of_root: &[Fate],
        plan: &mut Plan,
    ) -> anyhow::Result<()> {
        const ITEM: &str = "sendmail:postmaster";
        let Some(old) = &self.postmasters.of_programs else {
            return Ok(());
        };
        let now = fates(server, &postmaster_of("localhost"), Sender::Root)?;
        let was_unread = readers(old)
            .iter()
            .all(|reader| *reader == postmaster_of(self.host()));
        if readers(old) == readers(&now) || was_unread && self.leads_to_root(&now, of_root) {
            return Ok(());
        }

        let detail = format!(
            "mail that programs send to postmaster: {} {}; Angarium {}",
            self.mta,
            in_words(old),
            in_words(&now)
        );
        let entitled = &(&readers(old) | &readers(of_root)) | &self.postmasters.of_site;
        if now
            .iter()
            .any(|fate| matches!(fate, Fate::Account(reader) if !entitled.contains(reader)))
        {
            plan.impossible(
                ITEM,
                format!(
                    "{detail}, who has not got it so far; see the alias postmaster in auth.default_domain"
                ),
            );
        } else {
            plan.changed(ITEM, detail);
        }
        Ok(())
    }
}

fn readers(fates: &[Fate]) -> BTreeSet<String> {
    fates
        .iter()
        .filter_map(Fate::receiver)
        .map(str::to_owned)
        .collect()
}
