//! Tests of what the server knows, not the message: `spamtest` and `virustest` (RFC 5235), `environment` (RFC 5183), `ihave` (RFC 5463).

use super::{LOOKUP_STEPS, Run};
use crate::{
    Checked, Circumstances, EXTENSIONS, VirusScan,
    language::with_implied,
    parser::{Arguments, Need},
};

/// Extensions that change how strings are read, so that only `require` can enable them.
const ONLY_REQUIRED: [&str; 2] = ["encoded-character", "variables"];

impl Run<'_> {
    fn circumstances(&mut self) -> Checked<&Circumstances> {
        if self.circumstances.is_none() {
            self.steps.add(LOOKUP_STEPS)?;
        }
        Ok(self
            .circumstances
            .get_or_insert_with(|| self.account.circumstances()))
    }

    pub(super) fn spam_test(&mut self, arguments: &Arguments) -> Checked<bool> {
        let mut result = self.circumstances()?.spam_percent;
        if !arguments.has("percent") {
            result = result.map(|percent| (percent / 10).max(1));
        }
        self.compare_result(arguments, result)
    }

    pub(super) fn virus_test(&mut self, arguments: &Arguments) -> Checked<bool> {
        let result = match self.circumstances()?.virus_scan {
            VirusScan::Untested => None,
            VirusScan::Clean => Some(1),
            VirusScan::Infected => Some(5),
        };
        self.compare_result(arguments, result)
    }

    /// Compares the result of `spamtest` or `virustest` with the keys. A message that was not tested has the value 0, and the count
    /// 0.
    fn compare_result(&mut self, arguments: &Arguments, mut result: Option<u8>) -> Checked<bool> {
        if !arguments.has("count") {
            result.get_or_insert(0);
        }
        let values = Vec::from_iter(result.map(|result| result.to_string()));
        self.compare(arguments, &values, arguments.list("keys"))
    }

    pub(super) fn environment_test(&mut self, arguments: &Arguments) -> Checked<bool> {
        let value = match &*arguments.text("item").to_ascii_lowercase() {
            "name" => "Angarium".to_owned(),
            "version" => env!("CARGO_PKG_VERSION").to_owned(),
            "location" => "MDA".to_owned(),
            "phase" => "during".to_owned(),
            "vnd.angarium.has-attachment" => self.has_attachment()?.to_string(),
            "vnd.angarium.from-colleague" => {
                self.steps.add(LOOKUP_STEPS)?;
                self.account.is_from_colleague().to_string()
            }
            "vnd.angarium.from-contact" => {
                self.steps.add(LOOKUP_STEPS)?;
                self.account.is_from_contact().to_string()
            }
            "domain" => self.delivery.owner.domain().to_string(),
            "host" => self.circumstances()?.host.clone(),
            "remote-ip" => self
                .circumstances()?
                .remote_ip
                .map(|ip| ip.to_string())
                .unwrap_or_default(),
            // The client's host name is reported as empty: only the name in EHLO is kept, and a client can give any.
            "remote-host" => String::new(),
            _ => return Ok(false),
        };

        let counts = !value.is_empty() || !arguments.has("count");
        let values = Vec::from_iter(counts.then_some(value));
        self.compare(arguments, &values, arguments.list("keys"))
    }

    /// Enables the extensions for the rest of the script if this server has all of them.
    pub(super) fn enable(&mut self, names: &[String]) -> bool {
        let is_available = |name: &String| EXTENSIONS.contains(&&**name) && !ONLY_REQUIRED.contains(&&**name);
        if !names.iter().all(is_available) {
            return false;
        }
        self.enabled.extend(with_implied(names));
        true
    }

    pub(super) fn check_needs(&self, needs: &[Need]) -> Checked {
        let is_met = |need: &&Need| need.extension.is_some_and(|name| self.enabled.contains(name));
        match needs.iter().find(|need| !is_met(need)) {
            Some(need) => Err(need.why.clone()),
            None => Ok(()),
        }
    }
}
