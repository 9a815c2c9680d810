//! The commands of ManageSieve, and the caller's answers to the commands that work on scripts. RFC 5804 §2

use std::mem::take;

use crate::wire::{
    Token::{Atom, Text},
    number, tokens,
};

/// The most characters in the name of a script. RFC 5804 §1.6
const MAX_NAME: usize = 128;

/// Whether a script may have this name. RFC 5804 §1.6
pub fn is_script_name(name: &str) -> bool {
    let is_forbidden = |char: char| char.is_control() || matches!(char, '\u{2028}' | '\u{2029}');
    (1..=MAX_NAME).contains(&name.chars().count()) && !name.contains(is_forbidden)
}

/// A command on the scripts of the account. Its names are [valid](is_script_name).
#[derive(Debug, Clone)]
pub enum ScriptRequest {
    /// LISTSCRIPTS: lists the scripts of the account.
    List,
    /// GETSCRIPT with a name.
    Get(String),
    /// HAVESPACE with a name and a size.
    HaveSpace(String, usize),
    /// CHECKSCRIPT with a script.
    Check(String),
    /// PUTSCRIPT with a name and a script.
    Put(String, String),
    /// SETACTIVE with a name, or with none.
    Activate(Option<String>),
    /// RENAMESCRIPT with the old name and the new one.
    Rename(String, String),
    /// DELETESCRIPT with a name.
    Delete(String),
}

/// The answer to a [`ScriptRequest`] that has succeeded.
#[derive(Debug, Clone)]
pub enum ScriptAnswer {
    /// The command has succeeded, and any change is durable.
    Done,
    /// The names of all scripts, and that of the active one.
    Names(Vec<String>, Option<String>),
    /// The text of a script.
    Source(String),
}

/// Why a [`ScriptRequest`] has failed.
#[derive(Debug, Clone)]
pub enum ScriptRefusal {
    /// The script has this error.
    Invalid(String),
    /// There is no script with this name.
    Missing,
    /// Another script has the new name.
    Exists,
    /// The active script cannot be deleted.
    Active,
    /// The account has as many scripts as it may have.
    TooMany,
    /// The script is too large.
    TooLarge,
    /// An error of the server.
    Temporary,
}

impl ScriptRefusal {
    /// Response code and text. RFC 5804 §1.3
    pub(crate) fn reply(&self) -> (&'static str, &str) {
        match self {
            Self::Invalid(why) => ("NO", why),
            Self::Missing => ("NO (NONEXISTENT)", "no such script"),
            Self::Exists => ("NO (ALREADYEXISTS)", "another script has this name"),
            Self::Active => ("NO (ACTIVE)", "the script is active; deactivate it first"),
            Self::TooMany => ("NO (QUOTA/MAXSCRIPTS)", "too many scripts"),
            Self::TooLarge => ("NO (QUOTA/MAXSIZE)", "the script is too large"),
            Self::Temporary => ("NO (TRYLATER)", "not possible now, try again later"),
        }
    }
}

pub(crate) enum ManageSieveCommand {
    /// A mechanism, and perhaps an initial response.
    Authenticate(String, Option<String>),
    Capability,
    Logout,
    Noop(Option<String>),
    StartTls,
    Unauthenticate,
    Script(ScriptRequest),
}

impl ManageSieveCommand {
    /// Parses a complete command. On failure, returns the text for the reply.
    pub(crate) fn parse(command: &[u8]) -> Result<Self, &'static str> {
        let mut tokens = tokens(command).ok_or("malformed command, or text that is not UTF-8")?;
        let [Atom(verb), arguments @ ..] = tokens.as_mut_slice() else {
            return Err("expected a command");
        };
        let request = match (verb.to_ascii_uppercase().as_slice(), arguments) {
            (b"AUTHENTICATE", [Text(mechanism)]) => return Ok(Self::Authenticate(take(mechanism), None)),
            (b"AUTHENTICATE", [Text(mechanism), Text(initial)]) => {
                return Ok(Self::Authenticate(take(mechanism), Some(take(initial))));
            }
            (b"CAPABILITY", []) => return Ok(Self::Capability),
            (b"LOGOUT", []) => return Ok(Self::Logout),
            (b"NOOP", []) => return Ok(Self::Noop(None)),
            (b"NOOP", [Text(tag)]) => return Ok(Self::Noop(Some(take(tag)))),
            (b"STARTTLS", []) => return Ok(Self::StartTls),
            (b"UNAUTHENTICATE", []) => return Ok(Self::Unauthenticate),
            (b"LISTSCRIPTS", []) => ScriptRequest::List,
            (b"GETSCRIPT", [Text(name)]) => ScriptRequest::Get(valid(name)?),
            (b"HAVESPACE", [Text(name), Atom(size)]) => {
                ScriptRequest::HaveSpace(valid(name)?, number(size).ok_or("expected a size")?)
            }
            (b"CHECKSCRIPT", [Text(source)]) => ScriptRequest::Check(take(source)),
            (b"PUTSCRIPT", [Text(name), Text(source)]) => ScriptRequest::Put(valid(name)?, take(source)),
            (b"SETACTIVE", [Text(name)]) if name.is_empty() => ScriptRequest::Activate(None),
            (b"SETACTIVE", [Text(name)]) => ScriptRequest::Activate(Some(valid(name)?)),
            (b"RENAMESCRIPT", [Text(old), Text(new)]) => ScriptRequest::Rename(valid(old)?, valid(new)?),
            (b"DELETESCRIPT", [Text(name)]) => ScriptRequest::Delete(valid(name)?),
            _ => return Err("unknown command or wrong arguments"),
        };
        Ok(Self::Script(request))
    }
}

fn valid(name: &mut String) -> Result<String, &'static str> {
    is_script_name(name)
        .then(|| take(name))
        .ok_or("a name has 1 to 128 characters and no control characters")
}
