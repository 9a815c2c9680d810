//! Addresses as programs write them: with names and comments, in lists, and without a domain or with a name of this machine.

use auth::Login;
use directory::{DirectorySnapshot, LocalUsers, SenderRight};
use message::{
    Domain, EmailAddress, LocalPart,
    structure::{ImapAddress, MAX_ADDRESSES, MAX_FIELD, address_list},
};
use smtp_server::Parts;

use crate::request::Options;

/// The elements of an unfolded list; `None` if it is too long to be read completely.
pub(crate) fn list(value: &[u8]) -> Option<Vec<ImapAddress>> {
    let separated = with_commas(value);
    let list = address_list(&separated);
    (separated.len() <= MAX_FIELD && list.len() < MAX_ADDRESSES).then_some(list)
}

/// Puts commas between addresses that have only blanks between them, as in `MAILTO="root alice"`.
fn with_commas(value: &[u8]) -> Vec<u8> {
    let mut is_quoted = false;
    let mut is_escaped = false;
    let mut comments = 0_usize;
    let elements = value.split(|byte| {
        match byte {
            _ if std::mem::take(&mut is_escaped) => return false,
            b'\\' => is_escaped = true,
            b'"' if comments == 0 => is_quoted = !is_quoted,
            b'(' if !is_quoted => comments += 1,
            b')' if !is_quoted => comments = comments.saturating_sub(1),
            _ => {}
        }
        *byte == b',' && !is_quoted && comments == 0
    });

    let separated = elements.map(|element| {
        let words = element
            .split(u8::is_ascii_whitespace)
            .filter(|word| !word.is_empty());
        let is_address = |word: &[u8]| {
            let is_part = |end: Option<&u8>| matches!(end, Some(b'@' | b'.'));
            !is_part(word.first())
                && !is_part(word.last())
                && !word.iter().any(|byte| b"<>\"(:".contains(byte))
        };
        if words.clone().all(is_address) {
            words.collect::<Vec<_>>().join(&b',')
        } else {
            element.to_vec()
        }
    });
    separated.collect::<Vec<_>>().join(&b',')
}

/// An address as it was written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Written {
    /// The name of a user on this machine, without a domain.
    Local(LocalPart),
    Complete(EmailAddress),
}

/// The sender address that is used, given the one that the program has written.
pub(crate) enum Sender {
    /// The address that the program has meant. The session checks whether the user may send from it.
    Meant(EmailAddress),
    /// The written address, which belongs to another server. The user's own address is used instead.
    InsteadOf(EmailAddress),
}

/// The user who sends.
pub(crate) struct User<'a> {
    pub(crate) users: LocalUsers<'a>,
    pub(crate) login: &'a Login,
    pub(crate) address: EmailAddress,
    /// The machine's host name, as the kernel reports it.
    pub(crate) machine: Option<&'a str>,
}

impl<'a> User<'a> {
    pub(crate) fn new(
        parts: &'a Parts,
        directory: &'a DirectorySnapshot,
        login: &'a Login,
        options: &'a Options,
    ) -> Result<Self, String> {
        Ok(Self {
            users: parts.local_users(directory),
            login,
            address: EmailAddress::parse_utf8(&login.name).map_err(|why| why.to_string())?,
            machine: options.machine.as_deref(),
        })
    }

    /// Reads an element of a list; `None` if it is no address.
    pub(crate) fn read(&self, element: &ImapAddress) -> Option<Written> {
        let ImapAddress::Mailbox { mailbox, host, .. } = element else {
            return None;
        };
        let local = str::from_utf8(mailbox.as_bytes())
            .ok()
            .filter(|local| !local.is_empty())?;
        let local = LocalPart::from_content(local).ok()?;
        let host = str::from_utf8(host.as_bytes()).ok()?;
        if host.is_empty() {
            return Some(Written::Local(local));
        }

        let domain = Domain::parse_utf8(host.strip_suffix('.').unwrap_or(host)).ok()?;
        Some(self.classify(EmailAddress::new(local, domain).ok()?))
    }

    pub(crate) fn classify(&self, address: EmailAddress) -> Written {
        let domain = address.domain().to_string();
        let is_machine = self
            .machine
            .is_some_and(|machine| machine.eq_ignore_ascii_case(&domain));
        // A web server's host name may be a domain whose mail is hosted elsewhere, so at such a name only root and the user count as
        // local.
        let is_user = is_root(address.local()) || address.local() == self.address.local();

        if self.users.is_of_machine(&address) || (is_machine && (is_user || !domain.contains('.'))) {
            Written::Local(address.local().clone())
        } else {
            Written::Complete(address)
        }
    }

    pub(crate) fn recipient(&self, written: Written) -> Option<EmailAddress> {
        match written {
            Written::Local(name) => self.users.recipient(&name),
            Written::Complete(address) => Some(address),
        }
    }

    pub(crate) fn sender(&self, written: Written) -> Option<Sender> {
        let right = |address: &EmailAddress| self.users.sender_right(self.login, address);
        Some(match written {
            Written::Local(name) => {
                let address = self.users.sender(&name)?;
                // Cron names root as the sender of its mail, whichever user's job it ran. Use that user's own address then.
                if is_root(&name) && right(&address) != SenderRight::Granted {
                    Sender::Meant(self.address.clone())
                } else {
                    Sender::Meant(address)
                }
            }
            Written::Complete(address)
                if right(&address) == SenderRight::Foreign && !self.users.is_strict =>
            {
                Sender::InsteadOf(address)
            }
            Written::Complete(address) => Sender::Meant(address),
        })
    }

    /// The warning that the user's own address is used as the sender, instead of an address of another server.
    pub(crate) fn replaced(&self, foreign: &EmailAddress) -> String {
        format!(
            "{foreign} is not an address of this server: sending as {}",
            self.address
        )
    }
}

fn is_root(name: &LocalPart) -> bool {
    name.as_str().eq_ignore_ascii_case("root")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_are_separated_by_commas_semicolons_or_blanks() {
        for (value, expected) in [
            ("a, b@c;d", "a b@c d"),
            (" a b@c\td@e ", "a b@c d@e"),
            ("a@b c@d, E F <g@h>", "a@b c@d g@h"),
            ("\"Doe, J Q, \\\" x\" <a@b>, c (d, e f, g)", "a@b c"),
            ("a @ b . c", "a@b.c"),
            ("friends: a, b;, undisclosed-recipients:;", "a b"),
            ("<@x,@y:a@b>", "a@b"),
            (",,", ""),
        ] {
            let found: Vec<_> = list(value.as_bytes())
                .unwrap()
                .iter()
                .filter_map(ImapAddress::text)
                .collect();
            assert_eq!(found.join(" "), expected, "{value}");
        }
        assert!(list("a,".repeat(MAX_ADDRESSES).as_bytes()).is_none());
    }
}
