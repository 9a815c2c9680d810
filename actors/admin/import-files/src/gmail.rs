//! The labels of a Google Takeout, with the meaning that they have over IMAP: a label is a folder, spam and trash are in no other
//! folder, and mail without a folder is in the archive.

use std::collections::HashSet;

use message::mailbox::SystemFlags;

use crate::{Folder, GmailLabels, fields, folder};

/// The fields that Takeout adds.
pub(crate) const FIELDS: [&str; 2] = ["x-gm-thrid", "x-gmail-labels"];

#[derive(Clone, Copy, PartialEq, Eq)]
enum SystemLabel {
    Inbox,
    Sent,
    Drafts,
    Spam,
    Trash,
    Archived,
    Starred,
    Important,
    Opened,
    Unread,
    Category,
}

use SystemLabel::{Archived, Category, Drafts, Important, Inbox, Opened, Sent, Spam, Starred, Trash, Unread};

/// Gmail's system labels, in the order in which each entry of [`LANGUAGES`] names them.
const NAMED: [SystemLabel; 10] = [
    Inbox, Sent, Drafts, Spam, Trash, Archived, Starred, Important, Opened, Unread,
];

/// The names of Gmail's system labels in one language. Takeout names the system labels in the language of the account. `|` divides
/// spellings.
struct Language {
    names: [&'static str; 10],
    /// The prefixes of the labels for Gmail's inbox categories.
    categories: &'static str,
}

#[rustfmt::skip]
const LANGUAGES: [Language; 5] = [
    Language {
        names: ["Inbox", "Sent", "Drafts|Draft", "Spam", "Trash|Bin", "Archived", "Starred", "Important", "Opened", "Unread"],
        categories: "Category |Category_",
    },
    Language {
        names: ["Posteingang", "Gesendet", "Entwürfe|Entwurf", "Spam", "Papierkorb", "Archiviert", "Markiert", "Wichtig",
            "Geöffnet", "Ungelesen"],
        categories: "Kategorie |Kategorie_|Kategorie:",
    },
    Language {
        names: ["Boîte de réception", "Envoyé|Envoyés|Messages envoyés", "Brouillons|Brouillon", "Spam", "Corbeille",
            "Archivés|Messages archivés", "Favoris|Messages suivis", "Important", "Ouvert|Ouverts", "Non lus|Non lu"],
        categories: "Catégorie |Catégorie:|Catégorie\u{a0}",
    },
    Language {
        names: ["Recibidos", "Enviados|Enviado", "Borradores", "Spam", "Papelera", "Archivados|Archivado",
            "Destacados|Destacado", "Importante", "Abierto|Abiertos", "No leídos|No leído"],
        categories: "Categoría:|Categoría ",
    },
    Language {
        names: ["Safata d'entrada", "Enviats", "Esborranys", "Correu brossa", "Paperera", "Arxivats", "Destacats", "Importants",
            "Oberts", "No llegits"],
        categories: "Categoria:|Categoria ",
    },
];

impl Language {
    fn system_label(&self, label: &str) -> Option<SystemLabel> {
        let mut named = NAMED.into_iter().zip(self.names);
        let found = named.find(|(_, names)| names.split('|').any(|name| name.eq_ignore_ascii_case(label)));
        if let Some((system, _)) = found {
            return Some(system);
        }

        // "Category Theory/Papers" and "Category A and B" are labels of the user.
        let rest = self
            .categories
            .split('|')
            .find_map(|start| label.strip_prefix(start))?;
        let is_english = self.categories.starts_with("Category");
        let english = [
            "Personal",
            "Social",
            "Promotions",
            "Updates",
            "Forums",
            "Purchases",
            "Travel",
            "Bills",
            "Finance",
        ];
        let is_category = !is_english || english.iter().any(|name| name.eq_ignore_ascii_case(rest));
        (is_category && !rest.contains('/')).then_some(Category)
    }
}

/// The folders, flags and keywords that a message's Gmail labels stand for.
pub(crate) struct Labelled {
    pub(crate) folders: Vec<Folder>,
    pub(crate) flags: SystemFlags,
    pub(crate) keywords: Vec<String>,
    pub(crate) of_user: GmailLabels,
}

/// Reads the labels of one file.
#[derive(Default)]
pub(crate) struct Labels {
    /// For each language, how many of its system labels were seen.
    matches: [usize; LANGUAGES.len()],
    has_labels: bool,
    has_known_language: bool,
    has_categories: bool,
}

impl Labels {
    /// The meaning of the labels in a header, with folders below `parent`. `None` if Takeout has not labelled the message.
    pub(crate) fn read(&mut self, text: &[u8], parent: &[String]) -> Option<Labelled> {
        let value = fields::leading_value(text, "x-gmail-labels")?;
        let unfolded = Vec::from_iter(
            value
                .iter()
                .copied()
                .filter(|byte| !matches!(byte, b'\r' | b'\n')),
        );
        let labels = split(&search::decode::header_value(&unfolded));
        let language = self.language(&labels)?;

        let mut system = Vec::new();
        let mut names = Vec::new();
        let mut keywords = Vec::new();
        for label in &labels {
            match (language.system_label(label), label.strip_prefix("IMAP_")) {
                (Some(found), _) => system.push(found),
                (None, Some(keyword)) => keywords.push(keyword.to_owned()),
                (None, None) => names.push(label.as_str()),
            }
        }
        let has = |label| system.contains(&label);

        self.has_labels = true;
        self.has_known_language |= [Inbox, Sent, Archived, Opened, Unread].into_iter().any(has);
        self.has_categories |= has(Category);

        // Older exports have no label for mail that was read.
        let states = [
            (!has(Unread), SystemFlags::SEEN),
            (has(Starred), SystemFlags::FLAGGED),
            (has(Drafts), SystemFlags::DRAFT),
        ];
        let set = states.into_iter().filter(|(is_set, _)| *is_set);
        keywords.extend(has(Important).then(|| "$Important".to_owned()));
        Some(Labelled {
            of_user: GmailLabels {
                names: names.iter().map(|name| (*name).to_owned()).collect(),
                folders: folders(&system, Vec::new(), parent),
            },
            folders: folders(&system, names, parent),
            flags: set.fold(SystemFlags::NONE, |flags, (_, flag)| flags.with(flag)),
            keywords,
        })
    }

