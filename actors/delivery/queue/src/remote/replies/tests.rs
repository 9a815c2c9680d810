use smtp::client::ReplyReader;

use super::*;
use crate::{remote::blocks::is_block, secret_links::without_text};

/// The phase, what follows, and the reply, whose lines are separated by `|`. SHARED is the end of a message to several recipients.
const REPLIES: &str = "
MAIL throttle 421 too much
MAIL wait 451 no
MAIL wait 530 5.7.0 Must issue a STARTTLS command first
MAIL bounce 550 5.1.1 unknown user
RCPT wait 451 4.7.1 greylisted
RCPT wait 450 4.2.1 mailbox busy
RCPT wait 552 Too many recipients
RCPT wait 552 5.5.3 Too many recipients
RCPT bounce 552 5.3.4 Message size exceeds fixed limit
RCPT bounce 550 5.7.1 no
RCPT bounce 550 Too many messages in this session
RCPT bounce 550 5.1.1 <a@example.org>: Sender address rejected: User unknown
RCPT suppress 550 5.1.1 <b@example.net>: Recipient address rejected: User unknown
END throttle 451 4.7.1 too much
END bounce 552 too large
END suppress 550 5.1.1 unknown user
SHARED bounce 550 5.1.1 unknown user

MAIL bounce 553 5.1.2 The sender address <a@example.org> is not a valid RFC-5321 address. - gsmtp
RCPT suppress 553 5.1.2 The recipient address <b@example.net> is not a valid RFC-5321 address. - gsmtp
RCPT suppress 550 5.2.1 The email account that you tried to reach is disabled. - gsmtp
RCPT wait 550-5.2.1 The user you are trying to contact is receiving mail at|550 5.2.1 a rate that prevents additional messages
RCPT wait 550 5.2.1 The user you are trying to contact is receiving email at a rate that prevents additional messages
RCPT wait 450 4.2.1 The user you are trying to contact is receiving mail too quickly.
RCPT wait 452 4.2.2 The email account that you tried to reach is over quota.
RCPT bounce 552 5.2.2 The recipient's inbox is out of storage space and inactive. - gsmtp
RCPT throttle 450 4.2.1 Peak SMTP relay limit exceeded for customer.
END throttle 550 5.4.5 Daily user sending limit exceeded.
END throttle 550 5.7.1 Daily SMTP relay sending limit exceeded for this customer.
END throttle 421 4.7.28 Our system has detected an unusual rate of unsolicited mail
END wait 550 5.7.25 The IP address has no PTR record
RCPT throttle 550 5.1.1 192.0.2.1 has sent to too many recipients this hour. IB607
RCPT throttle 550 Ip frequency limited
END bounce 550 5.7.26 This mail is unauthenticated
MAIL wait 550 5.7.1 Invalid credentials for relay [192.0.2.1].
MAIL wait 550 5.7.0 Mail relay denied [192.0.2.1].

MAIL throttle 451 4.7.650 The mail server [192.0.2.1] has been temporarily rate limited due to IP reputation.
RCPT throttle 451 4.7.500 Server busy.
END throttle 432 4.3.2 Concurrent connections limit exceeded.
END throttle 432 4.3.2 STOREDRV.ClientSubmit; sender thread limit exceeded
END wait 432 4.3.2 STOREDRV.Deliver; recipient thread limit exceeded
END throttle 554 5.2.0 STOREDRV.Submission.Exception:SubmissionQuotaExceededException
END throttle 550 5.2.2 Submission quota exceeded
END throttle 550 5.1.90 You've reached your daily limit for message recipients
END throttle 550 5.7.233 Your tenant exceeded its daily limit for sending email to external recipients
END wait 550 5.2.121 Recipient's per hour message receive limit from specific sender exceeded
END wait 554 5.2.122 The recipient has exceeded their limit for the number of messages they can receive per hour.
END bounce 550 5.1.8 Access denied, bad outbound sender
RCPT suppress 550 5.1.10 RESOLVER.ADR.RecipientNotFound
RCPT suppress 550 5.4.1 Recipient address rejected: Access denied.
RCPT suppress 550 5.5.0 Requested action not taken: mailbox unavailable (S2017062302).
MAIL bounce 550 5.5.0 Requested action not taken: mailbox unavailable

MAIL throttle 421 4.7.0 [TSS04] Messages from 192.0.2.1 temporarily deferred
RCPT throttle 451 4.7.1 [TS03] All messages from 192.0.2.1 will be deferred
MAIL wait 553 5.7.2 [TSS09] All messages from 192.0.2.1 will be permanently deferred
END throttle 451 mta.yahoo.example Resources temporarily unavailable. Please try again later [#4.16.1].
RCPT wait 450 User is receiving mail too quickly
RCPT suppress 552 1 Requested mail action aborted, mailbox not found
END suppress 554 delivery error: dd This user doesn't have a yahoo.com account
END suppress 554 30 Sorry, your message cannot be delivered. This mailbox is disabled (554.30).
SHARED bounce 554 delivery error: dd This user doesn't have a yahoo.com account

RCPT throttle 451 4.7.1 Messages to b@example.net deferred due to excessive volume.
RCPT bounce 552 5.2.2 <b@example.net>: user is overquota
END bounce 554 5.7.1 [CS01] Message rejected due to local policy.

END throttle 454 Throttling failure: Maximum sending rate exceeded
END throttle 454 Throttling failure: Daily message quota exceeded
END wait 554 Message rejected: Email address is not verified.
END wait 554 Access denied: User `a' is not authorized to perform `ses:SendRawEmail'
END bounce 554 Transaction failed: Illegal address
";

#[test]
fn replies_are_judged_by_their_phase_codes_and_text() {
    for line in REPLIES.lines().filter(|line| !line.is_empty()) {
        let (name, rest) = line.split_once(' ').unwrap();
        let (expected, reply) = rest.split_once(' ').unwrap();
        let phase = match name {
            "MAIL" => ClientPhase::Mail,
            "RCPT" => ClientPhase::Recipient,
            _ => ClientPhase::EndOfText,
        };
        let reply = reply.replace('|', "\r\n") + "\r\n";
        let (_, reply) = ReplyReader::default().receive(reply.as_bytes()).unwrap();
        let reply = reply.unwrap();

        let judgement = judge(phase, &reply, name == "END");
        let found = match (judgement.status.class, judgement.is_throttled) {
            (4, true) => "throttle",
            (4, false) => "wait",
            (5, false) if is_for_good(judgement.status) => "suppress",
            (5, false) => "bounce",
            _ => panic!("{line}: {judgement:?}"),
        };
        assert_eq!(found, expected, "{line}");

        // A reply to mail with a secret link loses its text, but not its meaning.
        let short = without_text(&reply);
        assert_eq!(judge(phase, &short, name == "END"), judgement, "{line}");
        assert_eq!(
            is_block(&short.to_string()),
            is_block(&reply.to_string()),
            "{line}"
        );
        assert_eq!(
            may_concern_connection(phase, &short),
            may_concern_connection(phase, &reply),
            "{line}"
        );
    }
}
