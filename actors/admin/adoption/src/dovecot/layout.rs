//! Where the mail of each user lies, and what follows from that. The user database may override the global location.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use super::{Dovecot, User, field};
use crate::{
    plan::{Plan, some_of},
    program,
};

/// The IMAP commands that ask for the folder separator, by a LIST with an empty name (RFC 9051 §6.3.9). They open no mailbox.
const SEPARATOR_QUESTION: &[u8] = b"a LIST \"\" \"\"\r\nb LOGOUT\r\n";

impl User {
    /// The driver, the path and the options of a location of Dovecot 2.3, such as `mbox:~/mail:INBOX=/var/mail/ann`.
    fn location_parts(&self) -> impl Iterator<Item = &str> {
        field(&self.fields, "mail").split(':')
    }

    /// Makes a path of the user's settings absolute, by expanding `~`. `None` if the path has variables, or is relative.
    fn absolute(&self, path: &str) -> Option<PathBuf> {
        let path = match path.strip_prefix('~') {
            Some(_) if self.home().is_empty() => return None,
            Some(in_home) => format!("{}{in_home}", self.home()),
            None => path.to_owned(),
        };
        (path.starts_with('/') && !path.contains('%')).then(|| path.into())
    }

    /// The directory of the user's folders, if Dovecot names one.
    fn mail_directory(&self) -> Option<PathBuf> {
        let of_2_4 = self.fields.get("mail_path").map(String::as_str);
        self.absolute(of_2_4.or(self.location_parts().nth(1))?)
    }

    /// The file or directory into which an MTA writes to reach the user's INBOX.
    pub(crate) fn inbox_path(&self) -> Option<PathBuf> {
        let of_2_3 = self.location_parts().find_map(|part| part.strip_prefix("INBOX="));
        let of_2_4 = self.fields.get("mail_inbox_path").map(String::as_str);
        match of_2_3.or(of_2_4).filter(|path| !path.is_empty()) {
            Some(path) => self.absolute(path),
            None => self.mail_directory(),
        }
    }

    /// The values that determine a user's mailbox layout. Users with the same values have the same folder separator.
    fn layout(&self) -> [&str; 4] {
        [
            self.location_parts().next().unwrap_or_default(),
            self.location_parts()
                .find(|part| part.starts_with("LAYOUT="))
                .unwrap_or_default(),
            field(&self.fields, "mail_driver"),
            field(&self.fields, "mailbox_list_layout"),
        ]
    }
}

impl Dovecot {
    /// Whether neither the home directory nor the mail of a user exists.
    pub(super) fn has_no_files(&self, user: &User) -> bool {
        let places = [
            user.absolute("~"),
            user.mail_directory(),
            user.inbox_path(),
            // Where a Dovecot without a configured mail location looks for the user's mail.
            Some(Path::new("/var/mail").join(&user.login)),
        ];
        !user.home().is_empty() && places.iter().flatten().all(|path| !self.host.exists(path))
    }

    /// The separator that most users see in their IMAP sessions. The other users are reported in the plan. `None` if no session has
    /// answered.
    pub(super) fn ask_separator(&self, plan: &mut Plan, users: &[User]) -> Option<String> {
        let mut by_layout = BTreeMap::<_, Vec<&User>>::new();
        for user in users.iter().filter(|user| user.has_mailbox()) {
            by_layout.entry(user.layout()).or_default().push(user);
        }

        let mut by_separator = BTreeMap::<String, Vec<&User>>::new();
        for alike in by_layout.into_values() {
            // A session would create a missing directory, and a plan changes nothing.
            let has_directory =
                |user: &&&User| user.mail_directory().is_some_and(|path| self.host.exists(path));
            let asked = alike.iter().find(has_directory);
            if let Some(separator) = asked.and_then(|user| self.separator_of(user)) {
                by_separator.entry(separator).or_default().extend(alike);
            }
        }

        let (usual, _) = by_separator.iter().max_by_key(|(_, users)| users.len())?;
        for (separator, users) in by_separator.iter().filter(|(other, _)| *other != usual) {
            let people = some_of(users.iter().map(|user| user.address.clone()));
            plan.changed(
                "namespace:other-separator",
                format!("the folders of {people} are now written with {usual} in place of {separator}, so their clients load subfolders again"),
            );
        }
        Some(usual.clone())
    }

    fn separator_of(&self, user: &User) -> Option<String> {
        let session = self.session("imap", user, &["-o", "mail_plugins="]);
        let output = program::ask(session, SEPARATOR_QUESTION.to_vec()).ok()?;
        let text = String::from_utf8_lossy(&output.stdout);

        let answer = text.lines().find(|line| line.starts_with("* LIST "))?;
        let separator = answer.split('"').nth(1)?;
        (separator.len() == 1).then(|| separator.to_owned())
    }

    /// In a Maildir, Dovecot lists each name that begins with a dot as a folder, also a file such as `.dovecot.sieve`.
    pub(super) fn is_false_folder(&self, user: &User, folder: &str) -> bool {
        let Some(maildir) = user.mail_directory() else {
            return false;
        };
        let namespaces = self.namespaces();
        let own = namespaces.iter().find(|namespace| namespace.has_inbox);
        let name = own
            .and_then(|own| folder.strip_prefix(own.prefix))
            .unwrap_or(folder);

        let path = maildir.join(format!(".{}", name.replace('/', ".")));
        self.host.exists(maildir.join("cur")) && self.host.metadata(&path).is_ok_and(|it| it.is_file())
    }
}
