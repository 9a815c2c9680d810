//! Reads a message, contact or appointment with its recipients and attachments. [MS-PST] §2.4.5

use std::io;

use mapi::{Attachment, Content, Item, Properties, Value, tag};

use super::{
    REPAIR,
    heap::Heap,
    nodes::{Node, Nodes, invalid, too_large},
};
use crate::MAX_MESSAGE;

const ATTACHMENTS_NODE: u32 = 0x671;
const RECIPIENTS_NODE: u32 = 0x692;
/// Values of the attachment method, which says how an attachment is stored.
const BY_VALUE: i64 = 1;
const EMBEDDED_MESSAGE: i64 = 5;
/// How deeply attached messages may be nested. Exchange allows 30 levels.
const MAX_NESTING: usize = 30;

pub(super) fn read(nodes: &mut dyn Nodes, id: u32) -> io::Result<Item> {
    let node = nodes.node(id)?;
    let allowance = MAX_MESSAGE;
    ItemReader { nodes, allowance }.item(node, 0)
}

struct ItemReader<'a> {
    nodes: &'a mut dyn Nodes,
    /// Bytes that the item may still take, with all that is attached to it.
    allowance: u64,
}

impl ItemReader<'_> {
    fn item(&mut self, node: Node, depth: usize) -> io::Result<Item> {
        let mut heap = Heap::read(self.nodes, node)?;
        let mut item = Item {
            properties: heap.properties(self.nodes)?,
            ..Item::default()
        };
        self.spend(item.properties.size())?;

        if let Some(table) = heap.children.get(&RECIPIENTS_NODE) {
            item.recipients = Heap::read(self.nodes, *table)?.rows(self.nodes)?;
        }
        for recipient in &mut item.recipients {
            recipient.inherit_code_page(&item.properties);
            self.spend(recipient.size())?;
        }

        let Some(table) = heap.children.get(&ATTACHMENTS_NODE) else {
            return Ok(item);
        };
        for id in Heap::read(self.nodes, *table)?.row_ids()? {
            self.spend(1024)?;
            let mut properties = Properties::default();
            let content = heap
                .child(id)
                .and_then(|node| self.attachment(node, &mut properties, depth));
            let content = match content {
                Ok(content) => content,
                Err(why) if why.kind() == io::ErrorKind::FileTooLarge => return Err(why),
                Err(why) => Content::Missing(format!("it is damaged ({why}); {REPAIR}")),
            };
            properties.inherit_code_page(&item.properties);
            item.attachments.push(Attachment { properties, content });
        }
        Ok(item)
    }

    /// Reads an attachment. Fills in the `properties` as soon as they are known, so that a report can name an attachment that fails
    /// later.
    fn attachment(&mut self, node: Node, properties: &mut Properties, depth: usize) -> io::Result<Content> {
        let mut heap = Heap::read(self.nodes, node)?;
        *properties = heap.properties(self.nodes)?;
        self.spend(properties.size())?;

        let method = properties.number(tag::ATTACH_METHOD).unwrap_or(BY_VALUE);
        match (properties.take(tag::ATTACHED_DATA), method) {
            (Some(Value::Object(_)), EMBEDDED_MESSAGE) if depth == MAX_NESTING => {
                Err(invalid("messages are nested too deeply"))
            }
            (Some(Value::Object(id)), EMBEDDED_MESSAGE) => {
                Ok(Content::Message(Box::new(self.item(heap.child(id)?, depth + 1)?)))
            }
            (Some(Value::Object(id)), _) => {
                let bytes = self.nodes.data(heap.child(id)?)?.concat();
                self.spend(bytes.len() as u64)?;
                Ok(Content::File(bytes))
            }
            (Some(Value::Bytes(bytes)), _) if method == BY_VALUE || !bytes.is_empty() => {
                Ok(Content::File(bytes))
            }
            _ => Ok(Content::Missing(
                "the file has only its name or a link, not its content".to_owned(),
            )),
        }
    }

    fn spend(&mut self, bytes: u64) -> io::Result<()> {
        self.allowance = self.allowance.checked_sub(bytes).ok_or_else(too_large)?;
        Ok(())
    }
}
