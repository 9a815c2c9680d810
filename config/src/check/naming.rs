//! Checks that each name of a folder in IMAP has one meaning.

use message::mailbox::MailboxName;

use super::Checks;

impl Checks<'_> {
    pub(super) fn naming(&mut self) {
        let imap = &self.draft.config.imap;
        if !matches!(imap.separator.as_str(), "/" | ".") {
            return self.error(&["imap.separator"], "expected \"/\" or \".\"");
        }

        let naming = imap.naming();
        let prefixes = [
            ("imap.personal_prefix", &naming.personal),
            ("imap.shared_prefix", &naming.shared),
            ("imap.public_prefix", &naming.public),
        ];
        for (index, (key, prefix)) in prefixes.iter().enumerate() {
            if let Some((other, _)) = prefixes.iter().take(index).find(|(_, other)| other == prefix) {
                self.error(&[key, other], format!("{other} is the same"));
            } else if let Err(why) = MailboxName::new(prefix)
                && (!prefix.is_empty() || *key == "imap.shared_prefix")
            {
                self.error(&[key], why.to_string());
            }
        }
    }
}
