//! Decides whether mail that was scheduled for later may still be sent. The credential that submitted it must still be valid, and
//! its sender must still be allowed to use its From address.
//!
//! Each delivery attempt runs this check, so no way of scheduling bypasses it. JMAP's timer checks earlier, because it can still
//! return the mail to Drafts. Stopped mail is never destroyed: the queue holds it and notifies its sender.

use std::{fmt, time::Duration};

use directory::{
    Directory, DirectorySnapshot,
    credentials::{CredentialSource, Ended, Purpose, made},
    masks,
    provider_senders::SENDING_TURNED_OFF,
};
use message::{
    AccountId, EmailAddress, MessageId, ReversePath, Structure, TenantId,
    structure::{ImapAddress, MAX_HEADER},
};
use operation_schema::Problem;
use runtime::node::Node;
use store::{
    apply::Rejected,
    command::{Accept, Batch, Command, Save},
    key::{
        credential::PROVENANCES,
        meetings::{FORMER_ADDRESSES, former_address_prefix},
        trail::TRACKED,
    },
    propose::ProposeError,
    read::{directory::account as read_account, outbound::saved, spool, tenant::plan as read_plan, trail},
    record::{
        organisation::SelfService,
        reason::{Reason, ReasonKind},
        spool::{RecipientNumber, Route, SpoolMessage},
        trail::{Headline, Settlement, Tracked, TrailEvent},
    },
    store::Store,
    view::View,
};
use tokio::time::sleep;

use crate::{
    attempt::{Failure, truncate_for_record},
    generated::write_signed_message,
};

/// The category of the hold reason for scheduled mail that may no longer be sent (see [`Obstacle`]). No other hold of submitted
/// mail has this category, so the category identifies such holds.
const STOPPED_MAIL_REASON_KIND: ReasonKind = ReasonKind::Refused;

/// How long the store remembers that a sender was notified of held mail. The other recipients of the message become due long before
/// that.
const NOTICE_RECORD_LIFETIME: Duration = Duration::from_hours(30 * 24);

/// The check whether scheduled mail may still be sent is repeated up to `MAX_DIRECTORY_LAG_CHECKS` times, `DIRECTORY_LAG_PAUSE`
/// apart, while the in-memory directory has not yet seen that the sender's account was resumed.
const MAX_DIRECTORY_LAG_CHECKS: u32 = 20;
const DIRECTORY_LAG_PAUSE: Duration = Duration::from_millis(100);

/// The reason why scheduled mail must not be sent any more.
#[derive(Debug)]
enum Obstacle {
    Credential(Ended),
    /// The sender may no longer send from this address.
    Author(EmailAddress),
    /// The mail is from the address of a connected (external) account, and the organisation has turned off sending through
    /// providers.
    ProviderTurnedOff,
    /// The mail is from a masked address (a private alias), and the organisation has turned off masked addresses.
    MasksTurnedOff,
    /// The sender was banned from sending after the mail was scheduled.
    SendingBanned,
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Credential(ended) => ended.fmt(f),
            Self::Author(address) => write!(f, "the account may no longer send as {address}"),
            Self::SendingBanned => f.write_str(directory::restrictions::SENDING_BANNED),
            Self::ProviderTurnedOff => f.write_str(SENDING_TURNED_OFF),
            Self::MasksTurnedOff => f.write_str("the organisation has turned off masked addresses"),
        }
    }
}

/// A scheduled message that must not be sent any more, with the reason.
#[derive(Debug)]
pub struct StoppedMail {
    tenant: TenantId,
    sender: AccountId,
    message: MessageId,
    /// The Subject header of the scheduled message, not decoded.
    subject: String,
    obstacle: Obstacle,
}

impl StoppedMail {
    /// Checks a scheduled message whose send time has come. Returns `None` if the message may be sent. Also returns `None` if its
    /// sender is suspended or deleted, because the delivery handles those cases separately.
    ///
    /// # Errors
    /// Fails if the store cannot be read, or the directory has not caught up with the store. The caller should retry later.
    pub async fn find(
        node: &Node,
        directory: &Directory,
        tenant: TenantId,
        message: MessageId,
    ) -> Result<Option<Self>, Problem> {
        let check = || {
            let snapshot = directory.snapshot();
            let own = node.clone();
            node.try_read(move |store| Self::check_sender_rights(&own, store, &snapshot, tenant, message))
        };
        if check().await?.is_none() {
            return Ok(None);
        }

        // The in-memory directory lags behind the store, and may not yet know a new token or that the sender was resumed. Check
        // again before stopping the mail.
        directory.catch_up().await?;
        for _ in 0..MAX_DIRECTORY_LAG_CHECKS {
            let stopped = check().await?;
            match stopped.as_ref().map(|stopped| &stopped.obstacle) {
                Some(Obstacle::Credential(Ended::NotLoaded)) => break,
                Some(Obstacle::Credential(Ended::AccountSuspended | Ended::AccountDeleted)) => {
                    sleep(DIRECTORY_LAG_PAUSE).await;
                }
                _ => return Ok(stopped),
            }
        }
        Err(Problem::unavailable(Ended::NotLoaded.to_string()))
    }

