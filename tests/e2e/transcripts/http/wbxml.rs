//! The WBXML of ActiveSync, written as XML. `tests/interop/activesync.py` compares the codec with libwbxml.

use std::collections::BTreeSet;

use activesync::{Element, Tag, wbxml};
use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use data_encoding::BASE64;
use dav::xml::Xml;

use super::{text::from_bytes, tree::Tree};

/// Returns the name of the root, which is the command, and the document.
pub(super) fn encode(xml: &str) -> Result<(String, Vec<u8>)> {
    let pages: BTreeSet<_> = Tag::all().map(|(_, page, _)| page).collect();
    let prefixes: String = pages
        .iter()
        .map(|page| format!(" xmlns:{page}='{page}'"))
        .collect();
    let document = Xml::parse(format!("<all{prefixes}>{xml}</all>").as_bytes())?;

    let root = document.children().next().context("no element")?;
    Ok((root.name.to_string(), wbxml::encode(&element(root, "")?)))
}

/// An element without a prefix is in the code page of its parent.
fn element(xml: &Xml, inherited: &str) -> Result<Element> {
    let wanted = if xml.namespace.is_empty() {
        inherited
    } else {
        &*xml.namespace
    };
    let found =
        Tag::all().find(|(_, page, name)| *name == xml.name && (wanted.is_empty() || *page == wanted));
    let (tag, page, name) = found.with_context(|| format!("no tag {wanted}:{}", xml.name))?;

    if matches!(name, "Mime" | "Content") {
        return Ok(tag.opaque(BASE64.decode(xml.text().as_bytes())?));
    }
    if xml.children().next().is_none() {
        return Ok(tag.text(xml.text().trim()));
    }
    let children = xml.children().map(|child| element(child, page));
    Ok(tag.with(children.collect::<Result<Vec<_>>>()?))
}

/// The names in the tree have no prefixes.
pub(super) fn decode(body: &[u8]) -> Result<Tree> {
    tree(&wbxml::decode(&Bytes::copy_from_slice(body))?)
}

/// The first part is the document; the others become its children `part`. MS-ASCMD §2.2.1.10.1
pub(super) fn decode_multipart(body: &[u8]) -> Result<Tree> {
    let (numbers, _) = body.as_chunks::<4>();
    let number = |index: usize| u32::from_le_bytes(numbers[index]) as usize;
    let part = |index: usize| &body[number(1 + 2 * index)..][..number(2 + 2 * index)];

    let count = number(0);
    let length: usize = (0..count).map(|index| 8 + part(index).len()).sum();
    ensure!(body.len() == 4 + length, "the parts do not fill the body");

    let mut tree = decode(part(0))?;
    for index in 1..count {
        tree.push(Tree::leaf("part", &from_bytes(part(index))));
    }
    Ok(tree)
}

fn tree(element: &Element) -> Result<Tree> {
    let found = Tag::all().find(|(tag, ..)| *tag == element.tag);
    let (.., name) = found.with_context(|| format!("an unknown tag {:?}", element.tag))?;

    let mut node = Tree::leaf(name, &from_bytes(&element.octets()));
    for child in element.children() {
        node.push(tree(child)?);
    }
    Ok(node)
}
