//! Signs a message as the next server will get it: with new DKIM signatures if it is converted, and with an ARC seal if it is
//! forwarded.
//!
//! After an internal error the result is [`DeliveryFailure::Interrupted`], and the message is retried later.
//!
//! A signature precedes the text that it covers. So a message is converted once to sign it and again to send it, instead of keeping
//! a converted copy; few servers need a conversion. The ARC seal is made here because only now the text is final, and mail that
//! stays on this server needs no seal. Forwarded mail gets a DKIM signature only with a new From (`authorship`), because otherwise
//! our domain is not its author.

use std::{fmt::Display, sync::Arc};

use bytes::Bytes;
use directory::dkim_keys::DomainKeys;
use dkim::{MessageSigner, signing_domain, with_one_signature};
use message::{
    ReversePath,
    conversion::{ConversionTarget, EncodingConverter},
    long_lines::LineBreaker,
};
use operation_schema::Problem;
use smtp::client::DeliveryFailure;
use store::{blob::BlobError, store::Store};

use super::{Delivery, DueMail, mail::SignedConversion};
use crate::{
    forwarded::Forwarder,
    generated::find_signing_postmaster,
    provenance::original_address,
    remote::{message_text::ReplacedFirstChunks, target::Target},
};

impl Delivery {
    /// Builds the header fields that are sent before the stored text: the ARC seal, the results of the checks, and the DKIM
    /// signatures.
    pub(super) async fn build_prepended_header_fields(
        &self,
        mail: &DueMail,
        target: &Target,
    ) -> Result<Bytes, DeliveryFailure> {
        let screening = &mail.message.screening;
        let mut signatures = mail.signatures().clone();
        if let Some(forwarder) = &mail.forwarder {
            let signed = Box::pin(self.sign_as_forwarder(mail, forwarder, target)).await;
            if let Some(new) = signed.map_err(|error| interrupted_by_local_error(mail, error))? {
                signatures = new;
            }
        }
        if target.takes_one_signature {
            signatures = with_one_signature(&signatures).into();
        }

        // Only mail from outside was checked, and so has results for an ARC seal to vouch for.
        let mut seal = String::new();
        if screening.is_checked {
            let sealed = Box::pin(self.create_arc_set(mail, &signatures)).await;
            seal = sealed.map_err(|error| interrupted_by_local_error(mail, error))?;
        }

        Ok([seal.as_bytes(), &screening.fields, &signatures].concat().into())
    }

    /// Replaces the From field of a forwarded message if that is needed, and then returns its new DKIM signatures. Returns `None`
    /// if From stays.
    async fn sign_as_forwarder(
        &self,
        mail: &DueMail,
        forwarder: &Forwarder,
        target: &Target,
    ) -> Result<Option<Bytes>, Problem> {
        let author = self.rewrite_from_if_needed(mail, forwarder, target).await?;
        *mail.beginning.lock() = author.as_ref().map(|author| Arc::clone(&author.beginning));
        let Some(author) = author else {
            return Ok(None);
        };

        let keys = self.directory.dkim_keys(&self.node, &author.domain).await?;
        let keys = keys.ok_or_else(|| Problem::failed("the forwarding domain was deleted"))?;
        let signer = self.hash_for_dkim(mail, mail.conversion()).await?;
        let signer = signer.ok_or_else(|| Problem::failed("it cannot be converted with its new From"))?;
        Ok(Some(keys.sign(signer, self.node.clock.timestamp())?.into()))
    }

    /// Signs the message in its 7-bit form, and returns whether it can be converted at all. The conversion is repeated while the
    /// message is sent.
    pub(super) async fn convert_to_seven_bit(&self, mail: &DueMail) -> Result<bool, DeliveryFailure> {
        let Some(rewritten) = self
            .sign_converted(mail, Some(ConversionTarget::SevenBit))
            .await?
        else {
            return Ok(false);
        };
        // No other task sets the cached 7-bit conversion, so `get_or_init` always stores the conversion that was just signed.
        mail.seven_bit.get_or_init(|| rewritten);
        Ok(true)
    }

    /// Prepares and signs a message whose lines are too long for SMTP. Its parts are re-encoded or, if its MIME structure cannot be
    /// parsed, the lines are simply broken.
    pub(super) async fn shorten_lines(&self, mail: &DueMail) -> Result<(), DeliveryFailure> {
        for conversion in [Some(ConversionTarget::ShortLines), None] {
            if let Some(rewritten) = self.sign_converted(mail, conversion).await? {
                mail.short_lines.get_or_init(|| rewritten);
                break;
            }
        }
        Ok(())
    }

    /// Computes our DKIM signatures for the message after `conversion`. Returns `None` if the message cannot be converted.
    async fn sign_converted(
        &self,
        mail: &DueMail,
        conversion: Option<ConversionTarget>,
    ) -> Result<Option<SignedConversion>, DeliveryFailure> {
        let hashed = self.hash_for_dkim(mail, conversion).await;
        let Some(signer) = hashed.map_err(|error| interrupted_by_local_error(mail, error))? else {
            return Ok(None);
        };

        let mut signatures = String::new();
        if let Some(domain) = signing_domain(&mail.message.signatures) {
            let keys = self.directory.dkim_keys(&self.node, &domain).await;
            // Missing keys mean that the domain was deleted after the message was accepted. The message then goes unsigned.
            if let Some(keys) = keys.map_err(|error| interrupted_by_local_error(mail, error))? {
                let signed = keys.sign(signer, self.node.clock.timestamp());
                signatures = signed.map_err(|error| interrupted_by_local_error(mail, error))?;
            }
        }

        Ok(Some(SignedConversion {
            conversion,
            signatures: signatures.into(),
        }))
    }

