//! The form of masked addresses, such as `shop.k3f9x2ab7qzm@example.org`.
//!
//! The code after the last dot ends with a checksum. So a mask is recognised without a lookup: mail for other addresses costs no
//! read, and a mask that was deleted never reaches a catch-all. The addresses are given to others, so the form must not change.

use crate::{
    AddressError, DomainName, EmailAddress,
    field::{split_field, split_header},
};

/// The header field in which a delivery names the mask that a message came to.
pub const MASK_FIELD: &str = "X-Angarium-Mask";

/// Without the letters that are easily taken for others.
const ALPHABET: &[u8; 32] = b"0123456789abcdefghjkmnpqrstvwxyz";
const RANDOM_CHARACTERS: usize = 8;
const CHECK_CHARACTERS: usize = 4;

/// A masked address. The prefix must be in lower case.
pub fn address(
    prefix: &str,
    random: [u8; RANDOM_CHARACTERS],
    domain: &DomainName,
) -> Result<EmailAddress, AddressError> {
    let beginning = format!("{prefix}.{}", characters(&random));
    EmailAddress::parse_utf8(&format!("{beginning}{}@{domain}", checksum(&beginning)))
}

/// Whether an address, which may have a tag, has the form of a mask.
pub fn has_form(address: &EmailAddress) -> bool {
    let local = address.local().as_str().split('+').next().unwrap_or_default();
    let Some((_, code)) = local.rsplit_once('.') else {
        return false;
    };
    if code.len() != RANDOM_CHARACTERS + CHECK_CHARACTERS || !local.is_ascii() {
        return false;
    }

    let local = local.to_ascii_lowercase();
    let (beginning, check) = local.split_at(local.len() - CHECK_CHARACTERS);
    checksum(beginning) == check
}

/// The mask that a delivered message came to.
pub fn of_header(header: &[u8]) -> Option<EmailAddress> {
    let mut fields = split_header(header).filter_map(split_field);
    let (_, value) = fields.find(|(name, _)| name.eq_ignore_ascii_case(MASK_FIELD.as_bytes()))?;
    EmailAddress::parse(value.trim_ascii()).ok().filter(has_form)
}

fn checksum(beginning: &str) -> String {
    let hash = blake3::hash(beginning.as_bytes());
    characters(hash.as_bytes().split_at(CHECK_CHARACTERS).0)
}

fn characters(bytes: &[u8]) -> String {
    let letters = bytes
        .iter()
        .filter_map(|byte| ALPHABET.get(usize::from(*byte) % ALPHABET.len()));
    letters.copied().map(char::from).collect()
}

#[cfg(test)]
mod tests {
    use super::{EmailAddress, has_form};

    #[test]
    fn an_address_that_was_given_out_keeps_its_form() {
        for (text, is_mask) in [
            ("shop.ds7tpsfcc528@example.org", true),
            ("Shop.DS7TPSFCC528+a.b@example.org", true),
            ("shop.ds7tpsfcc529@example.org", false),
            ("anna.christiansen@example.org", false),
        ] {
            let address = EmailAddress::parse_utf8(text).unwrap();
            assert_eq!(has_form(&address), is_mask, "{text}");
        }
    }
}
