//! Understands the words that administrators know from other mail servers, such as `user add`, `alias remove` or `postqueue -f`.
//!
//! A command line gets here only after clap has refused it for an unknown command, so no valid line or abbreviation changes its
//! meaning. The unknown word is then replaced by our name for the same thing, or the error gets a tip that names the right command.
//!
//! A guess must never destroy anything. So a command that cannot be undone is named in a tip, and is not run. The only exception is
//! `remove` for `delete`, which is no guess: our own commands use both verbs. The opposite direction is an alias in `arguments`.

use std::ffi::OsString;

use clap::{
    ArgMatches, Error,
    error::{ContextKind, ContextValue, ErrorKind},
};
use operation_schema::Effect;

use super::arguments;

/// Verbs that stand for one of our verbs in every command. They are not clap aliases, because clap would also accept their
/// abbreviations: `token r` would delete a token, and `fetch re` would no longer mean `fetch resume`.
const VERBS: [(&str, &str); 7] = [
    ("remove", "delete"),
    ("rm", "delete"),
    ("create", "add"),
    ("ls", "list"),
    ("get", "show"),
    ("info", "show"),
    ("passwd", "password"),
];

/// Programs of other mail servers. The words after such a name can only produce a tip; they are never run.
const FOREIGN_PROGRAMS: [&str; 3] = ["doveadm", "mox", "stalwart-cli"];

/// First words of a command line, separated by `|`, and our words that replace them.
const SYNONYMS: &[(&str, &str)] = &[
    ("user|users|accounts|config account", "account"),
    ("domains|config domain", "domain"),
    ("aliases|config alias", "alias"),
    ("groups", "group"),
    ("dkim", "domain key"),
    ("dns|dns records|dnsrecords|config dnsrecords", "domain dns"),
    ("dns check|dnscheck|config dnscheck", "domain check"),
    ("spam|junk", "filter"),
    ("config|settings", "setting"),
    ("cert|certs|certificates", "certificate"),
    ("mailq", "queue list"),
    ("loglevels", "log list"),
];

