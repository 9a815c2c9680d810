//! A site of Postfix and Dovecot: its plan, and its copy.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};

use anyhow::Context as _;

use crate::{
    Adoption, Machine, Outcome, Stage, USUAL_DOVECOT, USUAL_OPENDKIM, USUAL_POSTFIX,
    dovecot::{Dovecot, OwnScript, Sessions, Statuses, User, count_messages},
    logins,
    mail::{self, MailCopy},
    opendkim::OpenDkim,
    plan::Plan,
    postfix::{KnownAddresses, Postfix},
    routing, switch,
    target::Target,
};

pub(crate) struct Site {
    pub(crate) postfix: Postfix,
    pub(crate) dovecot: Dovecot,
    dkim: Option<OpenDkim>,
}

/// What the site has at one time.
pub(crate) struct Survey {
    pub(crate) plan: Plan,
    pub(crate) users: Vec<User>,
    addresses: KnownAddresses,
    scripts: Vec<OwnScript>,
}

pub(crate) fn adopt(adoption: &Adoption, machine: &dyn Machine) -> anyhow::Result<Outcome> {
    let site = Site::find(adoption)?;
    if adoption.stage == Stage::Plan {
        let mut survey = site.survey(adoption)?;
        let mut target = Target::rehearsal(adoption, machine, &mut survey.plan)?;
        site.prepare(&mut target, &mut survey)?;
        return Ok(Outcome {
            plan: survey.plan,
            is_done: true,
            summary: Vec::new(),
        });
    }

    let mut target = Target::real(adoption, machine)?;
    // Only the server knows whether users have moved to it.
    if target.journal.is_closing && !target.server.is_running() {
        machine.start_server()?;
    }
    let is_switched = target.server.is_running()
        && mail::mirrors(&target.server, &site.dovecot.source())?
            .iter()
            .any(|row| row.finished);
    match adoption.stage {
        Stage::Switch if is_switched => switch::complete(&site, adoption, &mut target, machine),
        Stage::Switch => switch::run(&site, adoption, &mut target, machine),
        _ if is_switched => anyhow::bail!(
            "this site was switched, and a copy would undo what its users have done since; --switch completes the switch"
        ),
        _ => {
            switch::reopen(&site, &mut target, machine)?;
            let mut survey = site.survey(adoption)?;
            site.prepare(&mut target, &mut survey)?;
            let mut copy = MailCopy::new(&target.server, machine, adoption.parallel);
            site.copy_all(adoption, &survey, &target, &mut copy, machine)?;

            site.report(&mut survey, &copy);
            Ok(Outcome {
                plan: survey.plan,
                is_done: copy.failures.is_empty(),
                summary: vec![copy.summary()],
            })
        }
    }
}

impl Site {
    fn find(adoption: &Adoption) -> anyhow::Result<Self> {
        let path = |given: &Option<PathBuf>, usual: &str, option: &str| {
            let usual = Path::new(usual);
            let found = given.clone().or_else(|| usual.exists().then(|| usual.to_owned()));
            found.with_context(|| {
                format!(
                    "there is no {}; give {option}, or --imap HOST for another server",
                    usual.display()
                )
            })
        };
        let dovecot = Dovecot::read(&path(&adoption.dovecot, USUAL_DOVECOT, "--dovecot FILE")?)?;
        let postfix = Postfix::read(
            &path(&adoption.postfix, USUAL_POSTFIX, "--postfix DIR")?,
            &adoption.maps,
            dovecot.realm(),
        )?;

        // The machine's OpenDKIM has nothing to do with a Postfix elsewhere.
        let usual = USUAL_OPENDKIM
            .into_iter()
            .map(PathBuf::from)
            .find(|file| postfix.is_of_system() && file.exists());
        let dkim = adoption
            .opendkim
            .clone()
            .or(usual)
            .map(|file| OpenDkim::read(&file))
            .transpose()?;
        Ok(Self {
            postfix,
            dovecot,
            dkim,
        })
    }

    pub(crate) fn users(&self, adoption: &Adoption, plan: &mut Plan) -> anyhow::Result<Vec<User>> {
        let given = adoption
            .logins
            .as_deref()
            .map(logins::read)
            .transpose()?
            .unwrap_or_default();
        self.dovecot
            .plan_users(plan, &given, &self.postfix.default_domain)
    }

    pub(crate) fn survey(&self, adoption: &Adoption) -> anyhow::Result<Survey> {
        let mut plan = Plan::default();
        let users = self.users(adoption, &mut plan)?;
        let scripts = self.dovecot.plan_scripts(&mut plan, &users)?;
        self.dovecot.plan_settings(&mut plan)?;

        let (addresses, domains) = self.postfix.plan(&mut plan, &users, self.dkim.as_ref())?;
        if let Some(dkim) = &self.dkim {
            dkim.plan(&mut plan, &domains);
        }
        if !plan.items.iter().any(|item| item.name.starts_with("dkim:")) {
            plan.changed("dkim", "no keys were found, so mail is not signed; use --opendkim FILE, domain key import or domain key add");
        }
        Ok(Survey {
            plan,
            users,
            addresses,
            scripts,
        })
    }

    /// Makes the steps, and compares the routing.
    pub(crate) fn prepare(&self, target: &mut Target<'_>, survey: &mut Survey) -> anyhow::Result<()> {
        target.prepare(&mut survey.plan)?;
        let accounts = BTreeSet::from_iter(survey.users.iter().map(|user| user.address.clone()));
        routing::compare(
            &mut survey.plan,
            &target.server,
            &self.postfix.routing(&survey.addresses, &accounts)?,
        )
    }

    /// Copies the mail of all users. Returns how their folders were before that.
    pub(crate) fn copy_all(
        &self,
        adoption: &Adoption,
        survey: &Survey,
        target: &Target<'_>,
        copy: &mut MailCopy<'_>,
        machine: &dyn Machine,
    ) -> anyhow::Result<Statuses> {
        let sessions = Sessions::new(&self.dovecot, &survey.users);
        let statuses = sessions.statuses(adoption.parallel)?;
        let all = count_messages(&statuses);
        let here: u64 = mail::mirrors(&target.server, &self.dovecot.source())?
            .iter()
            .map(|row| row.messages)
            .sum();

        machine.say(&format!(
            "copying {} accounts with {all} messages, of which about {} are here",
            survey.users.len(),
            here.min(all)
        ));
        copy.expected = Some(all.saturating_sub(here));
        sessions.copy(copy, &sessions.addresses())?;
        Ok(statuses)
    }

    /// Adds what a copy has found to the plan.
    pub(crate) fn report(&self, survey: &mut Survey, copy: &MailCopy<'_>) {
        copy.report_in(&mut survey.plan);
        self.dovecot
            .check_folders(&mut survey.plan, &survey.scripts, &copy.reports);
    }
}
