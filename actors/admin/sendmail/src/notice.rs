//! The notice that tells a user which recipients their mail has not reached, when the `sendmail` command cannot, because it has long
//! since exited or has reported success.

use message::{
    ReversePath,
    compose::{encoded_part, multipart, text_part},
    line_ends::normalize,
};
use smtp_server::direct::DirectMail;

use crate::{addresses::User, envelope::Failure};

/// The most bytes of the original message that a notice returns.
const MAX_RETURNED: usize = 256 << 10;

/// The most failures that a notice lists.
const MAX_FAILURES: usize = 100;

/// Builds a failure notice. It includes the message's text, because programs keep no copy of it.
pub(crate) fn notice(user: &User<'_>, failures: &[Failure], text: &[u8]) -> DirectMail {
    let mut explanation = "A message that a program gave to sendmail was not sent:\n\n".to_owned();
    for failure in failures.iter().take(MAX_FAILURES) {
        explanation.extend(["    ", &failure.why, "\n"]);
    }
    if failures.len() > MAX_FAILURES {
        explanation += &format!("    and {} more\n", failures.len() - MAX_FAILURES);
    }

    let returned = text.get(..MAX_RETURNED).unwrap_or(text);
    explanation += if returned.len() < text.len() {
        "\nIts beginning is attached.\n"
    } else {
        "\nIt is attached.\n"
    };

    // Attach the message as plain text, so that whatever is wrong with it cannot stop the notice too.
    let kind = "Content-Type: text/plain; charset=utf-8\r\n";
    let attachment = format!("{kind}Content-Disposition: attachment; filename=\"message.txt\"\r\n");
    let parts = vec![
        text_part(kind, &explanation),
        encoded_part(&attachment, "8bit", &normalize(returned)),
    ];

    let address = &user.address;
    let header = format!(
        "From: Mail Delivery System <{address}>\r\nTo: {address}\r\nSubject: Undelivered mail from sendmail\r\n\
         Auto-Submitted: auto-replied\r\nMIME-Version: 1.0\r\n"
    );
    let text = [header.into_bytes(), multipart("multipart/mixed", "", parts)].concat();

    DirectMail {
        login: Some(user.login.clone()),
        peer: None,
        client: "localhost",
        from: ReversePath::Null,
        to: vec![address.clone()],
        text: text.into(),
        parameters: Vec::new(),
    }
}
