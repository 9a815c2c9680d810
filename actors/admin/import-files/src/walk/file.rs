//! Reads one member of a tree.

use std::{
    fs::File,
    io::{self, Read as _},
    rc::Rc,
};

use message::{Timestamp, mailbox::SystemFlags};

use super::{Position, Walk, read_tree};
use crate::{
    Entry, Folder, ItemFile, ItemFormat, MAX_MESSAGE, Mail,
    compression::{Compression, unpacked_name},
    emlx,
    fields::{self, State},
    folder,
    format::{self, Format, extension},
    input::{HEAD, Input, lines, skip_blank_lines, utf16},
    layout::{INDEXES, PROMISING, Role, is_auxiliary, is_named_as_mbox},
    limits::{MAX_ITEM_FILE, MAX_NESTING, Meter, Packed, Unpacked, read_all, too_large},
    maildir::{self, Maildir},
    mbox::{self, Target},
    output::{Failure, Output, UNKNOWN},
    pst, temporary,
    tree::{Member, Opener, Shape, Tree, join, split},
};

pub(super) const DATABASE: &str = "Thunderbird's address books and calendars in SQLite are not read; in Thunderbird, \
    export each address book as vCard and each calendar as iCalendar, and import those files";
const OLM: &str = "archives of Outlook for Mac are not read; import by IMAP, or drag the folders from Outlook into \
    the Finder, which saves them as mbox";
const SPREADSHEET: &str = "spreadsheets are not read; if it has contacts, save it as CSV";

/// A member that is open.
struct Source<'w, 't> {
    walk: &'w Walk<'t>,
    member: &'t Member,
    place: String,
    /// The member's path, without the extensions of compressions such as `.gz`.
    path: &'t str,
    /// The compressions around the member's content, the outermost first.
    compressions: Vec<Compression>,
}

pub(super) fn read<'t>(
    walk: &Walk<'t>,
    member: &'t Member,
    role: &Role<'t>,
    opener: &mut Opener,
    output: &mut Output<'_>,
) -> Result<(), Failure> {
    let mut source = Source {
        walk,
        member,
        place: walk.place_of(&member.path),
        path: &member.path,
        compressions: Vec::new(),
    };
    let mut input = source.unpack(Input::new(opener.open(member, &output.meter)?), &output.meter)?;

    if let Some(maildir) = source.maildir(role, &mut input) {
        return source.read_maildir_message(maildir, input, output);
    }

    let format = Format::of(input.peek(HEAD), source.name());
    if let Role::Takeout(product) = role
        && !is_wanted_from_takeout(format, product, source.name())
    {
        output.skip(&format!("Google's {product}"));
        return Ok(());
    }

    match format {
        Format::Mbox => source.read_mbox(input.into_text(), output),
        Format::Message => source.read_message(input, output),
        Format::Emlx => {
            let file = read_all(input, MAX_MESSAGE)?;
            source.read_emlx(&file, opener, output)
        }
        Format::Items(format) => source.read_items(input, format, output),
        Format::Zip | Format::Tar => source.read_archive(input, format, output),
        Format::Pst => source.read_pst(input, output),
        Format::Unreadable(why) => Err(Failure::because(why)),
        Format::Empty | Format::Unknown | Format::Compressed(_) => source.read_other(input, format, output),
    }
}

