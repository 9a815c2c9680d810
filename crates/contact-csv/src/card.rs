//! One row as the properties of a vCard.

use calendar::Property;

use crate::{
    columns::{AddressPart, Column, Field, Group, key},
    dates::{Date, Dates, Reading},
    header::Header,
    rows::Row,
    text::quoted,
};

/// Separates the values in a cell of Google's.
const GOOGLE_SEPARATOR: &str = ":::";
/// The most values in one cell. The last value gets the rest of the cell.
const MAX_VALUES: usize = 100;
/// The normalised forms (keys) of the default values that Outlook and Google write where nothing was chosen.
const DEFAULTS: &str =
    "unspecified normal false unknown other keineangabe falsch aus nonspecifie normale faux";
/// The normalised forms (keys) of honorifics that stand before a name.
const HONORIFICS: &str = "mr mrs ms miss mx dr prof profdr sir rev herr frau m mme mlle monsieur madame";
/// Google's labels in normalised form, with their types in a vCard. Other labels are kept as Apple's X-ABLabel.
const LABELS: [(&str, &str); 14] = [
    ("", ""),
    ("other", ""),
    ("smtp", ""),
    ("ex", ""),
    ("home", "HOME"),
    ("work", "WORK"),
    ("mobile", "CELL"),
    ("cell", "CELL"),
    ("main", "PREF"),
    ("pager", "PAGER"),
    ("fax", "FAX"),
    ("otherfax", "FAX"),
    ("homefax", "HOME,FAX"),
    ("workfax", "WORK,FAX"),
];

#[derive(Default)]
pub(crate) struct Contact {
    /// The contact's display name. It is empty if the row names nobody.
    pub(crate) name: String,
    pub(crate) properties: Vec<Property>,
    /// What was wrong in this row.
    pub(crate) problems: Vec<String>,
    /// The titles of the columns that went into the note because a vCard has no field for them.
    pub(crate) noted_columns: Vec<String>,
}

impl Contact {
    pub(crate) fn read(header: &Header, row: &Row, dates: &Dates) -> Self {
        let mut reader = Reader {
            cells: Vec::new(),
            dates,
            contact: Self::default(),
            note: Vec::new(),
            kept: Vec::new(),
        };
        for (index, text) in &row.cells {
            match header.column(*index) {
                Some(column) => reader.cells.push((column, text)),
                None => reader.keep_column(&format!("Column {}", index + 1), text),
            }
        }

        if row.has_stray_quote {
            reader.report("a quote does not enclose its cell; check the contact");
        }
        if row
            .cells
            .last()
            .is_some_and(|(index, _)| *index >= header.width())
        {
            reader.report("the row has more cells than the header, so its values may be in the wrong fields");
        }

        for (column, text) in reader.cells.clone() {
            reader.cell(column, text);
        }
        reader.birthday_in_three_columns();
        reader.addresses();
        reader.finish()
    }
}

struct Reader<'a> {
    cells: Vec<(&'a Column, &'a str)>,
    dates: &'a Dates,
    contact: Contact,
    /// The texts from the row's "Notes" columns, which go into the vCard's NOTE.
    note: Vec<&'a str>,
    /// Lines that are appended to the note, for values that fit no field of a vCard.
    kept: Vec<String>,
}

impl<'a> Reader<'a> {
    fn cell(&mut self, column: &'a Column, text: &'a str) {
        match column.field {
            Field::Text(name) => self.push(Property::from_text(name, text)),
            Field::Note => self.note.push(text),
            Field::Birthday | Field::Anniversary | Field::Event => {
                values(text, &[]).for_each(|value| self.date(column, value));
            }
            Field::Labels => self.categories(values(text, &[])),
            Field::Categories => self.categories(values(text, &[';', ','])),
            Field::Photo if text.starts_with("https://") => {
                self.push(Property::new("PHOTO", text).with_param("VALUE", "uri"));
            }
            Field::Email => self.emails(column, text),
            Field::Phone(types) => {
                values(text, &[';', '\n']).for_each(|value| self.phone(column, types, value));
            }
            Field::Url => {
                for url in values(text, &['\n']) {
                    self.push_labelled(Property::new("URL", url), column.group);
                }
            }
            Field::Labelled => {
                let label = self.in_group(Field::Label, column.group);
                self.kept
                    .push(format!("{}: {text}", label.unwrap_or(&column.title)));
                self.contact.noted_columns.push(column.title.clone());
            }
            Field::Setting if is_among(DEFAULTS, text) => {}
            Field::Setting | Field::Photo | Field::Name | Field::Unknown => {
                self.keep_column(&column.title, text)
            }
            // The remaining kinds of columns are read together with the other columns of their group.
            _ => {}
        }
    }

