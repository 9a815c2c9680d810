//! The state of an IMAP session between two inputs.

use std::{borrow::Cow, collections::VecDeque, ops::RangeInclusive, sync::Arc, time::Duration};

use auth::sasl::lines::{ClientSecurity, Mechanisms};
use bytes::Bytes;
use message::{AccountId, Tick, mailbox::Rights};
use parking_lot::Mutex;

use crate::{
    backend::MailboxRef,
    failure::{ImapError, Result, bad},
    fetch::FetchReplies,
    list::ListReplies,
    notify::{Notifications, WantedEvents},
    query::Query,
    reader::CommandReader,
    repair::MessageRepair,
    selected::SelectedMailbox,
};

/// The longest command before the login, in bytes. It has room for the longest ID command. RFC 2971 §3.3
const MAX_COMMAND_BYTES_BEFORE_LOGIN: usize = 32 << 10;

/// What a listener offers and allows.
#[derive(Clone, Debug)]
pub struct ImapSettings {
    /// The server's host name, for the greeting.
    pub hostname: String,
    /// Whether STARTTLS is offered.
    pub starttls: bool,
    /// The offered SASL mechanisms. The command LOGIN is allowed whenever the mechanism PLAIN is.
    pub mechanisms: Mechanisms,
    /// The longest command in bytes, including its literals but not appended messages.
    pub max_line: usize,
    /// The largest message in APPEND, in bytes.
    pub max_message: u64,
    /// Malformed commands in a row after which a session without a login is closed.
    pub max_errors: u32,
    /// Failed logins after which the session is closed.
    pub max_failed_logins: u32,
    /// The time limit for the login.
    pub login_timeout: Duration,
    /// The inactivity timeout for a client that has logged in.
    pub idle_timeout: Duration,
    /// The interval of keepalive replies during IDLE, which stop routers from dropping the connection.
    pub keepalive: Duration,
}

/// What the connection must do after it has sent the output of [`ImapServer::turn`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum AfterTurn {
    /// Wait for input.
    #[default]
    Read,
    /// Call the session again with [`ImapInput::Continue`](crate::ImapInput::Continue), because more output is waiting.
    Continue,
    /// Discard the remaining input and start TLS.
    StartTls,
    /// Compress the connection with DEFLATE from now on.
    Compress,
    /// Close the connection.
    Close,
}

/// The server side of one session. Copies are cheap.
#[derive(Clone, Debug)]
pub struct ImapServer {
    pub(crate) settings: Arc<ImapSettings>,
    pub(crate) security: ClientSecurity,
    pub(crate) user: Option<AccountId>,
    pub(crate) selected: Option<SelectedMailbox>,
    pub(crate) enabled: EnabledExtensions,
    pub(crate) notifications: Option<Arc<Notifications>>,
    pub(crate) reader: CommandReader,
    pub(crate) expecting: ExpectedLine,
    /// The tag of the current command.
    pub(crate) tag: String,
    /// Untagged replies that are still to be written.
    pub(crate) replies: VecDeque<QueuedReply>,
    /// The tagged reply, which is sent after all queued untagged replies.
    pub(crate) completion: Option<Result<Cow<'static, str>>>,
    /// What the connection must do once the tagged reply is sent, such as starting TLS or closing.
    pub(crate) then: AfterTurn,
    pub(crate) errors: u32,
    pub(crate) failed_logins: u32,
    /// When the session times out.
    pub(crate) expires: Tick,
    /// Whether the session has crashed while it handled an input, and is about to get that input again.
    pub(crate) has_crashed: bool,
}

/// The extensions that the client has turned on.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct EnabledExtensions {
    pub(crate) rev2: bool,
    pub(crate) utf8: bool,
    pub(crate) condstore: bool,
    pub(crate) qresync: bool,
    pub(crate) compress: bool,
}

/// The kind of line that the server expects next from the client.
#[derive(Clone, Debug, Default)]
pub(crate) enum ExpectedLine {
    #[default]
    Command,
    SaslResponse,
    /// The `DONE` that ends IDLE.
    Done,
    /// The rest of an APPEND or REPLACE command, after one of its literals.
    RestOfAppend(Box<AppendInProgress>),
}

/// An APPEND or REPLACE whose messages are being received.
#[derive(Clone, Debug)]
pub(crate) struct AppendInProgress {
    pub(crate) to: MailboxRef,
    pub(crate) rights: Rights,
    pub(crate) replaced: Option<(MailboxRef, u32)>,
    pub(crate) messages: u32,
    /// The filter that repairs the line ends of the current message. It is shared with the copy of the session that is kept for crash
    /// recovery. That does no harm, because a crash loses the message anyway.
    pub(crate) repair: Arc<Mutex<MessageRepair>>,
    /// The size of the current message so far, in bytes as the client has sent them.
    pub(crate) size: u64,
    /// Whether the current message is assembled from parts with CATENATE. RFC 4469
    pub(crate) is_catenated: bool,
    /// The number of CATENATE URLs in the whole command.
    pub(crate) urls: u32,
    /// The bytes that the CATENATE URLs of the whole command have copied.
    pub(crate) copied: u64,
    /// Whether the last literal is in `UTF8 (…)`. RFC 6855 §4
    pub(crate) is_utf8: bool,
    /// Whether the last literal is a binary literal, `~{n}`. RFC 3516
    pub(crate) is_binary: bool,
    /// An error during the upload, which is reported after the client has sent the rest of the literal.
    pub(crate) failure: Option<ImapError>,
}

