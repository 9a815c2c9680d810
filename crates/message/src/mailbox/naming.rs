//! How IMAP clients and Sieve scripts write the names of mailboxes. Clients keep their caches and settings under these names, so a
//! server that replaces another must write them as that one did.
//!
//! A name has three forms. *Written* is what a client sends, such as `shared.info.Done`. *Shown* is the same with `/` between its
//! levels. *Stored* has the usual prefixes, such as `Other Users/info@example.org/Done`.

use std::borrow::Cow;

use super::SEPARATOR;

/// The first level of the stored names of shared mailboxes.
pub const OTHER_USERS: &str = "Other Users";

/// The first level of the stored names of public folders.
pub const PUBLIC_FOLDERS: &str = "Public Folders";

const INBOX: &str = "INBOX";

/// The separator and the namespaces. Prefixes are in the shown form, without a separator at their end. RFC 2342
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Naming {
    /// The hierarchy separator between the levels of a name.
    pub separator: char,
    /// The prefix of a user's own mailboxes, except the INBOX. Usually empty.
    pub personal: String,
    /// The prefix before the owners of shared mailboxes.
    pub shared: String,
    /// The prefix of public folders. It may be empty if `personal` is not.
    pub public: String,
    /// Whether an owner in the user's domain is named without that domain.
    pub has_short_owners: bool,
    /// Whether a shared INBOX is a level below the name of its owner. Otherwise it has that name itself.
    pub has_inbox_level: bool,
}

impl Default for Naming {
    fn default() -> Self {
        Self {
            separator: SEPARATOR,
            personal: String::new(),
            shared: OTHER_USERS.to_owned(),
            public: PUBLIC_FOLDERS.to_owned(),
            has_short_owners: false,
            has_inbox_level: true,
        }
    }
}

impl Naming {
    /// Exchanges the configured hierarchy separator and `/` in a mailbox name. This converts the name that a client writes to the form
    /// with `/` between levels, or back. Because the two characters change places, no two names become the same.
    pub fn swapped<'n>(&self, name: &'n str) -> Cow<'n, str> {
        if self.separator == SEPARATOR {
            return name.into();
        }
        let swap = |character| match character {
            SEPARATOR => self.separator,
            _ if character == self.separator => SEPARATOR,
            _ => character,
        };
        name.chars().map(swap).collect()
    }

    /// Normalises a configured namespace prefix, such as `INBOX.`: its levels are separated by `/`, and a trailing separator is
    /// removed.
    pub fn prefix(&self, written: &str) -> String {
        self.swapped(written).trim_end_matches(SEPARATOR).to_owned()
    }

    /// Converts a client's mailbox name (with `/` between levels) to the name in the store, for a user in `domain`. A name that lacks
    /// the personal namespace prefix is treated as if it had that prefix.
    pub fn stored(&self, shown: &str, domain: &str) -> String {
        if shown == INBOX {
            return INBOX.to_owned();
        }
        if let Some(rest) = below(shown, &self.shared) {
            return joined(OTHER_USERS, &self.with_whole_owner(rest, domain));
        }
        if let Some(rest) = below(shown, &self.public) {
            return joined(PUBLIC_FOLDERS, rest);
        }

        match below(shown, &self.personal) {
            Some(rest) if !rest.is_empty() => rest.to_owned(),
            None if self.public.is_empty() => joined(PUBLIC_FOLDERS, shown),
            _ => shown.to_owned(),
        }
    }

    fn with_whole_owner(&self, name: &str, domain: &str) -> String {
        let (first, rest) = name.split_once(SEPARATOR).unwrap_or((name, ""));
        let (owner, folder) = match split_owner(name) {
            _ if self.has_short_owners && !first.is_empty() && !first.contains('@') => {
                (format!("{first}@{domain}"), rest)
            }
            Some((owner, folder)) => (owner.to_owned(), folder),
            None => return name.to_owned(),
        };

        if folder.is_empty() && !self.has_inbox_level {
            return joined(&owner, INBOX);
        }
        joined(&owner, folder)
    }

    /// Converts a mailbox name from the store to the name that a user in `domain` sees, with the configured namespace prefixes and with
    /// `/` between levels.
    pub fn shown(&self, stored: &str, domain: &str) -> String {
        if stored == INBOX || stored.is_empty() {
            return stored.to_owned();
        }
        if let Some(rest) = below(stored, PUBLIC_FOLDERS) {
            return joined(&self.public, rest);
        }
        let Some(rest) = below(stored, OTHER_USERS) else {
            return joined(&self.personal, stored);
        };
        let Some((mut owner, mut folder)) = split_owner(rest) else {
            return joined(&self.shared, rest);
        };

        if let Some((local, own)) = owner.rsplit_once('@')
            && self.has_short_owners
            && own == domain
            && !local.contains(SEPARATOR)
        {
            owner = local;
        }
        if folder == INBOX && !self.has_inbox_level {
            folder = "";
        }
        joined(&self.shared, &joined(owner, folder))
    }
}

