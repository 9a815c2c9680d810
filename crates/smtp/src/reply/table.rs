//! The fixed replies. Their enhanced status codes are those of RFC 3463 §3.

use std::borrow::Cow;

use super::SmtpReply;

macro_rules! replies {
    ($($name:ident $text:literal;)*) => {
        $(
            #[doc = concat!("`", $text, "`")]
            pub const $name: SmtpReply = SmtpReply(Cow::Borrowed(concat!($text, "\r\n")));
        )*
        #[cfg(test)]
        const ALL: &[SmtpReply] = &[$($name),*];
    };
}

replies! {
    // Replies that report success.

    OK "250 2.0.0 Ok";
    SENDER_OK "250 2.1.0 Sender ok";
    RECIPIENT_OK "250 2.1.5 Recipient ok";
    ACCEPTED "250 2.0.0 Message accepted";
    // The reply to BDAT without LAST. It does not promise that the chunk is durable. RFC 3030 §2
    CHUNK_TAKEN "250 2.0.0 Chunk received";
    // VRFY gets this reply for every address, so that it cannot be used to discover users. RFC 5321 §7.3
    CANNOT_VERIFY "252 2.0.0 Cannot verify, but will take mail for local users";
    HELP "214 2.0.0 EHLO HELO MAIL RCPT DATA BDAT RSET NOOP VRFY HELP QUIT: see RFC 5321";
    BYE "221 2.0.0 Bye";
    TLS_READY "220 2.0.0 Ready to start TLS";
    START_INPUT "354 End data with <CR><LF>.<CR><LF>";

    // Replies to commands with bad syntax, or in the wrong order.

    UNKNOWN_COMMAND "500 5.5.2 Command not recognized";
    // The enhanced code X.5.6, "line too long", is not used here, because it is reserved for AUTH. RFC 4954 §6
    LINE_TOO_LONG "500 5.5.2 Line too long";
    BARE_LINE_FEED "500 5.5.2 Lines end in CR LF";
    CONTROL_CHARACTER "501 5.5.2 Control character in command";
    BAD_ARGUMENT "501 5.5.4 Syntax error in arguments";
    BAD_HELLO "501 5.5.4 A domain name or address literal is required";
    BAD_SENDER "501 5.1.7 Bad sender address syntax";
    BAD_RECIPIENT "501 5.1.3 Bad recipient address syntax";
    BAD_SENDER_DOMAIN "553 5.1.8 Unacceptable sender domain";
    BAD_RECIPIENT_DOMAIN "553 5.1.2 Unacceptable recipient domain";
    ADDRESS_NOT_ASCII "553 5.6.7 Address is not ASCII";
    NOT_IMPLEMENTED "502 5.5.1 Command not implemented";
    UNKNOWN_PARAMETER "555 5.5.4 Parameter not recognized or not implemented";
    HELLO_FIRST "503 5.5.1 EHLO or HELO first";
    LHLO_FIRST "500 5.5.1 This is LMTP: LHLO first";
    MAIL_FIRST "503 5.5.1 MAIL first";
    MAIL_GIVEN "503 5.5.1 MAIL was given already";
    NO_RECIPIENTS "554 5.5.1 No valid recipients";
    // LMTP requires 503 for DATA without an accepted recipient. RFC 2033 §4.2
    NO_RECIPIENTS_LMTP "503 5.5.1 No valid recipients";
    CHUNKS_BEGUN "503 5.5.1 A message in chunks has begun: BDAT or RSET";
    CHUNK_REFUSED_BEFORE "503 5.5.1 A chunk of this message was refused: RSET";
    // A message with BODY=BINARYMIME cannot be sent with DATA. RFC 3030 §3
    BDAT_NEEDED "503 5.5.1 BINARYMIME needs BDAT";
    TLS_ALREADY "503 5.5.1 TLS is established already";

    // Replies to AUTH and XCLIENT. RFC 4954 §4, §6

    AUTHENTICATED "235 2.7.0 Authentication succeeded";
    // The reply to a failed login does not tell whether the name or the password is wrong.
    AUTH_FAILED "535 5.7.8 Authentication failed";
    AUTH_TEMPORARY_FAILURE "454 4.7.0 Temporary authentication failure";
    AUTH_CANCELLED "501 5.7.0 Authentication cancelled";
    BAD_BASE64 "501 5.5.2 Cannot decode this as base64";
    BAD_RESPONSE "501 5.5.2 Malformed authentication response";
    AUTH_LINE_TOO_LONG "500 5.5.6 Line of the authentication exchange is too long";
    AUTH_ALREADY "503 5.5.1 Authenticated already";
    AUTH_IN_TRANSACTION "503 5.5.1 No AUTH during a mail transaction";
    UNKNOWN_MECHANISM "504 5.5.4 Authentication mechanism is not supported";
    AUTH_REQUIRED "530 5.7.0 Authentication required";
    AUTH_NEEDS_TLS "538 5.7.11 This authentication mechanism needs encryption: STARTTLS first";
    XCLIENT_DENIED "550 5.7.0 XCLIENT is not allowed";
    XCLIENT_IN_TRANSACTION "503 5.5.1 No XCLIENT during a mail transaction";

    // Replies that refuse a sender or a recipient.

    NO_SUCH_MAILBOX "550 5.1.1 No such mailbox here";
    MAILBOX_DISABLED "550 5.2.1 Mailbox is disabled, and takes no mail";
    NOT_YOUR_ADDRESS "553 5.7.1 This sender address is not yours";
    NO_ADDRESS_LITERALS "550 5.1.2 Mail is not sent to address literals";
    NO_SUCH_DOMAIN "550 5.4.6 This is the name of this server, which has no accounts in it";
    RETURN_PATH_TOO_LONG "553 5.1.7 Return path with this recipient (XVERP) is too long";
    RELAY_DENIED "550 5.7.1 Relaying denied";
    ONLY_BOUNCES "550 5.7.1 This address takes only bounces, which come from <>";
    NO_SUCH_RETURN_PATH "550 5.1.1 This return path is forged or has expired";
    TOO_MANY_RECIPIENTS "452 4.5.3 Too many recipients";
    OTHER_TENANT "452 4.5.3 Send to this recipient in another transaction";
    MAILBOX_FULL "452 4.2.2 Mailbox is full";

    // Replies that refuse the text of a message.

    TOO_LARGE "552 5.3.4 Message is too large";
    EMPTY_MESSAGE "550 5.6.0 Message is empty";
    // The code is X.6.0, "other or undefined media error", because RFC 3463 §3.7 has no code for bad line ends.
    BARE_LINE_END "550 5.6.0 Message has a bare CR or LF: lines end in CR LF";
    TOO_MANY_HOPS "554 5.4.6 Too many hops: the message is in a loop";

    // Replies to temporary failures of this server.

    LOCAL_ERROR "451 4.3.0 Local error, try again later";
    STORE_FULL "452 4.3.1 Not enough space, try again later";
    OVERLOADED "451 4.3.2 Too busy, try again later";

    // Replies after which the server closes the connection.

    SHUTTING_DOWN "421 4.3.2 Shutting down";
    UNCONFIRMED "421 4.3.0 Cannot confirm that the message was stored, closing connection";
    TIMED_OUT "421 4.4.2 Timeout, closing connection";
    TOO_MANY_CONNECTIONS "421 4.7.0 Too many connections";
    LOGIN_ENDED "421 4.7.0 Your log-in has ended";
    BANNED "421 4.7.0 Your address is refused at present";
    EARLY_TALKER "554 5.5.1 Data sent before the greeting";
    // The temporary form of `EARLY_TALKER`, so that a real mail server that merely talks too early will retry.
    EARLY_TALKER_DEFERRED "421 4.7.0 Data sent before the greeting";
    TOO_MANY_ERRORS "421 4.7.0 Too many errors";
    TOO_MANY_DEFERRED "421 4.5.3 Too many recipients";
    TOO_MANY_COMMANDS "421 4.7.0 Too many commands without a message";
    ENDLESS_LINE "421 4.7.0 Line does not end";
    // The session must end after a refused DATA whose text is already on its way: the text would be executed as commands.
    // RFC 5321 §4.1.1.4
    UNSYNCHRONIZED "421 4.7.0 Message text was sent before 354";
    // The session must end after BDAT without a valid length: the chunk would be executed as commands.
    UNCOUNTED "421 4.7.0 Cannot tell the end of this chunk";
    TOO_MANY_TRANSACTIONS "421 4.7.0 Too many messages in one session";
    UNTRUSTED "421 4.7.0 Closing connection";
    // The reply to an HTTP request or a PROXY protocol header.
    NOT_SMTP "421 4.7.0 This is SMTP";
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn enhanced_codes_have_the_class_of_their_reply() {
        for reply in ALL {
            let line = reply.wire().trim_end();
            let is_fitting =
                line.as_bytes().get(4) == line.as_bytes().first() && line.as_bytes().get(5) == Some(&b'.');
            assert!(is_fitting || *reply == START_INPUT, "{line}");
            assert!(
                line.len() <= 510 && line.bytes().all(|octet| matches!(octet, b' '..=b'~')),
                "{line}"
            );
        }
    }
}
