//! The properties or the table in a node. [MS-PST] §2.3

use std::{collections::BTreeMap, io};

use mapi::{
    Properties, Value,
    bytes::{array, cut_short, slice, u16_at, u32_at, utf16},
};

use super::{
    TYPE_BITS,
    nodes::{Node, Nodes, invalid, too_large},
};
use crate::MAX_MESSAGE;

const HEAP_SIGNATURE: u8 = 0xec;
const PROPERTIES_SIGNATURE: u8 = 0xbc;
const TABLE_SIGNATURE: u8 = 0x7c;
/// The most records of a B-tree, and the most rows of a table. Exchange allows a million items in a folder.
const MAX_RECORDS: usize = 4 << 20;

// Types of properties. [MS-OXCDATA] §2.11.1
const INTEGER: u16 = 0x0003;
const BOOLEAN: u16 = 0x000b;
const OBJECT: u16 = 0x000d;
const ANSI: u16 = 0x001e;
const UNICODE: u16 = 0x001f;
const TIME: u16 = 0x0040;
const BINARY: u16 = 0x0102;
const ANSI_LIST: u16 = 0x101e;
const UNICODE_LIST: u16 = 0x101f;

pub(super) struct Heap {
    blocks: Vec<Vec<u8>>,
    /// The node's subnodes. They hold the values that are too large for the heap, and the parts of a message.
    pub(super) children: BTreeMap<u32, Node>,
    /// How many bytes of values may still be read. The limit is needed because several properties can point to the same bytes.
    allowance: u64,
}

impl Heap {
    pub(super) fn read(nodes: &mut dyn Nodes, node: Node) -> io::Result<Self> {
        Ok(Self {
            blocks: nodes.data(node)?,
            children: nodes.children(node)?,
            allowance: MAX_MESSAGE,
        })
    }

    pub(super) fn properties(&mut self, nodes: &mut dyn Nodes) -> io::Result<Properties> {
        let records = self.records(self.root(PROPERTIES_SIGNATURE)?)?;
        let mut properties = Properties::default();
        let mut ansi_texts = Vec::new();
        for record in Vec::from_iter(records.into_iter().map(<[u8]>::to_vec)) {
            let kind = u16_at(&record, 2)?;
            let mut cell = slice(&record, 4, 4)?.to_vec();
            if kind == TIME {
                cell = self.content(nodes, u32_at(&cell, 0)?)?.concat();
            }
            if let Some(value) = self.value(nodes, kind, &cell)? {
                if kind == ANSI {
                    ansi_texts.push(u16_at(&record, 0)?);
                }
                properties.set(u16_at(&record, 0)?, value);
            }
        }
        properties.decode_together(&ansi_texts);
        Ok(properties)
    }

    /// The ids of a table's rows, in ascending order. They are the ids of the nodes that the rows stand for.
    pub(super) fn row_ids(&self) -> io::Result<Vec<u32>> {
        let index = self.allocation(u32_at(self.root(TABLE_SIGNATURE)?, 10)?)?;
        self.records(index)?
            .into_iter()
            .map(|record| u32_at(record, 0))
            .collect()
    }

    pub(super) fn rows(&mut self, nodes: &mut dyn Nodes) -> io::Result<Vec<Properties>> {
        let table = self.root(TABLE_SIGNATURE)?.to_vec();
        let [_, column_count] = array(&table, 0)?;
        let columns = slice(&table, 22, usize::from(column_count) * 8)?;
        let bitmap_start = usize::from(u16_at(&table, 6)?);
        let row_size = usize::from(u16_at(&table, 8)?).max(1);

        // A row never spans two blocks, so each block can be divided into rows by itself.
        let blocks = self.content(nodes, u32_at(&table, 14)?)?;
        let count = self.row_ids()?.len();
        let mut rows = Vec::new();
        for row in blocks
            .iter()
            .flat_map(|block| block.chunks_exact(row_size))
            .take(count)
        {
            let mut properties = Properties::default();
            for column in columns.as_chunks::<8>().0 {
                let [size, bit] = array(column, 6)?;
                let [present] = array(row, bitmap_start + usize::from(bit / 8))?;
                let cell = slice(row, u16_at(column, 4)?.into(), size.into())?;
                if present & (0x80 >> (bit % 8)) != 0
                    && let Some(value) = self.value(nodes, u16_at(column, 0)?, cell)?
                {
                    properties.set(u16_at(column, 2)?, value);
                }
            }
            rows.push(properties);
        }
        Ok(rows)
    }

