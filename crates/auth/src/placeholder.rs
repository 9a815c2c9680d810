//! Recognises placeholders such as `****`, which exports and identity providers write in place of a password.

/// The most common placeholders. Each costs a hash for each account when stored passwords are examined.
pub const COMMON: [&str; 8] = [
    "****",
    "********",
    "***",
    "*****",
    "******",
    "••••••••",
    "-",
    "N/A",
];

/// Words that stand for a missing password, including those of /etc/shadow, of databases, and the error values of spreadsheets.
const WORDS: &str = "n/a,na,n.a.,none,null,nil,undefined,\\n,not set,no password,unchanged,hidden,masked,redacted,lk,np,\
    #n/a,#ref!,#value!,#name?,#null!,#num!,#div/0!,system.security.securestring";

/// Whether a text stands for no password, as `****` does in the list of users of Google Workspace.
pub fn is_placeholder(text: &str) -> bool {
    let text = text.trim().to_lowercase();
    let bare = text.trim_matches(['<', '>', '[', ']', '(', ')', '\'', '"']);

    let mask = bare
        .chars()
        .next()
        .filter(|first| *first == 'x' || !first.is_alphanumeric());
    let is_masked = bare.chars().all(|it| Some(it) == mask || it == ' ');
    let is_remark = text.starts_with(['<', '[', '('])
        && text.ends_with(['>', ']', ')'])
        && bare.chars().all(|it| it.is_alphabetic() || it == ' ');
    is_masked || is_remark || WORDS.split(',').any(|word| word == bare.trim_matches('*'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn masks_and_words_for_nothing_are_placeholders() {
        for text in COMMON.into_iter().chain([
            " * * * ",
            "XXXXXX",
            "<hidden>",
            "[REDACTED]",
            "NULL",
            "!!",
            "*LK*",
            "#NAME?",
            "(not shown)",
            "'****",
            "",
        ]) {
            assert!(is_placeholder(text), "{text}");
        }
        for text in ["****1", "x-*?", "hidden valley", "secret"] {
            assert!(!is_placeholder(text), "{text}");
        }
    }
}
