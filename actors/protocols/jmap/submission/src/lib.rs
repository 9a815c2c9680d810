//! Identities, sending, snooze, rules and quota over JMAP (docs/reference/jmap.md). Only labels are also for shared accounts.
//!
//! | module | purpose |
//! |---|---|
//! | `identity`, `submission` | RFC 8621 §6 and §7; a submission is an SMTP session without a connection |
//! | `team_copy` | what is sent as a group is copied to its shared mailbox |
//! | `snooze`, `timer` | snoozing; the actor that releases held submissions and ends snoozes |
//! | `rules`, `sieve_script` | `VacationResponse` and `MailRule`; `SieveScript` (RFC 9661) |
//! | `search_rule`, `preferences` | `SearchRule` and `Preferences` of the webmail's capability |
//! | `shared_label` | `SharedLabel`: the labels of a team |
//! | `masked_email` | Fastmail's `MaskedEmail` |
//! | `quota` | RFC 9425 |
//! | `categories`, `junk`, `unsubscribe`, `invitation`, `suggest`, `unpack` | the other methods of the webmail's capability |
//! | `listed` | what the types share whose objects are all read at once |

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod categories;
mod email;
mod identity;
mod invitation;
mod junk;
mod listed;
mod masked_email;
mod outbox;
mod preferences;
mod quota;
mod returning;
mod rules;
mod search_rule;
mod shared_label;
mod sieve_script;
mod snooze;
mod submission;
mod suggest;
mod team_copy;
mod timer;
mod unpack;
mod unsubscribe;

use jmap_server::{AccountPart, Capability, JmapMethod};
use serde_json::json;
use store::record::script::{MAX_NAME_OCTETS, MAX_SCRIPT_OCTETS, MAX_SCRIPTS};

use self::{
    identity::IDENTITY,
    preferences::PREFERENCES,
    quota::QUOTA,
    rules::{MAIL_RULE, VACATION},
    search_rule::SEARCH_RULE,
    sieve_script::SIEVE_SCRIPT,
    snooze::SNOOZE,
};
pub use self::{
    masked_email::MASKED_EMAIL,
    shared_label::LABELS,
    timer::{OutboxTimer, SubmissionTimer},
    unsubscribe::UnsubscribeLinks,
};

/// The capabilities of this crate.
pub static CAPABILITIES: [&Capability; 5] = [&SUBMISSION, &VACATION_RESPONSE, &SIEVE, &QUOTAS, &WEBMAIL];

macro_rules! methods {
    ($($kind:ident $name:literal $(in $part:ident)? $(sensitive by $rule:path)? => $run:expr $(; $mark:ident)?,)+) => {
        &[$(JmapMethod::$kind($name, |call, args| Box::pin($run(call, args)))$(.with_state_of(AccountPart::$part))?$(.sensitive_by($rule))?$(.$mark())?),+]
    };
}

const OWN: Capability = Capability {
    session: |_| json!({}),
    account: |_, _| Ok(Some(json!({}))),
    is_shared: false,
    ..Capability::EMPTY
};

static SUBMISSION: Capability = Capability {
    uri: "urn:ietf:params:jmap:submission",
    account: |call, _| {
        if !call.access().may_send_at_all() {
            return Ok(None);
        }

        let smtp = &call.config().smtp;
        let max_hold = if call.access().is_unrestricted() {
            smtp.max_hold.as_secs()
        } else {
            0
        };
        let mut extensions = json!({"DSN": [], "SIZE": [smtp.max_message_size.as_bytes().to_string()]});
        if max_hold > 0 {
            listed::put(&mut extensions, "FUTURERELEASE", [max_hold.to_string()]);
        }
        Ok(Some(
            json!({"maxDelayedSend": max_hold, "submissionExtensions": extensions}),
        ))
    },
    methods: methods! {
        read "Identity/get" => |call, args| IDENTITY.get(call, args); for_restricted,
        read "Identity/changes" => |call, args| IDENTITY.changes(call, args); for_restricted,
        write "Identity/set" in Identities sensitive by identity::sensitivity => identity::set,
        read "EmailSubmission/get" => submission::get,
        read "EmailSubmission/changes" => submission::changes,
        read "EmailSubmission/query" => submission::query,
        read "EmailSubmission/queryChanges" => submission::query_changes,
        send "EmailSubmission/set" in Outbox => submission::set; for_restricted,
    },
    states: |call, store| {
        let revision = submission::visible_outbox(call, store)?.revision;
        Ok(vec![
            IDENTITY.state(call, store)?,
            ("EmailSubmission", revision.to_string()),
        ])
    },
    ..OWN
};