impl<'w, 't> Source<'w, 't> {
    fn name(&self) -> &'t str {
        split(self.path).1
    }

    /// The number of archives and compressions around this member. Fails if one more would exceed the limit.
    fn nesting(&self) -> io::Result<u8> {
        let nesting = self.walk.position.nesting + self.compressions.len() as u8;
        if nesting >= MAX_NESTING {
            return Err(io::Error::other(format!(
                "it is packed more than {MAX_NESTING} times, which is the limit; unpack it and import the files"
            )));
        }
        Ok(nesting)
    }

    fn unpack<'r>(&mut self, mut input: Input<'r>, meter: &Rc<Meter>) -> io::Result<Input<'r>> {
        while let Some(compression) = Compression::of(input.peek(8)) {
            self.nesting()?;
            self.compressions.push(compression);
            self.path = unpacked_name(self.path);
            input = Input::new(Unpacked(compression.decoder(input)?, Rc::clone(meter)));
        }
        Ok(input)
    }

    /// The Maildir of which this member is a message, if any.
    fn maildir(&self, role: &Role<'t>, input: &mut Input<'_>) -> Option<&'w Maildir> {
        let Role::Maildir(directory) = role else {
            return None;
        };

        // Check the file's name too, because a directory of other files may also be named "new" or "cur".
        let time = self.name().split('.').next().filter(|time| time.len() >= 9);
        let is_named_so = time.is_some_and(|time| time.parse::<u64>().is_ok()) || self.name().contains(":2,");
        if !is_named_so && self.is_foreign_to_maildir(directory, input.peek(HEAD)) {
            return None;
        }
        self.walk.maildirs.get(directory)
    }

    /// Whether a file in a Maildir's directory is something other than a message. A Maildir may have damaged messages, so any text
    /// counts as one if the directory is certain to be a Maildir.
    fn is_foreign_to_maildir(&self, directory: &str, head: &[u8]) -> bool {
        let is_certain = self.walk.layout.is_whole_maildir(directory);
        if head.starts_with(b"From ") {
            return !is_certain || format::has_separator(head);
        }

        match Format::of(head, self.name()) {
            Format::Zip | Format::Tar | Format::Pst | Format::Emlx | Format::Items(_) => true,
            Format::Unknown => fields::names(head).next().is_none() && (!is_certain || head.contains(&0)),
            _ => false,
        }
    }

    fn read_maildir_message(
        &self,
        maildir: &Maildir,
        mut input: Input<'_>,
        output: &mut Output<'_>,
    ) -> Result<(), Failure> {
        if let Some(Format::Unreadable(why)) = Format::of_binary(input.peek(HEAD), self.name()) {
            return Err(Failure::because(why));
        }

        let text = read_all(self.text(input, output)?, MAX_MESSAGE)?;
        let mail = maildir.mail(self.member, &self.place, text);
        if mail.text.is_empty() {
            return Err(Failure::because("it is empty"));
        }
        output.send(Entry::Mail(mail))
    }

    fn text<'r>(&self, mut input: Input<'r>, output: &mut Output<'_>) -> Result<Input<'r>, Failure> {
        if utf16(input.peek(4)).is_some() {
            output.note(format!("{}: it was converted from UTF-16 to UTF-8", self.place))?;
        }
        Ok(input.into_text())
    }

    fn mbox_folder(&self) -> Folder {
        if self.walk.shape == Shape::File && !self.walk.position.into.is_empty() {
            return self.walk.folder(Vec::new());
        }
        self.walk.folder(self.walk.layout.mbox_folder(self.path))
    }

    fn message_folder(&self) -> Folder {
        if self.walk.shape == Shape::File && self.walk.position.into.is_empty() {
            return folder::at(vec!["INBOX".to_owned()]);
        }
        self.walk.folder(self.walk.layout.message_folder(self.path))
    }

    fn read_mbox(&self, text: Input<'_>, output: &mut Output<'_>) -> Result<(), Failure> {
        let Position { into, parent, .. } = &self.walk.position;
        let mut origin = parent.clone();
        if self.walk.shape != Shape::File || into.is_empty() {
            origin.extend(self.walk.layout.origin(self.path));
        }

        // An .eml file is a single message, even though some programs begin it with an mbox separator.
        let folder = if extension(self.name()) == "eml" {
            self.message_folder()
        } else {
            self.mbox_folder()
        };
        let target = Target {
            place: &self.place,
            folder,
            into,
            origin: origin.join("/"),
        };
        mbox::read(text, target, output)
    }

    fn is_mbox_by_name(&self) -> bool {
        self.name() == "mbox" || extension(self.name()) == "mbox" || self.walk.layout.has_index(self.path)
    }

    fn read_message(&self, input: Input<'_>, output: &mut Output<'_>) -> Result<(), Failure> {
        let mut input = self.text(input, output)?;
        if self.is_mbox_by_name() || (extension(self.name()) != "eml" && continues_as_mbox(&mut input)) {
            return self.read_mbox(input, output);
        }

        let mut text = read_all(input, MAX_MESSAGE)?;
        text.drain(..text.len() - skip_blank_lines(&text).len());
        // A message that the user has saved from a mail client is wanted, even if it was marked as deleted there.
        let mut state = State::take(&mut text);
        state.flags = state
            .flags
            .with(maildir::flags_of_single_file(self.name()))
            .without(SystemFlags::DELETED);
        self.send_message(text, state, None, output)
    }

    fn send_message(
        &self,
        text: Vec<u8>,
        state: State,
        arrived: Option<Timestamp>,
        output: &mut Output<'_>,
    ) -> Result<(), Failure> {
        if text.trim_ascii().is_empty() {
            return Err(Failure::because("it is empty"));
        }
        if text.len() as u64 > MAX_MESSAGE {
            return Err(Failure::because(too_large(MAX_MESSAGE)));
        }

        let folder = self.message_folder();
        let hash = blake3::hash(&text);
        let identity = [folder.name.as_bytes(), hash.as_bytes(), self.name().as_bytes()].map(<[u8]>::to_vec);
        output.send(Entry::Mail(Mail {
            folders: vec![folder],
            place: self.place.clone(),
            identity: identity.into(),
            flags: state.flags,
            keywords: state.keywords,
            arrived: arrived
                .or_else(|| fields::arrival(&text))
                .or(self.member.modified),
            text,
        }))
    }

    fn read_emlx(&self, file: &[u8], opener: &mut Opener, output: &mut Output<'_>) -> Result<(), Failure> {
        let mut emlx = emlx::parse(file).ok_or_else(|| Failure::because("it is cut off"))?;

        if let Some(number) = self.name().strip_suffix(".partial.emlx") {
            let store = split(split(self.path).0).0;
            let mut room = MAX_MESSAGE;
            let missing = emlx::attach(&mut emlx.text, |part| {
                let directory = join(store, &format!("Attachments/{number}/{part}"));
                let member = self.walk.layout.first_below(&directory)?;
                let bytes = read_all(opener.open(member, &output.meter).ok()?, room).ok()?;
                room -= bytes.len() as u64;
                Some(bytes)
            });

            for name in missing {
                let why = "Apple Mail has not downloaded it, or its file cannot be read, so the message is imported \
                    without it; use Mailbox > Export Mailbox, or import by IMAP";
                output.omit(format!("{}, the attachment {name}", self.place), why)?;
            }
        }
        self.send_message(emlx.text, emlx.state, emlx.arrived, output)
    }

    fn read_items(
        &self,
        input: Input<'_>,
        format: ItemFormat,
        output: &mut Output<'_>,
    ) -> Result<(), Failure> {
        let data = read_all(input, MAX_ITEM_FILE)?;
        let is_calendar = format == ItemFormat::Calendar;
        output.send(Entry::Items(ItemFile {
            place: self.place.clone(),
            collection: self
                .walk
                .layout
                .collection(self.path, is_calendar, calendar_name(&data)),
            format,
            data,
        }))
    }

    /// Opens the member as a seekable file. Also returns whether that is the original file on disk, and not a temporary unpacked copy.
    fn file(
        &self,
        input: Input<'_>,
        is_usable: bool,
        output: &mut Output<'_>,
    ) -> Result<(Packed<File>, bool), Failure> {
        if is_usable && let Some(file) = self.member.file() {
            return Ok((Packed(file?, Rc::clone(&output.meter)), true));
        }

        let (copy, failure) = temporary::copy(input)?;
        if let Some(why) = failure {
            output.omit(&self.place, why)?;
        }
        // Use a dummy meter, because making the copy has already counted as progress.
        Ok((Packed(copy, Meter::new(0)), false))
    }

    /// The levels of the folder into which the content of this member is imported, if the member is an archive.
    fn parent(&self) -> Vec<String> {
        [
            self.walk.position.parent.clone(),
            self.walk.layout.message_folder(self.path),
        ]
        .concat()
    }

    fn read_archive(&self, input: Input<'_>, format: Format, output: &mut Output<'_>) -> Result<(), Failure> {
        let position = Position {
            into: self.walk.position.into,
            parent: self.parent(),
            nesting: self.nesting()? + 1,
        };

        let tree = if format == Format::Tar {
            let (file, is_own) = self.file(input, self.compressions.len() <= 1, output)?;
            let compression = self.compressions.first().copied().filter(|_| is_own);
            Tree::tar(file, compression, &self.place, self.name(), output)?
        } else {
            let (file, _) = self.file(input, self.compressions.is_empty(), output)?;
            Tree::zip(file, &self.place, self.name(), output)?
        };

        // Office documents and programs are zip archives too, and must not be searched for mail.
        let has = |path: &str| tree.members.iter().any(|member| member.path == path);
        if tree
            .members
            .iter()
            .any(|member| member.path.contains("com.microsoft.__Messages/"))
        {
            return Err(Failure::because(OLM));
        }
        if has("[Content_Types].xml") || has("mimetype") || has("META-INF/MANIFEST.MF") {
            return self.report_unknown(output);
        }
        read_tree(tree, position, output)
    }

    fn read_pst(&self, input: Input<'_>, output: &mut Output<'_>) -> Result<(), Failure> {
        let (file, _) = self.file(input, self.compressions.is_empty(), output)?;
        pst::read(file.0, &self.place, &self.parent(), output).map_err(Failure::Sink)
    }

    /// Handles a file that is empty, or whose beginning is in no known format.
    fn read_other(
        &self,
        mut input: Input<'_>,
        format: Format,
        output: &mut Output<'_>,
    ) -> Result<(), Failure> {
        let is_empty_folder = format == Format::Empty && is_named_as_mbox(self.name());
        let is_long = input.peek(HEAD).len() == HEAD;
        if self.is_mbox_by_name() && (is_long || format == Format::Empty) {
            return self.read_mbox(input.into_text(), output);
        }

        input.check()?;
        if is_empty_folder {
            output.send(Entry::Folder(self.mbox_folder()))
        } else if format == Format::Empty && self.is_expected() {
            Err(Failure::because("it is empty"))
        } else {
            self.report_unknown(output)
        }
    }

    /// Whether the user will expect this file to be imported.
    fn is_expected(&self) -> bool {
        self.walk.shape == Shape::File
            || self.is_mbox_by_name()
            || PROMISING.contains(&&*extension(self.name()))
    }

    fn report_unknown(&self, output: &mut Output<'_>) -> Result<(), Failure> {
        match &*extension(self.name()) {
            "olm" => Err(Failure::because(OLM)),
            "nsf" => Err(Failure::because(
                "databases of Notes are not read; import by IMAP",
            )),
            "xls" | "xlsx" | "ods" if self.is_expected() => Err(Failure::because(SPREADSHEET)),
            "sqlite" | "mab" if self.is_expected() => Err(Failure::because(DATABASE)),
            _ if self.is_expected() => Err(Failure::because(UNKNOWN)),
            _ if is_auxiliary(self.name()) => {
                output.skip(INDEXES);
                Ok(())
            }
            _ => output.unknown(&self.place, self.name()),
        }
    }
}

