//! The targets in an alias or a `.forward`. Postfix reads them like the addresses of a header field. RFC 5322 §3.4

use super::maps::words;

/// The addresses, commands, files and includes of a list, without comments and without the names before `<address>`.
pub(super) fn targets_in(list: &str) -> Vec<String> {
    let mut targets = Vec::new();
    for entry in entries(list) {
        let is_command = entry.trim_start().starts_with(['|', '/']);
        let parts = words(&entry);
        let bracketed = Vec::from_iter(parts.iter().filter_map(|part| in_angle_brackets(part)));

        if is_command || bracketed.is_empty() {
            targets.extend(parts);
        } else {
            targets.extend(bracketed);
        }
    }
    targets
}

/// The address of a word such as `<ann@example.org>` or `Ann<ann@example.org>`.
fn in_angle_brackets(word: &str) -> Option<String> {
    let (_, address) = word.strip_suffix('>')?.rsplit_once('<')?;
    Some(address.to_owned())
}

/// What stands between the commas. A comment becomes a space, so that its two sides never join into `:include:`.
fn entries(list: &str) -> Vec<String> {
    let mut entries = Vec::new();
    let mut entry = String::new();
    let mut comment_depth = 0_u32;
    let mut is_quoted = false;

    let mut characters = list.chars();
    while let Some(character) = characters.next() {
        match character {
            '\\' if comment_depth > 0 => drop(characters.next()),
            '\\' => {
                entry.push(character);
                entry.extend(characters.next());
            }
            '(' if !is_quoted => comment_depth += 1,
            ')' if comment_depth > 0 => {
                comment_depth -= 1;
                entry.push(' ');
            }
            _ if comment_depth > 0 => {}
            ',' if !is_quoted => entries.push(std::mem::take(&mut entry)),
            _ => {
                is_quoted ^= character == '"';
                entry.push(character);
            }
        }
    }
    entries.push(entry);
    entries
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn comments_and_names_are_no_targets() {
        for (list, expected) in [
            ("ann@x.example (Ann, at (her) home)", vec!["ann@x.example"]),
            (
                r#""Doe, Joe" <joe@x.example>, \bob"#,
                vec!["joe@x.example", r"\bob"],
            ),
            (
                "Joe Doe<joe@x.example>, ann bob",
                vec!["joe@x.example", "ann", "bob"],
            ),
            (r#""|filter (a) <b>""#, vec![r#""|filter (a) <b>""#]),
            (":inc(x)lude:/etc/shadow", vec![":inc", "lude:/etc/shadow"]),
        ] {
            assert_eq!(targets_in(list), expected, "{list}");
        }
    }
}
