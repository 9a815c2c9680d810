use base64::engine::general_purpose::STANDARD;
use proptest::prelude::*;

use super::*;

fn pack(raw: &[u8], level: i32) -> Option<Vec<u8>> {
    super::pack(raw, level).map(|parts| parts.concat())
}

fn noise(length: usize) -> Vec<u8> {
    let mut bytes = vec![0; length];
    blake3::Hasher::new().finalize_xof().fill(&mut bytes);
    bytes
}

fn lines(content: &[u8], width: usize, line_end: &str) -> Vec<u8> {
    let mut text = Vec::new();
    for line in STANDARD.encode(content).as_bytes().chunks(width) {
        text.extend_from_slice(line);
        text.extend_from_slice(line_end.as_bytes());
    }
    text
}

fn with_attachment(attachment: &[u8]) -> Vec<u8> {
    let head = b"Subject: a file\r\nContent-Transfer-Encoding: base64\r\n\r\n";
    [head, attachment, b"\r\n--boundary--\r\n"].concat()
}

/// Checks that packing and unpacking restore `raw`, and returns the width and the number of lines of each run.
fn runs_of(raw: &[u8]) -> Vec<(usize, usize)> {
    let Some(packed) = pack(raw, 1) else {
        return Vec::new();
    };
    assert!(unpack(&packed, raw.len()).unwrap() == raw);
    assert!(packed.len() < raw.len());

    let (layout, _) = postcard::take_from_bytes::<PackedChunkLayout>(&packed).unwrap();
    layout.runs.iter().map(|run| (run.width, run.lines)).collect()
}

#[test]
fn the_lines_of_mail_programs_are_runs() {
    for width in [60, 64, 72, 76, 996] {
        for line_end in ["\r\n", "\n"] {
            let raw = with_attachment(&lines(&noise(30_001), width, line_end));
            assert_eq!(runs_of(&raw), [(width, 40_000 / width)]);
        }
    }
}

#[test]
fn a_compressed_file_that_is_attached_many_times_is_stored_once() {
    for file_bytes in [5_000, 20_000, 45_000] {
        let raw = with_attachment(&lines(&noise(file_bytes), 76, "\r\n")).repeat(4);
        let packed = pack(&raw, 1).unwrap();
        assert!(packed.len() < file_bytes + 1000, "{file_bytes}: {}", packed.len());
        assert!(unpack(&packed, raw.len()).unwrap() == raw);
    }
}

#[test]
fn copies_are_found_between_other_files_and_at_the_end_of_a_chunk() {
    let bytes = noise(80_000);
    let (logo, others) = bytes.split_at(30_000);
    let attached = |file: &[u8]| with_attachment(&lines(file, 76, "\r\n"));

    for other_bytes in [2_000, 7_000, 50_000] {
        let whole = [attached(logo), attached(&others[..other_bytes]), attached(logo)].concat();
        for raw in [&whole[..], &whole[..whole.len() - 20_000], &whole[20_000..]] {
            let packed = pack(raw, 1).unwrap();
            assert!(
                packed.len() < logo.len() + other_bytes + 1000,
                "{other_bytes}: {}",
                packed.len()
            );
            assert!(unpack(&packed, raw.len()).unwrap() == raw);
        }
    }
}

#[test]
fn other_lines_stay_text() {
    let content = noise(30_000);
    for width in [28, 75, 1000] {
        assert_eq!(runs_of(&lines(&content, width, "\r\n")), []);
    }
    assert_eq!(runs_of(&lines(&content, 76, " \r\n")), []);
    assert_eq!(runs_of(&lines(&content[..700], 76, "\r\n")), []);
    assert_eq!(runs_of(b""), []);
}

#[test]
fn a_full_last_line_with_padding_stays_text() {
    for missing in [1, 2] {
        let raw = lines(&noise(57 * 100 - missing), 76, "\r\n");
        assert_eq!(runs_of(&raw), [(76, 99)]);
    }
}

