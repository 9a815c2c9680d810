//! Help texts that belong to no single operation, and the list of commands by task.

use clap::Command;

/// The commands that the help recommends to a new administrator, each with its purpose.
pub(super) const FIRST_STEPS: [(&str, &str); 7] = [
    ("angarium serve", "Try it: run a server for this machine only"),
    ("angarium setup", "Set up a server for real mail"),
    (
        "angarium account add alice@example.org",
        "Add an account and its domain",
    ),
    (
        "angarium domain dns example.org",
        "Show the DNS records to publish",
    ),
    ("angarium today", "See what needs attention"),
    (
        "angarium find alice@example.org",
        "Find a message; trail ID tells what happened to it",
    ),
    ("angarium queue why", "See why mail waits"),
];

/// The headings of the help, each with its top-level commands, the most needed first. A command that is not listed here is missing
/// from the help.
const TASKS: [(&str, &str); 11] = [
    (
        "Run a server",
        "setup adopt serve status today check reload setting web proxy certificate edge",
    ),
    (
        "Accounts and addresses",
        "account group domain alias mask mailing-list directory",
    ),
    (
        "Follow a message",
        "find trail refusals queue trace whatif sendmail suppression dmarc tls",
    ),
    (
        "Mailboxes, rules and spam",
        "import fetch mirror mailbox public-folder mail rule sieve forwarding vacation sender filter quarantine",
    ),
    (
        "Calendars, contacts and phones",
        "collection event task contact resource device",
    ),
    (
        "Backups and storage",
        "backup restore salvage space maintenance bucket encryption",
    ),
    (
        "Access and abuse",
        "who kick ban role session token assistant secret audit",
    ),
    (
        "Organisations and retention",
        "tenant tier second-factor signature self-service retention archive hold",
    ),
    (
        "Cluster and monitoring",
        "cluster shard alert webhook log otlp clock",
    ),
    ("Diagnosis", "top tree actor stuck crash bench"),
    ("This program", "shell watch completion man version quit"),
];

/// The visible commands of the program or of the shell, by task.
pub(super) fn by_task(program: &Command) -> Vec<(&'static str, Vec<&Command>)> {
    let mut tasks = Vec::new();
    for (task, names) in TASKS {
        let commands: Vec<&Command> = names
            .split(' ')
            .filter_map(|name| program.find_subcommand(name))
            .collect();
        if !commands.is_empty() {
            tasks.push((task, commands));
        }
    }
    tasks
}

/// Gives the program its help: the first steps, the commands by task, and the options.
pub(super) fn for_program(program: Command) -> Command {
    let steps = section("Where to start", &FIRST_STEPS, 40);
    let template = "\
{about}

{usage-heading} {usage}

{before-help}Options:
{options}

\"angarium help COMMAND\" explains a command, and \"man angarium\" all of them.
";
    let text = format!("{steps}\n\n{}", listing(&program));
    program.before_help(text).help_template(template)
}

/// Gives the shell its help: the commands by task.
pub(super) fn for_shell(shell: Command) -> Command {
    let text = listing(&shell);
    shell
        .before_help(text)
        .help_template("{before-help}\"help COMMAND\" explains a command.\n")
}

fn listing(program: &Command) -> String {
    let row = |command: &&Command| {
        let about = command.get_about().map(ToString::to_string);
        (command.get_name().to_owned(), about.unwrap_or_default())
    };

    let mut sections = Vec::new();
    for (task, commands) in by_task(program) {
        let rows: Vec<(String, String)> = commands.iter().map(row).collect();
        sections.push(section(task, &rows, 13));
    }
    sections.join("\n\n")
}

/// Formats a heading and two columns. The first column is padded to `width` characters.
fn section(heading: &str, rows: &[(impl AsRef<str>, impl AsRef<str>)], width: usize) -> String {
    let mut text = format!("{heading}:");
    for (name, about) in rows {
        text += &format!("\n  {:width$} {}", name.as_ref(), about.as_ref());
    }
    text
}

