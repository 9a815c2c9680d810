//! Lets Exim work out the value of an option, with `-be`.
//!
//! Variables such as `$local_part` have a value only during a delivery, so their values are written into the option beforehand.

use anyhow::ensure;

use super::Exim;
use crate::{host::Host, program};

/// Variables of a delivery whose values come from earlier routers. In its test mode, Exim would treat them as empty.
const UNKNOWN_VARIABLES: [&str; 5] = ["$address_data", "${address_data}", "$home", "${home}", "$r_"];

/// The value of an option, or the reason why it has none.
pub(super) type Expanded = Result<String, String>;

/// The variables that are written into options, each with the text that replaces it.
#[derive(Default)]
pub(super) struct Variables(Vec<(&'static str, String)>);

impl Variables {
    /// Adds a variable, with every byte of its value escaped. The value may come from a customer, and Exim runs as root. So nothing in
    /// it must look like `${run…}`.
    pub(super) fn with(mut self, name: &'static str, value: &str) -> Self {
        let escaped = value.bytes().map(|byte| format!("\\x{byte:02x}"));
        self.0.push((name, escaped.collect()));
        self
    }

    /// Adds a variable that another option sets. An empty option leaves the variable unknown.
    pub(super) fn with_option(mut self, name: &'static str, option: &str) -> Self {
        if !option.is_empty() {
            let text = self.write_into(option);
            self.0.push((name, text));
        }
        self
    }

    pub(super) fn write_into(&self, option: &str) -> String {
        let mut pieces = option.split('$');
        let mut text = pieces.next().unwrap_or_default().to_owned();
        for piece in pieces {
            let is_in_name = |character: char| character.is_ascii_alphanumeric() || character == '_';
            let (name, rest) = match piece.strip_prefix('{') {
                Some(inside) => inside.split_once('}').unwrap_or_default(),
                None => piece.split_at(piece.find(|it| !is_in_name(it)).unwrap_or(piece.len())),
            };

            match self.0.iter().find(|(known, _)| *known == name) {
                Some((_, value)) if !text.ends_with('\\') => text.extend([value, rest]),
                _ => text.extend(["$", piece]),
            }
        }
        text
    }
}

impl Exim {
    /// Expands options for a message from this sender. An option that gives up with `fail` is empty.
    pub(super) fn expand(&self, options: &[String], sender: &str) -> anyhow::Result<Vec<Expanded>> {
        if options.is_empty() {
            return Ok(Vec::new());
        }

        let host = Host::default();
        let scratch = host.scratch()?;
        let message = scratch.write(
            "message",
            &format!("From: <{sender}>\nSender: <{sender}>\n\nText\n"),
        )?;
        // Exim keeps a message that it is given in its queue for a moment, so it gets one only if an option reads the header.
        let reads_header = |option: &String| {
            ["h_", "header_", "reply_address"]
                .iter()
                .any(|it| option.contains(it))
        };
        let mut command = self.command(&["-f", sender, "-oMai", sender]);
        if options.iter().any(reads_header) {
            command.args(["-bem", &message]);
        } else {
            command.arg("-be");
        }

        // A value may have any lines, so marks delimit it. Their last characters are escaped, in case Exim echoes its input.
        let mark = format!("{:x}", rand::random::<u64>());
        let lines = options
            .iter()
            .map(|option| format!("{mark}\\x3c{option}{mark}\\x3e\n{mark}\\x7c\n"));
        let output = program::ask(command, String::from_iter(lines).into_bytes())?;
        let text = String::from_utf8_lossy(&output.stdout);

        let answers = Vec::from_iter(text.split(&format!("{mark}|")));
        ensure!(
            answers.len() == options.len() + 1,
            "exim -be has failed: {}",
            program::complaint(&output.stderr)
        );
        Ok(options
            .iter()
            .zip(answers)
            .map(|(option, answer)| value(option, answer, &mark))
            .collect())
    }

    /// Like [`Self::expand`], for one option.
    pub(super) fn expand_one(&self, option: String, sender: &str) -> anyhow::Result<Expanded> {
        if !option.contains(['$', '\\']) {
            return Ok(Ok(option));
        }
        Ok(self.expand(&[option], sender)?.pop().unwrap_or(Ok(String::new())))
    }
}

fn value(option: &str, answer: &str, mark: &str) -> Expanded {
    if let Some(variable) = UNKNOWN_VARIABLES.iter().find(|it| option.contains(*it)) {
        return Err(format!(
            "it depends on {variable}, which is only known during a delivery"
        ));
    }

    let between_marks = answer
        .split_once(&format!("{mark}<"))
        .and_then(|(_, rest)| rest.split_once(&format!("{mark}>")));
    if let Some((value, _)) = between_marks {
        return Ok(value.to_owned());
    }

    let reason = answer.lines().find_map(|line| line.split_once("Failed: "));
    match reason {
        Some((_, reason)) if reason.ends_with("\"fail\" requested") => Ok(String::new()),
        Some((_, reason)) => Err(format!("{reason:.200}")),
        None => Err("Exim has printed no value".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_variables_are_replaced_and_their_values_stay_text() {
        let variables = Variables::default().with("domain", "${");
        assert_eq!(
            variables.write_into(r"$domain/${domain}s/$domain_data/${domain:$h_from:}/\$domain"),
            r"\x24\x7b/\x24\x7bs/$domain_data/${domain:$h_from:}/\$domain"
        );
    }
}
