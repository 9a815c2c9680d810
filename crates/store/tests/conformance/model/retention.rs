//! Archives and legal holds in the model.

use std::collections::BTreeSet;

use message::{
    envelope::{Notify, RecipientOptions},
    id::{AccountId, TenantId},
    time::Timestamp,
};
use store::{
    apply::Outcome,
    command::{Accept, ExpireArchived},
    key::{
        retention::{LEGAL_HOLDS, RETENTION_POLICIES},
        tenant::ONLY,
    },
    record::{
        retention::{ArchiveRoute, LegalHold, LegalHolds, RetentionPolicy},
        spool::{RecipientNumber, RecipientState, Route},
    },
};

use super::{Model, Recipient};

impl Model {
    pub(super) fn holds(&self, tenant: TenantId) -> Vec<LegalHold> {
        let LegalHolds(holds) = self.saved(&LEGAL_HOLDS.named(tenant, ONLY)).unwrap_or_default();
        holds
    }

    pub(super) fn is_held(&self, tenant: TenantId, accounts: &[AccountId]) -> bool {
        let mut holds = self.holds(tenant).into_iter();
        holds.any(|hold| hold.account.as_ref().is_none_or(|(id, _)| accounts.contains(id)))
    }

    /// Archives a message that has just entered the spool.
    pub(super) fn archive(&mut self, command: &Accept, at: Timestamp) {
        let spooled = &command.spooled;
        let (tenant, id) = (spooled.tenant, spooled.message);
        let (mut to, mut accounts) = (BTreeSet::new(), Vec::from_iter(spooled.arrival.login));
        for recipient in &spooled.recipients {
            if let Route::Local(account) = recipient.route {
                accounts.push(account);
                let known = self
                    .accounts
                    .get(&(tenant, account))
                    .filter(|it| it.retired.is_none());
                to.extend(known.map(|it| it.address.to_string()));
            }
            if !matches!(recipient.route, Route::Members { .. }) {
                to.extend([recipient.address.to_string(), recipient.original.clone()]);
            }
        }
        let policy: Option<RetentionPolicy> = self.saved(&RETENTION_POLICIES.named(tenant, ONLY));
        let Some(policy) = policy.filter(|_| !to.is_empty()) else {
            return;
        };
        if policy.is_archiving && !(command.is_sharing() && accounts.is_empty()) {
            let entry = (spooled.blob.id, accounts);
            self.archive.insert((tenant, id.to_string()), entry);
        }
        if let Some(address) = policy.copy_to.as_ref().filter(|_| !command.is_sharing()) {
            let (from, to) = (&spooled.reverse_path, Vec::from_iter(to).join(">,\r\n <"));
            let copy = Recipient {
                route: Route::Archive(Box::new(ArchiveRoute {
                    domain: address.domain().name().unwrap().clone(),
                    fields: format!(
                        "X-Archive-Id: {id}\r\nX-Envelope-From: {from}\r\nX-Envelope-To: <{to}>\r\n"
                    ),
                })),
                options: RecipientOptions {
                    notify: Some(Notify::Never),
                    original: None,
                },
                state: RecipientState::Due(at),
                attempts: 0,
            };
            let recipients = &mut self.spool.get_mut(&id).unwrap().recipients;
            recipients.insert(RecipientNumber::new(recipients.len() as u16), copy);
        }
    }

    pub(super) fn expire_archived(&mut self, command: &ExpireArchived) -> Outcome {
        for id in &command.messages {
            let place = (command.tenant, id.clone());
            let entry = self.archive.get(&place);
            if entry.is_some_and(|(_, accounts)| !self.is_held(command.tenant, accounts)) {
                self.archive.remove(&place);
            }
        }
        Outcome::Done
    }
}
