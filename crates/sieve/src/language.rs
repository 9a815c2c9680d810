//! The table of all commands and tests, with their arguments and the extensions that they need.

use crate::values::Syntax::{self, *};

/// The form of an argument.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Form {
    /// A tag without a value.
    Bare,
    Number,
    One(Syntax),
    List(Syntax),
}
use Form::{Bare, List, Number, One};

/// The name of a tag, its extension, and its value.
pub(crate) type Tag = (&'static str, &'static str, Form);
/// Tags that exclude each other.
type Choice = &'static [Tag];

/// How a command or a test is written.
pub(crate) struct Signature<K> {
    pub(crate) kind: K,
    pub(crate) name: &'static str,
    /// The extension that the command or test belongs to; empty for the base language.
    pub(crate) extension: &'static str,
    pub(crate) tags: &'static [Choice],
    /// The name and the form of each positional argument. One is optional if its name ends with `?`.
    pub(crate) positional: &'static [(&'static str, Form)],
}

const COMPARATOR: Choice = &[("comparator", "", One(Comparator))];
const MATCH: Choice = &[
    ("is", "", Bare),
    ("contains", "", Bare),
    ("matches", "", Bare),
    ("regex", "regex", Bare),
    ("value", "relational", One(Relation)),
    ("count", "relational", One(Relation)),
];
const PART: Choice = &[
    ("all", "", Bare),
    ("localpart", "", Bare),
    ("domain", "", Bare),
    ("user", "subaddress", Bare),
    ("detail", "subaddress", Bare),
];
const INDEX: Choice = &[("index", "index", Number)];
const LAST: Choice = &[("last", "", Bare)];
const COPY: Choice = &[("copy", "copy", Bare)];
const FLAGS: Choice = &[("flags", "imap4flags", List(Text))];
const FROM: Choice = &[("from", "", One(Address))];
const HANDLE: Choice = &[("handle", "", One(Text))];
const ZONE: Tag = ("zone", "", One(Zone));
const KEYS: (&str, Form) = ("keys", List(Text));
const MIME: Choice = &[("mime", "mime", Bare)];
const ANY_CHILD: Choice = &[("anychild", "mime", Bare)];
const MIME_VALUE: Choice = &[
    ("type", "mime", Bare),
    ("subtype", "mime", Bare),
    ("contenttype", "mime", Bare),
    ("param", "mime", List(Text)),
];
const LOOP_NAME: Choice = &[("name", "", One(Constant))];
const CASE: Choice = &[("lower", "", Bare), ("upper", "", Bare)];
const FIRST_CASE: Choice = &[("lowerfirst", "", Bare), ("upperfirst", "", Bare)];
const QUOTE: Choice = &[("quotewildcard", "", Bare), ("quoteregex", "regex", Bare)];
const ENCODE: Choice = &[("encodeurl", "enotify", Bare)];
const LENGTH: Choice = &[("length", "", Bare)];

/// Extensions with those that they include. RFC 6131 §2, RFC 5235 §3.2
pub(crate) fn with_implied(extensions: &[String]) -> impl Iterator<Item = String> {
    let implied = extensions.iter().filter_map(|name| match name.as_str() {
        "vacation-seconds" => Some("vacation".to_owned()),
        "spamtestplus" => Some("spamtest".to_owned()),
        _ => None,
    });
    extensions.iter().cloned().chain(implied)
}

/// [`Command`] or [`Test`].
pub(crate) trait Kind: Copy {
    /// The value for a command or test that is not in the table.
    const UNKNOWN: Self;
}

macro_rules! signatures {
    ($table:ident: $kind:ident { $($variant:ident $name:literal $extension:literal $tags:tt $positional:tt)+ }) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum $kind { $($variant,)+ Unknown }

        impl Kind for $kind {
            const UNKNOWN: Self = Self::Unknown;
        }

        pub(crate) const $table: &[Signature<$kind>] = &[$(
            Signature { kind: $kind::$variant, name: $name, extension: $extension, tags: &$tags, positional: &$positional },
        )+];
    };
}

