//! Distributes a mailing list post in steps. Each step is one atomic command: it queues copies for a batch of members, queues a new
//! message for the remaining members, and marks the step's own message as delivered. So each member gets exactly one copy, even if
//! the server is killed.
//!
//! All these messages share the stored text of the post. Each copy has its own return path, List-Unsubscribe field and DKIM
//! signatures.
//!
//! A list is not expanded at RCPT like an alias, because all its copies would not fit into one command.

use std::sync::Arc;

use directory::{
    DirectorySnapshot, Resolution, dkim_keys::DomainKeys, lists::KnownList, suppressions::suppression,
};
use dkim::MessageSigner;
use groupware::outgoing::route;
use message::{
    EmailAddress, ReversePath,
    dsn::EnhancedCode,
    list::{ListMailKind, TokenPurpose, member_number, unsubscribe_fields},
};
use operation_schema::Problem;
use store::{
    command::{Accept, Command, LIST_PROTOCOL, Spooled},
    read::tenant::day,
    record::{
        reason::ReasonKind,
        spool::{Priority, Route},
        tenant::Resource,
        trail::Headline,
    },
    store::Store,
};

use super::{AttemptResult, DeliveryAttempt, State, list::addressee};
use crate::attempt::Failure;

/// How many members get their copies of a post in one store command.
const MEMBERS_PER_STEP: usize = 100;

/// The temporary failure that makes a list post wait while its tenant is inactive or has reached a sending limit.
pub(super) fn sending_limit_failure(reason: impl ToString) -> Failure {
    Failure::internal(ReasonKind::RateLimit, EnhancedCode::new(4, 7, 1), reason)
}

impl State {
    /// Builds the command for one step of a post's distribution, for the members that follow the member number `after`.
    pub(super) async fn distribute_post_to_next_members(
        &self,
        attempt: &DeliveryAttempt,
        directory: &DirectorySnapshot,
        list: &KnownList,
        after: Option<u64>,
    ) -> AttemptResult {
        let node = &self.args.node;
        let tenant = self.args.tenant;
        let known = list.clone();
        let read = move |store: &Store| {
            known
                .members(&store.snapshot(), after)
                .take(MEMBERS_PER_STEP + 1)
                .collect()
        };
        let members: Vec<_> = node.try_read(read).await?;
        let mut room = self.remaining_sends_today(directory).await?;

        let mut copies = Vec::new();
        let mut taken = 0;
        let mut last = after;
        for member in members.iter().take(MEMBERS_PER_STEP) {
            // Skip members who are suppressed after a complaint or by an administrator. Suppression after a refusal is ignored
            // here, because the list counts bounces itself.
            let suppressed = suppression(node, tenant, &member.address).await;
            if member.suspended.is_none() && suppressed.is_none_or(|it| it.why.kind == ReasonKind::Refused) {
                let (route, leaving) = self.member_route(directory, &member.address);
                let mut copy = self.build_member_copy(attempt, directory, list, &member.address, route)?;
                if leaving > 0 {
                    if room == 0 || self.args.limits.sent_by_list(tenant, leaving).is_err() {
                        break;
                    }
                    room -= 1;
                    LIST_PROTOCOL.clone_into(&mut copy.arrival.protocol);
                }
                copies.push(copy);
            }
            (taken, last) = (taken + 1, Some(member_number(&member.address)));
        }

        if taken == 0 && !members.is_empty() {
            return Err(sending_limit_failure(
                "the tenant has sent what its tier or limits.sent_per_tenant allows in a day",
            )
            .into());
        }

        let mut reply = format!("copied to {} members", copies.len());
        let keys = match list.address.domain().name() {
            Some(domain) => self.args.directory.dkim_keys(node, domain).await?,
            None => None,
        };
        let (headline, mut accepted) = self.sign_member_copies(attempt, keys, copies).await?;

        if taken < members.len() {
            let rest = self.build_post_for_members(attempt, node.ids.id(), list, last);
            reply += &format!("; message {} is for the others", rest.message);
            accepted.push(rest);
        }
        let accept = |spooled| Command::Accept(Accept::sharing(spooled, headline.clone(), &self.path));
        Ok(self.build_delivered_batch(attempt, reply, accepted.into_iter().map(accept).collect()))
    }

