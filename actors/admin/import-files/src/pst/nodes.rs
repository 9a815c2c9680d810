//! The nodes and blocks of a file, as Microsoft's library finds, checks and decodes them. [MS-PST] §2.2
//!
//! Only this layer of the library is used. In version 1.2 the layers above it cannot open an attached message, and end a
//! list of properties without an error at the first type that they do not know.

use std::{
    collections::BTreeMap,
    fs::File,
    io::{self, ErrorKind, Read, Seek, SeekFrom},
    os::unix::fs::FileExt as _,
    panic::{AssertUnwindSafe, catch_unwind},
};

use outlook_pst::{
    AnsiPstFile, PstFile, UnicodePstFile,
    ndb::{
        block::{
            Block as _, DataTree, IntermediateDataTreeEntry as _, IntermediateTreeBlock as _, SubNodeTree,
        },
        block_id::BlockId as _,
        header::{Header as _, NdbCryptMethod},
        page::{AnsiBlockBTree, AnsiNodeBTree, NodeBTreeEntry as _, UnicodeBlockBTree, UnicodeNodeBTree},
        root::Root as _,
    },
};

use crate::MAX_MESSAGE;

/// How many pages of 512 bytes are cached for each index of the file.
const MAX_CACHED_PAGES: usize = 4096;
/// The most seeks in the file for reading one block. An index has at most 8 levels, unless it is damaged and has a cycle.
const MAX_SEEKS: u32 = 64;

/// Where the content of a node is.
#[derive(Clone, Copy, Debug)]
pub(super) struct Node {
    pub(super) data: u64,
    /// The id of the block that lists this node's subnodes.
    pub(super) children: Option<u64>,
}

/// A block with entries, or with the ids of further blocks.
pub(super) enum Tree<T> {
    Leaf(Vec<T>),
    Branch(Vec<u64>),
}

pub(super) trait Nodes {
    fn node(&mut self, id: u32) -> io::Result<Node>;
    fn data_block(&mut self, block: u64) -> io::Result<Tree<u8>>;
    fn children_block(&mut self, block: u64) -> io::Result<Tree<(u32, Node)>>;
    /// How many bytes have been read, and the size of the file.
    fn progress(&self) -> (u64, u64);

    /// The content of a node, block by block.
    fn data(&mut self, node: Node) -> io::Result<Vec<Vec<u8>>> {
        if node.data == 0 {
            return Ok(Vec::new());
        }
        leaves(node.data, 2, MAX_MESSAGE, &mut |block| self.data_block(block))
    }

    fn children(&mut self, node: Node) -> io::Result<BTreeMap<u32, Node>> {
        let Some(root) = node.children else {
            return Ok(BTreeMap::new());
        };
        let leaves = leaves(root, 1, 1 << 20, &mut |block| self.children_block(block))?;
        Ok(leaves.into_iter().flatten().collect())
    }
}

/// The leaves of a tree with at most `levels` of branches, and `limit` entries in all.
fn leaves<T>(
    root: u64,
    levels: u8,
    mut limit: u64,
    read: &mut dyn FnMut(u64) -> io::Result<Tree<T>>,
) -> io::Result<Vec<Vec<T>>> {
    let mut leaves = Vec::new();
    let mut waiting = vec![(root, levels)];
    while let Some((block, levels)) = waiting.pop() {
        match read(block)? {
            Tree::Leaf(entries) => {
                limit = limit.checked_sub(entries.len() as u64).ok_or_else(too_large)?;
                leaves.push(entries);
            }
            Tree::Branch(_) if levels == 0 => return Err(invalid("blocks are nested too deeply")),
            Tree::Branch(blocks) => waiting.extend(blocks.into_iter().rev().map(|block| (block, levels - 1))),
        }
    }
    Ok(leaves)
}

pub(super) fn invalid(why: &str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, why)
}

pub(super) fn too_large() -> io::Error {
    io::Error::new(
        ErrorKind::FileTooLarge,
        format!("it has more than {} MiB", MAX_MESSAGE >> 20),
    )
}

/// Opens a PST file. The text of an error tells the user what to do.
pub(super) fn open(file: File) -> io::Result<Box<dyn Nodes>> {
    let mut start = [0; 12];
    let opened = file.read_exact_at(&mut start, 0).and_then(|()| match start {
        [.., b'S', b'O', _, _] => Err(ErrorKind::Unsupported.into()),
        [.., 14 | 15, 0] => guarded(|| ansi(file)),
        _ => guarded(|| unicode(file)),
    });

    opened.map_err(|why| match why.kind() {
        ErrorKind::Unsupported => invalid(
            "an .ost file is not read; export a .pst file in Outlook, or convert this one with `readpst -r`",
        ),
        _ => invalid(&format!(
            "it cannot be opened ({why}); {}, or convert it with `readpst -r`",
            super::REPAIR
        )),
    })
}

/// Turns a panic into an error, because the PST library uses assertions on the data that it reads.
fn guarded<T>(read: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    catch_unwind(AssertUnwindSafe(read)).unwrap_or_else(|_| Err(invalid("a block is impossible")))
}

