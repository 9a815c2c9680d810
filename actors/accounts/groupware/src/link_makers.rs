//! Who has made a public link. A link works only while that credential is valid. Afterwards it is paused, until somebody who may
//! publish confirms it. A link whose maker is not recorded is never paused.

use std::fmt;

use directory::{
    DirectorySnapshot,
    credentials::{CredentialRef, Ended, Purpose, long_requests::RequestCredential, made, provenance},
};
use operation_schema::Problem;
use store::{
    command::Command,
    key::{credential::PROVENANCES, mailbox::MailboxKey},
    read::{collection as stored, outbound::saved},
    record::collection::{AccessLevel, Item},
};

use crate::{
    error::{GroupwareError, Result},
    file_links::FILE_LINK,
    reader::Reader,
    user::User,
};

/// The state of a public link.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct PublicLink {
    /// The credential that has made or last confirmed the link, if that is recorded.
    pub maker: Option<CredentialRef>,
    /// Why the link is paused. `None` if it works.
    pub pause: Option<LinkPause>,
}

/// Why a public link is paused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LinkPause {
    /// The credential of its maker has ended.
    Credential(Ended),
    /// The link was made by a colleague who may no longer write to these files.
    ShareEnded,
}

impl fmt::Display for LinkPause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Credential(ended) => ended.fmt(f),
            Self::ShareEnded => f.write_str("the files are no longer shared with its maker"),
        }
    }
}

impl Reader<'_> {
    /// The public link of a collection, if it has one. The caller checks that the user may know this.
    pub fn collection_link(
        &self,
        directory: &DirectorySnapshot,
        key: MailboxKey,
    ) -> Result<Option<PublicLink>> {
        let Some(secret) = stored::collection(self.view, key)?.and_then(|(row, _)| row.link) else {
            return Ok(None);
        };
        self.public_link(directory, key, &made::collection_link(key, &secret))
            .map(Some)
    }

    /// The public link of a file, if it has one.
    pub fn file_link(
        &self,
        directory: &DirectorySnapshot,
        key: MailboxKey,
        file: &Item,
    ) -> Result<Option<PublicLink>> {
        let Some(property) = file.properties.get(FILE_LINK) else {
            return Ok(None);
        };
        let mut link = self.public_link(directory, key, &made::file_link(key, file.id, property))?;

        if link.pause.is_none()
            && let Some(maker) = link.maker.as_ref().and_then(|maker| maker.account)
            && maker != key.account
        {
            let as_maker = Reader::new(self.store, self.view, self.tenant, maker, self.now);
            match as_maker.open(key) {
                Ok(files) if files.access >= AccessLevel::Write => {}
                Ok(_) | Err(GroupwareError::NotFound) => link.pause = Some(LinkPause::ShareEnded),
                Err(error) => return Err(error),
            }
        }
        Ok(Some(link))
    }

    fn public_link(&self, directory: &DirectorySnapshot, key: MailboxKey, name: &str) -> Result<PublicLink> {
        let Some(record) = saved(self.view, &PROVENANCES, key.tenant, name)? else {
            return Ok(PublicLink {
                maker: None,
                pause: None,
            });
        };

        let maker = record.credential;
        let pause = match directory.check_credential(&maker, Purpose::Deferred, self.now) {
            Ok(()) => None,
            // While the owner is suspended, none of their links works anyway. Do not pause the link, so that it needs no confirmation
            // after the suspension.
            Err(Ended::AccountSuspended) if maker.account == Some(key.account) => None,
            Err(ended @ Ended::NotLoaded) => return Err(Problem::unavailable(ended.to_string()).into()),
            Err(ended) => Some(LinkPause::Credential(ended)),
        };
        Ok(PublicLink {
            maker: Some(maker),
            pause,
        })
    }
}

impl User {
    /// The command that records the user's credential as the maker of a link. `None` if there is no credential, or a node of the
    /// cluster has an older version.
    pub(crate) async fn record_maker(&self, name: &str) -> Result<Option<Command>> {
        let Some(credential) = self.credential() else {
            return Ok(None);
        };
        let node = &self.groupware.node;
        Ok(provenance::record(node, self.tenant, name, credential.clone(), None).await?)
    }

    /// Lets this guest use a public link, for as long as the credential that created the link is valid. A paused link gives the same
    /// error as an unknown one.
    pub(crate) fn following(self, link: Option<PublicLink>) -> Result<Self> {
        let Some(PublicLink { maker, pause: None }) = link else {
            return Err(GroupwareError::NotFound);
        };
        Ok(match maker {
            Some(maker) => self.with_credential(maker, Purpose::Deferred),
            None => self,
        })
    }

    /// Binds this user to `credential`. The public links that the user makes record that credential as their maker, and file
    /// transfers stop when it no longer holds for `purpose`.
    #[must_use]
    pub fn with_credential(mut self, credential: CredentialRef, purpose: Purpose) -> Self {
        let groupware = &self.groupware;
        let credential =
            RequestCredential::new(&groupware.directory, groupware.node.clock, credential, purpose);
        self.credential = Some(credential.into());
        self
    }
}
