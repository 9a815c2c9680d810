//! Writes the elements of reports.

use quick_xml::escape::partial_escape;

/// Writes XML elements that have only text, from their names and values.
pub(super) fn leaves(values: &[(&str, &str)]) -> String {
    let mut xml = String::new();
    for (name, text) in values {
        xml += &format!("<{name}>{}</{name}>", partial_escape(*text));
    }
    xml
}

/// An element around [`leaves`].
pub(super) fn element(name: &str, values: &[(&str, &str)]) -> String {
    format!("<{name}>{}</{name}>", leaves(values))
}