    /// Creates the ARC set (RFC 8617) for a forwarded message. The message must have been checked on arrival, so that its topmost
    /// Authentication-Results field is ours.
    async fn create_arc_set(&self, mail: &DueMail, signatures: &[u8]) -> Result<String, Problem> {
        let Some(keys) = self.forwarder_keys(mail).await? else {
            return Ok(String::new());
        };

        let signer = self.hash_for_dkim(mail, mail.conversion()).await?;
        let signer = signer.ok_or_else(|| Problem::failed("it cannot be converted a second time"))?;
        Ok(keys.seal(signer.with_fields(signatures), self.node.clock.timestamp())?)
    }

    /// The keys for the ARC seal: those of the forwarding domain, or else those of the host name. Returns `None` if the message is
    /// not forwarded or no key can seal.
    async fn forwarder_keys(&self, mail: &DueMail) -> Result<Option<Arc<DomainKeys>>, Problem> {
        let Some((_, recipient)) = mail.recipients.first() else {
            return Ok(None);
        };
        if mail.forwarder.is_none() {
            return Ok(None);
        }

        // Mail forwarded by an alias, a redirect or a list has a return path in the forwarding domain, unless the return path is
        // empty.
        let forwarder = match &mail.return_path {
            ReversePath::Address(address) => address.clone(),
            ReversePath::Null => original_address(recipient),
        };
        if let Some(domain) = forwarder.domain().name()
            && let Some(keys) = self.directory.dkim_keys(&self.node, domain).await?
            && keys.can_seal()
        {
            return Ok(Some(keys));
        }

        // This lookup fails only if there are no DKIM keys for the host name, and then the message goes without an ARC seal.
        let host = find_signing_postmaster(&self.node, &self.directory, &self.config.server.hostname).await;
        Ok(host.ok().map(|(_, keys)| keys).filter(|keys| keys.can_seal()))
    }

    /// Feeds the message, exactly as it will be sent but without our signatures, into a DKIM signer. Returns `None` if the message
    /// cannot be converted.
    async fn hash_for_dkim(
        &self,
        mail: &DueMail,
        conversion: Option<ConversionTarget>,
    ) -> Result<Option<MessageSigner>, Problem> {
        let mut signer = MessageSigner::new();
        // The added header fields must be signed too, because List-Unsubscribe is among them.
        signer.feed(&mail.message.screening.fields);

        let beginning = mail.beginning.lock().clone();
        self.read_as_sent(mail, beginning, conversion, signer, MessageSigner::feed)
            .await
    }

    /// Feeds the stored text of a message to `reader` exactly as it will be sent: with any new header, converted, and with long
    /// lines broken. Returns `None` if the message cannot be converted.
    pub(super) async fn read_as_sent<R: Send + 'static>(
        &self,
        mail: &DueMail,
        beginning: Option<Arc<ReplacedFirstChunks>>,
        conversion: Option<ConversionTarget>,
        mut reader: R,
        feed: fn(&mut R, &[u8]),
    ) -> Result<Option<R>, Problem> {
        let tenant = self.tenant;
        let blob = mail.blob.clone();
        let read = move |store: &Store| {
            let text = store.blob_reader(tenant, &blob);
            let mut converter = conversion.map(EncodingConverter::new);
            let mut breaker = LineBreaker::default();
            let mut converted = Vec::new();
            let mut lines = Vec::new();
            for number in 0..blob.chunks {
                let whole = match beginning.as_ref().and_then(|new| new.chunk(number)) {
                    Some(replacement) => replacement,
                    None => text.chunk(number)?,
                };
                let mut chunk = &*whole;
                if let Some(converter) = &mut converter {
                    if let Err(error) = converter.feed(chunk, &mut converted) {
                        return Ok(Err(error));
                    }
                    chunk = &converted;
                }
                breaker.feed(chunk, &mut lines);
                feed(&mut reader, &lines);
                converted.clear();
                lines.clear();
            }

            let end = converter
                .map(|converter| converter.finish(&mut converted))
                .transpose();
            breaker.feed(&converted, &mut lines);
            breaker.finish(&mut lines);
            feed(&mut reader, &lines);
            Ok::<_, BlobError>(end.map(|_| reader))
        };

        let hashed = self.node.try_read(read).await?;
        if let Err(error) = &hashed {
            tracing::info!(target: "angarium::queue", message = %mail.id, why = %error, "cannot convert a message for the next server");
        }
        Ok(hashed.ok())
    }
}

fn interrupted_by_local_error(mail: &DueMail, error: impl Display) -> DeliveryFailure {
    tracing::error!(target: "angarium::queue", message = %mail.id, why = %error, "cannot convert and sign a message");
    DeliveryFailure::Interrupted
}
