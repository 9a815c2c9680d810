//! What `RETURN` asks of SEARCH and SORT, and the ESEARCH reply. RFC 4731, RFC 5182, RFC 5267 §3, RFC 9394

use crate::{
    failure::{Result, bad},
    numbers::{NumberSet, PartialRange},
    parser::Parser,
    string::put,
};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ReturnOptions {
    min: bool,
    max: bool,
    all: bool,
    count: bool,
    pub(crate) save: bool,
    partial: Option<PartialRange>,
}

impl ReturnOptions {
    /// The default options, for a command that names none: only ALL.
    pub(crate) fn all() -> Self {
        Self {
            all: true,
            ..Self::default()
        }
    }

    /// Reads `RETURN (…)` if it comes next.
    pub(crate) fn parse(args: &mut Parser<'_>) -> Result<Option<Self>> {
        if !args.is_at(" RETURN (") {
            return Ok(None);
        }

        let mut options = Self::default();
        args.require(" RETURN")?.options(|option, args| {
            match option {
                "MIN" => options.min = true,
                "MAX" => options.max = true,
                "COUNT" => options.count = true,
                "SAVE" => options.save = true,
                "ALL" if options.partial.is_none() => options.all = true,
                "PARTIAL" if options.partial.is_none() && !options.all => {
                    options.partial = Some(args.space()?.partial_range()?);
                }
                _ => return Err(bad("unknown or conflicting option")),
            }
            Ok(())
        })?;
        options.all |= options == Self::default();
        Ok(Some(options))
    }

    /// Whether the options ask for an ESEARCH reply. SAVE alone does not.
    pub(super) const fn has_reply(self) -> bool {
        self.all || self.count || self.min || self.max || self.partial.is_some()
    }

    /// The subset of the results that MIN, MAX and PARTIAL return, or `None` if the options concern all results. The saved result
    /// `$` and the reply's MODSEQ cover this subset too.
    pub(super) fn returned_subset(self, results: &[u32]) -> Option<NumberSet> {
        if self.all || self.count || !self.has_reply() {
            return None;
        }

        let page = self.partial.map(|range| page(range, results)).unwrap_or_default();
        let first = results.first().filter(|_| self.min);
        let last = results.last().filter(|_| self.max);
        let numbers = page.iter().chain(first).chain(last);
        Some(NumberSet::of_ranges(numbers.map(|number| *number..=*number)))
    }

    /// Appends the items of the ESEARCH reply. MIN and MAX are the first and the last result, even if SORT has ordered the
    /// results.
    pub(super) fn write(self, results: &[u32], out: &mut Vec<u8>) {
        if let Some(first) = results.first().filter(|_| self.min) {
            put!(*out, " MIN ", first);
        }
        if let Some(last) = results.last().filter(|_| self.max) {
            put!(*out, " MAX ", last);
        }
        if self.count {
            put!(*out, " COUNT ", results.len());
        }
        if self.all && !results.is_empty() {
            put!(*out, " ALL ");
            write_in_order(results, out);
        }

        if let Some(range) = self.partial {
            let sign = if range.is_from_end { "-" } else { "" };
            put!(*out, " PARTIAL (", sign, range.first, ":", sign, range.last, " ");
            match page(range, results) {
                [] => put!(*out, "NIL"),
                page => write_in_order(page, out),
            }
            put!(*out, ")");
        }
    }
}

fn page(range: PartialRange, results: &[u32]) -> &[u32] {
    let positions = range.select_page(&NumberSet::of_ranges(std::iter::once(1..=results.len() as u32)));
    let Some((first, last)) = positions.at(1).zip(positions.last()) else {
        return &[];
    };
    results.get(first as usize - 1..last as usize).unwrap_or_default()
}

/// Appends numbers in their given order, as in `7,2:4,1`. Only ascending numbers form a range, because `4:2` means the same as
/// `2:4`.
fn write_in_order(numbers: &[u32], out: &mut Vec<u8>) {
    let runs = numbers.chunk_by(|number, next| number.checked_add(1) == Some(*next));
    for (index, run) in runs.enumerate() {
        if index > 0 {
            put!(*out, ",");
        }
        match run {
            [first, .., last] => put!(*out, first, ":", last),
            _ => run.iter().for_each(|only| put!(*out, only)),
        }
    }
}
