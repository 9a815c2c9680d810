//! Offences: errors of clients that lead to a ban when there are many.

use telemetry::metric::Counter;

/// An error of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub enum Offence {
    /// A failed log-in.
    AuthFailure,
    /// An unknown command.
    UnknownCommand,
    /// Another command with a permanent error.
    ErrorReply,
    /// An unknown recipient.
    UnknownRecipient,
    /// Data before the greeting.
    EarlyTalker,
}

/// An address with this many points is banned. A large number, so that it can be divided by the limits.
pub(super) const BAN_POINTS: u32 = 1_000_000_000;

impl Offence {
    /// The points that this offence counts towards [`BAN_POINTS`]; 0 if it never leads to a ban.
    pub(super) const fn points(self, limits: &config::LimitsConfig) -> u32 {
        let limit = match self {
            Self::AuthFailure => limits.auth_failures,
            Self::UnknownCommand => limits.unknown_commands,
            Self::ErrorReply => limits.errors,
            Self::UnknownRecipient => limits.unknown_recipients,
            Self::EarlyTalker => limits.early_talkers,
        };
        match limit {
            0 => 0,
            limit => BAN_POINTS.div_ceil(limit),
        }
    }

    /// The metric that counts this kind of offence.
    pub(super) const fn counter(self) -> &'static Counter {
        match self {
            Self::AuthFailure => &telemetry::SECURITY_OFFENCES_PASSWORDS,
            Self::UnknownCommand => &telemetry::SECURITY_OFFENCES_UNKNOWN_COMMANDS,
            Self::ErrorReply => &telemetry::SECURITY_OFFENCES_ERRORS,
            Self::UnknownRecipient => &telemetry::SECURITY_OFFENCES_UNKNOWN_RECIPIENTS,
            Self::EarlyTalker => &telemetry::SECURITY_OFFENCES_EARLY_TALKERS,
        }
    }

    /// The name of the offence, which is shown as the reason of a ban.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::AuthFailure => "failed log-ins",
            Self::UnknownCommand => "unknown commands",
            Self::ErrorReply => "commands with errors",
            Self::UnknownRecipient => "unknown recipients",
            Self::EarlyTalker => "data before the greeting",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_configured_number_leads_to_a_ban() {
        for count in [1, 3, 7, 50, 999, 9_999, 10_000] {
            let limits = config::LimitsConfig {
                errors: count,
                ..config::LimitsConfig::default()
            };
            let points = u64::from(Offence::ErrorReply.points(&limits));
            assert!(points * u64::from(count) >= u64::from(BAN_POINTS), "{count}");
            assert!(points * u64::from(count - 1) < u64::from(BAN_POINTS), "{count}");
        }
        let off = config::LimitsConfig {
            errors: 0,
            ..config::LimitsConfig::default()
        };
        assert_eq!(Offence::ErrorReply.points(&off), 0);
    }
}
