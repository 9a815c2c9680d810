//! Decides whether mail that was to be sent later may still leave: its credential must hold, and its sender must still be allowed
//! to send as its author.
//!
//! Each delivery attempt asks here, so no way of scheduling passes unchecked. The timer of JMAP asks first, because it can still
//! return the mail to Drafts. Nothing is destroyed: the queue holds the mail, and tells its sender.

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

/// Marks the hold of mail that has an [`Obstacle`]. No other hold of submitted mail has this kind.
const HOLD_KIND: ReasonKind = ReasonKind::Refused;

/// How long it is remembered that a sender was told of a hold. The other recipients of the message are due long before.
const NOTICE_RECORD_LIFETIME: Duration = Duration::from_hours(30 * 24);

/// How often, and after what pause, a check is repeated while the directory has not yet seen the resumption of the sender.
const LAG_CHECKS: u32 = 20;
const LAG_PAUSE: Duration = Duration::from_millis(100);

/// Why scheduled mail must not leave.
#[derive(Debug)]
enum Obstacle {
    Credential(Ended),
    /// Its sender may no longer send from this address.
    Author(EmailAddress),
    /// It is from the address of a connected account, and the organisation has turned off sending through providers.
    ProviderTurnedOff,
    /// It is from a mask, and the organisation has turned off masks.
    MasksTurnedOff,
    /// Its sender was banned from sending after it was scheduled.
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

/// Scheduled mail that must not leave.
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
    /// Checks a message in the spool whose time has come. `None` if it may leave, and if its sender is suspended or deleted: that
    /// has its own rules.
    ///
    /// # Errors
    /// When there is no answer now. Ask again later.
    pub async fn find(
        node: &Node,
        directory: &Directory,
        tenant: TenantId,
        message: MessageId,
    ) -> Result<Option<Self>, Problem> {
        let check = || {
            let snapshot = directory.snapshot();
            let own = node.clone();
            node.try_read(move |store| Self::check(&own, store, &snapshot, tenant, message))
        };
        if check().await?.is_none() {
            return Ok(None);
        }

        // The directory follows the store. It may not know a new token yet, or that the sender was resumed.
        directory.catch_up().await?;
        for _ in 0..LAG_CHECKS {
            let stopped = check().await?;
            match stopped.as_ref().map(|stopped| &stopped.obstacle) {
                Some(Obstacle::Credential(Ended::NotLoaded)) => break,
                Some(Obstacle::Credential(Ended::AccountSuspended | Ended::AccountDeleted)) => {
                    sleep(LAG_PAUSE).await;
                }
                _ => return Ok(stopped),
            }
        }
        Err(Problem::unavailable(Ended::NotLoaded.to_string()))
    }

    /// The command that tells the sender that the mail is a draft again. Commit it together with that change.
    ///
    /// # Errors
    /// When the notice cannot be written.
    pub async fn notice_of_return(&self, node: &Node, directory: &Directory) -> Result<Command, Problem> {
        let advice = "It is in your Drafts. If it is yours, you can send it again from there.";
        self.notice(node, directory, advice).await
    }

