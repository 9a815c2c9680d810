//! An account in memory, also for the fuzz test.

use std::sync::Arc;

use message::{
    EmailAddress, Timestamp,
    mailbox::{MailboxName, SpecialUse},
};
use sieve::{AccountAccess, Circumstances, Delivery, EXTENSIONS, Plan, Script};

/// Compiles a script with all extensions.
pub(crate) fn compile(source: &str) -> Result<Arc<Script>, String> {
    Script::compile(&format!("require {EXTENSIONS:?}; {source}"))
        .map(Arc::new)
        .map_err(|why| why.to_string())
}

pub(crate) struct Alice {
    pub(crate) message: String,
    pub(crate) sender: &'static str,
    pub(crate) is_junk: bool,
    pub(crate) is_genuine: bool,
    pub(crate) circumstances: Circumstances,
    remembered: Vec<String>,
}

impl Alice {
    pub(crate) fn new() -> Self {
        Self {
            message: include_str!("message.eml").replace('\n', "\r\n"),
            sender: "coyote@desert.example",
            is_junk: false,
            is_genuine: true,
            circumstances: Circumstances::default(),
            remembered: Vec::new(),
        }
    }

    pub(crate) fn run(&mut self, sources: &[&str]) -> Plan {
        self.run_compiled(sources.iter().map(|source| compile(source).expect(source)))
    }

    pub(crate) fn run_compiled(&mut self, scripts: impl IntoIterator<Item = Arc<Script>>) -> Plan {
        let scripts = Vec::from_iter(scripts.into_iter().map(|script| ("main".to_owned(), script)));
        self.run_stages(&[&scripts])
    }

    pub(crate) fn run_stages(&mut self, stages: &[&[(String, Arc<Script>)]]) -> Plan {
        let (message, sender) = (self.message.clone(), self.sender.parse().ok());
        let delivery = Delivery {
            sender: sender.as_ref(),
            recipient: &"alice+birds@example.org".parse().unwrap(),
            owner: &"alice@example.org".parse().unwrap(),
            private_fields: b"X-Private: 1\r\n",
            header: &message.as_bytes()[..message.find("\r\n\r\n").unwrap() + 2],
            octets: message.len() as u64,
            now: Timestamp::from_secs(1_700_000_000),
            is_junk: self.is_junk,
            is_sender_genuine: self.is_genuine,
        };
        let plan = sieve::run_stages(stages, &delivery, self);
        self.remembered
            .extend(plan.remembered.iter().map(|it| it.digest.clone()));
        plan
    }
}

impl AccountAccess for Alice {
    fn script(&mut self, name: &str) -> Option<Result<Arc<Script>, String>> {
        Some(compile(match name {
            "count" => r#"global "n"; set "n" "${n}x"; set "own" "inner"; return; discard;"#,
            "stop" => "stop;",
            "loop" => "\ninclude \"loop\";",
            _ if name.starts_with("deep") => {
                return Some(compile(&format!(
                    "{} include \"{name}+\"; {}",
                    "if true {".repeat(32),
                    "}".repeat(32)
                )));
            }
            _ => return None,
        }))
    }

    fn has_mailbox(&mut self, name: &MailboxName) -> bool {
        ["INBOX", "Spam", "Work"].contains(&name.as_str())
    }

    fn special_mailboxes(&mut self) -> Vec<(SpecialUse, MailboxName)> {
        vec![(SpecialUse::Junk, MailboxName::new("Spam").unwrap())]
    }

    fn remembers(&mut self, digest: &str) -> bool {
        self.remembered.iter().any(|known| known == digest)
    }

    fn message(&mut self) -> Vec<u8> {
        self.message.clone().into_bytes()
    }

    fn circumstances(&mut self) -> Circumstances {
        self.circumstances.clone()
    }

    fn owns(&self, address: &EmailAddress) -> bool {
        address.base().lookup_key() == "alice@example.org"
    }

    fn permit_sending(&mut self, to: &EmailAddress) -> Result<(), String> {
        if to.local().as_str() == "refused" {
            Err("refused".to_owned())
        } else {
            Ok(())
        }
    }
}