/// First words of a command line, separated by `|`, and the tip that answers them. Backticks enclose our commands and nothing else:
/// a test checks that these commands exist.
const TIPS: &[(&str, &str)] = &[
    // The queue. Some people say "flush" for sending all mail and others for deleting it, so `queue flush` runs neither.
    (
        "queue flush|queue run|queue kick|queue schedule|flush|postfix flush|postqueue -f|postqueue -i|postqueue -s",
        "`queue retry --older-than 0s` tries to deliver all waiting mail now; `queue retry` also takes ids and other filters",
    ),
    (
        "postqueue|qshape|showq|queue status",
        "`queue list` shows the queue, `queue why` explains why mail waits, and `queue retry` tries to deliver it now",
    ),
    (
        "postsuper|queue drop|queue cancel|queue purge|queue clear|queue fail|queue unhold",
        "`queue delete` deletes waiting mail, `queue bounce` returns it to its senders, `queue hold` holds it, \
         and `queue release` ends the hold",
    ),
    ("postcat|queue dump", "`queue show` shows a message in the queue"),
    // Configuration and the service.
    (
        "postconf|doveconf|setting show|setting get|setting dump|config describe-static|server list-config",
        "`check config --explain` lists all settings, and `setting set` changes one",
    ),
    (
        "setting test|setting check|configtest|postfix check",
        "`check config` checks the configuration",
    ),
    (
        "setting reload|postfix reload|doveadm reload|server reload-config",
        "`reload` applies the changed configuration",
    ),
    (
        "start|stop|restart|postfix|dovecot",
        "systemd starts and stops the server (systemctl restart angarium); `serve` runs it in the foreground, \
         and `status` shows whether it runs",
    ),
    ("quickstart|init|install", "`setup` sets up a new server"),
    (
        "logs|maillog|log show|log tail|log find|log errors",
        "the log is in the journal (journalctl -u angarium); `find` searches for a message, `trail` shows what happened to it, \
         and `log level` changes how much is logged",
    ),
    (
        "stats|metrics",
        "`status` shows the state of the server, and `top` its load",
    ),
    // Accounts and addresses.
    (
        "quota|account quota",
        "`account show` shows the quota of an account, and `account limit --size` changes it",
    ),
    (
        "passwd|password|pw|setaccountpassword",
        "`account password` sets the password of an account",
    ),
    ("adduser|useradd", "`account add` adds an account"),
    ("deluser|userdel", "`account delete` deletes an account"),
    (
        "account disable|account enable|account lock|account unlock",
        "`account suspend` disables an account, and `account resume` enables it again",
    ),
    (
        "doveadm user|auth",
        "`account show` shows an account, and `account list` lists all accounts",
    ),
    (
        "address|config address|postalias|postmap|newaliases|virtual",
        "`alias add` adds an address and `alias list` lists the aliases; there are no lookup tables to rebuild",
    ),
    (
        "catchall|catch-all",
        "`domain catch-all` sets the catch-all account of a domain",
    ),
    (
        "forward|forwarding delete|forwarding remove",
        "`forwarding set` forwards the mail of an account, and `forwarding off` ends the forwarding",
    ),
    (
        "autoreply|out-of-office|vacation delete|vacation remove",
        "`vacation set` turns on an out-of-office reply, and `vacation off` turns it off",
    ),
    (
        "session delete|session remove",
        "`session end` ends a session of a web browser",
    ),
    ("hold delete|hold remove", "`hold release` ends a legal hold"),
    (
        "role delete|role remove",
        "`role set` changes the role of an account",
    ),
    (
        "setting delete|setting remove|setting unset",
        "`setting reset` removes a value that `setting set` has set",
    ),
    // DNS and certificates.
    (
        "spf|mx|ptr|rdns|mta-sts|mtasts|dane|dns publish",
        "`domain dns` shows the DNS records of a domain, `domain check` tests them, and `domain publish` writes them \
         to your DNS provider",
    ),
    (
        "domain key delete|domain key remove|domain key gen|domain key generate|domain key rotate|domain key show|domain key txt",
        "`domain key add` makes DKIM keys, `domain dns` shows their DNS records, and `domain key retire` deletes keys",
    ),
    (
        "ssl|acme|certbot|letsencrypt",
        "`certificate list` shows the TLS certificates, and `certificate renew` renews one",
    ),
    // Spam and abuse.
    (
        "sa-learn|rspamc|rspamadm|filter list|filter status",
        "`filter learn` trains the spam filter, `filter explain` explains a verdict, and `quarantine list` shows the held mail",
    ),
    (
        "whitelist|allowlist|blacklist|blocklist|denylist",
        "`sender allow` and `sender deny` apply to senders, and `ban add` blocks an IP address",
    ),
    (
        "unban|fail2ban|penalty",
        "`ban list` shows the banned IP addresses, and `ban remove` lifts a ban",
    ),
    // Mailboxes.
    ("doveadm who", "`who` lists the open sessions"),
    ("doveadm kick", "`kick` ends sessions"),
    (
        "search|doveadm fetch",
        "`mail search` searches the mail of an account, `mail show` shows a message, and `find` searches the delivery history",
    ),
    (
        "expunge|doveadm purge",
        "`mail delete` deletes a message, and `retention set` limits how long mail stays in a folder",
    ),
    (
        "force-resync|index|reindex|fts",
        "`mailbox check` checks the mailboxes of an account, and `mailbox reindex` rebuilds their search index",
    ),
    (
        "acl|folder|doveadm mailbox|mailbox status",
        "`mailbox list` lists the folders of an account, `mailbox rights` shows who may use them, and `mailbox share` shares them",
    ),
    (
        "doveadm sieve",
        "`sieve list` lists the Sieve scripts of an account, and `sieve put` uploads one",
    ),
    (
        "sync|dsync|imapsync|doveadm import",
        "`mailbox import imap` copies mail from another server, and `import` copies it from files",
    ),
    (
        "export|doveadm backup|mox backup",
        "`mailbox export` exports the mail of an account, and `backup` backs up the whole server",
    ),
    (
        "doveadm|mox|stalwart-cli",
        "`account`, `domain`, `mailbox` and `queue` have the usual tasks, and `help` lists all commands",
    ),
];