    /// Reads the value of a cell. A cell has a number, or says where the value is. Types that no conversion needs give `None`.
    fn value(&mut self, nodes: &mut dyn Nodes, kind: u16, cell: &[u8]) -> io::Result<Option<Value>> {
        let mut content = || io::Result::Ok(self.content(nodes, u32_at(cell, 0)?)?.concat());
        Ok(Some(match kind {
            INTEGER => Value::Number(i32::from_le_bytes(array(cell, 0)?).into()),
            BOOLEAN => Value::Number(u8::from_le_bytes(array(cell, 0)?).into()),
            TIME if !cell.is_empty() => Value::Number(i64::from_le_bytes(array(cell, 0)?)),
            OBJECT => Value::Object(u32_at(&content()?, 0).unwrap_or_default()),
            ANSI | BINARY => Value::Bytes(content()?),
            UNICODE => Value::Text(utf16(&content()?)),
            ANSI_LIST => Value::List(list(&content()?, |it| Value::Bytes(it.to_vec()))),
            UNICODE_LIST => Value::List(list(&content()?, |it| Value::Text(utf16(it)))),
            _ => return Ok(None),
        }))
    }

    /// The data blocks of a value, which is either an allocation in the heap or a subnode.
    fn content(&mut self, nodes: &mut dyn Nodes, id: u32) -> io::Result<Vec<Vec<u8>>> {
        let blocks = if id & TYPE_BITS == 0 {
            vec![self.allocation(id)?.to_vec()]
        } else {
            nodes.data(self.child(id)?)?
        };
        let size = blocks.iter().map(|block| block.len() as u64).sum();
        self.allowance = self.allowance.checked_sub(size).ok_or_else(too_large)?;
        Ok(blocks)
    }

    pub(super) fn child(&self, id: u32) -> io::Result<Node> {
        self.children
            .get(&id)
            .copied()
            .ok_or_else(|| invalid("a part is missing"))
    }

    /// The heap's root allocation, which describes its content. Fails unless the heap has this signature.
    fn root(&self, signature: u8) -> io::Result<&[u8]> {
        let first = self.blocks.first().ok_or_else(|| invalid("a node is empty"))?;
        if array(first, 2)? != [HEAP_SIGNATURE, signature] {
            return Err(invalid("a node is of another kind"));
        }
        self.allocation(u32_at(first, 4)?)
    }

    fn allocation(&self, id: u32) -> io::Result<&[u8]> {
        if id == 0 {
            return Ok(&[]);
        }
        let block = self
            .blocks
            .get((id >> 16) as usize)
            .ok_or_else(|| invalid("a block is missing"))?;
        let map = usize::from(u16_at(block, 0)?);
        let number = (id as usize & 0xffff) >> 5;
        if number == 0 || number > u16_at(block, map)?.into() {
            return Err(invalid("a value is missing"));
        }

        let start = u16_at(block, map + 2 + number * 2)?;
        let end = u16_at(block, map + 4 + number * 2)?;
        block.get(start.into()..end.into()).ok_or_else(cut_short)
    }

    /// The records of the tree with this header, each with its key.
    fn records(&self, header: &[u8]) -> io::Result<Vec<&[u8]>> {
        let [_, key_size, value_size, levels] = array(header, 0)?.map(usize::from);
        if key_size < 2 {
            return Err(invalid("a list has no keys"));
        }

        let mut ids = vec![u32_at(header, 4)?];
        for _ in 0..levels {
            let records = self.split(&ids, key_size + 4)?.into_iter();
            ids = records
                .map(|record| u32_at(record, key_size))
                .collect::<io::Result<_>>()?;
        }
        self.split(&ids, key_size + value_size)
    }

    fn split(&self, allocations: &[u32], size: usize) -> io::Result<Vec<&[u8]>> {
        let mut records = Vec::new();
        for id in allocations {
            records.extend(self.allocation(*id)?.chunks_exact(size));
            if records.len() > MAX_RECORDS {
                return Err(invalid("a list has no end"));
            }
        }
        Ok(records)
    }
}

/// Parses a multi-valued property: a count, the offsets of the values, and the values. No conversion needs more than the first hundred.
fn list(bytes: &[u8], value: fn(&[u8]) -> Value) -> Vec<Value> {
    let count = u32_at(bytes, 0).unwrap_or_default() as usize;
    let offsets = (1..=count.min(101)).map_while(|index| u32_at(bytes, index * 4).ok());
    let mut offsets = Vec::from_iter(offsets.map(|offset| offset as usize));
    if count <= 100 {
        offsets.push(bytes.len());
    }

    let ranges = offsets.iter().zip(offsets.iter().skip(1));
    ranges
        .map_while(|(start, end)| bytes.get(*start..*end))
        .map(value)
        .collect()
}
