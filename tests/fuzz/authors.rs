//! From, as DMARC and submission read it, against what IMAP and JMAP show.

use message::{
    EmailAddress, Structure,
    field::{split_field, split_header},
    structure::ImapAddress,
    submission::authors,
};

use crate::{bdat::has_bare_line_end, corpus::fuzz, jmap_email::show};

#[test]
fn one_author() {
    fuzz("authors addresses", |value, _| {
        let message = [b"From:", value, b"\r\n"].concat();
        let field = split_header(&message).next().unwrap();
        // The server accepts no message with a bare line end.
        if has_bare_line_end(field) {
            return;
        }
        let Some(checked) = authors::read(split_field(field).unwrap().1) else {
            return;
        };
        let message = [field, b"\r\n"].concat();

        let mut by_imap = Vec::new();
        for address in Structure::of(&message).envelope.from {
            if let ImapAddress::Mailbox { mailbox, host, .. } = &address
                && address.text().unwrap().contains('@')
            {
                let local = mailbox.to_string().replace('\\', "\\\\").replace('"', "\\\"");
                by_imap.push(EmailAddress::parse_utf8(&format!("\"{local}\"@{host}")).unwrap());
            }
        }
        assert_eq!(by_imap, checked);

        let mut by_jmap = Vec::new();
        for address in show(&message, &["from"], 0)["from"].as_array().unwrap() {
            if let Some((local, host)) = address["email"].as_str().unwrap().rsplit_once('@') {
                let quote = if local.starts_with('"') { "" } else { "\"" };
                by_jmap.push(EmailAddress::parse_utf8(&format!("{quote}{local}{quote}@{host}")).unwrap());
            }
        }
        assert_eq!(by_jmap, checked);
    });
}
