//! A site of Postfix and Dovecot: its plan, and its copy.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
};

use anyhow::Context as _;

use crate::{
    Adoption, Machine, Outcome, SiteOptions, Stage, USUAL_DOVECOT, USUAL_OPENDKIM, USUAL_POSTFIX, back,
    dovecot::{Dovecot, OwnScript, SOURCE, Sessions, Statuses, User, count_messages, source_of},
    exim::Exim,
    history::History,
    host::Host,
    journal, logins,
    mail::{self, MailCopy},
    mta::{KnownAddresses, Mta},
    opendkim::OpenDkim,
    plan::Plan,
    postfix::Postfix,
    program,
    rehearsal::OldAnswers,
    routing::domain_of,
    settings::Place,
    switch,
    target::Target,
};

pub(crate) struct Site {
    pub(crate) mta: Box<dyn Mta>,
    pub(crate) dovecot: Dovecot,
    dkim: Option<OpenDkim>,
    pub(crate) options: SiteOptions,
    /// The history from the logs, which only the first survey reads. A switch makes another survey while the ports are closed.
    history: OnceLock<Arc<History>>,
}

/// The old site's users, addresses and log history at one time, with the plan made from them.
pub(crate) struct Survey {
    pub(crate) plan: Plan,
    pub(crate) users: Vec<User>,
    pub(crate) addresses: KnownAddresses,
    pub(crate) history: Arc<History>,
    /// Those of `addresses` that only the logs name.
    pub(crate) logged_addresses: BTreeSet<String>,
    scripts: Vec<OwnScript>,
}

pub(crate) fn adopt(
    adoption: &Adoption,
    options: &SiteOptions,
    machine: &dyn Machine,
) -> anyhow::Result<Outcome> {
    if adoption.stage == Stage::Plan {
        let site = Site::find(adoption, options)?;
        let mut survey = site.survey(adoption)?;
        let answers = OldAnswers::ask(&site, &mut survey)?;

        let mut target = Target::rehearsal(adoption, machine, &mut survey.plan)?;
        target.prepare(&mut survey.plan)?;
        answers.compare(&target, Place::Beside, &mut survey.plan)?;
        return Ok(Outcome {
            plan: survey.plan,
            is_done: true,
            summary: Vec::new(),
        });
    }

    let _lock = journal::lock(&adoption.data)?;
    let mut target = Target::real(adoption, machine)?;
    back::refuse_adoption(&target.journal)?;
    // Only the server knows whether users have moved to it.
    if target.journal.is_closing && !target.server.is_running() {
        // After a power cut the old site has its ports again, and test listeners on the same ports would keep the server from starting.
        target.close_twins()?;
        machine.start_server()?;
    }
    let source = source_of(&std::path::absolute(
        adoption.dovecot.as_deref().unwrap_or(USUAL_DOVECOT.as_ref()),
    )?);
    let mirrors = if target.server.is_running() {
        mail::all_mirrors(&target.server)?
    } else {
        Vec::new()
    };
    if let Some(finished) = mirrors
        .iter()
        .find(|row| row.finished && row.source.starts_with(SOURCE))
    {
        anyhow::ensure!(
            finished.source == source,
            "this server was switched from {}; use --imap to add another site",
            finished.source
        );
        anyhow::ensure!(
            adoption.stage == Stage::Switch,
            "this site was switched, and a copy would undo what its users have done since; --switch completes the switch"
        );
        return switch::complete(adoption, options, &source, &target, machine);
    }

    switch::reopen(adoption, options, &mut target, machine)?;
    machine.say("asking the old site and this server the same questions");
    let site = Site::find(adoption, options)?;
    let mut survey = site.survey(adoption)?;
    let answers = OldAnswers::ask(&site, &mut survey)?;
    target.prepare(&mut survey.plan)?;
    answers.compare(&target, Place::Beside, &mut survey.plan)?;
    if adoption.stage == Stage::Switch {
        return switch::run(&site, adoption, survey, &answers, &mut target, machine);
    }

    let mut copy = MailCopy::new(&target.server, machine, adoption.parallel);
    let statuses = site.copy_all(adoption, &survey, &target, &mut copy, machine)?;
    switch::foresee(&site, adoption, &mut survey, &answers, &target, &copy, &statuses)?;
    site.report(&mut survey, &copy);
    Ok(Outcome {
        plan: survey.plan,
        is_done: copy.failures.is_empty(),
        summary: vec![copy.summary()],
    })
}

/// Whether the site's MTA is Exim. A removed Postfix leaves its configuration behind, so the presence of its program decides.
fn has_exim(adoption: &Adoption, options: &SiteOptions) -> bool {
    let is_named = options.exim.is_some() || options.exim_program.is_some();
    let names_postfix = adoption.postfix.is_some() || options.containers.is_some();
    let has_postfix =
        program::find("postconf").is_some() && Path::new(USUAL_POSTFIX).join("main.cf").exists();
    is_named || !names_postfix && !has_postfix && Exim::installed().is_some()
}

fn given_or_usual(host: &Host, given: Option<&Path>, usual: &str, option: &str) -> anyhow::Result<PathBuf> {
    let found = given.or_else(|| host.exists(usual).then(|| Path::new(usual)));
    found.map(Path::to_owned).with_context(|| format!("there is no {usual}; give {option}, --exec COMMAND for containers, or --imap HOST for another server"))
}

