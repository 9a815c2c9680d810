//! `angarium sendmail`, `mailq` and `newaliases`: the commands that programs expect of a Unix mail server. A message is passed to the
//! server unchanged, or written to the spool if the server is down. The crate `sendmail` does all further processing.

mod client;
mod options;

use std::{
    ffi::OsString,
    fs,
    io::{self, BufRead, Write as _},
    path::{Path, PathBuf},
    process::ExitCode,
    time::SystemTime,
};

use clap::Args;
use message::Timestamp;
use nix::unistd::{User, geteuid};
use sendmail::{
    request::{Answer, MAX_HEAD, NO_RECIPIENTS, Options, Request, Submission, exit},
    spool::Spool,
};

use self::options::{Invocation, Mode};

/// The environment variable that overrides the path of the sendmail socket. The server reads the same variable as `server.sendmail`.
const SOCKET_VARIABLE: &str = "ANGARIUM__SERVER__SENDMAIL";

/// The largest message size that the settings can allow, in bytes.
const MAX_MESSAGE: u64 = 2 << 30;

#[derive(Args)]
// Help is only `--help`, because `-h` is an option of the traditional sendmail.
#[command(disable_help_flag = true, arg = clap::arg!(--help "Print help").action(clap::ArgAction::Help))]
pub(super) struct Sendmail {
    /// -t (recipients from To, Cc and Bcc), -i (a dot does not end the message), -f ADDRESS (sender), -F NAME (its name),
    /// -N and -R (delivery reports), -bs (speak SMTP), -bv (only check the recipients), -bp (list the queue), -q (try it now),
    /// -v, and recipients
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<OsString>,
}

impl Sendmail {
    pub(super) fn run(&self) -> ExitCode {
        let socket = std::env::var_os(SOCKET_VARIABLE).map_or_else(|| sendmail::SOCKET.into(), PathBuf::from);
        let answer = match Invocation::parse(&self.arguments) {
            Ok(invocation) => run(&socket, invocation),
            Err(why) => Answer::failure(exit::USAGE, why),
        };

        // A closed pipe must not turn the exit code of a sent message into a failure.
        for line in answer.output {
            drop(writeln!(io::stdout(), "{line}"));
        }
        for line in answer.errors {
            drop(writeln!(io::stderr(), "sendmail: {line}"));
        }
        ExitCode::from(answer.exit)
    }
}

fn run(socket: &Path, invocation: Invocation) -> Answer {
    let no_answer = |why: io::Error| client::no_answer(socket, &why);
    // Listing and flushing the queue exit with success even if the server is down, because package scripts and log rotation call them
    // at any time.
    let is_down = |why: io::Error| Answer {
        exit: exit::OK,
        ..no_answer(why)
    };

    match invocation.mode {
        Mode::Send => send(socket, invocation),
        Mode::Smtp => client::speak_smtp(socket).unwrap_or_else(no_answer),
        Mode::Verify => {
            let request = Request::Verify(submission(invocation.options, &[]));
            client::ask(socket, &request, &[]).unwrap_or_else(no_answer)
        }
        Mode::List => client::ask(socket, &Request::List, &[]).unwrap_or_else(|why| Answer {
            // Only root and the server's user can list the spool.
            output: sendmail::list_spool(&Spool::of(socket)).unwrap_or_default(),
            ..is_down(why)
        }),
        Mode::Flush => client::ask(socket, &Request::Flush, &[]).unwrap_or_else(is_down),
        // Other packages run `newaliases` after they have changed /etc/aliases, so the command must succeed. Debian Policy §11.6
        Mode::Aliases => Answer::failure(
            exit::OK,
            "Angarium does not read /etc/aliases: use \"angarium alias add\"",
        ),
    }
}

fn send(socket: &Path, invocation: Invocation) -> Answer {
    let Invocation {
        options,
        ignores_dots,
        is_verbose,
        ..
    } = invocation;
    if options.recipients.is_empty() && !options.reads_recipients {
        return Answer::failure(exit::USAGE, NO_RECIPIENTS);
    }
    let text = match read_text(io::stdin().lock(), ignores_dots) {
        Ok(text) => text,
        Err(why) => return Answer::failure(exit::INPUT, format!("the message cannot be read: {why}")),
    };

    let submission = submission(options, &text);
    let request = Request::Send(submission.clone());
    if request.head().len() as u64 > MAX_HEAD {
        return Answer::failure(exit::USAGE, "the arguments are longer than 1 MiB");
    }

    let mut answer =
        client::ask(socket, &request, &text).unwrap_or_else(|why| client::no_answer(socket, &why));
    if answer.exit == exit::TEMPORARY {
        let spool = Spool::of(socket);
        let path = spool.path().display();
        match spool.add(&submission, &text) {
            Ok(()) => {
                // A spooled message is reported as output and not as an error, because cron would mail the error as yet another
                // message.
                let why = answer.errors.pop().unwrap_or_default();
                answer.output.push(format!("the message waits in {path}: {why}"));
                answer.exit = exit::OK;
            }
            Err(why) => answer
                .errors
                .push(format!("the message cannot wait in {path}: {why}")),
        }
    }

    if !is_verbose {
        answer.output.clear();
    }
    answer
}

/// Reads the message until the end of input or, unless `ignores_dots` is set, until a line with only a dot.
fn read_text(input: impl BufRead, ignores_dots: bool) -> io::Result<Vec<u8>> {
    let mut input = input.take(MAX_MESSAGE + 1);
    let mut text = Vec::new();
    loop {
        let start = text.len();
        if input.read_until(b'\n', &mut text)? == 0 {
            return Ok(text);
        }
        if !ignores_dots && matches!(text.split_at(start).1, b"." | b".\n" | b".\r\n") {
            text.truncate(start);
            return Ok(text);
        }
    }
}

/// Builds the submission, with facts that the sandboxed server cannot look up: the user's full name and the machine's host name.
fn submission(mut options: Options, text: &[u8]) -> Submission {
    let full_name = || {
        let user = User::from_uid(geteuid()).ok()??;
        Some(user.gecos.to_string_lossy().split(',').next()?.to_owned())
    };
    options.user_name = std::env::var("NAME").ok().or_else(full_name);

    let machine = fs::read_to_string("/proc/sys/kernel/hostname").ok();
    options.machine = machine.map(|name| name.trim().to_owned());

    Submission {
        created: Timestamp::from(SystemTime::now()).as_millis(),
        random: rand::random(),
        size: text.len() as u64,
        options,
    }
}
