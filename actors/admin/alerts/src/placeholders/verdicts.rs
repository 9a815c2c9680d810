//! Remembers which password hashes were tested for placeholders, in the file `password-checks` of the data directory.
//!
//! The file is a series of digests of 16 bytes. Each digest is derived from an account's id, its password hash, the placeholders that
//! were tried, and the verdict. This has three consequences:
//!
//! - A verdict is never applied to another hash or to another list of placeholders, whichever store is restored into the directory.
//! - The file needs no encryption. Without the hash and its random salt, a digest tells neither its account nor its verdict, and does
//!   not help to guess a password.
//! - The file needs no checksum and no sync. A damaged or lost digest matches no hash, so that hash is tested again.
//!
//! Each node has its own file, so verdicts need no quorum and no database.

use std::{
    collections::HashSet,
    fs::OpenOptions,
    io::{self, ErrorKind},
    os::unix::fs::{FileExt as _, OpenOptionsExt as _},
    path::{Path, PathBuf},
};

use auth::PasswordHash;
use message::AccountId;
use runtime::file::read_file;
use rustix::fs::OFlags;

const FILE_NAME: &str = "password-checks";
const FILE_MODE: u32 = 0o600;
/// The largest file that is read, which has room for 67 million digests.
const MAX_FILE_BYTES: u64 = 1 << 30;

const DIGEST_BYTES: usize = 16;
type Digest = [u8; DIGEST_BYTES];

/// The result of testing a password hash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// None of the tried placeholders matches the hash.
    Clean,
    Placeholder,
}

/// Identifies one test of one hash. It holds the digest for each possible verdict, of which only the true one is saved.
pub(super) struct Fingerprint {
    clean: Digest,
    placeholder: Digest,
}

impl Fingerprint {
    pub(super) fn new(account: AccountId, hash: &PasswordHash, placeholders: &[&str]) -> Self {
        let mut hasher = blake3::Hasher::new();
        hasher.update(account.as_bytes());
        hasher.update(hash.to_phc().as_bytes());
        for placeholder in placeholders {
            hasher.update(b"\0");
            hasher.update(placeholder.as_bytes());
        }

        let mut digests = [Digest::default(); 2];
        hasher.finalize_xof().fill(digests.as_flattened_mut());
        let [clean, placeholder] = digests;
        Self { clean, placeholder }
    }

    const fn digest(&self, verdict: Verdict) -> Digest {
        match verdict {
            Verdict::Clean => self.clean,
            Verdict::Placeholder => self.placeholder,
        }
    }
}

/// The verdicts, in memory and in their file. If the file fails, that is logged, and the verdicts in memory stay valid.
pub(super) struct Verdicts {
    digests: HashSet<Digest>,
    path: PathBuf,
    /// Whether the file differs from `digests`, after a failed read or write or because digests were removed.
    needs_rewrite: bool,
}

impl Verdicts {
    /// Reads the verdicts from the data directory `data`. Blocks.
    pub(super) fn load(data: &Path) -> Self {
        let mut verdicts = Self {
            digests: HashSet::new(),
            path: data.join(FILE_NAME),
            needs_rewrite: false,
        };

        match read_file(&verdicts.path, MAX_FILE_BYTES) {
            Ok(bytes) => {
                let (digests, _incomplete_digest) = bytes.as_chunks::<DIGEST_BYTES>();
                verdicts.digests.extend(digests);
            }
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => verdicts.note_failure(&error),
        }
        verdicts
    }

    /// Returns the verdict of a test, or `None` if the test was not made yet.
    pub(super) fn get(&self, test: &Fingerprint) -> Option<Verdict> {
        [Verdict::Clean, Verdict::Placeholder]
            .into_iter()
            .find(|verdict| self.digests.contains(&test.digest(*verdict)))
    }

    /// Remembers a verdict. It is written at once, so that a killed server loses no progress. Blocks.
    pub(super) fn insert(&mut self, test: &Fingerprint, verdict: Verdict) {
        let digest = test.digest(verdict);
        let is_new = self.digests.insert(digest);

        if is_new
            && !self.needs_rewrite
            && let Err(error) = append(&self.path, &digest)
        {
            self.note_failure(&error);
        }
    }

    /// Whether more than a fifth of the verdicts are about hashes that no longer exist, if `current` verdicts are still in use. Fewer
    /// outdated verdicts are not worth a rewrite of the file.
    pub(super) fn has_many_outdated(&self, current: usize) -> bool {
        self.digests.len() > current + current / 4
    }

    /// Forgets the verdicts of all tests except these. [`Self::rewrite_if_needed`] then removes them from the file.
    pub(super) fn keep_only(&mut self, tests: impl IntoIterator<Item = Fingerprint>) {
        let kept = tests
            .into_iter()
            .filter_map(|test| Some(test.digest(self.get(&test)?)))
            .collect();
        self.digests = kept;
        self.needs_rewrite = true;
    }

    /// Replaces the file if it differs from the verdicts in memory. Blocks.
    pub(super) fn rewrite_if_needed(&mut self) {
        if !self.needs_rewrite {
            return;
        }

        let digests = Vec::from_iter(self.digests.iter().copied());
        match store::disk::write_file(&self.path, FILE_MODE, digests.as_flattened()) {
            Ok(()) => self.needs_rewrite = false,
            Err(error) => self.note_failure(&error),
        }
    }

    fn note_failure(&mut self, error: &io::Error) {
        self.needs_rewrite = true;
        tracing::warn!(
            target: "angarium::admin", file = %self.path.display(), %error,
            "cannot keep the results of the check for placeholder passwords; a start may repeat the check"
        );
    }
}

