//! Decides whether forwarded mail is sent with the forwarding address in From, and its author in Reply-To. `new_author` writes that
//! header.
//!
//! From is replaced if the next server would refuse the message because of its author: either DMARC would fail there under a policy
//! of quarantine or reject, or the route has `rewrite_from`. DMARC is evaluated on the text as it is about to be sent, so it does
//! not matter what has broken a signature: a script, a list, a milter or a conversion to 7 bit.
//!
//! The rewritten message passes DMARC for our domain. So the following mail keeps its From, whatever the route demands:
//!
//! - mail that has failed DMARC here, or whose author nothing proves;
//! - junk;
//! - mail from one of our own domains that a script has edited;
//! - a bounce for an SRS address, because no address of ours forwards it.

use std::{sync::Arc, time::Duration};

use directory::{DirectorySnapshot, has_unproven_author};
use dkim::MessageVerifier;
use message::{
    Domain, DomainName, EmailAddress, LocalPart, ReversePath, author_proof::recorded_results,
    field::append_header, list::PostHeader,
};
use operation_schema::Problem;
use sender_auth::{AuthResult, Policy, Spf, check_dmarc};
use store::{
    blob::BlobError,
    record::{marks::DmarcMark, spool::Screening},
    store::Store,
};
use tokio::time::timeout;

use super::{Delivery, DueMail, new_author::with_new_author};
use crate::{
    forwarded::{Forwarder, ForwarderKind},
    provenance::arrival_of_causing_message,
    remote::{message_text::ReplacedFirstChunks, target::Target},
    text_resolver::TextResolver,
};

/// The timeout for all DMARC and DKIM lookups of one message. The connection to the next server is idle meanwhile.
const DNS_TIMEOUT: Duration = Duration::from_secs(10);

/// The rewritten header of a forwarded message whose From is replaced by the forwarding address.
pub(super) struct NewAuthor {
    /// The domain of the new From address, whose DKIM keys sign the message.
    pub(super) domain: DomainName,
    pub(super) beginning: Arc<ReplacedFirstChunks>,
}

/// How well the author of a message was verified when the message arrived at this server.
#[derive(Clone, Copy, PartialEq, Eq)]
enum AuthorProof {
    /// DMARC passed on arrival, and no script has edited the message since.
    Proven,
    /// DMARC passed on arrival, but a Sieve script has edited the message since.
    Edited,
    /// DMARC gave no result. SPF or DKIM may still verify the author.
    Undecided,
    /// A user or a trusted client has sent the message, or the checks are turned off.
    Trusted,
    /// DMARC has failed, or the results are unknown.
    Doubtful,
}

/// The first chunks of a stored message, up to and including the chunk in which the header ends.
struct StoredHeaderChunks {
    text: Vec<u8>,
    header_length: usize,
    chunks: u32,
}

impl StoredHeaderChunks {
    fn header(&self) -> &[u8] {
        self.text.get(..self.header_length).unwrap_or(&self.text)
    }

    fn with_header(&self, mut header: Vec<u8>) -> ReplacedFirstChunks {
        header.extend_from_slice(self.text.get(self.header_length..).unwrap_or_default());
        ReplacedFirstChunks {
            text: header.into(),
            replaced_chunks: self.chunks,
        }
    }
}

impl Delivery {
    /// Decides whether to replace the From field of a forwarded message, and builds the new header. Returns `None` if the message
    /// keeps its From.
    pub(super) async fn rewrite_from_if_needed(
        &self,
        mail: &DueMail,
        forwarder: &Forwarder,
        target: &Target,
    ) -> Result<Option<NewAuthor>, Problem> {
        let directory = self.directory.snapshot();
        let Some(domain) = forwarder.address.domain().name() else {
            return Ok(None);
        };
        let junk =
            directory.junk_at_arrival(self.tenant, &mail.message.reverse_path, &mail.message.screening);
        if forwarder.kind == ForwarderKind::ReturnedBounce
            || junk.is_some()
            || directory.tenant_of_domain(domain) != Some(self.tenant)
        {
            return Ok(None);
        }

        let origin = self.read_author_proof(mail).await?;
        if !target.rewrites_from && !matches!(origin, AuthorProof::Proven | AuthorProof::Edited) {
            return Ok(None);
        }

        let stored = self.read_header_chunks(mail).await?;
        let header = stored.header();
        let is_author_ours = PostHeader(header).author().is_some_and(|author| {
            author
                .domain()
                .name()
                .is_some_and(|name| directory.sends_for(name))
        });
        // The new From gets our DKIM signature, so replace From only where this server can vouch for the author.
        let may_vouch = match origin {
            AuthorProof::Proven | AuthorProof::Trusted => true,
            AuthorProof::Edited => !is_author_ours,
            AuthorProof::Undecided => !is_author_ours && is_proven_without_dmarc(mail, header),
            AuthorProof::Doubtful => false,
        };
        if !may_vouch {
            return Ok(None);
        }

        // With `rewrite_from`, the smart host (such as Amazon SES) demands a new From for a foreign author. An author in our own
        // domains needs a new From only if the stored header has a DKIM signature already, to which a mailing list would add a
        // second signature.
        let is_demanded =
            target.rewrites_from && (!is_author_ours || PostHeader(header).has("dkim-signature", ""));
        if !is_demanded && !self.would_fail_dmarc(mail, header, &directory).await? {
            return Ok(None);
        }

        // If the forwarding account or alias was deleted, its address may belong to somebody else now and must not appear in From.
        let is_deleted = match forwarder.kind {
            ForwarderKind::Account {
                account: Some(account),
                ..
            } => directory.address(account).is_none(),
            ForwarderKind::Alias => directory
                .local_user(&forwarder.address.base())
                .or_else(|| directory.local_user(&forwarder.address))
                .is_some(),
            _ => false,
        };

        // Use the postmaster for a non-ASCII address too: the next server may lack SMTPUTF8, and the rest of the header may not
        // need it.
        let mut address = forwarder.address.clone();
        if is_deleted || address.needs_utf8() {
            address = EmailAddress::new(LocalPart::postmaster(), Domain::Name(domain.clone()))?;
        }

        tracing::info!(target: "angarium::queue", message = %mail.id, is_demanded, "replacing From of forwarded mail");
        Ok(Some(NewAuthor {
            domain: domain.clone(),
            beginning: Arc::new(stored.with_header(with_new_author(header, &address))),
        }))
    }

