//! Keeps secret links, such as password reset links, out of the recorded replies of other servers. Replies go into trails (delivery
//! histories), the log, alerts and events, whose readers may have fewer rights than a link gives.
//!
//! Spam filters quote the links that they dislike, and cut, wrap, encode or defang them, so no search finds every quotation.
//! Therefore no reply text at all is kept for a message with a secret link, and its connection carries no further mail. Any other
//! reply loses its text if it [quotes a link](quotes_link) in a recognisable form.

use directory::lists::LINK_PREFIX;
use message::{MessageId, ReversePath, TenantId};
use smtp::client::{ClientError, ClientEvent, DeliveryFailure, ServerReply};
use store::{
    read::trail,
    record::{marks::Mark, recovery::LINK_PROTOCOL, spool::SpoolMessage, trail::TrailEvent},
    view::View,
};

use crate::replies::recognised_phrases;

/// The placeholder that replaces the text of an SMTP reply that may quote a secret link.
pub(crate) const REDACTED_REPLY_TEXT: &str = "(text not shown: it may quote a secret link)";

/// The text before the secret code in links that open an account, a calendar or a file, both in plain and in percent-encoded form.
const SECRET_LINK_PREFIXES: [&str; 8] = [
    "/dav/public/",
    "%2fdav%2fpublic%2f",
    "account#reset=",
    "account#recovery=",
    "account#invitation=",
    "account%23reset%3d",
    "account%23recovery%3d",
    "account%23invitation%3d",
];

/// Whether this server has written a secret link into a message. Returns `true` if the message's trail (delivery history) cannot be
/// read. Does blocking reads of the store.
pub(crate) fn has_secret_link(view: &View, tenant: TenantId, id: MessageId, message: &SpoolMessage) -> bool {
    // Messages with secret links always have the null return path, so other mail needs no read of its trail (delivery history).
    if message.reverse_path != ReversePath::Null {
        return false;
    }

    let Ok(Some(step)) = trail::accepted(view, tenant, id) else {
        return true;
    };
    let TrailEvent::Accepted { arrival, .. } = step.event else {
        return true;
    };
    arrival.protocol == LINK_PROTOCOL || arrival.has_mark(Mark::ModeratorLink)
}

/// Whether a text contains a link that opens an account, a calendar or a file, or that approves a mailing list post.
pub(crate) fn quotes_link(text: &str) -> bool {
    if !text.contains(['#', '%', '/']) {
        return false;
    }

    let text = text.to_ascii_lowercase();
    SECRET_LINK_PREFIXES.iter().any(|mark| text.contains(mark)) || quotes_moderator_link(&text)
}

/// Whether a text contains a moderation link, whose path is `/list/ADDRESS/TOKEN/MESSAGE`. A moderator may forward the notice with
/// such a link, and the forwarded copy is not marked as secret.
fn quotes_moderator_link(text: &str) -> bool {
    text.split(LINK_PREFIX).skip(1).any(|rest| {
        let path = Vec::from_iter(rest.split_whitespace().next().unwrap_or_default().split('/'));
        matches!(path[..], [list, _token, _message, ..] if list.contains('@') || list.contains("%40"))
    })
}

/// Removes the text of the SMTP replies in `event` that quote a secret link. If the session `has_secret_link`, removes the text of
/// all replies.
pub(crate) fn redact_secret_links(event: &mut ClientEvent, has_secret_link: bool) {
    let remove = |reply: &mut ServerReply| {
        if has_secret_link || reply.lines().any(quotes_link) {
            *reply = without_text(reply);
        }
    };

    match event {
        ClientEvent::Finished(results) => {
            for result in results {
                if let Ok(reply) | Err(DeliveryFailure::Refused(_, reply)) = result {
                    remove(reply);
                }
            }
        }
        ClientEvent::Failed(
            _,
            ClientError::Refused(reply) | ClientError::Unexpected(reply) | ClientError::LoginRefused(reply),
        ) => remove(reply),
        ClientEvent::Failed(..) | ClientEvent::Ready | ClientEvent::StartTls | ClientEvent::SendText => {}
    }
}

/// Rebuilds a reply without the other server's text. The result keeps the codes and the phrases that this program recognises, so it
/// is classified like the original.
pub(crate) fn without_text(reply: &ServerReply) -> ServerReply {
    let status = reply.enhanced_code().map(|status| status.to_string());

    let mut words = Vec::from_iter(status.as_deref());
    words.extend(recognised_phrases(reply));
    words.push(REDACTED_REPLY_TEXT);
    reply.with_text(&words.join(" "))
}

#[cfg(test)]
mod tests {
    use super::quotes_link;

    #[test]
    fn links_that_give_access_are_secret_and_others_are_not() {
        for (text, is_secret) in [
            ("spam url https://mail.example.org/dav/public/0a1b.ics", true),
            (
                "spam url https://mail.example.org/list/team@example.org/0a1b/2c3d here",
                true,
            ),
            (
                "spam url https://mail.example.org/list/team@example.org/0a1b and a/b",
                false,
            ),
            (
                "listed, see https://blocklist.example/list/ip/192.0.2.1/details",
                false,
            ),
        ] {
            assert_eq!(quotes_link(text), is_secret, "{text}");
        }
    }
}