#[test]
fn a_run_ends_where_the_width_or_the_line_end_changes() {
    let content = noise(57 * 48 * 2);
    let raw = [
        lines(&content, 76, "\r\n"),
        lines(&content, 76, "\n"),
        lines(&content, 64, "\n"),
    ];
    assert_eq!(runs_of(&raw.concat()), [(76, 96), (76, 96), (64, 114)]);
}

#[test]
fn any_byte_anywhere_in_a_line_comes_back() {
    let raw = lines(&noise(57 * 60), 76, "\r\n");
    for byte in 0..=u8::MAX {
        for column in [0, 1, 31, 32, 74, 75, 76, 77] {
            // Line 52 is the last line of a block, where the decoder would accept padding.
            for line in [20, 52] {
                let mut changed = raw.clone();
                changed[line * 78 + column] = byte;
                assert!(!runs_of(&changed).is_empty());
            }
        }
    }
}

#[test]
fn a_message_can_be_split_anywhere() {
    let raw = with_attachment(&lines(&noise(2000), 76, "\r\n"));
    for position in 0..raw.len() {
        let (first, second) = raw.split_at(position);
        assert!(runs_of(first).len() + runs_of(second).len() > 0, "{position}");
    }
}

#[test]
fn decoded_bytes_are_compressed_where_that_pays() {
    let size = |content: &[u8]| pack(&lines(content, 76, "\r\n"), 1).unwrap().len();

    assert!((57_000..57_020).contains(&size(&noise(57_000))));
    assert!(size(&b"a row; of a table\r\n".repeat(3000)) < 200);
}

#[test]
fn the_stored_form_stays_as_it_is() {
    let content = noise(57 * 14);
    let raw = [&b"ab\n"[..], &lines(&content, 76, "\r\n"), b"c"].concat();
    let stored = [&[1, 3, 76, 14, 0, 4][..], b"ab\nc", &content].concat();

    assert_eq!(pack(&raw, 1).unwrap(), stored);
    assert_eq!(unpack(&stored, raw.len()).unwrap(), raw);
}

#[test]
fn parts_that_do_not_add_up_are_refused() {
    let raw = with_attachment(&lines(&noise(5000), 76, "\r\n"));
    let packed = pack(&raw, 1).unwrap();

    for length in [0, raw.len() - 1, raw.len() + 1] {
        assert_eq!(unpack(&packed, length), None);
    }
    assert_eq!(unpack(&packed[..packed.len() - 1], raw.len()), None);
    assert_eq!(unpack(&[&packed[..], b"x"].concat(), raw.len()), None);
}

fn pieces() -> impl Strategy<Value = Vec<u8>> {
    let line_end = prop::sample::select(&["\r\n", "\n", "\r", ""][..]);
    let width = prop::sample::select(&[4, 32, 64, 75, 76, 996][..]);
    let encoded = (0..9000_usize, width, line_end);
    prop_oneof![
        encoded.prop_map(|(length, width, line_end)| lines(&noise(length), width, line_end)),
        prop::collection::vec(any::<u8>(), 0..200),
    ]
}

proptest! {
    #[test]
    fn any_mixture_comes_back(pieces in prop::collection::vec(pieces(), 0..6)) {
        runs_of(&pieces.concat());
    }

    #[test]
    fn any_layout_is_refused_or_has_the_stated_length(
        numbers in prop::collection::vec(prop_oneof![0..100_usize, Just(76), Just(usize::MAX)], 4),
        parts in prop::collection::vec(any::<u8>(), 0..200),
        length in 0..300_usize,
    ) {
        let run = Base64Run { text_before: numbers[0], width: numbers[1], lines: numbers[2], line_end: LineEnd::Lf };
        let layout = PackedChunkLayout { runs: vec![run], stored_text_bytes: numbers[3] };
        let packed = [postcard::to_vec(&layout).unwrap(), parts].concat();
        prop_assert!(unpack(&packed, length).is_none_or(|raw| raw.len() == length));
    }
}
