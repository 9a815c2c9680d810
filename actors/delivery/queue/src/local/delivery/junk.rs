//! Decides whether a message is junk for an account. The inputs are the checks at the message's arrival, the built-in spam signals,
//! the trained models, and the account's history with the sender. That history is read only for a message that would be junk or get
//! a warning, so most good mail costs no extra read.

use groupware::{Groupware, GroupwareError};
use invariant::Invariant;
use message::{AccountId, EmailAddress, ReversePath, author_proof::LOGIN_FIELD, received::delivery_fields};
use spam::{JudgedMessage, SharedSample, Standing, Verdict};
use spam_signals::{Points, Report};
use store::{
    key::filter::ModelKey,
    read::spool::SpoolView,
    record::spool::{Priority, SpoolMessage},
    store::Store,
};
use telemetry::FILTER_SIGNALS_JUNK;

use super::{AttemptResult, DeliveryAttempt, SpamFindings, State};
use crate::{attempt::Failure, provenance::original_address};

/// The relation between an account and the sender of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SenderFamiliarity {
    Stranger,
    /// The account knows the sender. The text says why, for the X-Angarium-Known header field.
    Known(&'static str),
    /// The account has moved this sender's mail to Junk before.
    Junked,
}

/// The filter that has classified a message as junk: the built-in scoring rules or a trained statistical model.
#[derive(Debug, PartialEq, Eq)]
enum JunkFilter {
    Signals,
    Model,
}

impl State {
    /// Combines the checks at the message's arrival with this account's own spam verdicts, and builds the header fields for the
    /// account's copy.
    pub(super) async fn judge_spam_for_account(
        &self,
        attempt: &DeliveryAttempt,
        account: AccountId,
        owner: &EmailAddress,
    ) -> AttemptResult<SpamFindings> {
        let message = &attempt.spool.message;
        let original = original_address(&attempt.spool.recipient);
        let mut fields = delivery_fields(&message.reverse_path, &original, owner);
        if let Some(login) = message.login
            && Box::pin(self.may_send_as_author(attempt, login)).await?
        {
            fields += LOGIN_FIELD;
        }

        let verdict = self.ask_spam_model(attempt, account).await;
        let mut report = Report::of_fields(&message.screening.fields);

        let is_suspect = verdict.as_ref().is_some_and(|it| it.is_junk)
            || report
                .as_ref()
                .is_some_and(|it| it.points() >= Points::JUNK || it.has_warning());
        let mut sender = SenderFamiliarity::Stranger;
        if is_suspect {
            let is_aligned = report.as_ref().is_some_and(|it| it.is_author_proven);
            sender = Box::pin(self.classify_sender(attempt, account, is_aligned)).await?;
        }
        if let SenderFamiliarity::Known(reason) = sender {
            fields += &format!("X-Angarium-Known: {reason}\r\n");
            report.iter_mut().for_each(Report::trust_author);
        }
        for warning in report.iter().flat_map(Report::warnings) {
            fields += &format!("X-Angarium-Warning: {warning}\r\n");
        }

        // Ignore the spam score of a message that was released from quarantine, because a person has reviewed that message.
        let points = report
            .map(|it| it.points())
            .filter(|_| message.screening.quarantine.is_none());
        let cause = junk_cause(points, verdict.as_ref(), sender);
        if let Some(verdict) = &verdict {
            let is_overruled = verdict.is_junk && cause.is_none();
            fields += &if is_overruled {
                verdict.overruled_field()
            } else {
                verdict.field.clone()
            };
        }

        // If the message was already marked as junk at its arrival, that reason takes precedence.
        let mut junk = message.screening.junk.clone();
        match cause.filter(|_| junk.is_none()) {
            Some(JunkFilter::Signals) => {
                FILTER_SIGNALS_JUNK.count(1);
                let points = points.expect_or_default("signals are the cause only with points");
                let reason = junk.insert(points.as_reason());
                fields += &format!("X-Angarium-Junk: {reason}\r\n");
            }
            Some(JunkFilter::Model) => junk = verdict.map(|it| it.reason),
            None => {}
        }
        Ok(SpamFindings {
            private_fields: fields,
            junk,
            points,
            is_report: self.is_report_to_postmaster(attempt).await,
        })
    }

    /// Whether the From address belongs to the logged-in `account`. A login alone does not prove that, because settings and
    /// `sendmail` can allow other addresses.
    async fn may_send_as_author(&self, attempt: &DeliveryAttempt, account: AccountId) -> AttemptResult<bool> {
        let beginning = self.read_message_chunk(attempt, 0).await?;
        let author = spam::only_author(spam::header_of(&beginning));
        Ok(author.is_some_and(|author| self.args.directory.snapshot().may_send_as(account, &author)))
    }

    async fn ask_spam_model(&self, attempt: &DeliveryAttempt, account: AccountId) -> Option<Verdict> {
        let args = &self.args;
        let SpoolView { message, blob, .. } = &attempt.spool;
        let model = ModelKey {
            tenant: args.tenant,
            account,
        };
        let judged = JudgedMessage {
            blob,
            text: attempt.text.as_deref(),
            is_author_proven: message.screening.is_author_proven,
            sample: match message.recipients {
                1 => SharedSample::default(),
                _ => args.recent.shared_analysis(attempt.recipient.message).sample,
            },
        };
        args.spam_filter
            .judge_message(&args.node, &attempt.config, model, judged)
            .await
    }

