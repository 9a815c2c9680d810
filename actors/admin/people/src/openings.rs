//! The one list of ways by which a person can get into an account, or get its mail out.
//!
//! `account exposure` shows them, `account secure` ends or lists them, and a suspension names those that it does not stop. A feature
//! that adds a way adds it to [`Way`]. A test fails until each table of the store is assigned to a way, or to none.

mod connected;
mod folders;
mod logins;
mod made_for_others;
mod masks;
mod organisation;
mod sending;

use std::{collections::BTreeSet, sync::Arc};

use config::Config;
use directory::{DirectorySnapshot, accounts::FoundAccount, argument, current_snapshot};
use managesieve_server::{forwarding, rules, vacation_html::replace_reply};
use message::Timestamp;
use operation_schema::Problem;
use queue::admin::changes::hold_submitted;
use runtime::admin::{AdminContext, Call};
use schemars::JsonSchema;
use serde::Serialize;
use store::{command::Command, view::View};

pub(crate) use self::logins::credentials;

/// Whether a way is closed while its account is suspended, by an administrator, by LDAP or by SCIM.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum WhileSuspended {
    Stops,
    Continues,
}

macro_rules! ways {
    ($($name:ident: $find:path, $suspended:ident;)+) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        enum Way { $($name),+ }

        impl Way {
            const ALL: &[Self] = &[$(Self::$name),+];

            /// Searches the account for openings of this kind: ways into the account, or out for its mail. Blocks.
            fn find(self, search: &mut Search<'_>) -> Result<(), Problem> {
                match self { $(Self::$name => $find(search)),+ }
            }

            const fn while_suspended(self) -> WhileSuspended {
                match self { $(Self::$name => WhileSuspended::$suspended),+ }
            }
        }
    };
}

ways! {
    Tokens: logins::tokens, Stops;
    AppPasswords: logins::app_passwords, Stops;
    LoginNames: logins::login_names, Stops;
    Passkeys: logins::passkeys, Stops;
    SecondFactor: logins::second_factor, Stops;
    Exemption: organisation::exemption, Stops;
    Invitation: logins::invitation, Stops;
    Recovery: logins::recovery, Stops;
    OutsideLogins: logins::outside_logins, Stops;
    Devices: logins::devices, Stops;
    Administration: logins::administration, Continues;
    MadeForOthers: made_for_others::ways_in, Stops;
    QueuedMail: sending::queued_mail, Continues;
    ScheduledMail: sending::scheduled_mail, Stops;
    Forwarding: sending::forwarding_and_reply, Stops;
    Scripts: sending::scripts, Stops;
    Identities: sending::identities, Stops;
    PersonalDetails: organisation::personal_details, Stops;
    Push: sending::push, Stops;
    ConnectedAccounts: connected::accounts, Stops;
    OpenPgpKeys: sending::openpgp_keys, Continues;
    Masks: masks::masks, Stops;
    Rules: folders::rules, Continues;
    Shares: folders::shares, Continues;
    Links: folders::own_links, Stops;
    Feeds: folders::feeds, Stops;
    FoldersOfOthers: folders::of_others, Continues;
}

/// A way in which an account can be used, or its mail can leave.
#[derive(Clone, Serialize, JsonSchema)]
pub struct Opening {
    /// The kind of opening, such as token, forwarding or script.
    pub(crate) kind: &'static str,
    pub(crate) what: String,
    /// Null if account secure ends it. Else the owner must say whether it is theirs, and this command or page ends it.
    pub(crate) by_hand: Option<String>,
    /// What a suspension does to it. Only account exposure has this.
    #[serde(skip_serializing_if = "Option::is_none")]
    while_suspended: Option<WhileSuspended>,
}

impl Opening {
    /// Removes the field `while_suspended`, for an answer that is not about a suspension.
    pub(crate) fn without_suspension(self) -> Self {
        Self {
            while_suspended: None,
            ..self
        }
    }
}

/// A warning that names the kinds of access which `account secure` has not ended, and which the owner must check. It is needed because a
/// narrow terminal cuts the table with the details.
pub(crate) fn left_by_securing(openings: &[Opening], address: &str) -> Option<String> {
    let left = openings.iter().filter(|opening| opening.by_hand.is_some());
    let kinds = BTreeSet::from_iter(left.map(|opening| opening.kind));
    if kinds.is_empty() {
        return None;
    }
    Some(format!(
        "not ended, so check these with the owner: {} (`account exposure {address} --json`)",
        Vec::from_iter(kinds).join(", ")
    ))
}

