//! Tables of the settings of the old programs that need nothing done, or for which nothing can be done.

use crate::plan::Plan;

pub(crate) const UNKNOWN: &str = "adopt does not know this setting, and does not take it over; check config --explain lists those of Angarium";

/// What becomes of a known setting.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Handling {
    Kept,
    /// The setting is kept, and its effects have items of their own in the plan.
    Elsewhere,
    Changed,
    NotNeeded,
    NotPossible,
}

/// A row of a table of known settings: their names with spaces between them, what becomes of them, and why. A `*` at either end of a
/// name stands for any text.
pub(crate) type Known = (&'static str, Handling, &'static str);

/// Adds a setting to the plan, as the first row of `table` that names it says. An unknown setting is listed too, but does not block the
/// switch: any loss that the comparison of both servers finds is listed separately.
pub(crate) fn plan_known(plan: &mut Plan, item: String, name: &str, table: &[Known]) {
    match find(name, table) {
        Some(&(_, Handling::Kept, detail)) => plan.kept(item, detail),
        Some(&(_, Handling::Elsewhere, detail)) => plan.kept_elsewhere(item, detail),
        Some(&(_, Handling::Changed, detail)) => plan.changed(item, detail),
        Some(&(_, Handling::NotNeeded, reason)) => plan.not_needed(item, reason),
        Some(&(_, Handling::NotPossible, detail)) => plan.impossible(item, detail),
        None => plan.changed(item, UNKNOWN),
    };
}

pub(crate) fn find<'t>(name: &str, table: &'t [Known]) -> Option<&'t Known> {
    let is_meant = |pattern: &str| match (pattern.strip_prefix('*'), pattern.strip_suffix('*')) {
        (Some(end), _) => name.ends_with(end),
        (_, Some(start)) => name.starts_with(start),
        _ => name == pattern,
    };
    table
        .iter()
        .find(|(names, ..)| names.split_whitespace().any(is_meant))
}
