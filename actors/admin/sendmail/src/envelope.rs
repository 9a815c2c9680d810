//! The sender and the recipients of a user's message, from the options and the header.

use std::collections::HashSet;

use bytes::Bytes;
use message::{
    EmailAddress, ReversePath,
    envelope::{EnvelopeId, Notify, Return, Verp},
    structure::ImapAddress,
};
use smtp_server::direct::DirectMail;

use crate::{
    addresses::{self, Sender, User},
    header::{Completion, Text},
    request::{NO_RECIPIENTS, Options, exit},
};

/// The most recipients of a request. If there are more than `smtp.max_recipients`, each gets a message of its own.
const MAX_RECIPIENTS: usize = 10_000;

/// Why a message does not go to a recipient, or to anybody.
#[derive(Clone, Debug)]
pub(crate) struct Failure {
    pub(crate) exit: u8,
    pub(crate) why: String,
}

impl Failure {
    pub(crate) fn new(exit: u8, why: impl Into<String>) -> Self {
        Self {
            exit,
            why: why.into(),
        }
    }
}

/// A message that is ready for a submission session.
pub(crate) struct Prepared {
    from: ReversePath,
    /// The recipients, in the same order in each attempt, even if the directory changes meanwhile.
    pub(crate) recipients: Vec<Result<EmailAddress, Failure>>,
    text: Bytes,
    mail_parameters: String,
    recipient_parameters: String,
    pub(crate) warnings: Vec<String>,
}

impl Prepared {
    pub(crate) fn new(user: &User<'_>, options: &Options, text: &[u8]) -> Result<Self, Failure> {
        let text = Text::repair(text);
        let mut warnings = Vec::new();
        let from = sender(user, options, &mut warnings)?;
        let recipients = recipients(user, options, &text)?;

        let sender = match &from {
            ReversePath::Address(address) => address,
            ReversePath::Null => &user.address,
        };
        let completion = Completion {
            user,
            options,
            sender,
            warnings: &mut warnings,
        };
        let text = completion.complete(&text).into();

        // As in Postfix, an invalid option for delivery status notifications does not stop the message.
        let mut parameter = |name: &str, value: Option<&str>, is_valid: fn(&[u8]) -> bool| match value {
            Some(value) if is_valid(value.as_bytes()) => format!(" {name}={value}"),
            Some(value) => {
                warnings.push(format!("{value:?} is no value of {name}, and is ignored"));
                String::new()
            }
            None => String::new(),
        };
        let envelope_id = options.envelope_id.as_deref().map(xtext);
        let mail_parameters = [
            parameter("RET", options.ret.as_deref(), |value| {
                Return::parse(value).is_ok()
            }),
            parameter("ENVID", envelope_id.as_deref(), |value| {
                EnvelopeId::parse(value).is_ok()
            }),
            parameter("XVERP", options.verp.as_deref(), |value| {
                Verp::parse(Some(value)).is_ok()
            }),
        ];
        let notify = parameter("NOTIFY", options.notify.as_deref(), |value| {
            Notify::parse(value).is_ok()
        });

        warnings.dedup();
        Ok(Self {
            from,
            recipients,
            text,
            mail_parameters: mail_parameters.concat(),
            recipient_parameters: notify,
            warnings,
        })
    }

    /// Builds the submission of this message for the recipients `to`.
    pub(crate) fn mail(&self, user: &User<'_>, to: Vec<EmailAddress>) -> DirectMail {
        let mut parameters = vec![self.mail_parameters.clone()];
        parameters.extend(to.iter().map(|_| self.recipient_parameters.clone()));
        DirectMail {
            login: Some(user.login.clone()),
            peer: None,
            client: "localhost",
            from: self.from.clone(),
            to,
            text: self.text.clone(),
            parameters,
        }
    }

    pub(crate) fn sender(&self) -> String {
        match &self.from {
            ReversePath::Address(address) => address.to_string(),
            ReversePath::Null => "<>".to_owned(),
        }
    }
}

fn sender(user: &User<'_>, options: &Options, warnings: &mut Vec<String>) -> Result<ReversePath, Failure> {
    let Some(given) = options.sender.as_deref().map(str::trim) else {
        return Ok(ReversePath::Address(user.address.clone()));
    };
    if matches!(given, "" | "<>") {
        return Ok(ReversePath::Null);
    }

    // Parse the sender strictly, because it may come from a form on the web.
    let written = match addresses::list(given.as_bytes()).as_deref() {
        Some([only]) if !given.contains(char::is_control) => user.read(only),
        _ => None,
    };
    match written.and_then(|written| user.sender(written)) {
        Some(Sender::Meant(address)) => Ok(ReversePath::Address(address)),
        Some(Sender::InsteadOf(foreign)) => {
            warnings.push(user.replaced(&foreign));
            Ok(ReversePath::Address(user.address.clone()))
        }
        None => Err(Failure::new(exit::DATA, format!("{given:?} is not an address"))),
    }
}

fn recipients(
    user: &User<'_>,
    options: &Options,
    text: &Text,
) -> Result<Vec<Result<EmailAddress, Failure>>, Failure> {
    let mut lists: Vec<Vec<u8>> = options
        .recipients
        .iter()
        .map(|list| list.clone().into())
        .collect();
    if options.reads_recipients {
        // A resent message goes only to its Resent- recipients, not to its original ones again. RFC 5322 §3.6.6
        let resent = text.values(&["resent-to", "resent-cc", "resent-bcc"]);
        lists.extend(if resent.is_empty() {
            text.values(&["to", "cc", "bcc"])
        } else {
            resent
        });
    }

    let too_many = || {
        Failure::new(
            exit::DATA,
            "a list of recipients has 1,000 addresses or more than 64 KiB",
        )
    };
    let mut recipients = Vec::new();
    let mut seen = HashSet::new();
    for list in lists {
        for element in addresses::list(&list).ok_or_else(too_many)? {
            let Some(written) = shown(&element).filter(|written| seen.insert(written.clone())) else {
                continue;
            };
            let address = user.read(&element).and_then(|written| user.recipient(written));
            let malformed = || Failure::new(exit::NO_USER, format!("{written:?} is not an address"));
            recipients.push(address.ok_or_else(malformed));
        }
        if recipients.len() > MAX_RECIPIENTS {
            return Err(Failure::new(exit::DATA, "there are more than 10,000 recipients"));
        }
    }

    if recipients.is_empty() {
        return Err(Failure::new(exit::USAGE, NO_RECIPIENTS));
    }
    Ok(recipients)
}

/// Formats an element of an address list as the user would recognise it. `None` for the start or the end of an address group.
fn shown(element: &ImapAddress) -> Option<String> {
    match element {
        ImapAddress::Mailbox {
            name: Some(name),
            mailbox,
            ..
        } if mailbox.as_bytes().is_empty() => Some(name.to_string()),
        _ => element.text(),
    }
}

/// Encodes a text as xtext, for an SMTP parameter. RFC 3461 §4
fn xtext(text: &str) -> String {
    let encoded = text.bytes().map(|byte| match byte {
        b'!'..=b'~' if !matches!(byte, b'+' | b'=') => char::from(byte).to_string(),
        _ => format!("+{byte:02X}"),
    });
    encoded.collect()
}
