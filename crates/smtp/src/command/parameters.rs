//! Parses the parameters of MAIL and RCPT. Each parameter is allowed once, and only if its extension is offered. Except in strict
//! mode, an invalid parameter is ignored if it cannot affect the delivery.

use std::time::Duration;

use message::envelope::{EnvelopeId, Hold, Notify, OriginalRecipient, Return, Submitter, Verp, xtext};
use message::{BodyKind, MailOptions, ParameterError, RecipientOptions, ReversePath, Timestamp};

use super::{Mail, Syntax};
use crate::reply::{SmtpReply, table};
use crate::settings::{Mode, SmtpSettings};

pub(super) fn parse_mail_parameters(
    reverse_path: ReversePath,
    text: &[u8],
    syntax: Syntax<'_>,
) -> Result<Mail, SmtpReply> {
    let settings = syntax.settings;
    let mut size = None;
    let mut body = None;
    let mut verp = None;
    let mut options = MailOptions::default();

    for (keyword, value) in split_parameters(text, syntax)? {
        match (&*keyword, value) {
            (b"SIZE", Some(value)) => set_once(&mut size, parse_size(value))?,
            (b"BODY", Some(value)) => set_once(&mut body, Ok(parse_body(value, settings)?))?,
            (b"SMTPUTF8", None) if settings.utf8 => set_flag_once(&mut options.utf8)?,
            (b"AUTH", Some(value)) if syntax.has_auth => {
                set_once(&mut options.submitter, Submitter::parse(value, settings.utf8))?;
            }
            (b"RET", Some(value)) if settings.dsn => set_once(&mut options.ret, Return::parse(value))?,
            (b"ENVID", Some(value)) if settings.dsn => {
                set_once(&mut options.envelope_id, EnvelopeId::parse(value))?;
            }
            (b"HOLDFOR", Some(value)) if settings.future_release.is_some() => {
                set_once(&mut options.hold, Hold::parse_for(value))?;
            }
            (b"HOLDUNTIL", Some(value)) if settings.future_release.is_some() => {
                set_once(&mut options.hold, Hold::parse_until(value))?;
            }
            (b"REQUIRETLS", None) if settings.require_tls && syntax.has_tls => {
                set_flag_once(&mut options.require_tls)?;
            }
            (b"XVERP", value) if settings.mode == Mode::Submission => {
                set_once(&mut verp, Verp::parse(value))?
            }
            _ => return Err(table::UNKNOWN_PARAMETER),
        }
    }

    let needs_utf8 = matches!(&options.submitter, Some(Submitter::Address(address)) if address.needs_utf8());
    if needs_utf8 && !options.utf8 || options.hold.is_some_and(|hold| !is_hold_allowed(hold, settings)) {
        return Err(table::BAD_ARGUMENT);
    }

    Ok(Mail {
        reverse_path,
        // SIZE=0 is treated as no declared size, because clients that do not know the size send 0.
        declared_size: size.filter(|size| *size > 0),
        body: body.unwrap_or_default(),
        options,
        verp,
    })
}

pub(super) fn parse_recipient_parameters(
    text: &[u8],
    syntax: Syntax<'_>,
) -> Result<RecipientOptions, SmtpReply> {
    let mut options = RecipientOptions::default();
    for (keyword, value) in split_parameters(text, syntax)? {
        match (&*keyword, value) {
            (b"NOTIFY", Some(value)) if syntax.settings.dsn => {
                set_once(&mut options.notify, Notify::parse(value))?
            }
            // The original recipient (ORCPT) may contain UTF-8 if MAIL had the parameter SMTPUTF8. RFC 6533 §3
            (b"ORCPT", Some(value)) if syntax.settings.dsn && (syntax.is_utf8 || value.is_ascii()) => {
                set_once(&mut options.original, OriginalRecipient::parse(value))?;
            }
            _ => return Err(table::UNKNOWN_PARAMETER),
        }
    }
    Ok(options)
}

/// A keyword in upper case, and its value.
type KeywordValue<'a> = (Vec<u8>, Option<&'a [u8]>);

