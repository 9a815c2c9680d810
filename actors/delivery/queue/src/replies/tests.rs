use smtp::client::ReplyReader;

use super::*;
use crate::{replies::block_texts::is_ip_block, secret_links::without_text};

/// The phase, what follows, and the reply, whose lines are separated by `|`. SHARED is the end of a message to several recipients.
const REPLIES: &str = "
MAIL wait 421 too much
MAIL throttle 421 4.7.0 slow down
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
RCPT suppress 550-5.1.1 <b@example.net>: Recipient address rejected: User unknown|550 5.1.1 Our policy on SPF and reverse DNS
RCPT bounce 554-5.7.1 <b@example.net>: Relay access denied|554 5.7.1 Check your reverse DNS
END wait 451 4.7.1 too much
END bounce 552 too large
END suppress 550 5.1.1 unknown user
SHARED bounce 550 5.1.1 unknown user

RCPT bounce 550 5.1.1
RCPT bounce 550 5.1.1 Refused due to recipient preferences
RCPT bounce 550 5.1.1 <no.such.user@unknown.example> refused
RCPT bounce 550 5.1.1 <\"no such user\"@example.net> refused
RCPT bounce 550 5.1.1 Mailbox temporarily disabled
RCPT bounce 550 5.1.3 Relay not permitted
RCPT bounce 550 5.1.1 Relaying disabled
RCPT bounce 550 5.1.2 <mail.example.org>: Helo command rejected: Host not found
RCPT bounce 550 5.1.1 Verification failed for <a@example.org>: Unrouteable address
RCPT suppress 550 5.1.1 <b@example.net>: Recipient address rejected: User unknown in relay recipient table
RCPT bounce 550 5.2.1 This user gets too much mail at the moment
RCPT bounce 550 5.2.1 Unknown error
RCPT bounce 552 5.1.1 Boite du destinataire pleine. Recipient overquota. OFR_417 [417]
RCPT bounce 552 5.1.1 <b@example.net> recipient rejected - extended quota violation
RCPT bounce 552 Requested mail action aborted: exceeded storage allocation
RCPT bounce 550 5.7.1 No such user
RCPT suppress 550 5.1.1 <sender@example.net> does not exist
RCPT suppress 556 5.1.10 Recipient address has null MX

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
RCPT wait 550 Sender frequency limited
RCPT throttle 550 192.0.2.1 This IP has sent too many messages this hour. IB504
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
END wait 451 mta.yahoo.example Resources temporarily unavailable. Please try again later [#4.16.1].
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

/// The phase, the scope, and the reply. Only the address of the server can be throttled, which `+` marks.
const SCOPES: &str = "
GREETING ServerAddress+ 421 4.3.2 Service not available
GREETING ServerAddress 554 no
EHLO ServerAddress+ 450 4.7.1 no
EHLO ServerAddress 550 5.7.1 no
MAIL Message 421 4.7.0 no
RCPT Recipient 421 4.7.0 no
RCPT Recipient 450 4.7.3 Organization queue quota exceeded
END Message 421 4.7.0 no
END Message 421 4.7.0 [192.0.2.1] This message is suspicious due to the nature of the content and/or the links within
END Message 421 4.7.28 Gmail has detected an unusual rate of unsolicited mail containing one of your URL domains
END Message 451 4.7.1 Rate limit exceeded
MAIL Message 421 4.7.0 Too many messages in this session
MAIL Message 421 4.7.0 Sender rate limit exceeded
RCPT Recipient 421 4.2.1 This user is receiving mail too quickly
END SenderDomain 421 4.7.0 [192.0.2.1] suspicious due to the very low reputation of the sending domain
END SenderDomain 421-4.7.28 Gmail has detected an unusual rate of mail originating from your SPF|421 4.7.28 domain [example.org 35]
END SenderDomain 421 4.7.27 Your email has been rate limited because SPF authentication didn't pass. SPF with ip: 192.0.2.1
END ServerAddress+ 421-4.7.28 Gmail has detected an unusual rate of unsolicited mail originating from your|421 4.7.28 IP address
MAIL ServerAddress+ 450 4.7.1 Error: too much mail from 192.0.2.1
RCPT ServerAddress+ 421 Too many concurrent connections from this client
END ServerAddress 550 5.7.25 no
RCPT ServerAddress 554 5.7.1 Client host [192.0.2.1] blocked using zen.spamhaus.org
RCPT Recipient 450 4.2.0 [tss04@example.net] greylisted
RCPT Recipient 450 4.2.0 <your-ip-rate-limit@example.net> greylisted
RCPT Recipient 450 4.2.0 <\"a your ip rate limit b\"@example.net> greylisted
RCPT Recipient 450 4.1.2 no route to your-ip.rate-limit.example
";

/// The cause, the status, and the reply to a message.
const CAUSES: &str = "
SpfAndDkim 5.7.26 550 5.7.26 The sender is unauthenticated. DKIM = did not pass. SPF [example.org] with ip: 192.0.2.1 = did not pass
SpfAndDkim 5.7.26 550 5.7.515 Access denied, sending domain example.org does not meet the required authentication level.
SpfAndDkim 5.7.26 550 5.7.1 This message does not have authentication information
Dkim 5.7.20 550 5.7.515 Access denied, sending domain example.org fails. Spf=Pass, Dkim=Fail, DMARC=Pass
Spf 5.7.23 550 5.7.515 Access denied, sending domain example.org fails. Spf=Fail, Dkim=Pass, DMARC=Pass
Dkim 5.7.20 550 5.7.30 Blocked because DKIM authentication did not pass for this message.
Spf 5.7.23 550 5.7.27 This message was blocked because it didn't pass SPF authentication.
Spf 5.7.23 550 5.1.1 192.0.2.1 is not allowed to send from example.org per its SPF record: unknown host
Dmarc 5.7.26 550 5.7.26 Unauthenticated email from example.org is not accepted due to domain's DMARC policy.
Spf 5.7.23 550 192.0.2.1 is not allowed to send mail from example.org
Spf 5.7.23 550 5.7.1 Message rejected due to: SPF fail - not authorized.
Spf 5.7.23 550 5.7.1 Message rejected due to: domain owner discourages use of this host.
Spf 5.7.23 550 5.7.1 XGEMAIL_0002 Command rejected
Dmarc 5.7.26 550 5.7.1 rejected by DMARC policy for example.org
ReverseName 4.0.0 550 host lookup failed (failed to find host name from IP address)
ReverseName 4.7.1 450 4.7.1 Client host rejected: cannot find your reverse hostname, [192.0.2.1]
Dmarc 5.7.26 554 5.7.9 Message not accepted for policy reasons.
Dmarc 4.7.32 421 4.7.32 The From header isn't aligned with either the authenticated SPF or DKIM organizational domain.
ReverseName 4.7.25 550 5.7.25 The IP address has no PTR record
ReverseName 4.7.1 550 5.7.1 Fix reverse DNS for 192.0.2.1
UnverifiedAuthor 4.0.0 554 Message rejected: Email address is not verified.
None 4.7.28 421 4.7.28 Gmail has detected an unusual rate of mail originating from your DKIM domain
None 5.7.27 550 5.7.27 Sender address has null MX
None 5.7.30 550 5.7.30 REQUIRETLS support required
None 5.0.0 554 Message not allowed - [PH01] Email not accepted for policy reasons.
None 5.0.0 554 Transaction failed: Duplicate header 'DKIM-Signature'.
None 5.7.1 550 5.7.1 <dkim@example.org> refused by spf.example.net
None 5.2.2 552 5.1.1 Recipient overquota
None 5.2.0 550 5.2.1 This user gets too much mail at the moment
None 5.1.1 550 5.1.10 RESOLVER.ADR.RecipientNotFound
";

/// Each line of a table, with its first two columns and its reply.
fn rows(table: &str) -> impl Iterator<Item = (&str, &str, &str, ServerReply)> {
    table.lines().filter(|line| !line.is_empty()).map(|line| {
        let (first, rest) = line.split_once(' ').unwrap();
        let (second, text) = rest.split_once(' ').unwrap();
        let reply = reply(text);
        assert_known_words_stand_for(&reply);
        (line, first, second, reply)
    })
}

fn reply(text: &str) -> ServerReply {
    let text = text.replace('|', "\r\n") + "\r\n";
    let (_, reply) = ReplyReader::default().receive(text.as_bytes()).unwrap();
    reply.unwrap()
}

fn phase(name: &str) -> ClientPhase {
    match name {
        "GREETING" => ClientPhase::Greeting,
        "EHLO" => ClientPhase::Hello,
        "MAIL" => ClientPhase::Mail,
        "RCPT" => ClientPhase::Recipient,
        "END" | "SHARED" => ClientPhase::EndOfText,
        _ => panic!("unknown phase {name}"),
    }
}

/// A reply to mail with a secret link loses its text, but not its meaning.
pub(super) fn assert_known_words_stand_for(reply: &ServerReply) {
    let short = without_text(reply);
    assert_eq!(
        is_ip_block(&short.to_string()),
        is_ip_block(&reply.to_string()),
        "{reply}"
    );

    for phase in ["GREETING", "MAIL", "RCPT", "END"].map(phase) {
        assert_eq!(
            classify_refusal(phase, &short, true),
            classify_refusal(phase, reply, true),
            "{reply}: {short}"
        );
        assert_eq!(
            may_be_due_to_connection_reuse(phase, &short),
            may_be_due_to_connection_reuse(phase, reply),
            "{reply}: {short}"
        );
    }
}

#[test]
fn replies_are_judged_by_their_phase_codes_and_text() {
    for (line, name, expected, reply) in rows(REPLIES) {
        let judgement = classify_refusal(phase(name), &reply, name == "END");
        let found = match (judgement.status.class, judgement.is_throttled) {
            (4, true) => "throttle",
            (4, false) => "wait",
            (5, false) if is_for_good(judgement.status) => "suppress",
            (5, false) => "bounce",
            _ => panic!("{line}: {judgement:?}"),
        };
        assert_eq!(found, expected, "{line}");
    }
}

#[test]
fn a_reply_that_names_only_the_sender_does_not_suppress_the_recipient() {
    for (text, expected) in [
        ("<Al@example.org>... User unknown", "5.1.7"),
        ("al@example.org... User unknown", "5.1.7"),
        ("No such user al@example.org.", "5.1.7"),
        ("User unknown", "5.1.1"),
        ("<b@example.net> unknown, from <al@example.org>", "5.1.1"),
        ("<sal@example.org>... User unknown", "5.1.1"),
        ("<al@example.org.example>... User unknown", "5.1.1"),
    ] {
        let status = correct_status_if_sender_refused(
            EnhancedCode::new(5, 1, 1),
            text,
            "al@example.org",
            "b@example.net",
        );
        assert_eq!(status.to_string(), expected, "{text}");
    }
}

#[test]
fn a_refusal_reaches_only_as_far_as_its_words_say() {
    for (line, name, expected, reply) in rows(SCOPES) {
        let judgement = classify_refusal(phase(name), &reply, true);
        let mark = if judgement.is_throttled { "+" } else { "" };
        assert_eq!(format!("{:?}{mark}", judgement.scope), expected, "{line}");
    }
}

#[test]
fn a_failed_check_is_named_and_gets_its_standard_status() {
    for (line, cause, status, reply) in rows(CAUSES) {
        let judgement = classify_refusal(ClientPhase::EndOfText, &reply, true);
        let found = judgement
            .cause
            .map_or("None".to_owned(), |cause| format!("{cause:?}"));
        assert_eq!(found, cause, "{line}");
        assert_eq!(judgement.status.to_string(), status, "{line}");
    }
}

#[test]
fn only_a_limit_on_recipients_asks_for_a_further_transaction() {
    for (text, expected) in [
        ("452 4.5.3 Too many recipients", true),
        ("452 4.5.3 Recipients belong to multiple regions ATTR38", true),
        ("452 no more", true),
        ("552 Too many recipients", true),
        (
            "451 4.3.0 Multiple destination domains per transaction is unsupported",
            true,
        ),
        ("452 4.2.2 over quota", false),
        ("452 Insufficient system storage", false),
        ("552 Message size exceeds maximum permitted", false),
        (
            "550 5.1.1 192.0.2.1 has sent to too many recipients this hour",
            false,
        ),
        ("450 4.2.0 greylisted", false),
    ] {
        let reply = reply(text);
        assert_known_words_stand_for(&reply);
        let judgement = classify_refusal(ClientPhase::Recipient, &reply, true);
        assert_eq!(judgement.wants_further_transaction, expected, "{text}");
        assert!(!classify_refusal(ClientPhase::EndOfText, &reply, true).wants_further_transaction);
    }
}

#[test]
fn every_phrase_is_found_and_stands_for_itself() {
    for (topic, phrases) in topics::PHRASES {
        for phrase in *phrases {
            assert!(Topics::find_in(&format!("({phrase}).")).has(*topic), "{phrase}");
            for codes in ["421 4.7.0", "452", "550 5.1.1"] {
                assert_known_words_stand_for(&reply(&format!("{codes} well, {phrase}, sorry")));
            }
        }
    }
}