/// The one-line help for a group of commands, such as `account` or `domain key`.
pub(super) fn of_group(words: &str) -> Option<&'static str> {
    Some(match words {
        "account" => "Manage accounts, their passwords and their quotas",
        "account app-password" => "Manage separate passwords for mail programs",
        "account login-name" => "Manage further names with which an account logs in",
        "account identity" => "Manage the addresses that an account may send as",
        "account openpgp" => "Publish the public OpenPGP keys of an account",
        "account recovery" => "Manage the address from which a forgotten password is reset",
        "account profile" => "Manage the job title and phone numbers of a person, for signatures",
        "second-factor" => "Require a second factor in a tenant, and list who lacks one",
        "self-service" => {
            "Turn masked addresses, connected accounts and AI assistants off or on for a tenant"
        }
        "signature" => "Manage the signature template of a tenant",
        "account sender" => "Manage the senders that an account allows or denies",
        "account totp" => "Manage the second factor of an account",
        "alert" => "List, silence and test alerts",

        "alias" => "Manage addresses that forward mail",
        "mirror" => "Show the accounts that adopt has copied",
        "alias member" => "Add targets to an alias, and remove them",
        "archive" => "Keep, copy, search and export all mail of a tenant",
        "audit" => "Show the changes that administrators have made",
        "ban" => "Manage bans of IP addresses and networks",
        "assistant" => "Show whether AI assistants can connect, and what they have read",
        "bucket" => "Show the state of object storage, and delete leftover objects",
        "certificate" => "List and renew TLS certificates",
        "check" => "Check the configuration, the store, or DNS and the queue",
        "cluster" => "Run several nodes as one server that survives a failure",
        "edge" => "Keep the mail at home, and use the public address of a rented server",
        "clock" => "Show whether the system's clock has jumped, and accept its new time",
        "collection" => "Manage calendars, task lists and address books, and who may use them",
        "collection import" => "Copy events and contacts from a file or another server",
        "contact" => "Manage the contacts of an account",
        "crash" => "Show the crashes of actors",
        "device" => "List, block and wipe phones that use ActiveSync",
        "directory" => "Synchronise accounts and groups with LDAP directories",
        "dmarc" => "Show the DMARC reports of other servers",
        "tls" => "Show the TLS reports of other servers",
        "proxy" => "Print the configuration for a reverse proxy",
        "domain" => "Manage domains, their DNS records and their DKIM keys",
        "domain branding" => "Manage the name and colour on the login page",
        "domain key" => "Manage DKIM keys",
        "domain logo" => "Manage the logo on the login page",
        "encryption" => "Encrypt mail on disk, and manage its keys",
        "event" => "Manage the events in the calendars of an account",
        "filter" => "Train the spam filter, and explain its verdicts",
        "filter server" => "Manage the spam filter that all accounts use",
        "fetch" => "Fetch the mail of accounts at other providers",
        "forwarding" => "Forward the mail of an account to another address",
        "group" => "Manage groups: members, with an address, a mailbox or a calendar",
        "group member" => "Manage the members of a group",
        "hold" => "Manage legal holds, which stop expiry and erasure",
        "log" => "Show and change log levels",
        "mail" => "Read, move and send the messages of an account",
        "mask" => "Manage the masked addresses that an account gives away in place of its own",
        "mailbox" => "List, share, import, export and check the mailboxes of an account",
        "mailbox import" => "Copy mail from an IMAP server, a Maildir or mbox files",
        "otlp" => "Show whether traces reach their collector",
        "mailing-list" => "Manage mailing lists and their held posts",
        "mailing-list member" => "Manage the members of a mailing list",
        "public-folder" => "Manage the folders that all accounts of a tenant see",
        "quarantine" => "Show the mail that is held because it may be forged or harmful",
        "queue" => "Show why mail waits, and retry, hold or delete it",
        "resource" => "Manage rooms and equipment that answer invitations by themselves",
        "retention" => "Manage how long mail stays in folders",
        "role" => "Manage who may administer in the web console",
        "rule" => "Manage the rules that sort the mail of an account",
        "secret" => "Show whether the secrets of the configuration can be read",
        "sender" => "Allow and deny senders for the server or a tenant",
        "session" => "List and end sessions of the web console",
        "session policy" => "Manage how long the devices of a tenant stay logged in",
        "setting" => "Show and change the usual settings",
        "sieve" => "Manage Sieve scripts",
        "sieve global" => "Manage the Sieve scripts of the server",
        "suppression" => "Manage the addresses to which users cannot write",
        "task" => "Manage the tasks of an account",
        "shard" => "Show the databases that several nodes share",
        "tenant" => "Manage the organisations that share this server",
        "tenant policy" => "Manage what happens to mail that fails sender checks",
        "tier" => "Show the sets of limits and features for tenants",
        "token" => "Manage tokens for the REST API",
        "vacation" => "Manage vacation replies",
        "webhook" => "Manage webhooks, which send events to web servers",
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::{arguments::of_shell, program};

    #[test]
    fn every_command_belongs_to_one_task() {
        let program = program(None);
        let shell = of_shell();
        let commands = program.get_subcommands().chain(shell.get_subcommands());
        let mut visible: Vec<&str> = commands
            .filter(|command| !command.is_hide_set())
            .map(Command::get_name)
            .collect();
        visible.sort_unstable();
        visible.dedup();

        let mut listed: Vec<&str> = TASKS.iter().flat_map(|(_, names)| names.split(' ')).collect();
        listed.sort_unstable();
        assert_eq!(listed, visible);
    }

    #[test]
    fn the_first_steps_are_commands() {
        for (line, _) in FIRST_STEPS {
            program(None).try_get_matches_from(line.split(' ')).unwrap();
        }
    }
}