    fn emails(&mut self, column: &Column, text: &str) {
        let mut addresses = Vec::from_iter(addresses_in(text));
        let words = text
            .split(is_address_end)
            .filter(|word| !matches!(*word, "" | "mailto"));
        let has_other_words = words.count() > addresses.len();

        // Without brackets, the other words may belong to an address that was typed with a space.
        if has_other_words && !text.contains(['<', '(']) {
            addresses.clear();
        }

        // For a colleague, Outlook has Exchange's name in this column, and the address in the name that it displays.
        if addresses.is_empty() {
            let displayed = self
                .in_group(Field::EmailDisplay, column.group)
                .unwrap_or_default();
            addresses.extend(addresses_in(displayed));
        }
        if addresses.is_empty() {
            self.keep_value(column, text, "is not a mail address");
        } else if has_other_words && !text.starts_with('/') {
            self.keep_value(column, text, "has more than mail addresses");
        }

        for address in addresses {
            let property = Property::from_text("EMAIL", address).with_param("TYPE", "INTERNET");
            self.push_labelled(property, column.group);
        }
    }

    fn phone(&mut self, column: &Column, types: &str, number: &str) {
        if is_calculated(number) {
            let why = "is what a spreadsheet made of a phone number (its digits are lost)";
            self.keep_value(column, number, why);
        } else if number.contains(char::is_numeric) && !number.contains('@') {
            self.push_labelled(
                with_types(Property::from_text("TEL", number), types),
                column.group,
            );
        } else {
            self.keep_value(column, number, "is not a phone number");
        }
    }

    fn date(&mut self, column: &Column, text: &str) {
        let date = match self.dates.read(text) {
            Reading::NoDate => return,
            Reading::Invalid => return self.keep_value(column, text, "is not a date such as 1990-12-31"),
            Reading::Ambiguous { .. } => {
                let why = "can have the day or the month first (delete the contact, and import it with \
                           --dates day-first or --dates month-first)";
                return self.keep_value(column, text, why);
            }
            Reading::Clear(date) | Reading::Only(_, date) => date,
        };
        if date.lacks_century {
            self.report(&format!(
                "{} {} is read as {}",
                column.title,
                quoted(text),
                date.value()
            ));
        }

        let label = self.in_group(Field::Label, column.group).unwrap_or_default();
        match column.field {
            Field::Event if key(label) != "anniversary" => {
                self.push_labelled(Property::new("X-ABDATE", date.value()), column.group);
            }
            Field::Event | Field::Anniversary => self.push(Property::new("X-ANNIVERSARY", date.value())),
            _ => self.push(Property::new("BDAY", date.value())),
        }
    }

    fn birthday_in_three_columns(&mut self) {
        let fields = [Field::BirthYear, Field::BirthMonth, Field::BirthDay];
        let [year, month, day] = fields.map(|field| self.all(field).next());
        if let (Some(month), Some(day)) = (month, day)
            && let Some(date) = Date::new(year, month, day).filter(|date| !date.lacks_century)
        {
            return self.push(Property::new("BDAY", date.value()));
        }

        for (column, text) in self.cells.clone() {
            if column.field == Field::BirthDay && month.is_none() {
                self.date(column, text);
            } else if fields.contains(&column.field) {
                self.keep_value(column, text, "is not part of a whole date");
            }
        }
    }

