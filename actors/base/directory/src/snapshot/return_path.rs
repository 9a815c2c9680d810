//! Rewrites the return paths of forwarded messages (Sender Rewriting Scheme, SRS). With the original return path, SPF would fail at
//! the next server. So the return path is replaced by one in the domain of the alias, from which bounces are passed back to the
//! original sender.

use message::{
    address::{Domain, DomainName, EmailAddress, LocalPart, ReversePath},
    id::{MessageId, TenantId},
    srs::{self, RewriteError, SenderRewriter},
    time::Timestamp,
};
use operation_schema::Problem;
use runtime::node::Node;
use store::{
    read::trail,
    record::{spool::Route, trail::TrailEvent},
    store::Store,
};

use super::DirectorySnapshot;

/// If a return path is too long to be rewritten, the address `MESSAGE_ID@message.invalid` is rewritten instead. Nobody can own that
/// domain (RFC 2606 §2). The message's delivery log (trail) keeps the original return path for `store.trail_retention`.
const MESSAGE_ID_DOMAIN: &str = "message.invalid";

impl DirectorySnapshot {
    /// The rewriter of return paths (SRS). Its MAC uses the same secret key as the fake SCRAM verifiers of unknown accounts, which
    /// is safe because the two kinds of signed text begin differently.
    fn srs_rewriter(&self) -> Option<SenderRewriter> {
        self.decoy_key.as_ref().map(|key| SenderRewriter::new(&key.key))
    }

    /// The route for forwarding a message that came from outside. A route to another server gets a rewritten return path in
    /// `domain`. Any other route is returned unchanged.
    pub fn forward(
        &self,
        route: Route,
        sender: &ReversePath,
        domain: &Domain,
        message: MessageId,
        at: Timestamp,
    ) -> Route {
        let (Route::Remote(to), ReversePath::Address(sender), Some(domain), Some(rewriter)) =
            (&route, sender, domain.name(), self.srs_rewriter())
        else {
            return route;
        };

        let rewritten = rewriter.rewrite(sender, domain, at).or_else(|_| {
            let by_message = EmailAddress::parse_utf8(&format!("{message}@{MESSAGE_ID_DOMAIN}"))?;
            rewriter.rewrite(&by_message, domain, at)
        });
        match rewritten {
            Ok(return_path) => Route::Forward {
                domain: to.clone(),
                return_path,
            },
            // The domain name is so long that even the shortest rewritten return path, which holds only the message id, would exceed
            // the length limit. Keep the original return path.
            Err(_) => route,
        }
    }

    /// Whether an address has the form of a return path that [`Self::forward`] makes. Neither its MAC nor its age is checked.
    pub fn is_forwarding_path(&self, address: &EmailAddress) -> bool {
        self.srs_rewriter().is_some_and(|rewriter| {
            let restored = rewriter.restore(address.local(), Timestamp::EPOCH);
            !matches!(restored, Err(RewriteError::Ordinary))
        })
    }

    /// Decodes a rewritten return path. Returns the tenant that forwarded the message, and the original sender, to whom a bounce
    /// goes.
    pub async fn forwarded_sender(
        &self,
        node: &Node,
        return_path: &EmailAddress,
    ) -> Result<(TenantId, EmailAddress), RewriteError> {
        let found = self.try_forwarded_sender(node, return_path).await;
        found.unwrap_or(Err(RewriteError::Expired))
    }

    /// Like [`Self::forwarded_sender`], but distinguishes a failure to read the store (the outer error) from an invalid return path
    /// (the inner error).
    ///
    /// # Errors
    /// Fails if the trail of the message cannot be read.
    pub async fn try_forwarded_sender(
        &self,
        node: &Node,
        return_path: &EmailAddress,
    ) -> Result<Result<(TenantId, EmailAddress), RewriteError>, Problem> {
        // Every recipient passes here, and making the rewriter takes two rounds of SHA-256.
        if !srs::has_tag(return_path.local()) {
            return Ok(Err(RewriteError::Ordinary));
        }

        let domain = return_path
            .domain()
            .name()
            .and_then(|name| self.domains.get(name));
        let (Some(domain), Some(rewriter)) = (domain, self.srs_rewriter()) else {
            return Ok(Err(RewriteError::Ordinary));
        };
        let tenant = domain.tenant;

        // A rewritten return path (SRS) expires. Check its age against both the system clock and our `steady` clock, which ignores
        // sudden jumps. After a suspicious jump of the system clock, either may be right.
        let restored = rewriter.restore(return_path.local(), node.clock.steady());
        let restored = restored.or_else(|_| rewriter.restore(return_path.local(), node.clock.timestamp()));
        let sender = match restored {
            Ok(sender) if sender.domain().name().map(DomainName::as_str) == Some(MESSAGE_ID_DOMAIN) => sender,
            restored => return Ok(restored.map(|sender| (tenant, sender))),
        };

        // The original return path was too long, so `sender` holds a message id. Look the original up in that message's delivery
        // log (trail).
        let Some(message) = parse_message_id(sender.local()) else {
            return Ok(Err(RewriteError::Forged));
        };

        let accepted =
            node.try_read(move |store: &Store| trail::accepted(&store.snapshot(), tenant, message));
        Ok(match accepted.await?.map(|step| step.event) {
            Some(TrailEvent::Accepted {
                reverse_path: ReversePath::Address(sender),
                ..
            }) => Ok((tenant, sender)),
            Some(_) => Err(RewriteError::Forged),
            None => Err(RewriteError::Expired),
        })
    }
}

fn parse_message_id(local: &LocalPart) -> Option<MessageId> {
    local.as_str().to_ascii_lowercase().parse().ok()
}