    /// Builds the command that notifies the sender that the mail is back in Drafts. Commit the command together with the move to
    /// Drafts.
    ///
    /// # Errors
    /// Fails if the notice cannot be written.
    pub async fn notice_of_return(&self, node: &Node, directory: &Directory) -> Result<Command, Problem> {
        let advice = "It is in your Drafts. If it is yours, you can send it again from there.";
        self.build_notice_command(node, directory, advice).await
    }

    /// Checks the sender's credential and addresses once, against this snapshot of the directory. Does blocking reads of the store.
    fn check_sender_rights(
        node: &Node,
        store: &Store,
        directory: &DirectorySnapshot,
        tenant: TenantId,
        message: MessageId,
    ) -> Result<Option<Self>, Problem> {
        let view = &store.snapshot();
        let Some(spooled) = spool::message(view, tenant, message)? else {
            return Ok(None);
        };
        let Some(sender) = spooled.login else {
            return Ok(None);
        };
        if loss_of_access(view, tenant, sender)?.is_some() {
            return Ok(None);
        }

        let header = read_header(store, view, tenant, message, &spooled)?;
        let name = made::scheduled_mail(sender, message);
        let credential = saved(view, &PROVENANCES, tenant, &name)?.map(|record| record.credential);
        // Use the earlier of the system time and the steady time (which ignores clock jumps). Mail that fails this check is not
        // retried, so a clock that is ahead must not make its credential seem expired.
        let checked = credential.as_ref().map_or(Ok(()), |credential| {
            directory.check_credential(credential, Purpose::Deferred, node.clock.earliest())
        });

        let is_local_user = credential.is_some_and(|it| it.source == CredentialSource::Local);
        let mut obstacle = checked.err().map(Obstacle::Credential);
        if obstacle.is_none() && directory.is_sending_banned(sender) {
            obstacle = Some(Obstacle::SendingBanned);
        }

        let authors = addresses_to_check(
            view,
            directory,
            (tenant, sender),
            &spooled,
            &header,
            is_local_user,
        )?;
        for author in authors {
            if obstacle.is_none() {
                obstacle = turned_off_feature(view, directory, sender, &author)?;
            }
            if obstacle.is_none() && !may_send_as(view, directory, sender, &author)? {
                // While the directory is still loading, the group membership or identity that allows this address may just be
                // missing. Fail temporarily in that case.
                directory.require_loaded(tenant)?;
                obstacle = Some(Obstacle::Author(author));
            }
        }

        Ok(obstacle.map(|obstacle| Self {
            tenant,
            sender,
            message,
            subject: String::from_utf8_lossy(&Headline::of(&header).subject).replace(char::is_control, ""),
            obstacle,
        }))
    }

