//! The CSV file of `--logins`: the users of a site that cannot list them, with their passwords or hashes.

use std::{fs, path::Path};

use anyhow::{Context as _, bail, ensure};
use contact_csv::table;

use crate::step::Password;

/// The titles that a column may have, in lower case and without spaces, dashes and underscores.
const ADDRESS: &[&str] = &["address", "email", "emailaddress", "mail", "account"];
const LOGIN: &[&str] = &["login", "user", "username"];
const PASSWORD: &[&str] = &["password"];
const HASH: &[&str] = &["hash", "passwordhash"];
const NAME: &[&str] = &["name", "fullname", "displayname"];

/// One row of the `--logins` file: a user of the old server.
#[derive(Clone)]
pub(crate) struct Login {
    /// The login name on the old server.
    pub(crate) login: String,
    /// The user's address. It equals the login if the file has no column for it.
    pub(crate) address: String,
    pub(crate) name: Option<String>,
    pub(crate) password: Option<Password>,
}

pub(crate) fn read(path: &Path) -> anyhow::Result<Vec<Login>> {
    let content = fs::read(path).with_context(|| format!("cannot read {}", path.display()))?;
    parse(&content).with_context(|| path.display().to_string())
}

fn parse(content: &[u8]) -> anyhow::Result<Vec<Login>> {
    ensure!(
        !content.starts_with(b"PK\x03\x04"),
        "the file is a workbook; save its sheet as CSV"
    );
    let plain = |title: &str| title.to_lowercase().replace([' ', '-', '_'], "");
    let is_key = |title: &str| [ADDRESS, LOGIN].concat().contains(&plain(title).as_str());
    let (text, _) = table::decode(content);
    let (titles, rows) =
        table::read(&text, is_key).context("expected a first row with titles, such as: address,password")?;

    let mut logins: Vec<Login> = Vec::new();
    for row in rows {
        ensure!(
            !row.is_broken,
            "row {} has a quote that is not closed, or more cells than there are titles",
            row.number
        );
        let cell = |names: &[&str]| {
            let (column, _) = titles
                .cells
                .iter()
                .find(|(_, title)| names.contains(&plain(title).as_str()))?;
            row.cells
                .iter()
                .find(|(other, _)| other == column)
                .map(|(_, text)| text.clone())
        };
        let Some(address) = cell(ADDRESS).or_else(|| cell(LOGIN)) else {
            bail!("row {} has no address and no login", row.number);
        };

        // The column `password` may hold hashes too, because that is what databases often call it.
        let password = match (cell(PASSWORD), cell(HASH)) {
            (Some(hash), _) if directory::new_password::is_hash(&hash) => Some(Password::Hash(hash)),
            (Some(password), _) => Some(Password::Clear(password)),
            (None, hash) => hash.map(Password::Hash),
        };
        let address = address.trim().to_lowercase();
        ensure!(
            logins.iter().all(|other| other.address != address),
            "row {} has {address} again",
            row.number
        );
        logins.push(Login {
            login: cell(LOGIN).unwrap_or_else(|| address.clone()),
            address,
            name: cell(NAME),
            password,
        });
    }

    ensure!(!logins.is_empty(), "the file has no rows below its titles");
    Ok(logins)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_spreadsheet_and_a_database_give_the_same_logins() {
        let excel = "\u{feff}E-Mail;User name;Password;Name\r\nJo@Example.org;jo;\"a;b\";Jo Müller\r\n\r\n";
        let utf16 = Vec::from_iter(excel.encode_utf16().flat_map(u16::to_le_bytes));
        for file in [excel.as_bytes(), &utf16] {
            let [jo] = &parse(file).unwrap()[..] else { panic!() };
            assert_eq!(
                [&jo.address, &jo.login, jo.name.as_ref().unwrap()],
                ["jo@example.org", "jo", "Jo Müller"]
            );
            assert!(jo.password == Some(Password::Clear("a;b".into())));
        }

        let hash = "{SSHA}4k2Rp5rk2O0Fc8MoiPC30t0PgbfSoE34";
        let logins = parse(format!("username\tpassword\njo@example.org\t{hash}\n").as_bytes()).unwrap();
        assert!(logins[0].password == Some(Password::Hash(hash.into())));
    }

    #[test]
    fn a_wrong_file_names_its_fault() {
        for (file, expected) in [
            ("jo@example.org,secret\n", "titles"),
            ("address\na@b.c\nA@b.c\n", "row 3 has a@b.c again"),
            ("address,password\n,x\n", "row 2"),
        ] {
            let why = parse(file.as_bytes()).err().unwrap().to_string();
            assert!(why.contains(expected), "{why}");
        }
    }
}