/// Adds a digest to the file. It overwrites an incomplete last digest, which would otherwise shift all later ones.
fn append(path: &Path, digest: &Digest) -> io::Result<()> {
    // Fail on a symbolic link, whose target would be damaged, and on a FIFO, which would block. The next rewrite replaces either.
    let flags = OFlags::NOFOLLOW | OFlags::NONBLOCK;
    let file = OpenOptions::new()
        .write(true)
        .create(true)
        .truncate(false)
        .mode(FILE_MODE)
        .custom_flags(flags.bits().cast_signed())
        .open(path)?;

    let length = file.metadata()?.len();
    file.write_all_at(digest, length - length % DIGEST_BYTES as u64)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use auth::Cost;

    use super::*;

    const ACCOUNT: AccountId = AccountId::from_bytes([1; 16]);
    const TRIED: [&str; 2] = ["****", "-"];

    fn hash(number: u8) -> PasswordHash {
        PasswordHash::decoy([number; 16], Cost::default())
    }

    fn test_of(number: u8) -> Fingerprint {
        Fingerprint::new(ACCOUNT, &hash(number), &TRIED)
    }

    #[test]
    fn a_saved_verdict_holds_only_for_its_hash_and_its_placeholders() {
        let data = tempfile::tempdir().unwrap();
        let mut verdicts = Verdicts::load(data.path());
        verdicts.insert(&test_of(1), Verdict::Clean);
        verdicts.insert(&test_of(2), Verdict::Placeholder);

        let verdicts = Verdicts::load(data.path());
        assert_eq!(verdicts.get(&test_of(1)), Some(Verdict::Clean));
        assert_eq!(verdicts.get(&test_of(2)), Some(Verdict::Placeholder));
        assert_eq!(verdicts.get(&test_of(3)), None);
        for placeholders in [&["****", "-", "N/A"][..], &["****-"], &["****", "?"]] {
            assert_eq!(
                verdicts.get(&Fingerprint::new(ACCOUNT, &hash(1), placeholders)),
                None
            );
        }
    }

    #[test]
    fn damage_loses_only_the_damaged_verdicts() {
        let data = tempfile::tempdir().unwrap();
        let mut verdicts = Verdicts::load(data.path());
        for number in 1..=3 {
            verdicts.insert(&test_of(number), Verdict::Placeholder);
        }

        // Flip a bit of the first digest, and cut the last digest short.
        let mut bytes = fs::read(&verdicts.path).unwrap();
        bytes[0] ^= 1;
        bytes.pop();
        fs::write(&verdicts.path, bytes).unwrap();
        Verdicts::load(data.path()).insert(&test_of(4), Verdict::Clean);

        let verdicts = Verdicts::load(data.path());
        let found = [1, 2, 3, 4].map(|number| verdicts.get(&test_of(number)));
        assert_eq!(
            found,
            [None, Some(Verdict::Placeholder), None, Some(Verdict::Clean)]
        );
    }

    #[test]
    fn outdated_verdicts_are_removed_from_the_file() {
        let data = tempfile::tempdir().unwrap();
        let mut verdicts = Verdicts::load(data.path());
        verdicts.insert(&test_of(0), Verdict::Placeholder);
        for number in 1..10 {
            verdicts.insert(&test_of(number), Verdict::Clean);
        }
        assert!(!verdicts.has_many_outdated(8));
        assert!(verdicts.has_many_outdated(2));

        verdicts.keep_only([0, 1, 99].map(test_of));
        verdicts.rewrite_if_needed();
        assert_eq!(fs::read(&verdicts.path).unwrap().len(), 2 * DIGEST_BYTES);

        let verdicts = Verdicts::load(data.path());
        let found = [0, 1, 2, 99].map(|number| verdicts.get(&test_of(number)));
        assert_eq!(
            found,
            [Some(Verdict::Placeholder), Some(Verdict::Clean), None, None]
        );
    }

    #[test]
    fn the_target_of_a_symbolic_link_is_not_changed() {
        let data = tempfile::tempdir().unwrap();
        let target = data.path().join("other");
        fs::write(&target, "text").unwrap();
        std::os::unix::fs::symlink(&target, data.path().join(FILE_NAME)).unwrap();

        let mut verdicts = Verdicts::load(data.path());
        verdicts.insert(&test_of(1), Verdict::Clean);
        verdicts.rewrite_if_needed();
        assert_eq!(fs::read(&target).unwrap(), b"text");
        assert_eq!(Verdicts::load(data.path()).get(&test_of(1)), Some(Verdict::Clean));
    }

    #[test]
    fn a_fifo_is_replaced_instead_of_waited_for() {
        let data = tempfile::tempdir().unwrap();
        let mut verdicts = Verdicts::load(data.path());
        rustix::fs::mkfifoat(rustix::fs::CWD, &verdicts.path, FILE_MODE.into()).unwrap();

        assert_eq!(Verdicts::load(data.path()).get(&test_of(1)), None);
        verdicts.insert(&test_of(1), Verdict::Clean);
        verdicts.rewrite_if_needed();
        assert_eq!(Verdicts::load(data.path()).get(&test_of(1)), Some(Verdict::Clean));
    }

    #[test]
    fn a_verdict_that_could_not_be_written_is_saved_later() {
        let parent = tempfile::tempdir().unwrap();
        let data = parent.path().join("missing");
        let mut verdicts = Verdicts::load(&data);
        verdicts.insert(&test_of(1), Verdict::Clean);
        verdicts.rewrite_if_needed();
        assert_eq!(verdicts.get(&test_of(1)), Some(Verdict::Clean));

        fs::create_dir(&data).unwrap();
        verdicts.rewrite_if_needed();
        assert_eq!(Verdicts::load(&data).get(&test_of(1)), Some(Verdict::Clean));
    }
}
