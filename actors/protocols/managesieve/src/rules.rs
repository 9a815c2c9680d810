//! Operations on rules and the vacation reply, for people who write no Sieve. Their audit entries do not say what a rule matches, because
//! administrators without the mail scopes read the audit log.

use directory::{
    accounts::{FoundAccount, find},
    profiles,
};
use message::{EmailAddress, mailbox::MailboxName, time::Timestamp};
use operation_schema::{Problem, Scope, Spec, command::TEXT, words::quoted};
use runtime::{
    admin::{AdminContext, Arg, Call, Change, Changed, Operation, Word},
    condition::Condition,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    command::{Batch, Command, SetMailRules},
    read::script::mail_rules,
    record::{
        directory::Identity,
        people::Absence,
        script::{MAX_RULES, MailRule, MailRules, RuleAction, RuleField, VacationReply},
    },
};

use crate::{
    vacation_audience::{self, Audience},
    vacation_html,
};

/// The most bytes of a rule's value, and of the vacation reply's subject.
const MAX_VALUE: usize = 256;
/// The most bytes of the vacation reply's text.
pub const MAX_REPLY: usize = 8 << 10;
/// The most bytes of the vacation reply's HTML, which the script contains twice, encoded.
const MAX_REPLY_HTML: usize = 32 << 10;

/// What a rule compares.
#[derive(Clone, Copy, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum RuleFieldName {
    From,
    To,
    Subject,
    List,
}

/// Where a rule puts a message.
#[derive(Clone, Copy, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum RuleActionName {
    Junk,
    NeverJunk,
    Folder,
}

/// A rule.
#[derive(Serialize, JsonSchema)]
pub struct RuleRow {
    rule: u32,
    field: RuleFieldName,
    value: String,
    action: RuleActionName,
    folder: Option<String>,
}

impl RuleRow {
    /// The row for a rule; `None` for the forwarding rule, which is not listed.
    pub fn of(rule: MailRule) -> Option<Self> {
        let field = match rule.field {
            RuleField::From => RuleFieldName::From,
            RuleField::To => RuleFieldName::To,
            RuleField::Subject => RuleFieldName::Subject,
            RuleField::List => RuleFieldName::List,
            RuleField::NotJunk => return None,
        };
        let (action, folder) = match rule.action {
            RuleAction::Junk => (RuleActionName::Junk, None),
            RuleAction::NeverJunk => (RuleActionName::NeverJunk, None),
            RuleAction::Folder(name) => (RuleActionName::Folder, Some(name)),
            RuleAction::Forward { .. } => return None,
        };
        Some(Self {
            rule: rule.id,
            field,
            value: rule.value,
            action,
            folder,
        })
    }
}

/// List the rules of an account; the first one that matches a message decides
#[derive(Deserialize, JsonSchema)]
pub struct RuleList {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
}

impl Operation for RuleList {
    const SPEC: Spec = Spec::read("rule list").administrators();
    type Answer = Vec<RuleRow>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Vec<RuleRow>, Problem> {
        let rules = read(context, &self.address).await?.old.rules;
        Ok(rules.into_iter().filter_map(RuleRow::of).collect())
    }
}

/// Add a rule that says where certain new messages go
#[derive(Deserialize, JsonSchema)]
pub struct RuleAdd {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// What is compared: From, To and Cc, Subject, or List-Id
    field: RuleFieldName,
    /// For from and to an address, or @ and a domain; else a part of the text
    value: String,
    /// Where the messages go
    action: RuleActionName,
    /// The folder, which is created when it is needed
    folder: Option<String>,
    /// Put it before the other rules
    #[serde(default)]
    first: bool,
}

impl Operation for RuleAdd {
    const SPEC: Spec = Spec::change("rule add", "rule delete").argument("folder");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let mut set = read(context, &self.address).await?;
        let id = self.add_to(&mut set.new.rules, context.clock.timestamp())?;
        let address = self.address.to_string();
        let change = call.change(format!("add a rule for the mail of {address}"));
        save(
            context,
            change.undone_by(format!("rule delete {} {id}", quoted(&address))),
            set,
        )
        .await
    }
}

