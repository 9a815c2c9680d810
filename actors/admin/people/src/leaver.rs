//! `account leave` and `account suspend`: all that is done when a person leaves.

use access::passkeys;
use directory::{accounts, argument, commit, current_snapshot, history::record_use, profiles, suspended};
use managesieve_server::{
    forwarding, rules,
    vacation_audience::{self, Audience},
    vacation_html::replace_reply,
};
use message::EmailAddress;
use operation_schema::{Problem, Spec, command::TEXT};
use runtime::admin::{AdminContext, Arg, Call, Changed, Notes, Operation};
use schemars::JsonSchema;
use serde::Deserialize;
use store::{
    command::{Batch, Command, SuspendAccount},
    record::{
        people::{Absence, MEMBER_RIGHTS},
        script::VacationReply,
    },
};

use crate::{
    openings::left_by_suspension,
    sharing::{colleague, grant, mailboxes},
};

/// Suspend an account: nobody can log in, and its sessions end
#[derive(Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Suspend(accounts::AccountSuspend);

impl Operation for Suspend {
    const SPEC: Spec = accounts::AccountSuspend::SPEC;
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let account = accounts::find(context, self.0.address()).await?;
        let mut changed = self.0.run(context, call).await?;
        if let Some(answer) = &mut changed.answer {
            answer
                .notes
                .extend(left_by_suspension(context, call, &account).await);
        }
        Ok(changed)
    }
}

/// Lock the account of a person who has left and take it out of its groups; forward, answer and hand over its mail
#[derive(Deserialize, JsonSchema)]
pub struct AccountLeave {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Forward new mail to this address
    forward: Option<Arg<EmailAddress>>,
    /// Keep no copy of what is forwarded
    #[serde(default)]
    no_copy: bool,
    /// Answer new mail with this text, to each sender once a week
    #[schemars(extend("format" = TEXT))]
    reply: Option<String>,
    /// Let this account or group use all its mailboxes
    #[schemars(extend("format" = "account"))]
    hand_to: Option<Arg<EmailAddress>>,
}

impl Operation for AccountLeave {
    const SPEC: Spec = Spec::permanent(
        "account leave",
        "account resume unlocks it, but brings back no groups, passkeys or recovery address",
    );
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        crate::require_power_over_mail(call)?;
        let account = accounts::find(context, &self.address).await?;
        let (tenant, id, address) = (account.tenant, account.id, account.record.address.clone());
        let mut done = vec![format!("lock {address}")];
        done.extend(
            self.forward
                .iter()
                .map(|to| format!("forward its mail to {}", to.0)),
        );
        done.extend(self.reply.iter().map(|_| "answer its mail".to_owned()));
        done.extend(
            self.hand_to
                .iter()
                .map(|to| format!("hand its mailboxes to {}", to.0)),
        );

        // Lock the account first, so that nothing is handed over while the person can still log in.
        let (mut locking, mut notes) = self.locking(context, &account).await?;
        if account
            .record
            .suspended
            .is_none_or(|suspension| suspension.refuses_mail)
        {
            locking.push(Command::SuspendAccount(SuspendAccount {
                tenant,
                account: id,
                refuses_mail: false,
            }));
        }
        let mut sharing = Vec::new();
        if let Some(successor) = &self.hand_to {
            let (successor, owner) = (colleague(context, &account, successor).await?, account.clone());
            let all = context
                .read(move |store| mailboxes(&store.snapshot(), &owner, None))
                .await?;
            sharing.extend(
                all.into_iter()
                    .map(|(_, key)| grant(key, successor, MEMBER_RIGHTS)),
            );
        }

        let what = done.join(", ");
        record_use(context, call, &account, &what).await?;
        let at = context.clone();
        let by = call.clone();
        let work = async move {
            commit(&at, Command::Batch(Batch(locking))).await?;
            suspended::end_sessions(&at, &|other| other == id).await;
            notes.extend(left_by_suspension(&at, &by, &account).await);
            if !sharing.is_empty() {
                commit(&at, Command::Batch(Batch(sharing))).await?;
            }
            Ok(Notes::from(notes))
        };
        call.change(what).make(context, work).await
    }
}

impl AccountLeave {
    /// The commands that lock an account by changing its rules, profile, passkeys and recovery address, and notes on them.
    async fn locking(
        &self,
        context: &AdminContext,
        account: &accounts::FoundAccount,
    ) -> Result<(Vec<Command>, Vec<String>), Problem> {
        let address = &account.record.address;
        let forward = self.forward.as_ref().map(|to| &to.0);
        if forward.is_some_and(|to| to.lookup_key() == address.lookup_key()) {
            return Err(Problem::usage("an account cannot forward to itself").in_field("forward"));
        }
        if self.no_copy && forward.is_none() {
            return Err(Problem::usage("--no-copy needs --forward").in_field("no_copy"));
        }

        // End the forwarding that the person has set up, because it may lead to a private address.
        let mut set = rules::read(context, address).await?;
        forwarding::replace(&mut set.new, forward.map(|to| (to, !self.no_copy)));
        let reply = self.reply.clone().filter(|text| !text.trim().is_empty());
        let reply = reply.map(|text| VacationReply {
            subject: None,
            text,
            first_day: None,
            last_day: None,
            zone: "+0000".to_owned(),
        });
        reply.iter().try_for_each(rules::check_vacation)?;
        let absence = Absence {
            forwards_to: forward.cloned(),
            replies: reply.is_some(),
        };
        // Send the automatic reply to everybody: the audience that the person has chosen was meant for another text.
        if reply.is_some() {
            vacation_audience::set(&mut set.new, Audience::Everybody);
        }
        replace_reply(&mut set.new, reply);

        let snapshot = current_snapshot(context).await?;
        let mut profile = profiles::edit(context, account).await?;
        profile.after.absence = Some(absence);
        profile.after.invitation = None;
        // Record the suspension as an administrator's, so that the next synchronisation with LDAP or SCIM does not resume the account.
        profile
            .after
            .origin
            .iter_mut()
            .for_each(|origin| origin.has_suspended = false);
        let left = std::mem::take(&mut profile.after.groups);
        let left = Vec::from_iter(
            left.into_iter()
                .filter_map(|group| snapshot.address(group))
                .map(argument),
        );

        let mut commands = vec![
            profiles::command(profile),
            passkeys::removal((account.tenant, account.id)),
            access::recovery::removal(account.tenant, account.id),
        ];
        if set.new != set.old {
            commands.push(rules::command(context, set).await?);
        }
        Ok((
            commands,
            Vec::from_iter((!left.is_empty()).then(|| format!("it has left the groups {}", left.join(" ")))),
        ))
    }
}
