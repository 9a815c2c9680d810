//! An attendee who was invited at a masked address answers from it.

use calendar::{
    Component, Property,
    itip::{self, COMMENT_PARAMETER, ItipMessage, Method, Participation},
};
use directory::masks::{self, conversations::mask_of_meeting};
use message::{AccountId, EmailAddress};
use search::masking::Masking;
use store::{record::organisation::SelfService, view::View};

use super::{MailDraft, Scheduling, attendees, mail::Routed};
use crate::{
    error::{GroupwareError, Result},
    user::User,
};

/// The properties of an event that a reply or a proposal from a masked address keeps. RFC 5546 §3.2.3
const REPLY_PROPERTIES: [&str; 14] = [
    "ATTENDEE",
    "COMMENT",
    "DTEND",
    "DTSTAMP",
    "DTSTART",
    "DUE",
    "DURATION",
    "ORGANIZER",
    "RECURRENCE-ID",
    "RRULE",
    "SEQUENCE",
    "UID",
    "X-MS-OLK-ORIGINALEND",
    "X-MS-OLK-ORIGINALSTART",
];
/// The parameters of ATTENDEE that make up an answer.
const ANSWER_PARAMETERS: [&str; 3] = ["PARTSTAT", "DELEGATED-TO", COMMENT_PARAMETER];

impl Scheduling<'_> {
    /// The owner's masked (disposable) address among the attendees of an event, if there is one. May block.
    pub(super) fn invited_mask(&self, event: &Component) -> Option<String> {
        attendees(event).filter_map(Property::address).find(|address| {
            EmailAddress::parse_utf8(address).is_ok_and(|it| self.user.is_mask_of(self.owner, &it))
        })
    }

    /// Moves the owner's answer to the masked address, if the invitation was sent to one. Calendar programs know only the real address:
    /// they add it, or pick it among the sender's guesses. Returns the old version after the same change. Blocks.
    pub(super) fn keep_mask(
        &self,
        view: &View,
        old: Option<&Component>,
        new: Option<&mut Component>,
    ) -> Result<Option<Component>> {
        let Some(event) = old.or(new.as_deref()) else {
            return Ok(None);
        };
        let mask = match (old, event.uid()) {
            (Some(old), _) => self.invited_mask(old),
            // There is no earlier version, so the client has made the event from the invitation mail.
            (None, Some(uid)) => {
                mask_of_meeting(view, self.user.tenant, self.owner, &uid)?.map(|it| it.lookup_key())
            }
            (None, None) => None,
        };
        let Some(mask) = mask else {
            return Ok(None);
        };

        if self.organizes(event) {
            // The sender has guessed the owner's real address and named it as the organizer. The owner would now invite the sender, and
            // so confirm the guess.
            let is_guess = old.is_none() && itip::organizer(event).and_then(Property::address) != Some(mask);
            if is_guess {
                return Err(GroupwareError::Forbidden(
                    "this meeting came to a masked address, and names your real address as its organizer",
                ));
            }
            return Ok(None);
        }

        let mut old = old.cloned();
        for version in old.iter_mut().chain(new) {
            version
                .entries_mut()
                .for_each(|entry| self.move_answer(entry, &mask));
        }
        Ok(old)
    }

    /// Replaces the owner's other addresses among the attendees of an instance with the mask, which gets their answer.
    fn move_answer(&self, entry: &mut Component, mask: &str) {
        let is_other_own = |line: &mut Property| {
            line.name() == "ATTENDEE" && line.address().is_some_and(|it| it != mask && self.owns(&it))
        };
        let others = Vec::from_iter(entry.properties.extract_if(.., is_other_own));
        if others.is_empty() {
            return;
        }

        let is_mask = |line: &Property| line.address().as_deref() == Some(mask);
        if !entry.all("ATTENDEE").any(is_mask) {
            entry.push(Property::new("ATTENDEE", format!("mailto:{mask}")));
        }

        // The sender may have set a status on ATTENDEE lines with guessed addresses. A client answers as the main address, and only
        // that status is taken.
        let main = self.directory.address(self.owner).map(EmailAddress::lookup_key);
        let answered = others
            .iter()
            .filter(|line| Participation::of(line) != Participation::NeedsAction);
        let answer = answered.max_by_key(|line| line.address() == main);
        if let Some((answer, line)) = answer.zip(entry.all_mut("ATTENDEE").find(|line| is_mask(line))) {
            line.remove_param("RSVP");
            line.set_param("PARTSTAT", Participation::of(answer).name());
        }
    }

    /// The From address of a scheduling message, if it is a masked (disposable) address.
    pub(super) fn mask_of(&self, message: &ItipMessage) -> Option<EmailAddress> {
        let from = EmailAddress::parse_utf8(&message.from).ok()?;
        self.directory.tenant_of_mask(&from).map(|_| from)
    }

    /// Mail that has neither the name nor an address of the owner or a delegate. Blocks.
    pub(super) fn masked_draft(
        &self,
        view: &View,
        message: &ItipMessage,
        mask: &EmailAddress,
        recipients: Vec<Routed>,
    ) -> Result<MailDraft> {
        if !self.sends_as_owner || masks::owner(view, self.user.tenant, mask)? != Some(self.owner) {
            return Err(GroupwareError::Forbidden(
                "the masked address is another account's",
            ));
        }

        let method = Method::of(&message.calendar);
        let is_turned_off = !self.directory.allows(self.user.tenant, SelfService::Masks);
        if method == Method::Request && is_turned_off {
            return Err(GroupwareError::Forbidden(
                "the organisation has turned off masked addresses",
            ));
        }

        let store = &self.user.groupware.node.store;
        let masking = self
            .directory
            .masking_in(store, mask, &[self.owner, self.user.account])?;
        let is_reply = method.is_answer();

        let mut message = message.clone();
        for entry in message.calendar.entries_mut() {
            remove_name(entry, &message.from, &masking);
            if is_reply {
                reduce_reply(entry, &masking);
            }
            // If sending from masked addresses is turned off, remove the texts. Otherwise the user could make up a meeting, and so send
            // any text to its organizer.
            if is_turned_off {
                remove_texts(entry);
            }
        }

        let mut draft = MailDraft::new(&message, None, None, recipients, self.now)?;
        if !is_reply {
            draft.text = masking.message(&draft.text).map_err(GroupwareError::Forbidden)?;
        }
        draft.masking = Some(masking);
        Ok(draft)
    }
}

