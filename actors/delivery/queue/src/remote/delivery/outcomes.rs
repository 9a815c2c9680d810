//! Turns the replies of the next server into an outcome for each recipient: delivered, deferred, bounced, or still due.

use directory::suppressions::is_for_good;
use message::{EmailAddress, ReversePath, dsn::EnhancedCode};
use smtp::client::{DeliveryFailure, RecipientResult};
use store::record::{marks::ReplyMark, reason::ReasonKind, trail::Settlement};

use super::{DueMail, Outcome};
use crate::{
    attempt::{Cause, Failure, truncate_for_record},
    remote::connection::Connection,
    replies::{classify_refusal, correct_status_if_sender_refused},
};

/// Turns the server's replies into an outcome for each recipient. If the server has accepted the message for some recipients and
/// wants the others in a further transaction, those others stay due and are sent next. RFC 5321 §4.5.3.1.10
pub(super) fn outcomes_from_replies(
    mail: &DueMail,
    connection: &Connection,
    results: &[RecipientResult],
) -> Vec<Outcome> {
    let is_for_one = connection.target().is_lmtp || results.len() == 1;
    let is_taken = results.iter().any(Result::is_ok);

    let mut outcomes = Vec::with_capacity(results.len());
    for (result, (_, recipient)) in results.iter().zip(&mail.recipients) {
        if is_taken
            && let Err(DeliveryFailure::Refused(phase, reply)) = result
            && classify_refusal(*phase, reply, is_for_one).wants_further_transaction
        {
            outcomes.push(None);
            continue;
        }

        let settled = outcome_for_recipient(
            connection,
            &mail.return_path,
            &recipient.address,
            result,
            is_for_one,
        );
        outcomes.push(Some(settled));
    }
    outcomes
}

fn outcome_for_recipient(
    connection: &Connection,
    return_path: &ReversePath,
    recipient: &EmailAddress,
    result: &RecipientResult,
    is_for_one: bool,
) -> Result<Settlement, Failure> {
    let target = connection.target();
    match result {
        Ok(reply) => {
            let detour = if target.is_fallback {
                "the fallback during a block; "
            } else if target.is_provider {
                ReplyMark::PROVIDER
            } else {
                ""
            };
            let server = format!("{} ({detour}{})", connection.server, connection.security.shown);
            let reply = ReplyMark::new(&server, &reply.to_string()).to_string();
            Ok(Settlement::Delivered {
                reply: truncate_for_record(reply),
            })
        }
        Err(error) => {
            let mut failure = classify_failure(connection, error.clone(), is_for_one);
            if let (Cause::Reply { reply, .. }, ReversePath::Address(sender)) = (&failure.cause, return_path)
            {
                failure.status = correct_status_if_sender_refused(
                    failure.status,
                    reply,
                    &sender.to_string(),
                    &recipient.to_string(),
                );
            }

            // A refusal by the fallback route is made temporary, because the message can still go directly when the block ends. A
            // failure for a missing SMTP extension is made temporary too, if the server has refused EHLO only temporarily.
            let has_other_way = target.is_fallback && !is_for_good(failure.status);
            if has_other_way || (failure.kind == ReasonKind::Unsupported && connection.has_deferred_ehlo()) {
                failure.status.class = 4;
            }
            Err(failure)
        }
    }
}

/// Gives the failure of a recipient its enhanced status code, which decides between a retry and a bounce.
fn classify_failure(connection: &Connection, error: DeliveryFailure, is_for_one: bool) -> Failure {
    let status = match &error {
        DeliveryFailure::Refused(phase, reply) => {
            let status = classify_refusal(*phase, reply, is_for_one).status;
            let cause = Cause::Reply {
                host: connection.server.clone(),
                reply: reply.to_string(),
            };
            return Failure {
                kind: ReasonKind::Refused,
                status,
                cause,
            };
        }
        DeliveryFailure::Utf8NotOffered => EnhancedCode::new(5, 6, 7),
        DeliveryFailure::EightBitNotOffered => EnhancedCode::new(5, 6, 3),
        DeliveryFailure::RequireTlsNotOffered => EnhancedCode::new(5, 7, 30),
        DeliveryFailure::TooLarge(_) => EnhancedCode::new(5, 3, 4),
        DeliveryFailure::Unsent | DeliveryFailure::Interrupted | DeliveryFailure::Unconfirmed => {
            let text = format!("{}: {error} ({})", connection.server, connection.failure());
            return Failure::explained(ReasonKind::ConnectionLost, EnhancedCode::new(4, 4, 2), text);
        }
    };

    let text = format!("{}: {error}", connection.server);
    Failure::explained(ReasonKind::Unsupported, status, text)
}
