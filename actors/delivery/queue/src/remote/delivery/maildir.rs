//! Delivers a message into Maildir directories, for routes of the kind `maildir`.

use std::{
    io,
    path::{Path, PathBuf},
};

use message::{DomainName, id::MessageId, received::delivery_fields};
use mx::Maildir;
use store::{
    blob::BlobReader,
    record::{
        reason::ReasonKind,
        spool::{RecipientNumber, SpoolMessage, SpoolRecipient},
        trail::Settlement,
    },
    store::Store,
};

use super::{Delivery, DueMail, Outcome};
use crate::{
    attempt::{Failure, NO_SUCH_ADDRESS, truncate_for_record},
    provenance::original_address,
};

impl Delivery {
    /// Writes the message into the Maildirs of its recipients.
    pub(super) async fn write_maildirs(&self, mail: &DueMail, template: PathBuf) -> Vec<Outcome> {
        let tenant = self.tenant;
        let id = mail.id;
        let blob = mail.blob.clone();
        let message = mail.message.clone();
        let recipients = mail.recipients.clone();
        let host = self.config.server.hostname.clone();
        let write = move |store: &Store| {
            let text = store.blob_reader(tenant, &blob);
            let deliver = |recipient| write_to_maildir(&template, &host, (id, &message), &text, recipient);
            recipients.iter().map(deliver).map(Some).collect()
        };

        // If writing panics, no outcome is recorded, so the recipients stay due and are tried again.
        let outcomes = self.node.read(write).await;
        outcomes.unwrap_or_else(|_| mail.recipients.iter().map(|_| None).collect())
    }
}

/// Writes the message into one recipient's Maildir. Does blocking file I/O.
fn write_to_maildir(
    template: &Path,
    host: &DomainName,
    (id, message): (MessageId, &SpoolMessage),
    text: &BlobReader,
    (number, recipient): &(RecipientNumber, SpoolRecipient),
) -> Result<Settlement, Failure> {
    let maildir = Maildir::find(template, &recipient.address).map_err(|error| {
        Failure::local_error(format!(
            "cannot find a Maildir at {}: {error}",
            template.display()
        ))
    })?;
    let missing = || {
        Failure::explained(
            ReasonKind::NoSuchAddress,
            NO_SUCH_ADDRESS,
            "there is no such mailbox",
        )
    };
    let maildir = maildir.ok_or_else(missing)?;

    // The file name is derived from the message id, so that every attempt uses the same name.
    let seconds = id.id().timestamp().as_millis() / 1000;
    let name = format!("{seconds}.{id}_{}.{host}", number.get());
    let header = delivery_fields(
        &message.reverse_path,
        &original_address(recipient),
        &recipient.address,
    )
    .into_bytes();
    let header = [
        header.into(),
        message.screening.fields.clone(),
        message.signatures.clone(),
    ]
    .map(Ok)
    .into_iter();
    let chunks = (0..text.blob().chunks).map(|number| text.chunk(number).map_err(io::Error::other));

    let path = maildir.path().display();
    maildir
        .add(&name, header.chain(chunks))
        .map_err(|error| Failure::local_error(format!("cannot write to {path}: {error}")))?;
    Ok(Settlement::Delivered {
        reply: truncate_for_record(format!("written to {path}")),
    })
}
