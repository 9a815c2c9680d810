//! The links in mail of mailing lists: `/list/ADDRESS/TOKEN` unsubscribes a member (RFC 8058), and `/list/ADDRESS/TOKEN/MESSAGE` decides
//! on a held post. The token is the only credential. GET changes nothing, because scanners of mail follow links.

use directory::lists::{KnownList, LINK_PREFIX};
use http_listener::{
    Site,
    http::{self, Request, Response},
};
use hyper::{
    Method, StatusCode,
    header::{CACHE_CONTROL, CONTENT_SECURITY_POLICY},
};
use message::{EmailAddress, MessageId, list::TokenPurpose};
use operation_schema::{Problem, ProblemKind};
use queue::moderation::{HeldPost, decide};

/// The largest form, in bytes.
const MAX_FORM: usize = 4096;

pub(crate) async fn respond(site: &Site, mut request: Request) -> Result<Response, Problem> {
    let form = match request.head.method {
        Method::GET | Method::HEAD => None,
        Method::POST => Some(request.read(MAX_FORM).await?),
        _ => {
            return Err(Problem::new(
                ProblemKind::WrongMethod,
                "only GET and POST are allowed",
            ));
        }
    };
    let (status, text, buttons) = match follow(site, request.head.uri.path(), form.as_deref()).await {
        Ok((text, buttons)) => (StatusCode::OK, text, buttons),
        Err(why) if matches!(why.kind, ProblemKind::NotFound) => (
            StatusCode::NOT_FOUND,
            "This link is not valid, or has been used already.".to_owned(),
            "",
        ),
        Err(why) => return Err(why),
    };
    let text = text.replace('&', "&amp;").replace('<', "&lt;");
    let page = format!(
        "<!doctype html><html lang=en><meta name=viewport content='width=device-width'><meta name=color-scheme content='light dark'>\
         <title>Mailing list</title><style>body{{font:1rem/1.5 system-ui;max-width:32rem;margin:4rem auto;padding:1rem}}\
         button{{font:inherit;padding:.5rem 1rem}}</style><main><h1>Mailing list</h1><p>{text}</p><form method=post>{buttons}</form></main>"
    );
    let mut response = http::whole(status, "text/html; charset=utf-8", page.into());
    let policy = "default-src 'none'; style-src 'unsafe-inline'; form-action 'self'; frame-ancestors 'none'";
    http::set(&mut response, CONTENT_SECURITY_POLICY, policy);
    http::set(&mut response, CACHE_CONTROL, "no-store");
    Ok(response)
}

/// Verifies a link, and acts if there is a form. Returns the text of the page, and its buttons as HTML.
async fn follow(site: &Site, path: &str, form: Option<&[u8]>) -> Result<(String, &'static str), Problem> {
    let (admin, invalid) = (&site.admin, || Problem::not_found("the link is not valid"));
    let path = percent_encoding::percent_decode_str(path.strip_prefix(LINK_PREFIX).unwrap_or_default())
        .decode_utf8_lossy();
    let mut words = path.splitn(3, '/');
    let address = words
        .next()
        .and_then(|it| EmailAddress::parse_utf8(it).ok())
        .ok_or_else(invalid)?;
    let token = words.next().and_then(|it| it.parse().ok()).ok_or_else(invalid)?;
    let held: Option<MessageId> = words.next().map(str::parse).transpose().map_err(|_| invalid())?;
    let directory = site
        .logins
        .directory
        .snapshot_with(|it| it.list(&address).is_some())
        .await?;
    directory.require_tenant_of(&address.lookup_key())?;
    let list = directory.list(&address).ok_or_else(invalid)?;
    let purpose = held.map_or(TokenPurpose::Unsubscribe, |held| {
        TokenPurpose::Moderate(held.id())
    });
    let (member, _) = directory
        .list_signer(&list)?
        .verify(purpose, token)
        .ok_or_else(invalid)?;
    match (held, form) {
        (Some(held), _) => moderate(site, &list, held, form).await,
        (None, None) => Ok((
            format!("Do you want no more mail from {}?", list.address),
            "<button name=List-Unsubscribe value=One-Click>Unsubscribe</button>",
        )),
        (None, Some(_)) => {
            // The removal is proposed even if this node does not know the member, because the node may be behind its cluster.
            let known = list.member(admin, member).await?;
            admin.propose(list.removal(member)).await?;
            let Some(known) = known else {
                return Ok((
                    format!(
                        "The address to which this link was sent is no longer a member of {}.",
                        list.address
                    ),
                    "",
                ));
            };
            tracing::info!(target: "angarium::audit", list = %list.address, member = %known.address, "unsubscribed by a link");
            Ok((format!("You are unsubscribed from {}.", list.address), ""))
        }
    }
}

async fn moderate(
    site: &Site,
    list: &KnownList,
    held: MessageId,
    form: Option<&[u8]>,
) -> Result<(String, &'static str), Problem> {
    let (is_approved, text) = match form {
        Some(b"decision=approve") => (true, "The post is approved."),
        Some(b"decision=reject") => (false, "The post is rejected."),
        Some(_) => return Err(Problem::malformed("the decision must be approve or reject")),
        None => {
            let HeldPost { sender, subject, .. } = HeldPost::find(&site.admin, list, held).await?;
            return Ok((
                format!(
                    "The post “{subject}” from {sender} to {} needs approval.",
                    list.address
                ),
                "<button name=decision value=approve>Approve</button> <button name=decision value=reject>Reject</button>",
            ));
        }
    };
    decide(
        &site.admin,
        list,
        held,
        is_approved,
        "a moderator, with the link in the notice",
    )
    .await?;
    tracing::info!(target: "angarium::audit", list = %list.address, message = %held, is_approved, "decided on a post by a link");
    Ok((text.to_owned(), ""))
}
