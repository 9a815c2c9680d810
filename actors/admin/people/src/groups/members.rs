//! Adding members to a group, and removing them.

use std::collections::BTreeSet;

use directory::{Resolution, accounts::domain_of_account, argument, commit, current_snapshot, profiles};
use message::{AccountId, EmailAddress};
use operation_schema::{Problem, Spec};
use runtime::admin::{AdminContext, Arg, Call, Changed, Notes, Operation};
use schemars::JsonSchema;
use serde::Deserialize;
use store::{command::SetProfile, record::people::GroupMail};

use super::find;

/// The most members that are listed by name in the description of a change, which the command prints and the audit log stores.
const MAX_NAMED: usize = 20;

/// Refuses an address of the group's tenant that gets no mail: it is a typing error.
pub(super) async fn check_known(
    context: &AdminContext,
    group: &EmailAddress,
    members: &[EmailAddress],
) -> Result<(), Problem> {
    let snapshot = current_snapshot(context).await?;
    let tenant = snapshot.tenant_of_domain(domain_of_account(group)?);

    for member in members {
        if member.lookup_key() == group.lookup_key() {
            return Err(Problem::usage("a group cannot be its own member").in_field("members"));
        }
        let domain = member
            .domain()
            .name()
            .ok_or_else(|| Problem::usage(format!("{member} needs a domain name")))?;
        let is_known = || {
            snapshot.account(&member.lookup_key()).is_some()
                || matches!(snapshot.resolve(member), Resolution::Local(..))
        };
        if snapshot.tenant_of_domain(domain) == tenant && !is_known() {
            return Err(
                Problem::not_found(format!("there is no account, group or alias {member}"))
                    .in_field("members"),
            );
        }
    }
    Ok(())
}

/// Members that join or leave a group.
pub(super) struct MemberChange {
    /// The change of the group's profile, with its new list of guests (members that are not accounts).
    profile: SetProfile,
    accounts: Vec<(AccountId, bool)>,
    /// The addresses whose membership really changes.
    addresses: Vec<EmailAddress>,
    notes: Vec<String>,
}

impl MemberChange {
    pub(super) async fn plan(
        context: &AdminContext,
        group: &EmailAddress,
        members: Vec<EmailAddress>,
        joins: bool,
    ) -> Result<Self, Problem> {
        let (account, _, mut stored) = find(context, group).await?;
        let snapshot = current_snapshot(context).await?;
        let mut present = BTreeSet::from_iter(snapshot.members(account.id));
        let mut change = Self {
            profile: profiles::edit(context, &account).await?,
            accounts: Vec::new(),
            addresses: Vec::new(),
            notes: Vec::new(),
        };

        let mut named = BTreeSet::new();
        for member in members {
            let id = snapshot
                .account(&member.lookup_key())
                .filter(|id| snapshot.tenant(*id) == Some(account.tenant));
            let guest = stored
                .guests
                .iter()
                .find(|guest| guest.lookup_key() == member.lookup_key())
                .cloned();
            let is_changed = match (id, guest) {
                (_, Some(guest)) if !joins => stored.guests.remove(&guest),
                (Some(id), _) => {
                    // The store refuses a second change of an account that is named twice.
                    if named.insert(id) {
                        change.accounts.push((id, joins));
                    }
                    if joins {
                        present.insert(id)
                    } else {
                        present.remove(&id)
                    }
                }
                (None, guest) => joins && guest.is_none() && stored.guests.insert(member.clone()),
            };
            change.addresses.extend(is_changed.then_some(member));
        }

        if joins && !stored.guests.is_empty() && stored.mail == GroupMail::Mailbox {
            change
                .notes
                .push("members without an account get no mail until the mail of the group also goes to each member (`group set --mail both`)".to_owned());
        }
        if let Some(origin) = change
            .profile
            .before
            .origin
            .as_ref()
            .filter(|_| !change.accounts.is_empty())
        {
            change.notes.push(format!(
                "{} decides which of its own accounts are in this group",
                origin.source
            ));
        }
        change.profile.after.group = Some(stored);
        Ok(change)
    }

    pub(super) async fn make(self, context: &AdminContext) -> Result<Notes, Problem> {
        // Save the guests (members without an account) first, so that a repeated `group add` can tell from the member accounts whether it
        // was interrupted.
        let group = (self.profile.tenant, self.profile.account);
        if self.profile.before != self.profile.after {
            commit(context, profiles::command(self.profile)).await?;
        }
        profiles::set_memberships(context, group, &self.accounts).await?;
        Ok(self.notes.into())
    }
}

/// The arguments of the operations that add and remove members.
#[derive(Deserialize, JsonSchema)]
struct Members {
    /// Address of the group
    #[schemars(extend("format" = "group"))]
    address: Arg<EmailAddress>,
    /// Accounts, other groups, or addresses elsewhere, which only get mail
    members: Vec<Arg<EmailAddress>>,
}

impl Members {
    async fn change(self, context: &AdminContext, call: &Call, joins: bool) -> Result<Changed, Problem> {
        let (group, members) = (
            self.address.0,
            Vec::from_iter(self.members.into_iter().map(|member| member.0)),
        );
        let (account, ..) = find(context, &group).await?;
        if joins {
            check_known(context, &group, &members).await?;
            access::joining::check_joining(context, call, account.tenant, account.id).await?;
        }

        let planned = MemberChange::plan(context, &group, members, joins).await?;
        let count = planned.addresses.len();
        let named = Vec::from_iter(planned.addresses.iter().map(argument)).join(" ");
        let who = if count > MAX_NAMED {
            format!("{count} members")
        } else {
            named.clone()
        };
        let (what, undo) = match (joins, count) {
            (true, 0) => return Err(Problem::failed(format!("{group} has these members already"))),
            (false, 0) => return Err(Problem::not_found(format!("{group} has none of these members"))),
            (true, _) => (format!("add {who} to the group {group}"), "remove"),
            (false, _) => (format!("remove {who} from the group {group}"), "add"),
        };

        let change = call
            .change(what)
            .with_list("members", &planned.addresses)
            .undone_by(format!("group member {undo} {} {named}", argument(&group)));
        let at = context.clone();
        change
            .touching(count)
            .make(context, async move { planned.make(&at).await })
            .await
    }
}

/// Add members to a group
#[derive(Deserialize, JsonSchema)]
pub struct GroupMemberAdd {
    #[serde(flatten)]
    members: Members,
}

impl Operation for GroupMemberAdd {
    const SPEC: Spec = Spec::change("group member add", "group member remove");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        self.members.change(context, call, true).await
    }
}

/// Remove members from a group
#[derive(Deserialize, JsonSchema)]
pub struct GroupMemberRemove {
    #[serde(flatten)]
    members: Members,
}

impl Operation for GroupMemberRemove {
    const SPEC: Spec = Spec::change("group member remove", "group member add");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        self.members.change(context, call, false).await
    }
}
