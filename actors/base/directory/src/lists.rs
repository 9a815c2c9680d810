//! Mailing lists: their members, and who may post. The settings of a list are in the snapshot, but its members are only in the
//! store. The queue distributes the posts.

pub mod members;
pub mod settings;

use crate::snapshot::vouching::is_same_organization;
use config::{Config, Feature, HttpsUrl};
use message::{
    AccountId, EmailAddress, ReversePath, TenantId,
    dsn::EnhancedCode,
    list::{PostHeader, member_number},
};
use operation_schema::Problem;
use runtime::{admin::AdminContext, node::Node};
use store::{
    command::{Batch, Command, MAX_BATCH, Save, SetList},
    engine::StoreError,
    key::directory::LIST_MEMBERS,
    read::{
        directory,
        outbound::{saved, saved_after},
    },
    record::{
        RecordError,
        directory::AddressOwner,
        list::{ListMember, MailingList, PostingPolicy},
        people::FormerMembership,
        spool::Screening,
    },
    view::View,
};

pub use crate::snapshot::KnownList;
use crate::{DirectorySnapshot, discovery::web_host};

/// The URL path prefix of the links that members and moderators get, such as the link to unsubscribe.
pub const LINK_PREFIX: &str = "/list/";

const NOT_ALLOWED_STATUS: EnhancedCode = EnhancedCode::new(5, 7, 2);
const MAIL_LOOP_STATUS: EnhancedCode = EnhancedCode::new(5, 4, 6);

/// A message that was sent to a mailing list, with what is known of its origin.
pub struct ListPost<'p> {
    /// The header section of the message.
    pub header: PostHeader<'p>,
    /// The return path (envelope sender) of the message.
    pub sender: &'p ReversePath,
    /// The account that submitted the message. `None` for mail from outside.
    pub login: Option<AccountId>,
    /// The results of the sender and spam checks on the message.
    pub screening: &'p Screening,
}

/// Whether a post to a mailing list is distributed, held or refused.
pub enum PostVerdict {
    /// The post is sent to the members.
    Distribute,
    /// The post is held for a moderator, for this reason.
    Hold(&'static str),
    /// The post is refused. The sender is told this status code and reason.
    Refuse(EnhancedCode, &'static str),
}

impl KnownList {
    /// Reads the mailing list with this address from the store.
    pub async fn find(context: &AdminContext, address: &EmailAddress) -> Result<Self, Problem> {
        let wanted = address.clone();
        let found = context.read(move |store| directory::find_address(&store.snapshot(), &wanted));
        match found.await?.map(|(tenant, row)| (tenant, row.address, row.owner)) {
            Some((tenant, address, AddressOwner::List(settings))) => Ok(Self {
                tenant,
                address,
                settings: *settings,
            }),
            _ => Err(Problem::not_found(format!("there is no mailing list {address}"))),
        }
    }

    /// The name of a member's record in [`LIST_MEMBERS`].
    fn member_record_name(&self, number: u64) -> String {
        format!("{}/{number:014x}", self.settings.id)
    }

    /// Reads the member with this [`member_number`], which is derived from the member's address.
    pub async fn member(&self, node: &Node, number: u64) -> Result<Option<ListMember>, Problem> {
        node.read_saved(LIST_MEMBERS, self.tenant, &self.member_record_name(number))
            .await
    }

    /// Iterates over the members in the order of their numbers, starting after the number `after` if that is given. Does
    /// blocking I/O.
    pub fn members<'v>(
        &self,
        view: &'v View,
        after: Option<u64>,
    ) -> impl Iterator<Item = Result<ListMember, StoreError>> + use<'v> {
        let prefix = format!("{}/", self.settings.id);
        let after = after.map_or_else(|| prefix.clone(), |number| self.member_record_name(number));
        saved_after(view, &LIST_MEMBERS, self.tenant, Some(&after))
            .take_while(move |row| row.as_ref().map_or(true, |(name, _)| name.starts_with(&prefix)))
            .map(|row| row.map(|(_, member)| member))
    }

