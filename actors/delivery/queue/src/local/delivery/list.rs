//! Handles mail to a mailing list: a bounce, an unsubscribe request, or a post. A post is rewritten with the list's header fields,
//! and queued as a new message with the route [`Route::Members`]. The module `members` then distributes that message. While a post
//! waits for a moderator, that new message is in quarantine.

use std::time::Duration;

use bytes::Bytes;
use directory::{
    DirectorySnapshot,
    lists::{KnownList, ListPost, PostVerdict},
};
use groupware::outgoing::{AuthorSigner, route};
use message::{
    EmailAddress, MessageId, RecipientOptions,
    field::append_header,
    list::{ListMailKind, PostHeader, TokenPurpose, permanent_failure},
};
use operation_schema::Problem;
use store::{
    command::{Accept, Addressee, Batch, Command, LIST_PROTOCOL, Save, Spooled},
    key::directory::HELD_POSTS,
    record::{
        list::{HeldPostMark, ListMember},
        marks::{HoldMark, Mark, Relation},
        reason::ReasonKind,
        spool::{Route, Screening},
        trail::Settlement,
    },
};

use super::{AttemptError, AttemptResult, DeliveryAttempt, State};
use crate::{
    attempt::{Failure, NO_SUCH_ADDRESS, truncate_for_record},
    moderation::compose_approval_request,
};

/// A list member is suspended when this many different posts have bounced within [`BOUNCE_COUNTING_PERIOD`].
const BOUNCES_BEFORE_SUSPENSION: usize = 3;
const BOUNCE_COUNTING_PERIOD: Duration = Duration::from_secs(30 * 24 * 60 * 60);

impl From<Problem> for AttemptError {
    fn from(problem: Problem) -> Self {
        Failure::local_error(problem).into()
    }
}

pub(super) fn addressee(address: EmailAddress, route: Route) -> Addressee {
    Addressee {
        original: address.to_string(),
        address,
        route,
        options: RecipientOptions::default(),
    }
}

impl State {
    /// Builds the command for a delivery attempt whose route is [`Route::List`] (mail to a list) or [`Route::Members`] (a post to
    /// distribute).
    pub(super) async fn deliver_to_list(&self, attempt: &DeliveryAttempt) -> AttemptResult {
        let recipient = &attempt.spool.recipient;
        let has_list = |it: &DirectorySnapshot| it.list(&recipient.address).is_some();
        let directory = self.args.directory.snapshot_with(has_list).await?;
        directory.require_loaded(self.args.tenant)?;
        let Some(list) = directory
            .list(&recipient.address)
            .filter(|it| it.tenant == self.args.tenant)
        else {
            if directory.unreadable() > 0 || !directory.is_current(self.args.tenant) {
                return Err(Failure::local_error("a part of the directory cannot be read").into());
            }
            return Err(Failure::internal(
                ReasonKind::NoSuchAddress,
                NO_SUCH_ADDRESS,
                "the list was deleted",
            )
            .into());
        };

        if let Route::Members { after } = recipient.route {
            return self
                .distribute_post_to_next_members(attempt, &directory, &list, after)
                .await;
        }

        // The addresses for bounces and for unsubscribing carry a signed token that names the member, and for a bounce also the
        // post.
        let signer = directory.list_signer(&list)?;
        let signed = match ListMailKind::of(&recipient.address) {
            ListMailKind::Post => return self.handle_post(attempt, &directory, &list).await,
            ListMailKind::Bounce(token) => signer
                .verify(TokenPurpose::Bounce, token)
                .map(|(member, post)| (member, Some(post))),
            ListMailKind::Unsubscribe(token) => signer
                .verify(TokenPurpose::Unsubscribe, token)
                .map(|(member, _)| (member, None)),
        };
        let Some((number, post)) = signed else {
            return Ok(self.ignore_list_mail(attempt, "the token in the address is forged"));
        };
        let Some(member) = list.member(&self.args.node, number).await? else {
            return Ok(self.ignore_list_mail(attempt, "the member has left the list"));
        };

        match post {
            Some(post) => self.count_member_bounce(attempt, &list, &member, post).await,
            None => {
                let reply = format!("{} has unsubscribed", member.address);
                Ok(self.build_delivered_batch(attempt, reply, vec![list.removal(number)]))
            }
        }
    }

    /// Builds the command that ends the attempt for a bounce or an unsubscribe request without acting on that mail.
    fn ignore_list_mail(&self, attempt: &DeliveryAttempt, reason: &str) -> Command {
        self.build_delivered_batch(attempt, format!("ignored: {reason}"), Vec::new())
    }

