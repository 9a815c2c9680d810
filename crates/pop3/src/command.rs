//! Parses command lines.

/// A command of RFC 1939, RFC 2449, RFC 2595 or RFC 5034.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Pop3Command<'a> {
    Auth {
        mechanism: &'a str,
        initial: Option<&'a str>,
    },
    /// AUTH alone, with which Outlook asks for the mechanisms.
    Mechanisms,
    Capa,
    Dele(usize),
    List(Option<usize>),
    Noop,
    Pass(&'a str),
    Quit,
    Retr {
        number: usize,
        lines: Option<u32>,
    },
    Rset,
    Stat,
    Stls,
    Uidl(Option<usize>),
    User(&'a str),
}

/// Why a line is not a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CommandError {
    /// A control character, or bytes that are not UTF-8. Names and passwords need not be ASCII.
    Octet,
    Keyword,
    Arguments,
}

impl<'a> Pop3Command<'a> {
    /// Parses a line without its CRLF. Additional spaces are ignored, except in passwords.
    pub(crate) fn parse(line: &'a [u8]) -> Result<Self, CommandError> {
        let text = std::str::from_utf8(line).ok();
        let text = text.filter(|text| !text.contains(char::is_control));
        let text = text.ok_or(CommandError::Octet)?;
        let (keyword, rest) = text.split_once(' ').unwrap_or((text, ""));
        let words: Vec<&str> = rest.split(' ').filter(|word| !word.is_empty()).collect();
        let command = match (&*keyword.to_ascii_uppercase(), &*words) {
            ("AUTH", []) => Self::Mechanisms,
            ("AUTH", [mechanism]) => Self::Auth {
                mechanism,
                initial: None,
            },
            ("AUTH", [mechanism, initial]) => Self::Auth {
                mechanism,
                initial: Some(initial),
            },
            ("CAPA", []) => Self::Capa,
            ("DELE", [number]) => Self::Dele(parse_number(number)?),
            ("LIST", []) => Self::List(None),
            ("LIST", [number]) => Self::List(Some(parse_number(number)?)),
            ("NOOP", []) => Self::Noop,
            ("PASS", _) if !rest.is_empty() => Self::Pass(rest),
            ("QUIT", []) => Self::Quit,
            ("RETR", [number]) => Self::Retr {
                number: parse_number(number)?,
                lines: None,
            },
            ("RSET", []) => Self::Rset,
            ("STAT", []) => Self::Stat,
            ("STLS", []) => Self::Stls,
            ("TOP", [number, lines]) => Self::Retr {
                number: parse_number(number)?,
                // Clients write an arbitrary large number to get all lines, so an overflow is not an error.
                lines: Some(parse_number::<u64>(lines)?.try_into().unwrap_or(u32::MAX)),
            },
            ("UIDL", []) => Self::Uidl(None),
            ("UIDL", [number]) => Self::Uidl(Some(parse_number(number)?)),
            ("USER", [_, ..]) => Self::User(rest.trim()),
            (
                "AUTH" | "CAPA" | "DELE" | "LIST" | "NOOP" | "PASS" | "QUIT" | "RETR" | "RSET" | "STAT"
                | "STLS" | "TOP" | "UIDL" | "USER",
                _,
            ) => return Err(CommandError::Arguments),
            _ => return Err(CommandError::Keyword),
        };
        Ok(command)
    }
}

fn parse_number<T: std::str::FromStr>(digits: &str) -> Result<T, CommandError> {
    if !digits.bytes().all(|octet| octet.is_ascii_digit()) {
        return Err(CommandError::Arguments);
    }
    digits.parse().map_err(|_| CommandError::Arguments)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_are_parsed() {
        use CommandError::{Arguments, Keyword, Octet};
        let check = |line: &str, expected: Result<Pop3Command<'_>, CommandError>| {
            assert_eq!(Pop3Command::parse(line.as_bytes()), expected, "{line:?}");
        };
        check("sTaT  ", Ok(Pop3Command::Stat));
        check("STAT 1", Err(Arguments));
        check("LIST ", Ok(Pop3Command::List(None)));
        check("LIST 002 ", Ok(Pop3Command::List(Some(2))));
        check("UIDL 99999999999999999999", Err(Arguments));
        check("RETR +1", Err(Arguments));
        check(
            "TOP  1  0 ",
            Ok(Pop3Command::Retr {
                number: 1,
                lines: Some(0),
            }),
        );
        check(
            "TOP 1 4294967296",
            Ok(Pop3Command::Retr {
                number: 1,
                lines: Some(u32::MAX),
            }),
        );
        check("TOP 1", Err(Arguments));
        check("USER  two words ", Ok(Pop3Command::User("two words")));
        check("USER   ", Err(Arguments));
        check("PASS  two words ", Ok(Pop3Command::Pass(" two words ")));
        check("PASS ", Err(Arguments));
        check(
            "auth  PLAIN  AA== ",
            Ok(Pop3Command::Auth {
                mechanism: "PLAIN",
                initial: Some("AA=="),
            }),
        );
        check("AUTH", Ok(Pop3Command::Mechanisms));
        check("", Err(Keyword));
        check(" STAT", Err(Keyword));
        check("APOP a b", Err(Keyword));
        check("STAT\0", Err(Octet));
        check("PASS ä", Ok(Pop3Command::Pass("ä")));
        assert_eq!(Pop3Command::parse(b"USER \xe4"), Err(Octet));
    }
}
