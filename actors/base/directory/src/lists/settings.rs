//! Operations that add, change, show and delete mailing lists.

use config::Feature;
use message::{
    EmailAddress,
    list::{MAX_LIST_LOCAL_PART, is_list_address, member_number},
};
use operation_schema::{Problem, Spec};
use runtime::admin::{AdminContext, Arg, Call, Changed, Notes, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    command::{Batch, Command, DeleteAlias, SetList},
    key::directory::LIST_MEMBERS,
    read::{outbound::saved, tenant::plan},
    record::{
        directory::{Address, AddressOwner},
        list::{MAX_LIST_NAME_OCTETS, MAX_MODERATORS, MailingList, PostingPolicy},
    },
    store::Store,
};

use super::{KnownList, propose_all};
use crate::{
    addresses::{check_new_alias, check_target, commit_new_address, warn_of_unknown_targets},
    argument, commit,
    listing::{AddressSource, Listing},
    snapshot::index::AddressKind,
};

/// Who may post, besides the moderators.
#[derive(Clone, Copy, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum ListPolicy {
    Everybody,
    Members,
    Moderated,
}

/// The settings of a mailing list that a request can give.
#[derive(Deserialize, JsonSchema)]
struct ListOptions {
    /// Who may post (at first: members)
    policy: Option<ListPolicy>,
    /// The name that mail programs show
    name: Option<String>,
    /// Addresses that may always post, and that approve held posts; replaces the present ones
    moderators: Option<Vec<Arg<EmailAddress>>>,
}

impl ListOptions {
    fn apply(self, mut list: MailingList) -> Result<MailingList, Problem> {
        list.policy = match self.policy {
            None => list.policy,
            Some(ListPolicy::Everybody) => PostingPolicy::Everybody,
            Some(ListPolicy::Members) => PostingPolicy::Members,
            Some(ListPolicy::Moderated) => PostingPolicy::Moderated,
        };
        list.name = self.name.unwrap_or(list.name);
        if let Some(moderators) = self.moderators {
            list.moderators = moderators.into_iter().map(|moderator| moderator.0).collect();
        }

        if list.name.len() > MAX_LIST_NAME_OCTETS || list.name.contains(char::is_control) {
            let error = format!("the name must be one line of at most {MAX_LIST_NAME_OCTETS} bytes");
            return Err(Problem::usage(error).in_field("name"));
        }
        let least = usize::from(list.policy == PostingPolicy::Moderated);
        if !(least..=MAX_MODERATORS).contains(&list.moderators.len()) {
            let error = format!("this list needs {least} to {MAX_MODERATORS} moderators");
            return Err(Problem::usage(error).in_field("moderators"));
        }
        list.moderators
            .iter()
            .try_for_each(|moderator| check_target(moderator).map(drop))?;
        Ok(list)
    }
}

/// Add a mailing list
#[derive(Deserialize, JsonSchema)]
pub struct MailingListAdd {
    /// Address of the new list, in a local domain
    address: Arg<EmailAddress>,
    #[serde(flatten)]
    options: ListOptions,
}

impl Operation for MailingListAdd {
    const SPEC: Spec = Spec::change("mailing-list add", "mailing-list delete");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let address = self.address.0;
        if !is_list_address(&address) {
            let error =
                format!("a list has at most {MAX_LIST_LOCAL_PART} of a-z, 0-9, -, _ and . before the @");
            return Err(Problem::usage(error).in_field("address"));
        }
        let after = self.options.apply(MailingList {
            id: context.ids.id(),
            name: String::new(),
            policy: PostingPolicy::Members,
            moderators: Vec::new(),
            revision: 0,
        })?;

        let wanted = address.clone();
        let tenant = context
            .read(move |store| {
                let view = store.snapshot();
                let tenant = check_new_alias(&view, &wanted)?;
                if !plan(&view, tenant)?.has(Feature::Lists.word()) {
                    return Err(Problem::not_allowed(
                        "the tier of the tenant has no mailing lists",
                    ));
                }
                Ok(tenant)
            })
            .await?;

        let change = call
            .change(format!("add the mailing list {address}"))
            .undone_by(format!("mailing-list delete {address}"));
        let work_context = context.clone();
        let work = async move {
            let mut notes =
                warn_of_unknown_targets(&work_context, &address, after.moderators.clone()).await?;
            let set = SetList {
                tenant,
                address: address.clone(),
                before: None,
                after,
            };
            commit_new_address(&work_context, Command::SetList(Box::new(set)), &address).await?;

            if crate::discovery::web_host(&work_context.config()).is_none() {
                let note = "members can unsubscribe only by mail: one-click needs web.url, or a public web listener with TLS";
                notes.notes.push(note.to_owned());
            }
            Ok(notes)
        };
        change.make(context, work).await
    }
}

/// Change the posting policy, the name or the moderators of a mailing list
#[derive(Deserialize, JsonSchema)]
pub struct MailingListSet {
    /// Address of the list
    #[schemars(extend("format" = "list"))]
    address: Arg<EmailAddress>,
    #[serde(flatten)]
    options: ListOptions,
}

