//! The MIME parts of the message: loops over them, their headers and their texts. RFC 5703
//!
//! Parts are numbered in the order in which they begin, and 0 is the message itself. Only what a script asks for is read, once.

use std::{
    collections::{BTreeMap, btree_map::Entry},
    ops::Range,
};

use message::{
    line_ends::normalize,
    structure::{MAX_HEADER, MimePart, PartKind},
};

use super::{
    Flow, LOOKUP_STEPS, NODE_STEPS, Run,
    conditions::PARSE_STEPS,
    variables::{cut, modified},
};
use crate::{
    Checked, Error,
    header::Header,
    parser::{Arguments, Node},
};

/// The most bytes of a part that `extracttext` decodes. HTML can have long style sheets before its first word.
const MAX_EXTRACTED_BYTES: u64 = 128 << 10;

#[derive(Default)]
pub(super) struct Parts {
    all: Option<Vec<MimePart>>,
    headers: BTreeMap<usize, Header<'static>>,
    texts: BTreeMap<usize, String>,
    /// The number of the part that the innermost `foreverypart` loop is visiting.
    current: Option<usize>,
}

impl Run<'_> {
    /// Runs a `foreverypart` loop. The outermost loop begins with the message itself. An inner one visits the parts within the
    /// current part.
    pub(super) fn for_every_part(&mut self, node: &Node) -> Result<Flow, Error> {
        let error = |why| Error::new(node.line, why);
        let outer = self.parts.current;
        let numbers = self.with_descendants(outer.unwrap_or(0)).map_err(error)?;

        let mut flow = Flow::Next;
        for number in numbers.skip(usize::from(outer.is_some())) {
            self.steps.add(NODE_STEPS).map_err(error)?;
            self.parts.current = Some(number);
            flow = self.block(&node.block)?;
            if flow != Flow::Next {
                break;
            }
        }
        self.parts.current = outer;

        Ok(match flow {
            Flow::Break(None) => Flow::Next,
            Flow::Break(name) if name.as_deref() == node.arguments.get("name") => Flow::Next,
            other => other,
        })
    }

    /// The parts whose headers a test reads.
    pub(super) fn tested_parts(&mut self, arguments: &Arguments) -> Checked<Range<usize>> {
        let first = self.parts.current.filter(|_| arguments.has("mime")).unwrap_or(0);
        if arguments.has("anychild") {
            self.with_descendants(first)
        } else {
            Ok(first..first + 1)
        }
    }

    fn with_descendants(&mut self, number: usize) -> Checked<Range<usize>> {
        if self.parts.all.is_none() {
            self.steps.add(LOOKUP_STEPS)?;
        }
        let all = self.parts.all.get_or_insert_with(|| self.account.parts());

        let depth = all.get(number).map_or(u8::MAX, |part| part.depth);
        let following = all.iter().skip(number + 1);
        let descendants = following.take_while(|part| part.depth > depth).count();
        self.steps.add(descendants)?;
        Ok(number..number + 1 + descendants)
    }

    /// Whether a reader would offer something to download.
    pub(super) fn has_attachment(&mut self) -> Checked<bool> {
        let count = self.with_descendants(0)?.len();
        self.steps.add(NODE_STEPS * count)?;
        Ok(self
            .parts
            .all
            .as_deref()
            .is_some_and(search::parts::has_attachment))
    }

    /// Reads the header of a part, so that [`Parts::header`] has it.
    pub(super) fn read_header(&mut self, number: usize) -> Checked {
        if number > 0
            && let Some(part) = self.parts.all.iter().flatten().nth(number)
            && let Entry::Vacant(entry) = self.parts.headers.entry(number)
        {
            let end = part.body_start.min(part.header_start + MAX_HEADER as u64);
            let bytes = self.account.read(part.header_start..end);
            self.steps.add(PARSE_STEPS * bytes.len())?;
            entry.insert(Header::of_part(&normalize(&bytes)));
        }
        Ok(())
    }

    /// Sets a variable to the text of the current part, as a reader sees it. A part that contains others has none.
    pub(super) fn extract_text(&mut self, arguments: &Arguments) -> Checked {
        let number = self.parts.current.unwrap_or(0);
        if let Some(part) = self.parts.all.iter().flatten().nth(number)
            && part.kind == PartKind::Leaf
            && let Entry::Vacant(entry) = self.parts.texts.entry(number)
        {
            let end = part.body_end.min(part.body_start + MAX_EXTRACTED_BYTES);
            let bytes = self.account.read(part.body_start..end);
            self.steps.add(bytes.len())?;

            let mut text = search::displayed(part, &bytes);
            if part.media.sub() == "html" {
                text = Vec::from_iter(text.split_whitespace()).join(" ");
            }
            entry.insert(cut(&text));
        }

        let text = self.parts.texts.get(&number).map_or("", String::as_str);
        self.steps.add(text.len())?;
        let wanted = arguments
            .number("first")
            .map_or(usize::MAX, |first| first as usize);
        let value = modified(text.chars().take(wanted).collect(), arguments);
        self.variables.set(arguments.text("variable"), &value)
    }
}

impl Parts {
    /// The header of a part that has been read. `None` for the message itself, whose header scripts can edit.
    pub(super) fn header(&self, number: usize) -> Option<&Header<'static>> {
        self.headers.get(&number)
    }
}
