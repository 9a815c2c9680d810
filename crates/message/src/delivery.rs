//! The recipient of a delivery, as this server has recorded it at the top of the stored message.
//!
//! The sender of a reply is chosen from this record alone. To, Cc and everything below the server's Received field are written by the
//! sender: a sender who could steer the choice with them could probe who is behind an address.

use crate::{
    EmailAddress,
    field::{split_field, split_header},
    mask,
};

/// The address at which a message has reached its mailbox.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DeliveredTo {
    /// A masked address, without a tag.
    Mask(EmailAddress),
    /// The user's address at the provider from which the message was fetched.
    ConnectedAccount(EmailAddress),
    /// The address in RCPT, such as an alias, a tagged address or a team's.
    Address(EmailAddress),
}

impl DeliveredTo {
    /// Reads the header of a stored message. `None` if no delivery has written its first fields, as in a draft or a sent copy.
    #[must_use]
    pub fn of_header(header: &[u8]) -> Option<Self> {
        let mut fields = split_header(header).map_while(split_field);
        let mut next_value = |wanted: &[u8]| {
            let (name, value) = fields.next()?;
            (name == wanted).then_some(value)
        };

        // Every delivery begins with these three fields.
        next_value(b"return-path")?;
        let named = address(next_value(b"x-original-to")?)?;
        next_value(b"delivered-to")?;

        for (name, value) in fields {
            match name.as_slice() {
                b"x-angarium-mask" => {
                    if let Some(mask) = address(value).as_ref().and_then(mask::untagged) {
                        return Some(Self::Mask(mask));
                    }
                }
                // The provider's text follows this field, without a Received field of this server.
                b"x-angarium-fetched" => {
                    let source = value.rsplitn(2, |byte| *byte == b';').last().and_then(address);
                    return Some(source.map_or(Self::Address(named), Self::ConnectedAccount));
                }
                b"received" => break,
                _ => {}
            }
        }
        Some(Self::Address(named))
    }

    /// The masked address, if the message came to one.
    #[must_use]
    pub const fn mask(&self) -> Option<&EmailAddress> {
        match self {
            Self::Mask(mask) => Some(mask),
            Self::ConnectedAccount(_) | Self::Address(_) => None,
        }
    }
}

fn address(value: &[u8]) -> Option<EmailAddress> {
    EmailAddress::parse_utf8(str::from_utf8(value).ok()?.trim()).ok()
}

#[cfg(test)]
mod tests {
    use super::{DeliveredTo, EmailAddress};

    const MASK: &str = "shop.ds7tpsfcc528@example.org";
    const OURS: &str = "Return-Path: <>\r\nX-Original-To: a+b@example.org\r\nDelivered-To: a@example.org\r\n";

    #[test]
    fn only_the_fields_of_this_server_count() {
        let address = |text| EmailAddress::parse_utf8(text).unwrap();
        let tagged = Some(DeliveredTo::Address(address("a+b@example.org")));
        let field = format!("X-Angarium-Mask: {MASK}\r\n");
        let fetched = "X-Angarium-Fetched: a@provider.example;\r\n\t2027-01-01T00:00:00Z\r\n";

        for (header, expected) in [
            (format!("{OURS}{field}"), Some(DeliveredTo::Mask(address(MASK)))),
            (format!("{OURS}Received: x\r\n{field}"), tagged.clone()),
            (format!("{OURS}\r\n{field}"), tagged),
            (
                format!("{OURS}{fetched}{field}"),
                Some(DeliveredTo::ConnectedAccount(address("a@provider.example"))),
            ),
            (format!("Received: x\r\n{OURS}{field}"), None),
            (field, None),
        ] {
            assert_eq!(DeliveredTo::of_header(header.as_bytes()), expected, "{header}");
        }
    }
}
