//! One kind of tree for JSON, XML and lines of text, and the paths that select from it.

use anyhow::{Context, Result};
use dav::xml::{APPLE, CALDAV, CALENDARSERVER, CARDDAV, DAV, Xml, XmlNode};
use serde_json::Value;

use super::text::matches;

const PREFIXES: [(&str, &str); 5] = [
    (DAV, "d:"),
    (CALDAV, "c:"),
    (CARDDAV, "r:"),
    (CALENDARSERVER, "s:"),
    (APPLE, "a:"),
];

#[derive(Default)]
pub(super) struct Tree {
    pub(super) name: String,
    /// With that of its children.
    pub(super) text: String,
    pub(super) children: Vec<Tree>,
}

impl Tree {
    pub(super) fn leaf(name: &str, text: &str) -> Self {
        Self {
            name: name.to_owned(),
            text: text.to_owned(),
            children: Vec::new(),
        }
    }

    /// The children of an array are named by their index.
    pub(super) fn of_json(name: &str, value: &Value) -> Self {
        let mut tree = match value {
            Value::String(text) => Self::leaf(name, text),
            other => Self::leaf(name, &other.to_string()),
        };

        for (name, member) in value.as_object().into_iter().flatten() {
            tree.children.push(Self::of_json(name, member));
        }
        for (index, item) in value.as_array().into_iter().flatten().enumerate() {
            tree.children.push(Self::of_json(&index.to_string(), item));
        }
        tree
    }

    /// An attribute is a child whose name begins with `@`.
    pub(super) fn of_xml(element: &Xml) -> Self {
        let mut tree = match PREFIXES.iter().find(|(uri, _)| *uri == element.namespace) {
            Some((_, prefix)) => Self::leaf(&format!("{prefix}{}", element.name), ""),
            None => Self::leaf(&element.expanded_name(), ""),
        };

        for content in &element.content {
            match content {
                XmlNode::Text(text) => tree.text += text,
                XmlNode::Child(child) => tree.push(Self::of_xml(child)),
            }
        }
        for (name, value) in &element.attributes {
            tree.children.push(Self::leaf(&format!("@{name}"), value));
        }
        tree
    }

    /// The children are the unfolded lines, named by what is before their first `:` or `;`.
    pub(super) fn of_lines(text: &str) -> Self {
        let mut tree = Self::leaf("", &text.replace("\r\n ", ""));
        for line in tree.text.lines() {
            let name = line.split_once([':', ';']).map_or("", |(name, _)| name);
            tree.children.push(Self::leaf(name, line));
        }
        tree
    }

    pub(super) fn push(&mut self, child: Self) {
        self.text += &child.text;
        self.children.push(child);
    }

    /// The texts of what a path selects.
    pub(super) fn select(&self, path: &str) -> Result<Vec<String>> {
        let mut selected = Vec::new();
        self.collect(path, &mut selected)?;
        Ok(selected)
    }

    fn collect(&self, path: &str, selected: &mut Vec<String>) -> Result<()> {
        if let Some(parts) = path.strip_prefix('(') {
            let mut texts = Vec::new();
            for part in parts.trim_end_matches(')').split(',') {
                let first = self.select(part)?.into_iter().next();
                texts.push(first.unwrap_or("-".to_owned()));
            }
            selected.push(texts.join(" "));
            return Ok(());
        }

        if let Some(rest) = path.strip_prefix('[') {
            let (condition, rest) = rest.split_once(']').context("no ] in a path")?;
            let (inner, pattern) = condition.split_once('=').context("no = in a condition")?;
            let texts = self.select(inner)?;
            if texts.iter().any(|text| matches(pattern, text).is_some()) {
                self.collect(rest, selected)?;
            }
            return Ok(());
        }

        let step = path.trim_start_matches('/');
        let (name, rest) = step.split_at(step.find(['/', '[', '(']).unwrap_or(step.len()));
        match name {
            "" if !rest.is_empty() => self.collect(rest, selected)?,
            "" | "." => selected.push(self.text.clone()),
            "#length" => selected.push(self.text.len().to_string()),
            "#name" => selected.push(self.name.clone()),
            _ => {
                for child in &self.children {
                    if matches(name, &child.name).is_some() {
                        child.collect(rest, selected)?;
                    }
                    if path.starts_with("//") {
                        child.collect(path, selected)?;
                    }
                }
            }
        }
        Ok(())
    }

    /// Written like XML, for the message of a failure.
    pub(super) fn outline(&self) -> String {
        let children: String = self.children.iter().map(Self::outline).collect();
        let content = if children.is_empty() {
            &self.text
        } else {
            &children
        };
        format!("<{}>{content}</>", self.name)
    }
}
