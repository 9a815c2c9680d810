//! Makes every list a page, `{items, next}`, with the parameters `limit` and `after`.

use http_listener::http::invalid;
use operation_schema::{
    Problem,
    command::{Field, Kind},
    protocol::join,
};
use serde_json::{Map, Value, json};

/// The default and the maximum number of items on a page.
const DEFAULT_LIMIT: u64 = 100;
pub(crate) const MAX_LIMIT: u64 = 1000;

/// How the list of an operation is divided.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Paging {
    /// The operation pages its answer by itself.
    Own,
    /// The operation continues after a value of its first column.
    FirstColumn,
    /// The operation lists from the beginning; `after` is a position. For short lists, and those in memory.
    Position { has_limit: bool },
}

/// Collects one page from the parts of an answer.
pub(crate) struct PageCollector {
    paging: Paging,
    limit: usize,
    /// The position of the first item, and how many items there were so far.
    start: usize,
    seen: usize,
    items: Vec<Value>,
    next: Value,
    /// The other members of the operation's own page, besides its items.
    others: Map<String, Value>,
}

/// The schema of the list in an answer, if that is a list or a page.
pub(crate) fn list_schema(answer: &Value) -> Option<&Value> {
    match answer["type"] == "array" {
        true => Some(answer),
        false => answer
            .pointer("/properties/next")
            .and(answer.pointer("/properties/items")),
    }
}

impl Paging {
    /// The paging for an answer with this schema. Puts its parameters among the fields.
    pub(crate) fn of(answer: &Value, fields: &mut Vec<Field>) -> Option<Self> {
        list_schema(answer)?;
        let [has_limit, has_after] = [
            ("limit", "Items of a page: 100 unless given", Kind::Number),
            (
                "after",
                "The value of next in the previous page",
                Kind::Text(None),
            ),
        ]
        .map(|(name, about, kind)| {
            let is_own = fields.extract_if(.., |field| field.name == name).count() > 0;
            fields.push(Field {
                name: name.to_owned(),
                about: about.to_owned(),
                kind,
                is_many: false,
                is_required: false,
                is_argument: false,
            });
            is_own
        });
        Some(match has_after {
            true if answer["type"] == "array" => Self::FirstColumn,
            true => Self::Own,
            false => Self::Position { has_limit },
        })
    }

    /// Replaces `limit` and `after` in a request with what the operation needs. One more item shows that there is a next page.
    pub(crate) fn begin(self, request: &mut Map<String, Value>) -> Result<PageCollector, Problem> {
        let limit = request
            .remove("limit")
            .and_then(|limit| limit.as_u64())
            .unwrap_or(DEFAULT_LIMIT);
        if !(1..=MAX_LIMIT).contains(&limit) {
            return Err(invalid("limit", &format!("must be between 1 and {MAX_LIMIT}")));
        }
        let mut start = 0_u32;
        if matches!(self, Self::Position { .. })
            && let Some(Value::String(after)) = request.remove("after")
        {
            start = after
                .parse()
                .map_err(|_| invalid("after", "must be the value of next in a page"))?;
        }
        let needed = match self {
            Self::Own => Some(limit),
            Self::FirstColumn => Some(limit + 1),
            Self::Position { has_limit } => has_limit.then_some(u64::from(start) + limit + 1),
        };
        request.extend(needed.map(|needed| ("limit".to_owned(), needed.into())));
        Ok(PageCollector {
            paging: self,
            limit: limit as usize,
            start: start as usize,
            seen: 0,
            items: Vec::new(),
            next: Value::Null,
            others: Map::new(),
        })
    }
}

impl PageCollector {
    pub(crate) fn add(&mut self, mut part: Value) {
        if let Value::Object(mut page) = part {
            self.next = page.remove("next").unwrap_or_default();
            part = page.remove("items").unwrap_or_default();
            self.others = page;
        }
        if let Value::Array(items) = part {
            let before = self.start.saturating_sub(self.seen);
            self.seen += items.len();
            self.items.extend(items.into_iter().skip(before));
        }
    }

    /// Whether the rest of the answer is not needed.
    pub(crate) fn is_full(&self) -> bool {
        self.paging != Paging::Own && self.items.len() > self.limit
    }

    pub(crate) fn finish(mut self) -> Value {
        if self.is_full() {
            self.items.truncate(self.limit);
            let first_column = self.items.last().and_then(|row| row.as_object()?.values().next());
            self.next = match self.paging {
                Paging::FirstColumn => first_column.cloned().unwrap_or_default(),
                _ => (self.start + self.limit).to_string().into(),
            };
        }
        let mut page = json!({"items": self.items, "next": self.next});
        join(&mut page, self.others.into());
        page
    }
}
