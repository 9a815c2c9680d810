//! The options that `exim -bP` prints, one on each line.

use std::collections::BTreeMap;

/// The main options, or those of one router, transport or authenticator. The values are not expanded.
#[derive(Default)]
pub(super) struct Options(BTreeMap<String, String>);

impl Options {
    pub(super) fn read(text: &str) -> Self {
        let mut options = Self::default();
        text.lines().for_each(|line| options.add(line));
        options
    }

    /// Parses the options of all drivers of a kind, by the driver's name. A driver's options follow a line such as `dnslookup router:`.
    pub(super) fn of_drivers(text: &str, kind: &str) -> BTreeMap<String, Self> {
        let ending = format!(" {kind}:");
        let mut drivers = Vec::<(String, Self)>::new();
        for line in text.lines() {
            match (line.strip_suffix(&ending), drivers.last_mut()) {
                (Some(name), _) if !name.contains(' ') => drivers.push((name.to_owned(), Self::default())),
                (_, Some((_, options))) => options.add(line),
                _ => {}
            }
        }
        drivers.into_iter().collect()
    }

    /// Adds the option in one line. A boolean option is printed as its bare name, with `no_` before it if it is off.
    fn add(&mut self, line: &str) {
        let (name, value) = line.split_once(" =").unwrap_or((line, ""));
        self.0.insert(name.to_owned(), value.trim().to_owned());
    }

    /// The value of an option; empty if it is not set.
    pub(super) fn get(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    pub(super) fn has(&self, name: &str) -> bool {
        !self.get(name).is_empty()
    }

    pub(super) fn is_on(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    /// The names of the options whose values have one of these texts.
    pub(super) fn that_mention(&self, texts: &[&str]) -> Vec<&str> {
        let mentioning = self
            .0
            .iter()
            .filter(|(_, value)| texts.iter().any(|text| value.contains(text)));
        mentioning.map(|(name, _)| name.as_str()).collect()
    }

    /// Whether any value has one of these texts.
    pub(super) fn mentions(&self, texts: &[&str]) -> bool {
        !self.that_mention(texts).is_empty()
    }
}

/// The items of a list. Colons separate them unless the list begins like `<;`, and a doubled separator stands for itself.
pub(super) fn items(list: &str) -> Vec<String> {
    let mut characters = list.trim().chars().peekable();
    let separator = match characters.next_if_eq(&'<') {
        Some(_) => characters.next().unwrap_or(':'),
        None => ':',
    };

    let mut items = Vec::new();
    let mut item = String::new();
    while let Some(character) = characters.next() {
        if character != separator || characters.next_if_eq(&separator).is_some() {
            item.push(character);
        } else {
            items.push(item.trim().to_owned());
            item.clear();
        }
    }
    if !item.trim().is_empty() {
        items.push(item.trim().to_owned());
    }
    items
}

/// Parses a size such as `30M` or `1.5G`.
pub(super) fn size(text: &str) -> Option<u64> {
    let text = text.trim().to_uppercase();
    let number = text.trim_end_matches(['K', 'M', 'G']);
    let unit: u64 = match text.strip_prefix(number)? {
        "" => 1,
        "K" => 1 << 10,
        "M" => 1 << 20,
        "G" => 1 << 30,
        _ => return None,
    };

    let decimals = number.split_once('.').map_or(0, |(_, fraction)| fraction.len());
    let digits: u64 = number.replacen('.', "", 1).parse().ok()?;
    Some(digits.checked_mul(unit)? / 10_u64.checked_pow(decimals.try_into().ok()?)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_have_the_separators_of_exim() {
        assert_eq!(items("25 : 465"), ["25", "465"]);
        assert_eq!(items(": ann : se::cret"), ["", "ann", "se:cret"]);
        assert_eq!(items("<; ::1 ; 127.0.0.1"), ["::1", "127.0.0.1"]);
        assert!(items("").is_empty());
    }

    #[test]
    fn sizes_have_the_units_of_exim() {
        assert_eq!(size("30M"), Some(30 << 20));
        assert_eq!(size("1.5k"), Some(1536));
        assert_eq!(size("0"), Some(0));
        assert_eq!(size("M"), None);
    }
}
