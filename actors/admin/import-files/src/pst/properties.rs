//! The properties of a folder, an item, a recipient or an attachment.

use std::collections::BTreeMap;

use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};
use message::Timestamp;

/// Seconds from 1601, where the times of Windows begin, to 1970.
const EPOCH_OFFSET: i64 = 11_644_473_600;
/// The year 4500. Outlook writes a later time for "none".
const NEVER: i64 = 79_839_129_600;

/// Bytes of each text from which a code page is guessed.
const MAX_SAMPLE: usize = 2048;

/// The ids of properties. [MS-OXPROPS]
pub(super) mod tag {
    pub(in crate::pst) const IMPORTANCE: u16 = 0x0017;
    pub(in crate::pst) const CLASS: u16 = 0x001a;
    pub(in crate::pst) const SUBJECT: u16 = 0x0037;
    pub(in crate::pst) const SUBMITTED: u16 = 0x0039;
    pub(in crate::pst) const AUTHOR_NAME: u16 = 0x0042;
    pub(in crate::pst) const AUTHOR_ADDRESS: u16 = 0x0065;
    pub(in crate::pst) const HEADER: u16 = 0x007d;
    pub(in crate::pst) const RECIPIENT_TYPE: u16 = 0x0c15;
    pub(in crate::pst) const SENDER_NAME: u16 = 0x0c1a;
    pub(in crate::pst) const SENDER_ADDRESS: u16 = 0x0c1f;
    pub(in crate::pst) const DELIVERED: u16 = 0x0e06;
    pub(in crate::pst) const FLAGS: u16 = 0x0e07;
    pub(in crate::pst) const RECORD_KEY: u16 = 0x0ff9;
    pub(in crate::pst) const BODY: u16 = 0x1000;
    pub(in crate::pst) const REPORT_TEXT: u16 = 0x1001;
    pub(in crate::pst) const RTF: u16 = 0x1009;
    pub(in crate::pst) const HTML: u16 = 0x1013;
    pub(in crate::pst) const MESSAGE_ID: u16 = 0x1035;
    pub(in crate::pst) const REFERENCES: u16 = 0x1039;
    pub(in crate::pst) const IN_REPLY_TO: u16 = 0x1042;
    pub(in crate::pst) const LAST_ACTION: u16 = 0x1081;
    pub(in crate::pst) const FLAG_STATUS: u16 = 0x1090;
    pub(in crate::pst) const DISPLAY_NAME: u16 = 0x3001;
    pub(in crate::pst) const ADDRESS: u16 = 0x3003;
    pub(in crate::pst) const CREATED: u16 = 0x3007;
    pub(in crate::pst) const SEARCH_KEY: u16 = 0x300b;
    pub(in crate::pst) const TOP_FOLDER: u16 = 0x35e0;
    pub(in crate::pst) const TRASH_FOLDER: u16 = 0x35e3;
    pub(in crate::pst) const SENT_FOLDER: u16 = 0x35e4;
    pub(in crate::pst) const CONTAINER_CLASS: u16 = 0x3613;
    pub(in crate::pst) const ATTACHED_DATA: u16 = 0x3701;
    pub(in crate::pst) const SHORT_FILE_NAME: u16 = 0x3704;
    pub(in crate::pst) const ATTACH_METHOD: u16 = 0x3705;
    pub(in crate::pst) const FILE_NAME: u16 = 0x3707;
    pub(in crate::pst) const MEDIA_TYPE: u16 = 0x370e;
    pub(in crate::pst) const CONTENT_ID: u16 = 0x3712;
    pub(in crate::pst) const SMTP_ADDRESS: u16 = 0x39fe;
    pub(in crate::pst) const HTML_CODE_PAGE: u16 = 0x3fde;
    pub(in crate::pst) const CODE_PAGE: u16 = 0x3ffd;
    pub(in crate::pst) const SENDER_SMTP_ADDRESS: u16 = 0x5d01;
    pub(in crate::pst) const AUTHOR_SMTP_ADDRESS: u16 = 0x5d02;
}

