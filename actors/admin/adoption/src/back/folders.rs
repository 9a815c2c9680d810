//! The folders that a user has on Dovecot, under the names that they would have on the new server.

use std::collections::BTreeSet;

use anyhow::{Context as _, ensure};
use imap::utf7;
use message::mailbox::{Naming, OTHER_USERS, PUBLIC_FOLDERS, SEPARATOR};
use migration::ResponseItem;

use crate::dovecot::{MailWriter, Refused};

/// A folder of Dovecot.
#[derive(Clone)]
pub(super) struct OldFolder {
    /// The folder's name as the new server stores it, with `/` between the levels.
    pub(super) name: String,
    /// The folder's name as Dovecot writes it, in UTF-8.
    pub(super) written: String,
    /// Dovecot's id of the folder, which a renaming does not change.
    pub(super) guid: String,
    pub(super) uid_validity: u32,
    pub(super) uid_next: u32,
    pub(super) modseq: u64,
}

/// A session with either the user's own folders or the public ones.
pub(super) struct Folders<'d> {
    pub(super) session: MailWriter<'d>,
    pub(super) all: Vec<OldFolder>,
    pub(super) is_public: bool,
    naming: Naming,
    /// The prefixes of public namespaces after the first. The names of their folders keep that prefix on the new server.
    further_public: Vec<String>,
}

impl<'d> Folders<'d> {
    pub(super) fn list(mut session: MailWriter<'d>, is_public: bool) -> anyhow::Result<Self> {
        let responses = session.run("NAMESPACE")?;
        let namespaces = responses
            .iter()
            .find(|response| response.at(1).is("NAMESPACE"))
            .context("Dovecot names no namespaces")?;
        let prefixes = |kind| {
            let of_kind = namespaces.at(kind).items().iter();
            Vec::from_iter(of_kind.map(|namespace| decoded(namespace.at(0))))
        };
        let [personal, shared, public] = [2, 3, 4].map(prefixes);

        let separator = namespaces.at(2).at(0).at(1).text().chars().next();
        let mut naming = Naming {
            separator: separator.unwrap_or(SEPARATOR),
            ..Naming::default()
        };
        if let Some(prefix) = personal.first() {
            naming.personal = naming.prefix(prefix);
        }
        if let Some(prefix) = shared.first() {
            naming.shared = naming.prefix(prefix);
        }
        // With two empty prefixes, nothing tells public folders from the user's own.
        if let Some(prefix) = public.first()
            && !(prefix.is_empty() && naming.personal.is_empty())
        {
            naming.public = naming.prefix(prefix);
        }

        let mut folders = Self {
            session,
            all: Vec::new(),
            is_public,
            naming,
            further_public: public.into_iter().skip(1).collect(),
        };
        folders.refresh()?;
        Ok(folders)
    }

    fn refresh(&mut self) -> anyhow::Result<()> {
        self.all.clear();
        for written in self.listed("LIST")? {
            let Some(name) = self.name_of(&written) else {
                continue;
            };
            match self.status(name, written) {
                Ok(folder) => self.all.push(folder),
                // Nothing is changed in a folder that Dovecot cannot open. If mail needs it, its creation fails and is reported.
                Err(error) if error.is::<Refused>() => {}
                Err(error) => return Err(error),
            }
        }
        ensure!(
            self.is_public || self.named("INBOX").is_some(),
            "Dovecot cannot open the INBOX"
        );
        Ok(())
    }

    /// The folder names in the answer to LIST or LSUB, as Dovecot writes them, without those that cannot be selected.
    fn listed(&mut self, command: &str) -> anyhow::Result<Vec<String>> {
        let responses = self.session.run(format!("{command} \"\" *"))?;
        let folders = responses.iter().filter(|response| {
            let attributes = response.at(2);
            response.at(1).is(command) && !attributes.has("\\Noselect") && !attributes.has("\\NonExistent")
        });
        Ok(folders.map(|response| decoded(response.at(4))).collect())
    }

    fn status(&mut self, name: String, written: String) -> anyhow::Result<OldFolder> {
        let items = "(X-GUID UIDVALIDITY UIDNEXT HIGHESTMODSEQ)";
        let responses = self.session.run(format!("STATUS {} {items}", quoted(&written)))?;
        let status = responses.iter().find(|response| response.at(1).is("STATUS"));
        let pairs = status.context("Dovecot has sent no STATUS")?.at(3).items();
        let value = |key| {
            let pair = pairs.as_chunks().0.iter().find(|[known, _]| known.is(key));
            pair.map(|[_, value]| value)
                .with_context(|| format!("Dovecot has sent no {key}"))
        };

        Ok(OldFolder {
            name,
            guid: value("X-GUID")?.text().into_owned(),
            uid_validity: value("UIDVALIDITY")?.text().parse()?,
            uid_next: value("UIDNEXT")?.text().parse()?,
            modseq: value("HIGHESTMODSEQ")?.text().parse()?,
            written,
        })
    }