    async fn all_members(&self, context: &AdminContext) -> Result<Vec<ListMember>, Problem> {
        let list = self.clone();
        let read = context.read(move |store| list.members(&store.snapshot(), None).collect::<Result<_, _>>());
        read.await
    }

    /// Builds the command that replaces the list's settings and increments its revision. The store rejects the command as stale if
    /// the list was changed or deleted since it was read.
    fn update_settings_command(&self, mut after: MailingList) -> Command {
        after.revision += 1;
        Command::SetList(Box::new(SetList {
            tenant: self.tenant,
            address: self.address.clone(),
            before: Some(self.settings.clone()),
            after,
        }))
    }

    /// Builds the write that stores the record of a member.
    pub fn saving(&self, member: &ListMember) -> Result<Save, RecordError> {
        let name = self.member_record_name(member_number(&member.address));
        Save::new(&LIST_MEMBERS, self.tenant, &name, member)
    }

    /// Builds the command that removes the member with this [`member_number`].
    pub fn removal(&self, number: u64) -> Command {
        Command::Save(Save::delete(
            &LIST_MEMBERS,
            self.tenant,
            &self.member_record_name(number),
        ))
    }

    /// The URL of one of the mailing list's web pages. `None` if no web listener with TLS is reachable from outside.
    pub fn link(&self, config: &Config, page: &str) -> Option<String> {
        let (host, port) = web_host(config)?;
        let host = host.to_owned();
        let path = format!("{LINK_PREFIX}{}/{page}", self.address);
        Some(HttpsUrl { host, port, path }.to_string())
    }

    /// Decides by the posting policy whether a post is distributed, held or refused. The SMTP session calls this to refuse early,
    /// but the decision at delivery is the one that counts.
    pub async fn judge(
        &self,
        node: &Node,
        directory: &DirectorySnapshot,
        post: ListPost<'_>,
    ) -> Result<PostVerdict, Problem> {
        if let Some(refusal) = self.refusal_under_any_policy(directory, &post) {
            return Ok(refusal);
        }

        let author = post.authenticated_author(directory);
        let is_author = |address: &EmailAddress| {
            author
                .as_ref()
                .is_some_and(|author| author.lookup_key() == address.lookup_key())
        };
        let is_moderator = self.settings.moderators.iter().any(is_author);

        let verdict = match (self.settings.policy, &author) {
            (PostingPolicy::Moderated, _) if !is_moderator => PostVerdict::Hold("the list is moderated"),
            // An unauthenticated author gets this refusal whether or not the From address is a member, so that a forger cannot
            // learn who is a member.
            (PostingPolicy::Members, None) => PostVerdict::Refuse(
                NOT_ALLOWED_STATUS,
                "Only members may post to this list, and neither SPF nor DKIM proves the address in From",
            ),
            (PostingPolicy::Members, Some(author)) if !is_moderator => {
                match self.member(node, member_number(author)).await? {
                    Some(member) if is_author(&member.address) => PostVerdict::Distribute,
                    _ => PostVerdict::Refuse(NOT_ALLOWED_STATUS, "Only members may post to this list"),
                }
            }
            (PostingPolicy::Everybody, None) if self.would_make_dmarc_pass(directory, &post) => {
                PostVerdict::Refuse(
                    NOT_ALLOWED_STATUS,
                    "From must be one address, and SPF or DKIM must prove it if it is in one of our domains",
                )
            }
            _ => PostVerdict::Distribute,
        };

        let junk = directory.junk_at_arrival(self.tenant, post.sender, post.screening);
        Ok(match verdict {
            PostVerdict::Distribute if junk.is_some() => PostVerdict::Hold("the post looks like junk"),
            verdict => verdict,
        })
    }

