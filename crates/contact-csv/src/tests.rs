use calendar::{Component, Property, check_card};
use proptest::{prelude::*, test_runner::RngSeed};

use super::*;

const SHEET: &str =
    "First Name,Last Name,Email,Phone\nJürgen,Müller,j@example.org,+49 30 1234\nRenée,Roe,r@example.org,\n";

fn converted(file: impl AsRef<[u8]>) -> Converted {
    assert!(is_contacts(file.as_ref()));
    convert(file.as_ref(), None).unwrap()
}

/// The unfolded lines of the cards, without those that every card has.
fn lines(converted: &Converted) -> Vec<String> {
    let text = str::from_utf8(&converted.cards).unwrap().replace("\r\n ", "");
    let common = ["BEGIN:", "END:", "VERSION:", "PRODID:", "UID:"];
    let lines = text
        .lines()
        .filter(|line| !common.iter().any(|it| line.starts_with(it)));
    lines.map(str::to_owned).collect()
}

fn values(converted: &Converted, name: &str) -> Vec<String> {
    let cards = Component::parse_all(&converted.cards).unwrap();
    cards
        .iter()
        .flat_map(|card| card.all(name))
        .map(Property::text)
        .collect()
}

#[track_caller]
fn assert_noted(converted: &Converted, words: &[&str]) {
    let has_words = |note: &String| words.iter().all(|word| note.contains(word));
    assert!(converted.notes.iter().any(has_words), "{:?}", converted.notes);
}

#[test]
fn googles_export_is_read() {
    let found = converted(
        "First Name,Middle Name,Last Name,Organization Name,Organization Title,Birthday,Notes,Labels,\
         E-mail 1 - Label,E-mail 1 - Value,Phone 1 - Label,Phone 1 - Value,Phone 2 - Label,Phone 2 - Value,\
         Address 1 - Label,Address 1 - Street,Address 1 - City,Event 1 - Label,Event 1 - Value\r\n\
         Jo,,Doe,Acme,Chef,--11-02,\"a\r\nb\",* myContacts ::: * starred ::: Club,\
         * Home,jo@example.org ::: jd@example.org,Mobile,+15550100,Boat,5550101,\
         Work,1 High St ::: 2 Low St,Ely ::: Rye,Anniversary,2010-06-05\r\n",
    );
    let expected = [
        "FN:Jo Doe",
        "N:Doe;Jo;;;",
        "ORG:Acme",
        "TITLE:Chef",
        "BDAY:--11-02",
        "CATEGORIES:starred,Club",
        "EMAIL;TYPE=INTERNET,PREF,HOME:jo@example.org",
        "EMAIL;TYPE=INTERNET,PREF,HOME:jd@example.org",
        "TEL;TYPE=CELL:+15550100",
        "item6.TEL:5550101",
        "item6.X-ABLABEL:Boat",
        "X-ANNIVERSARY:2010-06-05",
        "ADR;TYPE=WORK:;;1 High St;Ely;;;",
        "ADR;TYPE=WORK:;;2 Low St;Rye;;;",
        "NOTE:a\\nb",
    ];
    assert_eq!(lines(&found), expected);
    assert!(found.notes.is_empty(), "{:?}", found.notes);
}

#[test]
fn googles_older_columns_are_read() {
    let found = converted(
        "Name,Given Name,Family Name,Group Membership,Phone 1 - Type,Phone 1 - Value,Organization 1 - Name\n\
         Dr Jo Doe,Jo,Doe,* My Contacts,Work Fax,5550100,Acme\n",
    );
    assert_eq!(
        lines(&found),
        [
            "FN:Dr Jo Doe",
            "N:Doe;Jo;;;",
            "ORG:Acme",
            "TEL;TYPE=WORK,FAX:5550100"
        ]
    );
}

