//! The interpreter: control structures and included scripts. RFC 5228 §3, RFC 6609

mod actions;
mod body;
mod compare;
mod conditions;
mod facts;
mod parts;
mod replies;
mod variables;

use std::{collections::BTreeSet, mem, sync::Arc};

use message::mailbox::{MailboxName, SpecialUse};

use crate::{
    AccountAccess, Checked, Circumstances, Delivery, Error, Plan, Script,
    header::Header,
    language::Command,
    matching::Steps,
    parser::{Arguments, Node},
};
use variables::{Scope, Variables};

/// The deepest nesting of included scripts.
const MAX_INCLUDE_DEPTH: usize = 8;
/// The most times that one run looks up a script to include.
const MAX_INCLUDES: usize = 64;
/// The steps that are charged for each command and test.
const NODE_STEPS: usize = 100;
/// The steps that are charged for each lookup in the account, which may read from a disk.
const LOOKUP_STEPS: usize = 20_000;

/// Runs named scripts one after the other, with one implicit keep; `stop` ends all of them. If a script fails, the actions of all
/// scripts are dropped: the message is just kept, and the result's `notes` describe the error.
pub fn run(
    scripts: &[(String, Arc<Script>)],
    delivery: &Delivery<'_>,
    account: &mut dyn AccountAccess,
) -> Plan {
    run_stages(&[scripts], delivery, account)
}

/// Like [`run`], for the scripts of the server around those of an account. `stop` ends only its stage, and the next stage runs
/// while the message is to be kept, implicitly or by `keep`. As in Dovecot, only the last stage that runs really keeps it.
///
/// If a script fails, the plan is that of the other stages, with a note: a user's mistake must
/// not turn off the rules of the server.
pub fn run_stages(
    stages: &[&[(String, Arc<Script>)]],
    delivery: &Delivery<'_>,
    account: &mut dyn AccountAccess,
) -> Plan {
    let mut stages = stages.to_vec();
    let mut failures = Vec::new();
    loop {
        let mut run = Run::new(delivery, account);
        match run.stages(&stages) {
            Ok(()) => {
                run.plan.has_failed = !failures.is_empty();
                run.plan.notes.splice(..0, failures);
                return run.finish();
            }
            Err((stage, note)) => {
                stages.remove(stage);
                failures.push(note);
            }
        }
    }
}

/// How execution continues after a command.
#[derive(PartialEq, Eq)]
enum Flow {
    Next,
    /// Break out of the loop with this name, or out of the innermost loop.
    Break(Option<String>),
    Return,
    Stop,
}

struct Run<'r> {
    delivery: &'r Delivery<'r>,
    account: &'r mut dyn AccountAccess,
    steps: Steps,
    variables: Variables,
    /// The extensions that `ihave` has enabled in the current script.
    enabled: BTreeSet<String>,
    /// The stack of running scripts: the current script last, after those that have included it.
    running: Vec<String>,
    /// The names in all `include` commands so far.
    included: Vec<String>,
    header: Header<'r>,
    /// How many commands have changed the header.
    edits: usize,
    /// The size of the message in bytes, including the edits of its header.
    octets: u64,
    body: Option<body::Body>,
    parts: parts::Parts,
    circumstances: Option<Circumstances>,
    special_mailboxes: Option<Vec<(SpecialUse, MailboxName)>>,
    /// The flags that [the rules](crate::RULES_NAME) have added, separated by spaces.
    flags_of_rules: String,
    plan: Plan,
    /// Whether the implicit keep is cancelled.
    is_handled: bool,
    /// The `:flags` of the last `keep` command of the current stage, with spaces. `None` if it has run no `keep`.
    explicit_keep: Option<String>,
    /// The mailboxes that `fileinto` has named. Any other copy in the plan comes from `keep`.
    filed: Vec<MailboxName>,
    /// Whether the current script or one that it includes has run `vacation`.
    has_vacation: bool,
    /// Mail is sent at the end, when it is known that no script fails and where the message is stored.
    requests: replies::Requests,
}

impl<'r> Run<'r> {
    fn new(delivery: &'r Delivery<'r>, account: &'r mut dyn AccountAccess) -> Self {
        Self {
            delivery,
            account,
            steps: Steps::default(),
            variables: Variables::default(),
            enabled: BTreeSet::new(),
            running: Vec::new(),
            included: Vec::new(),
            header: Header::of(delivery),
            edits: 0,
            octets: delivery.octets,
            body: None,
            parts: parts::Parts::default(),
            circumstances: None,
            special_mailboxes: None,
            flags_of_rules: String::new(),
            plan: Plan::default(),
            is_handled: false,
            explicit_keep: None,
            filed: Vec::new(),
            has_vacation: false,
            requests: replies::Requests::default(),
        }
    }

