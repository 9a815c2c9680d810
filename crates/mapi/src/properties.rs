//! The properties of a folder, an item, a recipient or an attachment.

use std::collections::BTreeMap;

use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};
use message::Timestamp;

/// Seconds from 1601, where the times of Windows begin, to 1970.
const EPOCH_OFFSET: i64 = 11_644_473_600;
/// The year 4500. Outlook writes a later time for "none".
const NEVER: i64 = 79_839_129_600;

/// The most bytes of each text that are sampled to guess a code page.
const MAX_SAMPLE: usize = 2048;

/// The ids of properties. [MS-OXPROPS]
#[expect(missing_docs, reason = "the specification describes each id")]
pub mod tag {
    pub const IMPORTANCE: u16 = 0x0017;
    pub const CLASS: u16 = 0x001a;
    pub const SUBJECT: u16 = 0x0037;
    pub const SUBMITTED: u16 = 0x0039;
    pub const AUTHOR_NAME: u16 = 0x0042;
    pub const START_DATE: u16 = 0x0060;
    pub const END_DATE: u16 = 0x0061;
    pub const RESPONSE_REQUESTED: u16 = 0x0063;
    pub const AUTHOR_ADDRESS: u16 = 0x0065;
    pub const TOPIC: u16 = 0x0070;
    pub const HEADER: u16 = 0x007d;
    pub const CORRELATION_KEY: u16 = 0x007f;
    pub const RECIPIENT_TYPE: u16 = 0x0c15;
    pub const SENDER_NAME: u16 = 0x0c1a;
    pub const SENDER_ADDRESS: u16 = 0x0c1f;
    pub const DELIVERED: u16 = 0x0e06;
    pub const FLAGS: u16 = 0x0e07;
    pub const RECORD_KEY: u16 = 0x0ff9;
    pub const BODY: u16 = 0x1000;
    pub const REPORT_TEXT: u16 = 0x1001;
    pub const RTF: u16 = 0x1009;
    pub const HTML: u16 = 0x1013;
    pub const MESSAGE_ID: u16 = 0x1035;
    pub const REFERENCES: u16 = 0x1039;
    pub const IN_REPLY_TO: u16 = 0x1042;
    pub const LAST_ACTION: u16 = 0x1081;
    pub const FLAG_STATUS: u16 = 0x1090;
    pub const DISPLAY_NAME: u16 = 0x3001;
    pub const ADDRESS: u16 = 0x3003;
    pub const CREATED: u16 = 0x3007;
    pub const SEARCH_KEY: u16 = 0x300b;
    pub const TOP_FOLDER: u16 = 0x35e0;
    pub const TRASH_FOLDER: u16 = 0x35e3;
    pub const SENT_FOLDER: u16 = 0x35e4;
    pub const CONTAINER_CLASS: u16 = 0x3613;
    pub const ATTACHED_DATA: u16 = 0x3701;
    pub const SHORT_FILE_NAME: u16 = 0x3704;
    pub const ATTACH_METHOD: u16 = 0x3705;
    pub const FILE_NAME: u16 = 0x3707;
    pub const MEDIA_TYPE: u16 = 0x370e;
    pub const CONTENT_ID: u16 = 0x3712;
    pub const SMTP_ADDRESS: u16 = 0x39fe;
    pub const HTML_CODE_PAGE: u16 = 0x3fde;
    pub const CODE_PAGE: u16 = 0x3ffd;
    pub const SENDER_SMTP_ADDRESS: u16 = 0x5d01;
    pub const AUTHOR_SMTP_ADDRESS: u16 = 0x5d02;
}

/// The value of a property.
#[derive(Clone, Debug)]
pub enum Value {
    /// An integer or boolean, or a time in tenths of a microsecond since 1601.
    Number(i64),
    /// Binary data, or text in a code page.
    Bytes(Vec<u8>),
    /// Text that was stored as UTF-16.
    Text(String),
    /// The values of a property that has several.
    List(Vec<Value>),
    /// The id of a child node in a data file.
    Object(u32),
}

/// Properties by their ids.
#[derive(Clone, Debug, Default)]
pub struct Properties(BTreeMap<u16, Value>);

impl Properties {
    /// Adds or replaces a property.
    pub fn set(&mut self, tag: u16, value: Value) {
        self.0.insert(tag, value);
    }

    /// The value of a property, of any type.
    pub fn get(&self, tag: u16) -> Option<&Value> {
        self.0.get(&tag)
    }

    /// Removes a property, and returns its value.
    pub fn take(&mut self, tag: u16) -> Option<Value> {
        self.0.remove(&tag)
    }

    /// Takes over the code page of `message`. The texts of recipients and attachments are in the code page of their message.
    pub fn inherit_code_page(&mut self, message: &Self) {
        if let Some(code_page) = message.number(tag::CODE_PAGE) {
            self.0.entry(tag::CODE_PAGE).or_insert(Value::Number(code_page));
        }
    }