    /// Notifies the sender that the scheduled mail is held. One notice covers all recipients of the message.
    async fn notify_sender_of_hold(&self, node: &Node, directory: &Directory) -> Result<(), Problem> {
        let name = format!("{}/held/{}", self.sender, self.message);
        if node.read_saved(TRACKED, self.tenant, &name).await?.is_some() {
            return Ok(());
        }

        let expires = node.clock.latest() + NOTICE_RECORD_LIFETIME;
        let mark =
            Save::new(&TRACKED, self.tenant, &name, &Tracked { expires })?.replacing::<Tracked>(None)?;
        let advice = format!(
            "It is held in the queue as {}.\r\nYour administrator can send or delete it.",
            self.message
        );
        let notice = self.build_notice_command(node, directory, &advice).await?;

        match node
            .propose(Command::Batch(Batch(vec![Command::Save(mark), notice])))
            .await
        {
            // `Stale` means that the attempt for another recipient has queued the notice first.
            Ok(_) | Err(ProposeError::Rejected(Rejected::Stale(_))) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    async fn build_notice_command(
        &self,
        node: &Node,
        directory: &Directory,
        advice: &str,
    ) -> Result<Command, Problem> {
        let to = directory.snapshot().address(self.sender).cloned();
        let to = to.ok_or_else(|| Problem::unavailable(Ended::NotLoaded.to_string()))?;
        let id: MessageId = node.ids.id();
        let text = format!(
            "From: <postmaster@{domain}>\r\nTo: <{to}>\r\nSubject: Not sent: {subject}\r\nDate: {date}\r\n\
             Message-ID: <{id}@{domain}>\r\nAuto-Submitted: auto-generated\r\nMIME-Version: 1.0\r\n\
             Content-Type: text/plain; charset=utf-8\r\nContent-Transfer-Encoding: 8bit\r\n\r\n\
             A message that was scheduled in your account was not sent,\r\nbecause {obstacle}.\r\n\r\n{advice}\r\n",
            domain = to.domain(),
            subject = self.subject,
            date = node.clock.timestamp().rfc5322(),
            obstacle = self.obstacle,
        );

        let routes = vec![(to.clone(), Route::Local(self.sender))];
        let (spooled, sealed) =
            write_signed_message(node, self.tenant, id, text.as_bytes(), None, &to, routes).await?;
        Ok(Command::Accept(Accept::generated(spooled, sealed, "/queue")))
    }
}

/// A message, with those of its recipients that one delivery attempt covers.
pub(crate) struct AttemptedMail<'a> {
    pub(crate) tenant: TenantId,
    pub(crate) id: MessageId,
    pub(crate) message: &'a SpoolMessage,
    pub(crate) recipients: Vec<RecipientNumber>,
}

/// Returns the result of a delivery attempt if the mail was scheduled and must not be sent any more: a hold, or a temporary failure
/// if the check itself fails. Returns `None` if the attempt may go on.
pub(crate) async fn hold_if_stopped(
    node: &Node,
    directory: &Directory,
    attempted: AttemptedMail<'_>,
) -> Option<Result<Settlement, Failure>> {
    let sender = attempted.message.login?;
    // Load the sender's account even for unscheduled mail: every attempt begins here, and its later steps need the sender in the
    // directory.
    if let Err(error) = directory.look_up_account(attempted.tenant, sender).await {
        return Some(Err(Failure::local_error(error)));
    }

    attempted.message.options.hold?;
    match Box::pin(reason_to_hold(node, directory, sender, attempted)).await {
        Ok(reason) => reason.map(|reason| Ok(Settlement::Held { why: reason })),
        Err(error) => Some(Err(Failure::local_error(error))),
    }
}

async fn reason_to_hold(
    node: &Node,
    directory: &Directory,
    sender: AccountId,
    attempted: AttemptedMail<'_>,
) -> Result<Option<Reason>, Problem> {
    let AttemptedMail {
        tenant,
        id,
        recipients,
        ..
    } = attempted;

    // Hold the mail of a suspended or deleted sender. An intruder may have scheduled it, so it must not leave automatically when
    // the account is resumed.
    let own_tenant = directory.snapshot().tenant(sender).unwrap_or(tenant);
    let loss = node.try_read(move |store| loss_of_access(&store.snapshot(), own_tenant, sender));
    if let Some(loss) = loss.await? {
        let text = format!("it was to be sent later, and its sender was {loss} meanwhile");
        return Ok(Some(Reason::new(ReasonKind::Operator, text)));
    }

    let Some(stopped) = StoppedMail::find(node, directory, tenant, id).await? else {
        return Ok(None);
    };
    let released = node
        .try_read(move |store| were_released_by_administrator(&store.snapshot(), tenant, id, &recipients));
    if released.await? {
        return Ok(None);
    }

    // Notify the sender before the hold is recorded, so that a crash between the two steps cannot lose the notice.
    stopped.notify_sender_of_hold(node, directory).await?;
    let reason = format!("it was to be sent later, but {}", stopped.obstacle);
    Ok(Some(Reason::new(
        STOPPED_MAIL_REASON_KIND,
        truncate_for_record(reason),
    )))
}

/// Whether all these due recipients were held for an [`Obstacle`] before, which means that an administrator has released the mail.
/// Does blocking reads of the store.
fn were_released_by_administrator(
    view: &View,
    tenant: TenantId,
    message: MessageId,
    recipients: &[RecipientNumber],
) -> Result<bool, Problem> {
    let mut holds = trail::of_message(view, tenant, message)?;
    holds.retain(
        |(_, step)| matches!(&step.event, TrailEvent::Settled(Settlement::Held { why }) if why.kind == STOPPED_MAIL_REASON_KIND),
    );

    let was_held = |number: &RecipientNumber| holds.iter().any(|(key, _)| key.recipient == Some(*number));
    Ok(recipients.iter().all(was_held))
}

/// Returns "suspended" or "deleted" if the account has lost its access, and otherwise `None`. Does blocking reads of the store.
fn loss_of_access(view: &View, tenant: TenantId, id: AccountId) -> Result<Option<&'static str>, Problem> {
    let Some(account) = read_account(view, tenant, id)? else {
        return Ok(Some("deleted"));
    };

