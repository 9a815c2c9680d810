//! The system calls of a recorded server, as `strace -f -xx` writes them.

use std::collections::HashMap;

use anyhow::{Context, ensure};

/// A system call that has returned.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Call {
    pub(super) name: String,
    /// Its arguments without the octets of strings.
    pub(super) arguments: String,
    /// The octets of its strings.
    pub(super) strings: Vec<Vec<u8>>,
    pub(super) result: i64,
    /// How many calls had returned when it began.
    pub(super) begun: usize,
}

impl Call {
    /// Reads `write(3, "\x41", 1) = 1`; `None` for signals and for calls that never returned.
    fn parse(text: &str, begun: usize) -> anyhow::Result<Option<Self>> {
        let Some((call, result)) = text.rsplit_once(" = ") else {
            return Ok(None);
        };
        let result = result.split(' ').next().unwrap_or_default();
        let (Some((name, arguments)), Some(result)) = (call.split_once('('), integer(result)) else {
            return Ok(None);
        };
        let mut strings = Vec::new();
        let mut rest = String::new();
        for (number, part) in arguments.split('"').enumerate() {
            if number % 2 == 1 {
                strings.push(octets(part)?);
            } else {
                ensure!(!part.starts_with("..."), "the trace shortens a string of {name}");
                rest += part;
            }
        }
        Ok(Some(Self {
            name: name.to_owned(),
            arguments: rest,
            strings,
            result,
            begun,
        }))
    }

    /// Its arguments that are integers, in their order.
    pub(super) fn integers(&self) -> impl DoubleEndedIterator<Item = i64> {
        self.arguments.split([',', ' ', ')']).filter_map(integer)
    }
}

/// All calls that returned, in the order in which they did.
pub(super) fn parse(trace: &str) -> anyhow::Result<Vec<Call>> {
    let mut calls = Vec::new();
    let mut unfinished = HashMap::new();
    for line in trace.lines() {
        let (thread, text) = line.split_once(' ').context("a line without a thread")?;
        let text = text.trim_start();
        if let Some(head) = text.strip_suffix(" <unfinished ...>") {
            unfinished.insert(thread, (head, calls.len()));
        } else if let Some((_, rest)) = text.split_once(" resumed>") {
            let (head, begun) = unfinished
                .remove(thread)
                .context("a call was resumed that never began")?;
            calls.extend(Call::parse(&format!("{head}{rest}"), begun)?);
        } else {
            calls.extend(Call::parse(text, calls.len())?);
        }
    }
    Ok(calls)
}

fn integer(text: &str) -> Option<i64> {
    match text.strip_prefix("0x") {
        Some(digits) => i64::from_str_radix(digits, 16).ok(),
        None => text.parse().ok(),
    }
}

/// Reads `\x41\x42`.
fn octets(text: &str) -> anyhow::Result<Vec<u8>> {
    let octet = |digits: &[u8]| u8::from_str_radix(std::str::from_utf8(digits.get(2..)?).ok()?, 16).ok();
    let octets: Option<_> = text.as_bytes().chunks(4).map(octet).collect();
    octets.context("a string that is not in hexadecimal")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calls_are_read_in_the_order_of_their_ends() {
        let trace = r#"7 openat(AT_FDCWD, "\x2f\x61", O_RDWR|O_CREAT, 0666) = 3
7 fdatasync(3 <unfinished ...>
8 writev(9, [{iov_base="\x41", iov_len=1}, {iov_base="\x42\x43", iov_len=2}], 2) = 3
7 <... fdatasync resumed>)      = 0
8 read(0x3, 0x7ffe, 0x10)       = 0xa
8 unlink("\x62")                = -1 ENOENT (No such file or directory)
8 --- SIGTERM {si_signo=SIGTERM, si_code=SI_USER} ---
8 write(3, "\x41", 1)           = ?
8 write(3, "\x41", 1 <unfinished ...>
"#;
        let calls = parse(trace).unwrap();
        let seen: Vec<_> = calls
            .iter()
            .map(|call| {
                let strings = call.strings.concat();
                let integers: Vec<i64> = call.integers().collect();
                (&*call.name, integers, strings, call.result, call.begun)
            })
            .collect();
        assert_eq!(
            seen,
            [
                ("openat", vec![666], b"/a".to_vec(), 3, 0),
                ("writev", vec![9, 2], b"ABC".to_vec(), 3, 1),
                ("fdatasync", vec![3], vec![], 0, 1),
                ("read", vec![3, 0x7ffe, 16], vec![], 10, 3),
                ("unlink", vec![], b"b".to_vec(), -1, 4),
            ]
        );
        assert!(parse("7 write(3, \"\\x41\"..., 9) = 9").is_err());
    }
}