impl RuleAdd {
    /// Adds the rule to `rules`, and returns its id.
    ///
    /// # Errors
    /// Fails if the rule is not valid, or the account has too many rules.
    pub fn add_to(&self, rules: &mut Vec<MailRule>, now: Timestamp) -> Result<u32, Problem> {
        let ((field, value), action) = (self.condition()?, self.action()?);
        if rules.len() >= MAX_RULES {
            return Err(Problem::failed(format!(
                "an account has at most {MAX_RULES} rules"
            )));
        }
        if rules
            .iter()
            .any(|rule| rule.field == field && rule.value.eq_ignore_ascii_case(&value))
        {
            return Err(
                Problem::failed("there is a rule for these messages; delete it first").in_field("value"),
            );
        }
        // The id is derived from the time, so that the id in an old undo command or web page does not match a later rule.
        let id = rules
            .iter()
            .map(|rule| rule.id.wrapping_add(1))
            .fold(now.as_secs() as u32, u32::max);
        let place = if self.first { 0 } else { rules.len() };
        rules.insert(
            place,
            MailRule {
                id,
                field,
                value,
                action,
            },
        );
        Ok(id)
    }

    fn condition(&self) -> Result<(RuleField, String), Problem> {
        check_text("value", &self.value, MAX_VALUE)?;
        let address = || match Identity::parse(&self.value).map_err(|why| wrong("value", why))? {
            Identity::Address(address) => Ok::<_, Problem>(address.to_string()),
            Identity::Domain(domain) => Ok(format!("@{domain}")),
        };
        Ok(match self.field {
            RuleFieldName::From => (RuleField::From, address()?),
            RuleFieldName::To => (RuleField::To, address()?),
            RuleFieldName::Subject => (RuleField::Subject, self.value.clone()),
            RuleFieldName::List => (RuleField::List, self.value.clone()),
        })
    }

    fn action(&self) -> Result<RuleAction, Problem> {
        match (self.action, self.folder.as_deref().map(MailboxName::new)) {
            (RuleActionName::Junk, None) => Ok(RuleAction::Junk),
            (RuleActionName::NeverJunk, None) => Ok(RuleAction::NeverJunk),
            (RuleActionName::Folder, Some(Ok(name))) => Ok(RuleAction::Folder(name.as_str().to_owned())),
            (RuleActionName::Folder, Some(Err(why))) => Err(wrong("folder", why.to_string())),
            (RuleActionName::Folder, None) => Err(wrong("folder", "the name of the folder is missing")),
            (_, Some(_)) => Err(wrong("folder", "this action takes no folder")),
        }
    }
}

/// Delete a rule
#[derive(Deserialize, JsonSchema)]
pub struct RuleDelete {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Its number, from rule list
    rule: u32,
}

impl Operation for RuleDelete {
    const SPEC: Spec = Spec::permanent("rule delete", "the rule is not kept");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let mut set = read(context, &self.address).await?;
        set.new.rules.retain(|rule| rule.id != self.rule);
        if set.new == set.old {
            return Err(Problem::not_found("there is no such rule"));
        }
        save(
            context,
            call.change(format!("delete a rule for the mail of {}", *self.address)),
            set,
        )
        .await
    }
}

/// The vacation reply of an account.
#[derive(Default, Serialize, JsonSchema)]
pub struct VacationView {
    /// Whether there is one. It is sent only from its first day to its last.
    enabled: bool,
    first_day: Option<String>,
    last_day: Option<String>,
    zone: Option<String>,
    subject: Option<String>,
    /// The lines of its text.
    lines: Vec<String>,
    /// Who gets it.
    audience: Option<Audience>,
}

/// Show the vacation reply of an account
#[derive(Deserialize, JsonSchema)]
pub struct VacationShow {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
}

impl Operation for VacationShow {
    const SPEC: Spec = Spec::read("vacation show").administrators();
    type Answer = VacationView;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<VacationView, Problem> {
        let rules = read(context, &self.address).await?.old;
        let audience = vacation_audience::get(&rules);
        Ok(rules
            .vacation
            .map_or_else(VacationView::default, |reply| VacationView {
                enabled: true,
                first_day: reply.first_day,
                last_day: reply.last_day,
                zone: Some(reply.zone),
                subject: reply.subject,
                lines: reply.text.lines().map(str::to_owned).collect(),
                audience: Some(audience),
            }))
    }
}

/// A day such as `2027-07-01`. These texts sort as their days do.
struct CalendarDay(String);

impl Word for CalendarDay {
    const FORMAT: &'static str = "date";

    fn parse(word: &str) -> Result<Self, String> {
        let day = Timestamp::parse_rfc3339(&format!("{word}T00:00:00Z")).map(|_| Self(word.to_owned()));
        day.ok_or_else(|| format!("{word:?} is not a day such as 2027-07-01"))
    }
}

/// An offset from UTC such as `+0200`. RFC 5260 §4.1
struct UtcOffset(String);

impl Word for UtcOffset {
    const FORMAT: &'static str = "offset";