/// A file that limits the number of seeks, so that the library's recursion through a damaged index ends before the stack overflows.
struct Metered {
    file: File,
    seeks: u32,
    done: u64,
    size: u64,
}

impl Read for Metered {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.file.read(buffer).inspect(|bytes| self.done += *bytes as u64)
    }
}

impl Seek for Metered {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.seeks += 1;
        if self.seeks > MAX_SEEKS {
            return Err(invalid("an index leads in a circle"));
        }
        self.file.seek(to)
    }
}

struct Index<Pst: PstFile, Page> {
    root: Page,
    cache: BTreeMap<Pst::PageId, Page>,
}

struct Opened<Pst: PstFile> {
    file: Metered,
    encoding: NdbCryptMethod,
    nodes: Index<Pst, Pst::NodeBTree>,
    blocks: Index<Pst, Pst::BlockBTree>,
}

impl<Pst: PstFile> Opened<Pst> {
    fn attempt<T>(&mut self, read: impl FnOnce(&mut Self) -> io::Result<T>) -> io::Result<T> {
        self.file.seeks = 0;
        if self.nodes.cache.len().max(self.blocks.cache.len()) > MAX_CACHED_PAGES {
            self.nodes.cache.clear();
            self.blocks.cache.clear();
        }
        guarded(|| read(self))
    }
}

/// Generates the same code for the PST formats before and since Outlook 2003. Generic code would have to name private traits of the
/// library.
macro_rules! format_of_file {
    ($open:ident, $pst:ty, $node_index:ty, $block_index:ty, $key:ty) => {
        fn $open(mut file: File) -> io::Result<Box<dyn Nodes>> {
            file.rewind()?;
            let pst = <$pst>::read_from(Box::new(file.try_clone()?))?;
            let root = pst.header().root();
            Ok(Box::new(Opened::<$pst> {
                encoding: pst.header().crypt_method(),
                nodes: Index {
                    root: <$node_index>::read(&mut file, *root.node_btree())?,
                    cache: BTreeMap::new(),
                },
                blocks: Index {
                    root: <$block_index>::read(&mut file, *root.block_btree())?,
                    cache: BTreeMap::new(),
                },
                file: Metered {
                    size: file.metadata()?.len(),
                    file,
                    seeks: 0,
                    done: 0,
                },
            }))
        }

        impl Opened<$pst> {
            fn find(&mut self, block: u64) -> io::Result<<$pst as PstFile>::BlockBTreeEntry> {
                let key = <$key>::try_from(block).map_err(io::Error::other)?;
                self.blocks
                    .root
                    .find_entry(&mut self.file, key, &mut self.blocks.cache)
            }
        }

        impl Nodes for Opened<$pst> {
            fn progress(&self) -> (u64, u64) {
                (self.file.done.min(self.file.size), self.file.size)
            }

            fn node(&mut self, id: u32) -> io::Result<Node> {
                let entry = self.attempt(|it| {
                    it.nodes
                        .root
                        .find_entry(&mut it.file, id.into(), &mut it.nodes.cache)
                })?;
                Ok(Node {
                    data: entry.data().search_key().into(),
                    children: entry.sub_node().map(|it| it.search_key().into()),
                })
            }

            fn data_block(&mut self, block: u64) -> io::Result<Tree<u8>> {
                let tree = self.attempt(|it| {
                    let entry = it.find(block)?;
                    DataTree::<$pst>::read(&mut it.file, it.encoding, &entry)
                })?;
                Ok(match tree {
                    DataTree::Leaf(block) => Tree::Leaf(block.data().to_vec()),
                    DataTree::Intermediate(block) => Tree::Branch(
                        block
                            .entries()
                            .iter()
                            .map(|it| it.block().search_key().into())
                            .collect(),
                    ),
                })
            }

            fn children_block(&mut self, block: u64) -> io::Result<Tree<(u32, Node)>> {
                let tree = self.attempt(|it| {
                    let entry = it.find(block)?;
                    SubNodeTree::<$pst>::read(&mut it.file, &entry)
                })?;
                Ok(match tree {
                    SubNodeTree::Leaf(block) => {
                        let children = block.entries().iter().map(|entry| {
                            let node = Node {
                                data: entry.block().search_key().into(),
                                children: entry.sub_node().map(|it| it.search_key().into()),
                            };
                            (entry.node().into(), node)
                        });
                        Tree::Leaf(children.collect())
                    }
                    SubNodeTree::Intermediate(block) => Tree::Branch(
                        block
                            .entries()
                            .iter()
                            .map(|it| it.block().search_key().into())
                            .collect(),
                    ),
                })
            }
        }
    };
}

format_of_file!(ansi, AnsiPstFile, AnsiNodeBTree, AnsiBlockBTree, u32);
format_of_file!(unicode, UnicodePstFile, UnicodeNodeBTree, UnicodeBlockBTree, u64);
