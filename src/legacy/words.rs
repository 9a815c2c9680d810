//! A command line as arguments and options that can be edited before it is parsed.

use std::ffi::OsString;

/// The options that take a value, for all commands whose arguments are rewritten.
const WITH_VALUE: [&str; 9] = [
    "--config",
    "--data",
    "--set",
    "--reason",
    "--node",
    "--every",
    "--rollback",
    "--aside",
    "--name",
];

/// The words of a command line, starting at the name of the command.
pub(super) struct Words(pub(super) Vec<OsString>);

impl Words {
    /// The positional words: all words except options and their values. The first of them name the command.
    pub(super) fn arguments(&self) -> Vec<String> {
        let words = self.positions().into_iter().filter_map(|at| self.0.get(at));
        words.map(|word| word.to_string_lossy().into_owned()).collect()
    }

    /// The indexes of the positional words in the command line.
    fn positions(&self) -> Vec<usize> {
        let mut positions = Vec::new();
        let mut words = self.0.iter().map(|word| word.to_string_lossy()).enumerate();
        while let Some((at, word)) = words.next() {
            if word == "--" {
                positions.extend(words.by_ref().map(|(at, _)| at));
            } else if takes_value(&word) {
                words.next();
            } else if !word.starts_with('-') {
                positions.push(at);
            }
        }
        positions
    }

    /// Replaces the positional word `number`, counted from 0, by any number of words.
    pub(super) fn replace_argument(&mut self, number: usize, words: &[&str]) {
        if let Some(&at) = self.positions().get(number) {
            self.0.splice(at..=at, words.iter().map(OsString::from));
        }
    }

    /// Turns the positional word `number` into the value of `option`.
    pub(super) fn argument_to_option(&mut self, number: usize, option: &str) {
        if let Some(&at) = self.positions().get(number) {
            let mut word = OsString::from(format!("{option}="));
            word.push(self.0.remove(at));
            self.0.insert(self.end_of_options(), word);
        }
    }

    /// Removes an argument and all words after it, and returns them.
    pub(super) fn split_off(&mut self, number: usize) -> Self {
        let at = self.positions().get(number).copied();
        Self(self.0.split_off(at.unwrap_or(self.0.len())))
    }

    pub(super) fn has(&self, option: &str) -> bool {
        self.find(option).is_some()
    }

    /// Removes an option with its value. Returns whether the option was present.
    pub(super) fn remove(&mut self, option: &str) -> bool {
        let Some(at) = self.find(option) else {
            return false;
        };

        let removed = self.0.remove(at);
        if takes_value(&removed.to_string_lossy()) && at < self.0.len() {
            self.0.remove(at);
        }
        true
    }

    /// Renames an option. Returns whether the option was present.
    pub(super) fn rename(&mut self, old: &str, new: &str) -> bool {
        let Some(word) = self.find(old).and_then(|at| self.0.get_mut(at)) else {
            return false;
        };

        *word = word.to_string_lossy().replacen(old, new, 1).into();
        true
    }

    /// Adds an option without a value, unless it is already present.
    pub(super) fn add(&mut self, switch: &str) {
        if !self.has(switch) {
            self.0.insert(self.end_of_options(), switch.into());
        }
    }

    /// Finds the index of an option, written as `--name` or `--name=value`. The value of another option cannot be mistaken for it,
    /// because clap refuses values that look like options.
    fn find(&self, option: &str) -> Option<usize> {
        let mut words = self.0.iter().take(self.end_of_options());
        words.position(|word| word.to_string_lossy().split('=').next() == Some(option))
    }

    fn end_of_options(&self) -> usize {
        let dashes = self.0.iter().position(|word| word == "--");
        dashes.unwrap_or(self.0.len())
    }
}

/// Whether `word` is an option that takes the next word as its value. Options may be abbreviated.
fn takes_value(word: &str) -> bool {
    let is_long = word.len() > 2 && WITH_VALUE.iter().any(|option| option.starts_with(word));
    is_long || word == "-c"
}
