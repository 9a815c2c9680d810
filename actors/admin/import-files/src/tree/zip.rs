//! Zip archives.

use std::{
    fs::File,
    io::{self, BufReader, Read},
    rc::Rc,
};

use zip::ZipArchive;

use super::{Content, LINK, Member, Opener, Tree, legacy_name, salvage, sort};
use crate::{
    limits::{Meter, Packed, Unpacked, damaged},
    output::{Failure, Output},
};

pub(crate) type Archive = ZipArchive<BufReader<Packed<File>>>;

pub(super) const ENCRYPTED: &str =
    "it is encrypted; unpack the archive with its password and import the files";
pub(super) const METHOD: &str =
    "its compression method is not supported; unpack the archive and import the files";

impl Tree {
    pub(crate) fn zip(
        file: Packed<File>,
        place: &str,
        name: &str,
        output: &mut Output<'_>,
    ) -> Result<Self, Failure> {
        let again = Packed(file.0.try_clone()?, Rc::clone(&file.1));
        let archive = match ZipArchive::new(BufReader::new(file)) {
            // Use the central directory only if it describes the whole file. In an archive that was cut off, the last directory may
            // belong to a nested archive.
            Ok(archive) if archive.offset() == 0 => archive,
            _ => {
                let why = "the zip archive is damaged or cut off; only the files before the damage are read";
                output.omit(place, why)?;
                return salvage::list(again, place, name, output);
            }
        };

        let members = list(&archive, place, output)?;
        if archive.has_duplicate_names() {
            output.omit(
                place,
                "several of its files have the same name, and only one of each is read",
            )?;
        }
        Ok(Self::archive(
            place,
            name,
            members,
            Opener::Zip(Box::new(archive)),
        ))
    }
}

fn list(archive: &Archive, place: &str, output: &mut Output<'_>) -> Result<Vec<Member>, Failure> {
    let mut members = Vec::new();
    let mut declared = 0_u64;
    let mut encrypted = 0;
    let mut has_legacy_names = false;
    for index in 0..archive.len() {
        let entry = archive.by_index_data(index).map_err(io::Error::from)?;
        output.meter.count_member(entry.name_raw())?;
        declared = declared.saturating_add(entry.size());
        has_legacy_names |= str::from_utf8(entry.name_raw()).is_err();

        let path = path(entry.name_raw());
        let content = if path.ends_with('/') {
            Content::Directory
        } else if entry.is_symlink() {
            Content::Unreadable(LINK.to_owned())
        } else if entry.encrypted() {
            encrypted += 1;
            continue;
        } else {
            Content::Zip(index)
        };
        members.extend(Member::of_archive(&path, entry.size(), content));
    }
    output.meter.check_declared(declared)?;

    if encrypted > 0 {
        output.omit(format!("{place}, {encrypted} of its files"), ENCRYPTED)?;
    }
    if has_legacy_names {
        output.note(format!(
            "{place}: its names are not UTF-8, so their character set was guessed"
        ))?;
    }
    sort(&mut members);
    Ok(members)
}

/// Decodes the path of a member. Many programs write UTF-8 without saying so. Windows writes the code page of DOS, and sometimes `\`
/// between levels.
pub(super) fn path(raw: &[u8]) -> String {
    let path = str::from_utf8(raw).map_or_else(|_| legacy_name(raw, b"cp850"), str::to_owned);
    if path.contains('/') || path.contains("\\2e") || path.contains("\\5c") {
        path
    } else {
        path.replace('\\', "/")
    }
}

pub(super) fn open<'a>(
    archive: &'a mut Archive,
    index: usize,
    meter: &Rc<Meter>,
) -> io::Result<Box<dyn Read + 'a>> {
    match archive.by_index(index) {
        Ok(file) => Ok(Box::new(Unpacked(file, Rc::clone(meter)))),
        Err(zip::result::ZipError::CompressionMethodNotSupported(_)) => Err(io::Error::other(METHOD)),
        Err(why) => Err(damaged(why.into())),
    }
}
