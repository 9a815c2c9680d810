//! Actions that send mail, and the rules that prevent loops and replies to forged senders. RFC 5228 §4.2, RFC 5230, RFC 5429,
//! RFC 5436, RFC 3834
//!
//! A rejection to a forged sender would be backscatter. RFC 5429 allows discarding such a message, but a real sender
//! without SPF and DKIM would believe that it has arrived, so it goes to Junk.

use std::{collections::BTreeSet, mem, time::Duration};

use message::{EmailAddress, LocalPart, mailbox::SpecialUse};
use search::masking::Masking;

use super::{Run, at_most};
use crate::{
    Checked, MAX_REDIRECTS, Outgoing, OutgoingContent, Remembered, compose,
    delivery::{redirect_name, sent_note},
    header::{Header, REDIRECTED_FROM},
    parser::Arguments,
    values::{Mailto, address, is_among},
};

/// The most times that a message may be redirected by scripts, one after the other.
const MAX_REDIRECT_HOPS: usize = 5;
/// The most recipients of the notifications of one delivery.
const MAX_NOTIFICATIONS: usize = 4;
const DAY_SECONDS: u64 = 86_400;
/// Days in which a sender gets one vacation reply, by default and at most.
const VACATION_DAYS: u64 = 7;
const MAX_VACATION_DAYS: u64 = 365;

const RECIPIENT_FIELDS: [&str; 6] = ["To", "Cc", "Bcc", "Resent-To", "Resent-Cc", "Resent-Bcc"];
const LIST_FIELDS: [&str; 7] = [
    "List-Id",
    "List-Help",
    "List-Subscribe",
    "List-Unsubscribe",
    "List-Post",
    "List-Owner",
    "List-Archive",
];
/// Local parts that show a sender to be a program, which gets no automatic reply.
const PROGRAMS: &[&str] = &[
    "mailer-daemon",
    "listserv",
    "majordomo",
    "noreply",
    "no-reply",
    "donotreply",
    "do-not-reply",
];

/// The mail that scripts have asked for.
#[derive(Default)]
pub(super) struct Requests {
    redirects: Vec<Outgoing>,
    /// The reason, and whether the command was `ereject`.
    rejection: Option<(String, bool)>,
    vacation: Option<Vacation>,
    notifications: Vec<Outgoing>,
    /// For mail to a masked address: the values of `set` commands that contain an address, before the expansion of variables.
    set_values: BTreeSet<String>,
}

impl Requests {
    pub(super) const fn disposes_of_message(&self) -> bool {
        self.rejection.is_some() || !self.redirects.is_empty()
    }
}

struct Vacation {
    arguments: Arguments,
    /// The arguments before the expansion of variables.
    written: Arguments,
    handle: String,
    entity: String,
}

impl<'r> Run<'r> {
    pub(super) fn request_redirect(&mut self, arguments: &Arguments) -> Checked {
        let (to, is_edited) = (address(arguments.text("address"))?, self.edits > 0);
        if self.requests.redirects.iter().any(|other| other.to == to) {
            return Ok(());
        }
        let authors =
            |header: &Header<'_>| Vec::from_iter(header.named("From").map(|field| field.raw.to_vec()));
        if is_edited
            && authors(&self.header) != authors(&Header::of(self.delivery))
            && !self
                .header
                .authors()
                .is_some_and(|authors| authors.iter().all(|it| self.account.owns(it)))
        {
            return Err("From was changed to an address that this account may not send from".into());
        }
        let mark = format!("{REDIRECTED_FROM}: {}\r\n", self.delivery.owner);
        let header = [mark.into_bytes(), self.header.octets()].concat();
        self.requests.redirects.push(Outgoing {
            to,
            content: OutgoingContent::Redirect { header, is_edited },
        });
        at_most(self.requests.redirects.len(), MAX_REDIRECTS, "redirects")
    }

    /// Remembers a `set` value in which the script's author has written an address, such as a deputy's. A reply from a masked address
    /// hides the account's addresses, but keeps such an address.
    pub(super) fn note_set_value(&mut self, written: &str) {
        if written.contains('@') && self.account.masking().is_some() {
            self.requests.set_values.insert(written.to_owned());
        }
    }