    /// Whether the list's DKIM signature and return path could make a post from outside pass DMARC for the address in its From
    /// field.
    fn would_make_dmarc_pass(&self, directory: &DirectorySnapshot, post: &ListPost<'_>) -> bool {
        let is_related = |author: EmailAddress| {
            let [one, other] = [&author, &self.address].map(|address| format!(".{}", address.domain()));
            let names = author.domain().name().zip(self.address.domain().name());

            names.is_some_and(|(one, other)| is_same_organization(one, other))
                || one.ends_with(&other)
                || other.ends_with(&one)
                || directory.domain_in_tenant(self.tenant, &author).is_some()
        };
        post.screening.is_checked && post.header.author().is_none_or(is_related)
    }

    /// The refusals that apply under every posting policy: for a disabled list, a mail loop, a bounce or an automatic reply.
    fn refusal_under_any_policy(
        &self,
        directory: &DirectorySnapshot,
        post: &ListPost<'_>,
    ) -> Option<PostVerdict> {
        // A null return path alone does not mean a bounce: automatically generated alerts have one, too. RFC 3834 §5
        let is_bounce = (*post.sender == ReversePath::Null
            && !post.header.has("auto-submitted", "auto-generated"))
            || post.header.has("content-type", "multipart/report");
        let (status, reason) = if !directory.has(self.tenant, Feature::Lists) {
            (NOT_ALLOWED_STATUS, "This list is disabled")
        } else if post.header.loops().any(|list| directory.list(&list).is_some()) {
            // Also refuse a post that another local list has distributed. Lists of lists would multiply a post without bound.
            (
                MAIL_LOOP_STATUS,
                "A list of this server has distributed this message already",
            )
        } else if is_bounce || post.header.has("auto-submitted", "auto-replied") {
            (
                NOT_ALLOWED_STATUS,
                "This list takes no bounces and no automatic replies",
            )
        } else {
            return None;
        };
        Some(PostVerdict::Refuse(status, reason))
    }
}

impl ListPost<'_> {
    /// The address in From, if it is authenticated: by a login, by DMARC, or because it equals a return path that SPF or DKIM has
    /// confirmed.
    fn authenticated_author(&self, directory: &DirectorySnapshot) -> Option<EmailAddress> {
        let author = self.header.author()?;
        // Trust the envelope sender as proof of the From address only if SPF and DKIM results were recorded for this message. A message
        // that a Sieve script has redirected has none: its envelope sender still counts as verified, but the script may have edited
        // From.
        let is_sender = !self.screening.fields.is_empty()
            && matches!(self.sender, ReversePath::Address(return_path) if return_path.lookup_key() == author.lookup_key());
        let is_proven = match self.login {
            // The author is a masked (disposable) address. Submission has already checked that this address belongs to the
            // logged-in account.
            Some(_) if directory.tenant_of_mask(&author).is_some() => true,
            Some(account) => directory.may_send_as(account, &author),
            None => self.screening.is_author_proven || (self.screening.is_sender_proven && is_sender),
        };
        is_proven.then_some(author)
    }
}

/// All mailing lists of a tenant, each with the membership record of the address `member`, if there is one. Does blocking I/O.
fn lists_with_membership(
    view: &View,
    tenant: TenantId,
    member: &EmailAddress,
) -> Result<Vec<(KnownList, Option<ListMember>)>, StoreError> {
    let mut all = Vec::new();
    let number = member_number(member);
    directory::addresses(view, tenant, |row| {
        if let AddressOwner::List(settings) = row.owner {
            all.push(KnownList {
                tenant,
                address: row.address,
                settings: *settings,
            });
        }
    })?;
    let with_member = |list: KnownList| {
        saved(view, &LIST_MEMBERS, tenant, &list.member_record_name(number)).map(|member| (list, member))
    };
    all.into_iter().map(with_member).collect()
}

/// The mailing lists of a tenant of which an address is a member. Does blocking I/O.
pub fn memberships(
    view: &View,
    tenant: TenantId,
    member: &EmailAddress,
) -> Result<Vec<KnownList>, StoreError> {
    let lists = lists_with_membership(view, tenant, member)?.into_iter();
    Ok(lists
        .filter_map(|(list, member)| member.and(Some(list)))
        .collect())
}

