//! Sieve scripts and rules in the model.

use store::{
    apply::Outcome,
    command::{ChangeScripts, ScriptChange, SetMailRules},
};

use super::{Model, Refusal, at_most};

impl Model {
    pub(super) fn change_scripts(&mut self, command: &ChangeScripts) -> Result<Outcome, Refusal> {
        let account = self.account(command.tenant, command.account)?;
        let scripts = &mut account.scripts;
        let active = &mut account.active_script;

        match command.change.clone() {
            ScriptChange::Put {
                name,
                source,
                activate,
            } => {
                at_most(name.len(), 512)?;
                if activate {
                    *active = Some(name.clone());
                }
                scripts.insert(name, source);
                at_most(scripts.len(), 32)?;
            }
            ScriptChange::Activate(Some(name)) if !scripts.contains_key(&name) => return Err("NoSuchScript"),
            ScriptChange::Activate(name) => *active = name,
            ScriptChange::Rename(old, new) => {
                let source = scripts.get(&old).ok_or("NoSuchScript")?.clone();
                at_most(new.len(), 512)?;
                if scripts.insert(new.clone(), source).is_some() {
                    return Err("Exists");
                }
                scripts.remove(&old);
                if *active == Some(old) {
                    *active = Some(new);
                }
            }
            ScriptChange::Delete(name) => {
                scripts.remove(&name).ok_or("NoSuchScript")?;
                if *active == Some(name) {
                    return Err("ScriptIsActive");
                }
            }
        }
        Ok(Outcome::Done)
    }

    pub(super) fn set_mail_rules(&mut self, command: &SetMailRules) -> Result<Outcome, Refusal> {
        let account = self.account(command.tenant, command.account)?;
        let new = &command.new;
        at_most(new.rules.len(), 200)?;
        if account.rules.take().unwrap_or_default() != command.old {
            return Err("Stale");
        }

        let has_vacation = new.vacation.is_some() || new.disabled_vacation.is_some();
        if has_vacation || !new.rules.is_empty() || new.source.starts_with("# search-rules ") {
            account.rules = Some(new.clone());
        }
        Ok(Outcome::Done)
    }
}
