//! What a run of a mirror has found and done.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The most omissions in one report, and the most notes.
const MAX_LINES: usize = 1000;

/// The result of a copy.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct MirrorReport {
    /// Messages that were copied in this run.
    pub copied: u64,
    /// The bytes of the copied messages.
    pub bytes: u64,
    /// Messages whose flags were changed.
    pub changed: u64,
    /// Messages that were expunged, as on the other server.
    pub expunged: u64,
    /// The folders of the other server.
    pub folders: Vec<FolderReport>,
    /// How many folders of other users the user sees there.
    pub shared_folders: u32,
    /// How many public folders the user sees there.
    pub public_folders: u32,
    /// How the other server writes names.
    pub naming: SourceNaming,
    /// What could not be copied.
    pub left_out: Vec<LeftOut>,
    /// What is different here.
    pub notes: Vec<String>,
}

/// A folder, with the numbers that it had on the other server.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct FolderReport {
    /// The folder's name on the other server.
    pub folder: String,
    /// The folder's UIDVALIDITY.
    pub uid_validity: u32,
    /// The folder's UIDNEXT.
    pub uid_next: u32,
    /// How many of its messages are here; in a dry run, how many it has.
    pub messages: u32,
    /// How many were left out.
    pub missing: u32,
}

/// The answer of a server to NAMESPACE, as the settings of the section `imap` would have it.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct SourceNaming {
    /// What stands between levels.
    pub separator: String,
    /// What precedes the user's own folders.
    pub personal_prefix: String,
    /// What precedes the owners of shared folders, if there can be any.
    pub shared_prefix: Option<String>,
    /// What precedes public folders, if there can be any.
    pub public_prefix: Option<String>,
    /// Whether an owner was named without a domain.
    pub short_owners: bool,
    /// Whether the name of an owner could be selected as that owner's INBOX.
    pub owner_is_inbox: bool,
}

/// Something that could not be copied.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct LeftOut {
    /// A folder, a message or a right.
    pub what: String,
    /// The cause.
    pub why: String,
}

impl MirrorReport {
    pub(super) fn leave_out(&mut self, what: impl Into<String>, why: impl ToString) {
        if self.left_out.len() < MAX_LINES {
            self.left_out.push(LeftOut {
                what: what.into(),
                why: why.to_string(),
            });
        } else if self.left_out.len() == MAX_LINES {
            let why = format!("only the first {MAX_LINES} are named");
            self.left_out.push(LeftOut {
                what: "further things".to_owned(),
                why,
            });
        }
    }

    pub(super) fn note(&mut self, note: String) {
        if self.notes.len() < MAX_LINES && !self.notes.contains(&note) {
            self.notes.push(note);
        }
    }
}
