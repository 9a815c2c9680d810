//! Finds out what a failed change has left in DNS.
//!
//! An API with stale reads shows no change although the change was made, so there seems to be nothing to roll back. Only the name
//! servers can tell, and the operator is told the name servers' answer.

use std::time::Duration;

use operation_schema::{Problem, ProblemKind};
use tokio::time::sleep;

use crate::{
    DnsProviders,
    name_servers::Served,
    provider::{Edit, RecordSet},
    spelling::are_rivals,
    write,
};

/// The most attempts to roll back a failed change that the name servers still serve.
const ATTEMPTS: usize = 12;
const PAUSE: Duration = Duration::from_secs(5);

/// How often the name servers are asked again whether a failed replacement has been made after all.
const FURTHER_LOOKS: usize = 3;

/// What the name servers have after a failed change.
#[derive(Debug, PartialEq, Eq)]
enum Remains {
    /// No name server answers.
    Unknown,
    /// The name servers answer as before the change.
    Nothing,
    /// A name server has a new record, or lacks an old record.
    Change,
    /// A name server has the new record beside an old record, where only one record may be.
    Rivals { old: String, new: String },
}

impl Remains {
    fn of(edit: &Edit, before: &Served, now: &Served) -> Self {
        if now.is_unknown() {
            return Self::Unknown;
        }

        for values in &now.0 {
            for new in edit.add.iter().filter(|new| values.contains(new)) {
                if let Some(old) = values.iter().find(|old| *old != new && are_rivals(new, old)) {
                    return Self::Rivals {
                        old: old.clone(),
                        new: new.clone(),
                    };
                }
            }
        }

        let is_gained = |value: &String| now.is_anywhere(value) && !before.is_anywhere(value);
        let is_lost = |value: &String| before.is_everywhere(value) && !now.is_everywhere(value);
        if edit.add.iter().any(is_gained) || edit.present.iter().any(|record| is_lost(&record.value)) {
            return Self::Change;
        }
        Self::Nothing
    }

    const fn is_changed(&self) -> bool {
        matches!(self, Self::Change | Self::Rivals { .. })
    }

    fn sentence(&self, name: &str) -> String {
        match self {
            Self::Unknown => {
                "The name servers could not be asked, so look at these records from outside".to_owned()
            }
            Self::Nothing => {
                "The name servers now answer as before the change. A provider may still make it later, so check the domain in a few minutes"
                    .to_owned()
            }
            Self::Change => {
                "The name servers still have all or part of the change, so look at these records on the provider's web site"
                    .to_owned()
            }
            Self::Rivals { old, new } => {
                let subject = if new.starts_with("v=spf1") { "SPF" } else { name };
                format!(
                    "{subject} is broken now: the name servers have both {old:?} and {new:?}. Delete one of them on the \
                     provider's web site"
                )
            }
        }
    }
}

impl DnsProviders<'_> {
    /// Rolls back the parts of a failed edit that the name servers serve, as soon as the API shows the edit. Adds the last answer
    /// of the name servers to the problem.
    pub(crate) async fn review_failure(
        &mut self,
        set: &RecordSet<'_>,
        edit: &Edit,
        before: &Served,
        mut problem: Problem,
    ) -> Problem {
        let wants_pause = matches!(problem.kind, ProblemKind::TooMany(_));
        let mut remains = Remains::of(edit, before, &self.name_servers.ask(set).await);

        // A provider that has answered with an error may still add the new record, which then stands beside the old one.
        let mut rivals = edit.delete.iter().map(|old| &old.value);
        if !wants_pause && rivals.any(|old| edit.add.iter().any(|new| are_rivals(new, old))) {
            for _ in 0..FURTHER_LOOKS {
                if remains != Remains::Nothing {
                    break;
                }
                sleep(PAUSE).await;
                remains = Remains::of(edit, before, &self.name_servers.ask(set).await);
            }
        }

        for _ in 0..ATTEMPTS {
            if wants_pause || !remains.is_changed() {
                break;
            }
            problem.kind = ProblemKind::Failed;

            let Ok(provider) = self.provider(set.name) else {
                break;
            };
            let restored = Box::pin(write::restore(provider, set, edit)).await;
            sleep(PAUSE).await;
            remains = Remains::of(edit, before, &self.name_servers.ask(set).await);
            if restored.is_err() {
                break;
            }
        }

        problem.message = format!("{}. {}", problem.message, remains.sentence(set.name));
        problem
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::provider::Listed;

    const OLD: &str = "v=spf1 include:old ~all";
    const NEW: &str = "v=spf1 a:new include:old ~all";

    fn after_replacing_spf(servers: &[&[&str]]) -> Remains {
        let present = Listed {
            value: OLD.into(),
            ..Listed::default()
        };
        let edit = Edit::new(&[present], &[NEW.into()], &[OLD.into()]);
        let answers = servers
            .iter()
            .map(|values| values.iter().map(ToString::to_string).collect());
        Remains::of(&edit, &Served(vec![vec![OLD.into()]]), &Served(answers.collect()))
    }

    #[test]
    fn a_set_is_as_before_only_if_all_name_servers_say_so() {
        assert_eq!(after_replacing_spf(&[&[OLD], &[OLD]]), Remains::Nothing);
        assert_eq!(after_replacing_spf(&[]), Remains::Unknown);
        assert_eq!(after_replacing_spf(&[&[OLD], &[NEW]]), Remains::Change);
        assert_eq!(after_replacing_spf(&[&[OLD], &[]]), Remains::Change);

        let sentence = after_replacing_spf(&[&[OLD], &[OLD, NEW]]).sentence("example.org");
        assert!(sentence.starts_with("SPF is broken now"), "{sentence}");
    }
}
