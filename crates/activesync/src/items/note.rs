//! A note as a VJOURNAL. MS-ASNOTE

use calendar::Component;

use super::{
    edit::{ItemContext, ItemEdit},
    fields,
    times::{compact, parse_time},
};
use crate::{Element, tags::notes};

pub(super) fn show(entry: &Component, context: &ItemContext) -> Vec<Element> {
    let modified = entry
        .value("LAST-MODIFIED")
        .or(entry.value("DTSTAMP"))
        .and_then(parse_time);
    vec![
        fields::text(notes::Subject, entry, "SUMMARY"),
        notes::MessageClass.text("IPM.StickyNote"),
        notes::LastModifiedDate.text(modified.map(compact).unwrap_or_default()),
        fields::list([notes::Categories, notes::Category], entry, "CATEGORIES"),
        fields::body(entry, "DESCRIPTION", context),
    ]
}

pub(super) fn change(entry: &mut Component, edit: &ItemEdit, context: &ItemContext) {
    let before = entry.clone();
    fields::change_text(notes::Subject, entry, "SUMMARY", edit);
    fields::change_list(notes::Categories, entry, "CATEGORIES", edit);
    fields::change_body(entry, "DESCRIPTION", edit);
    fields::stamp(entry, &before, context);
}