/// Builds the commands that replace `old` by `new` among the members and moderators of all lists of a tenant. If `new` is `None`,
/// the commands remove `old`. Does blocking I/O.
pub(crate) fn plan_member_replacement(
    view: &View,
    tenant: TenantId,
    old: &EmailAddress,
    new: Option<&EmailAddress>,
) -> Result<Vec<Command>, Problem> {
    let mut commands = Vec::new();
    let key = old.lookup_key();
    for (list, member) in lists_with_membership(view, tenant, old)? {
        let mut after = list.settings.clone();
        after.moderators.retain(|moderator| moderator.lookup_key() != key);
        let is_moderator = after != list.settings;
        if is_moderator || member.is_some() {
            if is_moderator && let Some(new) = new {
                after.moderators.push(new.clone());
            }
            commands.push(list.update_settings_command(after));
        }

        let Some(member) = member else { continue };
        commands.push(list.removal(member_number(old)));
        if let Some(address) = new.cloned() {
            commands.push(Command::Save(list.saving(&ListMember { address, ..member })?));
        }
    }
    Ok(commands)
}

/// Returns the memberships and moderator roles of an address in a tenant's lists, and the commands that remove them. Does
/// blocking I/O.
pub(crate) fn plan_leaving_lists(
    view: &View,
    tenant: TenantId,
    address: &EmailAddress,
) -> Result<(Vec<FormerMembership>, Vec<Command>), Problem> {
    let key = address.lookup_key();
    let mut former = Vec::new();
    for (list, member) in lists_with_membership(view, tenant, address)? {
        let is_moderator = list
            .settings
            .moderators
            .iter()
            .any(|moderator| moderator.lookup_key() == key);
        if is_moderator || member.is_some() {
            former.push(FormerMembership {
                list: list.address,
                member,
                is_moderator,
            });
        }
    }
    Ok((former, plan_member_replacement(view, tenant, address, None)?))
}

/// Builds the commands that restore the memberships which [`plan_leaving_lists`] removed, and a warning for each list that no longer
/// exists. Does blocking I/O.
pub(crate) fn plan_rejoining_lists(
    view: &View,
    tenant: TenantId,
    address: &EmailAddress,
    former: Vec<FormerMembership>,
) -> Result<(Vec<Command>, Vec<String>), Problem> {
    let mut commands = Vec::new();
    let mut notes = Vec::new();
    for FormerMembership {
        list,
        member,
        is_moderator,
    } in former
    {
        let found = directory::address(view, tenant, &list.lookup_key())?;
        let Some(AddressOwner::List(settings)) = found.map(|found| found.owner) else {
            notes.push(format!(
                "it is not back on the list {list}, which no longer exists"
            ));
            continue;
        };
        let known = KnownList {
            tenant,
            address: list,
            settings: *settings,
        };

        let mut after = known.settings.clone();
        if is_moderator && !after.moderators.contains(address) {
            after.moderators.push(address.clone());
        }
        commands.push(known.update_settings_command(after));
        if let Some(member) = member {
            let address = address.clone();
            commands.push(Command::Save(known.saving(&ListMember { address, ..member })?));
        }
    }
    Ok((commands, notes))
}

/// Removes an address from the members and moderators of all lists of a tenant.
pub async fn leave_all(
    context: &AdminContext,
    tenant: TenantId,
    member: &EmailAddress,
) -> Result<(), Problem> {
    let member = member.clone();
    let commands =
        context.read(move |store| plan_member_replacement(&store.snapshot(), tenant, &member, None));
    propose_all(context, commands.await?).await
}

async fn propose_all(context: &AdminContext, commands: Vec<Command>) -> Result<(), Problem> {
    for part in commands.chunks(MAX_BATCH) {
        context
            .propose_until_taken(Command::Batch(Batch(part.to_vec())))
            .await?;
    }
    Ok(())
}
