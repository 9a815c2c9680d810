//! ASCII armor and the framing of packets. RFC 9580 §4.2, §6

use data_encoding::BASE64;

use crate::KeyError;

const BEGIN: &str = "-----BEGIN PGP PUBLIC KEY BLOCK-----";
const END: &str = "-----END PGP";

#[derive(Debug)]
pub(crate) struct Packet {
    pub(crate) tag: u8,
    pub(crate) body: Vec<u8>,
}

pub(crate) fn dearmor(text: &str) -> Result<Vec<u8>, KeyError> {
    if text.contains("PRIVATE KEY BLOCK") {
        return Err(KeyError::Secret);
    }
    let (_, rest) = text.split_once(BEGIN).ok_or(KeyError::NoKey)?;
    let (armor, rest) = rest.split_once(END).ok_or(KeyError::Damaged)?;
    if rest.contains(BEGIN) {
        return Err(KeyError::Several);
    }

    // Only the lines of the armor's header have colons.
    let lines = armor.split(['\r', '\n']).filter(|line| !line.contains(':'));
    let mut words = Vec::from_iter(lines.flat_map(str::split_whitespace));
    let sum = words.pop_if(|word| word.len() == 5 && word.starts_with('='));
    let bytes = BASE64
        .decode(words.concat().as_bytes())
        .map_err(|_| KeyError::Damaged)?;

    if sum.is_some_and(|sum| !sum.ends_with(&BASE64.encode(&crc24(&bytes)))) {
        return Err(KeyError::Damaged);
    }
    Ok(bytes)
}

fn crc24(bytes: &[u8]) -> [u8; 3] {
    let mut crc: u32 = 0xb7_04ce;
    for byte in bytes {
        crc ^= u32::from(*byte) << 16;
        for _ in 0..8 {
            crc <<= 1;
            if crc >> 24 == 1 {
                crc ^= 0x186_4cfb;
            }
        }
    }
    let [_, low @ ..] = crc.to_be_bytes();
    low
}

impl Packet {
    /// Splits binary data into packets. Partial and unknown lengths are refused, because keys have no such packets.
    pub(crate) fn split(mut rest: &[u8]) -> Option<Vec<Self>> {
        let mut packets = Vec::new();
        while let Some(&first) = rest.split_off_first() {
            let (tag, length) = match first >> 6 {
                0b11 => (first & 0x3f, take_length(&mut rest)?),
                0b10 if first & 3 != 3 => ((first >> 2) & 0x0f, take_number(&mut rest, 1 << (first & 3))?),
                _ => return None,
            };
            packets.push(Self {
                tag,
                body: rest.split_off(..length)?.to_vec(),
            });
        }
        Some(packets)
    }

    pub(crate) fn write(&self, out: &mut Vec<u8>) {
        out.extend([0xc0 | self.tag, 0xff]);
        out.extend((self.body.len() as u32).to_be_bytes());
        out.extend(&self.body);
    }
}

fn take_length(rest: &mut &[u8]) -> Option<usize> {
    match take_number(rest, 1)? {
        length @ 0..192 => Some(length),
        high @ 192..224 => Some(((high - 192) << 8) + take_number(rest, 1)? + 192),
        255 => take_number(rest, 4),
        _ => None,
    }
}

fn take_number(rest: &mut &[u8], bytes: usize) -> Option<usize> {
    Some(
        rest.split_off(..bytes)?
            .iter()
            .fold(0, |number, byte| (number << 8) | usize::from(*byte)),
    )
}
