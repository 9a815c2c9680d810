//! What an administrator should know about the passwords in a file.

use std::collections::BTreeMap;

use auth::{placeholder::is_placeholder, strength::PasswordPolicy};
use directory::new_password::GivenPassword;

use crate::entry::Entry;

/// The most accounts that one note lists by name.
const MAX_NAMED: usize = 20;

/// The error texts that spreadsheets save for a cell that begins with `=`, `+` or `-`, in the languages whose column titles are known.
const FORMULA_ERRORS: &[&str] = &[
    "#NAME?",
    "#NOM?",
    "#¿NOMBRE?",
    "#VALUE!",
    "#WERT!",
    "#VALEUR!",
    "#¡VALOR!",
    "#ERROR!",
    "#REF!",
    "#DIV/0!",
];

/// Whether a cell holds only a placeholder, such as asterisks, in place of a real password.
pub(super) fn is_masked(password: &GivenPassword) -> bool {
    matches!(password, GivenPassword::Clear(text) if is_placeholder(&String::from_utf8_lossy(text.expose())))
}

/// Whether a spreadsheet has taken a password for a number, as in `1.23457E+11`, or for a formula, as in `#NAME?`.
pub(super) fn is_ruined(cell: &str) -> bool {
    let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let is_rounded = cell.split_once("E+").is_some_and(|(mantissa, exponent)| {
        let (whole, fraction) = mantissa.split_once(['.', ',']).unwrap_or((mantissa, "0"));
        whole.len() == 1 && exponent.len() >= 2 && [whole, fraction, exponent].into_iter().all(is_digits)
    });

    // LibreOffice writes its errors as numbers, such as `Err:509`.
    let is_error = FORMULA_ERRORS.contains(&cell) || cell.strip_prefix("Err:").is_some_and(is_digits);
    is_rounded || is_error
}

/// Removes passwords that are only placeholders. Returns notes on those, and on weak and repeated passwords. Blocks.
pub(super) fn review(entries: &mut [Entry], policy: PasswordPolicy) -> Vec<String> {
    let mut masked = Vec::new();
    for entry in entries.iter_mut().filter(|entry| is_masked(&entry.password)) {
        entry.password = GivenPassword::None;
        masked.push(entry.address.to_string());
    }

    let mut weak = Vec::new();
    let mut by_password = BTreeMap::<&[u8], Vec<String>>::new();
    for entry in entries.iter() {
        let GivenPassword::Clear(password) = &entry.password else {
            continue;
        };
        let address = entry.address.to_string();
        let known = [address.as_str(), entry.name.as_deref().unwrap_or_default()];
        if entry.password.check_strength(policy, &known).is_err() {
            weak.push(address.clone());
        }
        by_password.entry(password.expose()).or_default().push(address);
    }
    let repeated = by_password
        .into_values()
        .filter(|owners| owners.len() > 1)
        .flatten()
        .collect();

    let notes = [
        note(
            masked,
            "a placeholder such as ****, which sets no password; an invitation lets them choose one (`account invite`)",
        ),
        note(weak, "a weak password (--check-strength leaves such rows out)"),
        note(repeated, "a password that is repeated in the file"),
    ];
    notes.into_iter().flatten().collect()
}

fn note(mut addresses: Vec<String>, what: &str) -> Option<String> {
    let rows = match addresses.len() {
        0 => return None,
        1 => "1 row has".to_owned(),
        count => format!("{count} rows have"),
    };

    addresses.sort_unstable();
    let more = if addresses.len() > MAX_NAMED { " …" } else { "" };
    addresses.truncate(MAX_NAMED);
    Some(format!("{rows} {what}: {}{more}", addresses.join(" ")))
}
