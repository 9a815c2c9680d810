//! The column "Proxy addresses" of Microsoft 365: `SMTP:jo@example.org+smtp:j.doe@example.org+SIP:jo@example.org`.

use crate::entry::smtp_address;

/// The mail addresses of a cell, without those in Microsoft's own domains, which cannot move to another server.
#[derive(Default)]
pub(super) struct ProxyAddresses<'a> {
    /// The address from which the person sends. Its type is in upper case.
    primary: Option<&'a str>,
    pub(super) all: Vec<&'a str>,
}

impl<'a> ProxyAddresses<'a> {
    pub(super) fn parse(cell: &'a str) -> Result<Self, String> {
        // Refuse a cell without addresses: PowerShell exports the name of the list's type unless the list is joined first.
        if !cell.is_empty() && !cell.contains([':', '@']) {
            return Err(format!("its proxy addresses {cell:.100?} are no addresses"));
        }

        let mut found = Self::default();
        // The admin centre separates entries with a plus, and scripts with one of these characters.
        for entry in cell.split([',', ';', '|', ' ', '\n']).flat_map(split_at_plus) {
            // Pieces of an X.500 name, which may have spaces, have no `@`.
            let Some(address) = smtp_address(entry).filter(|text| text.contains('@')) else {
                continue;
            };
            if is_of_microsoft(address) {
                continue;
            }
            if entry.starts_with("SMTP:") {
                found.primary = Some(address);
            }
            found.all.push(address);
        }
        Ok(found)
    }

    /// The user principal name, or else the primary address if that name is missing or in a domain of Microsoft.
    pub(super) fn usable_login(&self, login: Option<&'a str>) -> Option<&'a str> {
        login
            .filter(|login| !is_of_microsoft(login))
            .or(self.primary)
            .or(login)
    }
}

/// Splits at each plus that follows a domain or precedes a type. Any other plus belongs to a local part.
fn split_at_plus(text: &str) -> Vec<&str> {
    let mut entries = Vec::new();
    let mut start = 0;
    for (position, _) in text.match_indices('+') {
        let entry = text.get(start..position).unwrap_or_default();
        let mut following = text.get(position + 1..).unwrap_or_default().chars();
        let precedes_type = following.find(|character| !character.is_ascii_alphanumeric()) == Some(':');
        if precedes_type || entry.contains('@') {
            entries.push(entry);
            start = position + 1;
        }
    }
    entries.extend(text.get(start..));
    entries
}

fn is_of_microsoft(address: &str) -> bool {
    address.to_ascii_lowercase().ends_with(".onmicrosoft.com")
}