signatures! { COMMANDS: Command {
    Require "require" "" [] [("extensions", List(Extension))]
    If "if" "" [] []
    Elsif "elsif" "" [] []
    Else "else" "" [] []
    Stop "stop" "" [] []
    Keep "keep" "" [FLAGS] []
    Discard "discard" "" [] []
    Redirect "redirect" "" [COPY] [("address", One(Address))]
    FileInto "fileinto" "fileinto"
        [COPY, FLAGS, &[("create", "mailbox", Bare)], &[("specialuse", "special-use", One(Attribute))]]
        [("mailbox", One(Text))]
    Reject "reject" "reject" [] [("reason", One(Text))]
    Ereject "ereject" "ereject" [] [("reason", One(Text))]
    SetFlag "setflag" "imap4flags" [] [("variable?", One(Variable)), ("flag list", List(Text))]
    AddFlag "addflag" "imap4flags" [] [("variable?", One(Variable)), ("flag list", List(Text))]
    RemoveFlag "removeflag" "imap4flags" [] [("variable?", One(Variable)), ("flag list", List(Text))]
    Set "set" "variables" [CASE, FIRST_CASE, QUOTE, ENCODE, LENGTH] [("variable", One(Variable)), ("text", One(Text))]
    Vacation "vacation" "vacation"
        [
            &[("days", "", Number), ("seconds", "vacation-seconds", Number)], &[("subject", "", One(Text))], FROM,
            &[("addresses", "", List(Text))], &[("mime", "", Bare)], HANDLE,
        ]
        [("reason", One(Text))]
    Notify "notify" "enotify"
        [FROM, &[("importance", "", One(Importance))], &[("options", "", List(Text))], &[("message", "", One(Text))]]
        [("method", One(Method))]
    AddHeader "addheader" "editheader" [LAST] [("field", One(FieldName)), ("text", One(Text))]
    DeleteHeader "deleteheader" "editheader"
        [&[("index", "", Number)], LAST, COMPARATOR, MATCH] [("field", One(FieldName)), ("keys?", List(Text))]
    Include "include" "include"
        [&[("personal", "", Bare), ("global", "", Bare)], &[("once", "", Bare)], &[("optional", "", Bare)]]
        [("script", One(ScriptName))]
    Return "return" "include" [] []
    Global "global" "include" [] [("variables", List(Identifier))]
    Error "error" "ihave" [] [("message", One(Text))]
    ForEveryPart "foreverypart" "foreverypart" [LOOP_NAME] []
    Break "break" "foreverypart" [LOOP_NAME] []
    ExtractText "extracttext" "extracttext"
        [CASE, FIRST_CASE, QUOTE, ENCODE, LENGTH, &[("first", "", Number)]] [("variable", One(Variable))]
}}

signatures! { TESTS: Test {
    True "true" "" [] []
    False "false" "" [] []
    Not "not" "" [] []
    AllOf "allof" "" [] []
    AnyOf "anyof" "" [] []
    Exists "exists" "" [MIME, ANY_CHILD] [("fields", List(Text))]
    Size "size" "" [&[("over", "", Bare), ("under", "", Bare)]] [("limit", Number)]
    Header "header" "" [COMPARATOR, MATCH, INDEX, LAST, MIME, ANY_CHILD, MIME_VALUE] [("fields", List(Text)), KEYS]
    Address "address" "" [COMPARATOR, MATCH, PART, INDEX, LAST, MIME, ANY_CHILD] [("fields", List(Text)), KEYS]
    Envelope "envelope" "envelope" [COMPARATOR, MATCH, PART] [("parts", List(EnvelopePart)), KEYS]
    Body "body" "body" [COMPARATOR, MATCH, &[("raw", "", Bare), ("text", "", Bare), ("content", "", List(Text))]] [KEYS]
    String "string" "variables" [COMPARATOR, MATCH] [("sources", List(Text)), KEYS]
    HasFlag "hasflag" "imap4flags" [COMPARATOR, MATCH] [("variables?", List(Variable)), KEYS]
    Date "date" "date"
        [COMPARATOR, MATCH, INDEX, LAST, &[ZONE, ("originalzone", "", Bare)]]
        [("fields", One(Text)), ("date part", One(DatePart)), KEYS]
    CurrentDate "currentdate" "date" [COMPARATOR, MATCH, &[ZONE]] [("date part", One(DatePart)), KEYS]
    MailboxExists "mailboxexists" "mailbox" [] [("mailboxes", List(Text))]
    SpecialUseExists "specialuse_exists" "special-use" [] [("mailbox?", One(Text)), ("attributes", List(Attribute))]
    Duplicate "duplicate" "duplicate"
        [HANDLE, &[("header", "", One(Text)), ("uniqueid", "", One(Text))], &[("seconds", "", Number)], LAST] []
    ValidNotifyMethod "valid_notify_method" "enotify" [] [("methods", List(Text))]
    NotifyMethodCapability "notify_method_capability" "enotify"
        [COMPARATOR, MATCH] [("method", One(Text)), ("capability", One(Text)), KEYS]
    Ihave "ihave" "ihave" [] [("extensions", List(Constant))]
    Environment "environment" "environment" [COMPARATOR, MATCH] [("item", One(Text)), KEYS]
    Spam "spamtest" "spamtest" [COMPARATOR, MATCH, &[("percent", "spamtestplus", Bare)]] [("keys", One(Text))]
    Virus "virustest" "virustest" [COMPARATOR, MATCH] [("keys", One(Text))]
}}
