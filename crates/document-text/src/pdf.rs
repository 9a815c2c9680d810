//! PDF (ISO 32000-1): [`syntax`] reads values, [`file`] finds objects, [`content`] follows the operators of a page, [`font`]
//! turns codes into characters, and [`layout`] finds where words end.

mod content;
mod encoding;
mod file;
mod font;
mod layout;
mod syntax;

use memchr::memmem;

use self::{content::Interpreter, file::File};
use crate::{budget::Budget, output::Output};

/// Whether a file has the PDF header near its beginning. PDF readers accept other bytes before the header.
pub(crate) fn has_header(file: &[u8]) -> bool {
    memmem::find(file.get(..1024).unwrap_or(file), b"%PDF-").is_some()
}

pub(crate) fn read(bytes: &[u8], work: &Budget, output: &mut Output) {
    let file = File::scan(bytes, work);
    let mut interpreter = Interpreter::new(&file, output);
    for page in file.pages() {
        interpreter.read_page(page);
    }
}
