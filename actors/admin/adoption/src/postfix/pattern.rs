//! Turns the regular expression of a map into an alias with `*`, where that is possible.

/// An address with `*` for any text.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Pattern {
    pub(super) alias: String,
    /// An address that both the regular expression and the alias match.
    pub(super) example: String,
    /// Whether the alias matches no more than the expression.
    pub(super) is_exact: bool,
}

/// Converts a regular expression to an alias with `*`. `None` if the expression is not for the whole of an address in one domain, or
/// has alternatives.
pub(super) fn pattern(expression: &str) -> Option<Pattern> {
    let (body, flags) = expression.strip_prefix('/')?.rsplit_once('/')?;
    let (local, domain) = body.rsplit_once('@')?;
    let domain = domain
        .trim_end_matches('$')
        .replace("\\.", ".")
        .replace("\\-", "-");
    if !flags.is_empty()
        || !domain.contains('.')
        || !domain
            .chars()
            .all(|it| it.is_ascii_alphanumeric() || ".-".contains(it))
    {
        return None;
    }

    let mut found = Pattern {
        alias: String::new(),
        example: String::new(),
        is_exact: true,
    };
    let whole = local
        .strip_prefix('^')
        .map_or_else(|| format!(".*{local}"), str::to_owned)
        .replace(['(', ')'], "");
    let mut rest = whole.trim_end_matches('\\');
    while let Some((atom, after)) = next_atom(rest) {
        let is_repeated = after.starts_with(['*', '+']);
        rest = after.trim_start_matches(['*', '+']);
        match atom {
            _ if rest.starts_with(['?', '{']) || matches!(atom, "|" | "$" | "^") => return None,
            _ if is_repeated => {
                found.is_exact &= atom == "." && after.starts_with('*');
                found.example.push(example_of(atom));
                if !found.alias.ends_with('*') {
                    found.alias.push('*');
                }
            }
            // A dot without its backslash is nearly always meant as a dot.
            _ if atom.starts_with('[') || matches!(atom, "\\d" | "\\w" | "\\S") => return None,
            _ => {
                found.alias += atom.trim_start_matches('\\');
                found.example += atom.trim_start_matches('\\');
            }
        }
    }

    found.alias = format!("{}@{domain}", found.alias).to_lowercase();
    found.example = format!("{}@{domain}", found.example).to_lowercase();
    Some(found)
}

/// One character, escape or class, and what follows it.
fn next_atom(text: &str) -> Option<(&str, &str)> {
    let mut characters = text.chars();
    let length = match characters.next()? {
        '[' if text.starts_with("[[:") => text.find("]]")? + 2,
        '[' => text.find(']')? + 1,
        '\\' => 1 + characters.next()?.len_utf8(),
        other => other.len_utf8(),
    };
    text.split_at_checked(length)
}

fn example_of(atom: &str) -> char {
    if ["0-9", "\\d", "digit"].iter().any(|digits| atom.contains(digits)) {
        return '1';
    }
    atom.chars()
        .find(char::is_ascii_alphanumeric)
        .filter(|_| !atom.starts_with(['\\']) && !atom.starts_with("[^"))
        .unwrap_or('x')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn simple_expressions_become_aliases() {
        for (expression, alias, example, is_exact) in [
            (
                r"/^invoice-[0-9]+@example\.org$/",
                "invoice-*@example.org",
                "invoice-1@example.org",
                false,
            ),
            (
                r"/^jo\.(.*)\@Example\.org$/",
                "jo.*@example.org",
                "jo.x@example.org",
                true,
            ),
            (
                r"/-bounces@example.org/",
                "*-bounces@example.org",
                "x-bounces@example.org",
                true,
            ),
            (r"/^a+b@example\.org$/", "*b@example.org", "ab@example.org", false),
        ] {
            assert_eq!(
                pattern(expression),
                Some(Pattern {
                    alias: alias.into(),
                    example: example.into(),
                    is_exact
                })
            );
        }
    }

    #[test]
    fn others_do_not() {
        for expression in [
            r"/^(a|b)@example\.org$/",
            r"/^postmaster@/",
            r"/^a@.*\.org$/",
            r"/^ab?@example\.org$/",
            r"!/^a@example\.org$/",
            "if",
            r"/^[ab]@example\.org$/",
        ] {
            assert_eq!(pattern(expression), None, "{expression}");
        }
    }
}