#[test]
fn outlooks_export_is_read_in_three_languages() {
    let headers = [
        "Title,First Name,Last Name,Job Title,Business Street,Business Street 2,Business City,Home Fax,Mobile Phone,\
         Anniversary,Birthday,E-mail Address,E-mail Type,E-mail Display Name,Priority",
        "Anrede,Vorname,Nachname,Position,Straße geschäftlich,Straße geschäftlich 2,Ort geschäftlich,Fax privat,\
         Mobiltelefon,Jahrestag,Geburtstag,E-Mail-Adresse,E-Mail-Typ,E-Mail: Angezeigter Name,Priorität",
        "Titre,Prénom,Nom,Titre,Rue (bureau),Rue (bureau) 2,Ville (bureau),Télécopie (domicile),Tél. mobile,\
         Anniversaire de mariage ou fête,Anniversaire,Adresse de messagerie,Type de messagerie,\
         Nom complet de l'adresse de messagerie,Priorité",
    ];
    let row = "Dr.,Kim,Roe,Chef,1 High St,Rear,Ely,5550100,+15550101,0/0/00,12/24/1985,\
               /o=Acme/cn=kim,EX,Kim Roe (kim@example.org),Normal";
    let expected = [
        "FN:Kim Roe",
        "N:Roe;Kim;;Dr.;",
        "TITLE:Chef",
        "TEL;TYPE=FAX,HOME:5550100",
        "TEL;TYPE=CELL:+15550101",
        "BDAY:1985-12-24",
        "EMAIL;TYPE=INTERNET:kim@example.org",
        "ADR;TYPE=WORK:;;1 High St\\nRear;Ely;;;",
    ];
    for header in headers {
        let found = converted(format!("{header}\r\n{row}\r\n"));
        assert_eq!(lines(&found), expected, "{header}");
        assert!(found.notes.is_empty(), "{:?}", found.notes);
    }
}

#[test]
fn thunderbirds_export_is_read() {
    let found = converted(
        "First Name,Last Name,Display Name,Primary Email,Home Address,Home Address 2,Home ZipCode,\
         Birth Year,Birth Month,Birth Day\nJo,Doe,JD,jo@example.org,1 High St,Rear,01234,1990,02,01\n",
    );
    assert_eq!(values(&found, "FN"), ["JD"]);
    assert_eq!(values(&found, "BDAY"), ["1990-02-01"]);
    assert!(lines(&found).contains(&"ADR;TYPE=HOME:;;1 High St\\nRear;;;01234;".to_owned()));
}

#[test]
fn the_way_a_sheet_is_saved_changes_no_card() {
    let utf16 = |text: &str, bytes: fn(u16) -> [u8; 2]| Vec::from_iter(text.encode_utf16().flat_map(bytes));
    let each_line = |change: fn(&str) -> String| SHEET.lines().map(change).collect::<String>().into_bytes();
    let macintosh = SHEET.chars().map(|it| match it {
        'ü' => 0x9f,
        'é' => 0x8e,
        '\n' => b'\r',
        _ => it as u8,
    });
    let files = [
        SHEET.replace(',', ";").into_bytes(),
        SHEET.replace(',', "\t").into_bytes(),
        SHEET.replace(',', " | ").into_bytes(),
        format!("sep=!\r\n{}", SHEET.replace(',', "!")).into_bytes(),
        format!("\u{feff}{SHEET}\u{1a}").into_bytes(),
        utf16(&format!("\u{feff}{SHEET}"), u16::to_le_bytes),
        utf16(&format!("\u{feff}{SHEET}"), u16::to_be_bytes),
        utf16(SHEET, u16::to_le_bytes),
        SHEET.chars().map(|it| it as u8).collect(),
        macintosh.collect(),
        SHEET.replace('\n', "\r\r\n").into_bytes(),
        SHEET.trim_end_matches([',', '\n']).into(),
        format!("Table 1\nPhone,,\n\n{}", SHEET.replace('\n', "\n,,,\n\n")).into_bytes(),
        SHEET
            .replace("First Name,Last Name,Email", " FIRST_NAME ,lastName,E-Mail:")
            .into_bytes(),
        each_line(|line| format!(",{line},,\n")),
        each_line(|line| format!("\"{}\"\n", line.replace(',', "\", \""))),
        SHEET.replace("+49 30 1234", "=\"+49 30 1234\"").into_bytes(),
        SHEET
            .replace("+49 30 1234", "\"=\"\"+49 30 1234\"\"\"")
            .into_bytes(),
        SHEET.replace("+49", "'+49").into_bytes(),
        SHEET.repeat(2).into_bytes(),
    ];

    let clean = converted(SHEET);
    assert_eq!(values(&clean, "FN"), ["Jürgen Müller", "Renée Roe"]);
    for file in files {
        let found = converted(&file);
        assert!(
            found.cards == clean.cards,
            "{}: {:?}",
            file.escape_ascii(),
            lines(&found)
        );
        assert!(found.refused.is_empty());
    }
}

#[test]
fn a_guessed_character_set_is_reported() {
    let found = converted(b"Name;Email\r\n\xc8\xe2\xe0\xed \xcf\xe5\xf2\xf0\xee\xe2;i@example.org\r\n");
    assert_eq!(values(&found, "FN"), ["Иван Петров"]);
    assert_noted(&found, &["guessed", "Иван"]);
}

