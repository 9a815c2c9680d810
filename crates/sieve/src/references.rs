//! What a script refers to, as far as that shows without running it.

use std::collections::BTreeSet;

use crate::{Script, language::Command, parser::Node};

/// The things outside of a script that it needs or reaches.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct References {
    /// The mailboxes that must exist. Names with variables are left out.
    pub mailboxes: BTreeSet<String>,
    /// The scripts of the server that must exist.
    pub global_scripts: BTreeSet<String>,
    /// The addresses to which the script may send mail or notifications, as written.
    pub recipients: BTreeSet<String>,
}

impl Script {
    /// What the script refers to in any of its branches.
    #[must_use]
    pub fn references(&self) -> References {
        let mut found = References::default();
        let mut waiting: Vec<&Node> = self.commands.iter().collect();

        while let Some(Node {
            kind,
            arguments,
            block,
            ..
        }) = waiting.pop()
        {
            waiting.extend(block);
            let (list, name) = match kind {
                Command::FileInto if !arguments.has("create") && !arguments.has("specialuse") => {
                    (&mut found.mailboxes, "mailbox")
                }
                Command::Include if arguments.has("global") && !arguments.has("optional") => {
                    (&mut found.global_scripts, "script")
                }
                Command::Redirect => (&mut found.recipients, "address"),
                Command::Notify => (&mut found.recipients, "method"),
                _ => continue,
            };
            list.insert(arguments.text(name).to_owned());
        }

        found
            .mailboxes
            .retain(|name| !self.has_variables || !name.contains("${"));
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nested_commands_are_found_and_those_that_cannot_fail_are_not() {
        let source = r#"require ["fileinto", "mailbox", "include", "variables"];
            include :global "lists"; include :global :optional "maybe";
            if true { if false { fileinto "Spam"; redirect "thief@outside.example"; } }
            fileinto :create "New"; fileinto "Lists/${1}";"#;

        let found = Script::compile(source).unwrap().references();

        assert_eq!(Vec::from_iter(found.mailboxes), ["Spam"]);
        assert_eq!(Vec::from_iter(found.global_scripts), ["lists"]);
        assert_eq!(Vec::from_iter(found.recipients), ["thief@outside.example"]);
    }
}