static VACATION_RESPONSE: Capability = Capability {
    uri: "urn:ietf:params:jmap:vacationresponse",
    methods: methods! {
        read "VacationResponse/get" => rules::get_vacation,
        write "VacationResponse/set" in Rules => rules::set_vacation,
    },
    states: |call, store| Ok(vec![VACATION.state(call, store)?]),
    ..OWN
};

static SIEVE: Capability = Capability {
    uri: "urn:ietf:params:jmap:sieve",
    session: |_| json!({"implementation": "Angarium"}),
    account: |_, _| {
        Ok(Some(json!({
            "maxSizeScriptName": MAX_NAME_OCTETS,
            "maxSizeScript": MAX_SCRIPT_OCTETS,
            "maxNumberScripts": MAX_SCRIPTS,
            "maxNumberRedirects": sieve::MAX_REDIRECTS,
            "sieveExtensions": sieve::EXTENSIONS,
            "notificationMethods": ["mailto"],
            "externalLists": null,
        })))
    },
    methods: methods! {
        read "SieveScript/get" => |call, args| SIEVE_SCRIPT.get(call, args),
        read "SieveScript/changes" => |call, args| SIEVE_SCRIPT.changes(call, args),
        read "SieveScript/query" => |call, args| SIEVE_SCRIPT.query(call, args),
        read "SieveScript/validate" => sieve_script::validate,
        write "SieveScript/set" in Scripts sensitive by sieve_script::sensitivity => sieve_script::set,
    },
    states: |call, store| Ok(vec![SIEVE_SCRIPT.state(call, store)?]),
    blobs: Some(('S', sieve_script::blob)),
    ..OWN
};

static QUOTAS: Capability = Capability {
    uri: "urn:ietf:params:jmap:quota",
    methods: methods! {
        read "Quota/get" => |call, args| QUOTA.get(call, args),
        read "Quota/changes" => quota::changes,
        read "Quota/query" => |call, args| QUOTA.query(call, args),
        read "Quota/queryChanges" => |call, args| QUOTA.query_changes(call, args),
    },
    states: |call, store| Ok(vec![QUOTA.state(call, store)?]),
    ..OWN
};

static WEBMAIL: Capability = Capability {
    uri: outbox::WEBMAIL,
    session: |call| json!({"imageProxy": call.config().web.image_proxy}),
    methods: methods! {
        read "Snooze/get" => |call, args| SNOOZE.get(call, args),
        write "Snooze/set" in Outbox => snooze::set,
        read "MailRule/get" => |call, args| MAIL_RULE.get(call, args),
        write "MailRule/set" in Rules => rules::set_rules,
        read "SearchRule/get" => |call, args| SEARCH_RULE.get(call, args),
        write "SearchRule/set" in Rules => search_rule::set,
        read "Preferences/get" => preferences::get,
        write "Preferences/set" in Preferences => preferences::set,
        read "Email/getCategories" => categories::get,
        read "Email/explainJunk" => junk::explain_junk,
        send "Email/unsubscribe" => unsubscribe::unsubscribe,
        read "Email/getInvitation" => invitation::get,
        send "Email/answerInvitation" => invitation::answer,
        write "Email/enterInvitation" => invitation::enter,
        send "Email/acceptProposal" => invitation::accept_proposal,
        send "Email/declineProposal" => invitation::decline_proposal,
        read "Address/suggest" => suggest::suggest,
        read "Blob/unpack" => unpack::unpack,
    },
    states: |call, store| {
        Ok(vec![
            SNOOZE.state(call, store)?,
            MAIL_RULE.state(call, store)?,
            SEARCH_RULE.state(call, store)?,
            PREFERENCES.state(call, store)?,
        ])
    },
    ..OWN
};