/// Keeps only the parameters of the answer in the ATTENDEE line of the masked address. Programs put the owner's name and real address
/// into other parameters.
fn remove_name(entry: &mut Component, mask: &str, masking: &Masking) {
    for line in &mut entry.properties {
        if matches!(line.name(), "ATTENDEE" | "ORGANIZER") && line.address().as_deref() == Some(mask) {
            let mut bare = Property::new(line.name(), line.value());
            for name in ANSWER_PARAMETERS {
                if let Some(value) = line.param(name) {
                    bare.set_param(name, masking.text(value));
                }
            }
            *line = bare;
        }
    }
}

/// Leaves out the organizer's texts, and masks the user's own comment. The texts may have guesses of the real address: returned
/// unchanged, the reply would contain the real address, and masked, they would show which guess is right.
fn reduce_reply(entry: &mut Component, masking: &Masking) {
    let is_plain_title = |line: &Property| line.name() == "SUMMARY" && !line.value().contains('@');
    entry
        .properties
        .retain(|line| REPLY_PROPERTIES.contains(&line.name()) || is_plain_title(line));
    entry.components.clear();

    if let Some(organizer) = entry.get_mut("ORGANIZER") {
        *organizer = Property::new("ORGANIZER", organizer.value());
    }
    if let Some(comment) = entry.text("COMMENT") {
        entry.set_text("COMMENT", masking.text(&comment));
    }
}

fn remove_texts(entry: &mut Component) {
    for name in ["SUMMARY", "DESCRIPTION", "LOCATION", "COMMENT"] {
        entry.remove(name);
    }
    entry
        .all_mut("ATTENDEE")
        .for_each(|line| line.remove_param(COMMENT_PARAMETER));
}

impl User {
    /// Whether an address is a masked (disposable) address of an account. Blocks, but only for an address with the form of a mask.
    ///
    /// If the store cannot be read, the answer is yes, because the account would otherwise join the event under its real address.
    /// The owner is checked again before any mail is sent.
    pub fn is_mask_of(&self, account: AccountId, address: &EmailAddress) -> bool {
        if self.groupware.directory.snapshot().tenant_of_mask(address) != Some(self.tenant) {
            return false;
        }
        match masks::owner(&self.groupware.node.store.snapshot(), self.tenant, address) {
            Ok(owner) => owner == Some(account),
            Err(_) => true,
        }
    }
}
