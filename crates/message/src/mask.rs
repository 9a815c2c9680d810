//! The form of masked addresses, such as `shop.k3f9x2ab7qzm@example.org`.
//!
//! The code after the last dot ends with a checksum. So a mask is recognised without a lookup: mail for other addresses costs no
//! read, and a mask that was deleted never reaches a catch-all. The addresses are given to others, so the form must not change.

use crate::{AddressError, DomainName, EmailAddress, LocalPart, delivery::DeliveredTo};

/// The header field in which a delivery names the masked address (an alias that hides the real address) to which the message was sent.
pub const MASK_FIELD: &str = "X-Angarium-Mask";

/// The header field that tells a recipient in the same organisation which colleague has written from a masked address.
pub const WRITER_FIELD: &str = "X-Angarium-Written-By";

/// The characters of the random code in a masked address: base32 without the letters that are easily confused.
const ALPHABET: &[u8; 32] = b"0123456789abcdefghjkmnpqrstvwxyz";
const RANDOM_CHARACTERS: usize = 8;
const CHECK_CHARACTERS: usize = 4;

/// Builds a masked address (an alias that hides the real address) from a prefix, a random code and a checksum. The prefix must be in
/// lower case.
pub fn address(
    prefix: &str,
    random: [u8; RANDOM_CHARACTERS],
    domain: &DomainName,
) -> Result<EmailAddress, AddressError> {
    let beginning = format!("{prefix}.{}", characters(&random));
    EmailAddress::parse_utf8(&format!("{beginning}{}@{domain}", checksum(&beginning)))
}

/// Whether an address, with or without a `+tag`, looks like a masked address: its local part ends with a dot and a code with a valid
/// checksum.
pub fn has_form(address: &EmailAddress) -> bool {
    without_tag(address.local().as_str()).is_some()
}

/// If `address` has the form of a masked address, returns it in lower case and without its subaddress tag. A tag may begin with any
/// separator, because `smtp.tag_separators` can change, and mail to a blocked masked address must never reach a catch-all.
pub fn untagged(address: &EmailAddress) -> Option<EmailAddress> {
    let local = LocalPart::from_content(&without_tag(address.local().as_str())?.to_ascii_lowercase()).ok()?;
    EmailAddress::new(local, address.domain().clone()).ok()
}

/// Strips the subaddress tag from the local part of a masked address. `None` if the local part has no code with a valid checksum.
fn without_tag(local: &str) -> Option<&str> {
    let local = local.split('+').next().unwrap_or_default();
    local.match_indices('.').find_map(|(dot, _)| {
        let (mask, tag) = local.split_at_checked(dot + 1 + RANDOM_CHARACTERS + CHECK_CHARACTERS)?;
        let (_, code) = mask.split_at(dot + 1);
        if !mask.is_ascii() || code.contains('.') || tag.starts_with(char::is_alphanumeric) {
            return None;
        }

        let lower_case = mask.to_ascii_lowercase();
        let (beginning, check) = lower_case.split_at(mask.len() - CHECK_CHARACTERS);
        (checksum(beginning) == check).then_some(mask)
    })
}

/// The masked address (an alias that hides the real address) to which a stored message was delivered, if any.
pub fn of_header(header: &[u8]) -> Option<EmailAddress> {
    DeliveredTo::of_header(header)?.mask().cloned()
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
            ("shop.ds7tpsfcc528-news@example.org", true),
            ("shop.ds7tpsfcc5289@example.org", false),
            ("shop.ds7tpsfcc529@example.org", false),
            ("anna.christiansen@example.org", false),
        ] {
            let address = EmailAddress::parse_utf8(text).unwrap();
            assert_eq!(has_form(&address), is_mask, "{text}");
        }
    }
}
