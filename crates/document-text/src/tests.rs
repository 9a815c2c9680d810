use miniz_oxide::deflate::{compress_to_vec, compress_to_vec_zlib};

use super::*;
use crate::inflate::{MAX_INFLATED, inflate};

const HELVETICA: &str = "<</Subtype/Type1/BaseFont/Helvetica/Encoding/WinAnsiEncoding>>";

fn text(file: &[u8]) -> String {
    let mut extractor = Extractor::default();
    extractor.add(file);
    extractor.finish()
}

/// One that has read enough for the whole budget of work.
fn with_whole_budget() -> Extractor {
    let mut extractor = Extractor::default();
    extractor.add(&vec![0; MAX_WORK / crate::WORK_PER_BYTE]);
    extractor
}

/// The text with a small budget, and what is left of that.
fn text_within(work: usize, file: &[u8]) -> (String, usize) {
    let mut extractor = Extractor {
        work: Budget::new(work),
        ..Extractor::default()
    };
    extractor.add(file);
    let left = extractor.work.left();
    (extractor.finish(), left)
}

fn stream(entries: &str, data: impl AsRef<[u8]>) -> Vec<u8> {
    let head = format!("<<{entries}/Length {}>>stream\n", data.as_ref().len());
    [head.as_bytes(), data.as_ref(), b"\nendstream"].concat()
}

fn deflated(entries: &str, data: &str) -> Vec<u8> {
    stream(
        &format!("{entries}/Filter/FlateDecode"),
        compress_to_vec_zlib(data.as_bytes(), 1),
    )
}

/// A file with one page. Its content is object 3, its font `/F` is 4, and its form `/X` is 5.
fn pdf(objects: &[&[u8]]) -> Vec<u8> {
    let mut file =
        b"%PDF-1.7\n1 0 obj<</Type/Pages/Resources<</Font<</F 4 0 R>>/XObject<</X 5 0 R>>>>>>endobj\n\
        2 0 obj<</Type/Page/Parent 1 0 R/Contents 3 0 R>>endobj\n"
            .to_vec();
    for (number, object) in (3..).zip(objects) {
        file.extend([format!("{number} 0 obj\n").as_bytes(), object, b"\nendobj\n"].concat());
    }
    file
}

fn shown(operators: &str, font: &str, further: &[u8]) -> String {
    let content = deflated("", &format!("BT /F 10 Tf {operators} ET"));
    text(&pdf(&[&content, font.as_bytes(), further]))
}

/// An archive as programs write it that do not know the sizes in advance, without its directory.
fn zip(entries: &[(&str, &str)]) -> Vec<u8> {
    let mut file = Vec::new();
    for (name, content) in entries {
        file.extend(b"PK\x03\x04\x14\0\x08\0\x08\0");
        file.extend([0; 16]);
        file.extend([name.len() as u8, 0, 0, 0]);
        file.extend(name.as_bytes());
        file.extend(compress_to_vec(content.as_bytes(), 1));
    }
    file
}

#[test]
fn gaps_end_words_and_kerning_does_not() {
    for (operators, expected) in [
        ("[(In) 30 (voi) -20 (ce) -300 (42)] TJ", "Invoice 42"),
        ("(ab) Tj 10 0 Td (cd) Tj 15 0 Td (ef) Tj", "abcd ef"),
        ("0 1 -1 0 0 0 Tm (ab) Tj 0 1 -1 0 0 10 Tm (cd) Tj", "abcd"),
        (
            "(ab) Tj ET q 2 0 0 2 10 0 cm BT (cd) Tj ET Q BT 20 0 Td (ef) Tj",
            "abcdef",
        ),
        (
            "12 TL (hyphen-) Tj (ated) ' (Jean-) ' (Luc) '",
            "hyphenated Jean- Luc",
        ),
        (r"(Gr\374\337e \(a (b)\) \200) Tj <41 4> Tj", "Grüße (a (b)) €A@"),
        (r"[(M\250) 500 (uller)] TJ", "Mu\u{308}ller"),
        ("/Span<</ActualText<feff00660069>>>BDC (xy) Tj EMC (n) Tj", "fin"),
        ("(a) Tj BI /W 1 ID (EI( EI (b) Tj", "ab"),
    ] {
        assert_eq!(shown(operators, HELVETICA, b""), expected, "{operators}");
    }
}

