//! The promises of `docs/reference/old-spellings.md`. What commit 7957ae25 offered and answered is in `tests/stored/before-1.0`.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    io::{BufRead as _, BufReader},
    process::{Command, Output, Stdio},
};

use anyhow::{Context as _, Result, bail, ensure};
use serde_json::{Value, json};
use testkit::{Client, PASSWORD, Process, Program, eventually, retry, run};

use crate::has;

const INTERFACE: &str = include_str!("../stored/before-1.0/interface.txt");
const SESSION: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/stored/before-1.0/session.txt");
const CONFIGURATION: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/tests/stored/before-1.0/angarium.toml"
);

/// The members of the old JSON that have no successor, by verb. The documentation lists the same.
const LOST: [(&str, &str); 6] = [
    (
        "check store --repair --apply",
        "receipt.at receipt.dry_run receipt.id receipt.touches receipt.what",
    ),
    ("tenant show", "fields.number"),
    ("audit show", "fields.ended"),
    ("crash show", "fields.phase_now fields.restarts_since_the_start"),
    (
        "reload",
        "fields.acknowledged fields.lost fields.no_answer_in_time fields.told",
    ),
    (
        "overview",
        "fields.commands fields.deliveries fields.hostname table.busy table.handled table.restarted \
       table.takes_p50 table.takes_p99 table.waits_p99",
    ),
];

#[tokio::test]
async fn every_old_command_and_option_works() -> Result<()> {
    let mut session = Session::new(crate::program(&[])?)?;
    let mut missing = Vec::new();
    for line in fs::read_to_string(SESSION)?.lines() {
        let (line, recorded) = line.split_once(" => ").unwrap_or((line, ""));
        let answer = session.step(line).await.with_context(|| line.to_owned())?;
        assert_eq!(answer.is_empty(), recorded.is_empty(), "{line}");

        let lost = LOST.iter().filter(|(verb, _)| line.starts_with(verb));
        let lost: Vec<&str> = lost.flat_map(|(_, members)| members.split(' ')).collect();
        for word in recorded.split_whitespace() {
            let name = word.split(':').next().unwrap();
            if !answer.iter().any(|given| given == word) && !lost.contains(&name) {
                missing.push(format!("{line}: {word}"));
            }
        }
    }
    assert!(missing.is_empty(), "{missing:#?}");

    for (command, options) in interface() {
        let used = session.used.get(command).context(command)?;
        let unused: Vec<_> = options.iter().filter(|option| !used.contains(**option)).collect();
        assert!(unused.is_empty(), "the session lacks {command} {unused:?}");
    }
    Ok(())
}

#[tokio::test]
#[ignore = "writes the answers of OLD_PROGRAM, a build of commit 7957ae25, to tests/stored/before-1.0/session.txt"]
async fn record_the_old_answers() -> Result<()> {
    let program = Program::new(&std::env::var("OLD_PROGRAM")?, &[])?;
    for listener in ["imap", "imaps", "sieve", "web"] {
        program.home.unset(&format!("listeners.{listener}.bind"));
    }

    let mut session = Session::new(program)?;
    let mut text = String::new();
    for line in fs::read_to_string(SESSION)?.lines() {
        let line = line.split(" => ").next().unwrap();
        text += line;
        if !line.starts_with('!') {
            let answer = session.step(line).await.with_context(|| line.to_owned())?;
            if !answer.is_empty() {
                text += &format!(" => {}", answer.join(" "));
            }
        }
        text += "\n";
    }
    Ok(fs::write(SESSION, text)?)
}

#[tokio::test]
async fn only_old_spellings_and_the_variable_choose_the_old_json() -> Result<()> {
    let program = crate::program(&[])?;
    let server = program.serve().await?;

    let suspended = program.json("actor /store/sweeper suspend").await?;
    assert_eq!(suspended["receipt"]["inverse"], "actor resume /store/sweeper");
    assert_eq!(program.json("actor /store/sweeper").await?["phase"], "suspended");
    let resumed = program.json("actor resume /store/sweeper").await?;
    assert!(resumed.get("blocks").is_none(), "{resumed}");

    // Commit 485c639b had this name with today's JSON.
    program.run("space reclaim").await?;
    let upkeep = program.json("upkeep").await?;
    assert_eq!(upkeep["last"], program.json("maintenance").await?["last"]);
    assert_eq!(upkeep["blocks"][1]["fields"]["state"], "done");

    let mut new_command = program.command("tier list --json")?;
    new_command.env("ANGARIUM_JSON_VERSION", "1");
    assert!(run(new_command, "").await?.stdout.starts_with(b"["));
    server.stop().await.map(drop)
}

