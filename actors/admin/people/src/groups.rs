//! Groups: members, and any of an address, a shared mailbox, a calendar and the right to send as it.

mod members;

use std::collections::HashSet;

use directory::{
    DirectorySnapshot,
    accounts::{self, AccountDelete, FoundAccount},
    argument, commit, current_snapshot,
    profiles::{self, FullName},
    succession::Handover,
};
use groupware::{Groupware, GroupwareError};
use message::{AccountId, EmailAddress};
use operation_schema::{Problem, Spec};
use runtime::admin::{AdminContext, Arg, Call, Changed, Notes, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    command::MAX_BATCH,
    record::people::{Group, GroupMail, Profile},
};

use self::members::MemberChange;
pub use self::members::{GroupMemberAdd, GroupMemberRemove};

/// Where mail for the address of a group goes.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum MailWord {
    Members,
    Mailbox,
    Both,
    Refused,
}

impl MailWord {
    const ALL: [(Self, GroupMail, &str); 4] = [
        (Self::Members, GroupMail::Members, "members"),
        (Self::Mailbox, GroupMail::Mailbox, "mailbox"),
        (Self::Both, GroupMail::Both, "both"),
        (Self::Refused, GroupMail::Refused, "refused"),
    ];

    fn of(mail: GroupMail) -> (Self, &'static str) {
        let found = Self::ALL.into_iter().find(|(_, known, _)| *known == mail);
        found.map_or((Self::Members, "members"), |(word, _, text)| (word, text))
    }

