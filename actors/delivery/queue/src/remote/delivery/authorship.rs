//! Decides whether forwarded mail is sent under the forwarding address, with its author in Reply-To. `new_author` writes that header.
//!
//! From is replaced if the next server would refuse the message for its author: because DMARC would fail there under a policy of
//! quarantine or reject, or because the route has `rewrite_from`. DMARC is evaluated on the text as it is about to be sent, so it
//! does not matter what has broken a signature: a script, a list, a milter or a conversion to 7 bit.
//!
//! The new message passes DMARC for our domain. So these keep their From, whatever the route demands:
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
    provenance::causing_arrival,
    remote::{message_text::NewBeginning, target::Target},
    text_resolver::TextResolver,
};

/// The time for all lookups of one message. The connection to the next server waits meanwhile.
const DNS_TIMEOUT: Duration = Duration::from_secs(10);

/// A message as it is sent under the forwarding address.
pub(super) struct NewAuthor {
    /// The domain in the new From, which signs.
    pub(super) domain: DomainName,
    pub(super) beginning: Arc<NewBeginning>,
}

/// What the checks have said about the author when the message came to this server.
#[derive(Clone, Copy, PartialEq, Eq)]
enum AuthorProof {
    /// DMARC has passed, and no script has edited the message since.
    Proven,
    /// DMARC has passed before a script edited the message.
    Edited,
    /// DMARC has had no result. SPF or DKIM may still prove the author.
    Undecided,
    /// A user or a trusted client has sent the message, or the checks are turned off.
    Trusted,
    /// DMARC has failed, or the results are unknown.
    Doubtful,
}

/// The first chunks of a message, up to the one in which its header ends.
struct StoredBeginning {
    text: Vec<u8>,
    header_length: usize,
    chunks: u32,
}

impl StoredBeginning {
    fn header(&self) -> &[u8] {
        self.text.get(..self.header_length).unwrap_or(&self.text)
    }

    fn with_header(&self, mut header: Vec<u8>) -> NewBeginning {
        header.extend_from_slice(self.text.get(self.header_length..).unwrap_or_default());
        NewBeginning {
            text: header.into(),
            replaced_chunks: self.chunks,
        }
    }
}

impl Delivery {
    /// `None` if the message keeps its From.
    pub(super) async fn new_author(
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

        let stored = self.read_beginning(mail).await?;
        let header = stored.header();
        let is_author_ours = PostHeader(header).author().is_some_and(|author| {
            author
                .domain()
                .name()
                .is_some_and(|name| directory.sends_for(name))
        });
        let may_vouch = match origin {
            AuthorProof::Proven | AuthorProof::Trusted => true,
            AuthorProof::Edited => !is_author_ours,
            AuthorProof::Undecided => !is_author_ours && is_proven_without_dmarc(mail, header),
            AuthorProof::Doubtful => false,
        };
        if !may_vouch {
            return Ok(None);
        }

        // Amazon SES takes our own authors, unless a list adds its signature to theirs.
        let is_demanded =
            target.rewrites_from && (!is_author_ours || PostHeader(header).has("dkim-signature", ""));
        if !is_demanded && !self.would_fail_dmarc(mail, header, &directory).await? {
            return Ok(None);
        }

        // Somebody else may have the address of a deleted account or alias now.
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

        // The next server may lack SMTPUTF8, and the rest of the header may do without it.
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

    /// Redirects and the copies of lists do not keep all results, so the history of the first message is asked.
    async fn read_author_proof(&self, mail: &DueMail) -> Result<AuthorProof, Problem> {
        let screening = &mail.message.screening;
        if screening.is_author_proven {
            return Ok(AuthorProof::Proven);
        }

        let tenant = self.tenant;
        let id = mail.id;
        let read = move |store: &Store| causing_arrival(&store.snapshot(), tenant, id);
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

    async fn read_beginning(&self, mail: &DueMail) -> Result<StoredBeginning, Problem> {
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
            Ok::<_, BlobError>(StoredBeginning {
                header_length: header_length.unwrap_or(text.len()),
                text,
                chunks,
            })
        };
        self.node.try_read(read).await
    }

    /// Whether the author's policy would tell the next server to refuse the message, or to take it for junk.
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
            // The mail does not wait for the author's DNS: under the new From it arrives whatever the policy is.
            _ => {
                tracing::warn!(target: "angarium::queue", message = %mail.id, "cannot look up the DMARC policy or the key of an author; taking the policy to be strict");
                Ok(mail.rewritten().is_some() || !was_signed_by_author(mail, header))
            }
        }
    }
}

/// SPF passes at the next server only for a return path in one of our domains.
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

/// Fields whose first Authentication-Results is ours, for a message that was checked. In a redirect and in the copy of a list it
/// is part of the header. An edited message has none at all.
fn fields_with_results(mail: &DueMail, header: &[u8]) -> Vec<u8> {
    [&*mail.message.screening.fields, header].concat()
}

fn is_proven_without_dmarc(mail: &DueMail, header: &[u8]) -> bool {
    let screening = Screening {
        fields: fields_with_results(mail, header).into(),
        is_checked: true,
        ..mail.message.screening.clone()
    };
    !has_unproven_author(&screening, &mail.message.reverse_path, header)
}

/// Whether a signature of the author's organization was valid when the message came.
fn was_signed_by_author(mail: &DueMail, header: &[u8]) -> bool {
    let fields = fields_with_results(mail, header);
    let domains_of = |wanted: &'static str| {
        recorded_results(&fields).filter_map(move |(result, domain)| domain.filter(|_| result == wanted))
    };
    domains_of("dmarc=pass")
        .any(|author| domains_of("dkim=pass").any(|signer| spam_signals::is_same_site(signer, author)))
}
