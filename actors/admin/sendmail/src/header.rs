//! Completes the addresses in the header of a user's message, and adds From. The session adds the other missing fields.

use message::{
    EmailAddress,
    compose::display_name,
    field::{split_field, split_header},
    header_end::{HeaderEnd, Origin},
    line_ends::normalize,
    structure::{ImapAddress, address_list},
    submission::authors,
};

use crate::{
    addresses::{self, Sender, User, Written},
    request::Options,
};

/// A message with CRLF at the ends of its lines and an empty line after its header.
pub(crate) struct Text {
    bytes: Vec<u8>,
    header_end: usize,
}

impl Text {
    pub(crate) fn repair(text: &[u8]) -> Self {
        let mut repair = HeaderEnd::new(Origin::Submission);
        let mut bytes = repair.repair(&normalize(text)).into_owned();
        bytes.extend(repair.finish());
        if !bytes.ends_with(b"\r\n") {
            bytes.extend_from_slice(b"\r\n");
        }

        let fields = split_header(&bytes).take_while(|field| !field.starts_with(b"\r\n"));
        let header_end = fields.map(<[u8]>::len).sum();
        if header_end == bytes.len() {
            bytes.extend_from_slice(b"\r\n");
        }
        Self { bytes, header_end }
    }

    fn fields(&self) -> impl Iterator<Item = &[u8]> {
        split_header(self.bytes.split_at(self.header_end).0)
    }

    /// The unfolded values of the fields with one of these names, which are in lower case.
    pub(crate) fn values(&self, names: &[&str]) -> Vec<Vec<u8>> {
        let fields = self.fields().filter_map(split_field);
        let named = fields.filter(|(name, _)| names.iter().any(|wanted| wanted.as_bytes() == name));
        named.map(|(_, value)| unfolded(value)).collect()
    }
}

/// Writes a message with complete addresses.
pub(crate) struct Completion<'a> {
    pub(crate) user: &'a User<'a>,
    pub(crate) options: &'a Options,
    /// The author of a message that names none.
    pub(crate) sender: &'a EmailAddress,
    /// What the user should know.
    pub(crate) warnings: &'a mut Vec<String>,
}

