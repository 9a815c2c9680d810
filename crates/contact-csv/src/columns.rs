//! What the title of a column means.
//!
//! Titles are compared by their [`key`], without digits. A word for a place, such as "Business" or "privat", may stand
//! before or after the title of an address, a phone number or a web page.

use crate::text::shortened;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Field {
    FullName,
    /// A column titled just "Name". Whether it has the full, first or last name depends on which other name columns the file has.
    Name,
    Given,
    Middle,
    Family,
    Prefix,
    Suffix,
    /// An ambiguous "Title" column: an honorific such as "Dr.", or a job title such as "Director".
    Title,
    Job,
    Company,
    Department,
    /// A column whose cells become the value of this vCard property.
    Text(&'static str),
    Note,
    Birthday,
    Anniversary,
    /// The year of a birthday. Thunderbird has three columns for a birthday.
    BirthYear,
    BirthMonth,
    BirthDay,
    /// Google's labels (groups) of a contact, separated by ` ::: `.
    Labels,
    /// Categories, separated by semicolons or commas.
    Categories,
    Photo,
    Email,
    /// Outlook's display form of an email address: "Jo Doe (jo@example.org)".
    EmailDisplay,
    /// A phone number, with its TYPE values in a vCard.
    Phone(&'static str),
    Url,
    Address(AddressPart),
    /// One of Google's dates, relations and custom fields. A label column gives its name.
    Event,
    Labelled,
    /// A label such as "Work", which says what the other columns of its group are for.
    Label,
    /// A setting that Outlook fills in every row, mostly with a default.
    Setting,
    /// A value that is derived from the contact's name.
    Derived,
    Unknown,
}

/// The parts of a postal address, in the order of a vCard's ADR.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AddressPart {
    PostBox,
    Extended,
    Street,
    City,
    Region,
    PostalCode,
    Country,
    Whole,
}

/// Columns that belong together, such as "Phone 2 - Label" and "Phone 2 - Value".
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Group {
    family: &'static str,
    number: u32,
    /// The vCard TYPE of the group: `HOME`, `WORK` or empty.
    pub(crate) place: &'static str,
}

pub(crate) struct Column {
    pub(crate) title: String,
    pub(crate) field: Field,
    pub(crate) group: Group,
}

/// Each field with its column titles in normalised form: English, German and French, then Spanish, Italian, Dutch and Japanese.
const TITLES: &[(Field, &str)] = &[
    (
        Field::FullName,
        "fullname displayname contactname contact anzeigename vollstandigername nomcomplet nomaafficher",
    ),
    (Field::Name, "name nom"),
    (Field::Given, "firstname first givenname forename vorname prenom"),
    (
        Field::Middle,
        "middlename additionalname weiterevornamen deuxiemeprenom",
    ),
    (
        Field::Family,
        "lastname last familyname surname nachname familienname nomdefamille",
    ),
    (Field::Prefix, "nameprefix prefix salutation anrede civilite"),
    (Field::Suffix, "namesuffix suffix suffixe"),
    (Field::Title, "title titel titre"),
    (Field::Job, "jobtitle organizationtitle position fonction"),
    (
        Field::Company,
        "company companyname organization organisation organizationname firma societe entreprise",
    ),
    (
        Field::Department,
        "department organizationdepartment abteilung service",
    ),
    (Field::Text("NICKNAME"), "nickname spitzname surnom"),
    (Field::Text("ROLE"), "profession occupation role beruf"),
    (Field::Text("SORT-STRING"), "fileas"),
    (
        Field::Text("X-PHONETIC-FIRST-NAME"),
        "phoneticfirstname givennameyomi givenyomi",
    ),
    (
        Field::Text("X-PHONETIC-MIDDLE-NAME"),
        "phoneticmiddlename additionalnameyomi",
    ),
    (
        Field::Text("X-PHONETIC-LAST-NAME"),
        "phoneticlastname familynameyomi surnameyomi",
    ),
    (
        Field::Note,
        "notes note comment comments remark remarks notizen notiz bemerkung bemerkungen remarques",
    ),
    (
        Field::Birthday,
        "birthday birthdate dateofbirth dob geburtstag geburtsdatum anniversaire datedenaissance",
    ),
    (
        Field::Anniversary,
        "anniversary jahrestag anniversairedemariageoufete",
    ),
    (Field::BirthYear, "birthyear geburtsjahr anneedenaissance"),
    (Field::BirthMonth, "birthmonth geburtsmonat moisdenaissance"),
    (Field::BirthDay, "jourdenaissance"),
    (Field::Labels, "labels groupmembership"),
    (
        Field::Categories,
        "categories category groups group tags kategorien kategorie",
    ),
    (Field::Photo, "photo"),
    (
        Field::Email,
        "email emails mail emailaddress mailaddress emailvalue primaryemail secondaryemail emailid",
    ),
    (
        Field::Email,
        "emailadresse mailadresse primareemailadresse sekundareemailadresse",
    ),
    (
        Field::Email,
        "courriel adressedemessagerie adresseemail adressemail adresseelectronique",
    ),
    (
        Field::EmailDisplay,
        "emaildisplayname emailangezeigtername nomcompletdeladressedemessagerie",
    ),
    (
        Field::Phone(""),
        "phone phones phonenumber phoneno phonevalue telephone telephonenumber tel contactnumber",
    ),
    (
        Field::Phone(""),
        "telefon telefonnummer festnetz numerodetelephone",
    ),
    (
        Field::Phone("PREF"),
        "primaryphone haupttelefon telephoneprincipal",
    ),
    (
        Field::Phone("WORK"),
        "companymainphone companyphone telefonfirma telephonesociete",
    ),
    (
        Field::Phone("CELL"),
        "mobile mobilephone mobilenumber mobileno mobilephonenumber cell cellphone cellular",
    ),
    (
        Field::Phone("CELL"),
        "mobil mobiltelefon mobilnummer handy handynummer telmobile telephonemobile portable",
    ),
    (Field::Phone("FAX"), "fax faxnumber faxnummer telefax telecopie"),
    (
        Field::Phone("PAGER"),
        "pager pagernumber recepteurderadiomessagerie",
    ),
    (Field::Phone("CAR"), "carphone autotelefon telephonevoiture"),
    (Field::Phone("ISDN"), "isdn rnis"),
    (
        Field::Url,
        "webpage website websitevalue url homepage web webseite pageweb siteweb",
    ),
    (
        Field::Address(AddressPart::Whole),
        "address addressformatted postaladdress mailingaddress adresse anschrift",
    ),
    (
        Field::Address(AddressPart::Street),
        "street addressstreet streetaddress addressline strasse rue",
    ),
    (Field::Address(AddressPart::Extended), "addressextendedaddress"),
    (
        Field::Address(AddressPart::PostBox),
        "pobox addresspobox postfach boitepostale",
    ),
    (
        Field::Address(AddressPart::City),
        "city town addresscity ort stadt wohnort ville",
    ),
    (
        Field::Address(AddressPart::Region),
        "state region province county addressregion stateprovince",
    ),
    (
        Field::Address(AddressPart::Region),
        "bundesland bundeslandkanton depregion",
    ),
    (
        Field::Address(AddressPart::PostalCode),
        "postalcode postcode zip zipcode addresspostalcode",
    ),
    (
        Field::Address(AddressPart::PostalCode),
        "postleitzahl plz codepostal",
    ),
    (
        Field::Address(AddressPart::Country),
        "country countryregion addresscountry land landregion pays paysregion",
    ),
    (Field::Event, "eventvalue"),
    (Field::Labelled, "relationvalue customfieldvalue imvalue"),
    (
        Field::Label,
        "emaillabel emailtype emailtyp typedemessagerie phonelabel phonetype addresslabel addresstype",
    ),
    (
        Field::Label,
        "websitelabel websitetype eventlabel eventtype relationlabel relationtype",
    ),
    (Field::Label, "customfieldlabel customfieldtype imservice"),
    (
        Field::Setting,
        "gender priority private sensitivity organizationtype imtype imlabel",
    ),
    (
        Field::Setting,
        "geschlecht prioritat privat vertraulichkeit sexe priorite prive criterediffusion criteredediffusion",
    ),
    (Field::Derived, "initials initialen initiales"),
    (Field::Name, "nombre nome naam"),
    (
        Field::FullName,
        "nombrecompleto nombreparamostrar nomecompleto nomevisualizzato weergavenaam 氏名 名前 表示名",
    ),
    (Field::Given, "voornaam 名"),
    (
        Field::Middle,
        "segundonombre secondonome middelstenaam ミドルネーム",
    ),
    (Field::Family, "apellidos apellido cognome achternaam 姓"),
    (
        Field::Company,
        "organizacion empresa compania societa azienda bedrijf 会社名",
    ),
    (Field::Department, "departamento reparto afdeling 部署"),
    (Field::Job, "puesto cargo posizione functie 役職"),
    (Field::Note, "notas notities メモ"),
    (
        Field::Birthday,
        "cumpleanos fechadenacimiento compleanno datadinascita verjaardag geboortedatum 誕生日",
    ),
    (
        Field::Email,
        "correo correoelectronico direcciondecorreoelectronico direcciondelcorreoelectronico",
    ),
    (
        Field::Email,
        "indirizzopostaelettronica indirizzoemail emailadres 電子メールアドレス メールアドレス",
    ),
    (Field::Phone(""), "telefono telefoon telefoonnummer 電話 電話番号"),
    (
        Field::Phone("CELL"),
        "movil telefonomovil celular cellulare mobiel mobieletelefoon 携帯電話",
    ),
    (Field::Url, "paginaweb webpagina webページ"),
    (
        Field::Address(AddressPart::Whole),
        "direccion indirizzo adres 住所",
    ),
    (Field::Address(AddressPart::Street), "calle via straat 番地"),
    (
        Field::Address(AddressPart::City),
        "ciudad citta plaats woonplaats 市町村 市区町村",
    ),
    (
        Field::Address(AddressPart::Region),
        "provincia provinciaoestado provincie 都道府県",
    ),
    (
        Field::Address(AddressPart::PostalCode),
        "codigopostal cap 郵便番号",
    ),
    (
        Field::Address(AddressPart::Country),
        "pais paisoregion paese landregio 国 国地域",
    ),
];

/// vCard TYPE values, each with the normalised words that mean it in a column title. Of two words that begin alike, the longer comes
/// first.
const PLACES: [(&str, &str); 3] = [
    (
        "HOME",
        "home personal private privat domicile particular decasa ab thuis huisadres 自宅",
    ),
    (
        "WORK",
        "business work office geschaftlich dienstlich bureau deltrabajo detrabajo ufficio uff opwerk werkadres 会社",
    ),
    ("", "other weiteresr weiterese weiteres weiterer weitere autre"),
];

/// How the titles of Google's numbered columns begin.
const FAMILIES: [&str; 8] = [
    "email",
    "phone",
    "address",
    "website",
    "event",
    "relation",
    "customfield",
    "im",
];

impl Column {
    pub(crate) fn titled(title: &str) -> Self {
        let key = key(&shortened(title));
        let words = key.replace(|it: char| it.is_ascii_digit(), "");
        let number = key
            .replace(|it: char| !it.is_ascii_digit(), "")
            .parse()
            .unwrap_or(1);

        let (mut field, place) = match field_of(&words) {
            // Thunderbird's "Birth Day" is only the day of the month, but normalises to the same key as "Birthday".
            Some(Field::Birthday) if title.eq_ignore_ascii_case("birth day") => (Field::BirthDay, ""),
            Some(field) => (field, ""),
            None => field_with_place(&words).unwrap_or((Field::Unknown, "")),
        };
        if number > 1
            && matches!(
                field,
                Field::Company | Field::Job | Field::Department | Field::Name
            )
        {
            field = Field::Unknown;
        }

        let family = FAMILIES.into_iter().find(|family| words.starts_with(family));
        let is_line = !words.starts_with("address") || matches!(words.as_str(), "address" | "addressline");
        let (family, number) = match field {
            // In "Home Street 2" the number is that of a line, and in "Address 2 - Street" that of an address.
            Field::Address(_) if is_line => ("address", 0),
            Field::Email | Field::EmailDisplay => ("email", number),
            _ => (family.unwrap_or_default(), number),
        };
        Self {
            title: shortened(title),
            field,
            group: Group {
                family,
                number,
                place,
            },
        }
    }
}

fn field_of(words: &str) -> Option<Field> {
    let found = TITLES
        .iter()
        .find(|(_, keys)| keys.split(' ').any(|key| key == words));
    found.map(|(field, _)| *field)
}

fn field_with_place(words: &str) -> Option<(Field, &'static str)> {
    for (place, keys) in PLACES {
        for key in keys.split(' ') {
            let rest = words.strip_prefix(key).or_else(|| words.strip_suffix(key));
            if let Some(field @ (Field::Email | Field::Phone(_) | Field::Url | Field::Address(_))) =
                rest.and_then(field_of)
            {
                return Some((field, place));
            }
        }
    }
    None
}

/// The letters and digits of a text, in lower case and without accents.
pub(crate) fn key(text: &str) -> String {
    let mut key = String::new();
    for character in text.chars().flat_map(char::to_lowercase) {
        match character {
            'ä' | 'à' | 'â' | 'á' => key.push('a'),
            'é' | 'è' | 'ê' => key.push('e'),
            'î' | 'í' => key.push('i'),
            'ñ' => key.push('n'),
            'ö' | 'ô' | 'ó' => key.push('o'),
            'ü' | 'û' | 'ú' => key.push('u'),
            'ß' => key.push_str("ss"),
            _ if character.is_alphanumeric() => key.push(character),
            _ => {}
        }
    }
    key
}