    /// How many more messages the tenant's service plan (tier) allows today. The store enforces the limit; this number only decides
    /// how many list members get their copies in the next batch.
    pub(super) async fn remaining_sends_today(&self, directory: &DirectorySnapshot) -> AttemptResult<u64> {
        let node = &self.args.node;
        let tenant = self.args.tenant;
        let now = self.args.node.clock.timestamp();
        if let Some(plan) = directory.plan(tenant) {
            plan.check_active().map_err(sending_limit_failure)?;
        }
        let Some(limit) = directory.limit(tenant, Resource::Sent) else {
            return Ok(u64::MAX);
        };
        let today = node
            .try_read(move |store| day(&store.snapshot(), tenant, now))
            .await?;
        Ok(limit.saturating_sub(today.unwrap_or_default().all_sent()))
    }

    /// Returns the route of a member's copy, and the number of recipients on other servers that the route causes.
    fn member_route(&self, directory: &DirectorySnapshot, member: &EmailAddress) -> (Route, u32) {
        if let Resolution::Local(tenant, routes) = directory.resolve(member)
            && let [(_, own @ Route::Local(_))] = routes.as_slice()
            && tenant == self.args.tenant
        {
            return (own.clone(), 0);
        }
        // An address that receives no mail is routed to the tenant anyway, whose delivery then bounces the copy.
        route(&self.args.directory, member).unwrap_or((Route::Tenant(self.args.tenant), 0))
    }

    fn build_member_copy(
        &self,
        attempt: &DeliveryAttempt,
        directory: &DirectorySnapshot,
        list: &KnownList,
        member: &EmailAddress,
        route: Route,
    ) -> Result<Spooled, Problem> {
        let signer = directory.list_signer(list)?;
        let number = member_number(member);
        let bounce = signer.token(
            TokenPurpose::Bounce,
            number,
            attempt.spool.blob.id.id().tail() as u16,
        );
        let leave = signer.token(TokenPurpose::Unsubscribe, number, 0);
        let link = list.link(&attempt.config, &leave.to_string());

        let mut copy = self.new_envelope_sharing_text(attempt, self.args.node.ids.id());
        let return_path = ListMailKind::Bounce(bounce).address(&list.address);
        copy.reverse_path = ReversePath::Address(EmailAddress::parse_utf8(&return_path)?);
        // Copies have low priority, so that ordinary mail does not wait behind a large list.
        copy.priority = Priority::Low;
        copy.options.utf8 |= member.needs_utf8();
        copy.screening.fields = unsubscribe_fields(&list.address, leave, link.as_deref()).into();
        copy.screening.is_author_proven = attempt.spool.message.screening.is_author_proven;
        // Mark the return path as verified, so that a refusal in the SMTP session is bounced to the list, just like an asynchronous
        // bounce.
        copy.screening.is_sender_proven = true;
        // A copy for another server gets an ARC seal for the sender checks that the post passed.
        copy.screening.is_checked =
            attempt.spool.message.screening.is_checked && matches!(route, Route::Remote(_));
        copy.recipients = vec![addressee(member.clone(), route)];
        Ok(copy)
    }

    /// Adds DKIM signatures to the copies that can leave this server. The body is hashed once for all copies.
    async fn sign_member_copies(
        &self,
        attempt: &DeliveryAttempt,
        keys: Option<Arc<DomainKeys>>,
        mut copies: Vec<Spooled>,
    ) -> Result<(Headline, Vec<Spooled>), Problem> {
        let node = &self.args.node;
        let blob = &attempt.spool.blob;
        let reader = node.store.blob_reader(self.args.tenant, blob);
        let at = node.clock.timestamp();
        let may_leave = |copy: &Spooled| {
            copy.recipients
                .iter()
                .any(|to| !matches!(to.route, Route::Local(_)))
        };

        node.try_read(move |_| {
            if let Some(keys) = keys.filter(|_| copies.iter().any(may_leave)) {
                let mut post = MessageSigner::new();
                for number in 0..reader.blob().chunks {
                    post.feed(&reader.chunk(number)?);
                }
                for copy in copies.iter_mut().filter(|copy| may_leave(copy)) {
                    copy.signatures = keys.sign(post.with_fields(&copy.screening.fields), at)?.into();
                }
            }
            Ok::<_, Problem>((Headline::of(&reader.chunk(0)?), copies))
        })
        .await
    }
}
