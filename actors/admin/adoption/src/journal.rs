//! What earlier runs have done, in `adoption.json` in the data directory.
//!
//! With it a repetition makes only the steps whose cause has changed, so it overwrites nothing that the administrator has mended
//! here, and withdraws those whose cause is gone. A step is recorded before it is made, and marked as done after that. Without the
//! file all steps are made again.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File},
    io::{self, Write as _},
    mem::discriminant,
    os::unix::fs::{MetadataExt as _, PermissionsExt as _, fchown},
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use serde::{Deserialize, Serialize};

use crate::{
    back,
    plan::{ItemId, Plan, Verdict},
    program::in_parallel,
    server::{Failure, Server},
    step::{Step, Withdrawal},
};

/// How many steps are made at the same time, so that they share a sync of the disk.
const THREADS: usize = 8;

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Journal {
    /// The steps of earlier runs, by their key.
    steps: BTreeMap<String, Entry>,
    /// The hash of each setting that was written, by its path as JSON.
    pub(crate) settings: BTreeMap<String, String>,
    /// The names of the listeners that the switch opens.
    pub(crate) listeners: BTreeSet<String>,
    /// Set before a switch first disturbs the old site.
    pub(crate) is_closing: bool,
    /// Set before a switch stops the containers of the old site.
    pub(crate) has_stopped_containers: bool,
    /// Recorded by the switch, so that the rollback (`adopt --back`) gives each account's mail to the same person.
    pub(crate) account_ids: back::AccountIds,
    pub(crate) way_back: back::Progress,
    /// `None` in a rehearsal.
    #[serde(skip)]
    file: Option<PathBuf>,
    /// The key for hashing steps that contain cleartext passwords. It ends with the process, so the file is no help in guessing them.
    #[serde(skip)]
    secret: [u8; 32],
}

#[derive(Serialize, Deserialize)]
struct Entry {
    /// The hash of the step, when it is done.
    done: Option<String>,
    /// The step's position among all steps. Steps are withdrawn in the opposite order.
    order: usize,
    withdrawal: Option<Withdrawal>,
}

impl Journal {
    pub(crate) fn open(data: &Path) -> anyhow::Result<Self> {
        let file = data.join("adoption.json");
        let known = match fs::read(&file) {
            Err(why) if why.kind() == io::ErrorKind::NotFound => Self::default(),
            read => serde_json::from_slice(&read.with_context(|| format!("cannot read {}", file.display()))?)
                .with_context(|| {
                    format!(
                        "{} is damaged; delete it, and run this command again",
                        file.display()
                    )
                })?,
        };
        Ok(Self {
            file: Some(file),
            secret: rand::random(),
            ..known
        })
    }

    pub(crate) fn save(&self) -> anyhow::Result<()> {
        let Some(file) = &self.file else { return Ok(()) };
        let directory = fs::metadata(file.parent().unwrap_or(file))?;
        replace_file(
            file,
            &serde_json::to_vec(self)?,
            0o600,
            Some((directory.uid(), directory.gid())),
        )
    }

    /// Keeps this run from undoing any step or setting of earlier runs.
    pub(crate) fn keep_all(&mut self) {
        self.steps.values_mut().for_each(|entry| entry.withdrawal = None);
        self.settings.clear();
    }

    fn digest(&self, step: &Step) -> anyhow::Result<String> {
        let text = serde_json::to_vec(step)?;
        let hash = if step.has_clear_password() {
            blake3::keyed_hash(&self.secret, &text)
        } else {
            blake3::hash(&text)
        };
        Ok(hash.to_hex().to_string())
    }

