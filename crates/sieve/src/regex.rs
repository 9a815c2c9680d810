//! POSIX extended regular expressions, rewritten for `regex_lite`, whose brackets have another syntax. POSIX.1 §9.3.5, §9.4
//!
//! They are checked with the script but compiled when they are used, because they can be thousands of times as large as
//! their source.

use std::str::Chars;

use regex_lite::{Regex, RegexBuilder};

use crate::{Checked, casemap::other_case, matching::Case};

/// The size limit of a compiled regular expression, in bytes.
const MAX_REGEX_BYTES: usize = 64 << 10;
/// The most groups in a regular expression. It is limited because each state of a search stores the positions of all groups.
const MAX_REGEX_GROUPS: usize = 32;

const CLASSES: [&str; 14] = [
    "alnum", "alpha", "ascii", "blank", "cntrl", "digit", "graph", "lower", "print", "punct", "space",
    "upper", "word", "xdigit",
];

/// A regular expression, and a bound of its size: a search takes at most time in proportion to this size times the text.
pub(crate) fn compile(pattern: &str, case: Case) -> Checked<(Regex, usize)> {
    let pattern = rewrite(pattern, case).map_err(|why| format!("invalid regular expression: {why}"))?;

    let mut size = 1024;
    loop {
        match RegexBuilder::new(&pattern)
            .case_insensitive(case != Case::Exact)
            .dot_matches_new_line(true)
            .size_limit(size)
            .build()
        {
            Ok(regex) if regex.captures_len() <= 1 + MAX_REGEX_GROUPS => return Ok((regex, size)),
            Ok(_) => {
                return Err(format!(
                    "the regular expression has more than {MAX_REGEX_GROUPS} groups"
                ));
            }
            Err(why) if size >= MAX_REGEX_BYTES => return Err(format!("invalid regular expression: {why}")),
            Err(_) => size *= 2,
        }
    }
}

fn rewrite(pattern: &str, case: Case) -> Checked<String> {
    let mut writer = Rewriter {
        rest: pattern.chars(),
        case,
        out: String::new(),
    };
    let mut open_groups = 0_usize;
    while let Some(character) = writer.rest.next() {
        match character {
            '[' => writer.bracket()?,
            '\\' => match writer.rest.next() {
                Some(escaped) if escaped.is_ascii() => writer.out.extend(['\\', escaped]),
                Some(escaped) => writer.letter(escaped),
                None => return Err("it ends with a backslash".into()),
            },
            '{' if writer.rest.as_str().starts_with(',') => writer.out += "{0",
            '(' => {
                open_groups += 1;
                writer.out.push('(');
            }
            // Without an opening parenthesis `)` is an ordinary character.
            ')' if open_groups == 0 => writer.out += "\\)",
            ')' => {
                open_groups -= 1;
                writer.out.push(')');
            }
            _ => writer.letter(character),
        }
    }
    Ok(writer.out)
}

struct Rewriter<'p> {
    rest: Chars<'p>,
    case: Case,
    out: String,
}

/// What stands between brackets.
enum Member {
    Character(char),
    /// A character class, in the syntax of `regex_lite`.
    Class(String),
}

impl<'p> Rewriter<'p> {
    fn take(&mut self, prefix: &str) -> bool {
        let Some(rest) = self.rest.as_str().strip_prefix(prefix) else {
            return false;
        };
        self.rest = rest.chars();
        true
    }