    /// The language in which the most of these labels are Gmail's system labels. So "Wichtig" stays a user's folder in an English
    /// account.
    fn language(&mut self, labels: &[String]) -> Option<&'static Language> {
        let mut best = None;
        for (language, total) in LANGUAGES.iter().zip(&mut self.matches) {
            let known = labels.iter().filter_map(|label| language.system_label(label));
            let count = known.count();
            *total += count;

            if best.is_none_or(|(_, score)| (count, *total) > score) {
                best = Some((language, (count, *total)));
            }
        }
        best.map(|(language, _)| language)
    }

    /// The notes for the user about the labels, once the whole file has been read.
    pub(crate) fn notes(&self) -> impl Iterator<Item = &'static str> {
        let language = "none of Gmail's own labels was recognised, so they were imported like yours and all mail counts as read; \
            if they are in another language, set Gmail to English and export again";
        let categories = "Gmail's categories, such as Promotions, are no folders and were left out";
        let language = (self.has_labels && !self.has_known_language).then_some(language);
        language
            .into_iter()
            .chain(self.has_categories.then_some(categories))
    }
}

fn folders(system: &[SystemLabel], mut names: Vec<&str>, parent: &[String]) -> Vec<Folder> {
    let usual = [(Inbox, "INBOX"), (Sent, "Sent"), (Drafts, "Drafts")];
    let found = usual.into_iter().filter(|(label, _)| system.contains(label));
    names.splice(..0, found.map(|(_, name)| name));

    if system.contains(&Trash) {
        names = vec!["Trash"];
    } else if system.contains(&Spam) {
        names = vec!["Spam"];
    } else if names.is_empty() {
        names = vec!["Archive"];
    }

    // If the user has named the INBOX as the target, do not create a second INBOX below it.
    let is_inbox = matches!(parent, [only] if only.eq_ignore_ascii_case("INBOX"));
    let parent = if is_inbox { &[] } else { parent };

    let mut seen = HashSet::new();
    names.retain(|name| seen.insert(*name));
    let levels =
        |name: &str| Vec::from_iter(parent.iter().cloned().chain(name.split('/').map(str::to_owned)));
    names.into_iter().map(levels).map(folder::at).collect()
}

/// Divides a list at its commas. A label with a comma or a quote stands in quotes.
fn split(list: &str) -> Vec<String> {
    let mut labels = Vec::new();
    let mut label = String::new();
    let mut is_quoted = false;

    let mut characters = list.chars().peekable();
    while let Some(character) = characters.next() {
        match character {
            '"' | '\\' if is_quoted && characters.next_if_eq(&'"').is_some() => label.push('"'),
            '"' if is_quoted => is_quoted = false,
            '"' if label.is_empty() => is_quoted = true,
            ',' if !is_quoted => labels.push(std::mem::take(&mut label)),
            ' ' | '\t' if label.is_empty() => {}
            _ => label.push(character),
        }
    }
    labels.push(label);

    let trimmed = labels.iter().map(|label| label.trim_end().to_owned());
    trimmed.filter(|label| !label.is_empty()).collect()
}
