//! Chooses the masked address from which a submitted message is sent, and checks that its author may use that address.

use std::sync::Arc;

use directory::{
    DirectorySnapshot, Resolution,
    masks::{self, conversations::Conversation},
};
use message::{AccountId, EmailAddress, ReversePath};
use operation_schema::Problem;
use search::masking::Ownership;
use smtp::{SmtpReply, reply::table};
use store::blob::PendingBlob;

use super::{
    Authorship, ChosenMask,
    answered::{AnsweredMail, OriginalSearch, ReplyTarget},
    lookup_failure_reply, masking_refusal,
    originals::Original,
};
use crate::{SmtpSession, text::forged_author_reply};

impl SmtpSession {
    /// Whether `address` is a masked address that the logged-in user may not send from.
    pub(crate) async fn is_foreign_mask(&self, address: &EmailAddress) -> Result<bool, SmtpReply> {
        let Some(login) = self.login() else {
            return Ok(false);
        };
        if self.directory().tenant_of_mask(address).is_none() {
            return Ok(false);
        }

        let owner = Box::pin(self.owner_of_mask(address)).await?;
        Ok(!owner
            .is_some_and(|owner| owner == login.account || self.replies_as_delegate(login.account, owner)))
    }

    async fn owner_of_mask(&self, mask: &EmailAddress) -> Result<Option<AccountId>, SmtpReply> {
        let Some(tenant) = self.directory().tenant_of_mask(mask) else {
            return Ok(None);
        };
        // Catch up with the cluster first, because another node may have created the masked address a moment ago.
        self.parts
            .logins
            .directory
            .catch_up()
            .await
            .map_err(lookup_failure_reply)?;

        let mask = mask.clone();
        let read = self
            .parts
            .node
            .try_read(move |store| masks::owner(&store.snapshot(), tenant, &mask));
        read.await.map_err(lookup_failure_reply)
    }

    /// Whether `delegate` is replying to a message in the mailbox of `owner`, and may send as that owner.
    fn replies_as_delegate(&self, delegate: AccountId, owner: AccountId) -> bool {
        let directory = self.directory();
        matches!(self.answered.as_deref(), Some(AnsweredMail::Stored(mailbox, _)) if mailbox.account == owner)
            && directory
                .address(owner)
                .is_some_and(|address| directory.may_send_as(delegate, address))
    }

    /// Chooses the masked address for a message: the one that it names as its sender, or the one whose mail it replies to.
    pub(super) async fn choose_mask(
        &self,
        account: AccountId,
        authorship: &Authorship,
        blob: &PendingBlob,
    ) -> Result<Option<ChosenMask>, SmtpReply> {
        let directory = self.directory();
        let named = self.find_mask_among_senders(account, &authorship.authors).await?;
        let answered = self.answered.as_deref().copied().unwrap_or_default();
        if named.is_none() && !authorship.may_be_answer && !matches!(answered, AnsweredMail::Stored(..)) {
            return Ok(None);
        }
        let author = authorship.authors.first();

        // Also search the mail of the account in From: a delegate replies with the owner's address, and a team member with the
        // team's.
        let mut accounts = vec![account];
        accounts.extend(author.and_then(|author| account_of(&directory, author)));
        accounts.dedup();
        let search = Arc::new(OriginalSearch {
            tenant: self.tenant(),
            accounts,
            recipients: self.recipients_before_alias_expansion(),
            answered,
        });

        let (address, originals) = match self
            .find_reply_target(account, &search, named.clone(), blob)
            .await?
        {
            ReplyTarget::Masked(mask, originals) => (mask, originals),
            ReplyTarget::Doubtful(mask) => return Err(ambiguous_reply_refusal(&mask, named.is_some())),
            ReplyTarget::Unmasked => match named {
                Some(mask) => (mask, Vec::new()),
                None => return Ok(None),
            },
        };
        let owner = self
            .check_right_to_mask(account, &address, &search, &originals)
            .await?;

        // Refuse if From is a team's or somebody else's address. Masking would replace it, so a customer of the team would get
        // the reply from a member's private masked address.
        if let Some(author) =
            author.filter(|author| is_team_or_foreign_address(&directory, author, [account, owner]))
        {
            return Err(masking_refusal(&format!(
                "This answers mail to the masked address {address}, and cannot be sent as {author}: \
                 answer from the masked address, or write a new message"
            )));
        }
        Ok(Some(ChosenMask {
            address,
            owner,
            originals: originals.iter().map(|original| original.message).collect(),
        }))
    }

