//! The signals of attachments.

use crate::{Letter, Report, Signal, letter::AttachedFile};

/// The file extensions of dangerous attachments: programs, scripts of Windows, disk images, documents with macros, and pages that
/// open with the rights of a local file.
const DANGEROUS: &str = "apk bat chm cmd com cpl dll exe hta jar js jse lnk msi msix pif ps1 reg scr vbe vbs wsf \
    img iso vhd vhdx docm dotm one pptm xlam xll xlsm htm html shtml xhtml";
const ARCHIVES: &str = "7z ace arj cab gz lzh r00 r01 rar uue xz z zip";
/// The extensions that a file with a double extension, such as `invoice.pdf.zip`, pretends to have.
const DOCUMENTS: &str = "doc docx jpeg jpg pdf png xls xlsx";

/// A text with fewer visible characters than this counts as saying hardly anything.
const FEW_CHARACTERS: usize = 600;

fn is_among(endings: &str, ending: &str) -> bool {
    endings.split(' ').any(|listed| listed == ending)
}

pub(crate) fn examine(letter: &Letter, report: &mut Report) {
    for file in &letter.files {
        report.add_if(
            is_dangerous_name(&file.name) || has_dangerous_content(file),
            Signal::DangerousFile,
        );

        let is_archive = is_among(ARCHIVES, endings(&file.name).next().unwrap_or_default());
        report.add_if(
            is_archive && !letter.is_reply() && letter.is_shorter_than(FEW_CHARACTERS),
            Signal::ArchiveWithFewWords,
        );
    }
}

/// The extensions of a file name, the last one first. Windows ignores dots and spaces at the end of a name.
fn endings(name: &str) -> impl Iterator<Item = &str> {
    let (_, endings) = name
        .trim_end_matches(['.', ' '])
        .split_once('.')
        .unwrap_or_default();
    endings.rsplit('.').map(str::trim)
}

fn is_dangerous_name(name: &str) -> bool {
    let mut endings = endings(name);
    let last = endings.next().unwrap_or_default();
    let is_disguised =
        is_among(ARCHIVES, last) && endings.next().is_some_and(|before| is_among(DOCUMENTS, before));

    // Apple Mail and Exchange give names like `ATT00001.htm` to the text after an attachment.
    let is_rest_of_text = name.starts_with("att0") && last.starts_with("htm");
    // U+202E (right-to-left override) makes `fdp.exe` read `exe.pdf`.
    is_among(DANGEROUS, last) && !is_rest_of_text || is_disguised || name.contains('\u{202e}')
}

/// Whether a file is a program under another name, or a zip archive whose first file is encrypted or dangerous. APPNOTE.TXT §4.3.7
fn has_dangerous_content(file: &AttachedFile) -> bool {
    let octets = &file.beginning;
    if !octets.starts_with(b"PK\x03\x04") {
        return octets.starts_with(b"MZ\x90\x00");
    }
    let is_encrypted = octets.get(6).is_some_and(|flags| flags & 1 == 1);
    let length = octets.get(26).copied().unwrap_or_default();
    let first = octets.get(30..30 + usize::from(length)).unwrap_or_default();

    // Documents of office programs are zip archives, too.
    let is_archive = file.name.ends_with(".zip");
    is_archive && (is_encrypted || is_dangerous_name(&String::from_utf8_lossy(first).to_lowercase()))
}
