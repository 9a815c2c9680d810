//! Runs the Sieve scripts of an account on the thread pool. All data that the scripts ask for comes from one snapshot of the store.

mod acquaintance;
mod alerts;
mod arrival;
mod forwarding;
mod rejection;
mod text;

use std::{collections::HashMap, mem, ops::Range, sync::Arc};

use config::Config;
use directory::Directory;
use groupware::outgoing;
use message::{
    EmailAddress, ReversePath, Timestamp,
    field::append_header,
    id::{AccountId, MailboxId, TenantId},
    mailbox::{MailboxName, PUBLIC_FOLDERS, SEPARATOR, SpecialUse},
    structure::MimePart,
};
use operation_schema::Problem;
use parking_lot::Mutex;
use search::masking::Masking;
use sieve::{Circumstances, Delivery, MAX_SCRIPT_OCTETS, Plan, Script, StoredCopy};
use store::{
    blob::BlobReader,
    command::{NewMailbox, TrackedName},
    key::trail::TRACKED,
    read::{
        mailbox,
        outbound::saved,
        script::{read_active_scripts, read_script},
        spool::{self, SpoolView},
    },
    record::{policy::ScriptStage, spool::Route},
    store::Store,
    view::View,
};
use telemetry::QUEUE_SCRIPTS_FAILED;

use self::{acquaintance::ProvenSender, text::PartReader};
use super::{Args, RerunRestrictions, SpamFindings};
use crate::{
    attempt::DueRecipient,
    forwarded::junk::{JUNK_NOT_FORWARDED, may_forward_junk_to},
    provenance::{original_address, original_arrival},
    time::QueueTime,
};

/// How much of the beginning of a message Sieve scripts can search.
const MAX_SEARCHED_BYTES: usize = 4 << 20;
/// The limit for the total source text of one delivery's scripts, and also for the scripts in a queue's cache.
const MAX_SOURCE_BYTES: usize = 4 * MAX_SCRIPT_OCTETS;

/// The name of the folder into which DMARC and TLS reports are filed.
const REPORTS_FOLDER: &str = "Reports";

/// A cache of compiled Sieve scripts. The key is the source text, so no entry can become outdated.
#[derive(Clone, Default)]
pub struct CompiledScripts(Arc<Mutex<HashMap<String, Arc<Script>>>>);

impl CompiledScripts {
    fn get_or_compile(&self, source: String) -> Result<Arc<Script>, sieve::Error> {
        let lock = || self.0.lock();
        if let Some(script) = lock().get(&source) {
            return Ok(Arc::clone(script));
        }

        let script = Arc::new(Script::compile(&source)?);
        let mut scripts = lock();
        if scripts.keys().chain([&source]).map(String::len).sum::<usize>() > MAX_SOURCE_BYTES {
            scripts.clear();
        }
        scripts.insert(source, Arc::clone(&script));
        Ok(script)
    }
}

/// The inputs for running the Sieve scripts of one delivery on the thread pool.
pub(super) struct ScriptJob {
    pub(super) args: Args,
    pub(super) config: Arc<Config>,
    pub(super) recipient: DueRecipient,
    pub(super) account: AccountId,
    pub(super) findings: SpamFindings,
    pub(super) restrictions: RerunRestrictions,
}

/// The actions that the Sieve scripts have chosen for a delivery, with the mailbox ids and other data needed to carry them out.
pub(super) struct ScriptResult {
    /// The actions that the scripts have chosen, such as redirects and replies. The actions that store the message are in `copies`
    /// instead.
    pub(super) plan: Plan,
    pub(super) copies: Vec<(MailboxId, StoredCopy)>,
    pub(super) new_mailboxes: Vec<NewMailbox>,
    pub(super) tracked: Vec<TrackedName>,
    pub(super) account: AccountId,
    pub(super) owner: EmailAddress,
    /// The reason why the message is junk for the account, or `None` if it is not junk.
    pub(super) junk: Option<String>,
    pub(super) private_fields: String,
    /// The length in bytes of the header section in the stored text of the queued message.
    pub(super) header_octets: usize,
}

