//! Passwords are read from standard input, because other users can see the arguments of a process.

use std::io::{self, BufRead as _, IsTerminal as _, Read as _};

use anyhow::{Context as _, ensure};
use config::text::BYTE_ORDER_MARK;
use rustix::termios::{LocalModes, OptionalActions, SpecialCodeIndex, Termios, tcgetattr, tcsetattr};

/// The longest password or access token, in bytes.
const MAX_PASSWORD: usize = 16_384;

/// The byte that a terminal sends for Ctrl-C.
const INTERRUPT: u8 = 0x03;

/// Reads a password as one line from standard input. On a terminal, prompts with `name` and hides the typing.
///
/// # Errors
/// Fails if the password is empty, the user presses Ctrl-C, or standard input cannot be read.
pub(super) fn ask(name: &str) -> anyhow::Result<String> {
    let password = read(name)?;
    ensure!(!password.is_empty(), "no {name} was given");
    Ok(password)
}

/// Asks on a terminal for a new password and its confirmation, and repeats until both match.
///
/// # Errors
/// Fails if the user presses Ctrl-C, or the terminal cannot be read.
pub(super) fn ask_twice() -> anyhow::Result<String> {
    loop {
        let password = read("password")?;
        if password.is_empty() {
            eprintln!("a password is required");
        } else if read("the same again")? == password {
            return Ok(password);
        } else {
            eprintln!("the passwords differ");
        }
    }
}

fn read(name: &str) -> anyhow::Result<String> {
    let input = io::stdin();
    let mut line = Vec::new();
    if input.is_terminal() {
        eprint!("{name}: ");
        let hidden = EchoOff::new(&input)?;
        // One read is enough: a terminal in canonical mode returns a whole line.
        line.resize(MAX_PASSWORD, 0);
        let length = input.lock().read(&mut line)?;
        line.truncate(length);
        drop(hidden);
        eprintln!();
        ensure!(line.last().is_some_and(|last| *last != INTERRUPT), "interrupted");
    } else {
        input
            .lock()
            .take(MAX_PASSWORD as u64)
            .read_until(b'\n', &mut line)?;
    }

    // Refuse UTF-16, which shows as NUL bytes. It cannot be read line by line, because the newline byte also occurs inside other
    // characters.
    let password = String::from_utf8(line).ok().filter(|text| !text.contains('\0'));
    let password = password.with_context(|| format!("the {name} is not text in UTF-8"))?;
    let password = password
        .trim_start_matches(BYTE_ORDER_MARK)
        .trim_end_matches(['\r', '\n']);
    Ok(password.to_owned())
}

/// Turns off the terminal's echo until this guard is dropped. Ctrl-C ends the line instead of the program, so that the terminal is
/// always restored.
struct EchoOff<'t>(&'t io::Stdin, Termios);

impl<'t> EchoOff<'t> {
    fn new(terminal: &'t io::Stdin) -> io::Result<Self> {
        let before = tcgetattr(terminal)?;
        let mut hidden = before.clone();
        hidden.local_modes.remove(LocalModes::ECHO | LocalModes::ISIG);
        hidden.special_codes[SpecialCodeIndex::VEOL] = INTERRUPT;
        tcsetattr(terminal, OptionalActions::Flush, &hidden)?;
        Ok(Self(terminal, before))
    }
}

impl Drop for EchoOff<'_> {
    fn drop(&mut self) {
        let _ = tcsetattr(self.0, OptionalActions::Now, &self.1);
    }
}