#[derive(Clone, Debug)]
pub(super) enum Value {
    /// Also a time, in tenths of a microsecond since 1601.
    Number(i64),
    /// Also text in a code page.
    Bytes(Vec<u8>),
    Text(String),
    List(Vec<Value>),
    /// The id of a child node.
    Object(u32),
}

#[derive(Clone, Debug, Default)]
pub(super) struct Properties(BTreeMap<u16, Value>);

impl Properties {
    pub(super) fn set(&mut self, tag: u16, value: Value) {
        self.0.insert(tag, value);
    }

    pub(super) fn get(&self, tag: u16) -> Option<&Value> {
        self.0.get(&tag)
    }

    pub(super) fn take(&mut self, tag: u16) -> Option<Value> {
        self.0.remove(&tag)
    }

    /// The texts of recipients and attachments are in the code page of their message.
    pub(super) fn inherit_code_page(&mut self, message: &Self) {
        if let Some(code_page) = message.number(tag::CODE_PAGE) {
            self.0.entry(tag::CODE_PAGE).or_insert(Value::Number(code_page));
        }
    }

    /// Guesses the code page of an item that names none from all of its short texts: one character is too little for that.
    pub(super) fn decode_together(&mut self, tags: &[u16]) {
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
        // A few Western names are too little as well, and are better guessed one by one.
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

    /// Roughly the bytes that they take.
    pub(super) fn size(&self) -> u64 {
        let size = |value: &Value| match value {
            Value::Bytes(bytes) => bytes.len(),
            Value::Text(text) => text.len(),
            _ => 0,
        };
        self.0.values().map(|value| 32 + size(value) as u64).sum()
    }

    pub(super) fn number(&self, tag: u16) -> Option<i64> {
        match self.get(tag)? {
            Value::Number(number) => Some(*number),
            _ => None,
        }
    }

    pub(super) fn bytes(&self, tag: u16) -> Option<&[u8]> {
        match self.get(tag)? {
            Value::Bytes(bytes) => Some(bytes),
            _ => None,
        }
    }

    /// The node that an entry id ends with.
    pub(super) fn node(&self, tag: u16) -> Option<u32> {
        self.bytes(tag)?.last_chunk().copied().map(u32::from_le_bytes)
    }

    /// `None` also if it is blank.
    pub(super) fn text(&self, tag: u16) -> Option<String> {
        text_of(self.get(tag)?, self.number(tag::CODE_PAGE))
    }

    pub(super) fn texts(&self, tag: u16) -> Vec<String> {
        let Some(Value::List(values)) = self.get(tag) else {
            return Vec::new();
        };
        values
            .iter()
            .filter_map(|value| text_of(value, self.number(tag::CODE_PAGE)))
            .collect()
    }

    /// Seconds since 1970, which are negative before.
    pub(super) fn seconds(&self, tag: u16) -> Option<i64> {
        let ticks = self.number(tag).filter(|ticks| *ticks > 0)?;
        Some(ticks / 10_000_000 - EPOCH_OFFSET).filter(|seconds| *seconds < NEVER)
    }

    pub(super) fn time(&self, tag: u16) -> Option<Timestamp> {
        self.seconds(tag)?.try_into().ok().map(Timestamp::from_secs)
    }
}

pub(super) fn text_of(value: &Value, code_page: Option<i64>) -> Option<String> {
    let text = match value {
        Value::Text(text) => text.replace('\0', ""),
        Value::Bytes(bytes) => decode(bytes, code_page).replace('\0', ""),
        _ => return None,
    };
    Some(text).filter(|text| !text.trim().is_empty())
}

/// Without a usable code page, it is guessed. 1200, for UTF-16, only says that the item has such texts elsewhere.
pub(super) fn decode(bytes: &[u8], code_page: Option<i64>) -> String {
    let label = code_page
        .filter(|number| *number != 1200)
        .map(|number| format!("cp{number}"));
    let labelled = label.and_then(|label| search::decode::charset(label.as_bytes(), bytes));
    labelled
        .or_else(|| search::decode::charset(b"utf-8", bytes))
        .unwrap_or_default()
}