    /// Blocks.
    fn check(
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
        // Scheduled mail that fails this check is not tried again, so a clock that is ahead must not make its credential seem expired.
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
                // The membership or the identity may be among the records that are still missing.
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

    /// Tells the sender that the mail is held, once for all its recipients.
    async fn report_hold(&self, node: &Node, directory: &Directory) -> Result<(), Problem> {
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
        let notice = self.notice(node, directory, &advice).await?;

        match node
            .propose(Command::Batch(Batch(vec![Command::Save(mark), notice])))
            .await
        {
            // With `Stale`, the attempt for another recipient was faster.
            Ok(_) | Err(ProposeError::Rejected(Rejected::Stale(_))) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    async fn notice(&self, node: &Node, directory: &Directory, advice: &str) -> Result<Command, Problem> {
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

/// The recipients of a message that one delivery attempt is for.
pub(crate) struct AttemptedMail<'a> {
    pub(crate) tenant: TenantId,
    pub(crate) id: MessageId,
    pub(crate) message: &'a SpoolMessage,
    pub(crate) recipients: Vec<RecipientNumber>,
}

/// How an attempt ends if the mail was to be sent later and must not leave. `None` if the attempt goes on.
pub(crate) async fn hold_if_stopped(
    node: &Node,
    directory: &Directory,
    attempted: AttemptedMail<'_>,
) -> Option<Result<Settlement, Failure>> {
    let sender = attempted.message.login?;
    // Each attempt begins here, and its later steps also ask the directory about the sender.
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

    // Whoever had the password may have scheduled the mail, so it does not leave by itself when the account is resumed.
    let own_tenant = directory.snapshot().tenant(sender).unwrap_or(tenant);
    let loss = node.try_read(move |store| loss_of_access(&store.snapshot(), own_tenant, sender));
    if let Some(loss) = loss.await? {
        let text = format!("it was to be sent later, and its sender was {loss} meanwhile");
        return Ok(Some(Reason::new(ReasonKind::Operator, text)));
    }

    let Some(stopped) = StoppedMail::find(node, directory, tenant, id).await? else {
        return Ok(None);
    };
    let released = node.try_read(move |store| were_released(&store.snapshot(), tenant, id, &recipients));
    if released.await? {
        return Ok(None);
    }

    // Before the hold, so that a crash between the two cannot lose the notice.
    stopped.report_hold(node, directory).await?;
    let reason = format!("it was to be sent later, but {}", stopped.obstacle);
    Ok(Some(Reason::new(HOLD_KIND, truncate_for_record(reason))))
}

/// Whether recipients that are due were held for an obstacle before. Then an administrator has decided to send the mail. Blocks.
fn were_released(
    view: &View,
    tenant: TenantId,
    message: MessageId,
    recipients: &[RecipientNumber],
) -> Result<bool, Problem> {
    let mut holds = trail::of_message(view, tenant, message)?;
    holds.retain(
        |(_, step)| matches!(&step.event, TrailEvent::Settled(Settlement::Held { why }) if why.kind == HOLD_KIND),
    );

    let was_held = |number: &RecipientNumber| holds.iter().any(|(key, _)| key.recipient == Some(*number));
    Ok(recipients.iter().all(was_held))
}

/// Says whether an account is suspended or deleted. Blocks.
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

/// The header of a message in the spool. Blocks.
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

/// Whether an account has had an address before it was renamed. Blocks.
pub(crate) fn is_former_address(
    view: &View,
    tenant: TenantId,
    account: AccountId,
    address: &EmailAddress,
) -> Result<bool, Problem> {
    let name = format!("{}{account}", former_address_prefix(&address.base()));
    Ok(saved(view, &FORMER_ADDRESSES, tenant, &name)?.is_some())
}

/// The addresses that the sender must still be allowed to use. Blocks.
///
/// A milter may have rewritten From, and users of this machine may send from addresses that no account has. In those places only
/// the address of a group counts, which the sender can have had only as a member. In From, so does the sender's address of before a
/// rename.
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

/// The obstacle for mail from an address that needs a feature which the organisation has turned off. Blocks.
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

/// Whether a submission from this address would be accepted now. Blocks.
fn may_send_as(
    view: &View,
    directory: &DirectorySnapshot,
    sender: AccountId,
    address: &EmailAddress,
) -> Result<bool, Problem> {
    let is_granted =
        |address| directory.may_send_as(sender, address) || directory.tolerates_sender(sender, address);

    // The reply of a delegate has got the mask of the account for which it was written.
    if let Some(tenant) = directory.tenant_of_mask(address) {
        let owner = masks::owner(view, tenant, address)?;
        let owner_address = owner.and_then(|owner| directory.address(owner));
        return Ok(owner == Some(sender) || owner_address.is_some_and(is_granted));
    }
    Ok(is_granted(address) || directory.provider_sender(view, sender, address)?.is_some())
}
