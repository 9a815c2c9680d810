//! Finds the members of a zip archive whose directory is lost, as after a download that broke off. The library cannot do that
//! when sizes follow the data, as in Google's archives.

use std::{
    fs::File,
    io::{self, BufReader, Read, Seek, SeekFrom},
    rc::Rc,
};

use flate2::bufread::DeflateDecoder;

use super::{Content, Exactly, Member, Opener, Tree, sort, zip};
use crate::{
    limits::{Meter, Packed, Unpacked},
    output::{Failure, Output},
};

const SIGNATURE: &[u8] = b"PK\x03\x04";
/// The largest data descriptor, in bytes: the checksum and the sizes that may follow a member's data.
const MAX_DESCRIPTOR: u64 = 24;

/// What precedes the data of a member.
struct LocalHeader {
    name: Vec<u8>,
    is_encrypted: bool,
    method: u16,
    /// The compressed and the uncompressed size, unless they follow the data or need more than 32 bits.
    sizes: Option<(u64, u64)>,
}

pub(super) fn list(
    mut file: Packed<File>,
    place: &str,
    name: &str,
    output: &mut Output<'_>,
) -> Result<Tree, Failure> {
    file.1.expect_second_pass();
    file.rewind()?;
    let mut reader = BufReader::new(file);

    // Stop silently at the first unreadable header. The damage is reported already, and a member that it cuts off fails when it is
    // read.
    let mut members = Vec::new();
    while let Ok(header) = read_header(&mut reader) {
        output.meter.count_member(&header.name)?;
        output.show_progress();

        let offset = reader.stream_position()?;
        let size = skip_data(&mut reader, &header, &output.meter);
        let path = zip::path(&header.name);
        let content = match header.method {
            _ if path.ends_with('/') => Content::Directory,
            _ if header.is_encrypted => Content::Unreadable(zip::ENCRYPTED.to_owned()),
            0 if header.sizes.is_none() => Content::Unreadable("its size is lost".to_owned()),
            0 | 8 => Content::Salvaged(offset, header.method == 8),
            _ => Content::Unreadable(zip::METHOD.to_owned()),
        };
        members.extend(Member::of_archive(&path, *size.as_ref().unwrap_or(&0), content));

        match size {
            Err(why) if output.meter.is_exceeded() => return Err(why.into()),
            Err(_) => break,
            Ok(_) => skip_descriptor(&mut reader)?,
        }
    }

    sort(&mut members);
    Ok(Tree::archive(
        place,
        name,
        members,
        Opener::Salvaged(reader.into_inner()),
    ))
}

fn read_header(reader: &mut BufReader<Packed<File>>) -> io::Result<LocalHeader> {
    let mut bytes = [[0; 2]; 15];
    reader.read_exact(bytes.as_flattened_mut())?;
    if !bytes.as_flattened().starts_with(SIGNATURE) {
        return Err(io::ErrorKind::InvalidData.into());
    }
    let [
        _,
        _,
        _,
        flags,
        method,
        ..,
        packed_low,
        packed_high,
        low,
        high,
        name_length,
        extra_length,
    ] = bytes.map(u16::from_le_bytes);

    let mut name = vec![0; name_length.into()];
    reader.read_exact(&mut name)?;
    reader.seek_relative(extra_length.into())?;

    let packed = u64::from(packed_high) << 16 | u64::from(packed_low);
    let size = u64::from(high) << 16 | u64::from(low);
    let has_sizes = flags & 8 == 0 && packed.max(size) < u32::MAX.into();
    Ok(LocalHeader {
        name,
        is_encrypted: flags & 1 != 0,
        method,
        sizes: has_sizes.then_some((packed, size)),
    })
}

/// Goes to the end of the data, and returns its unpacked size.
fn skip_data(
    reader: &mut BufReader<Packed<File>>,
    header: &LocalHeader,
    meter: &Rc<Meter>,
) -> io::Result<u64> {
    match header.sizes {
        Some((packed, size)) => reader.seek_relative(packed.cast_signed()).map(|()| size),
        None if header.method == 8 => {
            let mut data = Unpacked(DeflateDecoder::new(reader), Rc::clone(meter));
            io::copy(&mut data, &mut io::sink())
        }
        None if header.name.ends_with(b"/") => Ok(0),
        None => Err(io::ErrorKind::InvalidData.into()),
    }
}

fn skip_descriptor(reader: &mut BufReader<Packed<File>>) -> io::Result<()> {
    let mut ahead = Vec::new();
    let limit = MAX_DESCRIPTOR + SIGNATURE.len() as u64;
    reader.by_ref().take(limit).read_to_end(&mut ahead)?;

    let next = memchr::memmem::find(&ahead, SIGNATURE).unwrap_or(0);
    reader.seek_relative(next as i64 - ahead.len() as i64)
}

pub(super) fn open<'a>(
    file: &'a mut Packed<File>,
    offset: u64,
    size: u64,
    is_deflated: bool,
    meter: &Rc<Meter>,
) -> io::Result<Box<dyn Read + 'a>> {
    file.seek(SeekFrom::Start(offset))?;
    if is_deflated {
        let decoder = DeflateDecoder::new(BufReader::new(file));
        Ok(Box::new(Unpacked(decoder, Rc::clone(meter))))
    } else {
        Ok(Box::new(Exactly(file.take(size))))
    }
}