    fn stored(self) -> GroupMail {
        let found = Self::ALL.into_iter().find(|(word, ..)| *word == self);
        found.map(|(_, mail, _)| mail).unwrap_or_default()
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum Switch {
    On,
    Off,
}

/// Finds a group by its address, and returns its account, its profile and its group settings.
async fn find(
    context: &AdminContext,
    address: &EmailAddress,
) -> Result<(FoundAccount, Profile, Group), Problem> {
    let unknown = || Problem::not_found(format!("there is no group {address}"));
    let account = accounts::find(context, address)
        .await
        .map_err(|why| match why.kind {
            operation_schema::ProblemKind::NotFound => unknown(),
            _ => why,
        })?;
    let profile = profiles::read(context, account.tenant, account.id).await?;
    let group = profile.group.clone().ok_or_else(unknown)?;
    Ok((account, profile, group))
}

/// Refuses settings that deliver a group's mail to its mailbox while the mailbox is not shared. Members must not lose mail to a mailbox
/// that they cannot open.
fn check(group: &Group) -> Result<(), Problem> {
    if matches!(group.mail, GroupMail::Mailbox | GroupMail::Both) && !group.has_mailbox && !group.is_public {
        return Err(Problem::usage("its mail goes to its mailbox, so it needs one").in_field("mail"));
    }
    Ok(())
}

/// Creates the calendar of a group if it is to have one.
async fn add_calendar(context: &AdminContext, group: &Group, account: AccountId) -> Result<(), Problem> {
    if group.has_calendar {
        let user = context
            .service::<Groupware>()?
            .user(account)
            .map_err(GroupwareError::problem)?;
        user.collections().await.map_err(GroupwareError::problem)?;
    }
    Ok(())
}

/// Finds the group that an interrupted `group add` with the same arguments has left without its calendar or some of its members.
/// A group with other settings, other members or mail is in use, and is not found.
async fn unfinished(
    context: &AdminContext,
    address: &EmailAddress,
    profile: &Profile,
    members: &[EmailAddress],
) -> Result<Option<FoundAccount>, Problem> {
    let snapshot = current_snapshot(context).await?;
    let Some(id) = snapshot.account(&address.lookup_key()) else {
        return Ok(None);
    };

    let mut found = snapshot.profile(id).cloned().unwrap_or_default();
    let guests = found
        .group
        .as_mut()
        .map(|group| std::mem::take(&mut group.guests))
        .unwrap_or_default();
    if found != *profile {
        return Ok(None);
    }

    let wanted = HashSet::<String>::from_iter(members.iter().map(EmailAddress::lookup_key));
    let accounts = Vec::from_iter(snapshot.members(id).filter_map(|it| snapshot.address(it)));
    let present = HashSet::from_iter(
        guests
            .iter()
            .chain(accounts.iter().copied())
            .map(EmailAddress::lookup_key),
    );
    // Accounts are added in batches, so an interruption leaves a multiple of the batch size. Any other number of accounts means that
    // the group was finished.
    if !present.is_subset(&wanted) || !accounts.len().is_multiple_of(MAX_BATCH) {
        return Ok(None);
    }

    let account = accounts::find(context, address).await?;
    if account.state.usage.messages > 0 {
        return Ok(None);
    }

    let tenant = account.tenant;
    let collections = context
        .read(move |store| store::read::collection::list(&store.snapshot(), tenant, id))
        .await?;
    let lacks_calendar = snapshot.group(id).is_some_and(|it| it.has_calendar) && collections.own.is_empty();
    Ok((lacks_calendar || present != wanted).then_some(account))
}

/// Add a group; without options, its members get the mail for its address
#[derive(Deserialize, JsonSchema)]
pub struct GroupAdd {
    /// Its address, such as sales@example.org
    address: Arg<EmailAddress>,
    /// Accounts, other groups, or addresses elsewhere, which only get mail
    #[serde(default)]
    members: Vec<Arg<EmailAddress>>,
    /// Its name, such as "Sales"
    name: Option<Arg<FullName>>,
    /// Give it a mailbox that its members share
    #[serde(default)]
    mailbox: bool,
    /// Let each reader of that mailbox have their own read marks
    #[serde(default)]
    own_seen: bool,
    /// Give it a calendar that its members share
    #[serde(default)]
    calendar: bool,
    /// Let its members send from its address
    #[serde(default)]
    send_as: bool,
    /// Where mail for its address goes (default: to its mailbox if it has one, else to its members)
    mail: Option<MailWord>,
}

impl Operation for GroupAdd {
    const SPEC: Spec = Spec::change("group add", "group delete").argument("members");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        directory::require_format_level(context).await?;
        let address = self.address.0;
        directory::find_domain(context, accounts::domain_of_account(&address)?).await?;
        let usual = if self.mailbox {
            GroupMail::Mailbox
        } else {
            GroupMail::Members
        };
        let group = Group {
            mail: self.mail.map_or(usual, MailWord::stored),
            has_mailbox: self.mailbox,
            has_own_seen: self.own_seen,
            has_calendar: self.calendar,
            may_send_as: self.send_as,
            ..Group::default()
        };
        check(&group)?;
        if group.has_calendar {
            context.running()?;
        }

        let members = Vec::from_iter(self.members.into_iter().map(|member| member.0));
        members::check_known(context, &address, &members).await?;

        let profile = Profile {
            name: self.name.map(|name| name.0.0).unwrap_or_default(),
            group: Some(group.clone()),
            ..Profile::default()
        };

        let unfinished = unfinished(context, &address, &profile, &members).await?;
        let change = match &unfinished {
            Some(account) => {
                access::joining::check_joining(context, call, account.tenant, account.id).await?;
                call.change(format!("complete the existing group {address} with its members"))
            }
            None => call
                .change(accounts::check_new(context, &address, "group").await?)
                .undone_by(format!("group delete {}", argument(&address))),
        };

        let at = context.clone();
        let work = async move {
            let mut notes = Vec::new();
            if unfinished.is_none() {
                let handover = Handover::plan(&at, &address, None).await?;
                accounts::add_with_handover(&at, address.clone(), None, profile, &handover).await?;
                notes = handover.notes;
            }
            add_calendar(&at, &group, accounts::find(&at, &address).await?.id).await?;
            notes.extend(
                MemberChange::plan(&at, &address, members, true)
                    .await?
                    .make(&at)
                    .await?
                    .notes,
            );
            Ok(Notes::from(notes))
        };
        change.make(context, work).await
    }
}

/// Change what a group has; what is not given stays as it is
#[derive(Deserialize, JsonSchema)]
pub struct GroupSet {
    /// Address of the group
    #[schemars(extend("format" = "group"))]
    address: Arg<EmailAddress>,
    /// Its name
    name: Option<Arg<FullName>>,
    /// Whether its members share its mailbox; turning it off deletes no mail
    mailbox: Option<Switch>,
    /// Whether each reader of that mailbox has their own read marks
    own_seen: Option<Switch>,
    /// Whether its members share its calendar
    calendar: Option<Switch>,
    /// Whether its members may send from its address
    send_as: Option<Switch>,
    /// Where mail for its address goes
    mail: Option<MailWord>,
}

impl Operation for GroupSet {
    const SPEC: Spec = Spec::change("group set", "group set");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let (account, profile, before) = find(context, &self.address).await?;
        let or = |given: Option<Switch>, before: bool| given.map_or(before, |given| given == Switch::On);
        let group = Group {
            mail: self.mail.map_or(before.mail, MailWord::stored),
            has_mailbox: or(self.mailbox, before.has_mailbox),
            has_own_seen: or(self.own_seen, before.has_own_seen),
            has_calendar: or(self.calendar, before.has_calendar),
            may_send_as: or(self.send_as, before.may_send_as),
            ..before.clone()
        };
        check(&group)?;
        if (group.has_mailbox && !before.has_mailbox) || (group.has_calendar && !before.has_calendar) {
            crate::require_power_over_mail(call)?;
        }
        if group.has_calendar {
            context.running()?;
        }