#[test]
fn simple_fonts_name_their_glyphs() {
    let font = "<</Encoding<</BaseEncoding/MacRomanEncoding/Differences[1/f_f_i/eacute 9/uni0416/one.sc]>>>>";
    assert_eq!(shown(r"(o\1c\2 \11\12 \212) Tj", font, b""), "office\u{301} Ж1 ä");

    let font = "<</FontDescriptor<</FontFile 5 0 R>>>>";
    let program = stream("", "/Encoding 256 array dup 12 /fi put currentfile eexec (");
    assert_eq!(shown(r"(\14n) Tj", font, &program), "fin");
}

#[test]
fn unicode_maps_have_codes_of_one_or_two_bytes() {
    let map = deflated(
        "",
        "1 beginbfchar <01> <00660069> endbfchar 1 beginbfrange <02> <04> <05d0> endbfrange",
    );
    assert_eq!(
        shown("<01 20 04 03 20 02> Tj", "<</ToUnicode 5 0 R>>", &map),
        "fi א בג"
    );

    let font = "<</Subtype/Type0/Encoding/Identity-H/ToUnicode 5 0 R/DescendantFonts[<</W[256[200 300] 258 259 400]>>]>>";
    let map = deflated(
        "",
        "2 beginbfrange <0100> <0101> [<8acb> <d842dfb7>] <0102> <ffff> <0061> endbfrange",
    );
    let operators = "<01000101> Tj 5 0 Td <0102> Tj 6 0 Td <0103> Tj";
    assert_eq!(shown(operators, font, &map), "請𠮷a b");
}

#[test]
fn predefined_maps_are_character_sets() {
    for (name, codes, expected) in [
        ("90ms-RKSJ-H", "90bf 41 b1 8b81", "請Aｱ求"),
        ("GBK-EUC-V", "b7a2 c6b1", "发票"),
        ("UniJIS-UCS2-H", "8acb 0041", "請A"),
        ("Identity-H", "0041", ""),
    ] {
        let font = format!("<</Subtype/Type0/Encoding/{name}>>");
        assert_eq!(shown(&format!("<{codes}> Tj"), &font, b""), expected);
    }
}

