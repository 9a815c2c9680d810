//! Unmaps the pages of the program that the start has used. Most are not needed again, and the others come back from the page cache
//! when they are touched: `docs/decisions/0253-memory-of-an-idle-server.md`.

use std::{env, fs, io, ops::Range, time::Duration};

use nix::libc;

/// Actors do their first work after the server is ready.
const DELAY: Duration = Duration::from_secs(1);

/// Waits for the end of the start, and unmaps the code and the constants of the program.
pub(crate) async fn release_after_start() {
    tokio::time::sleep(DELAY).await;
    if let Err(why) = release() {
        tracing::debug!(target: "angarium", %why, "cannot release the pages of the start");
    }
}

#[expect(unsafe_code, reason = "madvise has no safe wrapper")]
fn release() -> io::Result<()> {
    let (program, mappings) = (env::current_exe()?, fs::read_to_string("/proc/self/smaps")?);
    for range in unchanged_mappings(&mappings, &program.to_string_lossy()) {
        // SAFETY: the range is a mapping of the program, which is never unmapped. It cannot be written and has only pages of the
        // file, so each page has the same content when it is mapped again.
        if unsafe { libc::madvise(range.start as *mut _, range.len(), libc::MADV_DONTNEED) } != 0 {
            return Err(io::Error::last_os_error());
        }
    }
    Ok(())
}

/// The read-only mappings of a file, except those with pages that the loader or a debugger has changed. proc_pid_smaps(5)
fn unchanged_mappings(smaps: &str, file: &str) -> Vec<Range<usize>> {
    let (mut unchanged, mut current) = (Vec::new(), None);
    for line in smaps.lines() {
        let mut words = line.split_whitespace();
        match (words.next(), words.next()) {
            (Some("Anonymous:" | "Swap:"), size) if size != Some("0") => current = None,
            // The last line of each mapping.
            (Some("VmFlags:"), _) => unchanged.extend(current.take()),
            (Some(range), Some("r--p" | "r-xp")) if line.ends_with(&format!(" {file}")) => {
                let address = |text| usize::from_str_radix(text, 16).ok();
                let range = range.split_once('-');
                current = range.and_then(|(start, end)| Some(address(start)?..address(end)?));
            }
            _ => {}
        }
    }
    unchanged
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_pages_that_equal_the_file_are_released() {
        let mappings = [
            ("10-20 r--p", "/bin/a", 0, 0),
            ("20-30 r-xp", "/bin/a", 0, 0),
            ("30-40 r--p", "/bin/a", 4, 0),
            ("40-50 r--p", "/bin/a", 0, 4),
            ("50-60 rw-p", "/bin/a", 0, 0),
            ("60-70 r-xp", "/usr/bin/a", 0, 0),
        ];
        let smaps = mappings.map(|(head, file, anonymous, swap)| {
            format!("{head} 0 fe:00 7   {file}\nAnonymous:  {anonymous} kB\nSwap:  {swap} kB\nVmFlags: rd\n")
        });
        let found = unchanged_mappings(&smaps.concat(), "/bin/a");
        assert_eq!(found, [0x10..0x20, 0x20..0x30]);
    }
}