/// How a command from another mail server is handled: its first words are replaced by our command, or the user gets a tip.
enum Habit {
    /// The first `length` words stand for `replacement`.
    Synonym {
        length: usize,
        replacement: &'static str,
    },
    Tip(&'static str),
}

/// Parses a command line with `parser`, and tries the familiar words if the command is unknown. The command begins at the index
/// `start`, after the name of the program and its options.
pub(super) fn parse(
    mut words: Vec<OsString>,
    start: usize,
    mut parser: impl FnMut(&[OsString]) -> Result<ArgMatches, Error>,
) -> Result<ArgMatches, Error> {
    let mut error = match parser(&words) {
        Err(error) if is_unknown_command(&error) => error,
        result => return result,
    };
    let asks_for_help = words.get(start).is_some_and(|word| word == "help");
    let start = start + usize::from(asks_for_help);

    // One line can need several steps: `user rm` becomes `account rm`, and then `account delete`.
    let mut is_guess = false;
    while let Some(habit) = find_habit(words.get(start..).unwrap_or_default()) {
        match habit {
            Habit::Tip(tip) => return Err(with_tip(error, tip)),
            Habit::Synonym { length, replacement } => {
                words.splice(start..start + length, replacement.split(' ').map(OsString::from));
                is_guess = true;
            }
        }

        match parser(&words) {
            Ok(matches) => return accept_if_safe(matches, &words, is_guess, error),
            Err(next) if is_unknown_command(&next) => error = next,
            Err(next) => return Err(next),
        }
    }

    let Some(ContextValue::String(unknown)) = error.get(ContextKind::InvalidSubcommand) else {
        return Err(error);
    };
    let typed = words
        .iter_mut()
        .skip(start)
        .find(|word| *word == unknown.as_str());
    let (Some(typed), Some(verb)) = (typed, our_verb(unknown)) else {
        return Err(error);
    };
    *typed = verb.into();
    is_guess |= unknown != "remove";

    match parser(&words) {
        Ok(matches) => accept_if_safe(matches, &words, is_guess, error),
        // The command is still unknown after the verb was replaced, so return the first error, which names the word that the user
        // typed.
        Err(next) if is_unknown_command(&next) => Err(error),
        Err(next) => Err(next),
    }
}

/// Our verb for a familiar one, such as `list` for `ls`.
pub(super) fn our_verb(word: &str) -> Option<&'static str> {
    let (_, ours) = VERBS.iter().find(|(familiar, _)| *familiar == word)?;
    Some(ours)
}

fn is_unknown_command(error: &Error) -> bool {
    error.kind() == ErrorKind::InvalidSubcommand
}

/// The synonym or tip that matches the most words at the start of a command line.
fn find_habit(words: &[OsString]) -> Option<Habit> {
    let tip = longest_match(TIPS, words);

    if let [program, rest @ ..] = words
        && FOREIGN_PROGRAMS.iter().any(|name| program == name)
    {
        // `doveadm who` has a tip of its own, `doveadm quota` shares that of `quota`, and the rest get that of `doveadm`.
        let own_tip = tip.filter(|(length, _)| *length > 1);
        let (_, tip) = own_tip.or_else(|| longest_match(TIPS, rest)).or(tip)?;
        return Some(Habit::Tip(tip));
    }

    match longest_match(SYNONYMS, words) {
        Some((length, replacement)) if tip.is_none_or(|(tip_length, _)| tip_length < length) => {
            Some(Habit::Synonym { length, replacement })
        }
        _ => tip.map(|(_, tip)| Habit::Tip(tip)),
    }
}

/// The longest phrase of a table with which `words` begin: its number of words, and the second column of its row.
fn longest_match(table: &[(&str, &'static str)], words: &[OsString]) -> Option<(usize, &'static str)> {
    let mut matches = Vec::new();
    for (phrases, answer) in table {
        for phrase in phrases.split('|') {
            let phrase: Vec<OsString> = phrase.split(' ').map(OsString::from).collect();
            if words.starts_with(&phrase) {
                matches.push((phrase.len(), *answer));
            }
        }
    }
    matches.into_iter().max_by_key(|(length, _)| *length)
}

/// Lets a rewritten command line run, or else returns `error` with the name of the command as a tip.
fn accept_if_safe(
    matches: ArgMatches,
    words: &[OsString],
    is_guess: bool,
    error: Error,
) -> Result<ArgMatches, Error> {
    let Some((invocation, _)) = arguments::invocation(&matches) else {
        return Err(error);
    };
    let spec = invocation.operation.spec;

    // clap expands abbreviations, but `user su` is too vague to suspend an account, and `space remove` is not `space deleted`.
    let verb = spec.name.rsplit(' ').next().unwrap_or(spec.name);
    let is_spelled_out = words
        .iter()
        .any(|word| word == verb || (verb == "remove" && word == "delete"));
    let is_risky = is_guess && matches!(spec.effect, Effect::Permanent(_));

    if is_risky || !is_spelled_out {
        return Err(with_tip(error, &format!("you may mean `{}`", spec.name)));
    }
    Ok(matches)
}

/// Puts a tip in place of clap's own suggestions, which go only by spelling.
fn with_tip(mut error: Error, tip: &str) -> Error {
    error.remove(ContextKind::SuggestedSubcommand);
    error.insert(
        ContextKind::Suggested,
        ContextValue::StyledStrs(vec![tip.to_owned().into()]),
    );
    error
}

#[cfg(test)]
mod tests;
