//! Forwarding of all mail but junk. It is kept as a rule, which runs before the others and which the operations on rules do not show.

use directory::{DirectorySnapshot, profiles};
use message::{EmailAddress, TenantId};
use operation_schema::{Problem, Scope, Spec, words::quoted};
use runtime::admin::{AdminContext, Arg, Call, Changed, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    command::{Command, SetMailRules, SetProfile},
    read::{
        people,
        script::{mail_rules, read_active_scripts},
    },
    record::{
        people::Absence,
        script::{MailRule, MailRules, RuleAction, RuleField},
    },
    view::View,
};

use crate::rules::{read, save, save_to_send, with_script};

/// The forwarding of an account.
#[derive(Serialize, JsonSchema)]
pub struct ForwardingView {
    /// Where mail goes; null if it is not forwarded.
    to: Option<String>,
    /// Whether the account gets the mail, too.
    keep: bool,
}

/// Show where the mail of an account is forwarded to
#[derive(Deserialize, JsonSchema)]
pub struct ForwardingShow {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
}

impl Operation for ForwardingShow {
    const SPEC: Spec = Spec::read("forwarding show").administrators();
    type Answer = ForwardingView;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<ForwardingView, Problem> {
        let mut rules = read(context, &self.address).await?.old.rules.into_iter();
        let found = rules.find_map(|rule| match rule.action {
            RuleAction::Forward { to, keep } => Some(ForwardingView { to: Some(to), keep }),
            _ => None,
        });
        Ok(found.unwrap_or(ForwardingView { to: None, keep: true }))
    }
}

/// Forward new mail to another address; junk is not forwarded
#[derive(Deserialize, JsonSchema)]
pub struct ForwardingSet {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// The other address
    to: Arg<EmailAddress>,
    /// Do not keep a copy in the account
    #[serde(default)]
    no_copy: bool,
}

impl Operation for ForwardingSet {
    const SPEC: Spec = Spec::change("forwarding set", "forwarding off");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        if ![Scope::MailRead, Scope::MailSend]
            .iter()
            .all(|it| call.caller.scopes.has(*it))
        {
            return Err(Problem::not_allowed("forwarding set needs all three mail scopes"));
        }
        if self.to.lookup_key() == self.address.lookup_key() {
            return Err(Problem::usage("an account cannot forward to itself").in_field("to"));
        }
        let (address, to) = (self.address.to_string(), self.to.to_string());
        let mut what = format!("forward the mail of {address} to {to}");

        // An unknown target is reported only within the account's own domain, so that nobody learns the addresses of another
        // tenant.
        let resolution = directory::current_snapshot(context).await?.resolve(&self.to);
        let is_unknown =
            self.to.domain() == self.address.domain() && matches!(resolution, directory::Resolution::Unknown);
        if is_unknown {
            what.push_str(", but that address does not exist");
        }

        let mut change = call.change(what).with("is_unknown", is_unknown);
        let mut set = read(context, &self.address).await?;
        set.new.rules.retain(|rule| !is_forwarding(rule));
        if set.new == set.old {
            change = change.undone_by(format!("forwarding off {}", quoted(&address)));
        }
        let account = directory::accounts::find(context, &self.address).await?;
        directory::history::record_use(context, call, &account, &format!("forwarded the mail to {to}"))
            .await?;
        replace(&mut set.new, Some((&self.to, !self.no_copy)));
        let allow = |absence: &mut Absence| absence.forwards_to = Some(self.to.0);
        save_to_send(context, change, set, &self.address, allow).await
    }
}

/// Stop forwarding the mail of an account
#[derive(Deserialize, JsonSchema)]
pub struct ForwardingOff {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
}

impl Operation for ForwardingOff {
    const SPEC: Spec = Spec::permanent("forwarding off", "the address is not kept");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let mut set = read(context, &self.address).await?;
        set.new.rules.retain(|rule| !is_forwarding(rule));
        if set.new == set.old {
            return Err(Problem::not_found("the mail of this account is not forwarded"));
        }
        let change = call.change(format!("stop forwarding the mail of {}", *self.address));
        save(context, change, set).await
    }
}

fn is_forwarding(rule: &MailRule) -> bool {
    rule.field == RuleField::NotJunk
}

/// Where these rules forward to, and whether they keep a copy.
#[must_use]
pub fn target(rules: &MailRules) -> Option<(&str, bool)> {
    rules.rules.iter().find_map(|rule| match &rule.action {
        RuleAction::Forward { to, keep } => Some((to.as_str(), *keep)),
        _ => None,
    })
}

/// Sets or removes the forwarding in these rules.
pub fn replace(rules: &mut MailRules, target: Option<(&EmailAddress, bool)>) {
    rules.rules.retain(|rule| !is_forwarding(rule));
    if let Some((to, keep)) = target {
        let rule = MailRule {
            id: 0,
            field: RuleField::NotJunk,
            value: String::new(),
            action: RuleAction::Forward {
                to: to.to_string(),
                keep,
            },
        };
        rules.rules.insert(0, rule);
    }
}

/// Returns the commands that point a tenant's forwardings at the new address of a renamed account, and notes for the administrator about
/// the Sieve scripts that are not updated. Blocks.
///
/// # Errors
/// When the store cannot be read.
pub fn following(
    view: &View,
    snapshot: &DirectorySnapshot,
    tenant: TenantId,
    [from, to]: [&EmailAddress; 2],
) -> Result<(Vec<Command>, Vec<String>), Problem> {
    let is_old =
        |text: &str| EmailAddress::parse_utf8(text).is_ok_and(|it| it.lookup_key() == from.lookup_key());
    let (mut commands, mut notes) = (Vec::new(), Vec::new());

    for account in snapshot
        .accounts_of(tenant)
        .filter(|account| snapshot.has_scripts(*account))
    {
        let old = mail_rules(view, tenant, account)?;
        let Some((_, keep)) = target(&old).filter(|(target, _)| is_old(target)) else {
            let sources = read_active_scripts(view, tenant, account)?;
            let mut scripts = sources
                .iter()
                .filter_map(|(_, source)| sieve::Script::compile(source).ok());
            if scripts.any(|script| script.references().recipients.iter().any(|it| is_old(it))) {
                notes.extend(
                    snapshot
                        .address(account)
                        .map(|it| format!("a Sieve script of {it} still redirects to {from}")),
                );
            }
            continue;
        };

        let mut new = old.clone();
        replace(&mut new, Some((to, keep)));
        commands.push(with_script(SetMailRules {
            tenant,
            account,
            old,
            new,
        })?);

        let before = people::profile(view, tenant, account)?;
        let mut after = before.clone();
        if let Some(allowed) = after
            .absence
            .as_mut()
            .and_then(|absence| absence.forwards_to.as_mut())
        {
            allowed.clone_from(to);
            commands.push(profiles::command(SetProfile {
                tenant,
                account,
                before,
                after,
            }));
        }
    }
    Ok((commands, notes))
}