    let is_suspended = account.suspended.is_some() || !read_plan(view, tenant)?.status().allows_login();
    if is_suspended {
        Ok(Some("suspended"))
    } else {
        Ok(None)
    }
}

/// Reads the header section of a queued message. Does blocking reads of the store.
fn read_header(
    store: &Store,
    view: &View,
    tenant: TenantId,
    id: MessageId,
    message: &SpoolMessage,
) -> Result<Vec<u8>, Problem> {
    let blob = store::read::blob(view, tenant, message.blob(id))?;
    let reader = store.blob_reader(tenant, &blob);

    let mut header = Vec::new();
    for number in 0..blob.chunks {
        header.extend_from_slice(&reader.chunk(number)?);
        if let Some(end) = memchr::memmem::find(&header, b"\r\n\r\n") {
            header.truncate(end + 2);
            break;
        }
        if header.len() > MAX_HEADER {
            break;
        }
    }
    Ok(header)
}

/// Whether `address` belonged to the account before the account was renamed. Does blocking reads of the store.
pub(crate) fn is_former_address(
    view: &View,
    tenant: TenantId,
    account: AccountId,
    address: &EmailAddress,
) -> Result<bool, Problem> {
    let name = format!("{}{account}", former_address_prefix(&address.base()));
    Ok(saved(view, &FORMER_ADDRESSES, tenant, &name)?.is_some())
}

/// Collects the addresses of a scheduled message that its sender must still be allowed to use. Does blocking reads of the store.
///
/// A milter may have rewritten From, and system users of this machine may use a return path that no account has. In those two
/// places only the address of a group is checked, which the sender can have used only as a member. In From, an address that the
/// sender had before a rename is checked too.
fn addresses_to_check(
    view: &View,
    directory: &DirectorySnapshot,
    (tenant, sender): (TenantId, AccountId),
    message: &SpoolMessage,
    header: &[u8],
    is_local_user: bool,
) -> Result<Vec<EmailAddress>, Problem> {
    let is_of_group = |address: &EmailAddress| {
        let account = directory.account(&address.base().lookup_key());
        account.is_some_and(|account| directory.group(account).is_some())
    };

    let fields = Structure::of(header).envelope;
    let named = fields
        .from
        .iter()
        .chain(&fields.sender)
        .filter_map(ImapAddress::text);
    let named = named.filter_map(|text| EmailAddress::parse_utf8(&text).ok());
    let mut authors = Vec::new();
    for address in named {
        if is_of_group(&address) || is_former_address(view, tenant, sender, &address)? {
            authors.push(address);
        }
    }

    if let ReversePath::Address(address) = &message.reverse_path
        && (!is_local_user || is_of_group(address))
    {
        authors.push(address.clone());
    }
    Ok(authors)
}

/// Returns the obstacle if sending from `address` needs a feature that the organisation has turned off. Does blocking reads of the
/// store.
fn turned_off_feature(
    view: &View,
    directory: &DirectorySnapshot,
    sender: AccountId,
    address: &EmailAddress,
) -> Result<Option<Obstacle>, Problem> {
    let tenant_of_mask = directory.tenant_of_mask(address);
    if tenant_of_mask.is_some_and(|tenant| !directory.allows(tenant, SelfService::Masks)) {
        return Ok(Some(Obstacle::MasksTurnedOff));
    }
    if directory.is_provider_turned_off(view, sender, address)? {
        return Ok(Some(Obstacle::ProviderTurnedOff));
    }
    Ok(None)
}

/// Whether the account could submit new mail from this address now. Does blocking reads of the store.
fn may_send_as(
    view: &View,
    directory: &DirectorySnapshot,
    sender: AccountId,
    address: &EmailAddress,
) -> Result<bool, Problem> {
    let is_granted =
        |address| directory.may_send_as(sender, address) || directory.tolerates_sender(sender, address);

    // A delegate's reply is sent from a masked address of the account that the delegate acts for, so the right to send as that
    // account is enough.
    if let Some(tenant) = directory.tenant_of_mask(address) {
        let owner = masks::owner(view, tenant, address)?;
        let owner_address = owner.and_then(|owner| directory.address(owner));
        return Ok(owner == Some(sender) || owner_address.is_some_and(is_granted));
    }
    Ok(is_granted(address) || directory.provider_sender(view, sender, address)?.is_some())
}
