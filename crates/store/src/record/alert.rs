//! Alerts and their silences.

use message::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The monitoring alerts that are currently open, and the notification channels that were told about each, in JSON.
#[derive(Clone, Serialize, Deserialize)]
pub struct SavedAlerts(pub String);

/// A silence, which suppresses the notifications of matching alerts for a while.
#[derive(Clone, Serialize, Deserialize)]
pub struct AlertSilence {
    /// When the silence ends.
    pub until: Timestamp,
    /// The reason that was given for the silence.
    pub reason: String,
    /// The administrator who has created the silence.
    pub who: String,
}
