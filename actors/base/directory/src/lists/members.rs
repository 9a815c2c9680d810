//! Operations on the members of a mailing list.

use std::collections::{BTreeMap, HashMap};

use message::{EmailAddress, list::member_number};
use operation_schema::{Problem, Spec, Time};
use runtime::admin::{AdminContext, Arg, Call, Changed, Notes, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    apply::Rejected,
    command::{Batch, Command, MAX_BATCH},
    propose::ProposeError,
    record::list::{ListMember, MAX_LIST_MEMBERS},
};

use super::KnownList;
use crate::{addresses::check_target, argument, current_snapshot, make};

/// Add members to a mailing list, or resume suspended ones
#[derive(Deserialize, JsonSchema)]
pub struct ListMemberAdd {
    /// Address of the list
    #[schemars(extend("format" = "list"))]
    address: Arg<EmailAddress>,
    /// Addresses here or on other servers
    members: Vec<Arg<EmailAddress>>,
}

impl Operation for ListMemberAdd {
    const SPEC: Spec = Spec::change("mailing-list member add", "mailing-list member remove");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let list = KnownList::find(context, &self.address).await?;
        let directory = current_snapshot(context).await?;
        for member in &self.members {
            check_target(member)?;
            if directory
                .list(member)
                .is_some_and(|other| other.tenant == list.tenant)
            {
                let error = format!("{} is a list; an alias can lead to several lists", member.0);
                return Err(Problem::failed(error));
            }
        }

        let wanted = BTreeMap::from_iter(
            self.members
                .into_iter()
                .map(|member| (member_number(&member), member.0)),
        );
        let count = missing_members(context, &list, &wanted).await?.len();
        if count == 0 {
            return Ok(Changed {
                receipt: None,
                answer: None,
            });
        }

        let change = call.change(format!("add or resume members of {}", list.address));
        let work = add_members(context.clone(), list, wanted);
        change.touching(count).make(context, work).await
    }
}

/// The member records to write so that all `wanted` addresses are active members. Addresses that are active members already are
/// left out.
async fn missing_members(
    context: &AdminContext,
    list: &KnownList,
    wanted: &BTreeMap<u64, EmailAddress>,
) -> Result<Vec<ListMember>, Problem> {
    let known = list.all_members(context).await?.into_iter();
    let known = HashMap::<_, _>::from_iter(known.map(|member| (member_number(&member.address), member)));
    if known.len() + wanted.keys().filter(|number| !known.contains_key(number)).count() > MAX_LIST_MEMBERS {
        return Err(Problem::failed(format!(
            "a list has at most {MAX_LIST_MEMBERS} members"
        )));
    }

    let record = |(number, address): (&u64, &EmailAddress)| {
        let before = known.get(number);
        before
            .is_none_or(|member| member.suspended.is_some())
            .then(|| ListMember {
                address: address.clone(),
                since: before.map_or(context.clock.timestamp(), |member| member.since),
                bounces: Vec::new(),
                last_bounce: None,
                suspended: None,
            })
    };
    Ok(wanted.iter().filter_map(record).collect())
}

/// Adds members in batches. The store rejects a batch if another request has added members or deleted the list meanwhile. The list
/// is then read again.
async fn add_members(
    context: AdminContext,
    mut list: KnownList,
    wanted: BTreeMap<u64, EmailAddress>,
) -> Result<Notes, Problem> {
    loop {
        let members = missing_members(&context, &list, &wanted).await?;
        let mut batch = vec![list.update_settings_command(list.settings.clone())];
        for member in members.iter().take(MAX_BATCH - 1) {
            batch.push(Command::Save(list.saving(member)?));
        }
        match context.propose_until_taken(Command::Batch(Batch(batch))).await {
            Ok(()) if members.len() < MAX_BATCH => return Ok(Notes::default()),
            Ok(()) | Err(ProposeError::Rejected(Rejected::Stale(_))) => {}
            Err(error) => return Err(error.into()),
        }
        list = KnownList::find(&context, &list.address).await?;
    }
}

/// Remove a member from a mailing list
#[derive(Deserialize, JsonSchema)]
pub struct ListMemberRemove {
    /// Address of the list
    #[schemars(extend("format" = "list"))]
    address: Arg<EmailAddress>,
    /// Address of the member
    member: Arg<EmailAddress>,
}

impl Operation for ListMemberRemove {
    const SPEC: Spec = Spec::change("mailing-list member remove", "mailing-list member add");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let list = KnownList::find(context, &self.address).await?;
        let member = self.member.0;
        let address = &list.address;
        let number = member_number(&member);
        if list.member(context, number).await?.is_none() {
            return Err(Problem::not_found(format!(
                "{member} is not a member of {address}"
            )));
        }
        let change = call
            .change(format!("remove {member} from {address}"))
            .undone_by(format!("mailing-list member add {address} {}", argument(&member)));
        make(change, context, list.removal(number)).await
    }
}

/// List the members of a mailing list, the suspended ones first
#[derive(Deserialize, JsonSchema)]
pub struct ListMemberList {
    /// Address of the list
    #[schemars(extend("format" = "list"))]
    address: Arg<EmailAddress>,
    /// Only members whose address contains this text
    search: Option<String>,
}

/// A member of a mailing list.
#[derive(Serialize, JsonSchema)]
pub struct ListMemberRow {
    member: String,
    /// Since when the member gets no posts.
    suspended: Option<Time>,
    since: Time,
    last_bounce: Option<String>,
}

impl Operation for ListMemberList {
    const SPEC: Spec = Spec::read("mailing-list member list");
    type Answer = Vec<ListMemberRow>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Self::Answer, Problem> {
        let mut members = KnownList::find(context, &self.address)
            .await?
            .all_members(context)
            .await?;
        let search = self.search.unwrap_or_default().to_lowercase();
        members.retain(|member| member.address.lookup_key().contains(&search));
        members.sort_by_cached_key(|member| (member.suspended.is_none(), member.address.lookup_key()));
        let row = |member: ListMember| ListMemberRow {
            member: member.address.shown().to_string(),
            suspended: member.suspended.map(Time),
            since: member.since.into(),
            last_bounce: member.last_bounce,
        };
        Ok(members.into_iter().map(row).collect())
    }
}
