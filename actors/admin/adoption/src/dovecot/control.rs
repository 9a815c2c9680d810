//! Closes and opens the ports of Dovecot, while its other services keep running: sessions on a pipe need them.

use std::{path::Path, process::Command, time::Duration};

use anyhow::ensure;

use super::{Dovecot, field, settings::PROTOCOLS};
use crate::{
    processes::{self, Process},
    program, system,
};

/// How long a session may take to end by itself.
const GRACE: Duration = Duration::from_millis(1500);
/// The timeout for a start or `doveadm reload` to take effect.
const RELOAD_TIME: Duration = Duration::from_secs(60);

impl Dovecot {
    pub(crate) fn is_running(&self) -> bool {
        self.master().is_some()
    }

    fn master(&self) -> Option<Process> {
        self.host
            .process_of_file(&Path::new(self.get("base_dir")).join("master.pid"), "dovecot")
    }

    /// Whether this Dovecot is the one that the system starts.
    pub(crate) fn is_of_system(&self) -> bool {
        !self.host.is_container() && self.file == Path::new(crate::USUAL_DOVECOT)
    }

    /// The services through which mail can change.
    fn mail_services(&self) -> Vec<String> {
        let mut services = Vec::from_iter(self.has_protocol("lmtp").then(|| "lmtp".to_owned()));
        for (protocol, service, _) in PROTOCOLS
            .into_iter()
            .filter(|(protocol, ..)| self.has_protocol(protocol))
        {
            services.extend([format!("{service}-login"), service.to_owned()]);
            services.extend((protocol == "imap").then(|| "imap-hibernate".to_owned()));
        }
        services
    }

    /// Stops the services of LMTP and of mail clients, and ends their sessions. Idempotent.
    pub(crate) fn close(&self) -> anyhow::Result<()> {
        let services = self.mail_services();
        let services = Vec::from_iter(services.iter().map(String::as_str));
        program::text(self.command("doveadm", &[&["service", "stop"], services.as_slice()].concat()))?;

        let rows = self.rows(&["process", "status"])?;
        let open = rows.iter().filter(|row| services.contains(&field(row, "name")));
        let pids = Vec::from_iter(open.filter_map(|row| field(row, "pid").parse().ok()));
        processes::end_all(&self.host.processes(&pids), GRACE)
    }

    pub(crate) fn is_closed(&self) -> anyhow::Result<bool> {
        let services = self.mail_services();
        let rows = self.rows(&["service", "status"])?;

        let mut stopped = rows.iter().filter(|row| field(row, "doveadm_stop") == "y");
        Ok(stopped.any(|row| services.iter().any(|name| name == field(row, "name"))))
    }

    /// Undoes [`close`](Self::close), and returns when Postfix may deliver again.
    ///
    /// That takes a reload, which ends LMTP sessions even between storing a message and saying so. Postfix would deliver that
    /// message again. So a Dovecot that is open is left alone, and the reload, which `doveadm` only begins, is waited for.
    pub(crate) fn reopen(&self) -> anyhow::Result<()> {
        if !self.is_closed()? {
            return Ok(());
        }
        program::text(self.command("doveadm", &["reload"]))?;

        ensure!(
            processes::wait_until(RELOAD_TIME, || self.is_closed().is_ok_and(|is_closed| !is_closed)),
            "Dovecot has not reloaded its configuration; see its log, and run this command again"
        );
        Ok(())
    }

    /// Fails if [`close`](Self::close) could not find the services and sessions. It disturbs nothing.
    pub(crate) fn check_closing(&self) -> anyhow::Result<()> {
        self.is_closed()?;
        self.rows(&["process", "status"]).map(drop)
    }

    /// Starts Dovecot with none of its protocols, so that only sessions on a pipe reach the mail. A running Dovecot is stopped first.
    pub(crate) fn start_without_ports(&self) -> anyhow::Result<()> {
        self.stop()?;
        self.start_with(self.command("dovecot", &["-o", "protocols="]))
    }

    /// Starts Dovecot as the machine would at boot, unless it is running already.
    pub(crate) fn start(&self) -> anyhow::Result<()> {
        if self.is_running() {
            return Ok(());
        }
        self.start_with(if self.is_of_system() && system::has_systemd() {
            program::command("systemctl", ["restart", "dovecot"])
        } else {
            self.command("dovecot", &[])
        })
    }

    fn start_with(&self, command: Command) -> anyhow::Result<()> {
        program::start_daemon(command)?;
        ensure!(
            processes::wait_until(RELOAD_TIME, || self.is_running()),
            "Dovecot has not started; see its log"
        );
        Ok(())
    }

    pub(crate) fn stop(&self) -> anyhow::Result<()> {
        let Some(master) = self.master() else {
            return Ok(());
        };
        processes::end_all(&[master], Duration::from_secs(20))
    }
}