fn split_parameters<'a>(text: &'a [u8], syntax: Syntax<'_>) -> Result<Vec<KeywordValue<'a>>, SmtpReply> {
    let is_space = |byte: &u8| matches!(byte, b' ' | b'\t');
    if text.first().is_some_and(|first| !is_space(first)) {
        return Err(table::BAD_ARGUMENT);
    }

    let is_strict = syntax.settings.strict;
    let mut parameters = Vec::new();
    for word in text.split(is_space).filter(|word| !word.is_empty()) {
        let (keyword, value) = word.split_at(memchr::memchr(b'=', word).unwrap_or(word.len()));
        let parameter = (keyword.to_ascii_uppercase(), value.get(1..));
        if is_strict || !is_ignored(&parameter, &parameters, syntax) {
            parameters.push(parameter);
        }
    }

    if is_strict && !parameters.is_empty() && !syntax.is_extended {
        return Err(table::UNKNOWN_PARAMETER);
    }
    Ok(parameters)
}

/// Whether a parameter is ignored instead of being refused. An unknown parameter is never ignored, because it could state a
/// requirement, as REQUIRETLS does.
fn is_ignored(parameter: &KeywordValue<'_>, earlier: &[KeywordValue<'_>], syntax: Syntax<'_>) -> bool {
    if earlier.contains(parameter) {
        return true;
    }

    let (keyword, value) = parameter;
    let value = value.unwrap_or_default();
    let is_injection =
        xtext::decode(value).is_some_and(|text| text.iter().any(|byte| b"\r\n".contains(byte)));
    let has_dsn = syntax.settings.dsn;

    match keyword.as_slice() {
        _ if is_injection => false,
        b"SIZE" => earlier.iter().any(|(other, _)| other == keyword),
        b"AUTH" => !syntax.has_auth || Submitter::parse(value, false).is_err(),
        b"RET" | b"NOTIFY" => !has_dsn,
        // ENVID and ORCPT are only echoed in delivery reports, and many clients fail to encode `+` or `=` in their values.
        b"ENVID" => !has_dsn || EnvelopeId::parse(value).is_err(),
        b"ORCPT" => {
            !has_dsn || !(syntax.is_utf8 || value.is_ascii()) || OriginalRecipient::parse(value).is_err()
        }
        _ => false,
    }
}

fn set_once<T>(slot: &mut Option<T>, value: Result<T, ParameterError>) -> Result<(), SmtpReply> {
    let value = value.map_err(|_| table::BAD_ARGUMENT)?;
    match slot.replace(value) {
        None => Ok(()),
        Some(_) => Err(table::BAD_ARGUMENT),
    }
}

fn set_flag_once(flag: &mut bool) -> Result<(), SmtpReply> {
    if std::mem::replace(flag, true) {
        return Err(table::BAD_ARGUMENT);
    }
    Ok(())
}

/// Parses the value of SIZE. It may have 20 digits, which can exceed 64 bits; such a value becomes `u64::MAX`. RFC 1870 §4
fn parse_size(value: &[u8]) -> Result<u64, ParameterError> {
    if !(1..=20).contains(&value.len()) || !value.iter().all(u8::is_ascii_digit) {
        return Err(ParameterError);
    }
    let size = std::str::from_utf8(value).map_err(|_| ParameterError)?;
    Ok(size.parse().unwrap_or(u64::MAX))
}

fn parse_body(value: &[u8], settings: &SmtpSettings) -> Result<BodyKind, SmtpReply> {
    match &*value.to_ascii_uppercase() {
        b"7BIT" => Ok(BodyKind::SevenBit),
        b"8BITMIME" => Ok(BodyKind::EightBitMime),
        b"BINARYMIME" if settings.binary_mime => Ok(BodyKind::BinaryMime),
        _ => Err(table::UNKNOWN_PARAMETER),
    }
}

/// Whether HOLDFOR or HOLDUNTIL is within the limit that FUTURERELEASE has announced. RFC 4865 §4
fn is_hold_allowed(hold: Hold, settings: &SmtpSettings) -> bool {
    settings.future_release.as_ref().is_some_and(|limits| match hold {
        Hold::For(seconds) => Duration::from_secs(seconds.into()) <= limits.max_interval,
        Hold::Until(seconds) => Timestamp::from_secs(seconds) <= limits.max_until,
    })
}

#[cfg(test)]
mod tests;
