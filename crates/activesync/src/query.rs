//! What the URI of a request says, as text or in base64 (MS-ASHTTP §2.2.1.1.1).

use std::fmt;

use base64ct::{Base64Unpadded, Encoding as _};

use crate::{
    element::Element,
    tags::{self, Tag},
};

/// The most characters of the id or the type of a device.
const MAX_NAME: usize = 64;

/// A version of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Version {
    /// Version 14.0.
    V14_0 = 140,
    /// Version 14.1.
    V14_1 = 141,
    /// Version 16.0.
    V16_0 = 160,
    /// Version 16.1.
    V16_1 = 161,
}

impl Version {
    /// The versions that the server offers.
    pub const ALL: [Self; 4] = [Self::V14_0, Self::V14_1, Self::V16_0, Self::V16_1];

    /// The version in the header field `MS-ASProtocolVersion`.
    pub fn parse(text: &str) -> Option<Self> {
        Self::ALL
            .into_iter()
            .find(|known| known.to_string() == text.trim())
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", *self as u8 / 10, *self as u8 % 10)
    }
}

/// A command with the tags of its answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CommandTags {
    /// The command's code in base64 queries.
    code: u8,
    /// The command's name, as in `Cmd=` of a text query.
    pub name: &'static str,
    /// The root element of the command's request and response.
    pub root: Tag,
    /// The tag `Status` in the command's code page.
    pub status: Tag,
}

impl CommandTags {
    /// Builds this command's error response, with one of the status codes that are common to all commands. MS-ASCMD §2.2.2
    pub fn refusal(self, status: u8) -> Element {
        self.root.with([self.status.text(status)])
    }
}

macro_rules! commands {
    ($($code:literal $page:ident $name:ident,)+) => {
        [$(CommandTags { code: $code, name: stringify!($name), root: tags::$page::$name, status: tags::$page::Status }),+]
    };
}

/// The commands that are offered.
pub const COMMANDS: [CommandTags; 18] = commands! {
    0 airsync Sync,
    1 compose SendMail,
    2 compose SmartForward,
    3 compose SmartReply,
    9 hierarchy FolderSync,
    10 hierarchy FolderCreate,
    11 hierarchy FolderDelete,
    12 hierarchy FolderUpdate,
    13 moves MoveItems,
    14 estimate GetItemEstimate,
    15 meeting MeetingResponse,
    16 search Search,
    17 settings Settings,
    18 ping Ping,
    19 operations ItemOperations,
    20 provision Provision,
    21 resolve ResolveRecipients,
    23 find Find,
};

/// The query of a request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CommandQuery {
    /// The command, if it is offered.
    pub command: Option<CommandTags>,
    /// The id of the device.
    pub device: String,
    /// The type of the device.
    pub device_type: String,
    /// The protocol version. Only base64 queries have this and the following fields; otherwise they come in HTTP headers.
    pub version: Option<Version>,
    /// The key of the policy that the device has accepted.
    pub policy_key: Option<u32>,
    /// Whether attachments are wanted as parts of the response.
    pub multipart: bool,
}

impl CommandQuery {
    /// Reads a query from its names and values, which were decoded as those of a form. `None` if it names no valid device.
    pub fn parse<T: AsRef<str>>(pairs: &[(T, T)]) -> Option<Self> {
        let value = |wanted: &str| {
            let found = pairs
                .iter()
                .find(|(name, _)| name.as_ref().eq_ignore_ascii_case(wanted));
            found.map_or("", |(_, value)| value.as_ref())
        };
        let query = match pairs {
            // Form decoding has taken the base64 padding for the start of a value, and each plus for a space. Undo both.
            [(text, _)] => Self::of_base64(text.as_ref().replace(' ', "+").trim_end_matches('='))?,
            _ => Self {
                command: COMMANDS
                    .into_iter()
                    .find(|it| it.name.eq_ignore_ascii_case(value("Cmd"))),
                device: value("DeviceId").to_owned(),
                device_type: value("DeviceType").to_owned(),
                ..Self::default()
            },
        };
        let is_id = query
            .device
            .bytes()
            .all(|it| it.is_ascii_alphanumeric() || b"-_".contains(&it));
        let is_type = query.device_type.len() <= MAX_NAME && !query.device_type.contains(char::is_control);
        (is_id && is_type && (1..=MAX_NAME).contains(&query.device.len())).then_some(query)
    }

    fn of_base64(text: &str) -> Option<Self> {
        fn field<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
            let length = *rest.split_off_first()?;
            rest.split_off(..usize::from(length))
        }
        let octets = Base64Unpadded::decode_vec(text).ok()?;
        let (&[version, code, _, _], mut rest) = octets.split_first_chunk()?;
        let (device, policy_key, device_type) = (field(&mut rest)?, field(&mut rest)?, field(&mut rest)?);
        let mut query = Self {
            command: COMMANDS.into_iter().find(|it| it.code == code),
            // Write the device id as the same device would in a text query.
            device: match device.iter().all(u8::is_ascii_alphanumeric) {
                true => String::from_utf8_lossy(device).into_owned(),
                false => device.iter().map(|octet| format!("{octet:02X}")).collect(),
            },
            device_type: String::from_utf8_lossy(device_type).into_owned(),
            version: Version::ALL.into_iter().find(|known| *known as u8 == version),
            policy_key: policy_key.try_into().ok().map(u32::from_le_bytes),
            ..Self::default()
        };
        while let Some(parameter) = rest.split_off_first() {
            if let (7, [options, ..]) = (parameter, field(&mut rest)?) {
                query.multipart = options & 2 != 0;
            }
        }
        Some(query)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_example_of_the_specification() {
        let query = CommandQuery::parse(&[("jAAJBAp2MTQwRGV2aWNlAApTbWFydFBob25l", "")]).unwrap();
        assert_eq!(
            (query.command.unwrap().name, query.version),
            ("Sync", Some(Version::V14_0))
        );
        assert_eq!(
            (&*query.device, &*query.device_type),
            ("v140Device", "SmartPhone")
        );
    }

    #[test]
    fn a_binary_id_is_its_hex_form() {
        let octets = b"\xa1\x13\x09\x04\x03\x00\xfb\xef\x04\x01\x02\x00\x00\x02WP\x07\x01\x02";
        let text = Base64Unpadded::encode_string(octets).replace('+', " ");
        let query = CommandQuery::parse(&[(&*text, "=")]).unwrap();
        assert_eq!(
            (&*query.device, query.policy_key, query.multipart),
            ("00FBEF", Some(513), true)
        );
        let cut = Base64Unpadded::encode_string(&octets[..octets.len() - 1]);
        assert_eq!(CommandQuery::parse(&[(&*cut, "")]), None);
        assert_eq!(CommandQuery::parse(&[("Cmd", "Sync"), ("DeviceId", "a/b")]), None);
    }
}
