//! The settings that `setting set` and the console can change.
//!
//! Whoever has a token of the API must not gain control of the machine through these settings. So none of them names a file, a
//! program, a secret, a listener, an address to connect to, or who may reach the console. A reload applies each of them.

use crate::{config::Config, sections::inbound::InboundAction};

/// The type of the value of a setting that a command can change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SettingKind {
    /// `true` or `false`.
    Switch,
    /// A whole number.
    Number,
    /// A size, such as `50MiB`.
    Size,
    /// A duration, such as `30d`.
    Duration,
    /// An [`InboundAction`].
    Action,
}

impl SettingKind {
    /// The name of the type, as it is shown to users.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Switch => "switch",
            Self::Number => "number",
            Self::Size => "size",
            Self::Duration => "duration",
            Self::Action => "action",
        }
    }

    /// All values, if there are only a few.
    pub fn choices(self) -> Vec<&'static str> {
        match self {
            Self::Switch => vec!["true", "false"],
            Self::Action => InboundAction::ALL.map(InboundAction::word).to_vec(),
            Self::Number | Self::Size | Self::Duration => Vec::new(),
        }
    }
}

/// A setting that a command can change.
#[derive(Debug, PartialEq, Eq)]
pub struct UsualSetting {
    /// The name of the setting, such as `smtp.max_recipients`.
    pub key: &'static str,
    /// The type of the setting's value.
    pub kind: SettingKind,
    /// The heading under which it is shown.
    pub group: &'static str,
    /// The label in a form.
    pub title: &'static str,
    /// The explanation in a form. Unlike the text in the reference, it can be understood without the neighbouring settings.
    pub description: &'static str,
}

impl UsualSetting {
    /// The changeable setting with this key, if there is one.
    pub fn named(key: &str) -> Option<&'static Self> {
        USUAL_SETTINGS.iter().find(|setting| setting.key == key)
    }

    /// The setting's value in `config`, as it is typed in a command: without quotes.
    pub fn value(&self, config: &Config) -> String {
        let toml = config.get(self.key).unwrap_or_default();
        toml.trim_matches('"').to_owned()
    }
}

macro_rules! usual_settings {
    ($($group:literal { $($key:literal: $kind:ident, $title:literal, $description:literal;)+ })+) => {
        /// All settings that a command can change, ordered by group.
        pub const USUAL_SETTINGS: &[UsualSetting] = &[$($(
            UsualSetting {
                key: $key,
                kind: SettingKind::$kind,
                group: $group,
                title: $title,
                description: $description,
            },
        )+)+];
    };
}

usual_settings! {
    "Messages" {
        "smtp.max_message_size": Size, "Largest message",
            "Larger messages are refused. Attachments grow by a third when they are sent.";
        "imap.max_message_size": Size, "Largest stored message",
            "What a mail client can put into a folder. Keep it above the largest message, or copies of sent mail fail.";
        "smtp.max_recipients": Number, "Recipients of a message",
            "A client sends to further recipients in a second transaction.";
        "outbound.warn_after": Duration, "Warn of a delay after",
            "The sender is told that a message is late. Delivery is still tried.";
        "outbound.expire": Duration, "Give up delivery after",
            "A message that could not be delivered for so long returns to its sender.";
    }
    "Spam" {
        "inbound.signals": Switch, "Built-in spam signals",
            "They file suspicious mail in Junk without training, and never refuse a message.";
        "inbound.greylisting": Switch, "Greylisting",
            "Unknown senders must try again later, unless they pass SPF. Their first message is delayed.";
        "inbound.dmarc_reject": Action, "DMARC fails with p=reject",
            "For mail that is probably forged, if its domain asks to refuse such mail.";
        "inbound.dmarc_quarantine": Action, "DMARC fails with p=quarantine",
            "For mail that is probably forged, if its domain asks to set such mail aside.";
        "inbound.spf_fail": Action, "SPF fails",
            "For mail from a server that its domain does not allow, without a valid signature. Forwarded mail often fails SPF.";
        "inbound.block_threshold": Number, "Block list threshold",
            "A server is blocked when the weights of the DNS lists that name it add up to this.";
        "inbound.blocked": Action, "Blocked servers",
            "For mail from a server that reaches the block list threshold.";
        "inbound.self_release": Switch, "Users release their quarantine",
            "They get a daily digest, and never see what a virus scanner has caught.";
    }
    "Keeping mail" {
        "imap.junk_retention": Duration, "Keep mail in Junk",
            "Older mail is deleted, also what is there now. With 0s it stays.";
        "imap.trash_retention": Duration, "Keep mail in Trash",
            "Older mail is deleted, also what is there now. With 0s it stays.";
        "inbound.quarantine_retention": Duration, "Keep mail in quarantine",
            "Older mail is deleted for good, also what is there now. Its sender is not told.";
        "store.undelete_mail": Duration, "Keep deleted mail",
            "For so long it can be brought back. What was deleted earlier is removed for good; with 0s all of it.";
    }
    "Passwords and abuse" {
        "auth.min_password_length": Number, "Shortest password",
            "In characters, for new passwords that users choose.";
        "auth.min_password_strength": Number, "Password strength",
            "From 0 (any) to 4, for new passwords that users choose. A common password is 0 or 1.";
        "auth.password_reset": Switch, "Users reset forgotten passwords",
            "With a link that is mailed to their confirmed address at another provider. A second factor is still required.";
        "limits.sent_per_account": Number, "Recipients of an account in a day",
            "On other servers. This limits the harm of a stolen password. 0 means no limit.";
        "limits.new_recipients_per_account": Number, "New recipients of an account in a day",
            "Mail for further ones is held in the queue, with an alert. 0 means no limit.";
        "limits.ban": Switch, "Automatic bans",
            "Clients with many failed logins or errors are banned for a while.";
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ByteSize, Profile, SettingScope, parse_duration, parse_sourced};

    #[test]
    fn each_is_a_setting_of_its_kind_that_a_reload_applies() {
        let sourced = parse_sourced(&[], Profile::Development).unwrap();

        for usual in USUAL_SETTINGS {
            let key = usual.key;
            let setting = sourced.values.iter().find(|it| it.key == key).unwrap();
            assert!(!setting.needs_restart, "{key}");
            assert_eq!(setting.scope, SettingScope::Shared, "{key}");

            let value = usual.value(&sourced.config);
            let fits = match usual.kind {
                SettingKind::Switch | SettingKind::Action => usual.kind.choices().contains(&value.as_str()),
                SettingKind::Number => value.parse::<u32>().is_ok(),
                SettingKind::Size => value.parse::<ByteSize>().is_ok(),
                SettingKind::Duration => parse_duration(&value).is_some(),
            };
            assert!(fits, "{key} = {value}");
        }
    }
}
