//! Copies who may use a folder, and what the user has read in the folders of others. Its functions block.

use std::collections::{BTreeMap, BTreeSet};

use directory::{DirectorySnapshot, current_snapshot};
use message::{
    AccountId,
    mailbox::{FlagChange, Flags, Keywords, Rights, SystemFlags, Uid},
};
use operation_schema::Problem;
use store::{
    command::{ChangeFlags, Command, MAX_FLAGGED, Save, SetAcl},
    key::{
        mailbox::MailboxKey,
        people::{OWN_SEEN, own_seen},
    },
    read::{
        mailbox::{self, ALL_UIDS},
        mirror, people,
    },
    record::{people::ANYONE, properties::MAX_GRANTEES, seen::OwnSeen},
};

use super::{
    account::AccountMirror,
    fetch::{self, SourceMessages},
    listing::{Listing, Owner, SourceFolder, collect},
};
use crate::remote::{
    client::{ImapClient, RemoteError, Result, quoted},
    session::RemoteSession,
};

impl AccountMirror {
    pub(super) async fn copy_rights(
        &mut self,
        session: &mut RemoteSession,
        folder: &SourceFolder,
        key: MailboxKey,
        has_acl: bool,
    ) -> Result<()> {
        let entries = match &self.facts.rights {
            Some(given) => given.get(&folder.written).cloned().unwrap_or_default(),
            None if has_acl => match session
                .run(async |client| ask_acl(client, &folder.encoded).await)
                .await
            {
                Err(RemoteError::Refused(why)) => {
                    self.report.leave_out(
                        format!("{}, rights", folder.written),
                        format!("{why}; give them with mailbox share"),
                    );
                    return Ok(());
                }
                entries => entries?,
            },
            // A server without ACLs shows its public folders to everybody.
            None if self.is_public() => vec![("anyone".to_owned(), "lrswipkxte".to_owned())],
            None => return Ok(()),
        };

        let directory = current_snapshot(&self.context).await?;
        let wanted = self.grants(&directory, folder, &entries);
        let before = BTreeMap::from_iter(mailbox::acl(&self.view(), key).map_err(Problem::from)?);

        let mut commands = Vec::new();
        let removed = before.keys().filter(|grantee| !wanted.contains_key(grantee));
        for &grantee in removed.chain(
            wanted
                .keys()
                .filter(|grantee| wanted.get(grantee) != before.get(grantee)),
        ) {
            let add = wanted.get(&grantee).copied().unwrap_or(Rights::NONE);
            commands.push(Command::SetAcl(SetAcl {
                mailbox: key,
                grantee,
                remove: Rights::ALL,
                add,
            }));
        }
        Ok(self.commit(commands).await.map_err(Problem::from)?)
    }

    /// Converts a folder's ACL into rights by account. On this server rights only add up, so a negative entry, which takes rights away,
    /// must be reported.
    fn grants(
        &mut self,
        directory: &DirectorySnapshot,
        folder: &SourceFolder,
        entries: &[(String, String)],
    ) -> BTreeMap<AccountId, Rights> {
        let mut grants: BTreeMap<AccountId, Rights> = BTreeMap::new();
        let mut denied = Vec::new();
        for (identifier, letters) in entries {
            let rights = parse_rights(letters);
            let what = format!("{}, rights of {identifier}", folder.written);
            match self.grantees(directory, identifier.trim_start_matches(['#', '-'])) {
                Some(grantees) if identifier.trim_start_matches('#').starts_with('-') => {
                    denied.push((what, grantees, rights))
                }
                Some(grantees) => {
                    for grantee in grantees.into_iter().filter(|grantee| *grantee != self.owner) {
                        let granted = grants.entry(grantee).or_default();
                        *granted = granted.with(rights);
                    }
                }
                // Ignore Dovecot's global ACL entries, which begin with `#`. They mostly name a master user.
                None if identifier.starts_with('#') => {}
                None => self.report.note(format!(
                    "{what}: there is no such account or group, so they were dropped"
                )),
            }
        }

        // In Dovecot, a user's own ACL entry replaces the entry for `anyone`. Here the two add up, so report users who gain rights by
        // that.
        let of_anyone = grants.get(&ANYONE).copied().unwrap_or_default();
        for (&grantee, rights) in grants.iter().filter(|(_, rights)| !rights.has(of_anyone)) {
            let name = directory
                .address(grantee)
                .map(ToString::to_string)
                .unwrap_or_default();
            denied.push((
                format!("{}, rights of {name}", folder.written),
                Vec::new(),
                of_anyone.without(*rights),
            ));
        }
        for (what, grantees, rights) in denied {
            for grantee in grantees {
                grants
                    .entry(grantee)
                    .and_modify(|granted| *granted = granted.without(rights));
            }
            if let Some(granted) = grants.get_mut(&ANYONE).filter(|granted| granted.has_any(rights)) {
                *granted = granted.without(rights);
                self.report.leave_out(what, format!("an exception from the rights of anyone is not possible, so anyone has lost {rights}; give them to a group with mailbox share"));
            }
        }

        grants.retain(|_, rights| *rights != Rights::NONE);
        if grants.len() > MAX_GRANTEES {
            let why = format!("more than {MAX_GRANTEES} accounts have some; use group add and mailbox share");
            self.report.leave_out(format!("{}, rights", folder.written), why);
            grants.clear();
        }
        grants
    }