impl Site {
    pub(crate) fn find(adoption: &Adoption, options: &SiteOptions) -> anyhow::Result<Self> {
        let [of_postfix, of_dovecot] = match &options.containers {
            Some(containers) => [containers.host("postfix")?, containers.host("dovecot")?],
            None => Default::default(),
        };

        let file = given_or_usual(
            &of_dovecot,
            adoption.dovecot.as_deref(),
            USUAL_DOVECOT,
            "--dovecot FILE",
        )?;
        let dovecot = Dovecot::read(&file, of_dovecot, of_postfix.clone(), options)?;
        if has_exim(adoption, options) {
            return Ok(Self {
                mta: Box::new(Exim::read(options, &adoption.data, dovecot.realm())?),
                dovecot,
                dkim: None,
                options: options.clone(),
                history: OnceLock::new(),
            });
        }

        let directory = given_or_usual(
            &of_postfix,
            adoption.postfix.as_deref(),
            USUAL_POSTFIX,
            "--postfix DIR",
        )?;
        let postfix = Postfix::read(
            &directory,
            of_postfix.clone(),
            options.containers.clone(),
            &adoption.maps,
            dovecot.realm(),
        )?;

        // The machine's OpenDKIM has nothing to do with a Postfix elsewhere.
        let usual = USUAL_OPENDKIM
            .into_iter()
            .map(PathBuf::from)
            .find(|file| directory == Path::new(USUAL_POSTFIX) && of_postfix.exists(file));
        let dkim = adoption
            .opendkim
            .clone()
            .or(usual)
            .map(|file| OpenDkim::read(&of_postfix, &file))
            .transpose()?;
        Ok(Self {
            mta: Box::new(postfix),
            dovecot,
            dkim,
            options: options.clone(),
            history: OnceLock::new(),
        })
    }

    pub(crate) fn users(&self, adoption: &Adoption, plan: &mut Plan) -> anyhow::Result<Vec<User>> {
        let given = adoption
            .logins
            .as_deref()
            .map(logins::read)
            .transpose()?
            .unwrap_or_default();
        let hosted = |users: &[User]| Ok(self.mta.plan(&mut Plan::default(), users, None)?.1);
        self.dovecot
            .plan_users(plan, &given, self.mta.default_domain(), &hosted)
    }

    fn history(&self, addresses: &KnownAddresses) -> anyhow::Result<Arc<History>> {
        if let Some(history) = self.history.get() {
            return Ok(Arc::clone(history));
        }
        let domains = addresses.iter().map(|address| domain_of(address).to_owned());
        let history = Arc::new(History::read(self, domains.collect())?);
        Ok(Arc::clone(self.history.get_or_init(|| history)))
    }

    pub(crate) fn survey(&self, adoption: &Adoption) -> anyhow::Result<Survey> {
        let mut plan = Plan::default();
        let mut users = self.users(adoption, &mut plan)?;
        self.mta.plan_logins(&mut plan, &mut users);
        let scripts = self
            .dovecot
            .plan_scripts(&mut plan, &users, self.mta.delivers_through_dovecot())?;
        self.dovecot.plan_settings(&mut plan, &users)?;

        let (mut addresses, domains) = self.mta.plan(&mut plan, &users, self.dkim.as_ref())?;
        if self.mta.as_postfix().is_some_and(Postfix::names_folder_by_tag) {
            self.dovecot.plan_tag_folders(&mut plan, "postfix:tag-folders");
        }
        let history = self.history(&addresses)?;
        self.mta.excuse_unused_rules(&mut plan, &history);
        let logged_addresses = history.add_recipients(&mut addresses);
        if let Some(dkim) = &self.dkim {
            dkim.plan(&mut plan, &domains);
        }
        if !plan.items.iter().any(|item| item.name.starts_with("dkim:")) {
            plan.changed("dkim", "no keys were found, so mail is not signed; use --opendkim FILE, domain key import or domain key add");
        }
        let logged_names = Vec::from_iter(history.login_names());
        self.dovecot
            .plan_login_names(&mut plan, &users, &logged_names, self.mta.default_domain())?;
        for port in self
            .options
            .containers
            .iter()
            .flat_map(|containers| &containers.ports)
        {
            if !plan.listeners.iter().any(|(_, listener)| {
                port.addresses()
                    .iter()
                    .any(|address| listener.addresses.contains(address))
            }) {
                plan.impossible(
                    format!("port:{}", port.inner),
                    "neither Postfix nor Dovecot has this port; leave it out of --publish",
                );
            }
        }
        if let Some(containers) = &self.options.containers {
            plan.not_checked(
                "containers",
                format!(
                    "the switch runs \"{}\", and after a failure \"{}\"; see --stop and --start",
                    containers.stop, containers.start
                ),
            );
        }
        Ok(Survey {
            plan,
            users,
            addresses,
            history,
            logged_addresses,
            scripts,
        })
    }

    /// Copies the mail of all users. Returns the counters that their folders had before the copy.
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
        copy.confirm_in(&mut survey.plan);
        self.dovecot
            .check_folders(&mut survey.plan, &survey.scripts, &copy.reports);
    }
}