    /// Checks that the user may use From and Sender, and returns the first masked address among them and the return path.
    async fn find_mask_among_senders(
        &self,
        account: AccountId,
        authors: &[EmailAddress],
    ) -> Result<Option<EmailAddress>, SmtpReply> {
        for author in authors {
            // Check the addresses in From and Sender again, after loading them from the directory. In the first check of the
            // header, an address that was not loaded yet may have been mistaken for a subaddress (`user+tag`) of the user's own.
            self.load_directory_entries(author).await?;
            let is_allowed = self.directory().tolerates_sender(account, author)
                || self.may_send_as(&ReversePath::Address(author.clone()));
            if !is_allowed || self.is_foreign_mask(author).await? {
                return Err(forged_author_reply());
            }
        }

        // The return path was checked at MAIL.
        let return_path = match self.mail().map(|mail| &mail.reverse_path) {
            Some(ReversePath::Address(sender)) => Some(sender),
            _ => None,
        };
        let directory = self.directory();
        Ok(authors
            .iter()
            .chain(return_path)
            .find_map(|sender| directory.mask_of(sender)))
    }

    /// Finds out which mail the message replies to. For an account without masked addresses, this costs only one store read.
    async fn find_reply_target(
        &self,
        account: AccountId,
        search: &Arc<OriginalSearch>,
        named: Option<EmailAddress>,
        blob: &PendingBlob,
    ) -> Result<ReplyTarget, SmtpReply> {
        let node = &self.parts.node;
        let asked = Arc::clone(search);
        let known = node.try_read(move |store| match asked.target_named_by_client(store)? {
            None if !asked.any_account_has_masks(store)? => Ok(Some(ReplyTarget::Unmasked)),
            target => Ok::<_, Problem>(target),
        });
        if let Some(target) = known.await.map_err(lookup_failure_reply)? {
            return Ok(target);
        }

        let text = self.read_whole_text(blob).await?;
        let search = Arc::clone(search);
        let found = node.read_for(account, move |store| {
            let answer = Conversation::of(&text).with_parts(&text);
            match named {
                Some(mask) => search.check_chosen_mask(store, &answer, mask),
                None => search.infer_target(store, &answer),
            }
        });
        found
            .await
            .or(Err(table::LOCAL_ERROR))?
            .map_err(lookup_failure_reply)
    }

    /// Returns the account that owns the masked address, or a refusal if the user may not send from that address.
    async fn check_right_to_mask(
        &self,
        account: AccountId,
        mask: &EmailAddress,
        search: &OriginalSearch,
        originals: &[Original],
    ) -> Result<AccountId, SmtpReply> {
        // The domain of the masked address must still belong to this tenant. Otherwise the message could be signed with another
        // tenant's DKIM keys.
        if self.directory().tenant_of_mask(mask) != Some(search.tenant) {
            return Err(masking_refusal(
                "This answers mail to a masked address whose domain was deleted: write a new message",
            ));
        }

        // A user can upload a message whose header names anybody's masked address. So another account's masked address may be used
        // only if the messages that are being replied to are in that account's mailboxes.
        let is_allowed = |owner: &AccountId| {
            let has_original = originals
                .iter()
                .all(|original| original.mailbox.account == *owner);
            let writes_as_owner =
                search.accounts.contains(owner) || self.replies_as_delegate(account, *owner);
            *owner == account || (writes_as_owner && has_original)
        };
        self.owner_of_mask(mask).await?.filter(is_allowed).ok_or_else(|| {
            masking_refusal("This answers mail to the masked address of another account: write a new message")
        })
    }
}

/// The account or team that has an address.
fn account_of(directory: &DirectorySnapshot, address: &EmailAddress) -> Option<AccountId> {
    let untagged = address.base();
    directory
        .local_user(&untagged)
        .or_else(|| directory.account(&untagged.lookup_key()))
}

/// Whether `address` is a local address that belongs to none of `accounts`, such as the address of a team.
fn is_team_or_foreign_address(
    directory: &DirectorySnapshot,
    address: &EmailAddress,
    accounts: [AccountId; 2],
) -> bool {
    directory.tenant_of_mask(address).is_none()
        && matches!(directory.resolve(address), Resolution::Local(..))
        && accounts
            .iter()
            .all(|account| directory.ownership(*account, address) == Ownership::Foreign)
}

fn ambiguous_reply_refusal(mask: &EmailAddress, is_named: bool) -> SmtpReply {
    if is_named {
        return masking_refusal(&format!(
            "The message that you answer did not come to {mask}, although its header says so. \
             An answer from there would show that both addresses are yours: choose another sender"
        ));
    }
    masking_refusal(&format!(
        "The server cannot tell whether this answers mail to your masked address {mask} or other mail. \
         Begin it anew in the web app, enter the masked address as the sender, or write a new message with a subject of its own"
    ))
}