fn is_wanted_from_takeout(format: Format, product: &str, name: &str) -> bool {
    match format {
        // Take CSV only from Google's product Contacts (Kontakte, Contatti and so on), because other products have tables of people
        // too.
        Format::Items(ItemFormat::Csv) => product.contains("onta"),
        Format::Mbox | Format::Message | Format::Items(_) => true,
        _ => matches!(&*extension(name), "mbox" | "ics" | "vcf"),
    }
}

/// Whether a text that begins with a header is an mbox that has lost its first line. Reads only as far as is needed to decide.
fn continues_as_mbox(input: &mut Input<'_>) -> bool {
    let mut count = HEAD;
    loop {
        let ahead = input.peek(count);
        if format::has_separator(ahead) {
            return true;
        }
        if ahead.len() < count || count as u64 >= MAX_MESSAGE {
            return false;
        }
        count *= 2;
    }
}

/// The name that Google and Apple give a calendar in its file.
fn calendar_name(data: &[u8]) -> Option<String> {
    let mut head = Vec::new();
    Input::new(data)
        .into_text()
        .take(HEAD as u64)
        .read_to_end(&mut head)
        .ok()?;

    let mut rest = lines(&head).skip_while(|line| !line.starts_with(b"X-WR-CALNAME"));
    let mut line = rest.next()?.to_vec();
    for folded in rest.map_while(|line| line.strip_prefix(b" ")) {
        line.extend(folded);
    }
    line.retain(|byte| !matches!(byte, b'\r' | b'\n'));

    let line = String::from_utf8_lossy(&line);
    let name = line
        .split_once(':')?
        .1
        .trim()
        .replace("\\,", ",")
        .replace("\\;", ";");
    (!name.is_empty()).then_some(name)
}
