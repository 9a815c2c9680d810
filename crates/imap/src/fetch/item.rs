//! What FETCH can ask for. RFC 9051 §6.4.5

use std::ops::Range;

use crate::{
    failure::{Result, bad, no},
    parser::Parser,
    string::{astring, put, separate_item},
    summary::{FieldSelection, SectionText},
};

/// The most items in one FETCH command, and the most field names in one `HEADER.FIELDS`.
const MAX_ITEMS: usize = 256;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum FetchItem {
    Uid,
    Flags,
    ModSeq,
    Size,
    InternalDate,
    SaveDate,
    EmailId,
    ThreadId,
    Preview,
    Envelope,
    Body,
    BodyStructure,
    Section(Box<BodySection>),
}

/// `BODY[…]`, `BINARY[…]`, or one of the RFC822 items.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BodySection {
    /// The name of the item in the reply, such as `BODY[1.TEXT]`.
    pub(super) name: Vec<u8>,
    pub(super) part: Vec<u32>,
    pub(super) text: SectionText,
    pub(super) form: SectionForm,
    pub(super) partial: Range<u64>,
    sets_seen: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum SectionForm {
    Raw,
    Fields(FieldSelection),
    Decoded,
    DecodedSize,
}

impl FetchItem {
    /// Parses one item, a list, or a macro.
    pub(crate) fn parse_all(parser: &mut Parser<'_>) -> Result<Vec<Self>> {
        let full = [
            Self::Flags,
            Self::InternalDate,
            Self::Size,
            Self::Envelope,
            Self::Body,
        ];
        for (name, length) in [("FAST", 3), ("ALL", 4), ("FULL", 5)] {
            if parser.accept(name) {
                return Ok(full.into_iter().take(length).collect());
            }
        }
        check_item_count(parser.one_or_list(Self::parse)?)
    }

    fn parse(parser: &mut Parser<'_>) -> Result<Self> {
        let name = parser.word()?;
        let whole = |text| Self::Section(BodySection::whole(&name, text));
        Ok(match name.as_str() {
            "UID" => Self::Uid,
            "FLAGS" => Self::Flags,
            "MODSEQ" => Self::ModSeq,
            "RFC822.SIZE" => Self::Size,
            "INTERNALDATE" => Self::InternalDate,
            "SAVEDATE" => Self::SaveDate,
            "EMAILID" => Self::EmailId,
            "THREADID" => Self::ThreadId,
            "PREVIEW" => {
                parser.accept(" (LAZY)");
                Self::Preview
            }
            "ENVELOPE" => Self::Envelope,
            "BODYSTRUCTURE" => Self::BodyStructure,
            "BODY" if !parser.is_at("[") => Self::Body,
            "RFC822" => whole(SectionText::All),
            "RFC822.HEADER" => whole(SectionText::Header),
            "RFC822.TEXT" => whole(SectionText::Text),
            "BODY" | "BODY.PEEK" => Self::Section(BodySection::parse(parser, &name, SectionForm::Raw)?),
            "BINARY" | "BINARY.PEEK" => {
                Self::Section(BodySection::parse(parser, &name, SectionForm::Decoded)?)
            }
            "BINARY.SIZE" => Self::Section(BodySection::parse(parser, &name, SectionForm::DecodedSize)?),
            _ => return Err(bad("unknown FETCH item")),
        })
    }

    /// Removes duplicate items, puts UID first because Thunderbird needs that, and puts body sections last.
    pub(crate) fn sort_and_deduplicate(mut items: Vec<Self>) -> Vec<Self> {
        items.sort_by_key(|item| (*item != Self::Uid, matches!(item, Self::Section(_))));
        let mut unique = Vec::new();
        for item in items {
            if !unique.contains(&item) {
                unique.push(item);
            }
        }
        unique
    }

    pub(crate) fn sets_seen(&self) -> bool {
        matches!(self, Self::Section(section) if section.sets_seen)
    }

    pub(super) fn is_whole_text(&self) -> bool {
        let Self::Section(section) = self else {
            return false;
        };
        let is_text = matches!(section.text, SectionText::All | SectionText::Text);
        is_text && section.part.is_empty() && section.partial == (0..u64::MAX)
    }

    pub(super) fn is_in_summary(&self) -> bool {
        match self {
            Self::Section(section) => matches!(section.form, SectionForm::Fields(_)),
            _ => matches!(self, Self::Envelope | Self::Body | Self::BodyStructure),
        }
    }
}

impl BodySection {
    fn whole(name: &str, text: SectionText) -> Box<Self> {
        Box::new(Self {
            name: name.trim_end_matches(".PEEK").into(),
            part: Vec::new(),
            text,
            form: SectionForm::Raw,
            partial: 0..u64::MAX,
            sets_seen: matches!(name, "BODY" | "BINARY" | "RFC822" | "RFC822.TEXT"),
        })
    }

    pub(super) fn parse(parser: &mut Parser<'_>, name: &str, form: SectionForm) -> Result<Box<Self>> {
        let mut section = Self::whole(name, SectionText::All);
        section.form = form;

        let mut has_more = !parser.require("[")?.is_at("]");
        put!(section.name, "[");
        while has_more && parser.is_at_digit() {
            let number = parser.positive()?;
            section.part.push(number);
            has_more = parser.accept(".");
            put!(section.name, number, if has_more { "." } else { "" });
        }
        if has_more {
            section.parse_text(parser)?;
        }
        parser.require("]")?;
        put!(section.name, "]");

        if section.form != SectionForm::DecodedSize && parser.accept("<") {
            let start: u64 = parser.number()?;
            section.partial.start = start;

            // A partial range without a length extends to the end of the section.
            if parser.accept(".") {
                section.partial.end = start + parser.number::<u64>()?;
            }
            parser.require(">")?;
            put!(section.name, "<", start, ">");
        }
        Ok(section)
    }

    fn parse_text(&mut self, parser: &mut Parser<'_>) -> Result<()> {
        let word = parser.word()?;
        put!(self.name, word);
        self.text = match word.as_str() {
            _ if self.form != SectionForm::Raw => return Err(bad("expected the number of a part")),
            "HEADER" | "HEADER.FIELDS" | "HEADER.FIELDS.NOT" => SectionText::Header,
            "TEXT" => SectionText::Text,
            "MIME" if !self.part.is_empty() => SectionText::Mime,
            _ => return Err(bad("unknown section")),
        };

        if word.starts_with("HEADER.FIELDS") {
            let names = check_item_count(parser.require(" (")?.separated(" ", Parser::text)?)?;
            parser.require(")")?;
            put!(self.name, " (");
            for name in &names {
                separate_item(&mut self.name);
                put!(self.name, astring(&name.to_ascii_uppercase()));
            }
            put!(self.name, ")");
            self.form = SectionForm::Fields(if word.ends_with(".NOT") {
                FieldSelection::all_but(names)
            } else {
                FieldSelection::only(names)
            });
        }
        Ok(())
    }
}

fn check_item_count<T>(items: Vec<T>) -> Result<Vec<T>> {
    if items.len() > MAX_ITEMS {
        return Err(no("[LIMIT] too many items"));
    }
    Ok(items)
}