    fn parse(word: &str) -> Result<Self, String> {
        match word.as_bytes() {
            [b'+' | b'-', b'0'..=b'1', b'0'..=b'9', b'0'..=b'5', b'0'..=b'9'] => Ok(Self(word.to_owned())),
            _ => Err(format!("{word:?} is not an offset from UTC such as +0200")),
        }
    }
}

/// Reply to new mail automatically, to each sender once a week
#[derive(Deserialize, JsonSchema)]
pub struct VacationSet {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Text of the reply
    #[schemars(extend("format" = TEXT))]
    text: String,
    /// Its subject, if not that of the message
    subject: Option<String>,
    /// Begin on this day, such as 2027-07-01
    first_day: Option<Arg<CalendarDay>>,
    /// End after this day
    last_day: Option<Arg<CalendarDay>>,
    /// Offset of these days from UTC, such as +0200
    zone: Option<Arg<UtcOffset>>,
    /// Who gets it; contacts include colleagues (default: as for the reply that it replaces, else everybody)
    audience: Option<Audience>,
}

impl Operation for VacationSet {
    const SPEC: Spec = Spec::change("vacation set", "vacation off");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        if !call.caller.scopes.has(Scope::MailSend) {
            return Err(Problem::not_allowed(
                "vacation set needs the scope mail:send, too",
            ));
        }
        let mut set = read(context, &self.address).await?;
        check_reply(&self.text)?;
        self.subject
            .iter()
            .try_for_each(|subject| check_text("subject", subject, MAX_VALUE))?;
        let [first_day, last_day] = [self.first_day, self.last_day].map(|day| day.map(|Arg(day)| day.0));
        if last_day.is_some() && last_day < first_day {
            return Err(wrong("last_day", "the last day is before the first"));
        }
        let zone = self.zone.map_or_else(|| "+0000".to_owned(), |Arg(zone)| zone.0);
        let reply = VacationReply {
            subject: self.subject,
            text: self.text,
            first_day,
            last_day,
            zone,
        };
        vacation_html::replace_reply(&mut set.new, Some(reply));
        if let Some(audience) = self.audience {
            vacation_audience::set(&mut set.new, audience);
        }
        let address = self.address.to_string();
        let senders = vacation_audience::get(&set.new).in_words();
        let mut change = call.change(format!("set the vacation reply of {address} for {senders}"));
        if set.old.vacation.is_none() {
            change = change.undone_by(format!("vacation off {}", quoted(&address)));
        }
        save_to_send(context, change, set, &self.address, |absence| {
            absence.replies = true
        })
        .await
    }
}

/// Delete the vacation reply of an account
#[derive(Deserialize, JsonSchema)]
pub struct VacationOff {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
}

impl Operation for VacationOff {
    const SPEC: Spec = Spec::permanent("vacation off", "the text is not kept");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let mut set = read(context, &self.address).await?;
        if set.new.vacation.is_none() {
            return Err(Problem::not_found("there is no vacation reply"));
        }
        vacation_html::replace_reply(&mut set.new, None);
        save(
            context,
            call.change(format!("delete the vacation reply of {}", *self.address)),
            set,
        )
        .await
    }
}

/// The rules of an account, as a command that changes nothing yet.
///
/// # Errors
/// When there is no such account.
pub async fn read(context: &AdminContext, address: &EmailAddress) -> Result<SetMailRules, Problem> {
    let FoundAccount { tenant, id, .. } = find(context, address).await?;
    let old = context
        .read(move |store| mail_rules(&store.snapshot(), tenant, id))
        .await?;
    Ok(SetMailRules {
        tenant,
        account: id,
        new: old.clone(),
        old,
    })
}

pub(crate) async fn save(
    context: &AdminContext,
    change: Change<'_>,
    set: SetMailRules,
) -> Result<Changed, Problem> {
    directory::make(change, context, command(context, set).await?).await
}

/// Like [`save`], for rules that send mail. A suspended account sends only what is allowed here.
pub(crate) async fn save_to_send(
    context: &AdminContext,
    change: Change<'_>,
    set: SetMailRules,
    address: &EmailAddress,
    allow: impl FnOnce(&mut Absence) + Send,
) -> Result<Changed, Problem> {
    let account = find(context, address).await?;
    if account.record.suspended.is_none() {
        return save(context, change, set).await;
    }

    let mut profile = profiles::edit(context, &account).await?;
    allow(profile.after.absence.get_or_insert_default());
    let both = vec![command(context, set).await?, profiles::command(profile)];
    directory::make(change, context, Command::Batch(Batch(both))).await
}

