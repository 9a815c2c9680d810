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

/// Bytes of all files that one [`Extractor`] reads.
pub const MAX_INPUT: usize = 16 << 20;
/// Bytes of text that it returns.
const MAX_TEXT: usize = 1 << 20;
/// Bytes that it inflates or interprets. Other work is paid in the same unit.
const MAX_WORK: usize = 32 << 20;

/// Collects the text of some files. They share the budgets, so that many small files cost no more than a large one.
pub struct Extractor {
    input: Budget,
    work: Budget,
    output: Output,
}

impl Default for Extractor {
    fn default() -> Self {
        Self {
            input: Budget::new(MAX_INPUT),
            work: Budget::new(MAX_WORK),
            output: Output::new(MAX_TEXT),
        }
    }
}

impl Extractor {
    /// Adds the text of a file. Its first bytes tell the format; other formats have no text.
    pub fn add(&mut self, file: &[u8]) {
        let file = file.get(..self.input.left()).unwrap_or(file);
        self.input.spend(file.len());

        if file.starts_with(office::SIGNATURE) {
            office::read(file, &self.work, &mut self.output);
        } else if pdf::has_header(file) {
            pdf::read(file, &self.work, &mut self.output);
        }
        self.output.separate();
    }

    /// The words of all files, with spaces between them.
    pub fn finish(self) -> String {
        self.output.finish()
    }
}

#[cfg(test)]
mod tests;