#[test]
fn objects_may_be_packed_encoded_and_replaced() {
    let content = stream("/Filter[/ASCII85Decode]", r#"6<#'\7Na]6<+[7$Anc:,F=A>3C&~>"#);
    let packed = deflated("/Type/ObjStm/N 1/First 4", &format!("4 0 {HELVETICA}"));
    let mut file = pdf(&[&content, b"<</Subtype/Type0>>", &packed]);
    assert_eq!(text(&file), "first");

    file.extend(b"3 0 obj<</Length 9 0 R>>stream\r\nBT /F 9 Tf (second) Tj ET\nendstream endobj");
    assert_eq!(text(&file), "second");
}

#[test]
fn a_form_that_shows_itself_is_read_once() {
    let form = deflated("/Subtype/Form/Matrix[1 0 0 1 0 50]", "BT (form) Tj ET /X Do");
    assert_eq!(shown("(page) Tj /X Do", HELVETICA, &form), "page form");
}

#[test]
fn forms_that_multiply_end_with_the_budget() {
    let content = stream("", "BT /F 9 Tf (before) Tj ET /X Do");
    let form = |next| {
        stream(
            &format!("/Resources<</XObject<</X {next} 0 R>>>>"),
            "/X Do ".repeat(100),
        )
    };
    let forms: Vec<_> = (6..100).map(form).collect();
    let mut objects = vec![&*content, HELVETICA.as_bytes()];
    objects.extend(forms.iter().map(Vec::as_slice));

    assert_eq!(text_within(1 << 20, &pdf(&objects)), ("before".to_owned(), 0));
}

#[test]
fn deep_nesting_needs_no_stack() {
    for opening in ["[", "<</A", "(", "q "] {
        let deep = opening.repeat(100_000);
        assert_eq!(shown(&format!("(a) Tj {deep}"), HELVETICA, deep.as_bytes()), "a");
    }
    let deep = format!("<p>a{}b", "<span>".repeat(100_000));
    let mut extractor = with_whole_budget();
    extractor.add(&zip(&[("content.xml", &deep)]));
    assert_eq!(extractor.finish(), "a");
}

#[test]
fn inflating_is_bounded_by_size_and_by_blocks() {
    let bomb = compress_to_vec(&vec![0; MAX_INFLATED + 1], 1);
    assert_eq!(inflate(&bomb, &Budget::new(MAX_WORK)).len(), MAX_INFLATED);
    assert!(inflate(&bomb, &Budget::new(100_000)).len() <= 100_000);

    let four_empty_blocks = b"\x02\x08\x20\x80\x00";
    let late = [four_empty_blocks.repeat(100), compress_to_vec(b"late", 1)].concat();
    assert_eq!(inflate(&late, &Budget::new(MAX_WORK)), b"late");
    assert_eq!(inflate(&late, &Budget::new(100_000)), b"");
}

#[test]
fn a_small_file_costs_little() {
    let bomb = pdf(&[&deflated("", &"[".repeat(2 << 20)), HELVETICA.as_bytes()]);
    let mut small = Extractor::default();
    let mut large = with_whole_budget();
    small.add(&bomb);
    large.add(&bomb);

    assert!(small.work_done() <= crate::BASIC_WORK + bomb.len() * crate::WORK_PER_BYTE);
    assert!(small.work_done() < large.work_done());
}

#[test]
fn files_share_the_limits_of_text_and_input() {
    let long = zip(&[("content.xml", &format!("<p>{}</p>", "é ".repeat(MAX_TEXT / 4)))]);
    let mut extractor = with_whole_budget();
    extractor.add(&long);
    extractor.add(&long);
    assert!((MAX_TEXT - 8..=MAX_TEXT).contains(&extractor.finish().len()));

    let mut extractor = Extractor::default();
    extractor.add(&vec![0; MAX_INPUT]);
    extractor.add(&long);
    assert_eq!(extractor.finish(), "");
}

#[test]
fn office_files_give_what_they_show() {
    let word = "<w:p><w:r><w:t>In</w:t></w:r><w:r><w:t>voice</w:t><w:tab/><w:t>R&amp;D &#233;</w:t>\
        <w:instrText>PAGE</w:instrText><w:delText>gone</w:delText></w:r></w:p><w:p><w:t>next</w:t></w:p>";
    let sheet = r#"<row><c t="s"><v>0</v></c><c><f>A1</f><v>4711</v></c><c t="inlineStr"><is><t>own</t></is></c></row>"#;
    let strings = "<si><t>東京</t><rPh><t>トウキョウ</t></rPh></si><si><t>two</t></si>";
    let open = "<text:h>Title</text:h><text:p>b<text:span>ol</text:span>d<text:s/>x\
        <office:binary-data>QUJD</office:binary-data></text:p>";
    let entities = r#"<!DOCTYPE p [<!ENTITY a "expanded">]><p>x&a;y</p>"#;

    let files: [(&[_], _); _] = [
        (
            &[("word/styles.xml", "<t>no</t>"), ("word/document.xml", word)],
            "Invoice R&D é next",
        ),
        (
            &[
                ("xl/worksheets/sheet1.xml", sheet),
                ("xl/sharedStrings.xml", strings),
            ],
            "東京 two 4711 own",
        ),
        (
            &[(
                "ppt/slides/slide1.xml",
                "<a:p><a:t>one</a:t><a:br/><a:t>two</a:t></a:p>",
            )],
            "one two",
        ),
        (&[("content.xml", open)], "Title bold x"),
        (&[("content.xml", entities)], "x y"),
    ];
    for (entries, expected) in files {
        assert_eq!(text(&zip(entries)), expected);
    }
}

#[test]
fn encrypted_files_give_nothing() {
    let mut archive = zip(&[("content.xml", "<p>secret</p>")]);
    archive[6] |= 1;
    assert_eq!(text(&archive), "");

    let content = compress_to_vec_zlib(b"BT /F 9 Tf (secret) Tj ET", 1);
    let scrambled: Vec<_> = content.iter().map(|byte| byte ^ 0x5a).collect();
    assert_eq!(
        text(&pdf(&[
            &stream("/Filter/FlateDecode", scrambled),
            HELVETICA.as_bytes()
        ])),
        ""
    );
}

#[test]
fn damaged_files_give_what_can_be_read() {
    let words = "one two three four five six seven eight nine ten";
    let operators: String = words.split(' ').map(|word| format!("({word} ) Tj ")).collect();
    let content = deflated("", &format!("BT /F 9 Tf {operators}"));
    let document = [&pdf(&[b"null", HELVETICA.as_bytes()]), &b"3 0 obj"[..], &content].concat();
    let archive = zip(&[("content.xml", &format!("<p>{}</p>", words.replace(' ', "<s/>")))]);

    for file in [document, archive] {
        let texts: Vec<_> = (0..=file.len()).map(|length| text(&file[..length])).collect();
        assert!(texts.iter().all(|text| words.starts_with(text)), "{texts:?}");
        assert!(texts.iter().any(|text| text.ends_with("five")));
        assert_eq!(texts.last().unwrap(), words);

        for position in 0..file.len() {
            for byte in *b"\0\xff9(<[/" {
                let mut changed = file.clone();
                changed[position] = byte;
                assert!(text(&changed).len() < 10 * words.len());
            }
        }
    }
}