    /// Builds the command that counts a bounce of the post `post` against a member, if the bounce reports a permanent failure.
    async fn count_member_bounce(
        &self,
        attempt: &DeliveryAttempt,
        list: &KnownList,
        member: &ListMember,
        post: u16,
    ) -> AttemptResult {
        let Some((status, diagnosis)) = permanent_failure(&self.read_message_chunk(attempt, 0).await?) else {
            return Ok(self.ignore_list_mail(attempt, "it reports no permanent failure of the address"));
        };

        let updated = self.member_after_bounce(member, post, format!("{status} {diagnosis}"));
        let save = list
            .saving(&updated)
            .and_then(|save| save.replacing(Some(member)))
            .map_err(Failure::local_error)?;

        let effect = if updated.suspended.is_some() {
            ", who is suspended"
        } else {
            ""
        };
        let reply = format!(
            "bounce {} of {BOUNCES_BEFORE_SUSPENSION} for {}{effect}",
            updated.bounces.len(),
            member.address
        );
        Ok(self.build_delivered_batch(attempt, reply, vec![Command::Save(save)]))
    }

    /// Returns the member's record with one more bounce, suspended if the limit is reached. Each post counts only once, because
    /// anybody who has seen a return path can replay its bounce.
    fn member_after_bounce(&self, member: &ListMember, post: u16, reason: String) -> ListMember {
        let mut member = member.clone();
        let now = self.args.node.clock.steady();
        member
            .bounces
            .retain(|(other, at)| *other != post && now.since(*at) < BOUNCE_COUNTING_PERIOD);
        member.bounces.insert(0, (post, now));
        member.bounces.truncate(BOUNCES_BEFORE_SUSPENSION);
        member.last_bounce = Some(truncate_for_record(reason.replace(char::is_control, "?")));
        if member.bounces.len() == BOUNCES_BEFORE_SUSPENSION {
            member.suspended.get_or_insert(now);
        }
        member
    }

    /// Builds an atomic batch that applies `changes` and marks the recipient as delivered. The command that marks the recipient
    /// comes last, because it may free the stored text that the new messages in `changes` share.
    pub(super) fn build_delivered_batch(
        &self,
        attempt: &DeliveryAttempt,
        reply: String,
        mut changes: Vec<Command>,
    ) -> Command {
        changes.push(self.build_settle_command(attempt, Settlement::Delivered { reply }, None));
        Command::Batch(Batch(changes))
    }

    /// Builds the command for a new post: refuses the post, or queues a copy with the list's header fields for the members. A post
    /// that needs approval is quarantined, and the moderators are notified.
    async fn handle_post(
        &self,
        attempt: &DeliveryAttempt,
        directory: &DirectorySnapshot,
        list: &KnownList,
    ) -> AttemptResult {
        let original = &attempt.spool.message;
        let header = self.read_header(attempt).await?;
        let post = ListPost {
            header: PostHeader(&header),
            sender: &original.reverse_path,
            login: original.login,
            screening: &original.screening,
        };
        let hold = match list.judge(&self.args.node, directory, post).await? {
            PostVerdict::Distribute => None,
            PostVerdict::Hold(reason) => Some(reason),
            PostVerdict::Refuse(status, reason) => {
                let builder = self.result_builder(attempt);
                let failure = Failure::explained(ReasonKind::Refused, status, reason);
                return Ok(Command::Settle(
                    builder
                        .build_list_refusal_command(attempt.recipient, attempt.number, &failure)
                        .await,
                ));
            }
        };

        let id: MessageId = self.args.node.ids.id();
        let fields = [
            self.compose_received_field(attempt, id, &list.address).as_bytes(),
            &original.screening.fields,
            &original.signatures,
            &PostHeader(&header).for_list(&list.address, &list.settings.name),
        ]
        .concat();
        let writer = self
            .write_with_new_header(attempt, id.id().into(), &fields, header.len(), |_| {})
            .await?;

        let mut changes = Vec::new();
        let mut accepts = Vec::new();
        if let Some(reason) = hold {
            let mark = Save::new(&HELD_POSTS, list.tenant, &id.to_string(), &HeldPostMark);
            changes.push(Command::Save(mark.map_err(Failure::local_error)?));
            accepts.extend(
                self.write_moderator_notice(attempt, directory, list, id, reason)
                    .await?,
            );
        }

        let mut spooled = self.build_post_for_members(attempt, id, list, None);
        spooled.screening.quarantine =
            hold.map(|reason| format!("{} of {}: {reason}", HoldMark::AwaitsModerator, list.address));
        accepts.push(Accept::generated(spooled, writer.seal(), &self.path));
        accepts.extend(self.success_report(attempt).await);
        changes.extend(accepts.into_iter().map(Command::Accept));
        Ok(self.build_delivered_batch(attempt, format!("250 2.0.0 Ok, accepted as {id}"), changes))
    }

