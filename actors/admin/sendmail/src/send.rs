//! One attempt to send a request. It can be repeated at any point without duplicating a message.
//!
//! Usually all recipients get one message. If one of them must wait, each gets a message of its own, so that the others need not.
//! Each such group has its own command ids, by which the store tells what an earlier attempt has done.

use std::{net::Ipv4Addr, time::Duration};

use config::Config;
use message::{EmailAddress, MessageId, Timestamp, dsn::EnhancedCode, envelope::Notify};
use smtp_server::{
    Parts, RefusedMail,
    direct::{ExtraCommands, Refused},
};
use supervision::Settings;

use crate::{
    LocalMail,
    addresses::User,
    envelope::{Failure, Prepared},
    notice::notice,
    request::{Answer, Submission, exit},
};

/// How far in the future a request may be dated. The store remembers the request's commands for that much longer.
const MAX_AHEAD: Duration = Duration::from_hours(24);

/// The number that stands for the group of all recipients in command ids. A group with a single recipient has that recipient's position
/// plus one.
const ALL: u64 = 0;

/// The store commands that are sent for a group of recipients.
#[derive(Clone, Copy)]
enum Step {
    /// Accepts the group's message.
    Message,
    /// Accepts the notice about the recipients who do not get the message.
    Notice,
    /// Accepts the notice that nobody gets the message.
    Return,
}

/// The circumstances of an attempt.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Occasion {
    /// The first attempt, while the `sendmail` command waits for the answer.
    First,
    /// A retry of a request from the spool.
    Again,
    /// The last attempt, because the request has waited too long. A temporary refusal now counts as permanent.
    Last,
}

/// The result of an attempt.
pub(crate) enum Outcome {
    /// Nothing is left to do.
    Done,
    /// Nobody gets the message, and no notice says so.
    Refused,
    /// Try again, for this reason.
    Deferred(String),
    /// Try again, because a recipient was refused temporarily, for this reason.
    RecipientDeferred(String),
}

/// What an attempt has done.
#[derive(Default)]
pub(crate) struct Report {
    pub(crate) accepted: Vec<MessageId>,
    pub(crate) failures: Vec<Failure>,
    pub(crate) warnings: Vec<String>,
}

/// A request with what is known about it.
pub(crate) struct Attempt<'a> {
    pub(crate) uid: u32,
    pub(crate) submission: &'a Submission,
    /// The text of the message. It is cut off if it is larger than the server allows.
    pub(crate) text: &'a [u8],
    /// When the request was made, according to the kernel or the server. The time in the request itself comes from its user, and is not
    /// trusted.
    pub(crate) written: Timestamp,
    pub(crate) occasion: Occasion,
    /// Whether a recipient was deferred in an earlier attempt, so that each recipient now gets a message of its own.
    pub(crate) is_split: bool,
    pub(crate) settings: &'a Settings,
}

impl Attempt<'_> {
    pub(crate) async fn send(&self, mail: &LocalMail, report: &mut Report) -> Outcome {
        let node = &mail.admin.node;
        if let Some(why) = node.unready() {
            return Outcome::Deferred(why);
        }
        if self
            .submission
            .created()
            .since(node.clock.latest().max(self.written))
            > MAX_AHEAD
        {
            return Outcome::Deferred("the time of the request is in the future".to_owned());
        }

        let (parts, login) = match mail.session_parts(self.uid).await {
            Ok(found) => found,
            Err(why) => return Outcome::Deferred(why),
        };
        let directory = parts.logins.directory.snapshot();
        let user = match User::new(&parts, &directory, &login, &self.submission.options) {
            Ok(user) => user,
            Err(why) => return Outcome::Deferred(why),
        };

        let mut sending = Sending {
            attempt: self,
            parts: &parts,
            user: &user,
            report,
        };
        sending.send().await.unwrap_or_else(Outcome::Deferred)
    }

    /// `-bv`: gives the recipients to a session, and sends nothing.
    pub(crate) async fn verify(&self, mail: &LocalMail) -> Result<Answer, String> {
        let (mut parts, login) = mail.session_parts(self.uid).await?;
        parts.refusals = None;
        let directory = parts.logins.directory.snapshot();
        let user = User::new(&parts, &directory, &login, &self.submission.options)?;
        let prepared = match Prepared::new(&user, &self.submission.options, self.text) {
            Ok(prepared) => prepared,
            Err(failure) => return Ok(Answer::failure(failure.exit, failure.why)),
        };

        let mut answer = Answer::default();
        for recipient in &prepared.recipients {
            let verified = match recipient {
                Ok(to) => match prepared
                    .mail(&user, vec![to.clone()])
                    .begin(parts.clone(), self.settings)
                    .await
                {
                    Ok(transaction) => match transaction.refused.first() {
                        Some((_, refused)) => Err(failure(&prepared, refused)),
                        None => Ok(to),
                    },
                    Err(refused) => Err(failure(&prepared, &refused)),
                },
                Err(malformed) => Err(malformed.clone()),
            };
            match verified {
                Ok(to) => answer.output.push(format!("{to}: accepted")),
                Err(failure) => {
                    answer.exit = failure.exit;
                    answer.errors.push(failure.why);
                }
            }
        }
        Ok(answer)
    }
}

