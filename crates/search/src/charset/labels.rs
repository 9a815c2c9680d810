//! The labels of character sets: those of the WHATWG's Encoding Standard, and those that Windows, Java and iconv write.
//!
//! EBCDIC, Johab, ISCII, EUC-TW, the DOS pages 720, 775 and 858, and Macintosh sets other than Roman and Cyrillic count as
//! unknown labels.

use encoding_rs::{Encoding, ISO_2022_JP, REPLACEMENT, UTF_8, UTF_16BE, UTF_16LE};
use yore::code_pages::{
    CP437, CP737, CP850, CP852, CP855, CP857, CP860, CP861, CP862, CP863, CP864, CP865, CP869,
};

use super::{Charset, unicode::ByteOrder};

/// The longest charset label, in bytes.
const MAX_LABEL: usize = 64;

/// What stands before the number of a code page.
const CODE_PAGE_PREFIXES: [&str; 12] = [
    "",
    "cswindows",
    "cp",
    "ms",
    "win",
    "windows",
    "mswin",
    "ansi",
    "dos",
    "ibm",
    "csibm",
    "cspcp",
];

impl Charset {
    /// The character set that a label names. `None` for an unknown label. Case, punctuation, quotes and the prefix `x-` do not count.
    pub(crate) fn labelled(label: &[u8]) -> Option<Self> {
        if label.eq_ignore_ascii_case(b"utf-8") {
            return Some(Self::Utf8);
        }
        if label.len() > MAX_LABEL {
            return None;
        }

        let label = String::from_utf8_lossy(label).to_ascii_lowercase();
        let label = label.trim_matches(|it: char| !it.is_ascii_alphanumeric());
        let name = label.replace(|it: char| !it.is_ascii_alphanumeric(), "");
        let name = name.strip_prefix('x').unwrap_or(&name);

        of_mail(name)
            .or_else(|| standard(label))
            .or_else(|| standard(&label.replace('_', "-")))
            .or_else(|| standard(name))
            .or_else(|| standard(synonym(name)?))
            .or_else(|| {
                standard(&format!(
                    "iso-8859-{}",
                    name.trim_start_matches("iso").strip_prefix("8859")?
                ))
            })
            .or_else(|| {
                let mut numbers = CODE_PAGE_PREFIXES
                    .iter()
                    .filter_map(|prefix| name.strip_prefix(prefix));
                code_page(numbers.find_map(|number| number.parse().ok())?)
            })
    }
}

/// The character sets whose labels browsers do not know, or interpret differently from mail clients.
fn of_mail(name: &str) -> Option<Charset> {
    Some(match name {
        "usascii" | "ascii" | "ascii7" | "us" | "csascii" | "ansix341968" | "ansix341986" | "iso646us"
        | "iso646irv1983" | "iso646irv1991" | "isoir6" | "utf8mb3" | "utf8mb4" | "csutf8" => Charset::Utf8,
        "utf16" | "csutf16" | "unicode" | "csunicode" | "ucs2" | "iso10646ucs2" => Charset::Utf16(None),
        "utf32" | "csutf32" | "ucs4" | "iso10646ucs4" => Charset::Utf32(None),
        "utf32be" | "utf32bebom" => Charset::Utf32(Some(ByteOrder::Big)),
        "utf32le" | "utf32lebom" => Charset::Utf32(Some(ByteOrder::Little)),
        "utf7" | "csutf7" | "unicode11utf7" | "unicode20utf7" | "csunicode11utf7" => Charset::Utf7,
        "hz" | "hzgb2312" => Charset::Hz,
        "jis" | "jisencoding" | "csjisencoding" => Charset::Iso2022,
        "cspc8codepage437" => code_page(437)?,
        "cspc850multilingual" => code_page(850)?,
        _ if name.contains("iso2022") => Charset::Iso2022,
        _ => return None,
    })
}

/// A label of the Encoding Standard.
fn standard(label: &str) -> Option<Charset> {
    Some(match Encoding::for_label(label.as_bytes())? {
        encoding if encoding == UTF_8 => Charset::Utf8,
        encoding if encoding == UTF_16BE => Charset::Utf16(Some(ByteOrder::Big)),
        encoding if encoding == UTF_16LE => Charset::Utf16(Some(ByteOrder::Little)),
        encoding if encoding == ISO_2022_JP || encoding == REPLACEMENT => Charset::Iso2022,
        encoding => Charset::Legacy(encoding),
    })
}