#[test]
fn day_and_month_are_never_guessed() {
    let file = "Name,Email,Birthday\n\nJo,jo@example.org,01/02/1990\n";
    let open = converted(file);
    assert!(values(&open, "BDAY").is_empty());
    assert_eq!(values(&open, "NOTE"), ["Birthday: 01/02/1990"]);
    assert_noted(
        &open,
        &[
            "row 3 (Jo)",
            "01/02/1990",
            "--dates day-first",
            "--dates month-first",
        ],
    );

    for (order, date) in [
        (DateOrder::DayFirst, "1990-02-01"),
        (DateOrder::MonthFirst, "1990-01-02"),
    ] {
        let chosen = convert(file.as_bytes(), Some(order)).unwrap();
        assert_eq!(values(&chosen, "BDAY"), [date]);
        assert_eq!(values(&chosen, "UID"), values(&open, "UID"));
    }

    let settled = converted(format!("{file}Kim,,25/12/1980\n"));
    assert_eq!(values(&settled, "BDAY"), ["1990-02-01", "1980-12-25"]);
    let mixed = converted(format!("{file}Kim,,25/12/1980\nLee,,12/25/1980\n"));
    assert_eq!(values(&mixed, "BDAY"), ["1980-12-25", "1980-12-25"]);
}

#[test]
fn dates_are_read_in_many_forms() {
    let read = |date: &str| converted(format!("Name;Birthday\nJo;{date}\n"));
    let dates = "1985-06-24|1985/6/24|19850624|24.06.1985|6/24/1985 12:00:00 AM|1985-06-24T00:00:00Z|June 24th, 1985|\
                 24-Jun-85|24. Juni 1985|24 juin 1985";
    for date in dates.split('|') {
        assert_eq!(values(&read(date), "BDAY"), ["1985-06-24"], "{date}");
    }
    assert_noted(&read("24-Jun-85"), &["is read as 1985-06-24"]);

    for date in ["31222", "1985", "30/02/1985", "spring", "06/1985"] {
        assert_eq!(values(&read(date), "NOTE"), [format!("Birthday: {date}")]);
        assert_noted(&read(date), &[date, "not a date"]);
    }
}

#[test]
fn a_number_that_a_spreadsheet_has_spoilt_is_not_guessed() {
    for number in ["1.5E+10", "4,91701E+11", "-654"] {
        let found = converted(format!("Name;Phone\nJo;{number}\n"));
        assert!(values(&found, "TEL").is_empty());
        assert_eq!(values(&found, "NOTE"), [format!("Phone: {number}")]);
        assert_noted(&found, &["row 2 (Jo)", number, "spreadsheet"]);
    }
}

#[test]
fn what_has_no_field_is_kept_and_reported() {
    let found = converted("Name,Email,Shoe size,Unused\n't Hart,none,44,,extra\n,,45\n");
    assert_eq!(values(&found, "FN"), ["'t Hart"]);
    assert_eq!(
        values(&found, "NOTE"),
        ["Column 5: extra\nEmail: none\nShoe size: 44"]
    );
    assert_noted(&found, &["Shoe size", "1 contact"]);
    assert_noted(&found, &["row 2", "more cells"]);
    assert_noted(&found, &["none", "not a mail address"]);
    assert_eq!(found.refused[0].0, "row 3 (45)");
}

#[test]
fn doubtful_addresses_and_footers_are_reported() {
    let found = converted(
        "Name,Email\nJo,jo doe@example.org\nKim,Kim <kim@example.org>\nLee,mailto:l@example.org\nTotal: 3,\n",
    );
    assert_eq!(values(&found, "EMAIL"), ["kim@example.org", "l@example.org"]);
    assert_noted(&found, &["jo doe@example.org", "not a mail address"]);
    assert_noted(&found, &["row 5 (Total: 3)", "nothing but this name"]);
}

#[test]
fn an_open_quote_costs_no_other_row() {
    let found =
        converted("Name,Email\n\"Jo,jo@example.org\nKim,kim@example.org\n\"Roe, Lee\",lee@example.org\n");
    assert_eq!(values(&found, "FN"), ["\"Jo", "Kim", "Roe, Lee"]);
    assert_noted(&found, &["row 2", "quote"]);
}

#[test]
fn a_uid_stays_when_rows_and_columns_move() {
    let uids = |file| values(&converted(file), "UID");
    let first = uids("Name,Email,City\nJo,jo@example.org,Ely\nKim,,Ely\n");
    let later = uids("City;E-mail;Name\nEly;;Kim\nEly;jo@example.org;Jo\nRye;jo@example.org;Jo\n");
    assert_eq!([&first[0], &first[1]], [&later[1], &later[0]]);
    assert_ne!(later[1], later[2]);
    assert_eq!(first[1], blake3::hash(b"1 Ely\0Kim").to_hex()[..32]);

    let swapped = uids("First Name,Last Name\nKim,Lee\nLee,Kim\n");
    assert_ne!(swapped[0], swapped[1]);
}

