//! Mailing lists and their members.

use message::{EmailAddress, Timestamp, id::Id};
use serde::{Deserialize, Serialize};

/// How many members a list may have.
pub const MAX_LIST_MEMBERS: usize = 10_000;
/// How many moderators a list may have.
pub const MAX_MODERATORS: usize = 20;
/// Maximum size in bytes of the name of a list.
pub const MAX_LIST_NAME_OCTETS: usize = 100;

/// The settings of a mailing list. They are stored in the record of the list's address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MailingList {
    /// The id of the list. Member records and the list's tokens refer to this id rather than to the address, so that a new list
    /// with the address of a deleted list inherits neither.
    pub id: Id,
    /// The list's display name, shown in the List-Id header field; may be empty.
    pub name: String,
    /// Who may post.
    pub policy: PostingPolicy,
    /// The moderators, who may always post and are notified of held posts.
    pub moderators: Vec<EmailAddress>,
    /// A counter that grows when members are added to the list. A command that was built before the addition has an older value,
    /// and the store rejects it.
    pub revision: u64,
}

/// Who may post to a list, besides its moderators.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PostingPolicy {
    /// Everybody may post.
    Everybody,
    /// Only members may post.
    Members,
    /// Everybody may post, but a moderator must approve each post.
    Moderated,
}

/// Marks a queued mailing list post that was held for a moderator. The post may have been approved since.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeldPostMark;

/// A member of a list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListMember {
    /// The address to which the member's posts are sent.
    pub address: EmailAddress,
    /// When the member was added.
    pub since: Timestamp,
    /// The posts that have recently bounced for this member, each as the post's number with the time of its bounce.
    pub bounces: Vec<(u16, Timestamp)>,
    /// The status and the diagnosis of the last bounce.
    pub last_bounce: Option<String>,
    /// Since when the member gets no posts; `None` while the member is active.
    pub suspended: Option<Timestamp>,
}
