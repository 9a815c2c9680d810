//! The server that gets the steps and settings of a plan: the real one, or a throw-away one for a rehearsal.

use std::path::PathBuf;

use anyhow::Context as _;
use tempfile::TempDir;

use crate::{
    Adoption, Machine, Rehearsal,
    journal::Journal,
    plan::{Plan, Verdict},
    server::Server,
    settings::{ConfigFile, Place, Twin},
};

pub(crate) struct Target<'m> {
    pub(crate) server: Server,
    pub(crate) journal: Journal,
    /// The path of the server's configuration file. `None` in a rehearsal, and for a server without a configuration file.
    config: Option<PathBuf>,
    machine: &'m dyn Machine,
    /// The twins (test copies of the listeners) of a throw-away server, which has them from its start.
    twins: Vec<Twin>,
    /// The throw-away server and its directory. They are dropped in this order, so that the server ends before its files are removed.
    rehearsal: Option<(Rehearsal, TempDir)>,
}

impl<'m> Target<'m> {
    /// The real server, which need not be running.
    pub(crate) fn real(adoption: &Adoption, machine: &'m dyn Machine) -> anyhow::Result<Self> {
        Ok(Self {
            server: Server::at(&adoption.data),
            journal: Journal::open(&adoption.data)?,
            config: adoption.config.clone(),
            machine,
            twins: Vec::new(),
            rehearsal: None,
        })
    }

    /// A new server in a temporary directory, with the settings that the real one would get.
    pub(crate) fn rehearsal(
        adoption: &Adoption,
        machine: &'m dyn Machine,
        plan: &mut Plan,
    ) -> anyhow::Result<Self> {
        let directory = tempfile::Builder::new()
            .prefix("angarium-adopt-")
            .tempdir()
            .context("cannot create a temporary directory")?;
        let path = adoption
            .config
            .clone()
            .unwrap_or_else(|| directory.path().join("angarium.toml"));
        let mut file = ConfigFile::open(&path, machine)?;
        let mut journal = Journal::default();
        file.take(plan, &mut journal);
        let twins = file.add_twins(&journal, Place::Beside)?;

        let data = directory.path().join("data");
        let running = machine
            .rehearse(file.for_rehearsal(directory.path())?)
            .context("cannot start a server to try the plan on")?;
        Ok(Self {
            server: Server::at(&data),
            journal: Journal::default(),
            config: None,
            machine,
            twins,
            rehearsal: Some((running, directory)),
        })
    }

    pub(crate) fn config_file(&self) -> anyhow::Result<ConfigFile<'m>> {
        ConfigFile::open(
            self.config
                .as_ref()
                .context("the server needs a configuration file; give --config FILE")?,
            self.machine,
        )
    }

    /// Opens test copies (twins) of the adopted listeners, for the duration of a callback.
    pub(crate) fn with_twins(
        &self,
        place: Place,
        ask: impl FnOnce(&[Twin]) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        if self.config.is_none() {
            return ask(&self.twins);
        }

        let mut file = self.config_file()?;
        let twins = file.add_twins(&self.journal, place)?;
        file.save(&self.server)
            .context("the old ports cannot be opened here")?;
        let asked = ask(&twins);
        self.close_twins()?;
        asked
    }

    pub(crate) fn close_twins(&self) -> anyhow::Result<()> {
        let mut file = self.config_file()?;
        file.remove_twins();
        file.save(&self.server)
    }

    /// Gives the server the settings and the steps of a plan. It is started if need be.
    pub(crate) fn prepare(&mut self, plan: &mut Plan) -> anyhow::Result<()> {
        if self.rehearsal.is_none() {
            self.configure(plan)?;
        }
        self.journal.make_steps(&self.server, plan)
    }

    pub(crate) fn configure(&mut self, plan: &mut Plan) -> anyhow::Result<()> {
        if self.config.is_some() {
            let mut file = self.config_file()?;
            file.take(plan, &mut self.journal);
            file.save(&self.server)?;
        } else {
            let items = Vec::from_iter(
                plan.settings
                    .iter()
                    .map(|(item, _)| *item)
                    .chain(plan.listeners.iter().map(|(item, _)| *item)),
            );
            for item in items {
                plan.amend(
                    item,
                    Verdict::NotPossible,
                    "it is a setting; start the server with --config FILE, and give this command the same",
                );
            }
        }

        if !self.server.is_running() {
            self.machine.start_server()?;
        }
        self.journal.save()
    }
}