    /// Converts a folder name of Dovecot to the new server's form. `None` for a folder of another owner than this session's.
    fn name_of(&self, written: &str) -> Option<String> {
        let stored = self.naming.stored(&self.naming.swapped(written), "");
        if self.is_further_public(written) {
            return self.is_public.then_some(stored);
        }
        match stored.split_once(SEPARATOR) {
            Some((PUBLIC_FOLDERS, name)) => self.is_public.then(|| name.to_owned()),
            Some((OTHER_USERS, _)) => None,
            _ => (!self.is_public).then_some(stored),
        }
    }

    fn is_further_public(&self, written: &str) -> bool {
        self.further_public
            .iter()
            .any(|prefix| written.starts_with(prefix))
    }

    /// How Dovecot would write a name of the new server.
    fn written(&self, name: &str) -> String {
        let plain = self.naming.swapped(name);
        let shown = match self.is_public {
            true if self.is_further_public(&plain) => return plain.into_owned(),
            true => self.naming.shown(&format!("{PUBLIC_FOLDERS}/{name}"), ""),
            false => self.naming.shown(name, ""),
        };
        self.naming.swapped(&shown).into_owned()
    }

    pub(super) fn named(&self, name: &str) -> Option<&OldFolder> {
        self.all.iter().find(|folder| folder.name == name)
    }

    pub(super) fn with_guid(&self, guid: &str) -> Option<&OldFolder> {
        self.all.iter().find(|folder| folder.guid == guid)
    }

    /// Renames a folder. Returns whether Dovecot has renamed the folder. The folders below it go with it.
    pub(super) fn rename(&mut self, folder: &OldFolder, name: &str) -> anyhow::Result<bool> {
        let command = format!(
            "RENAME {} {}",
            quoted(&folder.written),
            quoted(&self.written(name))
        );
        match self.session.run(command) {
            Ok(_) => self.refresh().map(|()| true),
            Err(error) if error.is::<Refused>() => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// The folder of this name, which is created if need be. A folder that never had a message gets this UIDVALIDITY.
    pub(super) fn ensure(&mut self, name: &str, uid_validity: u32) -> anyhow::Result<OldFolder> {
        if self.named(name).is_none() {
            self.session
                .run(format!("CREATE {}", quoted(&self.written(name))))?;
            // List the folders again, because some of Dovecot's mailbox formats also create the parents of the new folder.
            self.refresh()?;
        }
        let folder = self.all.iter_mut().find(|folder| folder.name == name);
        let folder = folder.context("Dovecot does not list the folder that it has created")?;

        // In some of Dovecot's mailbox formats a new UIDVALIDITY empties the folder, so no folder that was ever used gets one.
        if folder.uid_next == 1 && folder.uid_validity != uid_validity {
            self.session
                .update_folder(&folder.written, "--uid-validity", uid_validity.into())?;
            folder.uid_validity = uid_validity;
        }
        Ok(folder.clone())
    }

    /// Selects a folder, and returns the number of its messages.
    pub(super) fn select(&mut self, folder: &OldFolder) -> anyhow::Result<u32> {
        let responses = self.session.run(format!("SELECT {}", quoted(&folder.written)))?;
        let uid_validity = responses
            .iter()
            .find(|response| response.at(2).is("[UIDVALIDITY"));
        ensure!(
            uid_validity.and_then(|response| response.at(3).number()) == Some(folder.uid_validity),
            "the UIDVALIDITY of {} has changed meanwhile",
            folder.written
        );

        let count = responses.iter().rfind(|response| response.at(2).is("EXISTS"));
        count
            .and_then(|response| response.at(1).number())
            .context("Dovecot has not counted the messages")
    }

    /// Subscribes to the `wanted` names, and ends the subscriptions of the `unwanted` ones. Others stay as they are.
    pub(super) fn subscribe(
        &mut self,
        wanted: &BTreeSet<&str>,
        unwanted: &BTreeSet<&str>,
    ) -> anyhow::Result<()> {
        let mut subscribed = BTreeSet::new();
        for written in self.listed("LSUB")? {
            let Some(name) = self.name_of(&written) else {
                continue;
            };
            if unwanted.contains(name.as_str()) && !wanted.contains(name.as_str()) {
                self.session.run(format!("UNSUBSCRIBE {}", quoted(&written)))?;
            }
            subscribed.insert(name);
        }

        for folder in &self.all {
            if wanted.contains(folder.name.as_str()) && !subscribed.contains(&folder.name) {
                self.session
                    .run(format!("SUBSCRIBE {}", quoted(&folder.written)))?;
            }
        }
        Ok(())
    }
}

fn decoded(name: &ResponseItem) -> String {
    let text = name.text();
    utf7::decode(&text).unwrap_or_else(|| text.into_owned())
}

/// Encodes and quotes a folder name for an IMAP command. A quoted string is enough, because modified UTF-7 has no line ends.
pub(super) fn quoted(written: &str) -> String {
    let encoded = utf7::encode(written);
    format!("\"{}\"", encoded.replace('\\', "\\\\").replace('"', "\\\""))
}
