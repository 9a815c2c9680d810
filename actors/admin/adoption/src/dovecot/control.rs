//! Closes and opens the ports of Dovecot, while its other services keep running: sessions on a pipe need them.

use std::{path::Path, time::Duration};

use super::{Dovecot, field, settings::PROTOCOLS};
use crate::{
    processes::{self, Process},
    program,
};

/// How long a session may take to end by itself.
const GRACE: Duration = Duration::from_millis(1500);

impl Dovecot {
    pub(crate) fn is_running(&self) -> bool {
        self.master().is_some()
    }

    fn master(&self) -> Option<Process> {
        Process::of_pid_file(&Path::new(self.get("base_dir")).join("master.pid"), "dovecot")
    }

    /// Whether it is the one that the system starts.
    pub(crate) fn is_of_system(&self) -> bool {
        self.file == Path::new(crate::USUAL_DOVECOT)
    }

    /// Ends all ways by which mail can change. It may be repeated.
    pub(crate) fn close(&self) -> anyhow::Result<()> {
        let mut services = Vec::from_iter(self.has_protocol("lmtp").then(|| "lmtp".to_owned()));
        for (protocol, service, _) in PROTOCOLS
            .into_iter()
            .filter(|(protocol, ..)| self.has_protocol(protocol))
        {
            services.extend([format!("{service}-login"), service.to_owned()]);
            services.extend((protocol == "imap").then(|| "imap-hibernate".to_owned()));
        }
        let services = Vec::from_iter(services.iter().map(String::as_str));
        program::text(self.command("doveadm", &[&["service", "stop"], services.as_slice()].concat()))?;

        let rows = self.rows(&["process", "status"])?;
        let open = rows.iter().filter(|row| services.contains(&field(row, "name")));
        processes::end_all(
            &Vec::from_iter(open.filter_map(|row| Process::new(field(row, "pid").parse().ok()?))),
            GRACE,
        )
    }

    pub(crate) fn reopen(&self) -> anyhow::Result<()> {
        program::text(self.command("doveadm", &["reload"])).map(drop)
    }

    pub(crate) fn stop(&self) -> anyhow::Result<()> {
        let Some(master) = self.master() else {
            return Ok(());
        };
        processes::end_all(&[master], Duration::from_secs(20))
    }
}