/// Sets or deletes the vacation reply for a mail program of the account's owner.
///
/// # Errors
/// When the text is empty or too long, or the rules were changed at the same time.
pub async fn set_vacation(
    context: &AdminContext,
    address: &EmailAddress,
    reply: Option<VacationReply>,
) -> Result<(), Problem> {
    set_vacation_for(context, address, reply, None).await
}

/// Like [`set_vacation`], but also sets the audience if one is given.
///
/// # Errors
/// Fails like [`set_vacation`], and also if a node of the cluster does not support audiences.
pub async fn set_vacation_for(
    context: &AdminContext,
    address: &EmailAddress,
    reply: Option<VacationReply>,
    audience: Option<Audience>,
) -> Result<(), Problem> {
    reply.iter().try_for_each(|reply| check_reply(&reply.text))?;
    let set = |rules: &mut MailRules| {
        vacation_html::replace_reply(rules, reply);
        if let Some(audience) = audience {
            vacation_audience::set(rules, audience);
        }
        Ok(())
    };
    change_rules(context, address, set).await
}

/// Changes the rules or the vacation reply for a mail program of the account's owner.
///
/// # Errors
/// When the change fails, or the rules were changed at the same time.
pub async fn change_rules<T>(
    context: &AdminContext,
    address: &EmailAddress,
    change: impl FnOnce(&mut MailRules) -> Result<T, Problem>,
) -> Result<T, Problem> {
    change_rules_if(context, None, address, change).await
}

/// Changes the rules like [`change_rules`], but commits the change only if the given precondition still holds.
///
/// # Errors
/// Fails like [`change_rules`], and also if the condition does not hold.
pub async fn change_rules_if<T>(
    context: &AdminContext,
    condition: Option<&Condition>,
    address: &EmailAddress,
    change: impl FnOnce(&mut MailRules) -> Result<T, Problem>,
) -> Result<T, Problem> {
    let mut set = read(context, address).await?;
    let answer = change(&mut set.new)?;
    if set.new != set.old {
        let command = command(context, set).await?;
        directory::publish_if(&context.node, context.service().ok(), condition, command).await?;
    }
    Ok(answer)
}

/// Checks the texts of a vacation reply. A reply that is turned off may have no text yet.
///
/// # Errors
/// Fails if a text is too long, or has control characters.
pub fn check_vacation(reply: &VacationReply) -> Result<(), Problem> {
    if !reply.text.is_empty() {
        check_reply(&reply.text)?;
    }
    let mut subject = reply.subject.iter();
    subject.try_for_each(|subject| check_text("subject", subject, MAX_VALUE))
}

/// Checks the HTML of a reply.
///
/// # Errors
/// Fails if the HTML is too long, or has control characters.
pub fn check_vacation_html(html: &str) -> Result<(), Problem> {
    check_text("htmlBody", &html.replace(['\r', '\n', '\t'], " "), MAX_REPLY_HTML)
}

/// The command for changed rules, with their script.
///
/// # Errors
/// When the script is not valid, or the vacation reply gets an audience that a node of the cluster does not know.
pub async fn command(context: &AdminContext, set: SetMailRules) -> Result<Command, Problem> {
    let audience = vacation_audience::get(&set.new);
    if audience != Audience::Everybody && audience != vacation_audience::get(&set.old) {
        directory::require_level(context, vacation_audience::FORMAT_LEVEL).await?;
    }
    context.read(move |_| with_script(set)).await
}

/// Generates and checks the Sieve script for changed rules, and returns the command that saves both. Blocks.
pub(crate) fn with_script(mut set: SetMailRules) -> Result<Command, Problem> {
    set.new.source = crate::generate::script(&set.new)?;
    crate::check(&set.new.source)
        .map_err(|why| Problem::failed(format!("these rules cannot be used: {}", why.text)))?;
    Ok(Command::SetMailRules(Box::new(set)))
}

fn check_reply(text: &str) -> Result<(), Problem> {
    check_text("text", &text.replace(['\r', '\n', '\t'], " "), MAX_REPLY)
}

fn check_text(field: &str, text: &str, limit: usize) -> Result<(), Problem> {
    if text.trim().is_empty() || text.len() > limit || text.contains(char::is_control) {
        return Err(wrong(
            field,
            format!("the {field} must have 1 to {limit} bytes and no control characters"),
        ));
    }
    Ok(())
}

pub(crate) fn wrong(field: &str, why: impl Into<String>) -> Problem {
    Problem::usage(why).in_field(field)
}
