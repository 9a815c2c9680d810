//! Signs and stores the mail that this server writes itself: bounces, notices, and DMARC and TLS reports.

use std::sync::Arc;

use directory::{Directory, Routes, dkim_keys::DomainKeys};
use dkim::MessageSigner;
use message::{
    DomainName,
    address::{Domain, EmailAddress, LocalPart},
    envelope::{BodyKind, Notify, RecipientOptions},
    id::{MessageId, TenantId},
};
use operation_schema::Problem;
use runtime::node::Node;
use store::{
    blob::SealedBlob,
    command::{Addressee, Spooled},
};

/// Signs a message that this server has written (if there are `keys`), and writes its text into the store. Returns the envelope and
/// the stored text, ready for an `Accept` command.
pub(crate) async fn write_signed_message(
    node: &Node,
    tenant: TenantId,
    id: MessageId,
    text: &[u8],
    keys: Option<&DomainKeys>,
    to: &EmailAddress,
    routes: Routes,
) -> Result<(Spooled, SealedBlob), Problem> {
    let now = node.clock.timestamp();
    let mut signer = MessageSigner::new();
    signer.feed(text);
    let signatures = keys.map(|keys| keys.sign(signer, now)).transpose();
    let signatures =
        signatures.map_err(|error| Problem::failed(format!("cannot sign the report: {error}")))?;

    let mut writer = node.store.blob_writer(tenant, id.id().into());
    writer.push(text).await?;
    let sealed = writer.seal();

    let options = RecipientOptions {
        notify: Some(Notify::Never),
        original: None,
    };
    let to_addressee = |(address, route)| Addressee {
        address,
        original: to.to_string(),
        route,
        options: options.clone(),
    };
    let mut spooled = Spooled {
        signatures: signatures.unwrap_or_default().into(),
        recipients: routes.into_iter().map(to_addressee).collect(),
        ..node.generated_message(tenant, id, &sealed.blob)
    };
    if !text.is_ascii() {
        spooled.body = BodyKind::EightBitMime;
        spooled.options.utf8 = true;
    }
    Ok((spooled, sealed))
}

/// Returns the From address for mail that this server writes, with its DKIM keys: the postmaster of the host name, or of the
/// nearest parent domain that has keys.
pub(crate) async fn find_signing_postmaster(
    node: &Node,
    directory: &Directory,
    host: &DomainName,
) -> Result<(EmailAddress, Arc<DomainKeys>), Problem> {
    let mut name = host.as_str();
    loop {
        if let Ok(domain) = name.parse()
            && let Ok(Some(keys)) = directory.dkim_keys(node, &domain).await
        {
            let from = EmailAddress::new(LocalPart::postmaster(), Domain::Name(domain))?;
            return Ok((from, keys));
        }
        (_, name) = name
            .split_once('.')
            .ok_or_else(|| Problem::failed("no domain above the host name has DKIM keys"))?;
    }
}
