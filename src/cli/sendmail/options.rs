//! Parses the options of `sendmail`, as Postfix's `sendmail` accepts them.

use std::ffi::OsString;

use sendmail::request::Options;

/// The letters of the options that take a value, either attached (`-fVALUE`) or as the next argument.
const WITH_VALUE: &str = "ABCFLNORVXbefhopr";
/// Options that are accepted and have no effect: a message is always queued, and errors are always printed.
const WITHOUT_EFFECT: &str = "ABCGLOUXcehmnopsx";

/// The mode of operation of the `sendmail` command.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Mode {
    /// `-bm`: send the message from standard input.
    #[default]
    Send,
    /// `-bs`: speak SMTP on standard input and output.
    Smtp,
    /// `-bv`: only verify the recipients.
    Verify,
    /// `-bp`: list the queue, like `mailq`.
    List,
    /// `-q`: try to deliver the queued mail now.
    Flush,
    /// `-bi` or `-I`: rebuild the alias database, like `newaliases`. Angarium only prints a hint.
    Aliases,
}

/// A parsed `sendmail` command line.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Invocation {
    pub(super) mode: Mode,
    /// `-i`: a line with only a dot does not end the message.
    pub(super) ignores_dots: bool,
    /// `-v`: print what has happened to the message.
    pub(super) is_verbose: bool,
    /// The options that are passed on to the server.
    pub(super) options: Options,
}

impl Invocation {
    pub(super) fn parse(arguments: &[OsString]) -> Result<Self, String> {
        let mut invocation = Self::default();
        let mut arguments = arguments.iter().map(text);

        while let Some(argument) = arguments.next() {
            let Some(letters) = argument.strip_prefix('-').filter(|letters| !letters.is_empty()) else {
                invocation.options.recipients.push(argument);
                continue;
            };
            if letters == "-" {
                invocation.options.recipients.extend(arguments);
                break;
            }

            let mut rest = letters.chars();
            while let Some(letter) = rest.next() {
                let mut value = String::new();
                // -q takes only an attached value, never the next argument.
                if WITH_VALUE.contains(letter) || letter == 'q' {
                    value = rest.by_ref().collect();
                }
                if WITH_VALUE.contains(letter) && value.is_empty() {
                    value = arguments
                        .next()
                        .ok_or_else(|| format!("-{letter} needs a value"))?;
                }
                invocation.set(letter, value)?;
            }
        }
        Ok(invocation)
    }

    fn set(&mut self, letter: char, value: String) -> Result<(), String> {
        let options = &mut self.options;
        match (letter, &*value) {
            ('t', _) => options.reads_recipients = true,
            ('i', _) | ('o', "i") => self.ignores_dots = true,
            ('v', _) => self.is_verbose = true,
            ('b', "m") => self.mode = Mode::Send,
            ('b', "s") => self.mode = Mode::Smtp,
            ('b', "v") => self.mode = Mode::Verify,
            ('b', "p") => self.mode = Mode::List,
            ('b', "i") | ('I', _) => self.mode = Mode::Aliases,
            ('b', "d" | "l") => return Err("to start the server use: systemctl start angarium".to_owned()),
            // Ignore an interval, as in -q30m: it sets the queue runs of Sendmail's daemon.
            ('q', interval) if interval.starts_with(|first: char| first.is_ascii_digit()) => {}
            ('q', "" | "v") => self.mode = Mode::Flush,
            ('q', _) => return Err("to try a part of the queue use: angarium queue retry".to_owned()),
            ('f' | 'r', _) => options.sender = Some(value),
            ('F', _) => options.name = Some(value),
            ('N', _) => options.notify = Some(value),
            ('R', _) => options.ret = Some(value),
            ('V', _) => options.envelope_id = Some(value),
            ('X', "V") => options.verp = Some("+=".to_owned()),
            ('X', _) if value.len() == 3 && value.starts_with('V') => {
                options.verp = Some(value.replace('V', ""))
            }
            _ if WITHOUT_EFFECT.contains(letter) => {}
            _ => return Err(format!("the option -{letter}{value} is not supported")),
        }
        Ok(())
    }
}

/// Converts an argument to text. An argument that is not UTF-8 is read as Latin-1.
fn text(argument: &OsString) -> String {
    let latin = || {
        argument
            .as_encoded_bytes()
            .iter()
            .copied()
            .map(char::from)
            .collect()
    };
    argument.to_str().map_or_else(latin, str::to_owned)
}
