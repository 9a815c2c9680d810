//! Tar archives. They have no directory and, when compressed, can only be read forwards. So a first pass lists the members and
//! copies those that are needed out of order to a temporary file, and a second pass reads the others, such as a large mbox.

use std::{
    cell::Cell,
    fs::File,
    io::{self, BufReader, Read, Seek, SeekFrom},
    rc::Rc,
};

use message::Timestamp;
use tar::EntryType;

use super::{Content, Exactly, LINK, Member, Opener, Tree, is_read_out_of_order, legacy_name, sort};
use crate::{
    compression::Compression,
    limits::{Packed, Unpacked, damaged},
    output::{Failure, Output},
    temporary,
};

/// The most bytes of headers between the data of two members. The library holds long names and attributes in memory.
const MAX_HEADERS: u64 = 4 << 20;
const BLOCK: u64 = 512;
const HARD_LINK: &str = "it is a hard link, and links are not read; unpack the archive and import the files";

pub(crate) struct Archive {
    /// The second pass, which ends where the first has ended.
    stream: io::Take<Box<dyn Read>>,
    /// How many bytes the first pass has read.
    length: u64,
    copies: Option<File>,
}

impl Tree {
    pub(crate) fn tar(
        file: Packed<File>,
        compression: Option<Compression>,
        place: &str,
        name: &str,
        output: &mut Output<'_>,
    ) -> Result<Self, Failure> {
        file.1.expect_second_pass();
        let mut listing = Listing::default();
        let position = Position::default();

        let first = Unpacked(from_start(&file, compression)?, Rc::clone(&output.meter));
        match listing.read(Watched(first, &position), &position, output) {
            Err(why) if why.kind() == io::ErrorKind::QuotaExceeded => return Err(why.into()),
            Err(why) => output.omit(
                place,
                format!("{}; only the files before that are read", damaged(why)),
            )?,
            Ok(()) => {}
        }

        sort(&mut listing.copied);
        listing.streamed.append(&mut listing.copied);
        let archive = Archive {
            stream: from_start(&file, compression)?.take(position.read.get()),
            length: position.read.get(),
            copies: listing.copies,
        };
        Ok(Self::archive(place, name, listing.streamed, Opener::Tar(archive)))
    }
}

fn from_start(file: &Packed<File>, compression: Option<Compression>) -> io::Result<Box<dyn Read>> {
    let mut file = Packed(file.0.try_clone()?, Rc::clone(&file.1));
    file.rewind()?;
    match compression {
        Some(compression) => compression.decoder(file),
        None => Ok(Box::new(BufReader::new(file))),
    }
}

impl Archive {
    pub(super) fn open(&mut self, offset: u64, size: u64) -> io::Result<Box<dyn Read + '_>> {
        let position = self.length - self.stream.limit();
        let gap = offset.checked_sub(position).ok_or(io::ErrorKind::NotSeekable)?;
        io::copy(&mut (&mut self.stream).take(gap), &mut io::sink()).map_err(damaged)?;
        Ok(Box::new(Exactly((&mut self.stream).take(size))))
    }

    pub(super) fn open_copy(&mut self, offset: u64, size: u64) -> io::Result<Box<dyn Read + '_>> {
        let copies = self.copies.as_mut().ok_or(io::ErrorKind::NotFound)?;
        copies.seek(SeekFrom::Start(offset))?;
        Ok(Box::new(Exactly(copies.take(size))))
    }
}

/// The state of the first pass through a tar archive, which lists its members.
#[derive(Default)]
struct Listing {
    streamed: Vec<Member>,
    copied: Vec<Member>,
    copies: Option<File>,
}

impl Listing {
    fn read(&mut self, stream: impl Read, position: &Position, output: &mut Output<'_>) -> io::Result<()> {
        let mut archive = tar::Archive::new(stream);
        // Archives that were joined have an end mark in their middle.
        archive.set_ignore_zeros(true);

        let mut entries = archive.entries()?;
        loop {
            let end = position.read.get();
            position.limit.set(end + MAX_HEADERS);
            let Some(entry) = entries.next() else {
                let has_end_mark = position.read.get() >= end.next_multiple_of(BLOCK) + BLOCK;
                if has_end_mark {
                    return Ok(());
                }
                return Err(io::ErrorKind::UnexpectedEof.into());
            };
            position.limit.set(u64::MAX);

            let mut entry = entry?;
            self.add(&mut entry, output)?;
            while io::copy(&mut (&mut entry).take(MAX_HEADERS), &mut io::sink())? > 0 {
                output.show_progress();
            }
        }
    }

    fn add(&mut self, entry: &mut tar::Entry<'_, impl Read>, output: &mut Output<'_>) -> io::Result<()> {
        let raw = entry.path_bytes();
        output.meter.count_member(&raw)?;
        output.meter.check_declared(entry.size())?;
        let path = str::from_utf8(&raw).map_or_else(|_| legacy_name(&raw, b"windows-1252"), str::to_owned);

        let kind = entry.header().entry_type();
        let content = match kind {
            EntryType::XGlobalHeader => return Ok(()),
            EntryType::Directory => Content::Directory,
            EntryType::Regular if path.ends_with('/') => Content::Directory,
            EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse => {
                Content::Tar(entry.raw_file_position())
            }
            EntryType::Link => Content::Unreadable(HARD_LINK.to_owned()),
            _ => Content::Unreadable(LINK.to_owned()),
        };
        let Some(mut member) = Member::of_archive(&path, entry.size(), content) else {
            return Ok(());
        };
        member.modified = entry.header().mtime().ok().map(Timestamp::from_secs);

        let needs_copy = kind == EntryType::GNUSparse || is_read_out_of_order(&member.path);
        if !needs_copy || !matches!(member.content, Content::Tar(_)) {
            self.streamed.push(member);
            return Ok(());
        }

        let copies = match &mut self.copies {
            Some(copies) => copies,
            None => self.copies.insert(temporary::file()?),
        };
        member.content = Content::Copied(copies.stream_position()?);
        self.copied.push(member);
        output.show_progress();

        // The holes of a sparse file are not in the stream, so they are counted here.
        if kind == EntryType::GNUSparse {
            return temporary::append(copies, Unpacked(entry, Rc::clone(&output.meter)));
        }
        temporary::append(copies, entry)
    }
}

/// How many bytes the first pass has read, and how far it may go.
#[derive(Default)]
struct Position {
    read: Cell<u64>,
    limit: Cell<u64>,
}

struct Watched<'p, R>(R, &'p Position);

impl<R: Read> Read for Watched<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.1.read.get() > self.1.limit.get() {
            return Err(io::Error::other("a header is too long"));
        }
        let count = self.0.read(buffer)?;
        self.1.read.set(self.1.read.get() + count as u64);
        Ok(count)
    }
}
