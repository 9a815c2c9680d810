//! Looks for time that grows faster than the input: a piece of a file is repeated to several sizes, and the CPU times are compared.
//! Only `run.py --repeat` runs this.

use std::{fs, path::PathBuf, time::Duration};

use rand::{RngExt as _, seq::IndexedRandom as _};

use crate::corpus::{Octets, attempt};

/// Octets of repeated text in the smaller input of each comparison. Short inputs come first, because slow code may not finish a long one
/// within the time limit of the run.
const SIZES: [usize; 2] = [1_000, 7_500];
/// The largest input stays below 64 KiB, the limit of a header field and of a command.
const FACTOR: usize = 8;
/// By how much an octet of the large input may take longer: 1 is linear time, and [`FACTOR`] is quadratic.
const MAX_GROWTH: u32 = 3;
/// Shorter times are harmless, and their ratios are noise.
const HARMLESS: Duration = Duration::from_millis(40);

/// Runs until a check fails, and saves its input.
pub(crate) fn run(folders: &[PathBuf], check: &dyn Fn(&[u8])) {
    let mut random = rand::rng();
    // A run of libFuzzer may be replacing some of them.
    let files = folders
        .iter()
        .flat_map(fs::read_dir)
        .flatten()
        .flat_map(|entry| fs::read(entry?.path()));
    let files = Vec::from_iter(files.filter(|file| !file.is_empty()));
    for round in 1_u64.. {
        let file = files.choose(&mut random).unwrap();
        let (before, rest) = file.split_at(random.random_range(0..file.len()));
        let longest = rest.len().min(1 << random.random_range(0..9));
        let piece = &rest[..random.random_range(1..=longest)];
        for size in SIZES {
            let [small, large] =
                [1, FACTOR].map(|factor| [before, &piece.repeat(size / piece.len() * factor), rest].concat());
            if let Err(why) = attempt(|| compare(&small, &large, check)) {
                let path = format!("findings/repeated-{:08x}", random.random::<u32>());
                fs::write(&path, &large).unwrap();
                panic!(
                    "{path} has {:?} repeated at {}: {why}",
                    Octets(piece.into()),
                    before.len()
                );
            }
        }
        println!("#{round}");
    }
}

/// Fails if the large input is too slow three times in a row.
fn compare(small: &[u8], large: &[u8], check: &dyn Fn(&[u8])) {
    let time = |octets, times| {
        let began = cpu_time();
        (0..times).for_each(|_| check(octets));
        cpu_time() - began
    };
    let is_slow = |_| {
        let long = time(large, 1);
        long > HARMLESS && long > time(small, FACTOR) * MAX_GROWTH
    };
    assert!(!(0..3).all(is_slow), "superlinear time: {:?}", time(large, 1));
}

/// The CPU time of this thread, to within a tick of the scheduler.
fn cpu_time() -> Duration {
    let status = fs::read_to_string("/proc/thread-self/schedstat").unwrap();
    Duration::from_nanos(status.split(' ').next().unwrap().parse().unwrap())
}
