//! The words of PDF and office files (docx, xlsx, pptx, odt, ods, odp), for searching. No I/O.
//!
//! Anybody can send such a file. So every loop advances in its input or pays from a budget, and recursion has a fixed depth.
//! The budgets count bytes and not time, so a file always gives the same text. A damaged file gives what can be read; an
//! encrypted one gives nothing.

mod budget;
mod inflate;
mod office;
mod output;
mod pdf;

use self::{budget::Budget, output::Output};

/// The most bytes of all files that one [`Extractor`] reads.
pub const MAX_INPUT: usize = 16 << 20;
/// The most bytes of text that one [`Extractor`] returns.
const MAX_TEXT: usize = 1 << 20;
/// The most bytes that one [`Extractor`] inflates or interprets. Other work is charged in the same unit.
const MAX_WORK: usize = 32 << 20;

/// A small file must not cost as much as a large one. So the work budget starts with this amount, and grows with each byte of input.
const BASIC_WORK: usize = 256 << 10;
const WORK_PER_BYTE: usize = 200;

/// Collects the text of some files. They share the budgets, so that many small files cost no more than a large one.
pub struct Extractor {
    input: Budget,
    work: Budget,
    work_done: usize,
    output: Output,
}

impl Default for Extractor {
    fn default() -> Self {
        Self {
            input: Budget::new(MAX_INPUT),
            work: Budget::new(MAX_WORK),
            work_done: 0,
            output: Output::new(MAX_TEXT),
        }
    }
}

impl Extractor {
    /// Adds the text of a file. Its first bytes tell the format; other formats have no text.
    pub fn add(&mut self, file: &[u8]) {
        let file = file.get(..self.input.left()).unwrap_or(file);
        self.input.spend(file.len());

        let earned = (MAX_INPUT - self.input.left()).saturating_mul(WORK_PER_BYTE);
        let allowed = BASIC_WORK
            .saturating_add(earned)
            .saturating_sub(self.work_done)
            .min(self.work.left());
        let work = Budget::new(allowed);
        if file.starts_with(office::SIGNATURE) {
            office::read(file, &work, &mut self.output);
        } else if pdf::has_header(file) {
            pdf::read(file, &work, &mut self.output);
        }
        self.work.spend(allowed - work.left());
        self.work_done += allowed - work.left();
        self.output.separate();
    }

    /// The bytes that were inflated or interpreted so far.
    pub const fn work_done(&self) -> usize {
        self.work_done
    }

    /// The words of all files, with spaces between them.
    pub fn finish(self) -> String {
        self.output.finish()
    }
}

#[cfg(test)]
mod tests;