impl ScriptJob {
    /// Runs the Sieve scripts for one delivery, and returns where to store the message and which mail to send. Does blocking reads
    /// of the store. The actions of the scripts are then adjusted: an alert or a returned redirect is always stored, duplicate
    /// forwarding and duplicate rejections are dropped, and a DMARC or TLS report goes to the Reports folder. Each target mailbox
    /// is looked up by name, and gets a new id if it does not exist yet.
    pub(super) fn run_and_resolve_scripts(self, store: &Store) -> Result<ScriptResult, Problem> {
        let view = store.snapshot();
        let tenant = self.args.tenant;
        let spooled = spool::recipient(&view, tenant, self.recipient.message, self.recipient.number)?;
        let owner = self.args.directory.snapshot().address(self.account).cloned();
        let Some((spooled, mut owner)) = spooled.zip(owner) else {
            return Err(Problem::failed("the recipient or the account was deleted"));
        };

        // Sieve scripts get the steady time (which ignores clock jumps): a script may reply, redirect or discard by date, so a jump
        // of the system clock must not affect it.
        let time = QueueTime::of(&self.args.node.clock);
        let now = time.steady();

        // For mail to a masked address, the scripts see that private alias as the account's only address.
        let directory = self.args.directory.snapshot();
        let delivered_to = directory.delivered_to(&spooled.recipient);
        let mut masking = None;
        if let Some(mask) = delivered_to.mask() {
            owner = mask.clone();
            masking = Some(directory.masking_in(store, mask, &[self.account])?);
        }

        let account = ScriptEnvironment {
            // For mail to a masked address (a private alias), no sender counts as a colleague or contact. A reply that only those
            // people get would tell them who owns the masked address.
            proven_sender: ProvenSender::from_verified_return_path(&self, store, &spooled)
                .filter(|_| masking.is_none()),
            masking,
            answer_sender: directory.answer_sender(&view, self.account, self.account, &delivered_to)?,
            job: &self,
            tenant,
            view: &view,
            text: store.blob_reader(tenant, &spooled.blob),
            parts: PartReader::default(),
            now,
            sender: None,
            source_octets: 0,
            failure: None,
        };
        let (mut plan, header_octets) = account.run_all_scripts(&spooled, &owner)?;

        self.ensure_inbox_copy(&view, &mut plan)?;
        self.drop_duplicate_forwarding(&view, &mut plan)?;
        if self.findings.is_report
            && let [copy] = plan.stored.as_mut_slice()
            && copy.mailbox.is_inbox()
        {
            copy.mailbox = MailboxName::new(REPORTS_FOLDER)?;
        }
        let rejection = self.drop_duplicate_rejection(&view, &spooled, &mut plan, time.latest())?;

        let mut copies = Vec::new();
        let mut new_mailboxes = Vec::new();
        for copy in mem::take(&mut plan.stored) {
            let id = mailbox::by_name(&view, tenant, self.account, &copy.mailbox)?.unwrap_or_else(|| {
                let id = self.args.node.ids.id();
                new_mailboxes.push(NewMailbox {
                    id,
                    name: copy.mailbox.clone(),
                    special_use: copy.special_use,
                    subscribed: true,
                });
                id
            });
            copies.push((id, copy));
        }

        let tracked = plan.remembered.iter().map(|it| TrackedName {
            name: self.duplicate_tracking_key(&it.digest),
            expires: it.expires,
            is_new: it.is_new,
        });
        Ok(ScriptResult {
            tracked: tracked.chain(rejection).collect(),
            plan,
            copies,
            new_mailboxes,
            account: self.account,
            owner,
            junk: self.findings.junk,
            private_fields: self.findings.private_fields,
            header_octets,
        })
    }

    fn duplicate_tracking_key(&self, digest: &str) -> String {
        format!("{}/{digest}", self.account)
    }
}

/// The account and the message as the Sieve engine sees them during one delivery.
struct ScriptEnvironment<'a> {
    job: &'a ScriptJob,
    /// Set if the message was sent to a masked address (a private alias). The value hides the account's real addresses in the mail
    /// that scripts send.
    masking: Option<Masking>,
    /// The From address of automatic replies, unless a script names another address.
    answer_sender: EmailAddress,
    tenant: TenantId,
    view: &'a View,
    text: BlobReader,
    parts: PartReader,
    now: Timestamp,
    /// The return path of the incoming message, or `None` for `<>`.
    sender: Option<EmailAddress>,
    proven_sender: Option<ProvenSender<'a>>,
    source_octets: usize,
    /// The last store read that failed. A script has then got a wrong answer, so the whole run must fail.
    failure: Option<Problem>,
}