    async fn classify_sender(
        &self,
        attempt: &DeliveryAttempt,
        account: AccountId,
        is_aligned: bool,
    ) -> AttemptResult<SenderFamiliarity> {
        let args = &self.args;
        let message = &attempt.spool.message;
        if is_notice_of_server(message) {
            return Ok(SenderFamiliarity::Known("this server has written it"));
        }

        let beginning = self.read_message_chunk(attempt, 0).await?;
        let Some(author) = spam::only_author(spam::header_of(&beginning)) else {
            return Ok(SenderFamiliarity::Stranger);
        };
        let is_proven = is_aligned || message.screening.is_author_proven;
        let owner = ModelKey {
            tenant: args.tenant,
            account,
        };

        let address = author.clone();
        let read = move |store: &Store| {
            let view = store.snapshot();
            match Standing::read(&view, owner, &address, is_proven)? {
                Standing::Junked => Ok(SenderFamiliarity::Junked),
                Standing::Welcome if is_proven => Ok(SenderFamiliarity::Known(
                    "you have written to the sender, or taken their mail out of Junk",
                )),
                Standing::Welcome | Standing::Unknown => {
                    let is_reply = spam::answers_sent_mail(&view, owner, spam::header_of(&beginning));
                    is_reply.map(|is_reply| {
                        if is_reply {
                            SenderFamiliarity::Known("it answers a message of yours")
                        } else {
                            SenderFamiliarity::Stranger
                        }
                    })
                }
            }
        };
        let sender = args
            .node
            .read_for(account, read)
            .await?
            .map_err(Failure::local_error)?;

        // Search the contacts only for a verified author. The server has checked the address of a user who logged in.
        let may_be_contact = sender == SenderFamiliarity::Stranger && (is_proven || message.login.is_some());
        if may_be_contact
            && self
                .account_knows_author(account, author)
                .await
                .map_err(|error| Failure::local_error(error.problem()))?
        {
            return Ok(SenderFamiliarity::Known(
                "the sender is a colleague or in your contacts, or you have written to them",
            ));
        }
        Ok(sender)
    }

    async fn account_knows_author(
        &self,
        account: AccountId,
        author: EmailAddress,
    ) -> Result<bool, GroupwareError> {
        let args = &self.args;
        let user =
            Groupware::new(args.node.clone(), args.directory.clone(), args.limits.clone()).user(account)?;
        let asking = user.clone();
        user.read(move |reader| asking.knows(reader, &author)).await
    }
}

/// Whether the message is a notice from this server, such as the quarantine digest, which quotes spam. No client can give its mail
/// high priority.
fn is_notice_of_server(message: &SpoolMessage) -> bool {
    message.priority == Priority::High && message.reverse_path == ReversePath::Null
}

/// Decides which filter, if any, makes a message junk. The verdict of a statistical model with little training counts only if other
/// evidence confirms it. `points` is `None` for a message that was not scored, such as mail from a trusted gateway.
fn junk_cause(
    points: Option<Points>,
    verdict: Option<&Verdict>,
    sender: SenderFamiliarity,
) -> Option<JunkFilter> {
    if matches!(sender, SenderFamiliarity::Known(_)) {
        return None;
    }
    if points >= Some(Points::JUNK) {
        return Some(JunkFilter::Signals);
    }

    let verdict = verdict.filter(|it| it.is_junk)?;
    let is_confirmed = points.map_or(!verdict.is_newsletter, |points| points >= Points::SUSPICIOUS);
    if !verdict.is_young || is_confirmed || sender == SenderFamiliarity::Junked {
        Some(JunkFilter::Model)
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_young_model_needs_a_second_opinion() {
        let known = SenderFamiliarity::Known("");
        for (tenths, is_young, is_newsletter, sender, wanted) in [
            (Some(29), true, false, SenderFamiliarity::Stranger, None),
            (
                Some(30),
                true,
                true,
                SenderFamiliarity::Stranger,
                Some(JunkFilter::Model),
            ),
            (
                Some(0),
                true,
                true,
                SenderFamiliarity::Junked,
                Some(JunkFilter::Model),
            ),
            (
                Some(0),
                false,
                true,
                SenderFamiliarity::Stranger,
                Some(JunkFilter::Model),
            ),
            (None, true, true, SenderFamiliarity::Stranger, None),
            (
                None,
                true,
                false,
                SenderFamiliarity::Stranger,
                Some(JunkFilter::Model),
            ),
            (
                Some(50),
                true,
                false,
                SenderFamiliarity::Stranger,
                Some(JunkFilter::Signals),
            ),
            (Some(100), false, false, known, None),
        ] {
            let verdict = Verdict {
                is_junk: true,
                field: String::new(),
                reason: String::new(),
                is_young,
                is_newsletter,
            };
            assert_eq!(
                junk_cause(tenths.map(Points::tenths), Some(&verdict), sender),
                wanted,
                "{tenths:?} {verdict:?} {sender:?}"
            );
        }
    }
}