    /// Finds out how well the message's author was verified. Redirects and list copies do not keep all check results, so this reads
    /// the trail (delivery history) of the message that first arrived.
    async fn read_author_proof(&self, mail: &DueMail) -> Result<AuthorProof, Problem> {
        let screening = &mail.message.screening;
        if screening.is_author_proven {
            return Ok(AuthorProof::Proven);
        }

        let tenant = self.tenant;
        let id = mail.id;
        let read = move |store: &Store| arrival_of_causing_message(&store.snapshot(), tenant, id);
        let Some(arrival) = self.node.try_read(read).await? else {
            return Ok(AuthorProof::Doubtful);
        };
        Ok(match arrival.dmarc() {
            Some(DmarcMark::Passed) => AuthorProof::Edited,
            Some(DmarcMark::Undecided) => AuthorProof::Undecided,
            None if !screening.is_checked && arrival.fetched_from().is_none() => AuthorProof::Trusted,
            _ => AuthorProof::Doubtful,
        })
    }

    async fn read_header_chunks(&self, mail: &DueMail) -> Result<StoredHeaderChunks, Problem> {
        let tenant = self.tenant;
        let blob = mail.blob.clone();
        let read = move |store: &Store| {
            let reader = store.blob_reader(tenant, &blob);
            let mut text = Vec::new();
            let mut header_length = None;
            let mut chunks = 0;
            while header_length.is_none() && chunks < blob.chunks {
                header_length = append_header(&mut text, &reader.chunk(chunks)?);
                chunks += 1;
            }
            Ok::<_, BlobError>(StoredHeaderChunks {
                header_length: header_length.unwrap_or(text.len()),
                text,
                chunks,
            })
        };
        self.node.try_read(read).await
    }

    /// Whether the author's DMARC policy would tell the next server to reject or quarantine the message.
    async fn would_fail_dmarc(
        &self,
        mail: &DueMail,
        header: &[u8],
        directory: &DirectorySnapshot,
    ) -> Result<bool, Problem> {
        let mut verifier = MessageVerifier::new();
        verifier.feed(&mail.message.screening.fields);
        verifier.feed(mail.signatures());
        let verifier = self
            .read_as_sent(mail, None, mail.conversion(), verifier, MessageVerifier::feed)
            .await?;
        let verifier = verifier.ok_or_else(|| Problem::failed("it cannot be converted a second time"))?;

        let spf = expected_spf(&mail.return_path, directory);
        let connector = self.pool.connector(&self.config)?;
        let dns = TextResolver(&connector.private_dns);
        let checked = check_dmarc(&dns, &spf, verifier, self.node.clock.timestamp());
        match timeout(DNS_TIMEOUT, checked).await {
            Ok(dmarc) if dmarc.outcome != AuthResult::TempError => {
                Ok(dmarc.outcome == AuthResult::Fail && dmarc.policy != Policy::None)
            }
            // DNS has failed, so assume a strict policy instead of deferring the mail. With a new From the mail arrives whatever
            // the policy is.
            _ => {
                tracing::warn!(target: "angarium::queue", message = %mail.id, "cannot look up the DMARC policy or the key of an author; taking the policy to be strict");
                Ok(mail.signed_conversion().is_some() || !was_signed_by_author(mail, header))
            }
        }
    }
}

/// Predicts the SPF result at the next server: SPF passes only for a return path in one of our domains.
fn expected_spf(return_path: &ReversePath, directory: &DirectorySnapshot) -> Spf {
    if let ReversePath::Address(address) = return_path
        && let Some(domain) = address.domain().name()
        && directory.sends_for(domain)
    {
        return Spf {
            outcome: AuthResult::Pass,
            domain: domain.to_string(),
            ..Spf::default()
        };
    }
    Spf::default()
}

/// Joins the fields that the sender checks have added with the stored header, so that our Authentication-Results field comes first.
/// In a redirect and in a list's copy, that field is already part of the stored header. A message that a script has edited has no
/// such field.
fn header_with_authentication_results(mail: &DueMail, header: &[u8]) -> Vec<u8> {
    [&*mail.message.screening.fields, header].concat()
}

fn is_proven_without_dmarc(mail: &DueMail, header: &[u8]) -> bool {
    let screening = Screening {
        fields: header_with_authentication_results(mail, header).into(),
        is_checked: true,
        ..mail.message.screening.clone()
    };
    !has_unproven_author(&screening, &mail.message.reverse_path, header)
}

/// Whether the message had a valid DKIM signature of the author's organisation when it arrived.
fn was_signed_by_author(mail: &DueMail, header: &[u8]) -> bool {
    let fields = header_with_authentication_results(mail, header);
    let domains_of = |wanted: &'static str| {
        recorded_results(&fields).filter_map(move |(result, domain)| domain.filter(|_| result == wanted))
    };
    domains_of("dmarc=pass")
        .any(|author| domains_of("dkim=pass").any(|signer| spam_signals::is_same_site(signer, author)))
}