#[tokio::test]
async fn what_is_gone_says_what_to_use_and_nothing_old_is_offered() -> Result<()> {
    let program = crate::program(&[])?;
    program.run("domain add example.org").await?;
    program
        .fails("reload --rollback x", 2, "audit show RECEIPT")
        .await?;
    program
        .fails("reload list --json", 2, r#""verb":"reload list""#)
        .await?;
    let repair = program.output("check store --repair --apply", "").await?;
    has(
        String::from_utf8(repair.stderr)?,
        &["only checks", "salvage --to"],
    );

    for arguments in [&["help"][..], &["man"], &["completion", "fish"]] {
        let text = String::from_utf8(run(program.bare(arguments), "").await?.stdout)?;
        assert!(text.contains("maintenance") && !text.contains("upkeep") && !text.contains("ceiling"));
    }
    Ok(())
}

#[tokio::test]
async fn every_old_setting_is_read_from_a_file_from_options_and_from_the_environment() -> Result<()> {
    let program = crate::program(&[])?;
    let settings = old_settings()?;
    let explain = || program.bare(&["check", "config", "--explain=json"]);

    let mut of_file = explain();
    of_file.args(["--config", CONFIGURATION]);
    let mut of_options = explain();
    let mut of_environment = explain();
    for (key, value) in &settings {
        of_options.args(["--set", &format!("{key}={value}")]);
        let name = key.replace("\"bench.test\"", "bench_test").replace('.', "__");
        of_environment.env(format!("ANGARIUM__{}", name.to_uppercase()), value);
    }

    let mut expected: BTreeMap<&str, Value> = BTreeMap::new();
    for (key, value) in &settings {
        expected.insert(key, serde_json::from_str(value)?);
    }
    for gone in [
        "queue.retry_first",
        "queue.retry_longest",
        "queue.retry_for",
        "store.idempotence_retention",
        "store.max_feed",
    ] {
        expected.remove(gone).unwrap();
    }
    expected.insert("queue.retry", json!(["10s", "20s", "40s", "1m"]));
    expected.insert("routes.\"bench.test\".kind", json!("mx"));
    expected.insert("outbound.expire", json!("3d"));
    expected.insert("store.trail_retention", json!("14d"));

    for command in [of_file, of_options, of_environment] {
        let output = run(command, "").await?;
        assert!(output.status.success(), "{output:?}");
        let lines = json_lines(&output);
        for (key, value) in &expected {
            let line = lines
                .iter()
                .find(|line| line["key"] == *key)
                .context(key.to_string())?;
            assert_eq!(&line["value"], value, "{key}");
            assert_ne!(line["source"], "default", "{key}");
        }
    }
    Ok(())
}

#[tokio::test]
async fn old_settings_are_named_by_a_check_a_start_and_a_reload() -> Result<()> {
    let program = crate::program(&[])?;
    program
        .home
        .write_config("[queue]\nretry_first = \"20m\"\n[store]\nmax_feed = 5")?;
    let warnings = [
        "angarium.toml:2:1: queue.retry_first now stands for queue.retry",
        "angarium.toml:4:1: store.max_feed has no effect",
    ];
    has(program.run("check config").await?, &warnings);
    has(program.run("check upgrade").await?, &warnings);
    let server = program.serve().await?;

    program
        .home
        .write_config("[store]\nidempotence_retention = \"20d\"")?;
    let reloaded = program.json("reload").await?;
    has(
        &reloaded["warnings"],
        &["store.idempotence_retention now stands for store.trail_retention"],
    );
    let changes = reloaded["settings"].as_array().unwrap();
    let change = |key: &str| changes.iter().find(|change| change["key"] == key).unwrap();
    assert_eq!(change("queue.retry")["old"], r#"["20m", "40m", "1h"]"#);
    assert_eq!(change("store.trail_retention")["new"], r#""20d""#);

    program.home.write_config("[queue]\nretry_for = \"1s\"")?;
    program
        .fails("reload", 2, "queue.retry_for: expected a duration")
        .await?;
    has(server.stop().await?, &warnings);
    Ok(())
}

/// The keys and values of the old configuration file.
fn old_settings() -> Result<Vec<(String, String)>> {
    let mut settings = Vec::new();
    let mut section = String::new();
    for line in fs::read_to_string(CONFIGURATION)?.lines() {
        if line.starts_with('[') {
            section = line.trim_matches(['[', ']']).to_owned();
        } else if let Some((key, value)) = line.split_once(" = ") {
            settings.push((format!("{section}.{key}"), value.to_owned()));
        }
    }
    Ok(settings)
}

/// The old commands with their options.
fn interface() -> impl Iterator<Item = (&'static str, Vec<&'static str>)> {
    INTERFACE.lines().map(|line| {
        let (command, options) = line.split_once('\t').unwrap_or((line, ""));
        (command, options.split_whitespace().collect())
    })
}

fn json_lines(output: &Output) -> Vec<Value> {
    let text = String::from_utf8_lossy(&output.stdout);
    text.lines()
        .filter_map(|line| serde_json::from_str(line).ok())
        .collect()
}

/// Runs the lines of `session.txt`.
struct Session {
    program: Program,
    server: Option<Process>,
    client: Option<Client>,
    /// What `{name}` stands for in a line.
    values: BTreeMap<&'static str, String>,
    /// The options that each command has been run with.
    used: BTreeMap<&'static str, BTreeSet<String>>,
}

impl Session {
    fn new(program: Program) -> Result<Self> {
        // `bench` checks the certificate against the address that it connects to.
        let made = rcgen::generate_simple_self_signed(["example.org".to_owned(), "127.0.0.1".to_owned()])?;
        fs::write(program.home.path().join("certificate.pem"), made.cert.pem())?;
        fs::write(
            program.home.path().join("key.pem"),
            made.signing_key.serialize_pem(),
        )?;
        program
            .home
            .write_config("tls = { certificate = 'certificate.pem', key = 'key.pem' }")?;

        Ok(Self {
            program,
            server: None,
            client: None,
            values: BTreeMap::new(),
            used: BTreeMap::new(),
        })
    }

    /// Returns the words that describe the answer, if the line is to be compared.
    async fn step(&mut self, line: &str) -> Result<Vec<String>> {
        let (first, rest) = line.split_once(' ').unwrap_or((line, ""));
        if first.starts_with(':') {
            self.prepare(first, rest).await?;
        } else if first == "!0" && rest.starts_with("watch") {
            let mut watch = self.command(rest, &["--json"])?.stdout(Stdio::piped()).spawn()?;
            let first_line = BufReader::new(watch.stdout.take().unwrap()).lines().next();
            watch.kill()?;
            watch.wait()?;
            has(first_line.context("no output")??, &[r#""verb":"upkeep""#]);
        } else if let Some(code) = first.strip_prefix('!') {
            let output = self.run(rest).await?;
            ensure!(output.status.code() == Some(code.parse()?), "{output:?}");
        } else if first == "bench" {
            // On a busy machine its time may be over before the first message.
            let attempt = async || {
                let output = self.run(line).await?;
                ensure!(output.status.success(), "{output:?}");
                Ok(output)
            };
            return Ok(describe(&retry(line, attempt).await?));
        } else if first != "#" {
            let output = self.run(line).await?;
            self.remember(&output);
            return Ok(describe(&output));
        }
        Ok(Vec::new())
    }

    async fn prepare(&mut self, step: &str, argument: &str) -> Result<()> {
        match (step, &self.server) {
            (":start", None) => {
                let server = self.program.serve().await?;
                for listener in ["mx", "submission", "pop3"] {
                    self.values.insert(listener, server.of(listener)?.to_string());
                }
                self.server = Some(server);
            }
            (":connect", Some(server)) => self.client = Some(server.smtp().await?),
            (":begin", Some(server)) => {
                let client = self.client.insert(server.smtp().await?);
                client.begin("a@client.example", &[argument]).await?;
            }
            (":finish", Some(_)) => {
                let mut client = self.client.take().unwrap();
                client.send("Subject: x\r\n\r\n.\r\n").await?;
                let id = testkit::message_id(&client.reply().await?)?;
                self.values.insert("message", id.to_string());
            }
            (":until", Some(_)) => {
                let (text, line) = argument.split_once(' ').unwrap();
                let has_text = async || Ok(self.program.json(line).await?.to_string().contains(text));
                eventually(argument, has_text).await?;
            }
            (":emptied", Some(_)) => {
                let is_empty = async || Ok(self.program.run("queue list").await?.is_empty());
                eventually("the queue is empty", is_empty).await?;
            }
            (":stop", Some(_)) => {
                self.server.take().unwrap().stop().await?;
                self.program.home.use_data("restored");
            }
            _ => bail!("no such step here"),
        }
        Ok(())
    }

    /// Runs a line, first as a dry run if the command had that.
    async fn run(&mut self, line: &str) -> Result<Output> {
        let input = format!("{PASSWORD}\n");
        let dry_run = self.command(line, &["--json", "--dry-run"])?;
        let real = self.command(line, &["--json", "--reason=test"])?;

        let mut expected = None;
        if dry_run.get_args().any(|word| word == "--dry-run") {
            expected = Some(run(dry_run, "").await?);
        }
        let output = run(real, &input).await?;
        ensure!(
            expected.as_ref().is_none_or(|dry| dry.status == output.status),
            "{expected:?}, {output:?}"
        );
        Ok(output)
    }

    /// The program with a line, the directory of the test, and those of these options that the command had.
    fn command(&mut self, line: &str, wanted: &[&str]) -> Result<Command> {
        let begins = |(name, _): &(&str, _)| format!("{line} ").starts_with(&format!("{name} "));
        let found = interface().filter(begins).max_by_key(|(name, _)| name.len());
        let (name, options) = found.context("not an old command")?;

        let mut words: Vec<String> = name.split(' ').map(str::to_owned).collect();
        if options.contains(&"--config") {
            words.extend(testkit::arguments(&self.program.home));
        }
        let name_of = |word: &str| word.split('=').next().unwrap().to_owned();
        let wanted = wanted
            .iter()
            .filter(|option| options.contains(&&*name_of(option)));
        words.extend(wanted.map(|option| (*option).to_owned()));

        let mut rest = line[name.len()..].to_owned();
        for (name, value) in &self.values {
            rest = rest.replace(&format!("{{{name}}}"), value);
        }
        words.extend(operation_schema::words::split(&rest).unwrap());

        let used = self.used.entry(name).or_default();
        used.extend(words.iter().map(|word| name_of(word)));
        let mut command = self.program.bare(&[]);
        command.args(words).env("ANGARIUM_JSON_VERSION", "1");
        Ok(command)
    }

    /// Keeps what later lines refer to.
    fn remember(&mut self, output: &Output) {
        let answer = json_lines(output).pop().unwrap_or_default();
        for (name, verb, pointer) in [
            ("receipt", "ban remove", "/receipt/id"),
            ("crash", "crash list", "/blocks/0/table/0/crash"),
            ("backup", "backup list", "/blocks/0/table/0/name"),
        ] {
            if answer["verb"] == verb {
                let value = answer.pointer(pointer).and_then(Value::as_str).unwrap();
                self.values.insert(name, value.to_owned());
            }
        }
    }
}

/// The exit code, the verb, and a word such as `table.size:number` for each member of the JSON that is not null.
fn describe(output: &Output) -> Vec<String> {
    let mut words = vec![format!("exit:{}", output.status.code().unwrap())];
    let mut members = BTreeSet::new();
    let mut add = |place: &str, object: &Value| {
        for (name, value) in object.as_object().into_iter().flatten() {
            let kind = match value {
                // It is null unless an actor happens to be busy.
                _ if name == "oldest" => continue,
                Value::Bool(_) => "bool",
                Value::Number(_) => "number",
                Value::String(_) => "string",
                Value::Null | Value::Array(_) | Value::Object(_) => continue,
            };
            members.insert(format!("{place}.{name}:{kind}"));
        }
    };

    for line in json_lines(output) {
        if let Some(verb) = line["verb"].as_str() {
            words.push(format!("verb:{}", verb.replace(' ', "_")));
        }
        add("", &line);
        add("receipt", &line["receipt"]);
        // Commands that follow something print a block in each line.
        for block in line["blocks"].as_array().into_iter().flatten().chain([&line]) {
            add("fields", &block["fields"]);
            for row in block["table"].as_array().into_iter().flatten() {
                add("table", row);
            }
        }
    }
    words.extend(members);
    words
}
