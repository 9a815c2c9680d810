//! The arguments and options of an operation, for clap. The program, the shell and the REST API all parse command lines with these.

use clap::{
    Arg, ArgAction, ArgMatches,
    builder::{PossibleValuesParser, ValueParser},
    value_parser,
};
use serde_json::Value;

use crate::{
    Effect, Problem, Server, Spec,
    command::{Field, Kind},
    protocol::Request,
    words::join_sizes,
};

/// The names of the options that every command with a change has.
const REASON: &str = "reason";
const DRY_RUN: &str = "dry-run";

/// The option that has another member of the cluster run an operation.
const NODE: &str = "node";

fn takes_node(spec: &Spec, fields: &[Field]) -> bool {
    spec.server != Server::Stopped && fields.iter().all(|field| field.name != NODE)
}

/// An argument or option for each field, `--node`, and for a change `--reason` and `--dry-run`.
#[must_use]
pub fn arguments(spec: &Spec, fields: &[Field]) -> Vec<Arg> {
    let mut arguments: Vec<Arg> = fields.iter().map(argument).collect();
    if spec.effect != Effect::Reads {
        let reason = Arg::new(REASON).long(REASON).value_name("TEXT");
        let dry_run = Arg::new(DRY_RUN).long(DRY_RUN).action(ArgAction::SetTrue);
        arguments.push(reason.help("The reason, for the audit log"));
        arguments.push(dry_run.help("Only check and show what would be changed"));
    }
    if takes_node(spec, fields) {
        let node = Arg::new(NODE).long(NODE).value_name("NAME");
        arguments.push(node.help("Run it on this node of the cluster"));
    }
    arguments
}

/// Builds the request from a command line that was parsed with [`arguments`].
#[must_use]
pub fn request(spec: &Spec, fields: &[Field], matches: &ArgMatches) -> Request {
    let given = |field: &Field| Some((field.name.clone(), value(matches, field)?));
    let mut request = Request::new(spec.name, fields.iter().filter_map(given).collect());
    if spec.effect != Effect::Reads {
        request.reason = matches.get_one::<String>(REASON).cloned();
        request.dry_run = matches.get_flag(DRY_RUN);
    }
    if takes_node(spec, fields) {
        request.node = matches.get_one::<String>(NODE).cloned();
    }
    request
}

/// Parses the words after the name of an operation, where no help can be printed.
///
/// # Errors
/// Fails with a one-line message if the words are not valid for the operation.
pub fn parse(spec: &Spec, fields: &[Field], words: &[&str]) -> Result<Request, Problem> {
    // There are no short options, so a word such as `-old` is a name, as in the command that undoes a change.
    let has_dash = words
        .iter()
        .any(|word| word.starts_with('-') && !word.starts_with("--"));
    let with_dash = |arg: Arg| {
        let has_one_value = arg.get_action().takes_values() && arg.get_num_args().is_none();
        arg.allow_hyphen_values(has_dash && has_one_value)
    };
    let command = clap::Command::new(spec.name)
        .no_binary_name(true)
        .disable_help_flag(true)
        .args(arguments(spec, fields).into_iter().map(with_dash));
    let matches = command
        .try_get_matches_from(join_sizes(words.iter().copied()))
        .map_err(|error| {
            let text = error.to_string();
            let lines = text.trim_start_matches("error: ").lines().map(str::trim);
            Problem::usage(Vec::from_iter(lines.take_while(|line| !line.is_empty())).join(" "))
        })?;
    Ok(request(spec, fields, &matches))
}

fn argument(field: &Field) -> Arg {
    let parser: ValueParser = match &field.kind {
        Kind::Number => value_parser!(u64).into(),
        Kind::Choice(choices) => PossibleValuesParser::new(choices.clone()).into(),
        Kind::Switch => value_parser!(bool),
        Kind::Text(_) => value_parser!(String),
    };
    let mut arg = Arg::new(field.name.clone())
        .help(field.about.clone())
        .value_parser(parser);
    arg = match field.is_argument {
        true => arg.required(field.is_required),
        false => arg.long(field.option_name()),
    };
    // Shell completion looks up the possible values by the value name that is set here.
    arg = match &field.kind {
        Kind::Switch => arg,
        Kind::Text(Some(format)) => arg.value_name(format.to_uppercase()),
        _ => arg.value_name(field.name.to_uppercase()),
    };
    match (&field.kind, field.is_many) {
        (Kind::Switch, _) => arg.action(ArgAction::SetTrue),
        (_, true) if field.is_argument => arg.num_args(1..),
        (_, true) => arg.action(ArgAction::Append),
        (_, false) => arg,
    }
}

fn value(matches: &ArgMatches, field: &Field) -> Option<Value> {
    let name = &field.name;
    match field.kind {
        Kind::Switch => matches.get_flag(name).then_some(Value::Bool(true)),
        Kind::Number => matches.get_one::<u64>(name).copied().map(Value::from),
        _ if field.is_many => Some(matches.get_many::<String>(name)?.cloned().collect()),
        _ => matches.get_one::<String>(name).cloned().map(Value::from),
    }
}