/// The rest of `name` after the levels of `prefix`. An empty prefix matches nothing.
fn below<'n>(name: &'n str, prefix: &str) -> Option<&'n str> {
    match name.strip_prefix(prefix).filter(|_| !prefix.is_empty())? {
        "" => Some(""),
        rest => rest.strip_prefix(SEPARATOR),
    }
}

/// The address at the start of a name, and what follows it. A local part may contain `/`.
fn split_owner(name: &str) -> Option<(&str, &str)> {
    let (local, rest) = name.split_once('@')?;
    let (domain, folder) = rest.split_once(SEPARATOR).unwrap_or((rest, ""));
    Some((name.get(..local.len() + 1 + domain.len())?, folder))
}

fn joined(parent: &str, child: &str) -> String {
    if parent.is_empty() || child.is_empty() {
        return format!("{parent}{child}");
    }
    format!("{parent}{SEPARATOR}{child}")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(naming: &Naming, pairs: &[(&str, &str)]) {
        for (written, stored) in pairs {
            assert_eq!(naming.stored(&naming.swapped(written), "example.org"), *stored);
            assert_eq!(naming.swapped(&naming.shown(stored, "example.org")), *written);
        }
    }

    #[test]
    fn the_usual_naming_changes_nothing() {
        let names = [
            "INBOX",
            "a/b.c",
            "Other Users",
            "Other Users/a/b@example.org",
            "Other Users/b@example.org/INBOX",
            "Public Folders/x",
        ];
        check(&Naming::default(), &names.map(|name| (name, name)));
    }

    #[test]
    fn names_are_written_as_dovecot_does() {
        let naming = Naming {
            separator: '.',
            shared: "shared".into(),
            public: "Public".into(),
            has_short_owners: true,
            has_inbox_level: false,
            ..Naming::default()
        };
        check(
            &naming,
            &[
                ("INBOX.Invoices", "INBOX/Invoices"),
                ("Projects.v1/2", "Projects/v1.2"),
                ("shared.info", "Other Users/info@example.org/INBOX"),
                (
                    "shared.jo/doe.Done.2025",
                    "Other Users/jo.doe@example.org/Done/2025",
                ),
                (
                    "shared.carol@example/net.Scans",
                    "Other Users/carol@example.net/Scans",
                ),
                ("sharedness", "sharedness"),
                ("Public.Notices", "Public Folders/Notices"),
            ],
        );
    }

    #[test]
    fn names_are_written_as_cyrus_does() {
        let naming = Naming {
            separator: '.',
            personal: "INBOX".into(),
            shared: "user".into(),
            public: String::new(),
            has_short_owners: true,
            has_inbox_level: false,
        };
        check(
            &naming,
            &[
                ("INBOX", "INBOX"),
                ("INBOX.Sent", "Sent"),
                ("INBOX.INBOX.Old", "INBOX/Old"),
                ("user.bob.Sent", "Other Users/bob@example.org/Sent"),
                ("Notices", "Public Folders/Notices"),
            ],
        );
    }
}
