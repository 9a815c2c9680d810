//! Turns the rows of a CSV file into entries.

use std::collections::{BTreeMap, BTreeSet};

use auth::{Secret, strength::PasswordPolicy};
use contact_csv::table::{self, TableRow};
use directory::new_password::{GivenPassword, is_hash};
use message::EmailAddress;
use operation_schema::Problem;
use store::record::people::GroupMail;

use crate::{
    entry::{Entry, fitting_name},
    quota,
    report::SyncReport,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Column {
    Address,
    Name,
    FirstName,
    LastName,
    Password,
    Hash,
    Quota,
    Aliases,
    Groups,
}

impl Column {
    /// Google's template adds remarks such as "[Required]" to its titles.
    fn of(title: &str) -> Option<Self> {
        let title = title.split(['[', '(']).next().unwrap_or_default();
        let letters: String = title
            .to_lowercase()
            .chars()
            .filter(|it| it.is_alphanumeric())
            .collect();
        Some(match letters.as_str() {
            "address" | "email" | "mail" | "emailaddress" | "mailaddress" | "primarysmtpaddress" => {
                Self::Address
            }
            "name" | "fullname" | "displayname" => Self::Name,
            "firstname" | "givenname" => Self::FirstName,
            "lastname" | "surname" | "familyname" => Self::LastName,
            "password" => Self::Password,
            "hash" | "passwordhash" => Self::Hash,
            "quota" => Self::Quota,
            "aliases" | "alias" => Self::Aliases,
            "groups" | "group" => Self::Groups,
            _ => return None,
        })
    }
}

/// The people of a file and the groups that they name, and what is wrong with the other rows. Blocks.
pub(super) fn entries(
    file: &str,
    policy: Option<PasswordPolicy>,
) -> Result<(Vec<Entry>, SyncReport), Problem> {
    let found = table::read(file, |title| Column::of(title) == Some(Column::Address));
    let (titles, rows) = found.ok_or_else(|| {
        wrong("no column has the title \"address\"; save the sheet as CSV, with a row of titles")
    })?;
    let mut report = SyncReport::default();

    let mut columns = BTreeMap::new();
    for (position, title) in &titles.cells {
        match Column::of(title) {
            Some(column) if columns.insert(column, *position).is_some() => {
                return Err(wrong(&format!(
                    "the column {title:.60?} says the same as an earlier one; delete one of them"
                )));
            }
            Some(_) => {}
            None => report.notes.push(format!("the column {title:.60?} is ignored")),
        }
    }

    let width = titles.cells.last().map_or(0, |(position, _)| position + 1);
    let (mut people, mut groups) = (Vec::new(), BTreeMap::new());
    for row in rows.iter().filter(|row| row.cells != titles.cells) {
        let place = format!("row {}", row.number);
        match entry(row, &columns, width, &place, policy) {
            Ok((entry, named)) => {
                for address in named {
                    let group = Entry::new(address.lookup_key(), place.clone(), address);
                    groups.entry(group.key.clone()).or_insert(Entry {
                        group: Some(GroupMail::Members),
                        ..group
                    });
                }
                people.push(entry);
            }
            Err(why) => report.fail(&place, &why),
        }
    }

    people.extend(groups.into_values());
    Ok((people, report))
}

fn wrong(why: &str) -> Problem {
    Problem::usage(why).in_field("file")
}

/// The person of a row, and the addresses of its groups.
fn entry(
    row: &TableRow,
    columns: &BTreeMap<Column, usize>,
    width: usize,
    place: &str,
    policy: Option<PasswordPolicy>,
) -> Result<(Entry, BTreeSet<EmailAddress>), String> {
    if row.is_broken || row.cells.iter().any(|(position, _)| *position >= width) {
        return Err("it has an open quote, or more cells than there are titles".to_owned());
    }
    let cell = |column| {
        let found = row
            .cells
            .iter()
            .find(|(position, _)| Some(position) == columns.get(&column));
        found.map(|(_, text)| text.as_str())
    };

    let address = parse_address(cell(Column::Address).ok_or("it has no address")?)?;
    // A name without a domain is in that of the row.
    let list = |column| {
        let words = cell(column)
            .unwrap_or_default()
            .split([',', ';', '|', ' ', '\n'])
            .filter(|word| !word.is_empty());
        let whole = |word: &str| {
            if word.contains('@') {
                word.to_owned()
            } else {
                format!("{word}@{}", address.domain())
            }
        };
        words
            .map(|word| parse_address(&whole(word)))
            .collect::<Result<BTreeSet<_>, _>>()
    };
    let (aliases, groups) = (list(Column::Aliases)?, list(Column::Groups)?);

    let parts = [Column::FirstName, Column::LastName].map(|column| cell(column).unwrap_or_default());
    let name = fitting_name(cell(Column::Name).unwrap_or(&parts.join(" ")));
    let password = match (cell(Column::Hash), cell(Column::Password)) {
        (Some(_), Some(_)) => return Err("it has both a password and a hash".to_owned()),
        (Some(hash), None) => GivenPassword::from_hash(hash),
        (None, Some(text)) if is_hash(text) || text.starts_with("{PLAIN}") => GivenPassword::from_hash(text),
        (None, Some(text)) => GivenPassword::clear(Secret::new(text)),
        (None, None) => Ok(GivenPassword::None),
    };
    let password = password.map_err(|why| why.message)?;
    if let Some(policy) = policy {
        password.check_strength(policy, &[&address.to_string(), &name])?;
    }

    let entry = Entry {
        name: Some(name).filter(|name| !name.is_empty()),
        aliases,
        quota: cell(Column::Quota).map(quota::parse).transpose()?,
        password,
        groups: Some(groups.iter().map(EmailAddress::lookup_key).collect()),
        ..Entry::new(address.lookup_key(), place.to_owned(), address)
    };
    Ok((entry, groups))
}

fn parse_address(text: &str) -> Result<EmailAddress, String> {
    EmailAddress::parse_utf8(text.trim_start_matches("mailto:"))
        .map_err(|_| format!("{text:.100?} is not an address"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_as_spreadsheets_save_it_has_the_same_entries() {
        let read = |file: &str| {
            format!(
                "{:?}",
                entries(file, None)
                    .unwrap()
                    .0
                    .iter()
                    .map(|it| (&it.address, &it.name, it.quota, &it.aliases))
                    .collect::<Vec<_>>()
            )
        };
        let clean = read(
            "address,name,quota,aliases,groups\nalice@example.org,\"Müller, Alice\",1G,a.m info,staff\n",
        );

        for saved in [
            "\u{feff}E-Mail;Display Name;Quota;Aliases;Groups\r\nalice@example.org;Müller, Alice;1 GiB;\"a.m;info\";staff\r\n;;;;\r\n",
            "sep=;\r\nAddress;Name;Quota;Alias;Group;\r\n alice@example.org ;Müller,\u{a0}Alice;1024M;a.m, info;staff@example.org;",
            "Our people\n\nEmail Address [Required]\tname\tquota\taliases\tgroups\ralice@example.org\tMüller, Alice\t1G\t\"a.m\ninfo\"\tstaff\r",
        ] {
            assert_eq!(read(saved), clean, "{saved:?}");
        }
    }

    #[test]
    fn a_policy_keeps_rows_with_weak_passwords_out() {
        let file =
            "address,password\nann@example.org,123\nbob@example.org,plum tractor velvet\ncid@example.org,\n";
        let policy = PasswordPolicy {
            min_length: 8,
            min_strength: 2,
        };

        let (strong, report) = entries(file, Some(policy)).unwrap();
        assert_eq!(strong.len(), 2);
        assert_eq!(report.problems, ["row 2: a password needs at least 8 characters"]);
        assert_eq!(entries(file, None).unwrap().0.len(), 3);
    }

    #[test]
    fn a_wrong_row_is_named_and_keeps_no_other_out() {
        let (entries, report) = entries(
            "address,name,room\nalice,A\nbob@example.org,Bob,1\ncarol@example.org,Doe, Carol,2\n",
            None,
        )
        .unwrap();

        assert_eq!(entries.len(), 1);
        assert_eq!(report.notes, ["the column \"room\" is ignored"]);
        assert_eq!(
            report.problems,
            [
                "row 2: \"alice\" is not an address",
                "row 4: it has an open quote, or more cells than there are titles"
            ]
        );
    }
}
