//! A browser can have several sessions at once, each in a numbered slot with its own cookie.
//!
//! A request chooses one with `?slot=1`, in the query because downloads and streams cannot have header fields. With
//! `?slot=1.ACCOUNT` it also names the JMAP id of the account that its page shows: another tab may have logged in to the slot
//! since. The parameter only chooses among the browser's cookies, and grants nothing.

use message::AccountId;
use operation_schema::Problem;

use super::browser::Cookie;
use crate::http::{Request, SLOT_PARAMETER};

/// The most sessions that a browser can have at once. `ui/shared/slot.ts` has the same number.
const SLOTS: u8 = 8;

/// The session slot that a request chooses. The default is the slot of a request without the parameter.
#[derive(Clone, Copy, Default)]
pub(super) struct Slot {
    pub(super) number: u8,
    expected_account: Option<AccountId>,
}

impl Slot {
    pub(super) fn all() -> impl Iterator<Item = Self> {
        (0..SLOTS).map(|number| Self {
            number,
            expected_account: None,
        })
    }

    pub(super) fn parse(text: &str) -> Option<Self> {
        let (number, expected_account) = match text.split_once(".A") {
            Some((number, account)) => (number, Some(account.parse().ok()?)),
            None => (text, None),
        };
        let number: u8 = number.parse().ok()?;
        (number < SLOTS).then_some(Self {
            number,
            expected_account,
        })
    }

    /// The slot in a request's query, if it names one. An invalid value is an error, because the default slot may be another
    /// person's.
    pub(super) fn named_by(request: &Request) -> Result<Option<Self>, Problem> {
        let query = request.head.uri.query().unwrap_or_default();
        let mut pairs = form_urlencoded::parse(query.as_bytes()).filter(|(name, _)| name == SLOT_PARAMETER);
        let Some((_, value)) = pairs.next() else {
            return Ok(None);
        };

        match Self::parse(&value) {
            Some(slot) if pairs.next().is_none() => Ok(Some(slot)),
            _ => Err(Problem::malformed(format!(
                "expected one slot: a number below {SLOTS}, optionally with a dot and the id of an account"
            ))),
        }
    }

    pub(super) fn of(request: &Request) -> Result<Self, Problem> {
        Ok(Self::named_by(request)?.unwrap_or_default())
    }

    pub(super) const fn cookie(self) -> Cookie {
        Cookie::session(self.number)
    }

    pub(super) const fn proof_cookie(self) -> Cookie {
        Cookie::proof(self.number)
    }

    /// Refuses the session of another account than the request expects.
    pub(super) fn check_account(self, account: Option<AccountId>) -> Result<(), Problem> {
        if self.expected_account.is_some() && self.expected_account != account {
            return Err(Problem::unauthorized(
                "another account has logged in since this page was opened",
            ));
        }
        Ok(())
    }
}