    pub(super) fn request_rejection(
        &mut self,
        arguments: &Arguments,
        written: &Arguments,
        is_dsn: bool,
    ) -> Checked {
        let reason = self.masked(arguments.text("reason"), written.text("reason"));
        let earlier = self.requests.rejection.replace((reason, is_dsn));
        earlier.map_or(Ok(()), |_| Err("the message is rejected twice".into()))
    }

    /// Fails if a rejection is combined with an action that it excludes. RFC 5429 §2.4
    pub(super) fn check_rejection(&self) -> Checked {
        let is_accepted =
            self.has_vacation || !self.plan.stored.is_empty() || !self.requests.redirects.is_empty();
        match is_accepted && self.requests.rejection.is_some() {
            true => Err("reject cannot be combined with keep, fileinto, redirect or vacation".into()),
            false => Ok(()),
        }
    }

    /// Records a `vacation` action. If several scripts in a row ask for a reply, that of the first is sent.
    pub(super) fn request_vacation(&mut self, arguments: &Arguments, written: &Arguments) -> Checked {
        if mem::replace(&mut self.has_vacation, true) {
            return Err("vacation is used twice".into());
        }
        let (kind, entity) = match arguments.has("mime") {
            true => ("mime", compose::given_entity(arguments.text("reason"))?),
            false => ("text", compose::text_entity("plain", arguments.text("reason"))),
        };
        // Compute the handle from the arguments before the expansion of variables, or each subject could get a reply of its own.
        // RFC 5230 §4.2
        let own = compose::digest(&[
            kind,
            written.text("subject"),
            written.text("from"),
            written.text("reason"),
        ]);
        let handle = arguments.get("handle").map_or(own, str::to_owned);
        self.requests.vacation.get_or_insert(Vacation {
            arguments: arguments.clone(),
            written: written.clone(),
            handle,
            entity,
        });
        Ok(())
    }

    pub(super) fn request_notification(&mut self, arguments: &Arguments, written: &Arguments) -> Checked {
        let mailto = Mailto::parse(arguments.text("method"))?;
        let template = [written.text("method"), written.text("message")].join(" ");
        for to in mailto.to {
            if self.requests.notifications.iter().any(|other| other.to == to) {
                continue;
            }
            let [author, subject] =
                ["From", "Subject"].map(|name| self.header.text(name).unwrap_or_default());
            let summary = format!("A message has arrived.\n\nFrom: {author}\nSubject: {subject}");
            let subject = arguments
                .get("message")
                .or(mailto.subject.as_deref())
                .map_or(subject, |given| self.masked(given, &template));
            let body = mailto
                .body
                .as_deref()
                .map_or(summary, |given| self.masked(given, &template));
            let importance = match arguments.text("importance") {
                "1" => "high",
                "3" => "low",
                _ => "normal",
            };
            let owner = crate::quote(&self.delivery.owner.to_string());
            let entity = compose::text_entity("plain", &body);
            let rest = format!(
                "Auto-Submitted: auto-notified; owner-email={owner}\r\nImportance: {importance}\r\n{entity}"
            );
            let notification = self.compose(arguments.text("from"), &to, &subject, &rest);
            self.requests.notifications.push(notification);
            at_most(
                self.requests.notifications.len(),
                MAX_NOTIFICATIONS,
                "notifications",
            )?;
        }
        Ok(())
    }

    /// Adds the mail that may be sent to the plan. A message that cannot be redirected or rejected is stored.
    pub(super) fn send_requested(&mut self) {
        let Requests {
            redirects,
            rejection,
            vacation,
            notifications,
            set_values,
        } = mem::take(&mut self.requests);
        self.requests.set_values = set_values;

        for redirect in redirects {
            let what = redirect_name(&redirect.to);
            if !self.send(&what, self.check_loop().map(|()| redirect)) && self.plan.stored.is_empty() {
                self.keep(self.delivery.is_junk, &Arguments::default());
            }
        }
        if let Some((reason, is_dsn)) = rejection {
            let report = self.rejection(&reason, is_dsn);
            self.plan.is_rejected = self.send("rejection", report);
            if !self.plan.is_rejected {
                self.keep(true, &Arguments::default());
            }
        } else if let Some(vacation) = vacation {
            let mut remembered = None;
            let reply = self.vacation_reply(&vacation, &mut remembered);
            if self.send("vacation reply", reply) {
                self.plan.remembered.extend(remembered);
            }
        }
        for notification in notifications {
            let what = format!("notification to <{}>", notification.to);
            let checked = self.check_notification(&notification.to);
            self.send(&what, checked.map(|()| notification));
        }
    }