    /// The accounts that an identifier stands for; `None` if it is unknown.
    fn grantees(&self, directory: &DirectorySnapshot, identifier: &str) -> Option<Vec<AccountId>> {
        let account = |name: &str| {
            let address = if name.contains('@') {
                name.to_owned()
            } else {
                format!("{name}@{}", self.domain)
            };
            directory
                .account(&address.to_lowercase())
                .filter(|account| directory.tenant(*account) == Some(self.tenant))
        };
        match identifier.trim_start_matches('!') {
            "anyone" | "authenticated" => Some(vec![ANYONE]),
            "owner" => Some(Vec::new()),
            name => match name.strip_prefix('$') {
                Some(group) => Some(
                    self.facts
                        .groups
                        .get(group)?
                        .iter()
                        .filter_map(|member| account(member))
                        .collect(),
                ),
                None => Some(vec![account(name)?]),
            },
        }
    }

    /// Copies the user's own `\Seen` marks in shared and public folders. A folder whose owner is not mirrored yet is skipped.
    pub(super) async fn copy_read_marks(
        &mut self,
        session: &mut RemoteSession,
        listing: &Listing,
    ) -> Result<()> {
        let directory = current_snapshot(&self.context).await?;
        for folder in &listing.folders {
            let owner = match &folder.owner {
                Owner::Public => directory.public_owner(self.tenant),
                Owner::Other(address) if self.facts.has_own_seen => {
                    directory.account(&address.to_lowercase())
                }
                Owner::Other(_) | Owner::User => None,
            };
            let Some(owner) = owner.filter(|owner| *owner != self.user) else {
                continue;
            };
            let copy = mirror::mirror(&self.view(), self.tenant, owner).map_err(Problem::from)?;
            let Some(known) = copy.and_then(|mut copy| copy.folders.remove(&folder.name)) else {
                continue;
            };

            let examined = match session.examine(&folder.encoded).await {
                // Skip a folder that the user may list, but not read.
                Err(RemoteError::Refused(_)) => continue,
                examined => examined?,
            };
            let mut source = SourceMessages::default();
            if examined.messages > 0 && examined.uid_validity == known.uid_validity {
                source = session
                    .run(async |client| fetch::list_messages(client, 1, false, &Keywords::default()).await)
                    .await?;
            }
            // Ignore UIDs beyond the mirrored ones, because on this server they belong to other messages.
            source.by_uid.split_off(&known.uid_next);
            self.mark(MailboxKey::new(self.tenant, owner, known.mailbox), &source)
                .await?;
        }
        Ok(())
    }

    async fn mark(&self, key: MailboxKey, source: &SourceMessages) -> std::result::Result<(), Problem> {
        let view = self.view();
        let marks = people::own_seen(&view, self.tenant, key.account, self.user)?.unwrap_or_default();
        if !view.has(&own_seen(self.tenant, key.account, self.user))? && self.facts.has_own_seen {
            // Save an empty record: its mere existence gives the user their own `\Seen` flags in this account's folders, also for later
            // mail.
            let save = Save::new(
                &OWN_SEEN,
                self.tenant,
                &format!("{}/{}", key.account, self.user),
                &OwnSeen::default(),
            )?;
            self.commit(vec![Command::Save(save.replacing::<OwnSeen>(None)?)])
                .await?;
        }

        let mut read = BTreeSet::new();
        let mut unread = BTreeSet::new();
        mailbox::each_message(&view, key, ALL_UIDS, |uid, row| {
            let was_unseen = marks.flags(row.document, row.flags.system).unseen();
            match source
                .by_uid
                .get(&uid.get())
                .map(|message| message.flags.system.unseen())
            {
                Some(false) if was_unseen => drop(read.insert(uid)),
                Some(true) if !was_unseen && !self.record.is_finished => drop(unread.insert(uid)),
                _ => {}
            }
        })?;

        let seen = Flags::new(SystemFlags::SEEN, []);
        for (uids, change) in [
            (read, FlagChange::Add(seen.clone())),
            (unread, FlagChange::Remove(seen)),
        ] {
            for uids in Vec::<Uid>::from_iter(uids).chunks(MAX_FLAGGED) {
                let change = ChangeFlags {
                    mailbox: key,
                    uids: uids.to_vec(),
                    change: change.clone(),
                    unchanged_since: None,
                };
                self.commit(vec![change.by(Some(self.user))]).await?;
            }
        }
        Ok(())
    }
}

async fn ask_acl(client: &mut ImapClient, folder: &[u8]) -> Result<Vec<(String, String)>> {
    let responses = collect(client, &[b"GETACL ", &quoted(folder)?[..]].concat(), "ACL").await?;
    let words = responses
        .first()
        .and_then(|response| response.items().get(3..))
        .unwrap_or_default();
    Ok(words
        .as_chunks()
        .0
        .iter()
        .map(|[identifier, rights]| (identifier.text().into(), rights.text().into()))
        .collect())
}

/// Parses the letters of IMAP rights. A server that knows RFC 4314 adds `c` and `d` for older clients as soon as one of their rights is
/// given.
fn parse_rights(letters: &str) -> Rights {
    let is_modern = letters.contains(['k', 'x', 't', 'e']);
    let meant = letters
        .chars()
        .filter(|letter| !is_modern || !matches!(letter, 'c' | 'd'));
    meant
        .filter_map(|letter| Rights::parse(letter.encode_utf8(&mut [0; 4])))
        .fold(Rights::NONE, Rights::with)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_letters_for_older_clients_give_no_further_rights() {
        assert_eq!(parse_rights("lrtd"), Rights::parse("lrt").unwrap());
        assert_eq!(parse_rights("lrd"), Rights::parse("lrxte").unwrap());
        assert_eq!(parse_rights("lrn9"), Rights::parse("lr").unwrap());
    }
}