impl ScriptEnvironment<'_> {
    /// Runs the global scripts and the account's scripts. Returns the actions that they have chosen, and the length of the
    /// message's header in bytes.
    fn run_all_scripts(
        mut self,
        spooled: &SpoolView,
        owner: &EmailAddress,
    ) -> Result<(Plan, usize), Problem> {
        let findings = &self.job.findings;
        let screening = &spooled.message.screening;
        let header = self.header()?;
        let scripts = match &header {
            Some(_) => self.active_scripts(),
            None => Err("the header is too large".to_owned()),
        };

        // When scripts are disabled after a crash or failure, skip the global scripts too, because one of them may be the cause.
        let has_global = header.is_some() && self.job.restrictions.no_scripts.is_none();
        let [before, after] =
            [ScriptStage::Before, ScriptStage::After].map(|stage| self.global_scripts(stage, has_global));

        if let ReversePath::Address(sender) = &spooled.message.reverse_path {
            self.sender = Some(sender.clone());
        }
        let header = header.unwrap_or_default();
        let delivery = Delivery {
            sender: match &spooled.message.reverse_path {
                ReversePath::Address(sender) => Some(sender),
                ReversePath::Null => None,
            },
            recipient: &original_address(&spooled.recipient),
            owner,
            private_fields: findings.private_fields.as_bytes(),
            header: &[&*screening.fields, &header].concat(),
            octets: spooled.blob.octets + (findings.private_fields.len() + screening.fields.len()) as u64,
            now: self.now,
            is_junk: findings.junk.is_some(),
            is_sender_genuine: screening.is_sender_proven || !screening.is_checked,
        };

        // Each server-wide script runs separately from the other scripts, so that its `stop` or its failure does not skip the next
        // script.
        let own = scripts.as_deref().unwrap_or_default();
        let stages = Vec::from_iter(before.chunks(1).chain([own]).chain(after.chunks(1)));
        let mut plan = sieve::run_stages(&stages, &delivery, &mut self);
        if plan.has_failed || scripts.is_err() {
            QUEUE_SCRIPTS_FAILED.count(1);
            let failures = &self.job.args.directory.script_failures;
            failures.note(self.job.account, self.job.recipient.message, self.now);
        }

        let junk = findings.junk.iter().map(|reason| format!("junk: {reason}"));
        let skipped = scripts
            .err()
            .map(|error| format!("the scripts were not applied: {error}"));
        plan.notes.splice(..0, junk.chain(skipped));
        match self.failure {
            Some(error) => Err(error),
            None => Ok((plan, header.len())),
        }
    }

    fn header(&self) -> Result<Option<Vec<u8>>, Problem> {
        let mut header = Vec::new();
        for number in 0..self.text.blob().chunks {
            if let Some(end) = append_header(&mut header, &self.text.chunk(number)?) {
                header.truncate(end);
                break;
            }
            if header.len() > MAX_SEARCHED_BYTES {
                return Ok(None);
            }
        }
        Ok(Some(header))
    }

    /// Reads and compiles the account's active scripts. An unreadable script counts as a failed script, so that it does not hold
    /// back all of the account's mail.
    fn active_scripts(&mut self) -> Result<Vec<(String, Arc<Script>)>, String> {
        if let Some(reason) = &self.job.restrictions.no_scripts {
            return Err(reason.clone());
        }

        let sources = read_active_scripts(self.view, self.tenant, self.job.account)
            .map_err(|error| error.to_string())?;
        let compile = |(name, source)| match self.compile(source) {
            Ok(script) => Ok((name, script)),
            Err(error) => Err(format!("the script {name:?} is invalid: {error}")),
        };
        sources.into_iter().map(compile).collect()
    }

    /// Compiles the server-wide scripts that run before, or after, the account's own scripts, as `stage` says. Global scripts were
    /// validated when they were saved, and do not count towards the size limit of the account's scripts.
    fn global_scripts(&self, stage: ScriptStage, is_wanted: bool) -> Vec<(String, Arc<Script>)> {
        let directory = self.job.args.directory.snapshot();
        let mut scripts = Vec::new();
        for (name, script) in directory
            .global_scripts()
            .filter(|(_, it)| is_wanted && it.stage == stage)
        {
            match self.job.args.scripts.get_or_compile(script.source.clone()) {
                Ok(script) => scripts.push((format!("{name} (global)"), script)),
                Err(error) => {
                    tracing::error!(target: "angarium::queue", name, why = %error, "a global script is invalid, and is skipped")
                }
            }
        }
        scripts
    }

    /// Whether an administrator has set up forwarding or automatic replies for this suspended account that allow mail to `to`.
    fn may_send_while_suspended(&self, to: &EmailAddress) -> bool {
        let directory = self.job.args.directory.snapshot();
        let Some(absence) = directory
            .profile(self.job.account)
            .and_then(|it| it.absence.as_ref())
        else {
            return false;
        };

        let is_to = |other: &Option<EmailAddress>| {
            other
                .as_ref()
                .is_some_and(|it| it.lookup_key() == to.lookup_key())
        };
        directory.status(self.tenant).allows_login()
            && (is_to(&absence.forwards_to) || (absence.replies && is_to(&self.sender)))
    }

    fn compile(&mut self, source: String) -> Result<Arc<Script>, String> {
        self.source_octets += source.len();
        if self.source_octets > MAX_SOURCE_BYTES {
            return Err(format!(
                "the scripts together have more than {MAX_SOURCE_BYTES} bytes"
            ));
        }
        self.job
            .args
            .scripts
            .get_or_compile(source)
            .map_err(|error| error.to_string())
    }

    /// Unwraps the result of a store read for the Sieve engine, which cannot handle errors. An error is kept in `failure`, and the
    /// script gets a default value.
    fn value_or_record_error<T: Default>(&mut self, read: Result<T, impl Into<Problem>>) -> T {
        read.unwrap_or_else(|error| {
            self.failure = Some(error.into());
            T::default()
        })
    }
}