/// The standard label of the same character set, or of one that contains it.
fn synonym(name: &str) -> Option<&'static str> {
    Some(match name {
        "utf16be" | "csutf16be" | "unicodebig" | "unicodebigunmarked" => "utf-16be",
        "utf16le" | "csutf16le" | "utf16lebom" | "unicodelittle" | "unicodelittleunmarked" => "utf-16le",
        "shiftjis" | "mskanji" | "windows31j" | "cswindows31j" | "sjiswin" | "pck" | "mscp932" | "cp943c"
        | "ibm943c" | "sjis0213" | "ms9320213" | "shiftjisx0213" | "shiftjis2004" => "shift_jis",
        "eucjp"
        | "ujis"
        | "eucjis"
        | "eucjpms"
        | "eucjpwin"
        | "eucjpopen"
        | "eucjplinux"
        | "eucjpsolaris"
        | "eucjisx0213"
        | "eucjis2004"
        | "extendedunixcodepackedformatforjapanese" => "euc-jp",
        "euckr" | "uhc" | "ksc56011987" | "ksc56011989" | "ksx1001" => "euc-kr",
        "euccn" | "cngb" | "gb231280" | "gb23121980" | "csgbk" | "csgb18030" | "gb180302000"
        | "gb180302022" => "gb18030",
        "big5hk" | "big5hkscs" | "big5hkscs2001" | "big5solaris" | "ms950hkscs" | "ms950hkscsxp" => "big5",
        "koi8r" => "koi8-r",
        "koi8u" | "koi8ru" | "cskoi8u" => "koi8-u",
        "tis620" | "tis6202533" | "cstis620" => "windows-874",
        "macroman" => "macintosh",
        "maccyrillic" | "macukraine" | "macukrainian" => "x-mac-cyrillic",
        "isolatin1" => "latin1",
        "latin7" | "l7" | "csiso885913" => "iso-8859-13",
        "latin8" | "l8" | "isoceltic" | "isoir199" | "iso8859141998" | "csiso885914" => "iso-8859-14",
        "latin0" | "latin9" | "csisolatin0" | "csiso885915" | "iso885915fdis" => "iso-8859-15",
        "latin10" | "l10" | "isoir226" | "iso8859162001" | "csiso885916" => "iso-8859-16",
        "iso8859101992" => "iso-8859-10",
        _ => return None,
    })
}

/// The character set with this code page number of Microsoft or IBM.
fn code_page(number: u32) -> Option<Charset> {
    Some(match number {
        367 | 646 | 20127 | 65001 => Charset::Utf8,
        65000 => Charset::Utf7,
        50220..=50222 | 50225 => Charset::Iso2022,
        52936 => Charset::Hz,
        437 => Charset::Dos(|bytes| CP437.decode(bytes)),
        737 => Charset::Dos(|bytes| CP737.decode(bytes)),
        850 => Charset::Dos(|bytes| CP850.decode(bytes)),
        852 => Charset::Dos(|bytes| CP852.decode(bytes)),
        855 => Charset::Dos(|bytes| CP855.decode(bytes)),
        857 => Charset::Dos(|bytes| CP857.decode_lossy(bytes)),
        860 => Charset::Dos(|bytes| CP860.decode(bytes)),
        861 => Charset::Dos(|bytes| CP861.decode(bytes)),
        862 => Charset::Dos(|bytes| CP862.decode(bytes)),
        863 => Charset::Dos(|bytes| CP863.decode(bytes)),
        864 => Charset::Dos(|bytes| CP864.decode_lossy(bytes)),
        865 => Charset::Dos(|bytes| CP865.decode(bytes)),
        869 => Charset::Dos(|bytes| CP869.decode_lossy(bytes)),
        1250..=1258 => standard(&format!("windows-{number}"))?,
        28591..=28606 => standard(&format!("iso-8859-{}", number - 28590))?,
        912..=915 => standard(&format!("iso-8859-{}", number - 910))?,
        _ => standard(code_page_label(number)?)?,
    })
}

fn code_page_label(number: u32) -> Option<&'static str> {
    Some(match number {
        813 => "iso-8859-7",
        819 => "iso-8859-1",
        866 => "ibm866",
        874 => "windows-874",
        916 => "iso-8859-8",
        920 => "iso-8859-9",
        923 => "iso-8859-15",
        932 | 942 | 943 => "shift_jis",
        936 | 20936 | 51936 | 54936 => "gb18030",
        949 | 970 | 5601 | 51949 => "euc-kr",
        950 => "big5",
        1089 => "iso-8859-6",
        1200 => "utf-16le",
        1201 => "utf-16be",
        10000 => "macintosh",
        10007 => "x-mac-cyrillic",
        20866 => "koi8-r",
        20932 | 51932 => "euc-jp",
        21866 => "koi8-u",
        _ => return None,
    })
}