    fn categories<'t>(&mut self, names: impl Iterator<Item = &'t str>) {
        // Google marks its own groups with a star, and has every contact in "myContacts", which is left out.
        let names = names.filter(|name| !matches!(*name, "* myContacts" | "* My Contacts"));
        let names = Vec::from_iter(names.map(|name| name.strip_prefix("* ").unwrap_or(name)));
        if !names.is_empty() {
            self.push(Property::from_list("CATEGORIES", &names));
        }
    }

    fn addresses(&mut self) {
        let mut groups = Vec::new();
        for (column, _) in &self.cells {
            if matches!(column.field, Field::Address(_)) && !groups.contains(&column.group) {
                groups.push(column.group);
            }
        }

        for group in groups {
            for parts in self.addresses_of(group) {
                let [post_box, extended, mut street, city, region, code, country, whole] = parts;
                let others = [&post_box, &extended, &city, &region, &code, &country];
                if street.is_empty() && others.iter().all(|part| part.is_empty()) {
                    street.clone_from(&whole);
                }
                let has_label = !whole.is_empty() && whole != street;

                let fields = [post_box, extended, street, city, region, code, country];
                self.push_labelled(Property::from_fields("ADR", &fields), group);
                if has_label {
                    self.push_labelled(Property::from_text("LABEL", whole), group);
                }
            }
        }
    }

    /// The postal addresses in a group of columns. Google puts all addresses with one label into the same cells.
    fn addresses_of(&self, group: Group) -> Vec<[String; AddressPart::Whole as usize + 1]> {
        let mut addresses: Vec<[String; 8]> = Vec::new();
        for (column, text) in self.cells.iter().filter(|(column, _)| column.group == group) {
            let Field::Address(part) = column.field else {
                continue;
            };
            for (index, line) in text
                .splitn(MAX_VALUES, GOOGLE_SEPARATOR)
                .map(str::trim)
                .enumerate()
            {
                addresses.resize_with(addresses.len().max(index + 1), Default::default);
                if let Some(lines) = addresses.get_mut(index).and_then(|it| it.get_mut(part as usize)) {
                    *lines = format!("{lines}\n{line}").trim().to_owned();
                }
            }
        }
        addresses.retain(|parts| parts.iter().any(|part| !part.is_empty()));
        addresses
    }

    /// Puts the name and the employer first, and the note last.
    fn finish(mut self) -> Contact {
        let (honorifics, jobs): (Vec<_>, Vec<_>) =
            self.all(Field::Title).partition(|it| is_among(HONORIFICS, it));
        let prefix = spaced(self.all(Field::Prefix).chain(honorifics));
        let job = spaced(self.all(Field::Job).chain(jobs));
        let fields = [Field::Given, Field::Middle, Field::Family, Field::Suffix];
        let [mut given, middle, family, suffix] = fields.map(|field| spaced(self.all(field)));
        let fields = [Field::FullName, Field::Company, Field::Department];
        let [full, company, department] = fields.map(|field| spaced(self.all(field)));

        let first = |name| {
            self.contact
                .properties
                .iter()
                .find(|it| it.name() == name)
                .map(Property::text)
        };
        let reach = first("EMAIL").or_else(|| first("TEL")).unwrap_or_default();
        let nickname = first("NICKNAME").unwrap_or_default();
        let joined = spaced([&given, &middle, &family].into_iter().map(String::as_str));
        let names = [&full, &joined, &company, &nickname, &reach];
        let Some(name) = names.into_iter().find(|name| !name.is_empty()).cloned() else {
            return self.contact;
        };

        // Clients sort and show by N, and which word of a full name is the last name cannot be known.
        if joined.is_empty() {
            given = full;
        }
        let mut properties = vec![
            Property::from_text("FN", &name),
            Property::from_fields("N", &[family, given, middle, prefix, suffix]),
        ];
        if !department.is_empty() {
            properties.push(Property::from_fields("ORG", &[&company, &department]));
        } else if !company.is_empty() {
            properties.push(Property::from_text("ORG", &company));
        }
        if !job.is_empty() {
            properties.push(Property::from_text("TITLE", job));
        }
        properties.append(&mut self.contact.properties);
        let note = Vec::from_iter(self.note.into_iter().chain(self.kept.iter().map(String::as_str)));
        if !note.is_empty() {
            properties.push(Property::from_text("NOTE", note.join("\n")));
        }

        // A row with nothing but a name is often a total, a heading or a comment.
        if properties.len() == 2 {
            self.contact
                .problems
                .push("the contact has nothing but this name".to_owned());
        }
        Contact {
            name,
            properties,
            ..self.contact
        }
    }

    fn all(&self, field: Field) -> impl Iterator<Item = &'a str> {
        self.cells
            .iter()
            .filter(move |(column, _)| column.field == field)
            .map(|(_, text)| *text)
    }

    fn in_group(&self, field: Field, group: Group) -> Option<&'a str> {
        let found = self
            .cells
            .iter()
            .find(|(column, _)| column.field == field && column.group == group);
        found.map(|(_, text)| *text)
    }

    fn push(&mut self, property: Property) {
        self.contact.properties.push(property);
    }

    /// Adds a vCard property, with the TYPE values or the custom label that its column title and the matching label column (such as
    /// "Phone 2 - Label") give it.
    fn push_labelled(&mut self, property: Property, group: Group) {
        let mut property = with_types(property, group.place);
        let mut label = self.in_group(Field::Label, group).unwrap_or_default();
        if let Some(rest) = label.strip_prefix('*') {
            label = rest.trim_start();
            property = with_types(property, "PREF");
        }

        let label = crate::text::shortened(label);
        if let Some((_, types)) = LABELS.iter().find(|(known, _)| *known == key(&label)) {
            return self.push(with_types(property, types));
        }
        let item = format!("item{}", self.contact.properties.len() + 1);
        self.push(property.with_group(&item));
        self.push(Property::from_text("X-ABLABEL", label).with_group(&item));
    }

    fn keep_column(&mut self, title: &str, text: &str) {
        self.kept.push(format!("{title}: {text}"));
        self.contact.noted_columns.push(title.to_owned());
    }

    fn keep_value(&mut self, column: &Column, text: &str, why: &str) {
        self.kept.push(format!("{}: {text}", column.title));
        self.report(&format!(
            "{} {} {why}; it is kept in the note",
            column.title,
            quoted(text)
        ));
    }

    fn report(&mut self, problem: &str) {
        self.contact.problems.push(problem.to_owned());
    }
}

