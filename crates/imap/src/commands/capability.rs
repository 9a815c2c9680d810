//! CAPABILITY and ID: what the server tells about itself. RFC 9051 §6.1.1, RFC 2971

use auth::sasl::{Mechanism, lines::ClientSecurity};

use crate::{
    context::{COMPLETED, CommandContext, Completion},
    parser::Parser,
    session::ImapServer,
    string::untagged,
};

/// The extensions that are always offered. They are all listed before the login too, because some clients do not ask again.
const EXTENSIONS: &str = "IMAP4rev1 IMAP4rev2 ACL BINARY CATENATE CHILDREN COMPRESS=DEFLATE CONDSTORE CREATE-SPECIAL-USE ENABLE \
    ESEARCH ESORT ID IDLE LIST-EXTENDED LIST-STATUS METADATA MOVE MULTIAPPEND NAMESPACE NOTIFY OBJECTID PARTIAL PREVIEW QRESYNC \
    QUOTA QUOTA=RES-MESSAGE QUOTA=RES-STORAGE REPLACE RIGHTS=texk SASL-IR SAVEDATE SEARCHRES SORT SORT=DISPLAY SPECIAL-USE \
    STATUS=SIZE THREAD=ORDEREDSUBJECT THREAD=REFERENCES UIDPLUS UNSELECT UTF8=ACCEPT WITHIN XLIST";

pub(super) fn capability(cx: &mut CommandContext<'_>, args: &mut Parser<'_>) -> Completion {
    args.end()?;

    untagged!(cx.out, "{}", format_capabilities(cx.session));
    COMPLETED
}

/// The word `CAPABILITY`, followed by the capabilities in the session's current state.
pub(crate) fn format_capabilities(session: &ImapServer) -> String {
    let settings = &session.settings;

    // Only logged-in users may send large literals without waiting for a continuation request (LITERAL+). A server must not offer
    // both LITERAL+ and LITERAL-. RFC 7888 §5
    let literals = if session.user.is_some() {
        "LITERAL+"
    } else {
        "LITERAL-"
    };
    let mut list = format!(
        "CAPABILITY {EXTENSIONS} {literals} APPENDLIMIT={}",
        settings.max_message
    );

    if session.user.is_none() {
        if offers_starttls(session) {
            list.push_str(" STARTTLS");
        }
        if !offers_login(session) {
            list.push_str(" LOGINDISABLED");
        }
        for mechanism in settings.mechanisms.offered(session.security) {
            list.push_str(" AUTH=");
            list.push_str(mechanism.name());
        }
    }
    list
}

pub(super) fn offers_starttls(session: &ImapServer) -> bool {
    session.settings.starttls && session.security == ClientSecurity::Clear
}

pub(super) fn offers_login(session: &ImapServer) -> bool {
    let mechanisms = &session.settings.mechanisms;
    mechanisms.offers(session.security, Mechanism::Plain)
}

/// Handles ID. The client's description of itself is not used, so it is not parsed and may have any form.
pub(super) fn id(cx: &mut CommandContext<'_>) -> Completion {
    untagged!(cx.out, r#"ID ("name" "Angarium")"#);
    COMPLETED
}
