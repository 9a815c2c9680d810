//! Converts today's answers into the blocks of the pre-1.0 JSON: `{"table": [rows]}`, `{"fields": row}` and `{"text": "…"}`.
//!
//! A list of columns is a string of old column names, with `old=new` where today's field has another name. A column that no longer
//! exists is null.

use serde_json::{Map, Value, json};

const ACTOR: &str = "path class phase since restarts depth oldest handled mean longest last_failure";

/// The operations whose answer consists only of a `receipt` (the record of the change) and `notes` for the user.
const CHANGES: [&str; 28] = [
    "account add",
    "account app-password remove",
    "account delete",
    "account identity add",
    "account identity remove",
    "account limit",
    "account password",
    "account rename",
    "account resume",
    "account suspend",
    "actor kill",
    "actor restart",
    "actor resume",
    "actor suspend",
    "alias add",
    "alias delete",
    "ban add",
    "ban remove",
    "domain add",
    "domain catch-all",
    "domain delete",
    "kick",
    "log level",
    "maintenance end",
    "queue delete",
    "queue release",
    "restore",
    "tenant limit",
];

/// Converts an answer into the blocks of the old JSON. Returns `None` if the operation did not exist before 1.0.
pub(super) fn of(operation: &str, answer: &Value) -> Option<Vec<Value>> {
    if CHANGES.contains(&operation) {
        return Some(texts(answer, "notes"));
    }

    let areas = [of_directory, of_mail, of_store, of_process];
    areas.iter().find_map(|area| area(operation, answer))
}

fn of_directory(operation: &str, answer: &Value) -> Option<Vec<Value>> {
    Some(match operation {
        "account app-password add" => texts(answer, "app_password"),
        "account app-password list" => vec![table(answer, "name opens=protocols expires created")],
        "account identity list" => vec![column(answer, "identity")],
        "account list" => vec![table(
            answer,
            "address messages size limit_size limit_messages suspended",
        )],
        "account show" => vec![
            fields(
                answer,
                "address id created suspended mail=incoming_mail password app_passwords identities messages size \
                 limit_size limit_messages mailboxes",
            ),
            table(member(answer, "mailboxes"), "mailbox id messages unseen size"),
        ],
        "alias list" => vec![table(answer, "address targets")],
        "alias show" => vec![
            fields(answer, "address mail_for_it=mail"),
            column(member(answer, "targets"), "target"),
            column(member(answer, "receivers"), "account"),
        ],
        "domain list" => vec![table(answer, "domain addresses catch_all created")],
        "domain show" => vec![
            fields(
                answer,
                "domain as_keys_have_it=ascii_name created addresses=address_count catch_all",
            ),
            table(member(answer, "addresses"), "address kind"),
        ],
        "tenant list" => vec![table(answer, "tenant served accounts domains messages size")],
        "tenant show" => vec![fields(
            answer,
            "tenant number served created accounts limit_accounts domains messages limit_messages size limit_size",
        )],
        "ban list" => vec![table(
            answer,
            "network holds=active since until origin in_a_row reason",
        )],
        _ => return None,
    })
}

fn of_mail(operation: &str, answer: &Value) -> Option<Vec<Value>> {
    Some(match operation {
        "queue list" => page(
            answer,
            "message recipient address state when attempts arrived size last=last_error",
        ),
        "queue show" => vec![
            fields(
                answer,
                "message from arrived by=protocol peer helo tls login verdicts size priority asked_for=options \
                 recipients pending",
            ),
            table(
                member(answer, "pending"),
                "recipient address route state when=next_attempt attempts why",
            ),
        ],
        "queue why" => vec![table(
            answer,
            "recipient address why since rule=setting source=setting remedy=advice",
        )],
        "trace" => table_if_any(answer, "at recipient what=event actor"),
        "trace smtp" | "trace pop3" => table_if_any(answer, "at peer connection by line"),
        _ => return None,
    })
}

fn of_store(operation: &str, answer: &Value) -> Option<Vec<Value>> {
    Some(match operation {
        "audit list" => page(answer, "receipt at who outcome touches what reason"),
        "audit show" => [
            vec![fields(
                answer,
                "receipt at who line reason what touches outcome why ended took undo",
            )],
            texts(answer, "details"),
        ]
        .concat(),
        "backup" | "backup verify" | "check store" | "space reclaim" => texts(answer, "findings result"),
        "backup list" => [
            vec![table(
                member(answer, "items"),
                "name at commands records octets=size format",
            )],
            texts(answer, "damaged"),
        ]
        .concat(),
        "space" => vec![
            table(member(answer, "keyspaces"), "keyspace octets=used garbage"),
            fields(answer, "octets=used known_garbage=garbage free_on_disk"),
        ],
        "maintenance" => upkeep(answer),
        _ => return None,
    })
}

