//! Contacts as Outlook would export them to CSV, which `contact-csv` turns into cards. [MS-OXOCNTC]

use std::io;

use mapi::Properties;
use message::Timestamp;

use self::Origin::{Categories, Date, List, Named, Text};
use super::names::Names;

const HOUR: i64 = 3600;
/// The seconds of 400 years, after which the calendar repeats itself.
const CYCLE: i64 = 146_097 * 24 * HOUR;

/// The property that a column comes from.
enum Origin {
    Text(u16),
    Named(u32),
    Date(u16),
    List(u16),
    Categories,
}

const COLUMNS: &[(&str, Origin)] = &[
    ("Display Name", Text(0x3001)),
    ("Name Prefix", Text(0x3a45)),
    ("First Name", Text(0x3a06)),
    ("Middle Name", Text(0x3a44)),
    ("Last Name", Text(0x3a11)),
    ("Suffix", Text(0x3a05)),
    ("Nickname", Text(0x3a4f)),
    ("Given Yomi", Named(0x802c)),
    ("Surname Yomi", Named(0x802d)),
    ("Company", Text(0x3a16)),
    ("Department", Text(0x3a18)),
    ("Job Title", Text(0x3a17)),
    ("Profession", Text(0x3a46)),
    ("E-mail Address", Named(0x8083)),
    ("E-mail Display Name", Named(0x8084)),
    ("E-mail 2 Address", Named(0x8093)),
    ("E-mail 2 Display Name", Named(0x8094)),
    ("E-mail 3 Address", Named(0x80a3)),
    ("E-mail 3 Display Name", Named(0x80a4)),
    ("Primary Phone", Text(0x3a1a)),
    ("Mobile Phone", Text(0x3a1c)),
    ("Business Phone", Text(0x3a08)),
    ("Business Phone 2", Text(0x3a1b)),
    ("Company Main Phone", Text(0x3a57)),
    ("Home Phone", Text(0x3a09)),
    ("Home Phone 2", Text(0x3a2f)),
    ("Other Phone", Text(0x3a1f)),
    ("Car Phone", Text(0x3a1e)),
    ("Pager", Text(0x3a21)),
    ("ISDN", Text(0x3a2d)),
    ("Business Fax", Text(0x3a24)),
    ("Home Fax", Text(0x3a25)),
    ("Other Fax", Text(0x3a23)),
    ("Business Address", Named(0x801b)),
    ("Business Street", Named(0x8045)),
    ("Business City", Named(0x8046)),
    ("Business State", Named(0x8047)),
    ("Business Postal Code", Named(0x8048)),
    ("Business Country", Named(0x8049)),
    ("Business PO Box", Named(0x804a)),
    ("Home Address", Named(0x801a)),
    ("Home Street", Text(0x3a5d)),
    ("Home City", Text(0x3a59)),
    ("Home State", Text(0x3a5c)),
    ("Home Postal Code", Text(0x3a5b)),
    ("Home Country", Text(0x3a5a)),
    ("Home PO Box", Text(0x3a5e)),
    ("Other Address", Named(0x801c)),
    ("Other Street", Text(0x3a63)),
    ("Other City", Text(0x3a5f)),
    ("Other State", Text(0x3a62)),
    ("Other Postal Code", Text(0x3a61)),
    ("Other Country", Text(0x3a60)),
    ("Other PO Box", Text(0x3a64)),
    ("Business Web Page", Text(0x3a51)),
    ("Personal Web Page", Text(0x3a50)),
    ("Birthday", Date(0x3a42)),
    ("Anniversary", Date(0x3a41)),
    ("Categories", Categories),
    ("Notes", Text(0x1000)),
    ("IM Address", Named(0x8062)),
    ("Office Location", Text(0x3a19)),
    ("Manager's Name", Text(0x3a4e)),
    ("Assistant's Name", Text(0x3a30)),
    ("Assistant's Phone", Text(0x3a2e)),
    ("Callback", Text(0x3a02)),
    ("Radio Phone", Text(0x3a1d)),
    ("TTY/TDD Phone", Text(0x3a4b)),
    ("Telex", Text(0x3a2c)),
    ("Spouse", Text(0x3a48)),
    ("Children", List(0x3a58)),
    ("Hobby", Text(0x3a43)),
    ("User 1", Named(0x804f)),
    ("User 2", Named(0x8050)),
    ("User 3", Named(0x8051)),
    ("User 4", Named(0x8052)),
];

pub(super) fn row(contact: &Properties, names: &Names) -> Vec<String> {
    let cell = |origin: &Origin| match origin {
        Text(tag) => contact.text(*tag),
        Named(number) => contact.text(*names.of_contacts.get(number)?),
        Date(tag) => day(contact.seconds(*tag)?),
        List(tag) => Some(contact.texts(*tag).join(", ")),
        Categories => Some(names.categories_of(contact).join(";")),
    };
    COLUMNS
        .iter()
        .map(|(_, origin)| cell(origin).unwrap_or_default())
        .collect()
}

pub(super) fn table(rows: &[Vec<String>]) -> io::Result<Vec<u8>> {
    let mut writer = csv::Writer::from_writer(Vec::new());
    writer.write_record(COLUMNS.iter().map(|(title, _)| title))?;
    for row in rows {
        writer.write_record(row)?;
    }
    writer.into_inner().map_err(csv::IntoInnerError::into_error)
}

/// Converts a stored date, such as a birthday, to a day. Outlook saves a day as its local midnight in UTC, or as 11:59 UTC. Zones from
/// -10 to +13 hours are told apart.
fn day(seconds: i64) -> Option<String> {
    let is_midnight = seconds % 900 == 0;
    let seconds = if is_midnight { seconds + 13 * HOUR } else { seconds };

    // A `Timestamp` cannot be before 1970, so format the date 400 years later, and correct the year afterwards.
    let later = Timestamp::from_secs((seconds + CYCLE).try_into().ok()?).rfc3339();
    let year: u16 = later.get(..4)?.parse().ok()?;
    Some(format!("{}{}", year - 400, later.get(4..10)?))
}