    fn take_until(&mut self, end: &str) -> Checked<&'p str> {
        let (taken, rest) = self
            .rest
            .as_str()
            .split_once(end)
            .ok_or_else(|| format!("{end} is missing"))?;
        self.rest = rest.chars();
        Ok(taken)
    }

    /// Writes a character outside of brackets. `regex_lite` ignores the case of ASCII letters only.
    fn letter(&mut self, character: char) {
        if self.case == Case::Unicode && !character.is_ascii() {
            self.out.extend(['[', character, other_case(character), ']']);
        } else {
            self.out.push(character);
        }
    }

    /// A bracket expression, after its `[`. A `]` that comes first is an ordinary character, and so is a `-` at either end.
    fn bracket(&mut self) -> Checked {
        self.out.push('[');
        if self.take("^") {
            self.out.push('^');
        }

        loop {
            match self.member()? {
                Member::Class(class) => self.out += &class,
                Member::Character(first) if !self.rest.as_str().starts_with("-]") && self.take("-") => {
                    let Member::Character(last) = self.member()? else {
                        return Err("a range cannot end with a class".into());
                    };
                    self.range(first, last);
                }
                Member::Character(only) => self.range(only, only),
            }
            if self.take("]") {
                self.out.push(']');
                return Ok(());
            }
        }
    }

    fn range(&mut self, first: char, last: char) {
        self.write_range(first, last);

        // Add the range in the other case if it has the same length, such as а-я and А-Я.
        let length = |first, last| u32::from(last).checked_sub(u32::from(first));
        let [other_first, other_last] = [first, last].map(other_case);
        if self.case == Case::Unicode
            && !first.is_ascii()
            && length(first, last) == length(other_first, other_last)
        {
            self.write_range(other_first, other_last);
        }
    }

    fn write_range(&mut self, first: char, last: char) {
        let escaped = |character: char| regex_lite::escape(&character.to_string());
        self.out += &escaped(first);
        if last != first {
            self.out += "-";
            self.out += &escaped(last);
        }
    }

    fn member(&mut self) -> Checked<Member> {
        if self.take("[:") {
            let name = self.take_until(":]")?;
            if !CLASSES.contains(&name.strip_prefix('^').unwrap_or(name)) {
                return Err(format!("there is no class [:{name}:]"));
            }
            return Ok(Member::Class(format!("[:{name}:]")));
        }

        // Collating symbols and equivalence classes stand for their one character, as in the POSIX locale.
        for (start, end) in [("[.", ".]"), ("[=", "=]")] {
            if self.take(start) {
                let name = self.take_until(end)?;
                let character = name
                    .parse()
                    .map_err(|_| format!("{start}{name}{end} is not one character"))?;
                return Ok(Member::Character(character));
            }
        }

        match self.rest.next() {
            Some('\\') => self.after_backslash(),
            Some(character) => Ok(Member::Character(character)),
            None => Err("] is missing".into()),
        }
    }

    /// For POSIX a backslash in brackets is an ordinary character. It is here too, except in the escapes that people know from Perl:
    /// nobody who writes `[\w\-]` means a backslash and a w.
    fn after_backslash(&mut self) -> Checked<Member> {
        let mut ahead = self.rest.clone();
        let member = match ahead.next() {
            Some(class @ ('d' | 's' | 'w' | 'D' | 'S' | 'W')) => Member::Class(format!("\\{class}")),
            Some('t') => Member::Character('\t'),
            Some('r') => Member::Character('\r'),
            Some('n') => Member::Character('\n'),
            Some(character @ ('\\' | '-' | '[')) => Member::Character(character),
            Some(']') if closes_bracket(ahead.clone()) => Member::Character(']'),
            Some('x' | 'u') if let Some((character, rest)) = code_point(self.rest.as_str()) => {
                ahead = rest.chars();
                Member::Character(character)
            }
            _ => return Ok(Member::Character('\\')),
        };
        self.rest = ahead;
        Ok(member)
    }
}

/// Whether a `]` follows that no other bracket has opened, as in `[^\]]` but not in `[/\]`.
fn closes_bracket(rest: Chars<'_>) -> bool {
    /// How many characters are searched ahead. The limit keeps the time linear for a pattern full of `\]`.
    const MAX_LOOKAHEAD: usize = 128;

    let mut rest = rest.take(MAX_LOOKAHEAD);
    while let Some(character) = rest.next() {
        match character {
            ']' => return true,
            '[' => return false,
            '\\' => drop(rest.next()),
            _ => {}
        }
    }
    false
}

/// The character of `x7f`, `u20ac` or `x{20ac}`, and what follows it.
fn code_point(text: &str) -> Option<(char, &str)> {
    let (letter, rest) = text.split_at_checked(1)?;
    let (digits, rest) = match rest.strip_prefix('{') {
        Some(braced) => {
            let (digits, rest) = braced.split_at(braced.bytes().take_while(u8::is_ascii_hexdigit).count());
            (digits, rest.strip_prefix('}')?)
        }
        None => rest.split_at_checked(if letter == "x" { 2 } else { 4 })?,
    };
    Some((char::from_u32(u32::from_str_radix(digits, 16).ok()?)?, rest))
}
