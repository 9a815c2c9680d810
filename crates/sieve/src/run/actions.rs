//! Actions that store the message or change it. RFC 5228 §4, RFC 5232, RFC 5293, RFC 5490, RFC 8579

use message::mailbox::{Flags, MailboxName, NameError, SpecialUse};

use super::{
    LOOKUP_STEPS, Run, at_most,
    compare::find,
    conditions::{PARSE_STEPS, select},
    variables::{INTERNAL_FLAGS, flag_names, modified},
};
use crate::{
    Checked, Plan, RULES_NAME, StoredCopy, compose,
    header::{Field, REDIRECTED_FROM},
    language::Command,
    parser::{Arguments, Node},
    values::{flag, is_among},
};

/// The most mailboxes into which one message is filed.
const MAX_MAILBOXES: usize = 16;
/// The prefix under which IMAP shows shared mailboxes. A user's own mailbox with this prefix would be hidden.
const OTHER_USERS: &str = "Other Users";
/// The most commands that may change the header in one run.
const MAX_EDITS: usize = 64;
/// Fields that prevent loops. Attempts to delete them are ignored. RFC 5293 §6
const PROTECTED: &[&str] = &["Received", "Auto-Submitted", REDIRECTED_FROM];

impl Run<'_> {
    pub(super) fn act(&mut self, node: &Node) -> Checked {
        use Command::*;
        let arguments = &*self.variables.expand(&node.arguments, &mut self.steps)?;
        match node.kind {
            Require | If | Elsif | Else | Stop | Return | Include | Discard | ForEveryPart | Break
            | Unknown => {}
            Error => return Err(arguments.text("message").to_owned()),
            ExtractText => self.extract_text(arguments)?,
            Keep => {
                self.steps.add(LOOKUP_STEPS)?;
                self.keep(self.delivery.is_junk, arguments);
                self.explicit_keep = Some(arguments.list("flags").join(" "));
            }
            FileInto => self.file_into(arguments)?,
            Redirect => self.request_redirect(arguments)?,
            Reject | Ereject => self.request_rejection(arguments, &node.arguments, node.kind == Ereject)?,
            Vacation => self.request_vacation(arguments, &node.arguments)?,
            Notify => self.request_notification(arguments, &node.arguments)?,
            SetFlag | AddFlag | RemoveFlag => self.change_flags(node.kind, arguments)?,
            Set => {
                self.note_set_value(node.arguments.text("text"));
                self.variables.set(
                    arguments.text("variable"),
                    &modified(arguments.text("text").to_owned(), arguments),
                )?;
            }
            Global => arguments
                .list("variables")
                .iter()
                .try_for_each(|name| self.variables.declare_global(name))?,
            AddHeader => self.add_field(arguments),
            DeleteHeader => self.delete_fields(arguments)?,
        }
        self.is_handled |= matches!(node.kind, Keep | Discard | FileInto | Redirect | Reject | Ereject)
            && !arguments.has("copy");
        self.check_rejection()?;
        at_most(self.edits, MAX_EDITS, "changes of the header")?;
        at_most(self.plan.stored.len(), MAX_MAILBOXES, "mailboxes for one message")
    }

    /// Undoes an explicit `keep` of the previous stage (group of scripts) and restores the implicit keep, so that the next stage
    /// decides where the message goes.
    pub(super) fn pass_keep_on(&mut self) -> Checked {
        let Some(flags) = self.explicit_keep.take() else {
            return Ok(());
        };
        self.is_handled = false;

        let filed = &self.filed;
        for copy in self
            .plan
            .stored
            .extract_if(.., |copy| !filed.contains(&copy.mailbox))
        {
            let note = stored_note(&copy.mailbox, copy.header.is_some());
            self.plan.notes.retain(|other| *other != note);
        }

        if flags.is_empty() {
            return Ok(());
        }
        self.variables.set(INTERNAL_FLAGS, &flags)
    }

    pub(super) fn finish(mut self) -> Plan {
        if !self.is_handled {
            self.keep(self.delivery.is_junk, &Arguments::default());
        }
        let is_discarded = self.plan.stored.is_empty() && !self.requests.disposes_of_message();
        self.plan
            .notes
            .extend(is_discarded.then(|| "discarded".to_owned()));
        self.send_requested();
        self.plan
    }

    pub(super) fn mailboxes_for(&mut self, wanted: Option<SpecialUse>) -> impl Iterator<Item = MailboxName> {
        let all = self
            .special_mailboxes
            .get_or_insert_with(|| self.account.special_mailboxes());
        all.iter()
            .filter(move |(special_use, _)| Some(*special_use) == wanted)
            .map(|(_, name)| name.clone())
    }

    pub(super) fn keep(&mut self, is_junk: bool, arguments: &Arguments) {
        let special_use = is_junk.then_some(SpecialUse::Junk);
        let junk = special_use.and_then(|_| {
            self.mailboxes_for(special_use)
                .next()
                .or(MailboxName::new("Junk").ok())
        });
        self.store(junk.unwrap_or_else(MailboxName::inbox), special_use, arguments);
    }

    pub(super) fn mailbox(&mut self, written: &str) -> Result<MailboxName, NameError> {
        MailboxName::new(written).map(|name| self.account.resolve_mailbox(name))
    }

    fn file_into(&mut self, arguments: &Arguments) -> Checked {
        self.steps.add(LOOKUP_STEPS)?;
        let (name, special_use) = (
            arguments.text("mailbox"),
            arguments.get("specialuse").and_then(SpecialUse::parse),
        );
        let mailbox = match special_use.and_then(|_| self.mailboxes_for(special_use).next()) {
            Some(mailbox) => mailbox,
            None => self
                .mailbox(name)
                .map_err(|why| format!("{name:?} is not the name of a mailbox: {why}"))?,
        };
        if mailbox.as_str().split('/').next() == Some(OTHER_USERS) {
            return Err("scripts cannot use the mailboxes of other users".into());
        }
        let is_created =
            arguments.has("create") || self.plan.stored.iter().any(|copy| copy.mailbox == mailbox);
        if !is_created && !self.account.has_mailbox(&mailbox) {
            return Err(format!(
                "there is no mailbox {name:?}; fileinto :create would create it"
            ));
        }
        if !self.filed.contains(&mailbox) {
            self.filed.push(mailbox.clone());
        }
        self.store(mailbox, special_use, arguments);
        Ok(())
    }

    fn store(&mut self, mailbox: MailboxName, special_use: Option<SpecialUse>, arguments: &Arguments) {
        let list = match arguments.list("flags") {
            [] => self.variables.get(INTERNAL_FLAGS).to_owned(),
            lists => lists.join(" "),
        };
        let list = format!("{list} {}", self.flags_of_rules);
        let flags = flag_names(&list)
            .into_iter()
            .filter_map(flag)
            .fold(Flags::default(), |all, flag| all.with(&flag));
        // A mailbox gets the message once, with the last flags. RFC 5228 §2.10.3, RFC 5232 §3
        if let Some(earlier) = self.plan.stored.iter_mut().find(|copy| copy.mailbox == mailbox) {
            earlier.flags = flags;
            return;
        }
        let header = (self.edits > 0).then(|| self.header.octets());
        self.plan.notes.push(stored_note(&mailbox, header.is_some()));
        self.plan.stored.push(StoredCopy {
            mailbox,
            special_use,
            flags,
            header,
        });
    }

    fn change_flags(&mut self, command: Command, arguments: &Arguments) -> Checked {
        let name = arguments.get("variable").unwrap_or(INTERNAL_FLAGS);
        let (before, given) = (self.variables.get(name), arguments.list("flag list").join(" "));
        self.steps.add(PARSE_STEPS * (before.len() + given.len()))?;
        if command == Command::AddFlag && self.running == [RULES_NAME] {
            self.flags_of_rules = flag_names(&format!("{} {given}", self.flags_of_rules)).join(" ");
        }

        let after = match command {
            Command::AddFlag => flag_names(&format!("{before} {given}")).join(" "),
            Command::RemoveFlag => {
                let (mut names, removed) = (flag_names(before), flag_names(&given));
                names.retain(|name| !is_among(name, &removed));
                names.join(" ")
            }
            _ => flag_names(&given).join(" "),
        };
        self.variables.set(name, &after)
    }

    fn add_field(&mut self, arguments: &Arguments) {
        let field = compose::field(arguments.text("field"), arguments.text("text"));
        self.octets += field.len() as u64;
        self.edits += 1;
        let position = if arguments.has("last") {
            self.header.0.len()
        } else {
            0
        };
        self.header
            .0
            .insert(position, Field::new(field.into_bytes().into(), false));
    }

    fn delete_fields(&mut self, arguments: &Arguments) -> Checked {
        if is_among(arguments.text("field"), PROTECTED) {
            return Ok(());
        }
        let (keys, before) = (arguments.list("keys"), self.header.0.len());
        for position in select(&self.header, arguments.list("field"), arguments, &mut self.steps)? {
            if let Some(field) = self.header.0.get_mut(position)
                && !field.is_private
                && (keys.is_empty() || find(arguments, &[&field.text()], keys, &mut self.steps)?.is_some())
            {
                self.octets = self
                    .octets
                    .saturating_sub(std::mem::take(&mut field.raw).len() as u64);
            }
        }
        self.header.0.retain(|field| !field.raw.is_empty());
        self.edits += usize::from(self.header.0.len() < before);
        Ok(())
    }
}

fn stored_note(mailbox: &MailboxName, is_edited: bool) -> String {
    let how = if is_edited { " with an edited header" } else { "" };
    format!("stored in {}{how}", mailbox.as_str())
}