    /// Creates the envelope of a new message that shares the stored text of the attempt's message. The caller adds the recipients.
    pub(super) fn new_envelope_sharing_text(&self, attempt: &DeliveryAttempt, id: MessageId) -> Spooled {
        let original = &attempt.spool.message;
        let mut spooled = self
            .args
            .node
            .generated_message(self.args.tenant, id, &attempt.spool.blob);
        spooled.body = original.body;
        spooled.options.utf8 = original.options.utf8;
        spooled.options.require_tls = original.options.require_tls;
        spooled
            .arrival
            .add_mark(Mark::MadeFrom(Relation::Copy, attempt.recipient.message));
        spooled
    }

    /// Creates the envelope of a post for the list members whose number is greater than `after`, or for all members. The post keeps
    /// its sender, who gets a bounce if the post is rejected or expires.
    pub(super) fn build_post_for_members(
        &self,
        attempt: &DeliveryAttempt,
        id: MessageId,
        list: &KnownList,
        after: Option<u64>,
    ) -> Spooled {
        let original = &attempt.spool.message;
        let mut spooled = self.new_envelope_sharing_text(attempt, id);
        spooled.reverse_path = original.reverse_path.clone();
        spooled.arrival.login = original.login;
        spooled.screening = Screening {
            fields: Bytes::new(),
            junk: None,
            quarantine: None,
            ..original.screening.clone()
        };
        spooled.recipients = vec![addressee(list.address.clone(), Route::Members { after })];
        spooled
    }

    /// Writes the notice to the moderators, with the held post attached. Returns `None` if no moderator gets the notice.
    ///
    /// The notice counts as sent mail, because a list would otherwise bypass its tenant's sending limits. Once a limit is reached,
    /// moderators on other servers get no notice.
    async fn write_moderator_notice(
        &self,
        attempt: &DeliveryAttempt,
        directory: &DirectorySnapshot,
        list: &KnownList,
        held: MessageId,
        reason: &str,
    ) -> AttemptResult<Option<Accept>> {
        let node = &self.args.node;
        let id: MessageId = self.args.node.ids.id();
        let mut spooled = self.new_envelope_sharing_text(attempt, id);
        let at = node.clock.timestamp();

        let has_room = self
            .remaining_sends_today(directory)
            .await
            .is_ok_and(|room| room > 0);
        for to in &list.settings.moderators {
            // Skip a moderator address that is itself a mailing list, because that list would distribute the secret approval link.
            let Some((route, leaving)) =
                route(&self.args.directory, to).filter(|_| directory.list(to).is_none())
            else {
                continue;
            };
            if leaving > 0 {
                if !has_room || self.args.limits.sent_by_list(list.tenant, leaving).is_err() {
                    continue;
                }
                LIST_PROTOCOL.clone_into(&mut spooled.arrival.protocol);
            }
            spooled.recipients.push(addressee(to.clone(), route));
            spooled.options.utf8 |= to.needs_utf8();
        }
        if spooled.recipients.is_empty() {
            return Ok(None);
        }

        let token = directory
            .list_signer(list)?
            .token(TokenPurpose::Moderate(held.id()), 0, 0);
        let link = list.link(&attempt.config, &format!("{token}/{held}"));
        // `new_envelope_sharing_text` has recorded the notice as a copy of the incoming message. Record it as a report about the held post
        // instead.
        spooled.arrival.verdicts.clear();
        spooled.arrival.add_mark(Mark::MadeFrom(Relation::Report, held));
        if link.is_some() {
            spooled.arrival.add_mark(Mark::ModeratorLink);
        }

        let (before, after) = compose_approval_request(&attempt.config, list, (id, at), (held, reason), link);
        let mut signer = AuthorSigner::new(node, &self.args.directory, Some(&list.address)).await?;
        let written = self.write_with_new_header(attempt, id.id().into(), before.as_bytes(), 0, |it| {
            signer.feed(it)
        });
        let mut writer = written.await?;
        signer.feed(after.as_bytes());
        writer.push(after.as_bytes()).await?;
        spooled.signatures = signer.finish(at)?.unwrap_or_default();
        Ok(Some(Accept::generated(spooled, writer.seal(), &self.path)))
    }

    /// Reads the header section of the attempt's message. The header's size was limited when the message was accepted.
    pub(super) async fn read_header(&self, attempt: &DeliveryAttempt) -> AttemptResult<Vec<u8>> {
        let mut header = Vec::new();
        for number in 0..attempt.spool.blob.chunks {
            if let Some(end) = append_header(&mut header, &self.read_message_chunk(attempt, number).await?) {
                header.truncate(end);
                break;
            }
        }
        Ok(header)
    }
}
