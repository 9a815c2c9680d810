//! Argon2's working memory: wiped after each password hash, and kept for the next one.
//!
//! The blocks are intermediate results of the hash. Somebody who reads them can test guesses of the password with less work.
//!
//! The memory is kept because the allocator would often give the next hash other pages while it still holds those of the last. That
//! costs another 19 MiB, and a page fault for each 4 KiB of them.

use std::{
    mem,
    sync::{Mutex, PoisonError},
};

use argon2::Block;
use zeroize::Zeroize as _;

/// The most blocks, of 1 KiB each, that are kept. An imported hash can need 256 MiB, but is usually verified only once.
const MAX_SPARE_BLOCKS: usize = 64 * 1024;

/// The memory of the last hash. Only one is kept, because hashes rarely overlap.
static SPARE: Mutex<Vec<Block>> = Mutex::new(Vec::new());

/// Lends `count` blocks of working memory to `hash`, and wipes them afterwards.
pub(super) fn with_blocks<T>(count: usize, hash: impl FnOnce(&mut [Block]) -> T) -> T {
    let mut blocks = replace_spare(Vec::new());
    if blocks.len() != count {
        drop(blocks);
        blocks = vec![Block::new(); count];
    }

    let result = hash(&mut blocks);
    blocks.iter_mut().for_each(Block::zeroize);

    if count <= MAX_SPARE_BLOCKS {
        replace_spare(blocks);
    }
    result
}

/// Frees the memory that is kept for the next verification. A server calls this from time to time.
pub fn release_spare_memory() {
    replace_spare(Vec::new());
}

fn replace_spare(blocks: Vec<Block>) -> Vec<Block> {
    mem::replace(&mut SPARE.lock().unwrap_or_else(PoisonError::into_inner), blocks)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hash_finds_nothing_of_the_last_one_in_its_memory() {
        // Another test may take the spare memory in between, so one round would prove little.
        for _ in 0..100 {
            with_blocks(8, |blocks| {
                for block in blocks {
                    let words: &mut [u64] = block.as_mut();
                    assert!(words.iter().all(|word| *word == 0));
                    words.fill(u64::MAX);
                }
            });
        }
    }
}
