use super::*;

fn range(file: &str, offset: u64, length: u32) -> Option<FileRange> {
    let path = file.into();
    Some(FileRange { path, offset, length })
}

#[test]
fn nothing_is_looked_up_if_the_first_value_needs_no_read() {
    let unexpected = || std::iter::from_fn(|| panic!("the second value was looked up"));
    for first in [None, range("a", 0, 1)] {
        assert_eq!(
            collect_uncached_ranges([first].into_iter().chain(unexpected()), |_| true),
            RangesByFile::new()
        );
    }
}

#[test]
fn ranges_are_collected_by_file_up_to_a_limit() {
    let values = [
        range("a", 0, 1),
        None,
        range("b", 5, 2),
        range("a", 9, 16 << 20),
        range("c", 0, 1),
    ];
    let expected = [
        ("a".into(), vec![(0, 1), (9, 16 << 20)]),
        ("b".into(), vec![(5, 2)]),
    ];
    assert_eq!(
        collect_uncached_ranges(values.into_iter(), |_| false),
        RangesByFile::from(expected)
    );
}

#[test]
#[cfg(target_os = "linux")]
fn the_kernel_takes_more_advice_than_a_ring_holds() {
    use linux::{RING_ENTRIES, prefetch_with_fadvise, prefetch_with_io_uring};

    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, vec![0; 4 << 20]).unwrap();
    let offsets = (0..3 * u64::from(RING_ENTRIES)).map(|page| (page << 12, 100));
    let ranges = RangesByFile::from([(file.path().to_owned(), offsets.collect())]);

    prefetch_with_fadvise(&ranges).unwrap();
    let has_io_uring = PrefetchMethod::io_uring().is_ok();
    assert_eq!(prefetch_with_io_uring(&ranges).is_ok(), has_io_uring);
    if !has_io_uring {
        prerequisite::missing("io_uring of Linux 6.6 or later");
    }
}