/// The openings of an account: the ways into it, or out for its mail, that a search has found.
#[derive(Default)]
pub(crate) struct Found {
    pub(crate) openings: Vec<Opening>,
    /// The commands that close the ways into the account which need no decision by the owner, except for tokens and queued mail.
    pub(crate) endings: Vec<Command>,
}

/// The input and the results of the search for ways into an account. Each [`Way`] has a function that gets this state.
struct Search<'s> {
    view: &'s View,
    /// Reads collections in `view`.
    groupware: groupware::Reader<'s>,
    snapshot: &'s DirectorySnapshot,
    config: &'s Config,
    account: &'s FoundAccount,
    /// The account's address, quoted as an argument of a command.
    address: &'s str,
    /// The number of the account's messages that wait in the queue.
    queued: usize,
    now: Timestamp,
    /// Whether a suspension closes the ways into the account that are found next. This is the default of their [`Way`], unless the search
    /// function overrides it.
    while_suspended: WhileSuspended,
    found: &'s mut Found,
}

impl Search<'_> {
    fn ended(&mut self, kind: &'static str, what: impl Into<String>) {
        self.add(kind, what.into(), None);
    }

    fn by_hand(&mut self, kind: &'static str, what: impl Into<String>, command: impl Into<String>) {
        self.add(kind, what.into(), Some(command.into()));
    }

    fn add(&mut self, kind: &'static str, what: String, by_hand: Option<String>) {
        self.found.openings.push(Opening {
            kind,
            what,
            by_hand,
            while_suspended: Some(self.while_suspended),
        });
    }
}

pub(crate) async fn find(
    context: &AdminContext,
    call: &Call,
    account: &FoundAccount,
) -> Result<Found, Problem> {
    let mut found = search(context, call, account, Way::ALL.to_vec()).await?;

    let mut set = rules::read(context, &account.record.address).await?;
    forwarding::replace(&mut set.new, None);
    replace_reply(&mut set.new, None);
    if set.new != set.old {
        found.endings.push(rules::command(context, set).await?);
    }
    Ok(found)
}

/// A warning about the ways into an account that its suspension does not close. This function cannot fail, because the suspension is
/// done.
pub(crate) async fn left_by_suspension(
    context: &AdminContext,
    call: &Call,
    account: &FoundAccount,
) -> Option<String> {
    let ways = Way::ALL
        .iter()
        .copied()
        .filter(|way| way.while_suspended() == WhileSuspended::Continues);
    let mut kinds = match search(context, call, account, ways.collect()).await {
        Ok(found) => Vec::from_iter(found.openings.iter().map(|it| it.kind)),
        Err(error) => return Some(format!("cannot tell what stays in effect: {error}")),
    };
    kinds.sort_unstable();
    kinds.dedup();

    if kinds.is_empty() {
        return None;
    }
    Some(format!(
        "still in effect: {} (`account exposure {}`)",
        kinds.join(", "),
        argument(&account.record.address)
    ))
}

async fn search(
    context: &AdminContext,
    call: &Call,
    account: &FoundAccount,
    ways: Vec<Way>,
) -> Result<Found, Problem> {
    let counting = Call {
        is_dry_run: true,
        ..call.clone()
    };
    let queued = hold_submitted(context, &counting, account.id).await?;

    let snapshot = current_snapshot(context).await?;
    let config: Arc<Config> = context.config();
    let account = account.clone();
    let now = context.clock.timestamp();
    let read = context.read(move |store| {
        let view = store.snapshot();
        let address = argument(&account.record.address);
        let mut found = Found::default();
        for way in ways {
            way.find(&mut Search {
                view: &view,
                groupware: groupware::Reader::new(store, &view, account.tenant, account.id, now),
                snapshot: &snapshot,
                config: &config,
                account: &account,
                address: &address,
                queued,
                now,
                while_suspended: way.while_suspended(),
                found: &mut found,
            })?;
        }
        Ok::<_, Problem>(found)
    });
    read.await
}

#[cfg(test)]
mod tests;