    fn send(&mut self, what: &str, mail: Checked<Outgoing>) -> bool {
        match mail.and_then(|mail| self.account.permit_sending(&mail.to).map(|()| mail)) {
            Ok(mail) => {
                self.plan.notes.push(sent_note(what));
                self.plan.sent.push(mail);
                true
            }
            Err(why) => {
                self.plan.notes.push(format!("no {what}: {why}"));
                false
            }
        }
    }

    fn check_loop(&self) -> Checked {
        let earlier = Vec::from_iter(self.header.named(REDIRECTED_FROM).map(|field| field.text()));
        unless(
            earlier.contains(&self.delivery.owner.to_string()),
            "this account has redirected the message before",
        )?;
        at_most(earlier.len() + 1, MAX_REDIRECT_HOPS, "redirects in a row")
    }

    fn check_not_junk(&mut self) -> Checked {
        let junk = Vec::from_iter(self.mailboxes_for(Some(SpecialUse::Junk)));
        let mut copies = self.plan.stored.iter();
        let is_filed =
            copies.any(|copy| copy.special_use == Some(SpecialUse::Junk) || junk.contains(&copy.mailbox));
        unless(self.delivery.is_junk || is_filed, "the message is junk")
    }

    /// The return path, if a reply may be sent to it. Fails if it is empty or not authenticated, or if the message is junk.
    fn reply_address(&mut self) -> Checked<&'r EmailAddress> {
        let sender = self.delivery.sender.ok_or("the return path is <>")?;
        unless(
            !self.delivery.is_sender_genuine,
            "the sender is not authenticated",
        )?;
        self.check_not_junk().map(|()| sender)
    }

    fn check_notification(&mut self, to: &EmailAddress) -> Checked {
        unless(self.header.is_automatic(), "the message was sent automatically")?;
        match self.delivery.sender == Some(to) {
            true => self.reply_address().map(drop),
            false => self.check_not_junk(),
        }
    }

    fn rejection(&mut self, reason: &str, is_dsn: bool) -> Checked<Outgoing> {
        let (sender, original) = (self.reply_address()?, Header::of(self.delivery));
        let subject = format!("Rejected: {}", original.text("Subject").unwrap_or_default());
        let rest =
            compose::reply_fields(&original) + &compose::rejection(self.delivery, &original, reason, is_dsn);

        // The account's own address would tell the sender who is behind an alias. The alias's domain may be another tenant's.
        let mut from = self.account.answer_sender(self.delivery);
        if self.account.masking().is_none() && from != *self.delivery.recipient {
            from = EmailAddress::new(LocalPart::postmaster(), self.delivery.owner.domain().clone())
                .map_err(|error| error.to_string())?;
        }
        let text = compose::beginning(self.delivery, (&from, ""), sender, &subject) + &rest;
        Ok(Outgoing {
            to: sender.clone(),
            content: OutgoingContent::Composed { from, text },
        })
    }

    fn vacation_reply(
        &mut self,
        vacation: &Vacation,
        remembered: &mut Option<Remembered>,
    ) -> Checked<Outgoing> {
        let Vacation {
            arguments,
            written,
            handle,
            entity,
        } = vacation;
        let (sender, original) = (self.reply_address()?, Header::of(self.delivery));
        self.check_personal(sender, &original, arguments.list("addresses"))?;
        let days = arguments
            .number("days")
            .unwrap_or(VACATION_DAYS)
            .clamp(1, MAX_VACATION_DAYS);
        let seconds = arguments
            .number("seconds")
            .unwrap_or(days * DAY_SECONDS)
            .min(MAX_VACATION_DAYS * DAY_SECONDS);
        if seconds > 0 {
            // Track vacation replies separately for each masked address: a missing reply would tell the sender that two addresses have
            // one owner.
            let kind = match self.account.masking() {
                Some(masking) => &format!("vacation of {}", masking.mask().lookup_key()),
                None => "vacation",
            };
            let digest = compose::digest(&[kind, handle, &sender.lookup_key()]);
            unless(self.account.remembers(&digest), "the sender has had one")?;
            *remembered = Some(Remembered {
                digest,
                expires: self.delivery.now + Duration::from_secs(seconds),
                is_new: true,
            });
        }
        let usual = original.text("Subject").map(|subject| format!("Auto: {subject}"));
        let given = arguments
            .get("subject")
            .map(|subject| self.masked(subject, written.text("subject")));
        let entity = match self.masking_for(written.text("reason")) {
            Some(masking) => String::from_utf8_lossy(&masking.message(entity.as_bytes())?).into_owned(),
            None => entity.clone(),
        };
        let subject = given.as_deref().or(usual.as_deref()).unwrap_or("Automated reply");
        Ok(self.compose(
            arguments.text("from"),
            sender,
            subject,
            &(compose::reply_fields(&original) + &entity),
        ))
    }

    /// If the message came to a masked address, hides the account's real addresses in a text from the script. `template` is that text
    /// before variables were expanded. The original subject and header that a reply quotes automatically are not rewritten: that would
    /// confirm an address that the sender has guessed.
    fn masked(&self, text: &str, template: &str) -> String {
        match self.masking_for(template) {
            Some(masking) => masking.text(text),
            None => text.to_owned(),
        }
    }

    fn masking_for(&self, template: &str) -> Option<Masking> {
        let masking = self.account.masking()?;
        let set_values = self.requests.set_values.iter().map(String::as_str);
        Some(masking.for_template(&Vec::from_iter(set_values.chain([template])).join(" ")))
    }

    /// Checks that another person has written to this account. RFC 5230 §4.5, §4.6
    fn check_personal(&self, sender: &EmailAddress, header: &Header<'_>, addresses: &[String]) -> Checked {
        let local = sender.local().base().folded();
        let is_program = is_among(&local, PROGRAMS)
            || local.starts_with("owner-")
            || local.ends_with("-request")
            || local.ends_with("-bounces");
        unless(
            is_program || header.is_automatic(),
            "the message was sent automatically",
        )?;
        let is_bulk = header.has_word("Precedence", |word| matches!(word, "bulk" | "list" | "junk"));
        unless(
            is_bulk || LIST_FIELDS.iter().any(|name| header.text(name).is_some()),
            "the message is from a mailing list",
        )?;
        unless(
            header.has_word("X-Auto-Response-Suppress", |word| matches!(word, "all" | "oof")),
            "the sender wants none",
        )?;

        // Ignore `:addresses` for mail to a masked address. Otherwise a sender could list guesses of the real address in To, and a
        // reply would confirm that one is right.
        let addresses = if self.account.masking().is_some() {
            &[]
        } else {
            addresses
        };
        let given = addresses.iter().filter_map(|text| address(text).ok());
        let own = given.chain([self.delivery.owner.clone(), self.delivery.recipient.clone()]);
        let own = BTreeSet::from_iter(own.map(|address| address.base().lookup_key()));
        let is_own = |address: &EmailAddress| own.contains(&address.base().lookup_key());
        unless(is_own(sender), "the message is from this account")?;
        let mut recipients = RECIPIENT_FIELDS
            .iter()
            .flat_map(|name| header.addresses(name))
            .flatten();
        unless(
            !recipients.any(|to| is_own(&to) || self.account.owns(&to)),
            "the header does not name this account as a recipient",
        )
    }

    /// Composes an outgoing message. Its From is `wanted` if the account may send from that address; otherwise it is the address that
    /// the sender wrote to, or the account's own address.
    fn compose(&mut self, wanted: &str, to: &EmailAddress, subject: &str, rest: &str) -> Outgoing {
        let mut from = address(wanted).ok();
        if let Some(refused) = from.take_if(|from| !self.account.owns(from)) {
            self.plan.notes.push(format!(
                ":from is ignored: this account may not send from <{refused}>"
            ));
        }
        let from = from.unwrap_or_else(|| self.account.answer_sender(self.delivery));
        // Leave out the display name in a masked reply: it belongs to the address that a mask hides.
        let written = if self.account.masking().is_some() {
            ""
        } else {
            wanted
        };
        let text = compose::beginning(self.delivery, (&from, written), to, subject) + rest;
        Outgoing {
            to: to.clone(),
            content: OutgoingContent::Composed { from, text },
        }
    }
}

fn unless(is_refused: bool, why: &str) -> Checked {
    if is_refused { Err(why.to_owned()) } else { Ok(()) }
}
