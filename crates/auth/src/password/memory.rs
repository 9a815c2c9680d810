//! Keeps Argon2's working memory from one password verification for the next.
//!
//! The allocator would often give the next hash other pages while it still holds those of the last. That costs another 19 MiB, and
//! a page fault for each 4 KiB of them.

use std::{
    mem,
    sync::{Mutex, PoisonError},
};

use argon2::Block;

/// The memory of the last verification. Only one is kept, because verifications rarely overlap.
static SPARE: Mutex<Vec<Block>> = Mutex::new(Vec::new());

/// Lends `count` blocks of working memory to `hash`. They need not be cleared, because Argon2 writes each before it reads it
/// (RFC 9106 §3.2).
pub(super) fn with_blocks<T>(count: usize, hash: impl FnOnce(&mut [Block]) -> T) -> T {
    let mut blocks = replace_spare(Vec::new());
    if blocks.len() != count {
        drop(blocks);
        blocks = vec![Block::new(); count];
    }

    let result = hash(&mut blocks);
    replace_spare(blocks);
    result
}

/// Frees the memory that is kept for the next verification. A server calls this from time to time.
pub fn release_spare_memory() {
    replace_spare(Vec::new());
}

fn replace_spare(blocks: Vec<Block>) -> Vec<Block> {
    mem::replace(&mut SPARE.lock().unwrap_or_else(PoisonError::into_inner), blocks)
}