    /// Runs the stages (groups of scripts, such as the server's and the account's) in order. If a script fails, returns the index of
    /// its stage and the error message.
    fn stages(&mut self, stages: &[&[(String, Arc<Script>)]]) -> Result<(), (usize, String)> {
        for (stage, scripts) in stages.iter().enumerate() {
            if scripts.is_empty() {
                continue;
            }
            self.pass_keep_on().map_err(|error| (stage, error))?;
            if self.is_handled {
                break;
            }

            for (name, script) in *scripts {
                self.has_vacation = false;
                match self.script(name, script) {
                    Ok(Flow::Stop) => break,
                    Ok(Flow::Next | Flow::Return | Flow::Break(_)) => {}
                    Err(why) => {
                        let name = self.running.last().unwrap_or(name);
                        return Err((stage, format!("the script {name:?} failed: {why}")));
                    }
                }
            }
        }
        Ok(())
    }

    fn script(&mut self, name: &str, script: &Script) -> Result<Flow, Error> {
        self.running.push(name.to_owned());
        let outer = mem::replace(&mut self.variables.scope, Scope::new(script.has_variables));
        let outer_enabled = mem::take(&mut self.enabled);
        let flow = self.block(&script.commands)?;
        self.enabled = outer_enabled;
        self.variables.scope = outer;
        self.running.pop();
        Ok(if flow == Flow::Stop { flow } else { Flow::Next })
    }

    fn block(&mut self, commands: &[Node]) -> Result<Flow, Error> {
        let mut is_taken = false;
        for node in commands {
            let error = |why| Error::new(node.line, why);
            self.steps.add(NODE_STEPS).map_err(error)?;
            self.check_needs(&node.needs).map_err(error)?;
            let flow = match node.kind {
                Command::Elsif | Command::Else if is_taken => continue,
                Command::If | Command::Elsif | Command::Else => {
                    is_taken = !self.any_is(false, &node.tests)?;
                    if is_taken {
                        self.block(&node.block)?
                    } else {
                        continue;
                    }
                }
                Command::ForEveryPart => self.for_every_part(node)?,
                Command::Break => Flow::Break(node.arguments.get("name").map(str::to_owned)),
                Command::Stop => Flow::Stop,
                Command::Return => Flow::Return,
                Command::Include => match self.find_included(&node.arguments).map_err(error)? {
                    Some(script) => self.script(&included_name(&node.arguments), &script)?,
                    None => continue,
                },
                _ => self.act(node).map(|()| Flow::Next).map_err(error)?,
            };
            if flow != Flow::Next {
                return Ok(flow);
            }
        }
        Ok(Flow::Next)
    }

    fn find_included(&mut self, arguments: &Arguments) -> Checked<Option<Arc<Script>>> {
        let name = included_name(arguments);
        let is_running = self.running.contains(&name);
        if arguments.has("once") && (is_running || self.included.contains(&name)) {
            return Ok(None);
        }
        if is_running {
            return Err(format!("the script {name:?} includes itself"));
        }
        at_most(
            self.running.len() + 1,
            MAX_INCLUDE_DEPTH,
            "scripts within each other",
        )?;
        at_most(self.included.len() + 1, MAX_INCLUDES, "included scripts")?;
        self.included.push(name.clone());

        let written = arguments.text("script");
        let (kind, found) = if arguments.has("global") {
            ("global script", self.account.global_script(written))
        } else {
            ("script", self.account.script(written))
        };
        match found {
            Some(script) => script
                .map(Some)
                .map_err(|why| format!("the {kind} {written:?} is invalid: {why}")),
            None if arguments.has("optional") => Ok(None),
            None => Err(format!("there is no {kind} {written:?}")),
        }
    }
}

/// The name under which an included script is tracked. A global script and a personal one may have the same name. RFC 6609 §3.2
fn included_name(arguments: &Arguments) -> String {
    let name = arguments.text("script");
    if arguments.has("global") {
        format!("{name} (global)")
    } else {
        name.to_owned()
    }
}

fn at_most(count: usize, limit: usize, what: &str) -> Checked {
    (count <= limit)
        .then_some(())
        .ok_or_else(|| format!("more than {limit} {what}"))
}