fn of_process(operation: &str, answer: &Value) -> Option<Vec<Value>> {
    Some(match operation {
        "actor" => {
            let mut blocks = vec![fields(answer, &format!("{ACTOR} subject"))];
            let state = member(answer, "state").as_object();
            blocks.extend(state.map(|state| json!({"fields": state})));
            [blocks, texts(answer, "notes")].concat()
        }
        "tree" | "stuck" => vec![table(answer, ACTOR)],
        "crash list" => vec![table(answer, "crash at path kind text=error subject")],
        "crash show" => vec![fields(
            answer,
            "crash at path class kind text=error lived=uptime subject crashes_on_that_subject \
             restarts_since_the_start phase_now",
        )],
        "log list" => vec![table(answer, "target level said_by=set_by")],
        "reload" => reload(answer),
        "status" => vec![fields(
            answer,
            "version hostname process since up=uptime data listeners sessions actors parked restarts \
             crashes_remembered=crashes waiting_messages_of_actors=actor_messages commands waiting_commands \
             longest_write free_space bad_records_met=damaged_records",
        )],
        "top" => vec![
            fields(answer, "hostname up=uptime commands waiting_commands free_space"),
            fields(answer, "waiting=waiting_recipients assigned=delivering"),
            table(
                member(answer, "classes"),
                "class running parked suspended depth crashed",
            ),
            table(member(answer, "actors"), "path phase depth oldest restarts"),
        ],
        "who" => vec![table(
            answer,
            "session listener class peer account suspended tls since restarts doing=state",
        )],
        _ => return None,
    })
}

fn upkeep(answer: &Value) -> Vec<Value> {
    let job = |job: &Value, state: &str| {
        let mut row = row(
            job,
            "work=job receipt asked_by=requested_by since stage done of=total octets=size findings",
        );
        row.insert("state".to_owned(), state.into());
        json!({"fields": row})
    };

    let mut blocks = match member(answer, "now") {
        Value::Null => vec![json!({"text": "no long work is under way"})],
        now => vec![job(now, "under way")],
    };

    let last = member(answer, "last");
    if !last.is_null() {
        let is_done = member(last, "error").is_null();
        blocks.push(job(last, if is_done { "done" } else { "failed" }));
        blocks.extend(texts(last, "result error"));
    }
    blocks
}

fn reload(answer: &Value) -> Vec<Value> {
    let settings = member(answer, "settings");
    let mut blocks = table_if_any(settings, "key old old_from new new_from=source needs_restart");

    for (old, new) in [
        ("file_has_another_content", "changed_files"),
        ("warning", "warnings"),
        ("mistake", "errors"),
    ] {
        let lines = member(answer, new);
        if !items(lines).is_empty() {
            blocks.push(column(lines, old));
        }
    }

    blocks.push(fields(
        answer,
        "outcome differences=settings told acknowledged lost no_answer_in_time took",
    ));
    blocks
}

/// The value of a JSON object's field, or null if the field is missing.
pub(super) fn member<'v>(object: &'v Value, name: &str) -> &'v Value {
    object.get(name).unwrap_or(&Value::Null)
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map(Vec::as_slice).unwrap_or_default()
}

fn fields(object: &Value, columns: &str) -> Value {
    json!({"fields": row(object, columns)})
}

fn table(objects: &Value, columns: &str) -> Value {
    let rows: Vec<_> = items(objects).iter().map(|object| row(object, columns)).collect();
    json!({"table": rows})
}

fn table_if_any(objects: &Value, columns: &str) -> Vec<Value> {
    if items(objects).is_empty() {
        return Vec::new();
    }
    vec![table(objects, columns)]
}

/// A table block with one column, from a list of strings.
fn column(values: &Value, name: &str) -> Value {
    let rows: Vec<_> = items(values).iter().map(|value| json!({name: value})).collect();
    json!({"table": rows})
}

/// The blocks for one page of a long list: the table, and the cursor of the next page if there is one.
fn page(answer: &Value, columns: &str) -> Vec<Value> {
    let mut blocks = vec![table(member(answer, "items"), columns)];
    if !member(answer, "next").is_null() {
        blocks.push(fields(answer, "next"));
    }
    blocks
}

/// A text block for each string in the named fields of `object`. A field may be a string or a list of strings.
fn texts(object: &Value, members: &str) -> Vec<Value> {
    let mut blocks = Vec::new();
    for value in members.split(' ').map(|name| member(object, name)) {
        let texts = items(value).iter().chain([value]).filter_map(Value::as_str);
        blocks.extend(texts.map(|text| json!({"text": text})));
    }
    blocks
}

fn row(object: &Value, columns: &str) -> Map<String, Value> {
    let mut row = Map::new();
    for column in columns.split_whitespace() {
        let (old, new) = column.split_once('=').unwrap_or((column, column));
        row.insert(old.to_owned(), cell(old, member(object, new)));
    }
    row
}

/// Converts a value to the form that its column had before 1.0. Cells were never lists then, and some states had other names.
fn cell(column: &str, value: &Value) -> Value {
    let joined = |separator| {
        let texts: Vec<&str> = items(value).iter().filter_map(Value::as_str).collect();
        Value::from(texts.join(separator))
    };

    match (column, value.as_str()) {
        ("mailboxes" | "pending" | "differences", _) => items(value).len().into(),
        ("opens", _) if value.is_null() => "everything".into(),
        ("opens", _) => joined(","),
        ("targets", _) => joined(" "),
        ("verdicts", _) => joined(", "),
        ("served", _) => true.into(),
        ("mail", Some("accepted")) => "taken".into(),
        ("state", Some("waiting" | "paused")) => "due".into(),
        _ => value.clone(),
    }
}
