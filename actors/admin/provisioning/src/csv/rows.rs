//! Turns the rows of a CSV file into entries.

use std::collections::{BTreeMap, BTreeSet};

use auth::{Secret, placeholder::is_placeholder, strength::PasswordPolicy};
use contact_csv::table::{self, TableRow};
use directory::new_password::{GivenPassword, is_hash};
use message::EmailAddress;
use operation_schema::Problem;
use store::record::{organisation::ProfileField, people::GroupMail};

use super::{
    passwords::{is_masked, is_ruined},
    proxy_addresses::ProxyAddresses,
};
use crate::{
    entry::{Entry, fitting_name},
    quota,
    report::SyncReport,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Column {
    Address,
    /// Microsoft's user principal name. It is the address, unless another column has one.
    Login,
    Name,
    FirstName,
    LastName,
    Password,
    Hash,
    Quota,
    Aliases,
    /// Microsoft's list of all addresses of a person, each with its type.
    ProxyAddresses,
    Groups,
    /// Google's column that says that the password is a hash.
    HashFunction,
    Status,
    /// Google's column whose value overrides the status column.
    NewStatus,
    Enabled,
    Suspended,
    Detail(ProfileField),
}

impl Column {
    /// Recognises a column by its title. Google's template adds remarks such as "[Required]" to its titles.
    fn of(title: &str) -> Option<Self> {
        let title = title.split(['[', '(']).next().unwrap_or_default();
        let letters: String = title
            .to_lowercase()
            .chars()
            .filter(|it| it.is_alphanumeric())
            .collect();
        Some(match letters.as_str() {
            "address" | "email" | "mail" | "emailaddress" | "mailaddress" | "primarysmtpaddress"
            | "emailadresse" | "courriel" | "adresseemail" | "correoelectrónico" => Self::Address,
            "name" | "fullname" | "displayname" | "anzeigename" | "nomcomplet" | "nombrecompleto" => {
                Self::Name
            }
            "firstname" | "givenname" | "vorname" | "prénom" | "nombre" => Self::FirstName,
            "lastname" | "surname" | "familyname" | "nachname" | "nom" | "nomdefamille" | "apellidos"
            | "apellido" => Self::LastName,
            "password" | "passwort" | "kennwort" | "motdepasse" | "contraseña" => Self::Password,
            "hash" | "passwordhash" => Self::Hash,
            "passwordhashfunction" => Self::HashFunction,
            "status" | "accountstatus" | "zimbraaccountstatus" => Self::Status,
            "newstatus" => Self::NewStatus,
            "active" | "enabled" | "accountenabled" | "isactive" | "isenabled" => Self::Enabled,
            "suspended" | "disabled" | "blocked" | "blockcredential" | "blocksignin" | "accountdisabled"
            | "archived" => Self::Suspended,
            "userprincipalname" | "username" => Self::Login,
            "quota" => Self::Quota,
            "title" | "jobtitle" | "employeetitle" => Self::Detail(ProfileField::Title),
            "department" => Self::Detail(ProfileField::Department),
            "company" | "companyname" => Self::Detail(ProfileField::Company),
            "office" | "officelocation" => Self::Detail(ProfileField::Office),
            "phone" | "phonenumber" | "workphone" | "officephone" | "telephonenumber" => {
                Self::Detail(ProfileField::Phone)
            }
            "mobile" | "mobilephone" => Self::Detail(ProfileField::Mobile),
            "pronouns" => Self::Detail(ProfileField::Pronouns),
            "aliases" | "alias" => Self::Aliases,
            "proxyaddresses" => Self::ProxyAddresses,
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
    let found = table::read(file, |title| {
        matches!(Column::of(title), Some(Column::Address | Column::Login))
    });
    let (titles, rows) = found.ok_or_else(|| {
        wrong("no column has the title \"address\"; save the sheet as CSV, with a row of titles")
    })?;
    let mut report = SyncReport::default();

    let mut columns = BTreeMap::new();
    for (position, title) in &titles.cells {
        match Column::of(title) {
            Some(Column::Login | Column::Enabled | Column::Suspended | Column::Detail(_)) => {}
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
        match entry(row, &titles, &columns, width, &place, policy) {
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
    titles: &TableRow,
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

    let proxies = ProxyAddresses::parse(cell(Column::ProxyAddresses).unwrap_or_default())?;
    let login = cells(row, titles, Column::Login).find(|text| text.contains('@'));
    let login = proxies.usable_login(login);
    let given = cell(Column::Address).filter(|text| text.contains('@') || login.is_none());
    let address = parse_address(given.or(login).ok_or("it has no address")?)?;
    // A name without a domain gets the domain of the row's address.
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
    let mut aliases = list(Column::Aliases)?;
    for text in &proxies.all {
        aliases.insert(parse_address(text)?);
    }
    let groups = list(Column::Groups)?;

    let parts = [Column::FirstName, Column::LastName].map(|column| cell(column).unwrap_or_default());
    let name = fitting_name(cell(Column::Name).unwrap_or(&parts.join(" ")));
    let hash = cell(Column::Hash).filter(|text| !is_placeholder(text));
    let clear = cell(Column::Password).filter(|text| hash.is_none() || !is_placeholder(text));
    let password = match (hash, clear) {
        (Some(_), Some(_)) => return Err("it has both a password and a hash".to_owned()),
        (Some(hash), None) => GivenPassword::from_hash(hash),
        (None, Some(text)) if is_ruined(text) => {
            return Err(
                "a spreadsheet has turned its password into a rounded number or an error; format the column as text, and \
                 enter the password again"
                    .to_owned(),
            );
        }
        (None, Some(text)) if is_hash(text) || text.starts_with("{PLAIN}") => GivenPassword::from_hash(text),
        (None, Some(text)) => match cell(Column::HashFunction).filter(|_| !is_placeholder(text)) {
            Some(function) => GivenPassword::from_hash(&with_scheme(function, text)?),
            None => GivenPassword::clear(Secret::new(text)),
        },
        (None, None) => Ok(GivenPassword::None),
    };
    let password = password.map_err(|why| why.message)?;
    if let Some(policy) = policy.filter(|_| !is_masked(&password)) {
        password.check_strength(policy, &[&address.to_string(), &name])?;
    }

    let status = cell(Column::NewStatus).or(cell(Column::Status));
    let mut is_suspended = status.map(is_active_status).transpose()? == Some(false);
    for text in cells(row, titles, Column::Enabled) {
        is_suspended |= !is_yes(text)?;
    }
    for text in cells(row, titles, Column::Suspended) {
        is_suspended |= is_yes(text)?;
    }

    let entry = Entry {
        is_active: is_suspended.then_some(false),
        details: details(row, titles),
        name: Some(name).filter(|name| !name.is_empty()),
        aliases,
        quota: cell(Column::Quota).map(quota::parse).transpose()?,
        password,
        groups: Some(groups.iter().map(EmailAddress::lookup_key).collect()),
        ..Entry::new(address.lookup_key(), place.to_owned(), address)
    };
    Ok((entry, groups))
}

fn details(row: &TableRow, titles: &TableRow) -> BTreeMap<ProfileField, String> {
    let mut details = BTreeMap::new();
    for field in ProfileField::ALL {
        if let Some(value) = cells(row, titles, Column::Detail(*field)).last() {
            details.insert(*field, value.to_owned());
        }
    }
    details
}

/// The cells of a kind of column that a file may have several times.
fn cells<'r>(row: &'r TableRow, titles: &'r TableRow, column: Column) -> impl Iterator<Item = &'r str> {
    let titled = titles
        .cells
        .iter()
        .filter(move |(_, title)| Column::of(title) == Some(column));
    titled.filter_map(|(wanted, _)| {
        Some(
            row.cells
                .iter()
                .find(|(position, _)| position == wanted)?
                .1
                .as_str(),
        )
    })
}

fn with_scheme(function: &str, hash: &str) -> Result<String, String> {
    match function.to_lowercase().as_str() {
        "md5" => Ok(format!("{{PLAIN-MD5}}{hash}")),
        "sha-1" | "sha1" => Ok(format!("{{SHA.HEX}}{hash}")),
        "crypt" => Ok(format!("{{CRYPT}}{hash}")),
        _ => Err(format!(
            "the hash function {function:.60?} is none of MD5, SHA-1 and crypt"
        )),
    }
}

/// Whether a status means that the account is active. An unknown word may mean that the person has left, so its row is left out.
fn is_active_status(text: &str) -> Result<bool, String> {
    let word = text.split_whitespace().next().unwrap_or_default().to_lowercase();
    match word.as_str() {
        "active" | "enabled" | "aktiv" | "actif" | "activo" => Ok(true),
        // Okta's statuses for people who have yet to log in, or who need a new password.
        "staged" | "provisioned" | "pending" | "recovery" | "locked_out" | "password_expired"
        | "password" => Ok(true),
        "suspended" | "archived" | "disabled" | "inactive" | "blocked" | "locked" | "closed"
        | "deactivated" | "deprovisioned" | "terminated" | "gesperrt" | "suspendu" | "suspendido" => {
            Ok(false)
        }
        _ => is_yes(text)
            .map_err(|_| format!("the status {text:.60?} is not known; write active or suspended")),
    }
}

/// Parses a yes or no. Spreadsheets save TRUE and FALSE in their own language.
fn is_yes(text: &str) -> Result<bool, String> {
    match text.to_lowercase().as_str() {
        "true" | "yes" | "y" | "t" | "1" | "wahr" | "vrai" | "verdadero" => Ok(true),
        "false" | "no" | "n" | "f" | "0" | "falsch" | "faux" | "falso" => Ok(false),
        _ => Err(format!(
            "{text:.60?} does not say whether the account is suspended; write true or false"
        )),
    }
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