/// An attempt whose user is known. Errors of its methods are reasons to try again.
struct Sending<'a> {
    attempt: &'a Attempt<'a>,
    parts: &'a Parts,
    user: &'a User<'a>,
    report: &'a mut Report,
}

impl Sending<'_> {
    async fn send(&mut self) -> Result<Outcome, String> {
        if self.is_done(ALL).await? {
            return Ok(Outcome::Done);
        }
        let prepared = match self.prepare() {
            Ok(prepared) => prepared,
            Err(failure) => {
                self.log_refusal(&failure);
                return self.give_up(ALL, vec![failure]).await;
            }
        };
        self.report.warnings.clone_from(&prepared.warnings);

        let mut open = Vec::new();
        for (group, recipient) in (1..).zip(&prepared.recipients) {
            if !self.is_done(group).await? {
                open.push((group, recipient));
            }
        }

        let all = prepared.recipients.len();
        if open.len() == all && !self.attempt.is_split {
            match self.send_to(ALL, &prepared, &prepared.recipients).await? {
                Outcome::RecipientDeferred(_) if all > 1 => {}
                outcome => return Ok(outcome),
            }
        }

        let mut outcome = Outcome::Done;
        for (group, recipient) in open {
            match self
                .send_to(group, &prepared, std::slice::from_ref(recipient))
                .await?
            {
                Outcome::Done => {}
                Outcome::Refused if matches!(outcome, Outcome::RecipientDeferred(_)) => {}
                Outcome::Refused => outcome = Outcome::Refused,
                Outcome::RecipientDeferred(why) => outcome = Outcome::RecipientDeferred(why),
                // The deferral is not about this recipient, so the remaining recipients would be deferred too.
                Outcome::Deferred(why) => return Ok(Outcome::RecipientDeferred(why)),
            }
        }
        Ok(outcome)
    }

    fn prepare(&self) -> Result<Prepared, Failure> {
        let Attempt {
            submission,
            text,
            settings,
            ..
        } = self.attempt;
        let limit = settings.of::<Config>().smtp.max_message_size;
        if submission.size > limit.as_bytes() {
            let why = format!("the message is larger than {limit} (smtp.max_message_size)");
            return Err(Failure::new(exit::UNAVAILABLE, why));
        }
        Prepared::new(self.user, &submission.options, text)
    }

    async fn send_to(
        &mut self,
        group: u64,
        prepared: &Prepared,
        recipients: &[Result<EmailAddress, Failure>],
    ) -> Result<Outcome, String> {
        let settings = self.attempt.settings;
        let to: Vec<_> = recipients.iter().flatten().cloned().collect();
        let malformed = recipients.iter().filter_map(|recipient| recipient.clone().err());
        let mut failures: Vec<_> = malformed.collect();
        failures.iter().for_each(|failure| self.log_refusal(failure));

        let transaction = match prepared
            .mail(self.user, to)
            .begin(self.parts.clone(), settings)
            .await
        {
            Ok(transaction) => transaction,
            // Even at the last attempt, one deferred recipient must not make the other recipients fail.
            Err(refused) if recipient(&refused).is_some() && recipients.len() > 1 => {
                return Ok(Outcome::RecipientDeferred(refused.reply));
            }
            Err(refused) => return self.refused(group, prepared, &refused).await,
        };
        failures.extend(
            transaction
                .refused
                .iter()
                .map(|(_, refused)| failure(prepared, refused)),
        );
        if failures.len() == recipients.len() {
            return self.give_up(group, failures).await;
        }

        // Send the notice before the message, because once the message is accepted no later attempt would write the notice. A failure
        // of the notice does not hold up the others.
        if !failures.is_empty() {
            if let Err(refused) = self.notify(group, Step::Notice, &failures).await? {
                let reason = refused.reply;
                tracing::warn!(target: "angarium::smtp", user = %self.user.address, reason, "a user cannot be told of refused recipients");
            }
            self.report.failures.extend(failures);
        }

        let sent = transaction.send(settings, self.once(group, Step::Message)).await;
        match sent.map_err(|why| why.0)? {
            Ok(message) => {
                self.report.accepted.push(message);
                Ok(Outcome::Done)
            }
            Err(refused) => self.refused(group, prepared, &refused).await,
        }
    }

    /// Logs a refusal that happens before the submission session. A session logs its own refusals.
    fn log_refusal(&self, failure: &Failure) {
        let peer = (Ipv4Addr::LOCALHOST, 0).into();
        RefusedMail::before_session(self.user.login.clone(), peer, "localhost", failure.why.clone())
            .log(self.parts);
    }

    /// Handles a reply that concerns the whole group.
    async fn refused(
        &mut self,
        group: u64,
        prepared: &Prepared,
        refused: &Refused,
    ) -> Result<Outcome, String> {
        let failure = failure(prepared, refused);
        if refused.is_permanent() || self.attempt.occasion == Occasion::Last {
            self.give_up(group, vec![failure]).await
        } else if recipient(refused).is_some() {
            Ok(Outcome::RecipientDeferred(failure.why))
        } else {
            Ok(Outcome::Deferred(failure.why))
        }
    }

    /// Gives up on a group of recipients. The user learns of that from the exit code if possible, and else from a notice.
    async fn give_up(&mut self, group: u64, failures: Vec<Failure>) -> Result<Outcome, String> {
        let occasion = self.attempt.occasion;
        let outcome = if group == ALL && occasion == Occasion::First {
            Outcome::Refused
        } else {
            match self.notify(group, Step::Return, &failures).await? {
                Ok(()) => Outcome::Done,
                Err(refused) if refused.is_permanent() || occasion == Occasion::Last => Outcome::Refused,
                Err(refused) => {
                    Outcome::RecipientDeferred(format!("the notice about a failure: {}", refused.reply))
                }
            }
        };

        self.report.failures.extend(failures);
        Ok(outcome)
    }

    async fn notify(
        &self,
        group: u64,
        step: Step,
        failures: &[Failure],
    ) -> Result<Result<(), Refused>, String> {
        let Attempt {
            submission,
            text,
            settings,
            ..
        } = self.attempt;
        let wish = submission.options.notify.as_ref();
        let is_wanted = match wish.and_then(|wish| Notify::parse(wish.as_bytes()).ok()) {
            Some(Notify::Never) => false,
            Some(Notify::On(occasions)) => occasions.failure,
            None => true,
        };
        if !is_wanted || self.was_taken(group, step).await? {
            return Ok(Ok(()));
        }

        let notice = notice(self.user, failures, text);
        let sent = notice
            .send_with(self.parts.clone(), settings, Some(self.once(group, step)))
            .await;
        Ok(sent.map_err(|why| why.0)?.map(drop))
    }

    async fn is_done(&self, group: u64) -> Result<bool, String> {
        Ok(self.was_taken(group, Step::Message).await? || self.was_taken(group, Step::Return).await?)
    }

    async fn was_taken(&self, group: u64, step: Step) -> Result<bool, String> {
        if self.attempt.occasion == Occasion::First {
            return Ok(false);
        }
        let outcome = self.parts.node.store.outcome(self.command(group, step)).await;
        Ok(outcome.map_err(|why| why.to_string())?.is_some())
    }

    /// Gives the store command that accepts a message a fixed id for this group of recipients and this step, so that the store applies
    /// the command only once.
    fn once(&self, group: u64, step: Step) -> ExtraCommands {
        let id = self.command(group, step);
        Box::new(move |_| (id, Vec::new()))
    }

    fn command(&self, group: u64, step: Step) -> message::CommandId {
        self.attempt.submission.command(3 * group + step as u64)
    }
}

/// The address of a refused RCPT.
fn recipient(refused: &Refused) -> Option<&str> {
    let rest = refused.command.strip_prefix("RCPT TO:<")?;
    Some(rest.rsplit_once('>')?.0)
}

fn failure(prepared: &Prepared, refused: &Refused) -> Failure {
    let code = refused.reply.split(' ').nth(1);
    let subject = code
        .and_then(|code| code.parse::<EnhancedCode>().ok())
        .map(|code| code.subject);
    let exit = match subject {
        _ if refused.reply.starts_with('4') => exit::TEMPORARY,
        Some(1) => exit::NO_USER,
        Some(6) => exit::DATA,
        Some(7) => exit::NOT_ALLOWED,
        _ => exit::UNAVAILABLE,
    };

    let what = match recipient(refused) {
        Some(address) => address.to_owned(),
        None if refused.command.starts_with("MAIL") => format!("sender {}", prepared.sender()),
        None => "the message".to_owned(),
    };
    Failure::new(exit, format!("{what}: {}", refused.reply))
}