impl Operation for MailingListSet {
    const SPEC: Spec = Spec::change("mailing-list set", "mailing-list set");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let list = KnownList::find(context, &self.address).await?;
        let KnownList {
            address, settings, ..
        } = &list;
        let after = self.options.apply(settings.clone())?;
        let mut change = call.change(format!("change the mailing list {address}"));
        // Offer no undo for adding the first moderators, because the command line cannot express an empty list of moderators.
        if after.moderators.is_empty() || !settings.moderators.is_empty() {
            let policy = format!("{:?}", settings.policy).to_lowercase();
            let moderators = settings
                .moderators
                .iter()
                .map(|moderator| format!(" --moderators {}", argument(moderator)));
            let name = argument(&settings.name);
            let moderators = String::from_iter(moderators);
            change = change.undone_by(format!(
                "mailing-list set {address} --policy {policy} --name {name}{moderators}"
            ));
        }

        let notes = warn_of_unknown_targets(context, address, after.moderators.clone()).await?;
        let work_context = context.clone();
        let command = list.update_settings_command(after);
        let work = async move {
            commit(&work_context, command).await?;
            Ok(notes)
        };
        change.make(context, work).await
    }
}

/// Delete a mailing list with its members
#[derive(Deserialize, JsonSchema)]
pub struct MailingListDelete {
    /// Address of the list
    #[schemars(extend("format" = "list"))]
    address: Arg<EmailAddress>,
}

impl Operation for MailingListDelete {
    const SPEC: Spec = Spec::permanent("mailing-list delete", "its members are deleted with it");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let list = KnownList::find(context, &self.address).await?;
        let members = list.all_members(context).await?;
        let what = format!(
            "delete the mailing list {} with {} members",
            list.address,
            members.len()
        );
        let change = call
            .change(what)
            .with("members", members.len())
            .touching(members.len() + 1);
        let work_context = context.clone();
        // Delete the members before the list, so that the operation can be repeated after a crash.
        let work = async move {
            let removals = members
                .iter()
                .map(|member| list.removal(member_number(&member.address)));
            propose_all(&work_context, removals.collect()).await?;
            let has_no_new_members = list.update_settings_command(list.settings.clone());
            let KnownList { tenant, address, .. } = list;
            let delete = Command::DeleteAlias(DeleteAlias { tenant, address });
            commit(
                &work_context,
                Command::Batch(Batch(vec![has_no_new_members, delete])),
            )
            .await?;
            Ok(Notes::default())
        };
        change.make(context, work).await
    }
}

/// List the mailing lists
#[derive(Deserialize, JsonSchema)]
pub struct MailingListList {
    /// Only the lists that have this member
    member: Option<Arg<EmailAddress>>,
    #[serde(flatten)]
    listing: Listing,
}

/// A mailing list.
#[derive(Serialize, JsonSchema)]
pub struct MailingListRow {
    address: String,
    policy: ListPolicy,
    name: String,
    moderators: Vec<String>,
    /// The name of the tenant; null if the server has only one tenant, or a single list was requested.
    tenant: Option<String>,
}

impl MailingListRow {
    fn new(address: &EmailAddress, list: MailingList, tenant: Option<String>) -> Self {
        Self {
            address: address.shown().to_string(),
            policy: match list.policy {
                PostingPolicy::Everybody => ListPolicy::Everybody,
                PostingPolicy::Members => ListPolicy::Members,
                PostingPolicy::Moderated => ListPolicy::Moderated,
            },
            name: list.name,
            moderators: list
                .moderators
                .iter()
                .map(|moderator| moderator.shown().to_string())
                .collect(),
            tenant,
        }
    }
}

impl Operation for MailingListList {
    const SPEC: Spec = Spec::read("mailing-list list");
    type Answer = Vec<MailingListRow>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let reach = call.caller.reach.clone();
        let member = self.member.as_ref().map(|member| member_number(member));
        let source = AddressSource::new(context, &[AddressKind::List]).await;
        let read = move |store: &Store| {
            let view = store.snapshot();
            self.listing
                .addresses(&source, &view, &reach, |tenant, name, known: Address| {
                    let AddressOwner::List(settings) = known.owner else {
                        return Ok(None);
                    };
                    let list = KnownList {
                        tenant,
                        address: known.address,
                        settings: *settings,
                    };
                    if let Some(number) = member
                        && saved(&view, &LIST_MEMBERS, tenant, &list.member_record_name(number))?.is_none()
                    {
                        return Ok(None);
                    }
                    Ok(Some(MailingListRow::new(&list.address, list.settings, name)))
                })
        };
        context.read(read).await
    }
}

/// Show a mailing list
#[derive(Deserialize, JsonSchema)]
pub struct MailingListShow {
    /// Address of the list
    #[schemars(extend("format" = "list"))]
    address: Arg<EmailAddress>,
}

/// A mailing list with the number of its members.
#[derive(Serialize, JsonSchema)]
pub struct MailingListDetails {
    #[serde(flatten)]
    list: MailingListRow,
    members: usize,
    /// The number of members that get no posts, because posts to them have bounced.
    suspended: usize,
}

impl Operation for MailingListShow {
    const SPEC: Spec = Spec::read("mailing-list show");
    type Answer = MailingListDetails;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Self::Answer, Problem> {
        let list = KnownList::find(context, &self.address).await?;
        let members = list.all_members(context).await?;
        Ok(MailingListDetails {
            list: MailingListRow::new(&list.address, list.settings, None),
            members: members.len(),
            suspended: members.iter().filter(|member| member.suspended.is_some()).count(),
        })
    }
}
