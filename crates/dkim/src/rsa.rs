//! Reads the public RSA key of a DNS record.

const BIT_STRING: u8 = 0x03;
const SEQUENCE: u8 = 0x30;

/// The RSAPublicKey in a SubjectPublicKeyInfo.
pub(crate) fn public_key_in(info: &[u8]) -> Option<&[u8]> {
    let (fields, _) = read_der(SEQUENCE, info)?;
    let (_algorithm, rest) = read_der(SEQUENCE, fields)?;
    read_der(BIT_STRING, rest)?.0.strip_prefix(&[0])
}

/// The value with this tag at the beginning of `octets`, and what follows it.
fn read_der(tag: u8, octets: &[u8]) -> Option<(&[u8], &[u8])> {
    match octets.strip_prefix(&[tag])? {
        [length @ ..=0x7f, rest @ ..] | [0x81, length, rest @ ..] => rest.split_at_checked((*length).into()),
        [0x82, high, low, rest @ ..] => rest.split_at_checked(u16::from_be_bytes([*high, *low]).into()),
        _ => None,
    }
}
