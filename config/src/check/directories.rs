//! Checks the `directory` sections (LDAP), and the separators for subaddress tags such as `alice+shop`.

use std::collections::BTreeMap;

use super::Checks;

/// The characters that may separate a local part from its subaddress tag, as in `alice+shop`.
const TAG_SEPARATORS: &str = "+-_.=";

impl Checks<'_> {
    pub(super) fn directories(&mut self) {
        let mut owners = BTreeMap::new();
        for (name, directory) in &self.draft.config.directory {
            let key = |setting: &str| format!("directory.{name}.{setting}");
            let has_login = directory.bind_dn.is_some();
            for (setting, is_missing, what) in [
                ("url", directory.url.is_none(), "the LDAP server"),
                (
                    "base",
                    directory.base.is_none(),
                    "where people and groups are searched",
                ),
                (
                    "domains",
                    directory.domains.is_empty(),
                    "the domains of their addresses",
                ),
                (
                    "password",
                    has_login && directory.password.is_none(),
                    "the password of bind_dn",
                ),
            ] {
                if is_missing {
                    self.error(&[&key(setting)], format!("required: {what}"));
                }
            }

            if name == "scim" {
                self.error(
                    &[&key("url")],
                    "the name scim stands for the accounts that SCIM provides",
                );
            }
            for domain in &directory.domains {
                if let Some(other) = owners.insert(domain, name).filter(|other| *other != name) {
                    self.error(
                        &[&key("domains")],
                        format!("{domain} is also in directory.{other}"),
                    );
                }
            }
        }
    }

    pub(super) fn tag_separators(&mut self) {
        let separators = &self.draft.config.smtp.tag_separators;
        if !separators.contains('+') || !separators.chars().all(|it| TAG_SEPARATORS.contains(it)) {
            let why =
                format!("expected some of {TAG_SEPARATORS:?}, and among them +, which mailing lists use");
            self.error(&["smtp.tag_separators"], why);
        }
    }
}