        let mut set = profiles::edit(context, &account).await?;
        set.after.name = self.name.map_or(set.after.name, |name| name.0.0);
        set.after.group = Some(group.clone());
        let address = &account.record.address;
        let change = call
            .change(format!("change the group {address}"))
            .undone_by(format!(
                "group set {} {}",
                argument(address),
                options(&profile.name, &before)
            ));

        let at = context.clone();
        let work = async move {
            add_calendar(&at, &group, account.id).await?;
            commit(&at, profiles::command(set)).await?;
            Ok(Notes::default())
        };
        change.make(context, work).await
    }
}

/// The command-line options of `group set` that reproduce all settings of a group.
fn options(name: &str, group: &Group) -> String {
    let switches = [
        ("mailbox", group.has_mailbox),
        ("own-seen", group.has_own_seen),
        ("calendar", group.has_calendar),
        ("send-as", group.may_send_as),
    ];
    let switches =
        switches.map(|(option, is_on)| format!(" --{option} {}", if is_on { "on" } else { "off" }));
    format!(
        "--name={} --mail {}{}",
        argument(&name),
        MailWord::of(group.mail).1,
        switches.concat()
    )
}

/// Delete a group; account undelete brings it back for 30 days, with its members and its mail
#[derive(Deserialize, JsonSchema)]
pub struct GroupDelete {
    /// Address of the group
    #[schemars(extend("format" = "group"))]
    address: Arg<EmailAddress>,
}

impl Operation for GroupDelete {
    const SPEC: Spec = Spec::change("group delete", "account undelete");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        find(context, &self.address).await?;
        AccountDelete::of(self.address.0).run(context, call).await
    }
}

/// A group in a list.
#[derive(Serialize, JsonSchema)]
pub struct GroupRow {
    address: String,
    name: Option<String>,
    /// How many members the group has directly.
    size: usize,
    /// Where mail for its address goes.
    mail: MailWord,
    mailbox: bool,
    own_seen: bool,
    calendar: bool,
    send_as: bool,
    /// The LDAP directory from which it is synchronised, or scim.
    directory: Option<String>,
}

impl GroupRow {
    fn of(snapshot: &DirectorySnapshot, id: AccountId) -> Option<Self> {
        let group = snapshot.group(id)?;
        Some(Self {
            address: snapshot.address(id)?.shown().to_string(),
            name: snapshot.name(id).map(str::to_owned),
            size: snapshot.member_count(id) + group.guests.len(),
            mail: MailWord::of(group.mail).0,
            mailbox: group.has_mailbox,
            own_seen: group.has_own_seen,
            calendar: group.has_calendar,
            send_as: group.may_send_as,
            directory: snapshot
                .profile(id)?
                .origin
                .as_ref()
                .map(|origin| origin.source.clone()),
        })
    }
}

/// List the groups
#[derive(Deserialize, JsonSchema)]
pub struct GroupList {}

impl Operation for GroupList {
    const SPEC: Spec = Spec::read("group list");
    type Answer = Vec<GroupRow>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let snapshot = current_snapshot(context).await?;
        let tenants = snapshot
            .tenants()
            .keys()
            .filter(|tenant| context.store.tenant().is_none_or(|own| own == **tenant));
        let is_shown = |id: &AccountId| {
            snapshot.group(*id).is_some_and(|group| !group.is_public)
                && snapshot
                    .address(*id)
                    .is_some_and(|address| call.caller.reach.has_address(address))
        };

        let groups = tenants
            .flat_map(|tenant| snapshot.groups(*tenant))
            .filter(is_shown);
        let mut rows = Vec::from_iter(groups.filter_map(|id| GroupRow::of(&snapshot, id)));
        rows.sort_unstable_by(|one, other| one.address.cmp(&other.address));
        Ok(rows)
    }
}

/// Show a group with its members
#[derive(Deserialize, JsonSchema)]
pub struct GroupShow {
    /// Address of the group
    #[schemars(extend("format" = "group"))]
    address: Arg<EmailAddress>,
}

/// A group with its members.
#[derive(Serialize, JsonSchema)]
pub struct GroupDetails {
    #[serde(flatten)]
    group: GroupRow,
    members: Vec<String>,
}

impl Operation for GroupShow {
    const SPEC: Spec = Spec::read("group show");
    type Answer = GroupDetails;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<GroupDetails, Problem> {
        let (account, _, stored) = find(context, &self.address).await?;
        let snapshot = current_snapshot(context).await?;
        let group = GroupRow::of(&snapshot, account.id)
            .ok_or_else(|| Problem::unavailable("the group is just being changed"))?;

        let addresses = snapshot
            .members(account.id)
            .filter_map(|member| snapshot.address(member));
        let mut members = Vec::from_iter(
            addresses
                .chain(&stored.guests)
                .map(|address| address.shown().to_string()),
        );
        members.sort_unstable();
        Ok(GroupDetails { group, members })
    }
}
