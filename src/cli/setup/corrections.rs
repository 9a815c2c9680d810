//! The part of `angarium setup` that applies the options of a repeated run to the existing configuration.
//!
//! Each option is either applied or refused with a reason; none is ignored. Settings that no option names are kept. The smart host and
//! the DNS provider are corrected in the modules that test them: `sending` and `publishing`.

use std::{fs, path};

use anyhow::{Context as _, ensure};
use config::{Config, ConfigText, SecretReference};

use super::{
    Client, FirstSetup, INSTALLED, Installation, SERVICE_USER, addresses, apply_or_undo, dns_lists,
    encryption, parse_hostname, print, proxy, restart_service, set,
};
use crate::{boot::has_store, privileges::check_readable};

impl FirstSetup {
    /// Changes the settings that differ from the options, and reloads the server if it is running.
    pub(super) fn correct(&self, target: &Installation, config: &Config, domain: &str) -> anyhow::Result<()> {
        let before = ConfigText::parse(&fs::read_to_string(INSTALLED)?)?.to_string();
        let mut text = before.clone();
        if self.proxy.is_some() && config.web.proxies.is_empty() {
            text = proxy::template(&text, config.server.hostname.as_str())
                .with_context(|| format!("cannot apply --proxy to {INSTALLED}"))?;
        }
        text += &dns_lists::missing_sections(&self.dns_list, config);

        let mut text = ConfigText::parse(&text)?;
        self.correct_hostname(&mut text, config)?;
        self.correct_certificate(&mut text)?;
        let has_new_key = self.correct_master_key(&mut text, config)?;
        self.alerting.add_to(&mut text)?;

        let text = text.to_string();
        if text == before {
            print(&format!("{INSTALLED} exists and is not changed\n"))?;
        } else {
            apply_or_undo(target, &text)?;
            print(&format!("done: apply the options to {INSTALLED}\n"))?;
        }
        if let Some(usual) = config
            .auth
            .default_domain
            .as_ref()
            .filter(|it| it.as_str() != domain)
        {
            print(&format!(
                "note: the default domain stays {usual}; to change that, edit auth.default_domain and acme.contact in {INSTALLED}\n"
            ))?;
        }

        if has_new_key && Client::connect(&target.data).is_ok() {
            ensure!(
                !self.no_start,
                "the server reads the master key at its start: restart it, and run this command again"
            );
            restart_service()?;
        }
        Ok(())
    }

    /// Applies `--hostname`, unless the old host name is in DNS and so may be in use. Such a name must be replaced in steps, and never
    /// by a script that repeats an outdated option.
    fn correct_hostname(&self, text: &mut ConfigText, config: &Config) -> anyhow::Result<()> {
        let old = &config.server.hostname;
        let new = self.hostname.as_deref().map(parse_hostname).transpose()?;
        let Some(new) = new.filter(|new| new != old) else {
            return Ok(());
        };

        let is_unused = !has_store(config) || addresses::in_dns(config).is_ok_and(|found| found.is_empty());
        ensure!(
            is_unused,
            "--hostname was not applied: {INSTALLED} has the host name {old}, which may be in use. \
             To replace it, edit server.hostname there, as the manual describes for a new host name"
        );

        let old_url = format!("url = \"https://{old}\"");
        let new_url = format!("url = \"https://{new}\"");
        *text = ConfigText::parse(&text.to_string().replace(&old_url, &new_url))?;
        set(text, "server.hostname", new.as_str())
    }

    fn correct_certificate(&self, text: &mut ConfigText) -> anyhow::Result<()> {
        for (setting, file) in [("tls.certificate", &self.certificate), ("tls.key", &self.key)] {
            if let Some(file) = file {
                let file = path::absolute(file)?;
                check_readable(SERVICE_USER, &file)?;
                set(text, setting, file.display().to_string())?;
                set(text, "acme.enabled", false)?;
            }
        }
        Ok(())
    }

    /// Applies `--encrypt` and `--master-key`. Returns true if a master key was added to a configuration that had none.
    fn correct_master_key(&self, text: &mut ConfigText, config: &Config) -> anyhow::Result<bool> {
        if !self.encrypt {
            return Ok(false);
        }

        let Some(old) = &config.encryption.master_key else {
            let reference = encryption::master_key(self.master_key.as_deref())?;
            set(text, "encryption.master_key", reference)?;
            return Ok(true);
        };
        if let Some(file) = &self.master_key {
            ensure!(
                *old == SecretReference::File(path::absolute(file)?),
                "--master-key was not applied: mail may be encrypted with the key in {old}. \
                 Move that key, and edit encryption.master_key in {INSTALLED}"
            );
        }
        Ok(false)
    }
}