impl Completion<'_> {
    pub(crate) fn complete(mut self, text: &Text) -> Vec<u8> {
        let mut out = Vec::with_capacity(text.bytes.len() + 200);
        let mut foreign_author = None;

        for field in text.fields() {
            let (name, value) = split_field(field).unwrap_or_default();
            let warnings = self.warnings.len();
            let written = match &*name {
                b"from" => self.authors(value, self.options.name.as_deref()),
                b"sender" | b"resent-from" | b"resent-sender" => self.authors(value, None),
                b"to" | b"cc" | b"reply-to" | b"resent-to" | b"resent-cc" => self.recipients(value),
                _ => None,
            };
            let Some(written) = written else {
                out.extend_from_slice(field);
                continue;
            };

            out.extend_from_slice(field.split_at(field.len() - value.len()).0);
            out.extend_from_slice(format!(" {written}\r\n").as_bytes());
            if name == b"from" && self.warnings.len() > warnings {
                foreign_author = Some(value);
            }
        }

        if text.values(&["from"]).is_empty() {
            let name = self.options.name.as_ref().or(self.options.user_name.as_ref());
            let author = mailbox(name.map_or("", String::as_str).as_bytes(), self.sender);
            out.extend_from_slice(format!("From: {author}\r\n").as_bytes());
        }
        if let Some(author) = foreign_author {
            out.extend([b"X-Original-From:", author].concat());
            if text.values(&["reply-to"]).is_empty() {
                out.extend([b"Reply-To:", author].concat());
            }
        }

        out.extend_from_slice(text.bytes.split_at(text.header_end).1);
        out
    }

    /// The new value of From or Sender; `None` if it stays. The session checks the result in either case.
    fn authors(&mut self, value: &[u8], given_name: Option<&str>) -> Option<String> {
        let text = unfolded(value);
        let elements = address_list(&text);
        let mut name = elements.iter().find_map(name_of).unwrap_or_default();
        let complete = authors::read(value);

        let written: Vec<Written> = match (&complete, elements.as_slice()) {
            (Some(all), _) => all.iter().map(|one| self.user.classify(one.clone())).collect(),
            (None, [only]) if let Some(local @ Written::Local(_)) = self.user.read(only) => vec![local],
            (None, _) if text.contains(&b'@') => return None,
            (None, _) => {
                // The field has no address, only a name or nothing at all, so complete it with the sender's address.
                name = text.split(|byte| *byte == b'<').next().unwrap_or_default();
                vec![Written::Complete(self.sender.clone())]
            }
        };

        let mut addresses = Vec::new();
        for written in written {
            addresses.push(match self.user.sender(written)? {
                Sender::Meant(address) => address,
                Sender::InsteadOf(foreign) => {
                    self.warnings.push(self.user.replaced(&foreign));
                    self.user.address.clone()
                }
            });
        }
        if complete.as_ref() == Some(&addresses) {
            return None;
        }

        addresses.dedup();
        let mut name = given_name.map_or(name, str::as_bytes);
        let mailboxes = addresses
            .iter()
            .map(|address| mailbox(std::mem::take(&mut name), address));
        Some(mailboxes.collect::<Vec<_>>().join(",\r\n "))
    }

    /// The new value of a field such as To; `None` if it has no names of this machine, or something that is no address.
    fn recipients(&self, value: &[u8]) -> Option<String> {
        let text = unfolded(value);
        // Words such as "Undisclosed Recipients" are no users.
        let has_no_address = |it: &ImapAddress| it.text().is_some_and(|text| text.is_empty());
        if address_list(&text).iter().any(has_no_address) {
            return None;
        }

        let mut out = String::new();
        let mut separator = "";
        let mut is_changed = false;
        for element in addresses::list(&text)? {
            match &element {
                ImapAddress::GroupStart(name) => {
                    out.extend([separator, phrase(name.as_bytes()).trim_end(), ": "]);
                    separator = "";
                    continue;
                }
                ImapAddress::GroupEnd => out.push(';'),
                ImapAddress::Mailbox { .. } => {
                    let written = self.user.read(&element)?;
                    is_changed |= matches!(written, Written::Local(_));
                    let name = name_of(&element).unwrap_or_default();
                    out.extend([separator, &mailbox(name, &self.user.recipient(written)?)]);
                }
            }
            separator = ",\r\n ";
        }
        is_changed.then_some(out)
    }
}

fn name_of(element: &ImapAddress) -> Option<&[u8]> {
    match element {
        ImapAddress::Mailbox { name, .. } => Some(name.as_ref()?.as_bytes()),
        ImapAddress::GroupStart(_) | ImapAddress::GroupEnd => None,
    }
}

fn mailbox(name: &[u8], address: &EmailAddress) -> String {
    let name = phrase(name);
    if name.is_empty() {
        return address.to_string();
    }
    format!("{name}<{address}>")
}

/// A display name with a blank after it. Bytes that are not UTF-8 are read as Latin-1.
fn phrase(name: &[u8]) -> String {
    let latin = |_| name.iter().copied().map(char::from).collect();
    let name: String = String::from_utf8(name.to_vec()).unwrap_or_else(latin);
    let name = name.replace(char::is_control, " ");
    let name = name.trim();

    // Encoded words are neither quoted nor encoded again. RFC 2047 §5
    let is_of_word = |character: char| character.is_ascii_alphanumeric() || " =?!*+-/_.".contains(character);
    if name.contains("=?") && name.chars().all(is_of_word) {
        return format!("{name} ");
    }
    display_name(name)
}

fn unfolded(value: &[u8]) -> Vec<u8> {
    let bytes = value.iter().copied();
    bytes.filter(|byte| !matches!(byte, b'\r' | b'\n')).collect()
}