    /// Makes the steps of a plan. If the server refuses a step, the step's item in the plan becomes "not possible".
    pub(crate) fn make_steps(&mut self, server: &Server, plan: &mut Plan) -> anyhow::Result<()> {
        let mut keys = BTreeSet::new();
        let mut steps = plan.steps.clone();
        steps.retain(|(_, step)| keys.insert(step.key()));
        steps.sort_by(|(_, one), (_, other)| one.cmp(other));

        let mut due = Vec::new();
        for (order, (item, step)) in steps.into_iter().enumerate() {
            let digest = self.digest(&step)?;
            let entry = self.steps.entry(step.key()).or_insert(Entry {
                done: None,
                order,
                withdrawal: None,
            });
            entry.order = order;
            if entry.done.as_ref() != Some(&digest) {
                entry.done = None;
                entry.withdrawal = step.withdrawal();
                if let Some(undone) = step.undoes().and_then(|key| self.steps.get_mut(&key)) {
                    undone.done = None;
                }
                due.push((item, step));
            }
        }
        let mut gone = Vec::from_iter(self.steps.keys().filter(|key| !keys.contains(*key)).cloned());
        gone.sort_by_key(|key| self.steps.get(key).map(|entry| std::cmp::Reverse(entry.order)));
        if due.is_empty() && gone.is_empty() {
            return Ok(());
        }
        self.save()?;

        // Undo obsolete steps first, because an alias must be gone before an account can have its address. Refusals are retried
        // afterwards, because a script can be removed only when another one is active.
        let refused = self.withdraw(server, gone)?;
        for kind in due.chunk_by(|(_, one), (_, other)| discriminant(one) == discriminant(other)) {
            self.make_all(server, plan, kind)?;
        }
        for (key, why) in self.withdraw(server, refused.into_iter().map(|(key, _)| key).collect())? {
            if self.steps.remove(&key).is_some_and(|entry| entry.done.is_some()) {
                plan.changed(
                    format!("gone:{key}"),
                    format!("the old site no longer has it, and it could not be removed here: {why}"),
                );
            }
        }
        self.save()
    }

    fn make_all(&mut self, server: &Server, plan: &mut Plan, steps: &[(ItemId, Step)]) -> anyhow::Result<()> {
        let threads = if steps.iter().all(|(_, step)| step.is_independent()) {
            THREADS
        } else {
            1
        };
        let results = in_parallel(steps, threads, |(_, step)| step.make(server));

        for ((item, step), result) in steps.iter().zip(results) {
            match result {
                Ok(()) => {
                    let digest = self.digest(step)?;
                    self.steps
                        .entry(step.key())
                        .and_modify(|entry| entry.done = Some(digest));
                }
                Err(Failure::Refused(why)) => {
                    plan.amend(*item, Verdict::NotPossible, &format!("{}: {why}", step.key()))
                }
                Err(why) => return Err(why.into()),
            }
        }
        Ok(())
    }

    /// Undoes the steps with these keys. Returns the keys whose withdrawal the server has refused, and why.
    fn withdraw(&mut self, server: &Server, keys: Vec<String>) -> anyhow::Result<Vec<(String, String)>> {
        let mut refused = Vec::new();
        for key in keys {
            let withdrawal = self.steps.get(&key).and_then(|entry| entry.withdrawal.clone());
            match withdrawal.map(|it| server.ask(&it.operation, it.fields)) {
                None | Some(Ok(_)) => drop(self.steps.remove(&key)),
                Some(Err(Failure::Refused(why))) => refused.push((key, why)),
                Some(Err(why)) => return Err(why.into()),
            }
        }
        Ok(refused)
    }
}

/// Takes a lock that keeps other runs out until the returned file is closed. Another run would take a running switch for a failed one.
/// Before the first start of the server, there is nothing to protect.
pub(crate) fn lock(data: &Path) -> anyhow::Result<Option<File>> {
    let Ok(directory) = fs::metadata(data) else {
        return Ok(None);
    };
    let path = data.join("adoption.lock");
    match File::create_new(&path) {
        Ok(file) => fchown(file, Some(directory.uid()), Some(directory.gid()))?,
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
        Err(error) => return Err(error).with_context(|| format!("cannot create {}", path.display())),
    }

    let file = File::open(&path)?;
    file.try_lock().context("another angarium adopt is running")?;
    Ok(Some(file))
}

/// Writes a file so that a crash or a power cut leaves the old content or the new one. Only root can give it another owner.
pub(crate) fn replace_file(
    path: &Path,
    content: &[u8],
    mode: u32,
    owner: Option<(u32, u32)>,
) -> anyhow::Result<()> {
    let write = || {
        let directory = path
            .parent()
            .filter(|parent| !parent.as_os_str().is_empty())
            .unwrap_or(Path::new("."));
        let mut draft = tempfile::NamedTempFile::new_in(directory)?;
        draft.write_all(content)?;
        if let Some((user, group)) = owner.filter(|_| rustix::process::geteuid().is_root()) {
            fchown(draft.as_file(), Some(user), Some(group))?;
        }
        draft
            .as_file()
            .set_permissions(fs::Permissions::from_mode(mode))?;
        draft.as_file().sync_all()?;

        draft.persist(path)?;
        File::open(directory)?.sync_all()
    };
    write().with_context(|| format!("cannot write {}", path.display()))
}