impl sieve::AccountAccess for ScriptEnvironment<'_> {
    fn script(&mut self, name: &str) -> Option<Result<Arc<Script>, String>> {
        let source = read_script(self.view, self.tenant, self.job.account, name).transpose()?;
        Some(
            source
                .map_err(|error| error.to_string())
                .and_then(|source| self.compile(source)),
        )
    }

    fn global_script(&mut self, name: &str) -> Option<Result<Arc<Script>, String>> {
        let source = self
            .job
            .args
            .directory
            .snapshot()
            .global_script(name)?
            .source
            .clone();
        Some(self.compile(source))
    }

    fn tag_separators(&self) -> &str {
        &self.job.config.smtp.tag_separators
    }

    fn has_mailbox(&mut self, name: &MailboxName) -> bool {
        self.value_or_record_error(mailbox::by_name(self.view, self.tenant, self.job.account, name))
            .is_some()
    }

    fn special_mailboxes(&mut self) -> Vec<(SpecialUse, MailboxName)> {
        let all = self.value_or_record_error(mailbox::mailboxes(self.view, self.tenant, self.job.account));
        all.into_iter()
            .filter_map(|entry| Some((entry.mailbox.special_use?, entry.mailbox.name)))
            .collect()
    }

    fn remembers(&mut self, digest: &str) -> bool {
        let record = self.value_or_record_error(saved(
            self.view,
            &TRACKED,
            self.tenant,
            &self.job.duplicate_tracking_key(digest),
        ));
        record.is_some_and(|record| record.expires > self.job.args.node.clock.earliest())
    }

    fn message(&mut self) -> Vec<u8> {
        let mut message = Vec::new();
        for number in 0..self.text.blob().chunks {
            if message.len() < MAX_SEARCHED_BYTES {
                message.extend_from_slice(&self.value_or_record_error(self.text.chunk(number)));
            }
        }
        message
    }

    /// Maps a mailbox name in a script to the stored name. Scripts use names as IMAP shows them, and Roundcube's scripts even use
    /// modified UTF-7, whereas the server's own rules use stored names.
    fn resolve_mailbox(&mut self, written: MailboxName) -> MailboxName {
        let naming = self.job.config.imap.naming();
        let stored = |text: &str| {
            let name = naming.stored(&naming.swapped(text), "");
            MailboxName::new(&name)
                .ok()
                .filter(|name| !name.as_str().starts_with(PUBLIC_FOLDERS))
        };
        let decoded = imap::utf7::decode(written.as_str());
        let is_stored_form = naming.separator != SEPARATOR && written.as_str().contains(SEPARATOR);

        let mut readings = Vec::from_iter(stored(written.as_str()));
        readings.push(written.clone());
        readings.extend(decoded.as_deref().and_then(stored));
        readings.dedup();
        if let [only] = readings.as_slice() {
            return only.clone();
        }
        if let Some(existing) = readings.into_iter().find(|name| self.has_mailbox(name)) {
            return existing;
        }

        // No existing mailbox matches the name, however it is decoded, so choose the name under which the mailbox will be created.
        let text = decoded.as_deref().unwrap_or(written.as_str());
        let new = if is_stored_form {
            MailboxName::new(text).ok()
        } else {
            stored(text)
        };
        new.unwrap_or(written)
    }

    fn parts(&mut self) -> Vec<MimePart> {
        let parts = self.parts.parts(&self.text);
        self.value_or_record_error(parts)
    }

    fn read(&mut self, range: Range<u64>) -> Vec<u8> {
        let bytes = self.parts.read(&self.text, &range);
        self.value_or_record_error(bytes)
    }

    fn circumstances(&mut self) -> Circumstances {
        let job = self.job;
        let arrival =
            self.value_or_record_error(original_arrival(self.view, self.tenant, job.recipient.message));
        arrival::build_sieve_test_values(
            job.config.server.hostname.as_str(),
            arrival.as_ref(),
            &job.findings,
        )
    }

    fn is_from_colleague(&mut self) -> bool {
        let found = self.proven_sender.as_ref().map(ProvenSender::is_colleague);
        self.value_or_record_error(found.unwrap_or(Ok(false)))
    }

    fn is_from_contact(&mut self) -> bool {
        let Some(sender) = &mut self.proven_sender else {
            return false;
        };
        let found = sender.is_contact(self.view, self.now);
        self.value_or_record_error(found)
    }

    fn masking(&self) -> Option<&Masking> {
        self.masking.as_ref()
    }

    fn answer_sender(&self, _: &Delivery<'_>) -> EmailAddress {
        self.answer_sender.clone()
    }

    fn owns(&self, address: &EmailAddress) -> bool {
        if let Some(masking) = &self.masking {
            return message::mask::untagged(address)
                .is_some_and(|it| it.lookup_key() == masking.mask().lookup_key());
        }

        let directory = self.job.args.directory.snapshot();
        let account = self.job.account;
        directory.may_send_as(account, address) || directory.local_user(address) == Some(account)
    }

    fn permit_sending(&mut self, to: &EmailAddress) -> Result<(), String> {
        let ScriptJob {
            args,
            account,
            restrictions,
            ..
        } = self.job;
        if let Some(reason) = &restrictions.no_sending {
            return Err(reason.clone());
        }
        if self.value_or_record_error(self.job.is_returned_redirect(self.view)) {
            return Err("the message has returned, because it could not be forwarded".to_owned());
        }
        if args.directory.is_suspended(*account) && !self.may_send_while_suspended(to) {
            return Err("the account is suspended".to_owned());
        }
        if self.value_or_record_error(outgoing::is_suppressed(self.view, args.tenant, to, self.now)) {
            return Err("the address is on the suppression list".to_owned());
        }

        match route(&args.directory, to)? {
            (_, 0) => Ok(()),
            // Junk gets no automatic reply and causes no notification, so the outgoing mail here must be a redirect of junk.
            _ if self.job.findings.junk.is_some()
                && !may_forward_junk_to(&self.job.config, &args.directory.snapshot(), to) =>
            {
                Err(JUNK_NOT_FORWARDED.to_owned())
            }
            (_, leaving) => args
                .limits
                .sent(*account, args.tenant, leaving)
                .map_err(|error| error.to_string()),
        }
    }
}

/// Returns the route for mail to `to`, and the number of recipients on other servers that the route causes. Unlike
/// [`outgoing::route`], returns an error text if the address has no route.
pub(super) fn route(directory: &Directory, to: &EmailAddress) -> Result<(Route, u32), String> {
    outgoing::route(directory, to).ok_or_else(|| "the address receives no mail".to_owned())
}
