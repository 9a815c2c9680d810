//! Keeps secret links out of what other servers reply. Replies go into trails, the log, alerts and events, whose readers may have
//! fewer rights than a link gives.
//!
//! Filters quote the links that they dislike, and cut, wrap, encode or defang them, so no search finds every quotation. Therefore no
//! text is kept of the replies to a message with such a link, and its connection carries no further mail. Any other reply loses its
//! text if it [quotes a link](quotes_link) in a form that can be recognised.

use directory::lists::LINK_PREFIX;
use message::{MessageId, ReversePath, TenantId};
use smtp::client::{ClientError, ClientEvent, DeliveryFailure, ServerReply};
use store::{
    read::trail,
    record::{marks::Mark, recovery::LINK_PROTOCOL, spool::SpoolMessage, trail::TrailEvent},
    view::View,
};

use crate::replies::recognised_phrases;

/// Stands for the text of a reply.
pub(crate) const NOT_SHOWN: &str = "(text not shown: it may quote a secret link)";

/// What precedes the code in the links that open an account, a calendar or a file, as it is written and within another URL.
const LINK_MARKS: [&str; 8] = [
    "/dav/public/",
    "%2fdav%2fpublic%2f",
    "account#reset=",
    "account#recovery=",
    "account#invitation=",
    "account%23reset%3d",
    "account%23recovery%3d",
    "account%23invitation%3d",
];

/// Whether this server has written a secret link into a message. If its trail cannot tell, the answer is yes. Blocks.
pub(crate) fn has_secret_link(view: &View, tenant: TenantId, id: MessageId, message: &SpoolMessage) -> bool {
    // Such messages have no return path, so other mail needs no further read.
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

/// Whether a text has a link that opens an account, a calendar or a file, or that decides on the post of a list.
pub(crate) fn quotes_link(text: &str) -> bool {
    if !text.contains(['#', '%', '/']) {
        return false;
    }

    let text = text.to_ascii_lowercase();
    LINK_MARKS.iter().any(|mark| text.contains(mark)) || quotes_moderator_link(&text)
}

/// A moderator may forward the notice with such a link, and that copy is not marked. Its path is `/list/ADDRESS/TOKEN/MESSAGE`.
fn quotes_moderator_link(text: &str) -> bool {
    text.split(LINK_PREFIX).skip(1).any(|rest| {
        let path = Vec::from_iter(rest.split_whitespace().next().unwrap_or_default().split('/'));
        matches!(path[..], [list, _token, _message, ..] if list.contains('@') || list.contains("%40"))
    })
}

/// Removes the text of those replies in an event that may quote a link: of all, if the session `has_secret_link`.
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

/// A reply with the same meaning, which has only the codes of the other server, and phrases from this program.
pub(crate) fn without_text(reply: &ServerReply) -> ServerReply {
    let status = reply.enhanced_code().map(|status| status.to_string());

    let mut words = Vec::from_iter(status.as_deref());
    words.extend(recognised_phrases(reply));
    words.push(NOT_SHOWN);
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