/// Untagged replies that are waiting to be written. They may be so long that they are written and sent in several steps.
#[derive(Clone, Debug)]
pub(crate) enum QueuedReply {
    /// Stands for the replies that report changes in the selected mailbox. The changes are looked up only when this entry reaches the
    /// front of the queue.
    Changes { may_expunge: bool },
    /// The FETCH replies that a command has asked for.
    Fetch(Box<FetchReplies>),
    /// FETCH replies about changed and new messages, which no FETCH command has asked for.
    Unsolicited(Box<FetchReplies>),
    /// SEARCH, SORT or THREAD while it examines messages.
    Query(Arc<Mutex<Query>>),
    /// The replies to LIST. `done` counts the names that are already processed.
    List { replies: Arc<ListReplies>, done: usize },
    /// The unsent rest of a long reply that is already encoded.
    Encoded(Bytes),
    /// EXPUNGE for these sequence numbers, the highest first.
    Expunged(Vec<RangeInclusive<u32>>),
    /// VANISHED for these UIDs.
    Vanished {
        uids: Vec<RangeInclusive<u32>>,
        is_earlier: bool,
    },
}

impl ImapServer {
    /// A session before its greeting.
    pub fn new(settings: Arc<ImapSettings>, now: Tick) -> Self {
        Self {
            expires: now + settings.login_timeout,
            settings,
            security: ClientSecurity::Clear,
            user: None,
            selected: None,
            enabled: EnabledExtensions::default(),
            notifications: None,
            reader: CommandReader::default(),
            expecting: ExpectedLine::Command,
            tag: String::new(),
            replies: VecDeque::new(),
            completion: None,
            then: AfterTurn::Read,
            errors: 0,
            failed_logins: 0,
            has_crashed: false,
        }
    }

    /// Tells a copy of the session that the original has crashed, and that the interrupted input will be passed in again. The
    /// command in that input then fails, unless it was committed before the crash.
    pub const fn recover(&mut self) {
        self.has_crashed = true;
    }

    /// Whether [`Self::turn`] would consume any of this input.
    pub fn is_ready(&self, input: &[u8]) -> bool {
        self.reader.is_ready(input, self.max_line())
    }

    /// The account that has logged in.
    pub const fn user(&self) -> Option<AccountId> {
        self.user
    }

    /// The selected mailbox.
    pub fn mailbox(&self) -> Option<MailboxRef> {
        self.selected.as_ref().map(|selected| selected.mailbox)
    }

    /// Whether the next line is a SASL response.
    pub const fn is_authenticating(&self) -> bool {
        matches!(self.expecting, ExpectedLine::SaslResponse)
    }

    /// Whether a message is being received.
    pub const fn is_appending(&self) -> bool {
        matches!(self.expecting, ExpectedLine::RestOfAppend(_))
    }

    /// Whether the next input belongs to a literal.
    pub fn is_in_literal(&self) -> bool {
        self.reader.is_in_literal()
    }

    /// Whether a search is running, which can be [ended](crate::ImapInput::End) between two of its steps.
    pub fn is_searching(&self) -> bool {
        matches!(self.replies.front(), Some(QueuedReply::Query(_)))
    }

    /// Whether the client waits in IDLE.
    pub const fn is_idle(&self) -> bool {
        matches!(self.expecting, ExpectedLine::Done)
    }

    /// What NOTIFY has asked for in the selected mailbox.
    pub(crate) fn selected_events(&self) -> Option<&WantedEvents> {
        self.notifications.as_ref()?.selected.as_ref()
    }

    /// The longest accepted command, in bytes. The limit is fixed and small before the login, so that unauthenticated clients cannot
    /// use much memory.
    pub(crate) fn max_line(&self) -> usize {
        self.user
            .map_or(MAX_COMMAND_BYTES_BEFORE_LOGIN, |_| self.settings.max_line)
    }

    /// Fails if the client has logged in. It guards the commands of the "not authenticated" state.
    pub(crate) fn require_not_authenticated(&self) -> Result<()> {
        self.user.map_or(Ok(()), |_| Err(bad("already logged in")))
    }

    /// Returns the user, or fails if the client has not logged in.
    pub(crate) fn require_authenticated(&self) -> Result<AccountId> {
        self.user.ok_or(bad("log in first"))
    }

    /// Returns the selected mailbox, or fails if there is none.
    pub(crate) fn require_selected(&mut self) -> Result<&mut SelectedMailbox> {
        self.require_authenticated()?;
        self.selected.as_mut().ok_or(bad("no mailbox is selected"))
    }
}