#[test]
fn other_files_are_not_contacts() {
    let files = [
        "Subject,Start Date,Start Time,End Date,Meeting Organizer,Categories,Description,Location,Private\nA,1/2/2020\n",
        "Betreff,Beginnt am,Beginnt um,Endet am,Kategorien,Ort,Privat\n",
        "Subject,Body,From: (Name),From: (Address),To: (Name)\n",
        "name,url,username,password,note\n",
        "name,email,password\n",
        "Subject: hello\n\nName: Jo\nEmail: jo@example.org\nPhone: 5550100\n",
        "BEGIN:VCARD\nFN:Jo\nTEL:5550100\nEMAIL:jo@example.org\nEND:VCARD\n",
        "Send your name and phone by mail\n",
        "",
    ];
    for file in files {
        assert!(!is_contacts(file.as_bytes()), "{file}");
    }
    let error = convert(b"Jo,jo@example.org\n", None).unwrap_err();
    assert!(error.to_string().contains("add a first row"));
}

#[test]
fn limits_are_named() {
    let error = |file: &[u8]| convert(file, None).unwrap_err().to_string();
    assert!(error(&vec![0; MAX_FILE + 1]).contains("64 MiB"));
    assert!(error(format!("Email\n{}", "a\n".repeat(MAX_ROWS + 1)).as_bytes()).contains("200000 rows"));

    let wide = converted(format!("Name,Email\n{}\nJo\n", "a,".repeat(MAX_COLUMNS + 1)));
    assert!(wide.refused[0].1.contains("1000 columns"));
    assert_eq!(values(&wide, "FN"), ["Jo"]);
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 64,
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    /// Whatever another writer of CSV is given comes out as the text of one card.
    #[test]
    fn text_stays_text(
        notes in prop::collection::vec("x([,;:\t|\"'=\\\\ é\n]|\nEND:VCARD\n|\nTEL:1){0,12}x", 1..5),
        separator in prop::sample::select(&b",;\t|"[..]),
    ) {
        let mut writer = csv::WriterBuilder::new().delimiter(separator).from_writer(Vec::new());
        writer.write_record(["Name", "Notes", "Email"]).unwrap();
        for (index, note) in notes.iter().enumerate() {
            writer.write_record([note, note, &format!("{index}@example.org")]).unwrap();
        }

        let found = converted(writer.into_inner().unwrap());
        prop_assert_eq!(values(&found, "NOTE"), notes);
        prop_assert!(values(&found, "TEL").is_empty());
    }

    #[test]
    fn any_rows_give_valid_cards(rows in "([,\n\"/@ -]|[0-9]{1,4}|:::|[a-zé]{1,3}){0,80}") {
        let file = format!("Name,Birthday,Phone 1 - Label,Phone 1 - Value,Email,City\nJo\n{rows}");
        for card in Component::parse_all(&converted(file).cards).unwrap() {
            prop_assert!(check_card(&card).unwrap().is_some());
            prop_assert!(card.get("FN").is_some());
        }
    }
}

#[test]
fn thunderbirds_columns_are_known_by_their_order() {
    let titles = Vec::from_iter(('ぁ'..).take(32).map(String::from)).join(",");
    let row = "Jo,Doe,,,jo@example.org,,,,,,,+15550101,1 A St,,Hometown,,,,,,Worktown,,,,,,,,,1980,3,24,,,,,";
    let found = converted(format!("{titles},追加1,追加2,追加3,追加4,メモ,\r\n{row},\r\n"));
    assert_eq!(
        [values(&found, "EMAIL"), values(&found, "BDAY")],
        [["jo@example.org"], ["1980-03-24"]]
    );
    assert_eq!(values(&found, "ADR").len(), 2);
}

#[test]
fn titles_in_other_languages_give_the_same_card() {
    let row = "Jo,Doe,jo@example.org,+15550101,+15550102";
    let expected = lines(&converted(format!(
        "First Name,Last Name,Email,Mobile Phone,Business Phone\n{row}"
    )));
    for titles in [
        "Nombre,Apellidos,Dirección de correo electrónico,Teléfono móvil,Teléfono del trabajo",
        "Nome,Cognome,Indirizzo posta elettronica,Cellulare,Telefono (uff.)",
        "Voornaam,Achternaam,E-mailadres,Mobiele telefoon,Telefoon op werk",
        "名,姓,電子メール アドレス,携帯電話,会社電話",
    ] {
        assert_eq!(lines(&converted(format!("{titles}\n{row}"))), expected);
    }
}