    /// Guesses the code page of an item that names none from all of its short texts: one character is too little for that.
    pub fn decode_together(&mut self, tags: &[u16]) {
        if self.number(tag::CODE_PAGE).is_some() {
            return;
        }

        // The header and the HTML of a message have their own character sets.
        let mut unknown = Vec::new();
        for &tag in tags.iter().filter(|tag| ![tag::HEADER, tag::HTML].contains(tag)) {
            if let Some(bytes) = self.bytes(tag)
                && bytes.len() <= MAX_SAMPLE
                && str::from_utf8(bytes).is_err()
            {
                unknown.push((tag, bytes.to_vec()));
            }
        }
        if unknown.len() < 2 {
            return;
        }

        let mut detector = EncodingDetector::new(Iso2022JpDetection::Deny);
        for (_, bytes) in &unknown {
            detector.feed(bytes, false);
            detector.feed(b" ", false);
        }
        // Use the joint guess only for multi-byte encodings. A few Western names are too little text for it, and are better guessed
        // one by one.
        let encoding = detector.guess(None, Utf8Detection::Deny);
        if !encoding.is_single_byte() {
            for (tag, bytes) in unknown {
                self.set(
                    tag,
                    Value::Text(encoding.decode_without_bom_handling(&bytes).0.into_owned()),
                );
            }
        }
    }

    /// The approximate size of all properties, in bytes.
    pub fn size(&self) -> u64 {
        let size = |value: &Value| match value {
            Value::Bytes(bytes) => bytes.len(),
            Value::Text(text) => text.len(),
            _ => 0,
        };
        self.0.values().map(|value| 32 + size(value) as u64).sum()
    }

    /// Whether a property is true, or a number other than zero.
    pub(crate) fn is_set(&self, tag: u16) -> bool {
        self.number(tag).is_some_and(|number| number != 0)
    }

    /// The value of an integer or a boolean.
    pub fn number(&self, tag: u16) -> Option<i64> {
        match self.get(tag)? {
            Value::Number(number) => Some(*number),
            _ => None,
        }
    }

    /// The value of a binary property, or an undecoded text.
    pub fn bytes(&self, tag: u16) -> Option<&[u8]> {
        match self.get(tag)? {
            Value::Bytes(bytes) => Some(bytes),
            _ => None,
        }
    }

    /// Reads a property that holds a MAPI entry id, and returns its last four bytes: the id of a node in an Outlook data file.
    pub fn node(&self, tag: u16) -> Option<u32> {
        self.bytes(tag)?.last_chunk().copied().map(u32::from_le_bytes)
    }

    /// The text of a property; `None` if it is missing or blank.
    pub fn text(&self, tag: u16) -> Option<String> {
        text_of(self.get(tag)?, self.number(tag::CODE_PAGE))
    }

    /// The texts of a list that are not blank.
    pub fn texts(&self, tag: u16) -> Vec<String> {
        let Some(Value::List(values)) = self.get(tag) else {
            return Vec::new();
        };
        values
            .iter()
            .filter_map(|value| text_of(value, self.number(tag::CODE_PAGE)))
            .collect()
    }

    /// The value of a time property in seconds since 1970, negative for earlier times.
    pub fn seconds(&self, tag: u16) -> Option<i64> {
        let ticks = self.number(tag).filter(|ticks| *ticks > 0)?;
        Some(ticks / 10_000_000 - EPOCH_OFFSET).filter(|seconds| *seconds < NEVER)
    }

    /// The value of a time from 1970 on.
    pub fn time(&self, tag: u16) -> Option<Timestamp> {
        self.seconds(tag)?.try_into().ok().map(Timestamp::from_secs)
    }
}

/// Decodes a text; `None` if it is blank or the value has another type.
pub fn text_of(value: &Value, code_page: Option<i64>) -> Option<String> {
    let text = match value {
        Value::Text(text) => text.replace('\0', ""),
        Value::Bytes(bytes) => decode(bytes, code_page).replace('\0', ""),
        _ => return None,
    };
    Some(text).filter(|text| !text.trim().is_empty())
}

/// Decodes text in a code page, which is guessed if none is usable. The code page 1200 (UTF-16) only says that the item has such
/// texts elsewhere.
pub(crate) fn decode(bytes: &[u8], code_page: Option<i64>) -> String {
    let label = code_page
        .filter(|number| *number != 1200)
        .map(|number| format!("cp{number}"));
    let labelled = label.and_then(|label| search::decode::charset(label.as_bytes(), bytes));
    labelled
        .or_else(|| search::decode::charset(b"utf-8", bytes))
        .unwrap_or_default()
}