/// Splits a cell into its values, at Google's separator and at `separators`.
fn values<'t>(text: &'t str, separators: &'t [char]) -> impl Iterator<Item = &'t str> {
    let values = text
        .splitn(MAX_VALUES, GOOGLE_SEPARATOR)
        .flat_map(move |it| it.splitn(MAX_VALUES, separators));
    values.map(str::trim).filter(|value| !value.is_empty())
}

fn is_address_end(character: char) -> bool {
    character.is_whitespace() || ",;:<>()\"".contains(character)
}

fn addresses_in(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(is_address_end).map(|word| word.trim_matches('\''));
    let addresses = words.filter(|word| {
        word.split_once('@')
            .is_some_and(|it| !it.0.is_empty() && !it.1.is_empty())
    });
    addresses.take(MAX_VALUES)
}

/// Whether a spreadsheet has rounded a number to 1.5E+10, or has evaluated +1-555-0100 as a formula.
fn is_calculated(number: &str) -> bool {
    let is_decimal =
        |text: &str| !text.is_empty() && text.chars().all(|it| it.is_ascii_digit() || ".,+".contains(it));
    let is_rounded = number
        .split_once(['E', 'e'])
        .is_some_and(|it| is_decimal(it.0) && is_decimal(it.1));
    is_rounded || number.strip_prefix('-').is_some_and(is_decimal) || number.starts_with("#DIV")
}

fn with_types(mut property: Property, types: &str) -> Property {
    for name in types.split(',') {
        if !name.is_empty() && !property.has_param("TYPE", name) {
            property.add_param("TYPE", name);
        }
    }
    property
}

fn is_among(keys: &str, text: &str) -> bool {
    let text = key(text);
    keys.split(' ').any(|key| key == text)
}

/// Joins the words of these texts with single spaces.
fn spaced<'t>(texts: impl Iterator<Item = &'t str>) -> String {
    Vec::from_iter(texts.flat_map(str::split_whitespace)).join(" ")
}
